"""`outrider build`: writes every configuration from outrider.yaml, or says what is out of date."""

import shlex
import stat
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import click

from alert_rules.choices.backend import Kind
from alert_rules.choices.receivers import Channel, Webhook
from alert_rules.choices.settings import Links, RuleSettings, Severity
from alert_rules.output.mixin_files import ALERTMANAGER_FILE, RULES_FILE
from alert_rules.queries.dialect import INSTANCE
from alert_rules.rule_set import NOMAD_FILE, reliable_seconds, rule_set
from compose.alertmanager_api.api import AlertmanagerError
from compose.alertmanager_api.group_keys import regrouping_warnings
from compose.commands.shared import DEFAULT_FILE, errors_as_sentences, out_option, settings_file
from compose.install.builder import effect, forecast, generate, undo
from compose.install.builder.apply import NotApplied
from compose.install.builder.fitness import discovery_warnings, form_notes, form_warnings, refusal
from compose.install.builder.installed import foreign_installation, replacement_refusal
from compose.install.builder.leftovers import open_alerts
from compose.install.builder.merge_prometheus import merged_prometheus, with_their_labels
from compose.install.builder.merged import ALERTMANAGER, FOLDER, PROMETHEUS, Merged, faithful
from compose.install.builder.scrape_password import write_beside_password
from compose.install.builder.serve_files import build_warnings
from compose.install.builder.their_texts import preview
from compose.lab.local.settings import LOOPBACK
from compose.settings.file import Settings, load_settings
from compose.settings.mixin import load_mixin_settings
from compose.settings.receiver_warnings import receiver_warnings
from compose.settings.telling_apart import are_known_by_instance
from compose.settings.topology import read_text
from compose.settings.yaml_reader import SettingsError
from dashboards.render import BY_HAND_FOLDER, DASHBOARDS
from telemetry.apis.prometheus_api import PrometheusFailure
from telemetry.shared.terminal import fail, say
from telemetry.shared.whole_files import NotWritten

_SMALL, _MOST = 2, 7
"""Servers per region. With _SMALL or fewer, losing one is an outage. With more than _MOST, writes become slow."""
_THEIRS = click.Path(path_type=Path, exists=True, dir_okay=False)


