"""A receiver for Alertmanager's webhook: prints every notification, and records it for tests.

The terminal gets each notification as a phone shows it. The web page also has its alerts in full. It notifies nobody.
Source: Alertmanager's documentation of `webhook_config`, version "4" of the body.
"""

import html
import os
import sys
import threading
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from http import HTTPStatus
from pathlib import Path
from typing import TextIO

import click
import msgspec

from alert_rules.choices.settings import WATCHDOG
from alert_rules.runbooks import runbook_pages
from compose.serve.messages.shared import listed
from compose.serve.running.process import ServiceProcess, listening
from telemetry.shared.clock import Clock, SystemClock
from telemetry.shared.http_server import HttpServer, Request, Response

KEPT_NOTIFICATIONS = 100
"""How many notifications the page shows. Older notifications are dropped."""
SHOWN_ALERTS = 50
"""The maximum number of alerts shown per notification."""
SHOWN_CHARACTERS = 2_000
"""The maximum length shown of one annotation or label."""
BODY_LIMIT_BYTES = 4 * 1024 * 1024
CONNECTIONS_MAX = 32
REQUEST_TIMEOUT_SECONDS = 10.0
RUNBOOKS_PATH = "/runbooks"
"""Where the runbooks are, to which the notifications link."""
_NEVER = "0001-01-01T00:00:00Z"  # Alertmanager's time for "has not ended"


class Alert(msgspec.Struct, frozen=True, rename="camel"):
    """One alert of a notification; times are RFC 3339 as sent."""

    status: str
    labels: dict[str, str]
    annotations: dict[str, str] = {}
    starts_at: str = _NEVER
    ends_at: str = _NEVER
    generator_url: str = msgspec.field(default="", name="generatorURL")
    fingerprint: str = ""


class Notification(msgspec.Struct, frozen=True, rename="camel"):
    """One delivery: the alerts of one group, firing and resolved together."""

    status: str
    alerts: list[Alert]
    receiver: str = ""
    group_key: str = ""
    group_labels: dict[str, str] = {}
    truncated_alerts: int = 0


class Record(msgspec.Struct, frozen=True):
    """A line of the record file: when the notification arrived, in Unix seconds, and what it was."""

    received_at: float
    notification: Notification


def read_records(path: Path) -> list[Record]:
    """Return the recorded notifications, oldest first. An unfinished last line is ignored, a missing file is empty."""
    try:
        lines = path.read_bytes().split(b"\n")
    except FileNotFoundError:
        return []
    return [msgspec.json.decode(line, type=Record) for line in lines[:-1] if line]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Shown:
    """A notification as text: the message that a phone shows, and the lines about its alerts."""

    at: str
    title: str
    texts: list[str]
    link: str
    alerts: list[str]

    def message(self) -> str:
        """Return the title, the text and the incident's link."""
        lines = [f"{self.at} UTC  {self.title}"]
        lines += [f"    {text}" for text in (*self.texts, self.link) if text]
        return "\n".join(lines) + "\n"

    def in_full(self) -> str:
        """Return the message, and then the alerts."""
        return self.message() + "".join(f"{line}\n" for line in self.alerts)

    def as_html(self) -> str:
        """Return the same for a browser."""
        parts = [f"<h2>{html.escape(self.title)}</h2>"]
        parts += [f"<p>{html.escape(text)}</p>" for text in self.texts]
        if self.link:
            link = html.escape(self.link)
            parts.append(f'<p><a href="{link}">{link}</a></p>')
        alerts = html.escape("\n".join(self.alerts))
        parts.append(f"<pre>{alerts}</pre>")
        return f"<article>{''.join(parts)}</article>\n"


def describe(notification: Notification, received_at: float) -> str:
    """Return the notification in full, ending in a newline; *received_at* is in Unix seconds."""
    return _shown(notification, received_at).in_full()


def _shown(notification: Notification, received_at: float) -> _Shown:
    at = datetime.fromtimestamp(received_at, UTC).strftime("%Y-%m-%d %H:%M:%S")
    # As in the templates, a firing notification is about its firing alerts.
    alerts = [alert for alert in notification.alerts if alert.status == notification.status] or notification.alerts
    title, *texts = _message_of_serve(alerts) or _message_of_rules(alerts) or ["A notification without alerts"]
    return _Shown(
        at=at,
        title=_cut(title),
        texts=[_cut(" ".join(text.split())) for text in texts if text],
        link=_incident_link(alerts),
        alerts=_alert_lines(notification, at),
    )


