"""Asks the clients about the tasks that are about to end a page. `telemetry/jobs/task_watch.py` judges the answers."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http import HTTPStatus
from urllib.parse import quote

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiMalformed
from telemetry.jobs.task_watch import AllocationStats, HostRounds, Measured, RecoveringAllocation, TaskWatch, tells_ends
from telemetry.nomad.job_bodies import NANOSECONDS
from telemetry.nomad.reader import Reader
from telemetry.scrape.description import Target
from telemetry.watching.polling.probes import answering_server
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings

ROUND_SECONDS = 2.0
ALLOCATIONS_MAX = 32
"""The most allocations that are watched at once. For the others, the servers are believed."""
KEPT_SECONDS = 60.0
"""A watch outlasts a planned restart, during which the allocation is not asked about."""
HOST_KEPT_SECONDS = 3_600.0
"""How long a client's interval is remembered. It can take a while to show on a busy client."""
_THREADS = 8
_UNABLE = frozenset({HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.NOT_IMPLEMENTED})
"""Asking again would not help after these answers."""


class TaskProbe:
    """Writes `ClusterEvidence.confirmed`."""

    task = "probe"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._watches: dict[tuple[str, float], TaskWatch] = {}
        self._hosts: dict[str, HostRounds] = {}
        reading.region_state.evidence.confirmed = ()

    def close(self) -> None:
        """Do nothing: this probe keeps no connection open."""

    def step(self) -> float:
        """Ask once about each such allocation."""
        region_state = self._reading.region_state
        server = answering_server(self._settings, self._reading)
        recovering = region_state.workload.recovering_allocations() if region_state.workload and server else []
        recovering.sort(key=lambda allocation: (_key(allocation) not in self._watches, allocation.id))
        watched = recovering[:ALLOCATIONS_MAX]
        confirmed = {allocation.id for allocation in recovering[ALLOCATIONS_MAX:]}
        if server is not None and watched:
            self._watch(server, watched)
        confirmed.update(allocation.id for allocation in watched if self._watches[_key(allocation)].is_confirmed)
        if not self._reading.is_over:
            region_state.evidence.confirmed = confirmed
        now = self._reading.clock.monotonic()
        self._watches = {key: watch for key, watch in self._watches.items() if now - watch.asked_at < KEPT_SECONDS}
        self._hosts = {node: host for node, host in self._hosts.items() if now - host.asked_at < HOST_KEPT_SECONDS}
        return ROUND_SECONDS

    def _watch(self, server: Target, allocations: list[RecoveringAllocation]) -> None:
        versions = self._reading.region_state.evidence.versions
        nodes = sorted({each.node for each in allocations if not tells_ends(versions.get(each.node, ""))})
        with ThreadPoolExecutor(_THREADS) as pool:
            # The hosts come first, so that a slow answer cannot make a task look overdue.
            hosts = list(pool.map(partial(self._host_of, server), nodes))
            answers = list(pool.map(partial(self._stats_of, server), allocations))
        now = self._reading.clock.monotonic()
        for node, host in zip(nodes, hosts, strict=True):
            rounds = self._hosts.setdefault(node, HostRounds())
            if host is not None:
                rounds.record(host.Timestamp / NANOSECONDS, now)
        for allocation, stats in zip(allocations, answers, strict=True):
            watch = self._watches.setdefault(_key(allocation), TaskWatch(asked_at=now, doubted_at=now))
            due_since = self._hosts[allocation.node].due_since if allocation.node in nodes else 0.0
            watch.record(allocation, stats, due_since, now)

    def _host_of(self, server: Target, node: str) -> Measured | None:
        return self._ask(server, node, "/v1/client/stats", Measured, {"node_id": node})

    def _stats_of(self, server: Target, allocation: RecoveringAllocation) -> AllocationStats | None:
        path = f"/v1/client/allocation/{quote(allocation.id, safe='')}/stats"
        return self._ask(server, allocation.node, path, AllocationStats, {"namespace": allocation.namespace})

    def _ask[T](self, server: Target, node: str, path: str, kind: type[T], params: dict[str, str]) -> T | None:
        """Return None without an answer, and an empty body if there will never be a useful one."""
        forwarding = self._reading.forwarding
        if forwarding.is_full(server.name) or forwarding.is_frozen(server.name, node):
            return None
        try:
            with forwarding.turn(server.name), forwarding.counting(server.name, node):
                return Reader(self._settings.api_of(server, self._settings.timeout_seconds)).get(path, kind, params)
        except ApiFailure as error:
            is_unable = isinstance(error, ApiMalformed) or (isinstance(error, ApiError) and error.status in _UNABLE)
            return kind() if is_unable else None


def _key(allocation: RecoveringAllocation) -> tuple[str, float]:
    """A failure that the servers report begins a new watch."""
    return allocation.id, allocation.failed_at