@click.command("build")
@settings_file
@out_option(help="Directory for the generated files.")
@click.option("--check", is_flag=True, help="Write nothing. Fail if a generated file is missing or out of date.")
@click.option(
    "--merge-prometheus",
    "prometheus",
    metavar="YOURS.yml",
    type=_THEIRS,
    help=f"Your Prometheus configuration file. The command copies the file to OUT/{generate.MERGED_PROMETHEUS_FILE}."
    " Outrider's rules and any missing scrape jobs are added to the copy.",
)
@click.option(
    "--merge-alertmanager",
    "existing",
    metavar="YOURS.yml",
    type=_THEIRS,
    help=f"Your Alertmanager configuration file. The command copies the file to OUT/{generate.MERGED_FILE}."
    " Outrider's routes, receivers and inhibition rules are added to the copy.",
)
@click.option(
    "--no-team-routes",
    is_flag=True,
    help="Do not send job alerts through your existing Alertmanager routes for a team, a namespace or a job.",
)
@click.option(
    "--apply",
    "applies",
    is_flag=True,
    help="Replace your configuration files with the merged copies, and reload Prometheus and Alertmanager. Without"
    " this option, your configuration files are not changed.",
)
@click.option(
    "--undo",
    "undoes",
    is_flag=True,
    help="Remove what Outrider added to your configuration files, and reload both programs. Your own edits stay.",
)
@click.option(
    "--dry-run", is_flag=True, help="With --apply or --undo: show the effect, and leave your files unchanged."
)
@click.option(
    "--no-verify",
    is_flag=True,
    help="With --apply: do not verify that targets are scraped, rules are loaded, and `outrider serve` can replace the rules of the relay.",
)
@click.option(
    "--replace",
    "replaces",
    is_flag=True,
    help="With --apply: stop watching the installed clusters that these settings do not list. With --undo: remove an"
    " installation even if it watches other servers than these settings.",
)
@click.option("-v", "--verbose", is_flag=True, help="List every file.")
def build_command(
    file: Path,
    out: Path,
    existing: Path | None,
    *,
    check: bool,
    prometheus: Path | None = None,
    no_team_routes: bool = False,
    applies: bool = False,
    undoes: bool = False,
    dry_run: bool = False,
    no_verify: bool = False,
    replaces: bool = False,
    verbose: bool = False,
) -> None:
    """Write the configuration of Prometheus, Alertmanager and Grafana, and the runbooks.

    If the settings list no servers, write only the mixin.
    """
    if (applies or undoes) and (check or not (prometheus or existing)):
        problem = "cannot be combined with --check" if check else "needs --merge-prometheus or --merge-alertmanager"
        raise click.UsageError(f"--{'undo' if undoes else 'apply'} {problem}")
    if (dry_run or no_verify) and not (applies or undoes):
        raise click.UsageError("--dry-run and --no-verify need --apply or --undo")
    if replaces and not (applies or undoes):
        raise click.UsageError("--replace needs --apply or --undo")
    with errors_as_sentences(SettingsError):
        if not (prometheus or existing) and (of_mixin := load_mixin_settings(file)):
            _build_mixin(of_mixin, file, out, check=check, verbose=verbose)
            return
        settings = load_settings(file)
        if undoes:
            _undo(settings, prometheus, existing, dry_run=dry_run, replaces=replaces)
            return
        if reason := refusal(settings):
            raise SettingsError(f"{file}: {reason}")
        files = generate.artefacts(settings)
        routed = with_their_labels(settings, prometheus) if prometheus else settings
        # Update Alertmanager first, so that it has our routes before the first alert arrives.
        merges = []
        if existing:
            merges.append(_alertmanager_merge(routed, existing, to_teams=not no_team_routes, applies=applies))
        if prometheus:
            merges.append(faithful(prometheus, lambda: merged_prometheus(settings, prometheus, files)))
        _protect_installed(settings, merges, refuses=applies and not replaces)
    if check:
        sys.exit(_check_current(files, out))
    for merged in merges:
        files |= merged.files
    paths = generate.write(files, out, existing, prometheus)
    say(*(f"wrote {path}" for path in paths if verbose))
    alerts = len(rule_set(settings.rules).alerts)
    say(f"wrote {len(paths)} files to {out}: {alerts} alerts with runbooks, and {len(DASHBOARDS)} dashboards")
    if not prometheus:
        say(*write_beside_password(settings))
    is_valid = _report(_checks(settings, out, merges))
    say(*_advice(settings, out, merges, applies=applies), *_notifications(routed, files, out))
    if not is_valid:
        sys.exit(1)
    if applies:
        say(*(preview(settings, merges[0], out) if existing else ()))
        _foresee(settings, merges)
        if dry_run:
            say("next: run this command again without --dry-run")
            return
        _apply(settings, merges, verifies=not no_verify)
    say(*(_exposure(merged, settings) for merged in merges if merged.had_password))
    say(f"next: {_next_step(file, out, merges, settings.rules.backend.kind, applies=applies)}")


def _build_mixin(settings: RuleSettings, file: Path, out: Path, *, check: bool, verbose: bool) -> None:
    files = generate.mixin_artefacts(settings)
    if check:
        sys.exit(_check_current(files, out))
    paths = generate.write(files, out)
    say(*(f"wrote {path}" for path in paths if verbose))
    say(f"wrote {len(paths)} files to {out}: only the mixin, because {file} lists no servers")
    if not _report([generate.check_rules(out / RULES_FILE)]):
        sys.exit(1)
    say(
        f"next: load {out / RULES_FILE} into Prometheus, add {out / ALERTMANAGER_FILE} to Alertmanager's configuration,"
        f" and import the dashboards in {out / BY_HAND_FOLDER}"
    )


