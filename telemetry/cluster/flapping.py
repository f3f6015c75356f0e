"""Adds up the short outages of a client that nobody planned, and that no other alert reported. Pure."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Gone, Result
from telemetry.alerting.store import AlertStore
from telemetry.cluster.clients import CLIENTS_MAX
from telemetry.nomad.bodies import GONE, ListedClient
from telemetry.shared.durations import duration_in_words

_ALERT = alerts.CLIENT_FLAPPING
_OF_THE_REGION = (alerts.QUORUM_LOST, alerts.NO_LEADER, alerts.CONNECTIONS_BLOCKED, alerts.KEYRING_BROKEN)
"""While one of these fires, any client can miss its heartbeat."""
_ROUND_SECONDS = 10.0
"""An excuse can have lasted this much longer than it was seen."""


@dataclass(slots=True)
class _ClientLosses:
    """What is known about one client. Times are Unix seconds."""

    read_index: int
    excused_until: float
    has_events: bool = False
    last_loss_at: float = 0.0
    losses: list[float] = field(default_factory=list)
    """The losses that count."""


class FlappingEvaluator:
    """The evaluator of NomadClientFlapping."""

    def __init__(self, alert_store: AlertStore, elastic_pools: Collection[str]) -> None:
        self._alert_store = alert_store
        self._elastic_pools = elastic_pools
        self._clients: Mapping[Subject, ListedClient] = {}
        self._histories: dict[str, _ClientLosses] = {}

    def listed(self, clients: Mapping[Subject, ListedClient], now: float) -> None:
        """Take the present node list. Losses before a client's first list do not count: they may have been planned."""
        self._clients = clients
        before = self._histories
        self._histories = {}
        for client in clients.values():
            self._histories[client.node_id] = before.get(client.node_id) or _ClientLosses(client.modified_index, now)
        for client in self._excused():
            self._histories[client.node_id].excused_until = now + _ROUND_SECONDS

    def unlisted(self, now: float) -> None:
        """Note that there is no current node list, so that a drain would go unseen."""
        for history in self._histories.values():
            history.excused_until = now

    def _excused(self) -> Iterator[ListedClient]:
        notified = self._alert_store.notified
        is_region_broken = bool(notified(*_OF_THE_REGION))
        agents = notified(alerts.CLIENT_DOWN, alerts.SERVER_DOWN)
        zones = notified(alerts.ZONE_DOWN)
        are_many_down = bool(notified(alerts.MANY_CLIENTS_DOWN))
        for subject, client in self._clients.items():
            is_planned = not client.is_eligible or client.pool in self._elastic_pools
            is_reported = subject in agents or (client.zone,) in zones or (are_many_down and client.status in GONE)
            if is_planned or is_reported or is_region_broken:
                yield client

    def unread(self) -> list[ListedClient]:
        """Return the clients whose events are needed. A loss is evaluated once it is over, when its excuses are known."""
        warned = self._alert_store.open(_ALERT)
        return [
            client
            for subject, client in self._clients.items()
            if client.status == "ready"
            and client.pool not in self._elastic_pools
            and not self._is_read(client, is_warned=subject in warned)
        ]

    def _is_read(self, client: ListedClient, *, is_warned: bool) -> bool:
        history = self._histories[client.node_id]
        # The record of an earlier process needs the time of the last loss.
        return history.read_index == client.modified_index and (history.has_events or not is_warned)

    def read(self, client: ListedClient, lost_at: Collection[float]) -> None:
        """Take the times at which the events of *client* say that it missed its heartbeat."""
        history = self._histories[client.node_id]
        counted_until = max(history.last_loss_at, history.excused_until)
        history.losses += sorted({at for at in lost_at if at > counted_until})
        history.last_loss_at = max([history.last_loss_at, *lost_at])
        history.read_index = client.modified_index
        history.has_events = True

    def evaluate(self, now: float) -> list[Result]:
        """Return what is known about each client that flaps, or has a record."""
        thresholds = self._alert_store.thresholds
        window = thresholds.number(_ALERT, "within")
        times = thresholds.number(_ALERT, "times")
        records = self._alert_store.open(_ALERT)
        ended_at = {record.subject: record.ended_at for record in self._alert_store.ended(_ALERT, now - window)}
        results = [self._follow(record, now) for record in records.values()]
        for subject, client in self._clients.items():
            history = self._histories[client.node_id]
            if history.losses:
                history.losses = [at for at in history.losses if at > ended_at.get(subject, now - window)]
            if len(history.losses) < times or subject in records or len(results) >= CLIENTS_MAX:
                continue
            cause = f"Nomad marked the client as down {len(history.losses)} times within {duration_in_words(window)}."
            results.append(
                Finding(
                    subject, cause, client.node_id, zone=client.zone, evidence=AlertEvidence(at=history.last_loss_at)
                )
            )
        return results

    def _follow(self, record: AlertRecord, now: float) -> Result:
        """A record ends once its client has stayed ready. It lasts if the client goes down for good."""
        subject = record.subject
        client = self._clients.get(subject)
        if client is None:
            return Gone(subject)
        if client.pool in self._elastic_pools:
            return Clear(subject, Ending.TURNED_OFF)
        if client.status in GONE and not client.is_eligible:
            return Clear(subject, Ending.REMOVED)
        lost_at = max(record.evidence.at, self._histories[client.node_id].last_loss_at)
        if client.status != "ready" or now - lost_at < self._alert_store.thresholds.number(_ALERT, "quiet"):
            return Finding(subject, evidence=AlertEvidence(at=lost_at))
        return Clear(subject) if self._is_read(client, is_warned=True) else Finding(subject, may_open=False)
