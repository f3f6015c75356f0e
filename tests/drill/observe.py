"""Builds a fault's traces from the polled alerts of Prometheus and `serve`, and from the receiver's record.

Only alerts that notify count. Watchdog and informational alerts are ignored.
"""

import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import requests

from alert_rules.alerts import silenced_by
from alert_rules.choices.settings import Severity
from alert_rules.notifications import WATCHDOG
from alert_rules.queries.dialect import DECIDED_BY
from compose.lab.local.receiver import Alert, Record
from telemetry.alerting.alerts import BY_NAME as JUDGED
from telemetry.catalogue.verdicts import ALERT_FIRING
from telemetry.shared.clock import Clock
from tests.drill.grading import Trace

POLL_SECONDS = 0.3
"""The polling interval. Observed times can be late by this much."""
_ASK_TIMEOUT_SECONDS = 2.0
_QUIET_SEVERITIES = frozenset({Severity.INFO.value, Severity.NONE.value})

Key = tuple[str, str]
"""Alert and region."""


class ActiveAlert(msgspec.Struct, frozen=True, rename="camel"):
    """An alert as Prometheus lists it: `state` is pending or firing, `active_at` the evaluation that first saw it."""

    labels: dict[str, str]
    state: str
    active_at: datetime
    is_rule: bool = True
    """False for an alert that `serve` sends itself."""


class _Alerts(msgspec.Struct, frozen=True):
    alerts: list[ActiveAlert]


class _Answer(msgspec.Struct, frozen=True):
    data: _Alerts


def active_alerts(url: str, session: requests.Session) -> list[ActiveAlert] | None:
    """Return what is pending and firing at the Prometheus of *url*; None when it does not answer."""
    try:
        answer = session.get(f"{url}/api/v1/alerts", timeout=_ASK_TIMEOUT_SECONDS)
        return msgspec.json.decode(answer.content, type=_Answer).data.alerts if answer.ok else None
    except requests.RequestException, msgspec.MsgspecError, UnicodeDecodeError:
        return None


def direct_alerts(url: str, session: requests.Session, now: float) -> list[ActiveAlert] | None:
    """Return the open alerts that `serve` sends itself; None when the storage at *url* does not answer."""
    query = {"query": f"{ALERT_FIRING.name} == 1"}
    try:
        answer = session.get(f"{url}/api/v1/query", params=query, timeout=_ASK_TIMEOUT_SECONDS)
        answer.raise_for_status()
        result = answer.json()["data"].get("result", ())
    except requests.RequestException:
        return None
    seen_at = datetime.fromtimestamp(now, UTC)
    return [ActiveAlert(series["metric"], "firing", seen_at, is_rule=False) for series in result]


def is_any_waiting(url: str, session: requests.Session, active: Sequence[ActiveAlert]) -> bool:
    """Return whether `serve` has a pending alert that no firing alert explains.

    Prometheus does not list them as pending.
    """
    firing = [alert.labels for alert in active if alert.state == "firing"]
    if any(labels.get("severity") == "critical" for labels in firing):
        return False
    names = {labels.get("alertname") for labels in firing}
    free = [name for name in JUDGED if names.isdisjoint((name, *silenced_by(name)))]
    query = f'outrider_alert_pending{{alert=~"{"|".join(free)}"}}'
    try:
        answer = session.get(f"{url}/api/v1/query", params={"query": query}, timeout=_ASK_TIMEOUT_SECONDS)
        return answer.ok and bool(answer.json()["data"].get("result"))
    except requests.RequestException:
        return True


