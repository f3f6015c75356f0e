"""Autopilot's checks on the leader, for the health endpoint and the two autopilot gauges."""

from collections.abc import Callable

from agent.config.units import format_duration
from agent.consensus.replicator import Peer, PeerStatus, RaftState, ReplicatorStatus
from agent.leader.autopilot import DEFAULTS, INTERVAL_SECONDS, Assessment, ServerView, judge
from agent.model.autopilot import AutopilotConfig
from agent.rpc import methods as m
from agent.shared.times import rfc3339_seconds
from telemetry.catalogue import autopilot as metrics
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock


class HealthWatch:
    """Checks server health every two seconds on the leader, and records when each server's health last changed."""

    def __init__(
        self,
        own: Peer,
        status: Callable[[], ReplicatorStatus],
        clock: Clock,
        recorder: Recorder,
        version: str,
        region: str,
        raft_multiplier: float = 1.0,
        serf_status: Callable[[Peer], str] = lambda _: "",
        config: Callable[[], AutopilotConfig] = lambda: DEFAULTS,
        version_of: Callable[[Peer], str] = lambda _: "",
    ) -> None:
        self._own = own
        self._status = status
        self._clock = clock
        self._recorder = recorder
        self._version = version
        self._version_of = version_of
        self._region = region
        self._raft_multiplier = raft_multiplier
        self._serf_status = serf_status
        self._config = config
        self._next_round = 0.0
        self._since: dict[str, tuple[bool, float]] = {}
        self._response = m.AutopilotHealthResponse()

    def collect(self) -> None:
        """Check the servers if it is time; forget everything if this server does not lead."""
        status = self._status()
        if status.state is not RaftState.LEADER:
            self._response = m.AutopilotHealthResponse()
            self._next_round = self._clock.monotonic() + INTERVAL_SECONDS
            self._since.clear()
            return
        now = self._clock.monotonic()
        if now < self._next_round:
            return
        self._next_round = now + INTERVAL_SECONDS
        views = self._views(status)
        verdict = judge(tuple(view for view, _ in views), status.last_index, self._raft_multiplier, self._config())
        self._recorder.set(metrics.HEALTHY, float(verdict.healthy))
        self._recorder.set(metrics.FAILURE_TOLERANCE, float(verdict.failure_tolerance))
        self._response = self._body(status, verdict, views)
        # Forget absent servers, so that their history restarts when they return.
        judged = {view.server_id for view, _ in views}
        self._since = {key: since for key, since in self._since.items() if key in judged}

    def response(self) -> m.AutopilotHealthResponse:
        """Return the last judgement; empty before the first one."""
        return self._response

    def healthy_seconds(self, key: str) -> float | None:
        """Return how long the server *key* has been healthy; None if it is not, or was never judged."""
        healthy, since = self._since.get(key, (False, 0.0))
        return max(0.0, self._clock.wall() - since) if healthy else None

    def _views(self, status: ReplicatorStatus) -> list[tuple[ServerView, Peer]]:
        own = ServerView(self._key(self._own), True, True, 0.0, status.last_index, is_leader=True)
        return [(own, self._own), *((self._view(entry), entry.peer) for entry in others(status, self._own))]

    def _view(self, entry: PeerStatus) -> ServerView:
        return ServerView(
            server_id=self._key(entry.peer), voter=entry.voter, alive=entry.connected,
            last_contact_seconds=entry.last_contact_seconds, last_index=entry.match_index or 0,
        )  # fmt: skip

    @staticmethod
    def _key(peer: Peer) -> str:
        return peer.server_id or peer.raft_address

    def _body(
        self, status: ReplicatorStatus, verdict: Assessment, views: list[tuple[ServerView, Peer]]
    ) -> m.AutopilotHealthResponse:
        return m.AutopilotHealthResponse(
            healthy=verdict.healthy,
            failure_tolerance=verdict.failure_tolerance,
            leader=self._own.server_id,
            voters=[view.server_id for view, _ in views if view.voter],
            servers=[self._health(status, verdict, view, peer) for view, peer in views],
        )

    def _health(self, status: ReplicatorStatus, verdict: Assessment, view: ServerView, peer: Peer) -> m.ServerHealth:
        healthy = view.server_id in verdict.healthy_ids
        wall = self._clock.wall()
        was, since = self._since.get(view.server_id, (not healthy, wall))
        if was != healthy:
            since = wall
        self._since[view.server_id] = (healthy, since)
        return m.ServerHealth(
            id=view.server_id, name=f"{peer.name}.{self._region}" if peer.name else "(unknown)", address=peer.rpc_address,
            serf_status=self._serf_status(peer) or ("alive" if view.alive else "failed"),
            version=self._version if view.is_leader else self._version_of(peer), leader=view.is_leader,
            last_contact=format_duration(view.last_contact_seconds or 0.0), last_term=status.last_term,
            last_index=view.last_index, healthy=healthy, voter=view.voter, stable_since=rfc3339_seconds(since),
        )  # fmt: skip


def others(status: ReplicatorStatus, own: Peer) -> list[PeerStatus]:
    """Return the servers of the configuration besides *own*."""
    return [entry for entry in status.peers if entry.peer.raft_address != own.raft_address]
