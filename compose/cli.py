"""The `outrider` command: assembles the commands of all packages, loading each only when it is called."""

import importlib
import os
import sys
from collections.abc import Iterable, Mapping
from importlib.util import find_spec

import click

from agent.cli import COMMANDS, SHORTHANDS, SUMMARIES
from telemetry.cli.process_list import hide_secrets
from telemetry.shared.go_patterns import InvalidPattern
from telemetry.shared.invisible import invisible_in_command
from telemetry.shared.whole_files import NotWritten

_SUITE_COMMANDS: dict[str, tuple[str, str]] = {
    "alert": ("compose.commands.alert:alert_group", "List the alerts, or send a test notification."),
    "build": (
        "compose.commands.build:build_command",
        "Write the configuration of Prometheus, Alertmanager and Grafana.",
    ),
    "check": ("compose.commands.check:check_group", "Find what would keep alerts from working."),
    "configure": ("compose.commands.configure:configure_command", "Write outrider.yaml from a running cluster."),
    "dashboards": (
        "compose.commands.dashboards:dashboards_group",
        "Import the dashboards into Grafana, or view them without it.",
    ),
    "deploy": ("compose.commands.deploy:deploy_group", "Run the whole monitoring as one job on the cluster."),
    "discovery": ("compose.commands.discovery:discovery_group", "List the agents of running clusters for Prometheus."),
    "metrics": ("telemetry.cli.metrics_command:metrics", "Look up what a metric means."),
    "ok-to-stop": ("compose.commands.servers:ok_to_stop_command", "Say whether servers or clients may be stopped."),
    "recovery-plan": ("compose.commands.servers:recovery_plan_command", "Print the steps that recover a lost quorum."),
    "report": ("compose.commands.report:report_command", "Report incidents, availability and failed runs."),
    "runbook": ("compose.commands.runbook:runbook_command", "Show what to do about an alert."),
    "serve": ("compose.commands.serve:serve_command", "Watch the cluster, notify, and serve the incidents."),
    "silence": ("compose.commands.silence:silence_group", "Silence alerts during maintenance."),
    "top": ("compose.commands.top:top_command", "Show the state of a region: leader, servers, nodes, alerts."),
    "why": ("compose.commands.why:why_command", "Explain why a job, or the cluster, is in trouble."),
}

_LOCAL_COMMANDS: dict[str, tuple[str, str]] = {
    "up": ("compose.commands.local:up_command", "Start a local cluster with its monitoring."),
    "down": ("compose.commands.local:down_command", "Stop the local cluster."),
    "ps": ("compose.commands.local:ps_command", "List the processes of the local cluster."),
    "receiver": ("compose.lab.local.receiver:receiver_command", "Print every notification that Alertmanager sends."),
    "tools": ("compose.tools:tools", "Download Prometheus and Alertmanager for the local cluster."),
}

_AGENT_COMMANDS: dict[str, tuple[str, str]] = {
    "agent": ("agent.cli.agent_command:agent", "Run an agent."),
    **{name: (place, SUMMARIES[name]) for name, place in COMMANDS.items()},
}

SECTIONS: tuple[tuple[str, dict[str, tuple[str, str]]], ...] = (
    ("Monitoring", _SUITE_COMMANDS),
    ("Local cluster", _LOCAL_COMMANDS),
    ("Agent, with Nomad's commands", _AGENT_COMMANDS),
)

_COMMANDS = {name: entry for _, commands in SECTIONS for name, entry in commands.items()}

_MAIN_COMMANDS = {
    "Start here": ("why", "serve", "top"),
    "Demo": ("up", "ps", "down"),
    "Full installation, with Prometheus": ("deploy", "configure", "build", "check", "alert", "dashboards"),
    "On call": ("runbook", "silence", "ok-to-stop", "recovery-plan", "report"),
    "Nomad-compatible agent": ("agent", "job", "node"),
}
"""The commands that `--help` lists, in the order of use."""

_FIRST_STEPS = """\
Outrider monitors Nomad clusters. Set NOMAD_ADDR, and NOMAD_TOKEN if you use ACLs.

  outrider why
      Explain what is wrong now. It changes nothing.

  outrider serve --notify URL
      Keep watching, and notify you, for example at ntfys://ntfy.example.com/nomad.

  outrider deploy
      Plan the full installation, with Prometheus, Alertmanager and Grafana.

Without a cluster, run `make up` in a clone for a demo.
`outrider --help` lists more commands."""

_NOT_ALL_OF_NOMAD = (
    "Outrider lacks some of Nomad's commands and flags; docs/agent/flags.md lists them. The program `nomad` also"
    " works with this agent."
)

