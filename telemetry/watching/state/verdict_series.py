"""The `outrider_verdict_*` series, which export the state of each server alert as 1 or 0."""

import math
from collections.abc import Iterator

from telemetry.alerting import alerts
from telemetry.alerting.records import Subject, listed
from telemetry.alerting.store import AlertStore
from telemetry.catalogue import verdicts as series
from telemetry.cluster.clients import CLIENTS_MAX, ClientEvaluator
from telemetry.cluster.servers import ServerEvaluator
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import NodeCounts

UNKNOWN_SECONDS = 15.0
"""Time without any response before the quorum counts as unknown. Probing the clients takes less."""

_OF_RECORDS = {
    alerts.QUORUM_LOST: series.QUORUM_LOST,
    alerts.NO_LEADER: series.NO_LEADER,
    alerts.AT_RISK: series.QUORUM_AT_RISK,
    alerts.SERVER_DOWN: series.SERVER_DOWN,
}


class VerdictSeries:
    """Holds the series of the last evaluation in *samples*."""

    def __init__(self, alert_store: AlertStore, servers: ServerEvaluator, clients: ClientEvaluator) -> None:
        self.samples: list[Sampled] = []
        self._alert_store = alert_store
        self._servers = servers
        self._client_evaluator = clients
        self._unknown_since = math.inf
        self._down_at: dict[tuple[str, str], float] = {}

    def update(self, nodes: NodeCounts | None, now: float, linger_seconds: float) -> None:
        """Rebuild the samples. A series stays 1 for at least *linger_seconds*, so that a slow scraper sees it."""
        quorum, tolerated = self._servers.quorum, self._servers.tolerated
        self._unknown_since = min(self._unknown_since, now) if quorum.is_leaderless is None else math.inf
        self.samples = [
            *self._records(now, linger_seconds),
            Sampled(series.UNKNOWN, float(now - self._unknown_since >= UNKNOWN_SECONDS)),
            Sampled(series.SERVERS_SILENT, float(len(quorum.gone)), (listed(quorum.gone),)),
            *([] if tolerated is None else [Sampled(series.FAILURES_TOLERATED, float(tolerated))]),
            *([] if nodes is None else self._clients(nodes, now, linger_seconds)),
        ]

    def _records(self, now: float, linger_seconds: float) -> Iterator[Sampled]:
        for alert, metric in _OF_RECORDS.items():
            opened, is_evaluated = self._alert_store.open(alert), self._alert_store.is_evaluated(alert)
            records = (*opened.values(), *self._alert_store.ended(alert, now - linger_seconds))
            held = {each.subject for each in records if now - each.opened_at < linger_seconds}
            subjects: list[Subject] = [(name,) for name in self._servers.quorum.answers] if alert.subject else [()]
            for subject in subjects:
                if is_evaluated or subject in held:
                    yield Sampled(metric, float(subject in opened or subject in held), subject)

    def _clients(self, nodes: NodeCounts, now: float, linger_seconds: float) -> Iterator[Sampled]:
        """Yield the client series. A recovered client first exports 0, because the 0.2 rules remember the last value."""
        self._down_at = {client: at for client, at in self._down_at.items() if now - at <= 2 * linger_seconds}
        self._down_at |= dict.fromkeys(nodes.down, now)
        yield Sampled(series.CLIENTS, float(nodes.in_service))
        yield Sampled(series.CLIENTS_DOWN, float(len(nodes.down)))
        for client in list(self._down_at)[:CLIENTS_MAX]:
            yield Sampled(series.CLIENT_DOWN, float(client in nodes.down), client)
        for target in self._client_evaluator.replaced:
            yield Sampled(series.CLIENT_REPLACED, 1.0, target)
