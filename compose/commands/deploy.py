"""`outrider deploy`: runs Prometheus, Alertmanager, Grafana and `serve` as one job on the cluster."""

import difflib
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from alert_rules.rule_set import NOMAD_FILE
from compose.alertmanager_api.group_keys import regrouping_warnings
from compose.commands.cluster_options import Asked, chosen_api
from compose.commands.shared import errors_as_sentences, settings_file
from compose.install.builder.document import Document
from compose.install.builder.generate import artefacts
from compose.install.builder.handover import Handover
from compose.install.builder.job import FOLLOW
from compose.install.configure.ask_nomad import ask_nomad
from compose.install.configure.found import ConfigureError, Found
from compose.install.configure.renewal import first
from compose.install.configure.text import UNUSED_METRICS, blocks
from compose.install.deploy import deployment, rollout
from compose.install.deploy.choices import RECEIVER_OPTIONS, VOLUME, checked_secret
from compose.install.deploy.cluster import Cluster
from compose.install.deploy.errors import DeployError
from compose.install.deploy.prepare import Task
from compose.install.deploy.reloading import POLL_SECONDS, Follower
from compose.install.deploy.remains import open_alerts
from compose.install.deploy.steps import OPERATORS_VARIABLE, Planner, Step, volume_of
from compose.locating.locate import locate
from compose.locating.request import NotLocated, Request
from compose.serve.running.process import ServiceProcess, start_log
from compose.settings.deploy import DeploySettings, Driver
from compose.settings.file import Settings, parse_settings, refuse_short_file
from compose.settings.topology import read_text
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.cli.credentials import taken_credentials, with_credentials
from telemetry.nomad.reader import Reader
from telemetry.nomad.refusals import MANAGEMENT_TOKEN, explained
from telemetry.shared.commands import with_place
from telemetry.shared.terminal import fail, say
from telemetry.shared.whole_files import File, write_files

_SAVED = {
    "client": ("client",),
    "second_client": ("second_client",),
    "copies": ("copies",),
    "login": ("login",),
    "gossip_tls": ("gossip_tls",),
    "namespace": ("namespace",),
    "driver": ("driver",),
    "volume": ("volume",),
    "image": ("serve", "image"),
    "program": ("serve", "program"),
    "grafana": ("grafana", "enabled"),
}
"""The options that are saved, and their paths below `deploy` in outrider.yaml."""
_PLACES = {"grafana": "Grafana", "prometheus": "Prometheus", "alertmanager": "Alertmanager", "serve": "Incidents"}


def _shared_options(command: Callable[..., None]) -> Callable[..., None]:
    receivers = [
        click.option(f"--{each.name}", metavar=each.metavar, help=each.help, envvar=f"OUTRIDER_{each.item.upper()}", show_envvar=True)
        for each in RECEIVER_OPTIONS
    ]  # fmt: skip
    chat = click.option(
        "--telegram-chat", type=int, metavar="ID", help="The chat for --telegram. A group's ID is negative."
    )
    return with_credentials(command, *receivers, chat)


