"""`outrider report`: incidents, availability, failed runs and alerts of a period, from `outrider serve`."""

import os
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import click

from compose.commands.why import COULD_NOT_LOOK, history_source, history_url, nearby_source, url_option
from compose.inspection.report import Reports, UnreadRegion, decode_reports
from compose.inspection.report_formats import FORMATS, as_text
from compose.inspection.report_period import DEFAULT_SINCE, PERIOD_REFUSED, asked_period, days_of_month
from compose.inspection.why.history import HistorySource
from compose.locating.coverage import Covered, covered_by_file, covered_by_shell
from compose.locating.request import NotLocated, Request
from compose.settings.file import Settings, ShortSettings, load_any_settings
from compose.settings.serve import ServeSettings
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.job_login import USER
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable
from telemetry.apis.serve_api import connect_to_serve
from telemetry.apis.tokens import TOKEN_BYTES_MAX
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.saved_text import NoText, read_saved
from telemetry.shared.terminal import fail, printable, say

TIMEOUT_SECONDS = 60.0


class _NoReport(Exception):
    """The message says why, and what to do."""


def _period(month: str | None, since: str | None, until: str | None) -> dict[str, str]:
    """Return the period as `serve` takes it. A month is sent as its days, which an older `serve` refuses."""
    if month is not None and (since is not None or until is not None):
        raise click.UsageError("--month is a whole period; leave out --since and --until")
    try:
        if month is not None:
            since, until = days_of_month(month)
        period = {"since": DEFAULT_SINCE if since is None else since, "until": until or ""}
        asked_period(**period)
    except ValueError as error:
        options = ["--month"] if month is not None else ["--since", "--until"] if until else ["--since"]
        raise click.BadParameter(str(error), param_hint=options) from None
    return period


def _name(_context: click.Context, option: click.Parameter, text: str | None) -> str:
    if text is not None and not (text.strip() and text.isprintable()):
        raise click.BadParameter(f"{text!r} is not a name; give a name, or leave the option out", param=option)
    return text or ""


@click.command("report", cls=DashedCommand)
@click.option(
    "--since",
    metavar="DURATION|DATE",
    help=f"The length of the period, or its first day in UTC, such as 2026-12-01. [default: {DEFAULT_SINCE}]",
)
@click.option("--until", metavar="DATE", help="The last day of the period, in UTC. It needs a date for --since.")
@click.option("--month", metavar="YYYY-MM", help="Report this calendar month, in UTC.")
@click.option("--team", metavar="NAME", callback=_name, help="Report only the jobs of this team.")
@click.option("--namespace", metavar="NAME", callback=_name, help="Report only the jobs of this namespace.")
@click.option(
    "--format",
    "form",
    type=click.Choice(list(FORMATS)),
    default="text",
    show_default=True,
    help="The output. CSV has one row for each job.",
)
@click.option(
    "--history",
    metavar="URL",
    envvar="OUTRIDER_HISTORY",
    callback=url_option,
    help="Address of `outrider serve`. Your Nomad token is sent to this address. [env: OUTRIDER_HISTORY; default:"
    " the one in the settings, or on this machine]",
)
@click.option(
    "--history-over-http",
    is_flag=True,
    envvar="OUTRIDER_HISTORY_OVER_HTTP",
    help="Allow sending your token to `outrider serve` over plain HTTP, even if Nomad uses TLS. [env:"
    " OUTRIDER_HISTORY_OVER_HTTP]",
)
@click.option("--cluster", metavar="NAME", callback=_name, help="Report only this cluster.")
@click.option("--region", metavar="NAME", help="Report only this region. [env: NOMAD_REGION]")
@click.option(
    "-f",
    "--file",
    "file",
    type=click.Path(path_type=Path),
    help="The settings file with the clusters and the address of `outrider serve`. [default: outrider.yaml, if it exists]",
)
@click.option("--token", metavar="SECRET", help="ACL token. [env: NOMAD_TOKEN]")
def report_command(*, form: str, file: Path | None, **options: Any) -> None:
    """Report incidents, availability, failed runs and alerts.

    The report has the jobs that you may read, in every cluster and region, with their availability for up to 400
    days and the rest for 30. It names the regions that were not read. Time in which Outrider could not see a job is unknown, and counts neither as up nor as down.

    The exit code is 0 if the report was written, and 2 if it was not.
    """
    options["period"] = _period(options["month"], options["since"], options["until"])
    request = Request(
        file=file, cluster=options["cluster"], region=options["region"] or "", credentials={"token": options["token"]}
    )
    try:
        reports = _reports(request, options)
    except (_NoReport, NotLocated, SettingsError) as error:
        fail(f"Error: {error}", COULD_NOT_LOOK)
    if form == "text" and _is_terminal():
        click.echo(as_text(reports, shutil.get_terminal_size().columns), nl=False)
    else:
        click.echo(FORMATS[form](reports), nl=False)
    if form == "csv":
        _note(*map(str, reports.unread))
        for report in reports.regions:
            _note(*(f"{report.cluster}/{report.region}: {note}" for note in report.notes))


def _is_terminal() -> bool:
    return sys.stdout.isatty()


def _note(*notes: str) -> None:
    for note in notes:
        say(f"Note: {note}", err=True)