_AGENT_PACKAGES = frozenset({"dns", "jwt", "aiohttp", "grpc", "psutil", "pysyncobj", "rpds"})
_HOW_TO_INSTALL = "Install Outrider again with the agent's packages; in a clone, run pip install '.[agent]'"


class LazyGroup(click.Group):
    """A group whose commands are imported when they are called, and listed without being imported."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands, by section."""
        del ctx
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return one command, importing what it needs."""
        del ctx
        if cmd_name in _COMMANDS:
            return _load(cmd_name, _COMMANDS[cmd_name][0])
        return _load(cmd_name, SHORTHANDS[cmd_name]) if cmd_name in SHORTHANDS else None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the main commands, and say which of them this installation cannot run."""
        del ctx
        _write_sections(formatter, _MAIN_COMMANDS)
        if not all(map(find_spec, _AGENT_PACKAGES)):
            note = f"The demo and `agent` are not installed. {_HOW_TO_INSTALL}"
            formatter.write(f"\n{click.wrap_text(note, formatter.width)}\n")

    def invoke(self, ctx: click.Context) -> object:
        """Run a command. Exit with a short message for an unwritable file, an invalid pattern or a missing package."""
        try:
            return super().invoke(ctx)
        except SystemExit:
            raise  # To compare it with the errors below, Python would have to import their modules.
        except click.UsageError as error:
            # Older versions of click have no class for an unknown command.
            if ctx.invoked_subcommand not in {*COMMANDS, *SHORTHANDS} or not error.message.startswith("No such "):
                raise
            raise click.UsageError(f"{error.format_message()}\n{_NOT_ALL_OF_NOMAD}", error.ctx) from None
        except (NotWritten, InvalidPattern) as error:
            raise click.ClickException(str(error)) from None
        except ModuleNotFoundError as error:
            if not _is_of_the_agent(error):
                raise
            raise click.ClickException(_needs(error)) from None


def _load(name: str, place: str) -> click.Command:
    """Return the command at *place*. If it needs the agent's packages, return one that says how to install them."""
    module, _, attribute = place.partition(":")
    try:
        command: click.Command = getattr(importlib.import_module(module), attribute)
    except ModuleNotFoundError as error:
        if not _is_of_the_agent(error):
            raise
        return _unavailable(name, _needs(error))
    return command


def _unavailable(name: str, reason: str) -> click.Command:
    """Return a command that accepts any arguments, and fails with *reason*. Its help works."""

    def refuse() -> None:
        raise click.ClickException(reason)

    summary = _COMMANDS[name][1] if name in _COMMANDS else ""
    return click.Command(
        name,
        callback=refuse,
        help=f"{summary}\n\nNot installed: {reason}",
        context_settings={"ignore_unknown_options": True, "allow_extra_args": True},
    )


def _is_of_the_agent(error: ModuleNotFoundError) -> bool:
    return (error.name or "").partition(".")[0] in _AGENT_PACKAGES


def _needs(error: ModuleNotFoundError) -> str:
    return f"this command needs the package {error.name}. {_HOW_TO_INSTALL}"


def _write_sections(formatter: click.HelpFormatter, sections: Mapping[str, Iterable[str]]) -> None:
    for title, names in sections.items():
        with formatter.section(title):
            formatter.write_dl([(name, _COMMANDS[name][1]) for name in names])


def _list_all(context: click.Context, _option: click.Parameter, value: object) -> None:
    if not value or context.resilient_parsing:
        return
    formatter = context.make_formatter()
    _write_sections(formatter, dict(SECTIONS))
    click.echo(formatter.getvalue(), nl=False)
    context.exit()


@click.group(
    cls=LazyGroup,
    invoke_without_command=True,
    epilog=f"`outrider --help-all` lists all {len(_COMMANDS)} commands.",
    context_settings={"help_option_names": ["-h", "--help", "-help"]},
)
@click.option(
    "--help-all",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_list_all,
    help="List all commands and exit.",
)
@click.version_option(None, "-v", "--version", "-version", package_name="outrider", message="Outrider v%(version)s")
def outrider() -> None:
    """Monitoring and alerting for Nomad clusters, and a Nomad-compatible agent."""
    if click.get_current_context().invoked_subcommand is None:
        click.echo(_FIRST_STEPS)


def main() -> None:
    """Run the command line."""
    hide_secrets()
    try:
        outrider(standalone_mode=True)
    except KeyboardInterrupt:
        sys.exit(130)
    except SystemExit as ending:
        if ending.code:
            for sentence in invisible_in_command(sys.argv[1:], os.environ):
                click.echo(f"note: {sentence}", err=True)
        raise
