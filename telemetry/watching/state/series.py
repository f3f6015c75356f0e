"""Pure functions that convert API values to series. They use our agent's metric names where those exist."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from telemetry.catalogue import conditions, exporter, outrider
from telemetry.catalogue.metric import Metric
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Autopilot, NodeCounts, OwnView, Troubles
from telemetry.nomad.source import Source

Counts = Mapping[str, int]
Found = Autopilot | NodeCounts | Troubles | Counts
"""The result of a cluster-wide read."""

_COUNTED: dict[Source, Metric] = {
    Source.JOBS: exporter.JOBS,
    Source.DEPLOYMENTS: exporter.DEPLOYMENTS,
    Source.EVALUATIONS: exporter.EVALUATIONS,
    Source.PLUGINS: exporter.CSI_MISSING,
    Source.VOLUMES: exporter.CSI_VOLUMES_UNSCHEDULABLE,
}


@dataclass(frozen=True, slots=True)
class Expiry:
    """The expiry times of a server's certificate and its CA, in monotonic seconds. *authority* is None if unknown."""

    certificate: float
    authority: float | None = None
    lifetime: float = math.inf


@dataclass(frozen=True, slots=True)
class ServerView:
    """The result of polling a server. Unknown fields are None. *leader* is an address, or empty without a leader."""

    leader: str | None = None
    own: OwnView | None = None

    @property
    def has_leader(self) -> bool | None:
        """Whether the server knows of a leader; None when it did not say."""
        if self.leader is not None:
            return bool(self.leader)
        return bool(self.own.leader_address) if self.own is not None else None

    @property
    def leads(self) -> bool:
        """Whether the server says that it is the leader."""
        return self.own is not None and self.own.leads


def server_series(server: str, view: ServerView, pilot: Autopilot | None) -> Iterator[Sampled]:
    """Yield the series of *server*; *pilot* is what the leader's autopilot said, if it was read."""
    me = (server,)
    has_leader = view.has_leader
    if has_leader is not None:
        yield Sampled(outrider.SERVER_HAS_LEADER, float(has_leader), me)
    own = view.own
    if own is None:
        return
    yield Sampled(outrider.SERVER_IS_LEADER, float(own.leads), me)
    yield Sampled(outrider.RAFT_TERM, float(own.term), me)
    yield Sampled(outrider.RAFT_LAST_CONTACT_SECONDS, own.last_contact_seconds, me)
    yield Sampled(outrider.RAFT_LAST_INDEX, float(own.last_index), me)
    yield Sampled(outrider.RAFT_COMMIT_INDEX, float(own.commit_index), me)
    yield Sampled(outrider.RAFT_APPLIED_INDEX, float(own.applied_index), me)
    yield Sampled(outrider.RAFT_LOG_ENTRIES, float(own.log_entries), me)
    yield Sampled(outrider.RAFT_VOTERS, float(own.voters), me)
    healthy = _voters_healthy(view, own, pilot)
    if healthy is not None:
        yield Sampled(outrider.RAFT_VOTERS_HEALTHY, float(healthy), me)
    for status, count in own.members.items():
        yield Sampled(exporter.MEMBERS, float(count), (server, status))
    yield Sampled(exporter.BOOTSTRAP_EXPECT, float(own.expect), me)
    if own.version:
        yield Sampled(exporter.SERVER_INFO, 1.0, (server, own.version))


def certificate_series(server: str, expiry: Expiry, now: float) -> Iterator[Sampled]:
    """Yield how long the certificates of *server* are still valid."""
    yield Sampled(exporter.CERT_EXPIRATION_SECONDS, expiry.certificate - now, (server,))
    yield Sampled(exporter.CERT_LIFETIME_SECONDS, expiry.lifetime, (server,))
    if expiry.authority is not None:
        yield Sampled(exporter.CA_EXPIRATION_SECONDS, expiry.authority - now, (server,))


def cluster_series(server: str, source: Source, found: Found) -> Iterator[Sampled]:
    """Yield the series for the result of *source*, attributed to *server*."""
    match found:
        case Autopilot():
            yield Sampled(exporter.AUTOPILOT_HEALTHY, float(found.healthy), (server,))
            yield Sampled(exporter.AUTOPILOT_FAILURE_TOLERANCE, float(found.failure_tolerance), (server,))
            for member in sorted(found.members):
                yield Sampled(exporter.AUTOPILOT_MEMBER, 1.0, (server, *member))
        case NodeCounts():
            for kind, count in found.kinds.items():
                yield Sampled(outrider.NODES, float(count), (server, *kind))
            yield Sampled(outrider.NODES_DRAINING, float(found.draining), (server,))
            for driver in found.unhealthy_drivers:
                yield Sampled(conditions.DRIVER_UNHEALTHY, 1.0, driver)
        case Troubles():
            for labels, count in found.counts.items():
                yield Sampled(_COUNTED[source], float(count), (server, *labels))
        case _:
            for status, count in found.items():
                yield Sampled(_COUNTED[source], float(count), (server, status))


def _voters_healthy(view: ServerView, own: OwnView, pilot: Autopilot | None) -> int | None:
    """Count healthy voters as our agent does. A follower counts only itself and the leader, if it knows one."""
    if not own.leads:
        return 1 + int(bool(view.has_leader))
    # After a leader change, the autopilot data may still be from the old leader.
    return pilot.voters_healthy if pilot is not None and pilot.leader == own.member else None
