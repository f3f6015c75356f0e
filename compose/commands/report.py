"""`outrider report`: incidents, availability, failed runs and alerts of a period, from `outrider serve`."""

import os
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import click
import msgspec

from compose.commands.why import COULD_NOT_LOOK, history_source, url_option
from compose.inspection.report import Report, period_seconds
from compose.inspection.report_formats import FORMATS
from compose.inspection.why.history import HistorySource
from compose.settings.serve import is_loopback
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.job_login import USER
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi, from_options
from telemetry.apis.tokens import TOKEN_BYTES_MAX
from telemetry.cli.dashes import DashedCommand
from telemetry.shared.saved_text import NoText, read_saved
from telemetry.shared.terminal import fail, printable, say

if TYPE_CHECKING:
    from compose.settings.file import Settings

TIMEOUT_SECONDS = 60.0
_DEFAULT_FILE = Path("outrider.yaml")


class _NoReport(Exception):
    """The message says why, and what to do."""


def _period(_context: click.Context, option: click.Parameter, text: str) -> str:
    try:
        period_seconds(text)
    except ValueError as error:
        raise click.BadParameter(str(error), param=option) from None
    return text


def _name(_context: click.Context, option: click.Parameter, text: str | None) -> str:
    if text is not None and not (text.strip() and text.isprintable()):
        raise click.BadParameter(f"{text!r} is not a name; give a name, or leave the option out", param=option)
    return text or ""


@click.command("report", cls=DashedCommand)
@click.option(
    "--since", default="7d", metavar="DURATION", callback=_period, show_default=True, help="The length of the period."
)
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
    help="Address of `outrider serve`. Your Nomad token is sent to this address. [env: OUTRIDER_HISTORY]",
)
@click.option(
    "--history-over-http",
    is_flag=True,
    envvar="OUTRIDER_HISTORY_OVER_HTTP",
    help="Allow sending your token to `outrider serve` over plain HTTP, even if Nomad uses TLS. [env:"
    " OUTRIDER_HISTORY_OVER_HTTP]",
)
@click.option("--cluster", metavar="NAME", callback=_name, help="Needed only if you monitor several clusters.")
@click.option("--region", metavar="NAME", help="Needed only if the cluster has several regions. [env: NOMAD_REGION]")
@click.option(
    "-f",
    "--file",
    "file",
    type=click.Path(path_type=Path),
    help="The settings file with the address of `outrider serve`. [default: outrider.yaml, if it exists]",
)
@click.option("--token", metavar="SECRET", help="ACL token. [env: NOMAD_TOKEN]")
def report_command(*, form: str, file: Path | None, **options: Any) -> None:
    """Report incidents, availability, failed runs and alerts.

    The report has the jobs that your token may read, for up to 30 days. Time in which Outrider could not see a job
    is unknown, and counts neither as up nor as down.

    The exit code is 0 if the report was written, and 2 if it was not.
    """
    try:
        nomad = from_options({name: options[name] for name in ("token", "region")})
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    query = {name: options[name] for name in ("since", "team", "cluster")} | {"region": nomad.region}
    query["namespace"] = "" if options["namespace"] == "*" else options["namespace"]
    try:
        source, login = _source(options["history"], file, nomad)
        report = _read(replace(source, allows_http=options["history_over_http"]), nomad, login, query)
    except (_NoReport, SettingsError) as error:
        fail(f"Error: {error}", COULD_NOT_LOOK)
    click.echo(FORMATS[form](report), nl=False)
    if form == "csv":
        say(*(f"Note: {each}" for each in report.notes), err=True)


def _source(url: str, file: Path | None, nomad: ApiSettings) -> tuple[HistorySource, str]:
    """Return where `outrider serve` is, and the login that `outrider deploy` has given it."""
    settings = None
    if file or (not url and os.path.lexists(_DEFAULT_FILE)):
        from compose.settings.file import load_settings  # noqa: PLC0415, the import takes longer than a small report

        settings = load_settings(file or _DEFAULT_FILE)
    source = history_source(url, settings, is_named=file is not None)
    if source is None and settings and settings.serve:
        raise _NoReport(f"the job history is disabled; set serve.history.enabled in {file or _DEFAULT_FILE}")
    if source is None:
        raise _NoReport(
            "the address of `outrider serve` is unknown; add --history URL, or -f with a file that has `serve`"
        )
    # An outrider.yaml that happens to be in the directory must not decide where the token goes.
    if nomad.token and not source.is_named:
        raise _NoReport(f"add `-f {_DEFAULT_FILE}`. With `-f`, Outrider sends your token to {source.url}")
    return source, _login(settings) if settings and file and not url and not nomad.token else ""


def _login(settings: "Settings") -> str:
    if not (path := settings.deploy.password_file):
        return ""
    try:
        return f"{USER}:{read_saved(Path(path), TOKEN_BYTES_MAX).strip()}"
    except (OSError, NoText) as error:
        raise _NoReport(f"deploy.password_file is {path}, which cannot be read: {error}") from None


def _read(source: HistorySource, nomad: ApiSettings, login: str, query: dict[str, str]) -> Report:
    """Return the report of the first process that answers."""
    failures = []
    for each in source.in_turn():
        try:
            return _read_one(each, nomad, login, query)
        except ApiUnreachable as error:
            failures.append(f"{error}\nCheck that `outrider serve` runs at {each.url}.")
    raise _NoReport("\n".join(failures))


def _read_one(source: HistorySource, nomad: ApiSettings, login: str, query: dict[str, str]) -> Report:
    if objection := source.objection(nomad):
        raise _NoReport(objection)
    # Send only the token: Nomad's login and certificates are for Nomad.
    serve = ApiSettings(
        address=source.url, token=nomad.token, ca_cert=source.ca_file, http_auth=login, timeout_seconds=TIMEOUT_SECONDS
    )
    report: Report | None = None
    try:
        with NomadApi(serve) as api:
            params = {name: value for name, value in query.items() if value}
            report = api.get("/report", params, decode=msgspec.json.Decoder(Report).decode).value
    except ApiError as error:
        is_older = error.status == 404 and error.body.startswith("Outrider: see")
        reason = "it is too old for reports; upgrade it" if is_older else printable(error.body.strip()[:500])
        raise _NoReport(f"{source.url} sent no report: {reason} ({error.status})") from None
    except ApiUnreachable:
        raise
    except ApiFailure as error:
        raise _NoReport(f"{printable(str(error))}\nCheck that `outrider serve` listens at {source.url}.") from None
    if report is None:
        raise _NoReport(f"{source.url} sent an empty answer; check that `outrider serve` listens there")
    if nomad.token and source.url.startswith("http:") and not is_loopback(urlsplit(source.url).hostname or ""):
        report.notes.append(f"Your token was sent unencrypted to {source.url}.")
    return report