def _reports(request: Request, options: dict[str, Any]) -> Reports:
    """Ask about each cluster with its own token. Raises _NoReport if no region can be read."""
    settings, short = _settings(request, options["history"])
    if settings is None:
        clusters = [covered_by_shell(request)]
    else:
        clusters, notes = covered_by_file(request, settings, has_named_url=bool(options["history"]))
        _note(*notes)
    found = Reports()
    failures = []
    for covered in clusters:
        if covered.region and not request.region:
            _note(f"The report covers only region {covered.region}, because NOMAD_REGION is set.")
        reason = "`outrider serve` does not watch this region"
        try:
            answer = _of_cluster(covered, request, settings, short.serve if short else None, options)
        except _NoReport as error:
            failures.append(f"cluster {covered.cluster}: {error}" if len(clusters) > 1 else str(error))
            reason = str(error).replace("\n", " ")
            answer = Reports()
        answered = {report.region for report in answer.regions} | {unread.region for unread in answer.unread}
        missing = [name for name in covered.listed_regions if name not in answered]
        found.regions.extend(answer.regions)
        found.unread.extend(answer.unread)
        found.unread.extend(UnreadRegion(covered.cluster, name, reason) for name in missing)
    if not found.regions:
        raise _NoReport("\n".join(failures))
    return found


def _settings(request: Request, url: str) -> tuple[Settings | None, ShortSettings | None]:
    """Return the settings that apply, which are either full or short.

    With a *url*, a file that is not named applies only if it lists --cluster.
    """
    is_optional = request.file is None and bool(url)
    if request.file is None and not os.path.lexists(request.path):
        return None, None
    if is_optional and not request.cluster:
        return None, None
    try:
        settings = load_any_settings(request.path, checks_rules=False)
    except SettingsError as error:
        if not is_optional:
            raise
        _note(f"the settings are not used: {error}")
        return None, None
    if isinstance(settings, ShortSettings):
        return None, settings
    if is_optional and request.cluster not in settings.description.clusters:
        return None, None
    return settings, None


def _of_cluster(
    covered: Covered,
    request: Request,
    settings: Settings | None,
    of_short_file: ServeSettings | None,
    options: dict[str, Any],
) -> Reports:
    url = history_url(options["history"], uses_shell=covered.uses_shell)
    is_file_named = request.file is not None
    source = history_source(url, settings, is_named=is_file_named)
    if source is None and settings and settings.serve:
        raise _NoReport(f"the job history is disabled; set serve.history.enabled in {request.path}")
    if source is None:
        # A report names its cluster, so it is of use even if the shell points at no Nomad.
        source = nearby_source(covered.agents, of_short_file, is_file_named=is_file_named, needs_match=bool(settings))
    if source is None:
        in_settings = f"add `serve` to {request.path}" if settings else "-f with a file that has `serve`"
        raise _NoReport(
            f"no `outrider serve` for this cluster was found on this machine; add --history URL, or {in_settings}"
        )
    # An outrider.yaml that happens to be in the directory must not decide where the token goes.
    has_guarded_token = covered.has_personal_token or (source.is_local and bool(covered.api.token))
    if has_guarded_token and not source.is_named:
        raise _NoReport(source.how_to_name(str(request.path)))
    login = ""
    if settings and request.file and not (url or source.is_local or covered.has_personal_token):
        login = _login(settings)
    query = {
        **options["period"],
        "team": options["team"],
        "namespace": "" if options["namespace"] == "*" else options["namespace"],
        "cluster": covered.cluster,
        "region": covered.region,
        **covered.fingerprint.as_query(),
    }
    return _read(replace(source, allows_http=options["history_over_http"]), covered.api, login, query)


def _login(settings: Settings) -> str:
    if not (path := settings.deploy.password_file):
        return ""
    try:
        return f"{USER}:{read_saved(Path(path), TOKEN_BYTES_MAX).strip()}"
    except (OSError, NoText) as error:
        raise _NoReport(f"deploy.password_file is {path}, which cannot be read: {error}") from None


def _read(source: HistorySource, nomad: ApiSettings, login: str, query: dict[str, str]) -> Reports:
    """Return the report of the first process that answers."""
    failures = []
    for each in source.in_turn():
        try:
            return _read_one(each, nomad, login, query)
        except ApiUnreachable as error:
            failures.append(f"{error}\nCheck that `outrider serve` runs at {each.url}.")
    raise _NoReport("\n".join(failures))


def _read_one(source: HistorySource, nomad: ApiSettings, login: str, query: dict[str, str]) -> Reports:
    if objection := source.objection(nomad):
        raise _NoReport(objection)
    # Send only the token: Nomad's login and certificates are for Nomad.
    serve = ApiSettings(
        address=source.url, token=nomad.token, ca_cert=source.ca_file, http_auth=login, timeout_seconds=TIMEOUT_SECONDS
    )
    try:
        with connect_to_serve(serve, "/report") as api:
            params = {name: value for name, value in query.items() if value}
            reports = cast("Reports | None", api.get("/report", params, decode=decode_reports).value)
    except ApiError as error:
        is_older = error.status == 404 and error.body.startswith("Outrider: see")
        reason = "it is too old for reports; upgrade it" if is_older else printable(error.body.strip()[:2_000])
        if error.status == PERIOD_REFUSED:
            raise _NoReport(reason) from None
        raise _NoReport(f"{source.url} sent no report: {reason} ({error.status})") from None
    except ApiUnreachable:
        raise
    except ApiFailure as error:
        raise _NoReport(f"{printable(str(error))}\nCheck that `outrider serve` listens at {source.url}.") from None
    if reports is None:
        raise _NoReport(f"{source.url} sent an empty answer; check that `outrider serve` listens there")
    if source.is_clear_text(nomad):
        for report in reports.regions:
            report.notes.append(f"Your token was sent unencrypted to {source.url}.")
    return reports