def _message_of_serve(alerts: list[Alert]) -> list[str]:
    """Return the title and the text that `serve` has written; empty for the alerts of Prometheus."""
    written = [alert for alert in alerts if "effect" in alert.annotations]
    if not written:
        return []
    # As in the templates, an alert that has ended without a recovery decides the title.
    lead = max(written, key=lambda alert: (_ending(alert) != "RESOLVED", alert.annotations.get("rank", "")))
    fields = lead.annotations
    title = _headline(lead, written) + (f" in {fields['place']}" if "place" in fields else "")
    if lead.status != "firing":
        silenced = f"Silenced: {fields['silenced']}" if "silenced" in fields else ""
        return [f"{_ending(lead)}: {title}", fields.get("ended_of_jobs") or fields.get("ended", ""), silenced]
    return [f"{_state(lead)}: {title}", *(fields.get(name, "") for name in ("cause", "next_step", "command"))]


def _headline(lead: Alert, alerts: list[Alert]) -> str:
    """Only the alerts of a shared incident have a rank, and only those about its jobs have a title for several."""
    fields, kind = lead.annotations, "effect" if lead.status == "firing" else "outcome"
    own = fields.get(kind) or fields["effect"]
    if "rank" not in fields:
        return own + _and_more(alerts)
    state = lead.labels.get("alertname"), _ending(lead)
    alike = (each for each in alerts if (each.labels.get("alertname"), _ending(each)) == state)
    jobs = sorted({each.annotations.get("job", "") for each in alike})
    of_jobs = fields.get(f"{kind}_of_jobs")
    return of_jobs.replace("%s", listed(jobs)) if of_jobs and len(jobs) > 1 else own


def _ending(alert: Alert) -> str:
    return "" if alert.status == "firing" else alert.annotations.get("ending", "EXPIRED")


def _message_of_rules(alerts: list[Alert]) -> list[str]:
    """Return the title and the text for alerts of Prometheus."""
    if not alerts:
        return []
    first = alerts[0]
    subject = first.annotations.get("title") or first.labels.get("alertname", "?")
    summary = first.annotations.get("summary", "")
    if summary and first.status != "firing":
        summary = f"It was: {summary}"
    return [f"{_state(first)}: {subject}{_and_more(alerts)}", summary]


def _state(alert: Alert) -> str:
    if alert.status != "firing":
        return "RESOLVED"
    if alert.labels.get("alertname") == WATCHDOG:
        return "HEARTBEAT"
    return alert.labels.get("severity", "firing").upper()


def _and_more(alerts: list[Alert]) -> str:
    return f", and {len(alerts) - 1} more" if len(alerts) > 1 else ""


def _incident_link(alerts: list[Alert]) -> str:
    """Return the link that the templates give; empty unless it is a web address, because anybody can post one."""
    linked = next((alert for alert in alerts if "incident_url" in alert.annotations), None)
    if linked is None:
        return ""
    link = _cut(linked.annotations["incident_url"])
    if not link.startswith(("http://", "https://")):
        return ""
    try:
        fired = datetime.fromisoformat(linked.starts_at).timestamp()
    except ValueError:
        return link
    # Incident numbers repeat, so the link also has the time at which the alert fired.
    return f"{link}&fired={int(fired)}"


def _alert_lines(notification: Notification, at: str) -> list[str]:
    lines = []
    for alert in notification.alerts[:SHOWN_ALERTS]:
        severity = alert.labels.get("severity", "none").upper()
        name = alert.labels.get("alertname", "?")
        lines.append(_cut(f"{at} UTC  {alert.status.upper():8}  {severity}  {name}"))
        lines += _details(alert)
    hidden = max(0, len(notification.alerts) - SHOWN_ALERTS) + notification.truncated_alerts
    if hidden:
        lines.append(f"{at} UTC  and {hidden} more alerts in this notification")
    return lines


