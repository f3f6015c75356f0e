"""`outrider silence`: keeps alerts about a server, client, job or region quiet during maintenance; lists and ends silences."""

import getpass
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import chain, filterfalse
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers, Matcher, Silence
from compose.alertmanager_api.job_patterns import family_note, is_pattern, matches_note
from compose.alertmanager_api.maintenance import (
    MaintenanceError,
    NotListedError,
    Plan,
    Where,
    plan_agent,
    plan_job,
    plan_region,
    plan_unlisted,
    selector_of,
)
from compose.alertmanager_api.silence_words import coverage_of
from compose.api_access import alertmanagers_for
from compose.commands.serve_silences import is_warning, lines_of, notifying_serve
from compose.commands.shared import errors_as_sentences, settings_file
from compose.commands.why import url_option
from compose.inspection.silence_requests import SilenceAction, SilenceRequest
from compose.serve.answering.listing import shown_silences
from compose.settings.file import Settings, load_settings, parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure, Result
from telemetry.scrape.duration import format_duration, parse_duration
from telemetry.shared.address import watcher
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.commands import shell_word
from telemetry.shared.terminal import say

LONGEST_SECONDS = 24 * 3_600.0
"""A longer silence needs --yes: if it is forgotten, it hides the next fault."""

ASKED_SECONDS = 3.0
"""How long to wait for Prometheus, which is asked whether the silence matches a target."""

_ALTERNATIVES_SHOWN = 5

_NO_SETTINGS = "{cluster: unknown, servers: [{name: unknown, address: 'unknown:4646'}]}"
"""Replaces a missing settings file. The words for a silence then assume the default label names, and name its cluster."""