class RecordTail:
    """Returns the new lines of a receiver's record on each call. An incomplete last line is left for later."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0

    def __call__(self) -> list[Record]:
        """Return what was recorded since the last call."""
        with suppress(FileNotFoundError), self._path.open("rb") as record:
            record.seek(self._offset)
            whole, _, _ = record.read().rpartition(b"\n")
            if whole:
                self._offset += len(whole) + 1
                return [msgspec.json.decode(line, type=Record) for line in whole.split(b"\n")]
        return []


@dataclass(slots=True)
class _Seen:
    """The observations of one alert in one region since the fault began. Times are Unix seconds."""

    severity: str = ""
    pending_at: float | None = None
    firing_at: float | None = None
    rule_fired_at: float | None = None
    received_at: list[float] = field(default_factory=list)
    open: set[str] = field(default_factory=set)
    resolved_at: float | None = None
    fall_backs: dict[str, str] = field(default_factory=dict)
    """The subject of each notified fall-back, by its `_takeover_key`."""


class Traces:
    """Combines polled alerts and received notifications. Pure, but the order of calls matters.

    `begin` resets the observations but remembers which alerts were notified, so a repeat does not count as new.
    """

    def __init__(self) -> None:
        self._began = 0.0
        self._seen: dict[Key, _Seen] = {}
        self._received: set[tuple[str, str]] = set()

    def begin(self, at: float, *, keeps_received: bool = False) -> None:
        """Reset the observations for a fault that begins *at*.

        With *keeps_received*, notifications that arrived earlier are attributed to this fault.
        """
        self._began = at
        self._seen = {key: seen for key, seen in self._seen.items() if keeps_received and seen.received_at}

    def polled(self, at: float, alerts: Iterable[ActiveAlert]) -> None:
        """Record the alerts that Prometheus reported at the time *at*."""
        for alert in alerts:
            if not counts(alert.labels):
                continue
            seen = self._of(alert.labels)
            since = alert.active_at.timestamp()
            seen.pending_at = since if seen.pending_at is None else min(seen.pending_at, since)
            if alert.state == "firing" and seen.firing_at is None:
                seen.firing_at = at
            if alert.state == "firing" and alert.is_rule and seen.rule_fired_at is None:
                seen.rule_fired_at = at

    def received(self, record: Record) -> None:
        """Record one notification."""
        news = set()
        for alert in record.notification.alerts:
            if not counts(alert.labels):
                continue
            seen = self._of(alert.labels)
            subject = alert.fingerprint or repr(sorted(alert.labels.items()))
            if alert.status == "firing" and (subject, alert.starts_at) not in self._received:
                self._received.add((subject, alert.starts_at))
                seen.open.add(subject)
                seen.resolved_at = None
                takeover = _takeover_key(record, alert)
                if DECIDED_BY in alert.labels:
                    seen.fall_backs[takeover] = subject
                elif seen.fall_backs.get(takeover) in seen.open:
                    # This is the same page. The inhibited fall-back gets no "resolved".
                    seen.open.remove(seen.fall_backs.pop(takeover))
                    continue
                news.add(key_of(alert.labels))
            elif alert.status == "resolved" and subject in seen.open:
                seen.open.remove(subject)
                if not seen.open:
                    seen.resolved_at = record.received_at
        for key in news:
            self._seen[key].received_at.append(record.received_at)

    def traces(self) -> tuple[Trace, ...]:
        """Return the traces in the order they became pending. Times are seconds since the fault began."""

        def since(moment: float | None) -> float | None:
            return None if moment is None else round(moment - self._began, 3)

        found = [
            Trace(
                alert=alert,
                region=region,
                severity=seen.severity,
                pending_at=since(seen.pending_at and min([seen.pending_at, *seen.received_at])),
                # A notification can come before the poll that sees the alert fire.
                firing_at=since(seen.firing_at and min([seen.firing_at, *seen.received_at])),
                rule_fired_at=since(seen.rule_fired_at),
                received_at=tuple(round(moment - self._began, 3) for moment in seen.received_at),
                resolved_at=since(seen.resolved_at),
            )
            for (alert, region), seen in self._seen.items()
            if seen.pending_at is not None or seen.received_at
        ]
        return tuple(sorted(found, key=lambda trace: (trace.pending_at or 0.0, trace.alert, trace.region)))

    def unresolved(self) -> bool:
        """Return whether any alert notified since the fault began is still unresolved at the receiver."""
        return any(seen.open for seen in self._seen.values())

    def _of(self, labels: dict[str, str]) -> _Seen:
        seen = self._seen.setdefault(key_of(labels), _Seen())
        seen.severity = labels.get("severity", "")
        return seen


def _takeover_key(record: Record, alert: Alert) -> str:
    """Return what a fall-back shares with the alert of `serve` that continues it: the group and the other labels."""
    labels = sorted((name, value) for name, value in alert.labels.items() if name != DECIDED_BY)
    return f"{record.notification.group_key} {labels}"


def key_of(labels: dict[str, str]) -> Key:
    """Return the alert and the region of *labels*; the region is empty for an alert about no region."""
    return labels.get("alertname", ""), labels.get("region", "")


def counts(labels: dict[str, str]) -> bool:
    """Return whether an alert with these labels notifies anybody."""
    return labels.get("alertname") != WATCHDOG and labels.get("severity") not in _QUIET_SEVERITIES


class Observer:
    """Polls Prometheus and reads the receiver's record in a background thread, from `start` to `stop`."""

    def __init__(
        self,
        prometheus: str,
        records: Callable[[], list[Record]],
        clock: Clock,
        poll_seconds: float = POLL_SECONDS,
        *,
        storage: str = "",
    ) -> None:
        """*storage* is the URL for queries, if *prometheus* only evaluates rules."""
        self._storage = storage or prometheus
        self._poll_seconds = poll_seconds
        self._url = prometheus
        self._records = records
        self._clock = clock
        self._traces = Traces()
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        self._session = requests.Session()
        self._session.trust_env = False
        self._active_at = self._pending_at = 0.0
        self.notifications = 0
        """The number of alerts received so far, without Watchdog and informational alerts."""
        self.watchdogs = 0
        """Notifications about Watchdog so far."""

    def start(self) -> None:
        """Start polling. Time before the start does not count as quiet."""
        self._active_at = self._pending_at = self._clock.wall()
        self._thread = threading.Thread(target=self._run, name="drill-observer", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop polling; idempotent."""
        self._stopping.set()
        if self._thread is not None:
            self._thread.join()
            self._thread = None
        self._session.close()

    def begin(self, at: float, *, keeps_received: bool = False) -> None:
        """Start over for a fault that begins *at*, Unix seconds; see `Traces.begin`."""
        with self._lock:
            self._traces.begin(at, keeps_received=keeps_received)

    def traces(self) -> tuple[Trace, ...]:
        """Return everything since the fault began."""
        with self._lock:
            return self._traces.traces()

    def unresolved(self) -> bool:
        """Return whether any notified alert is still unresolved at the receiver."""
        with self._lock:
            return self._traces.unresolved()

    def quiet_seconds(self) -> float:
        """Return for how long nothing has been pending or firing; a Prometheus that does not answer is not quiet."""
        return self._clock.wall() - self._active_at

    def decided_seconds(self) -> float:
        """Return for how long no alert has been pending. Firing alerts are ignored."""
        return self._clock.wall() - self._pending_at

    def _run(self) -> None:
        while not self._stopping.wait(self._poll_seconds):
            self._poll()
        self._poll()

    def _poll(self) -> None:
        of_rules = active_alerts(self._url, self._session)
        now = self._clock.wall()
        of_serve = direct_alerts(self._storage, self._session, now)
        alerts = None if of_rules is None or of_serve is None else [*of_rules, *of_serve]
        is_waiting = alerts is None or is_any_waiting(self._url, self._session, alerts)
        records = self._records()
        with self._lock:
            states = {alert.state for alert in alerts or () if counts(alert.labels)}
            if alerts is None or states:
                self._active_at = now
            if is_waiting or "pending" in states:
                self._pending_at = now
            self._traces.polled(now, alerts or ())
            for record in records:
                self._traces.received(record)
                notified = record.notification.alerts
                self.notifications += sum(counts(alert.labels) for alert in notified)
                self.watchdogs += any(alert.labels.get("alertname") == WATCHDOG for alert in notified)
