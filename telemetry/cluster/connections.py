"""The alerts about blocked servers. Such a server answers on an open connection, but accepts no new one.

Raft keeps its connections too, so the region keeps its leader while every `nomad` command hangs.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from telemetry.alerting import alerts
from telemetry.alerting.records import Brief, Ending, listed
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.store import AlertStore
from telemetry.cluster.quorum import Quorum
from telemetry.nomad.probe_failures import ProbeFailure

BLOCKED_FAILURES = 4
STEADY_SUCCESSES = 6
"""A server at its limit accepts a connection whenever another one closes, so one success proves little."""

_FAILURES = {
    ProbeFailure.TIMEOUT: "time out",
    ProbeFailure.REFUSED: "are refused",
    ProbeFailure.CLOSED: "are closed at once",
}


@dataclass(frozen=True, slots=True)
class NewConnections:
    """The attempts to connect to one running server. It can be neither blocked nor steady: then nothing is known."""

    failures: int = 0
    """Since it was last steady."""
    successes: int = 0
    """Since the last failure."""
    failure: ProbeFailure | None = None

    @property
    def is_blocked(self) -> bool:
        """Whether new connections keep failing."""
        return self.failures >= BLOCKED_FAILURES

    @property
    def is_steady(self) -> bool:
        """Whether new connections keep working."""
        return self.successes >= STEADY_SUCCESSES

    def after_failure(self, failure: ProbeFailure) -> NewConnections:
        """Return the state after a connection that got no answer."""
        return NewConnections(failures=self.failures + 1, failure=failure)

    def after_success(self) -> NewConnections:
        """Return the state after a connection that got any answer."""
        counted = replace(self, successes=self.successes + 1)
        return NewConnections(successes=STEADY_SUCCESSES) if counted.is_steady else counted


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionEvidence:
    """What one evaluation knows about the servers. *attempts* has those that answer the leader probe."""

    quorum: Quorum
    attempts: Mapping[str, NewConnections]
    zones: Mapping[str, str]
    removed: Collection[str]

    @property
    def steady(self) -> set[str]:
        """The servers to which new connections keep working."""
        return {name for name, attempts in self.attempts.items() if attempts.is_steady}


def evaluate_connections(evidence: ConnectionEvidence, alert_store: AlertStore, now: float) -> None:
    """Evaluate the page and the warnings. Only new connections that work resolve them.

    An evaluation is incomplete while a subject neither works nor has a record.
    """
    is_decided = bool(evidence.steady or alert_store.open(alerts.CONNECTIONS_BLOCKED))
    alert_store.evaluate({alerts.CONNECTIONS_BLOCKED: _of_region(evidence)}, now, is_complete=is_decided)

    is_paged = evidence.quorum.is_blocked and alert_store.thresholds.is_enabled(alerts.CONNECTIONS_BLOCKED)
    warned = {name for (name,) in alert_store.open(alerts.SERVER_BLOCKED)}
    undecided = evidence.quorum.servers.keys() - {*evidence.steady, *evidence.removed, *warned}
    warnings = _of_servers(evidence, is_paged=is_paged)
    alert_store.evaluate({alerts.SERVER_BLOCKED: warnings}, now, is_complete=not undecided)


def _of_region(evidence: ConnectionEvidence) -> list[Result]:
    quorum = evidence.quorum
    if evidence.steady:
        return [Clear()]
    if quorum.is_leaderless or not quorum.is_blocked:
        return []
    brief = Brief(
        cause=_cause({name: evidence.attempts[name] for name in quorum.blocked}),
        evidence=" ".join(f"Server {name} {quorum.servers[name].condition}." for name in sorted(quorum.gone)),
    )
    text = f"{brief.cause} {brief.evidence}".strip()
    return [Finding((), text, alerts.CONNECTIONS_BLOCKED.titles.effect, brief=brief)]


def _of_servers(evidence: ConnectionEvidence, *, is_paged: bool) -> list[Result]:
    results: list[Result] = [Clear((name,)) for name in evidence.steady]
    results += [Clear((name,), Ending.REMOVED) for name in evidence.removed]
    if evidence.quorum.is_leaderless:
        return results
    for name in sorted(evidence.quorum.blocked):
        attempts = evidence.attempts[name]
        finding = Finding(
            (name,),
            _cause({name: attempts}),
            alerts.SERVER_BLOCKED.titles.effect.format(name=name),
            may_open=not is_paged and not attempts.successes,
            zone=evidence.zones.get(name, ""),
        )
        results.append(finding)
    return results


def _cause(blocked: Mapping[str, NewConnections]) -> str:
    failures = {attempts.failure for attempts in blocked.values() if attempts.failure}
    how = " or ".join(sorted({_FAILURES.get(failure, "fail") for failure in failures}))
    # Without a free descriptor, a connection waits in the kernel's queue.
    suspect = (
        "Nomad may be out of file descriptors" if ProbeFailure.TIMEOUT in failures else "A firewall may reject them"
    )
    return f"New connections to {listed(blocked)} {how}. {suspect}."