@click.group("deploy", invoke_without_command=True, subcommand_metavar="")
@click.pass_context
@click.option("--nomad", metavar="URL", help="HTTP address of any agent of the cluster. [env: NOMAD_ADDR]")
@settings_file
@click.option(
    "--client",
    metavar="NAME",
    help="The Nomad client that runs the monitoring job. [default: the first suitable client]",
)
@click.option("--second-client", metavar="NAME", help="The client of the second copy.")
@click.option(
    "--copies",
    type=click.IntRange(1, 2),
    help="Copies of the monitoring. [default: 2 for a new job without --client, if two clients fit]",
)
@click.option(
    "--login/--no-login", default=None, help="Whether the ports ask for a password. [default: login, for a new job]"
)
@click.option(
    "--gossip-tls/--no-gossip-tls",
    default=None,
    help="Whether the Alertmanagers of two copies use mutual TLS. [default: gossip-tls]",
)
@click.option("--namespace", metavar="NAME", help="The job's namespace. [default: default]")
@click.option(
    "--driver",
    type=click.Choice([each.value for each in Driver]),
    help="The task driver. [default: docker, if a client has that driver]",
)
@click.option("--image", metavar="NAME", help="Outrider's image, for the docker driver. [default: outrider:VERSION]")
@click.option(
    "--program",
    metavar="PATH",
    help="Path of the Outrider binary on the client. Used only with the exec driver. [default: outrider]",
)
@click.option(
    "--volume",
    metavar="NAME",
    help="The host volume that stores the metrics and silences. To use a sticky ephemeral disk instead, pass"
    f" --volume ''. [default: {VOLUME}]",
)
@click.option("--grafana/--no-grafana", default=None, help="Whether the job includes Grafana. [default: grafana]")
@click.option(
    "--destroy",
    is_flag=True,
    help="Remove the monitoring job and its Nomad variable, ACL policy and token. Metrics and silences are kept.",
)
@click.option("--delete-data", is_flag=True, help="With --destroy: also delete the metrics and silences.")
@click.option("--dry-run", is_flag=True, help="Show the plan and what it would lose. Change nothing.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@_shared_options
def deploy_group(
    ctx: click.Context,
    /,
    *,
    file: Path,
    destroy: bool,
    delete_data: bool,
    yes: bool,
    dry_run: bool = False,
    **options: Any,
) -> None:
    """Run Prometheus, Alertmanager, Grafana and `outrider serve` as one Nomad job.

    The command shows the plan and asks for confirmation. It saves your options in outrider.yaml, and creates that file
    if necessary. Secrets are stored in a Nomad variable. Run the command again to apply changes. With ACLs, the command
    needs a management token.
    """
    if ctx.invoked_subcommand is not None:
        return
    if delete_data and not destroy:
        raise click.UsageError("--delete-data works only with --destroy")
    with errors_as_sentences(DeployError, ConfigureError, NotLocated, SettingsError):
        given = ((each, options[each.item]) for each in RECEIVER_OPTIONS if options[each.item] is not None)
        secrets = {each.item: checked_secret(each, text) for each, text in given}
        old = read_text(file) if file.exists() else ""
        if old:
            refuse_short_file(old, str(file))
        before = parse_settings(old or _configured(chosen_api(dict(options), needs_address=True)), str(file))
        settings = _with_options(before, file, options)
        is_named = ctx.get_parameter_source("file") is ParameterSource.COMMANDLINE
        with _connected(settings, file, options, is_named=is_named) as session:
            cluster = Cluster(session, settings.deploy.namespace)
            if destroy:
                _destroy(cluster, settings, deletes_data=delete_data, asks=not yes, dry_run=dry_run)
                return
            if old and before.deploy.client and before.deploy.namespace != cluster.namespace:
                _refuse_second_job(Cluster(session, before.deploy.namespace))
            _deploy(
                cluster,
                settings,
                file,
                old,
                secrets,
                asks=not yes,
                dry_run=dry_run,
                telegram_chat=options["telegram_chat"],
            )


@deploy_group.command("prepare", hidden=True)
@click.option("--data", type=click.Path(path_type=Path), required=True)
@click.option("--follow", is_flag=True, envvar=FOLLOW, help="Keep running, and load each change of the variables.")
@click.argument("items", nargs=-1)
def prepare_command(data: Path, items: tuple[str, ...], *, follow: bool = False) -> None:
    """Save the ITEMS of the job's variables and build the configuration. The job's first task runs this command."""
    start_log("INFO")
    with errors_as_sentences(DeployError, SettingsError):
        follower = Follower(Task(os.environ), data, items, rollout.Waiting())
    if follow:
        ServiceProcess().repeat(follower.look, POLL_SECONDS)


def _configured(api: ApiSettings) -> str:
    """Return the file that `outrider configure` would write, without advice about settings that `deploy` manages."""
    found = Found(cluster=ask_nomad(api, MANAGEMENT_TOKEN))
    for server in found.cluster.servers:
        if server.problem:
            say(f"note: server {server.name}: {server.problem}")
    texts = {
        block.key: str(block) for block in (*blocks(found), UNUSED_METRICS) if block.key not in {"receivers", "serve"}
    }
    document = Document(first(texts, Asked(api=api).command))
    # `discovery: http` takes its address from this section.
    document.put("serve", value={})
    return document.edited()


def _with_options(settings: Settings, file: Path, options: Mapping[str, Any]) -> Settings:
    document = Document(settings.source)
    for name, path in _SAVED.items():
        if options.get(name) == "" and name != "volume":
            raise click.UsageError(f"--{name} is empty; give a value")
        if options.get(name) is not None:
            document.put("deploy", *path, value=options[name])
    if options["second_client"] and options["copies"] == 1:
        raise click.UsageError("--second-client and --copies 1 cannot be combined; give one of them")
    if options["second_client"]:
        document.drop("deploy", "copies")
    if options["copies"] == 1:
        document.drop("deploy", "second_client")
    if options["program"] and not document.has("deploy", "driver"):
        document.put("deploy", "driver", value=Driver.EXEC.value)
    return parse_settings(document.edited(), str(file))


@contextmanager
def _connected(settings: Settings, file: Path, options: dict[str, Any], *, is_named: bool) -> Iterator[NomadApi]:
    """Yield a session with the cluster of *settings*. The commands in an error are directed at that cluster."""
    addresses = (options["nomad"],) if options["nomad"] else ()
    request = Request(file=file, addresses=addresses, credentials=taken_credentials(options), writes=True)
    destination = locate(request, settings)
    if not destination.uses_shell and not is_named and not addresses and os.environ.get("NOMAD_ADDR"):
        raise DeployError(
            f"{file} is for cluster {destination.cluster}, and NOMAD_ADDR may point at another one; add `-f {file}` to"
            " change that cluster, or give a new file with -f"
        )
    say(*(f"note: {text}" for text in destination.notes), err=True)
    api = replace(destination.api, namespace="")
    reader = Reader(*(replace(api, address=url) for url in destination.agents))
    try:
        reader.leader()
    except ApiFailure as error:
        raise DeployError(explained(api.address, error, api, MANAGEMENT_TOKEN)) from None
    place = destination.place(reader.api.address)
    say(f"Connected to {place}.")
    try:
        with NomadApi(reader.api) as session:
            yield session
    except DeployError as error:
        raise DeployError(with_place(str(error), place)) from None


def _refuse_second_job(earlier: Cluster) -> None:
    if earlier.deployed().job is not None:
        raise DeployError(
            f"the monitoring job already runs in namespace {earlier.namespace}; to change the namespace, first remove"
            " the job with --destroy"
        )


def _deploy(
    cluster: Cluster,
    settings: Settings,
    file: Path,
    old: str,
    secrets: Mapping[str, str],
    *,
    asks: bool,
    dry_run: bool,
    telegram_chat: int | None = None,
) -> None:
    waiting = rollout.Waiting()
    plan = deployment.plan(cluster, settings, str(file), secrets, waiting, telegram_chat)
    text = plan.settings.source
    steps = plan.steps
    if text.strip() != old.strip():
        save = Step(f"{'~' if old else '+'} file {file}", lambda: write_files([File(file, text)]), _changes(old, text))
        steps = [save, *steps]
    earlier = rollout.restarts_of(cluster.allocations())
    with ExitStack() as after:

        def hand_over() -> None:
            handover = Handover(NOMAD_FILE, say)
            # The job's new addresses are in the file by then.
            after.callback(lambda: handover.finish(parse_settings(read_text(file), str(file))))
            handover.begin(settings, artefacts(plan.settings)[NOMAD_FILE], reloads=not _restarts(plan))

        before = hand_over if plan.steps and rollout.running_copies(cluster) else None
        regrouped = regrouping_warnings(settings, artefacts(plan.settings)["alertmanager.yml"]) if before else ()
        _carry_out(steps, [*plan.warnings, *regrouped], asks=asks, dry_run=dry_run, before=before)
        if not (dry_run or plan.is_on_hold):
            _await_job(cluster, plan, file, earlier, waiting)


def _restarts(plan: deployment.Plan) -> bool:
    return any(step.line[2:].startswith("job") for step in plan.steps)


def _await_job(
    cluster: Cluster, plan: deployment.Plan, file: Path, earlier: dict[tuple[str, str], int], waiting: rollout.Waiting
) -> None:
    if _restarts(plan):
        of_pair = ", and watches each of two copies for 90 s" if plan.settings.deploy.second_client else ""
        say(f"Waiting for the monitoring job to start. Nomad may have to pull images{of_pair}.")
    else:
        say("Checking the job.")
    addresses = rollout.started(cluster, earlier, waiting)
    placed = deployment.with_addresses(plan.settings, addresses)
    if placed != plan.settings.source:
        write_files([File(file, placed)])
        say(f"Wrote the job's addresses into {file}.")
    deploy = plan.settings.deploy
    for copy in rollout.running_copies(cluster):
        addresses = rollout.addresses_of(cluster, copy)
        for note in rollout.ready(addresses, deployment.discovered_client(plan.settings), waiting, deploy):
            say(f"note: {note}")
        say("", *_places(addresses, deploy))
    if deploy.password_file:
        say("", f"Sign in as {deploy.login.username}, with the password in {deploy.password_file}.")
    say(
        "",
        "Next, run `outrider check`. Then run `outrider alert test` to send a test notification.",
    )


def _destroy(cluster: Cluster, settings: Settings, *, deletes_data: bool, asks: bool, dry_run: bool) -> None:
    deployed = cluster.deployed()
    volume = volume_of(deployed.job) if deployed.job else settings.deploy.volume or VOLUME
    planner = Planner(cluster, deployed, rollout.Waiting())
    steps = planner.destroying(volume, deletes_data=deletes_data)
    unwatched = "Without the monitoring job, Outrider does not monitor the cluster."
    _carry_out(steps, [unwatched, *open_alerts(settings)] if deployed.job else [], asks=asks, dry_run=dry_run)
    if deployed.job and not dry_run:
        for warning in planner.secrets_left(volume, deletes_data=deletes_data):
            say(f"WARNING: {warning}")
    if any(each["Name"] == volume for each in deployed.volumes):
        if not deletes_data:
            say(
                f"The metrics and silences stay on the host volume {volume}. To delete the metrics and silences, run"
                " `outrider deploy --destroy --delete-data`."
            )
    elif volume and deployed.job:
        say(
            f"The metrics and silences stay on the host volume {volume}. Outrider cannot delete a volume that is"
            " defined in a Nomad client's configuration. To delete the metrics and silences, remove the volume's files"
            " on the client."
        )
    if deployed.operators.index:
        say(f"Your variable {OPERATORS_VARIABLE} is kept.")


def _carry_out(
    steps: Sequence[Step],
    warnings: Sequence[str],
    *,
    asks: bool,
    dry_run: bool = False,
    before: Callable[[], None] | None = None,
) -> None:
    if not steps:
        say("Nothing to change.", *(f"WARNING: {each}" for each in warnings))
        return
    say("Plan:")
    for step in steps:
        say(f"  {step.line}", *(f"      {line}" for line in step.details))
    say("", *(f"WARNING: {each}" for each in warnings))
    if dry_run:
        say("This is a dry run. Nothing was changed.")
        return
    if asks:
        try:
            is_accepted = click.confirm("Apply this plan?")
        except click.Abort:
            raise DeployError(
                "the plan was not confirmed, so nothing was changed; to skip the prompt, add --yes"
            ) from None
        if not is_accepted:
            fail("Cancelled. Nothing was changed.")
    if before:
        before()
    for step in steps:
        step.run()
    say("Applied.")


def _changes(old: str, new: str) -> tuple[str, ...]:
    lines = list(difflib.unified_diff(old.splitlines(), new.splitlines(), lineterm="", n=0))[2:] if old else []
    return tuple(line for line in lines if not line.startswith("@@") and line[1:].strip())


def _places(addresses: Mapping[str, str], deploy: DeploySettings) -> Iterator[str]:
    for name, title in _PLACES.items():
        if name in addresses:
            yield f"{title:<13} {deploy.scheme(name)}://{addresses[name]}/"
