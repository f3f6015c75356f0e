"""`outrider dashboards preview`: the dashboards on a local page, without Grafana.

Plotly draws them in the browser, so a page fits any width and theme without asking Prometheus again.
"""

import re
import shlex
import sys
import threading
import webbrowser
from importlib.metadata import requires
from pathlib import Path
from typing import TYPE_CHECKING

import click

from compose.api_access import credentials_for, optional_settings
from compose.commands.default_rules import rules_or_defaults
from compose.commands.shared import DEFAULT_FILE, DEFAULT_OUT, Duration, errors_as_sentences, note
from compose.lab.local.settings import LOCAL_FOLDER
from compose.settings.yaml_reader import SettingsError
from dashboards.render import DASHBOARDS, render
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.shared.clock import SystemClock
from telemetry.shared.terminal import fail

if TYPE_CHECKING:
    from dashboards.preview.model import Board
    from dashboards.preview.server import PreviewServer

DEFAULT_PORT = 3_300
DEFAULT_PROMETHEUS = "http://127.0.0.1:9090"
_FOLDERS = (DEFAULT_OUT / "dashboards", LOCAL_FOLDER / "config" / "dashboards", Path("compose/generated/dashboards"))
"""Where to look for dashboards: the folders of `outrider build`, of `outrider up` and of a clone of the project."""

_EXTRA_PACKAGES = frozenset({"plotly", "markdown_it"})


def _prometheus(_context: click.Context, option: click.Parameter, url: str) -> Prometheus:
    settings = optional_settings(DEFAULT_FILE, note) if DEFAULT_FILE.exists() else None
    try:
        return Prometheus(url, credentials=credentials_for(url, settings))
    except ValueError as error:
        raise click.BadParameter(str(error), param=option) from None


@click.command("preview")
@click.option("--prometheus", metavar="URL", default=DEFAULT_PROMETHEUS, show_default=True, callback=_prometheus)
@click.option(
    "--dir",
    "folder",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory of dashboards (*.json). By default, the command looks in these directories, in order:"
    f" {', '.join(str(each) for each in _FOLDERS)}. If none has dashboards, it renders them itself.",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65_535),
    default=DEFAULT_PORT,
    show_default=True,
    help="Port on 127.0.0.1; 0 picks any free port.",
)
@click.option("--from", "start", metavar="TIME", help="Start of the time range: now-6h, or 2026-11-29T16:00:00Z.")
@click.option("--to", "end", metavar="TIME", help="End of the time range. [default: now]")
@click.option("--last", type=Duration(), help="Show the last 15m, 1h or 2d.")
@click.option(
    "--scrape-interval",
    "scrape_seconds",
    type=Duration(),
    default="15s",
    show_default=True,
    help="How often Prometheus scrapes. Graphs cannot show more detail than this interval.",
)
@click.option("--open", "opens", is_flag=True, help="Open the page in a browser.")
def preview_command(
    *,
    prometheus: Prometheus,
    folder: Path | None,
    port: int,
    start: str | None,
    end: str | None,
    last: float | None,
    scrape_seconds: float,
    opens: bool,
) -> None:
    """Show the dashboards on a local page, without Grafana.

    Uses the same files and queries as Grafana. Needs only a Prometheus, and loads nothing from other hosts.
    """
    if last is not None and (start is not None or end is not None):
        raise click.UsageError("--last cannot be combined with --from or --to: use either --last or --from/--to")
    if scrape_seconds <= 0:
        raise click.BadParameter("the interval must be longer than 0s: write 5s or 15s", param_hint="--scrape-interval")
    begin = _before(last) if last is not None else start or ""
    server = _server(prometheus, folder or _built_folder(), port, begin, end or "", scrape_seconds)
    url = f"http://127.0.0.1:{server.server_port}/"
    click.echo(f"{len(server.preview.boards)} dashboards on {url} (stop with Ctrl-C)")
    try:
        prometheus.query("1", server.preview.clock.wall())
    except PrometheusFailure as error:
        click.echo(
            f"note: {error} Panels show this error until Prometheus answers. To use another Prometheus, pass"
            " --prometheus",
            err=True,
        )
    if opens:
        threading.Thread(target=webbrowser.open, args=(url,), daemon=True).start()
    try:
        server.serve_forever(poll_interval=0.2)
    except KeyboardInterrupt:
        pass
    finally:
        server.server_close()


def _before(seconds: float) -> str:
    """Return the time *seconds* ago in Grafana's notation, such as now-30m."""
    whole = max(1, round(seconds))
    size, unit = next(
        (size, unit) for size, unit in ((86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")) if whole % size == 0
    )
    return f"now-{whole // size}{unit}"


def _built_folder() -> Path | None:
    """Return the first folder that has dashboards."""
    return next((folder for folder in _FOLDERS if any(folder.glob("*.json"))), None)


def _boards(folder: Path | None) -> list[Board]:
    """Return the dashboards in *folder*. Without a folder, render them from the settings."""
    from dashboards.preview.model import read_board, read_folder  # noqa: PLC0415 - the extra may not be installed

    if folder is not None:
        return read_folder(folder)
    with errors_as_sentences(SettingsError):
        rules = rules_or_defaults(DEFAULT_FILE)
    boards = [read_board(dashboard.uid, render(dashboard, rules)) for dashboard in DASHBOARDS]
    return sorted(boards, key=lambda board: board.title)


def _server(
    prometheus: Prometheus, folder: Path | None, port: int, start: str, end: str, scrape_seconds: float
) -> PreviewServer:
    """Return the server. Exit if packages or dashboards are missing, or the port is in use."""
    try:
        from dashboards.preview.model import ModelError  # noqa: PLC0415 - the extra may not be installed
        from dashboards.preview.server import Preview, PreviewServer  # noqa: PLC0415
        from dashboards.preview.times import read_range  # noqa: PLC0415
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] not in _EXTRA_PACKAGES:
            raise
        fail(f"Error: this command needs the package {error.name}; install it with: {_installing()}")
    clock = SystemClock()
    try:
        boards = _boards(folder)
        for board in boards:
            read_range(start or board.time_from, end or board.time_to, clock.wall())
        preview = Preview(
            boards=boards, prometheus=prometheus, clock=clock, start=start, end=end, scrape_seconds=scrape_seconds
        )
        return PreviewServer(port, preview)
    except (ModelError, ValueError) as error:
        fail(f"Error: {error}")
    except OSError as error:
        fail(f"Error: cannot listen on 127.0.0.1:{port}: {error.strerror}; choose another port with --port")


def _installing() -> str:
    """Return the command that installs the packages of the extra `preview` for this Python."""
    wanted = (re.fullmatch(r"(.+?)\s*;\s*extra == ['\"]preview['\"]", each) for each in requires("outrider") or ())
    packages = [match[1] for match in wanted if match is not None]
    return shlex.join([sys.executable, "-m", "pip", "install", *packages])