def _alertmanager_merge(settings: Settings, existing: Path, *, to_teams: bool, applies: bool) -> Merged:
    """Ask Alertmanager for its alerts only with --apply, so that a plain build depends on files alone."""
    ask = partial(open_alerts, settings) if applies else lambda: None
    return faithful(
        existing, partial(generate.alertmanager_merge, settings, existing, to_teams=to_teams, open_alerts=ask)
    )


def _exposure(merged: Merged, settings: Settings) -> str:
    file = settings.serve.password_file if settings.serve and settings.serve.password_file else "serve.password_file"
    return (
        f"WARNING: an earlier merge wrote the password of `serve` into {merged.theirs}, and the new file does not have"
        f" it. That password can silence every alert, so change it: save a new one in {file}, restart `serve`, and run this command again"
    )


def _protect_installed(settings: Settings, merges: Sequence[Merged], *, refuses: bool) -> None:
    """Warn about the clusters that *merges* stop watching. With *refuses*, exit instead."""
    for merged in merges:
        reason = replacement_refusal(settings, merged)
        if reason and refuses:
            fail(
                f"Error: nothing was applied, because {reason}. To watch all clusters, list them in one settings"
                " file with `outrider configure --cluster NAME`, or give a separate installation another name. To stop"
                " watching the installed servers, add --replace"
            )
        if reason:
            say(f"WARNING: the merge removes installed monitoring: {reason}")


def _checks(settings: Settings, out: Path, merges: Sequence[Merged]) -> list[generate.Check]:
    checks = generate.check(settings, out)
    for merged in merges:
        if merged.program == ALERTMANAGER:
            checks.append(generate.check_merged_alertmanager(settings, out, merged.theirs))
            checks += generate.check_templates(merged, out)
        else:
            checks.append(generate.check_merged_prometheus(out, merged.theirs))
    return checks


def _notifications(settings: Settings, files: Mapping[str, str], out: Path) -> Iterator[str]:
    """Yield who is notified for each region by the Alertmanager configuration among *files*."""
    is_merged = generate.MERGED_FILE in files
    name = generate.MERGED_FILE if is_merged else "alertmanager.yml"
    regions = []
    if name in files and (is_merged or settings.rules.receivers):
        regions = generate.recipients_in(settings, files[name])
        yield f"notifications with {out / name}:"
        yield from (f"  {recipients}" for recipients in regions)
    for recipients in regions:
        if not recipients.by_severity[Severity.CRITICAL]:
            yield (
                f"WARNING: nobody is notified of an outage in {recipients.place}; add a receiver with"
                f" `clusters: [{recipients.place.cluster}]` under `receivers`, or correct your Alertmanager's routes"
            )
    if is_merged:
        return
    for cluster in settings.rules.clusters:
        for severity in generate.unrouted_severities(settings, cluster):
            yield f"note: nobody is notified of {severity} alerts in cluster {cluster}; add a receiver under `receivers`"


def _check_current(files: Mapping[str, str], out: Path) -> int:
    stale = generate.differing(files, out)
    for path in stale:
        click.echo(f"out of date: {path}", err=True)
    click.echo(f"{len(stale)} files out of date in {out}")
    return 1 if stale else 0


def _report(checks: Sequence[generate.Check]) -> bool:
    """Print the output of promtool and amtool, and return True if no check failed."""
    if passed := [each.name for each in checks if each.passed]:
        say(f"checked {', '.join(passed)}")
    say(*(each.output for each in checks if each.passed is None and each.output))
    for each in checks:
        if each.passed is False:
            click.echo(f"Error: {each.name} was refused:\n{each.output}", err=True)
    return all(each.passed is not False for each in checks)