class _SilenceGroup(click.Group):
    """A group in which `add` is the default command."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Treat `silence server-2 …` as `silence add server-2 …`."""
        if args and args[0] not in self.commands:
            args = ["add", *args]
        return super().resolve_command(ctx, args)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Treat `silence --region eu …` as `silence add --region eu …`."""
        if args and args[0].startswith("-") and args[0] not in ctx.help_option_names:
            args = ["add", *args]
        return super().parse_args(ctx, args)


def _address[F: Callable[..., Any]](command: F) -> F:
    url = click.option("--alertmanager", help="URL of Alertmanager. [default: the addresses in the settings]")
    serve = click.option(
        "--history",
        metavar="URL",
        envvar="OUTRIDER_HISTORY",
        callback=url_option,
        help="Address of `outrider serve --notify`. [env: OUTRIDER_HISTORY; default: the one on this machine]",
    )
    over_http = click.option(
        "--history-over-http",
        is_flag=True,
        envvar="OUTRIDER_HISTORY_OVER_HTTP",
        help="Allow sending your token to `outrider serve` over plain HTTP, even if Nomad uses TLS. [env:"
        " OUTRIDER_HISTORY_OVER_HTTP]",
    )
    return settings_file(url(serve(over_http(command))))


def _ask_serve(
    file: Path, alertmanager: str | None, options: dict[str, Any], request: Callable[[], SilenceRequest]
) -> bool:
    """Send the *request* to `serve --notify`, and print its answer. Return False if Alertmanager has the silences."""
    if alertmanager:
        return False
    is_file_named = click.get_current_context().get_parameter_source("file") is not ParameterSource.DEFAULT
    serve = notifying_serve(
        file,
        options.get("history", ""),
        is_file_named=is_file_named,
        allows_http=options.get("history_over_http", False),
    )
    if serve is None:
        return False
    asked = request()
    for line in lines_of(asked.action, serve.ask(asked), serve.source.url):
        say(line)
    return True


def _request(action: SilenceAction, **fields: Any) -> SilenceRequest:
    return SilenceRequest(action=action, at=SystemClock().wall(), **fields)


@click.group("silence", cls=_SilenceGroup)
def silence_group() -> None:
    """Silence alerts during maintenance, in Alertmanager or in `outrider serve --notify`.

    \b
    outrider silence server-2 --for 30m        one server or client
    outrider silence --region eu --for 2h      the warnings of a whole region
    outrider silence --job shop/db --for 1h    a job, and the outages that it causes
    outrider silence --job 'ci/pr-*' --for 1h  the jobs that match a pattern
    outrider silence list
    outrider silence end ID
    """  # noqa: D301, click's marker that disables rewrapping


@silence_group.command("add")
@click.argument("name", required=False)
@click.option("--for", "duration", required=True, help="How long the silence lasts, such as 30m or 2h.")
@click.option(
    "--region",
    help="The region of the server, client or job. Without NAME or --job, the whole region is silenced.",
)
@click.option("--cluster", help="The cluster to silence alerts in, if the settings list several clusters.")
@click.option(
    "--job",
    metavar="[NAMESPACE/]JOB",
    help="Silence this job, and the outages that it causes in other jobs. JOB can be a pattern, such as 'pr-*'. The namespace ends at the first slash, and is `default` without one.",
)
@click.option("--with-risk", is_flag=True, help="Also silence the NomadQuorumAtRisk that this server causes.")
@click.option("--comment", help="The reason, shown in the list of silences.")
@click.option("--yes", is_flag=True, help="Allow a silence longer than 24 hours.")
@_address
def add_command(
    name: str | None,
    duration: str,
    region: str | None,
    cluster: str | None,
    comment: str | None,
    file: Path,
    alertmanager: str | None,
    *,
    with_risk: bool,
    yes: bool,
    job: str | None = None,
    **options: Any,
) -> None:
    """Silence the alerts about NAME, a server or client.

    NAME is the agent's name in the settings, or the agent's `instance` label in Prometheus.
    """
    with errors_as_sentences(AlertmanagerError, MaintenanceError, SettingsError):
        seconds = _seconds(duration, is_confirmed=yes)
        _check_subject(name, job, region, with_risk=with_risk)
        fields: dict[str, Any] = {
            "name": name or "",
            "job": None if job is None else _job_in(job),
            "is_pattern": job is not None and is_pattern(job),
            "with_risk": with_risk,
        }
        fields |= {"cluster": cluster or "", "region": region or "", "seconds": seconds, "comment": comment or ""}
        request = partial(_request, SilenceAction.ADD, created_by=getpass.getuser(), **fields)
        if _ask_serve(file, alertmanager, options, request):
            return
        settings = load_settings(file, checks_rules=False)
        clock = SystemClock()
        where = Where(region=region, cluster=cluster)
        if job is None:
            plan = _plan(settings, name, where, clock, with_risk=with_risk)
        else:
            plan = plan_job(settings, *_job_in(job), where)
        alertmanagers = alertmanagers_for(alertmanager, settings)
        matches = list(
            _target_matches(settings, plan, clock) if job is None else _job_matches(settings, plan, job, clock)
        )
        added = add(alertmanagers, plan, seconds, comment, clock, settings)
        for line in chain(filter(is_warning, matches), added, filterfalse(is_warning, matches)):
            say(line)


@silence_group.command("list")
@_address
def list_command(file: Path, alertmanager: str | None, **options: Any) -> None:
    """List active and planned silences."""
    with errors_as_sentences(AlertmanagerError, MaintenanceError, SettingsError):
        if _ask_serve(file, alertmanager, options, partial(_request, SilenceAction.LIST)):
            return
        alertmanagers, settings = _alertmanagers_and_settings(file, alertmanager)
        silences = alertmanagers.silences()
        if not silences:
            say(f"Nothing is silenced at {alertmanagers.last}.")
        for silence, *others in _added_together(silences, settings):
            words = "; ".join(coverage_of(part, settings).words for part in (silence, *others))
            say(f"{silence.id}  {silence.state}  until {_shown(silence.ends_at)}  {words}")
            say(f"    {silence.comment} ({silence.created_by})")


@silence_group.command("end")
@click.argument("silence_id", metavar="ID")
@_address
def end_command(silence_id: str, file: Path, alertmanager: str | None, **options: Any) -> None:
    """End the silence with this ID, and those that were added together with it."""
    with errors_as_sentences(AlertmanagerError, MaintenanceError, SettingsError):
        if _ask_serve(file, alertmanager, options, partial(_request, SilenceAction.END, id=silence_id)):
            return
        alertmanagers, settings = _alertmanagers_and_settings(file, alertmanager)
        held = {silence.id: silence for silence in alertmanagers.silences()}
        if silence_id not in held:
            raise MaintenanceError(
                f"Alertmanager at {alertmanagers.last} has no silence with the ID {silence_id!r}; "
                "`outrider silence list` shows the active silences"
            )
        for silence in next(parts for parts in _added_together(held.values(), settings) if held[silence_id] in parts):
            alertmanagers.end_silence(silence.id)
            say(f"Ended {silence.id}. It covered {coverage_of(silence, settings).words}.")


def _added_together(silences: Collection[Silence], settings: Settings) -> list[list[Silence]]:
    """Group the silences of one command or one press of a button. Every other one stands alone."""
    rows = [row.parts for row in shown_silences(silences, settings, 0.0)]
    grouped = {part.id for parts in rows for part in parts}
    return [*rows, *([silence] for silence in silences if silence.id not in grouped)]


def _alertmanagers_and_settings(file: Path, url: str | None) -> tuple[Alertmanagers, Settings]:
    """With a *url*, the settings only improve the words for a silence, so the file may be missing or invalid."""
    if not url:
        settings = load_settings(file, checks_rules=False)
        return alertmanagers_for(None, settings), settings
    try:
        settings = load_settings(file, checks_rules=False)
    except SettingsError:
        settings = parse_settings(_NO_SETTINGS)
    return alertmanagers_for(url, None), settings


def add(
    alertmanagers: Alertmanagers,
    plan: Plan,
    seconds: float,
    comment: str | None,
    clock: Clock,
    settings: Settings | None = None,
) -> Iterator[str]:
    """Add the silences of *plan*, and yield lines about them; raises AlertmanagerError."""
    start = datetime.fromtimestamp(clock.wall(), UTC)
    for subject, matchers in plan.silences:
        silence = Silence(
            matchers=matchers,
            starts_at=start,
            ends_at=start + timedelta(seconds=seconds),
            created_by=getpass.getuser(),
            comment=comment or f"maintenance of {subject}, by `outrider silence`",
        )
        silence_id = alertmanagers.add_silence(silence)
        words = coverage_of(silence, settings).words if settings else subject
        yield f"Silenced {words} until {_shown(silence.ends_at)}."
        yield f"  id {silence_id}; to end the silence early, run `outrider silence end {silence_id}`"
    yield from plan.notes


def _plan(settings: Settings, name: str | None, where: Where, clock: Clock, *, with_risk: bool) -> Plan:
    if name is not None:
        try:
            return plan_agent(settings, name, where, with_risk=with_risk)
        except NotListedError as error:
            plan = plan_unlisted(settings, name, where)
            targets = _targets(settings, plan, clock)
            if targets == 0 or (targets is None and error.is_near):
                raise MaintenanceError(f"{error}. {_job_hint(settings, name, clock)}") from None
            if targets is None:
                plan = replace(plan, notes=(*plan.notes, _if_job(name)))
            if with_risk:
                raise MaintenanceError(
                    f"{name} is not in the settings, so --with-risk cannot determine its region; run the command"
                    " without --with-risk"
                ) from None
            return plan
    return plan_region(settings, where.region or "", where.cluster)


def _check_subject(name: str | None, job: str | None, region: str | None, *, with_risk: bool) -> None:
    if job is not None and (name is not None or with_risk):
        raise MaintenanceError("--job cannot be combined with NAME or --with-risk; add one silence at a time")
    if job is None and not name and not region:
        raise MaintenanceError("give the name of a server or client, or use --region to silence a region, or --job")
    if job is None and name is None and with_risk:
        raise MaintenanceError(
            "--with-risk applies only to a single server; --region already silences all warnings of the region"
        )


def _job_hint(settings: Settings, name: str, clock: Clock) -> str:
    """Return how to silence *name* as a job. The option has the namespace if Prometheus knows such a job."""
    selector = selector_of((Matcher("exported_job", name),), metric="")
    found = _query(settings, f"group by (namespace) ({selector})", clock) or []
    jobs = sorted(f"{series.labels['namespace']}/{name}" for series in found if "namespace" in series.labels)
    if not jobs:
        return _if_job(name)
    options = " or ".join(f"`--job {shell_word(job)}`" for job in jobs[:_ALTERNATIVES_SHOWN])
    return f"{name!r} is a job: replace the name with {options}."


def _if_job(name: str) -> str:
    return f"If {name!r} is a job, replace the name with `--job {shell_word(name)}`."


def _job_in(text: str) -> tuple[str, str]:
    namespace, job = text.split("/", 1) if "/" in text else ("default", text)
    if not namespace or not job:
        raise MaintenanceError(f"--job {text!r} is not valid; write the job's ID, such as db or shop/db")
    if is_pattern(namespace):
        raise MaintenanceError(f"--job {text!r} has a pattern of namespaces; name one namespace, as in 'ci/build-*'")
    return namespace, job


def _job_matches(settings: Settings, plan: Plan, job: str, clock: Clock) -> Iterator[str]:
    """Yield a line unless Prometheus knows the job, because a silence with a mistyped name has no effect."""
    if family := family_note(*_job_in(job)):
        yield family
    if is_pattern(job):
        yield _pattern_matches(settings, plan, clock)
        return
    found = _targets(settings, plan, clock, metric="")
    if found is None:
        yield "Prometheus does not answer, so Outrider cannot check whether this job exists."
    elif not found:
        yield "WARNING: Prometheus has no series of this job. Check its namespace and ID, or you will still be notified."


def _pattern_matches(settings: Settings, plan: Plan, clock: Clock) -> str:
    """Name the jobs, because a pattern can match more than its author expects."""
    [(_, matchers), *_] = plan.silences
    found = _query(settings, f"group by (exported_job) ({selector_of(matchers, metric='')})", clock)
    if found is None:
        return "Prometheus does not answer, so Outrider cannot check which jobs match this pattern."
    return matches_note([series.labels.get("exported_job", "") for series in found])


def _target_matches(settings: Settings, plan: Plan, clock: Clock) -> Iterator[str]:
    """Yield a line that says how many Prometheus targets the first silence of *plan* matches.

    Yield nothing if the silence has no matcher on a target label.
    """
    [(_, matchers), *_] = plan.silences
    url, selector = settings.description.prometheus, selector_of(matchers)
    if selector == selector_of(()):
        return
    match _targets(settings, plan, clock):
        case None:
            yield (
                f"Prometheus at {url} does not answer, so Outrider cannot check whether this silence matches a target."
                f" To see the matching targets, run the query {selector}."
            )
        case 0:
            yield (
                f"WARNING: Prometheus at {url} has no target that matches this silence, so you will still be notified."
                f" The query {selector} returns nothing. Make sure that the `labels` setting matches the labels of"
                " your targets. The NAME argument must equal the target's `instance` label."
            )
        case number:
            yield f"The silence matches {number} target{'s' if number > 1 else ''} of Prometheus."


def _targets(settings: Settings, plan: Plan, clock: Clock, metric: str = "up") -> int | None:
    """Return how many series of *metric* the first silence of *plan* matches; None if Prometheus does not answer."""
    [(_, matchers), *_] = plan.silences
    found = _query(settings, selector_of(matchers, metric), clock)
    return None if found is None else len(found)


def _query(settings: Settings, query: str, clock: Clock) -> list[Result] | None:
    url = watcher(settings.description.prometheus).url
    prometheus = Prometheus(url, timeout_seconds=ASKED_SECONDS, credentials=settings.login.credentials())
    try:
        return prometheus.query(query, clock.wall())
    except PrometheusFailure:
        return None


def _seconds(duration: str, *, is_confirmed: bool) -> float:
    try:
        seconds = parse_duration(duration)
    except ValueError:
        raise MaintenanceError(f'--for {duration!r} is not valid; write a duration such as "30m" or "2h"') from None
    if seconds <= 0:
        raise MaintenanceError(f"--for {duration!r} is too short; a silence must last longer than 0s")
    if seconds > LONGEST_SECONDS and not is_confirmed:
        raise MaintenanceError(
            f"--for {duration} is longer than {format_duration(LONGEST_SECONDS)}. A long silence is easily forgotten"
            " and can hide a real outage. Shorten the silence, or add --yes"
        )
    return seconds


def _shown(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%d %H:%M UTC")