def _details(alert: Alert) -> list[str]:
    """Return the indented lines below an alert's heading: the main details first, then the remaining labels."""
    times = alert.starts_at.partition(".")[0].rstrip("Z").replace("T", " ") + " UTC"
    if alert.status == "resolved" and alert.ends_at != _NEVER:
        times += " until " + alert.ends_at.partition(".")[0].rstrip("Z").replace("T", " ") + " UTC"
    labels = ", ".join(
        f"{name}={value}" for name, value in sorted(alert.labels.items()) if name not in {"alertname", "severity"}
    )
    rows = {
        "title": alert.annotations.get("title", ""),
        "summary": alert.annotations.get("summary", ""),
        "description": alert.annotations.get("description", ""),
        "affected": alert.annotations.get("affected_jobs", ""),
        "since": times,
        "incident": alert.annotations.get("incident_url", ""),
        "runbook": alert.annotations.get("runbook_url", ""),
        "dashboard": alert.annotations.get("dashboard", ""),
        "labels": labels,
    }
    return [f"    {name:12} {_cut(' '.join(value.split()))}" for name, value in rows.items() if value]


def _cut(text: str) -> str:
    """Return *text* without control characters and at most `SHOWN_CHARACTERS` long."""
    printable = "".join(char if char.isprintable() else "?" for char in text)
    return printable if len(printable) <= SHOWN_CHARACTERS else printable[:SHOWN_CHARACTERS] + "…"


class Receiver:
    """Prints and records notifications, and keeps the most recent; thread-safe.

    *record* is opened for appending. Each line reaches the disk before the notification is acknowledged, so a test that
    kills processes still sees everything that Alertmanager delivered. The file grows without bound.
    """

    def __init__(self, out: TextIO, clock: Clock, record: Path | None = None) -> None:
        self._out = out
        self._clock = clock
        self._record = None if record is None else record.open("ab")
        self._lock = threading.Lock()
        self._last: deque[_Shown] = deque(maxlen=KEPT_NOTIFICATIONS)
        self._count = 0
        self._heartbeat: list[tuple[str, dict[str, str]]] = []

    def take(self, body: bytes) -> None:
        """Record one webhook body, and show it unless it repeats the heartbeat. Raises msgspec.MsgspecError."""
        notification = msgspec.json.decode(body, type=Notification)
        with self._lock:
            received_at = self._clock.wall()
            shown = _shown(notification, received_at)
            if self._record is not None:
                self._record.write(msgspec.json.encode(Record(received_at, notification)) + b"\n")
                self._record.flush()
                os.fsync(self._record.fileno())
            self._count += 1
            if {each.labels.get("alertname") for each in notification.alerts} == {WATCHDOG}:
                before, self._heartbeat = self._heartbeat, [(each.status, each.labels) for each in notification.alerts]
                if before == self._heartbeat:
                    return
            self._last.append(shown)
            self._out.write(shown.message() + "\n")
            self._out.flush()

    def refuse(self, reason: str) -> None:
        """Say in one line that a body was refused."""
        at = datetime.fromtimestamp(self._clock.wall(), UTC).strftime("%Y-%m-%d %H:%M:%S")
        with self._lock:
            self._out.write(f"{at} UTC  refused: {_cut(reason)}\n")
            self._out.flush()

    def page(self) -> str:
        """Return the last notifications as text, newest first."""
        heading, newest = self._newest()
        return f"{heading}\n\n" + "\n".join(shown.in_full() for shown in newest)

    def html_page(self) -> str:
        """Return the same for a browser."""
        heading, newest = self._newest()
        return _PAGE.format(heading=heading, notifications="".join(shown.as_html() for shown in newest))

    def _newest(self) -> tuple[str, list[_Shown]]:
        with self._lock:
            newest = list(reversed(self._last))
            count = self._count
        return f"Received: {count}. Below: the last {len(newest)}, newest first.", newest

    def close(self) -> None:
        """Close the record file; idempotent."""
        with self._lock:
            if self._record is not None:
                self._record.close()
                self._record = None