def _advice(settings: Settings, out: Path, merges: Sequence[Merged], *, applies: bool) -> Iterator[str]:
    """Yield the warnings and notes of a build."""
    of_merges = (warning for merged in merges for warning in (*merged.dangers, *merged.warnings))
    for warning in (
        *of_merges,
        *form_warnings(settings.rules),
        *discovery_warnings(settings),
        *receiver_warnings(settings.rules),
        *build_warnings(settings),
    ):
        yield f"WARNING: {warning}"
    for merged in merges:
        path = out / merged.name
        if not applies and not (mode := path.stat().st_mode) & stat.S_IROTH:
            yield (
                f"note: {path} has mode {stat.S_IMODE(mode):04o}, because it contains the secrets from"
                f" {merged.theirs}. Make sure that the user that runs {merged.program} can read the new file"
            )
        yield from (f"note: {note}" for note in merged.notes)
        if merged.password_file and not applies:
            yield (
                f"note: Prometheus needs {merged.password_file} beside {merged.theirs.name}. --apply writes it. Without"
                f" --apply, copy {settings.description.scrape_password_file}, which a plain `outrider build` writes"
            )
    if settings.rules.has_existing_receivers and not any(merged.program == ALERTMANAGER for merged in merges):
        yield (
            "note: alertmanager.yml was not written, because the settings refer to receivers in your existing"
            " Alertmanager. Run the command again with --merge-alertmanager YOURS.yml"
        )
    yield from (f"note: {note}" for note in (*form_notes(settings.rules), *notes(settings)))


def _foresee(settings: Settings, merges: Sequence[Merged]) -> None:
    """Print how *merges* will affect the alerts, and exit if they would cause false or missed pages."""
    if any(merged.dangers for merged in merges):
        fail("Error: nothing was applied, because the merge would cause false or missed pages; see the warning above")
    say(*forecast.firing(settings))
    if merges[0].program == ALERTMANAGER:
        say(*(f"WARNING: {warning}" for warning in regrouping_warnings(settings, merges[0].text)))
    if (merged := merges[-1]).program != PROMETHEUS:
        return
    try:
        rules = forecast.their_rules(settings)
    except PrometheusFailure as error:
        say(f"note: cannot tell which of your rules the new targets feed: {error}")
        return
    say(*forecast.fed(rules, settings, merged))
    shared = {rule["name"] for rule in rules} & {rule.alert for rule in rule_set(settings.rules).alerts}
    for sentence in generate.same_names(settings, merged.theirs, shared):
        if merged.sign.encode() not in (merged.original or b""):
            fail(f"Error: nothing was applied: {sentence}")
        say(f"WARNING: {sentence}")


def _undo(
    settings: Settings, prometheus: Path | None, alertmanager: Path | None, *, dry_run: bool, replaces: bool
) -> None:
    # Update Prometheus first, so that Alertmanager keeps our routes until the last alert has arrived.
    files = {PROMETHEUS: prometheus, ALERTMANAGER: alertmanager}
    for theirs in files.values():
        if theirs and not replaces and (reason := foreign_installation(settings, theirs)):
            fail(f"Error: nothing was removed, because {reason}. Give the installed settings with -f, or add --replace")
    for planned in [undo.removal(settings, program, file) for program, file in files.items() if file]:
        if dry_run:
            lines = len(read_text(planned.rest.theirs).splitlines()) - len(planned.rest.text.splitlines())
            say(
                f"would remove {lines} lines from {planned.rest.theirs}",
                *(f"would delete {each}" for each in planned.files),
            )
            continue
        with errors_as_sentences(NotApplied, OSError, PrometheusFailure, AlertmanagerError):
            for line in undo.remove(settings, planned, say):
                say(line)
    if not dry_run:
        say(
            "next: stop `outrider serve`. To remove Outrider for good, also delete its token and the policy `outrider`"
            " in each cluster. A rollback needs both"
        )


def _apply(settings: Settings, merges: Sequence[Merged], *, verifies: bool) -> None:
    loaded: list[Merged] = []
    try:
        for merged in merges:
            for line in effect.load(settings, merged, say, verifies=verifies):
                say(line)
            loaded.append(merged)
    except (NotApplied, NotWritten, PrometheusFailure, AlertmanagerError, KeyboardInterrupt) as error:
        say(f"Error: {str(error) or 'interrupted'}", err=True)
        say(*(f"  {each.theirs}: {_progress(each, is_loaded=each in loaded)}" for each in merges), err=True)
        fail("The merge is not complete. Fix the cause and run the same command again.")


def _progress(merged: Merged, *, is_loaded: bool) -> str:
    """Describe the state of one file after `--apply` stopped early."""
    if is_loaded:
        return "merged and reloaded"
    with suppress(OSError):
        beside = ((merged.theirs.parent / name).read_bytes() == text.encode() for name, text in merged.beside.items())
        if merged.theirs.read_bytes() == merged.text.encode() and all(beside):
            return f"merged, but {merged.program} may not have loaded the new file"
    return "not changed"


def _next_step(file: Path, out: Path, merges: Sequence[Merged], kind: Kind, *, applies: bool) -> str:
    check = shlex.join(["outrider", "check", *([] if file == DEFAULT_FILE else ["-f", str(file)])])
    if kind is not Kind.PROMETHEUS:
        return f"load {out / NOMAD_FILE} into {kind.title}, as described in docs/operate/back-ends.md. Then run {check}"
    if applies:
        return check
    if merges:
        return (
            f"run this command again with --apply to load the files from {out / FOLDER}. Alternatively, copy the"
            f" files into your configuration directory and reload Prometheus and Alertmanager yourself."
            f" Then run {check}"
        )
    return (
        "run this command again with --merge-prometheus YOURS.yml --merge-alertmanager YOURS.yml --apply. If you do"
        f" not run Prometheus and Alertmanager yet, start them with the files in {out} instead. Then run {check}"
    )


def notes(settings: Settings) -> Iterator[str]:
    """Yield advice about links in notifications, selectors, and the number of servers."""
    if settings.rules.links == Links(dashboard_url="", places=settings.rules.links.places) and any(
        _leaves(receiver.channel) for receiver in settings.rules.receivers
    ):
        grafana = "your Grafana and " if settings.deploy.has_grafana else ""
        yield (
            "notifications link to the Alerts page in Prometheus. Notifications show the command"
            f" `outrider runbook` instead of a runbook link. To link to {grafana}your published runbooks, add"
            " `links` to the settings"
        )
    instance = settings.rules.label_names.get(INSTANCE, INSTANCE)
    if are_known_by_instance(settings.rules.selectors, instance, settings.description.regions):
        yield (
            "`selectors.servers` matches both servers and clients. To tell them apart, the rules use the list of"
            " servers in the settings."
            f" Make sure that each server's `{instance}` label exactly matches its name or address in the settings"
        )
    for region in settings.rules.regions:
        where = f"region {region.name} of cluster {region.cluster or settings.cluster}"
        expected = region.expected_servers
        if expected <= _SMALL:
            page = reliable_seconds(rule_set(settings.rules).alert("NomadQuorumLost"), settings.rules)
            yield (
                f"{where} expects only {expected} server{'s' if expected > 1 else ''}, so every server restart is an"
                f" outage. If an outage occurs, you are paged within {round(page)} s, or later if no agent answers at all."
                " Use three servers to tolerate one server failure."
            )
        elif expected % 2 == 0 or expected > _MOST:
            yield (
                f"{where} expects {expected} servers; use three or five. An even number of servers does not improve"
                f" fault tolerance. With more than {_MOST} servers, writes are slower"
            )


def _leaves(channel: Channel) -> bool:
    """Return whether *channel* sends to another machine: true except for a webhook on this host or in a container."""
    host = urlsplit(channel.url or "").hostname if isinstance(channel, Webhook) else None
    return host is None or ("." in host and host != LOOPBACK)