class ReceiverServer(HttpServer):
    """The HTTP server of a `Receiver`, with at most `CONNECTIONS_MAX` connections at a time."""

    methods = ("GET", "POST")
    body_bytes_max = BODY_LIMIT_BYTES
    connections_max = CONNECTIONS_MAX
    client_seconds = REQUEST_TIMEOUT_SECONDS

    def __init__(self, address: tuple[str, int], receiver: Receiver) -> None:
        self.receiver = receiver
        super().__init__(address, threads=CONNECTIONS_MAX)

    def handle_error(self, _request: Request, /) -> None:
        """Report in one line that a request has failed."""
        self.receiver.refuse(f"the request failed: {sys.exception()}")

    def handle_broken_request(self, peer: str, /) -> None:
        """Report a broken connection in one line. Nothing of its request was recorded."""
        self.receiver.refuse(f"connection from {peer} broke off")

    def wants_body(self, headers: Mapping[str, str], /) -> bool:
        """Return whether the body has a length within the limit. Any other body is refused unread."""
        length = _announced_length(headers)
        return length is not None and length <= BODY_LIMIT_BYTES

    def respond(self, request: Request) -> Response:
        """Take a notification, or return a page."""
        if request.method == "POST":
            return self._take(request)
        if request.path == "/healthz":
            return _text(HTTPStatus.OK, "ok\n")
        if request.path.startswith(RUNBOOKS_PATH):
            return _runbook(request.path.removeprefix(RUNBOOKS_PATH).strip("/").removesuffix(".md"))
        if request.path != "/":
            return _text(HTTPStatus.NOT_FOUND, f"see / and {RUNBOOKS_PATH}\n")
        if "text/html" in request.headers.get("Accept", ""):
            return _text(HTTPStatus.OK, self.receiver.html_page(), "text/html")
        return _text(HTTPStatus.OK, self.receiver.page())

    def _take(self, request: Request) -> Response:
        length = _announced_length(request.headers)
        if length is None:
            self.receiver.refuse("a body without Content-Length")
            return _text(HTTPStatus.LENGTH_REQUIRED, "Content-Length is missing\n")
        if length > BODY_LIMIT_BYTES:
            self.receiver.refuse(f"a body of {length} bytes, more than {BODY_LIMIT_BYTES}")
            return _text(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"more than {BODY_LIMIT_BYTES} bytes\n")
        try:
            self.receiver.take(request.body)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            self.receiver.refuse(f"not an Alertmanager notification: {error}")
            return _text(HTTPStatus.BAD_REQUEST, f"not an Alertmanager notification: {error}\n")
        return _text(HTTPStatus.OK, "")


def _announced_length(headers: Mapping[str, str]) -> int | None:
    try:
        length = int(headers.get("Content-Length", ""))
    except ValueError:
        return None
    return length if length >= 0 else None


def _runbook(alert: str) -> Response:
    """Return the runbook of *alert*, or the list of all if *alert* is empty."""
    pages = runbook_pages()
    if not alert:
        links = "".join(f'<li><a href="{RUNBOOKS_PATH}/{name}.md">{name}</a>\n' for name in pages)
        return _text(HTTPStatus.OK, _RUNBOOKS.format(links=links), "text/html")
    if alert in pages:
        return _text(HTTPStatus.OK, pages[alert])
    return _text(HTTPStatus.NOT_FOUND, f"there is no such runbook; see {RUNBOOKS_PATH}\n")


def _text(status: HTTPStatus, text: str, content_type: str = "text/plain") -> Response:
    return Response(status, text.encode(), f"{content_type}; charset=utf-8")


_PAGE = """<!doctype html>
<meta charset="utf-8"><meta http-equiv="refresh" content="5"><title>Outrider notifications</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="color-scheme" content="light dark">
<style>
body {{ font: 16px/1.5 system-ui, sans-serif; max-width: 60em; margin: 1em auto; padding: 0 1em; overflow-wrap: anywhere }}
article {{ border-top: 1px solid gray }}
h2 {{ font-size: 1.15em }}
p {{ margin: 0.3em 0 }}
pre {{ font-size: 12px; white-space: pre-wrap; opacity: 0.7 }}
</style>
<h1>Notifications</h1><p>{heading}</p>
{notifications}"""


_RUNBOOKS = """<!doctype html>
<meta charset="utf-8"><title>Outrider runbooks</title>
<style>body {{ font: 14px/1.5 monospace; margin: 2em }}</style>
<h1>Runbooks</h1><ul>
{links}</ul>
"""


@click.command("receiver")
@click.option("--listen", default="127.0.0.1:9095", show_default=True, help="Address to listen on.")
@click.option(
    "--record",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Also append each notification to this file, one JSON object per line.",
)
def receiver_command(listen: str, record: Path | None) -> None:
    """Print the notifications that Alertmanager sends to this webhook.

    In a browser, the same address shows the last notifications with their alerts in full, and the runbooks at /runbooks.
    """
    try:
        receiver = Receiver(sys.stdout, SystemClock(), record)
    except OSError as error:
        raise click.ClickException(f"cannot write to {record}: {error.strerror}") from error
    server, process = listening(listen, lambda address: ReceiverServer(address, receiver)), ServiceProcess()
    click.echo(f"waiting for notifications on http://{listen}/")
    process.serve(server)
    receiver.close()
