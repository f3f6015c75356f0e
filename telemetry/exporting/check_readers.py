"""Readers of the results of service checks: Nomad's, one allocation at a time, and Consul's, all at once.

Nomad has no list of them and no event. Its servers ask the allocation's client, so the rate of reads is bounded.
"""

import logging
from collections import deque

from telemetry.apis.nomad_api import ApiFailure, ApiUnreachable, NomadApi
from telemetry.exporting.consul import ConsulChecks
from telemetry.exporting.groups import GroupKey
from telemetry.exporting.readers import Reading, Sessions
from telemetry.exporting.service_checks import READ_SECONDS, Passes
from telemetry.exporting.settings import ConsulSettings, ExporterSettings
from telemetry.exporting.workload import Workload
from telemetry.nomad.bodies import BodyError
from telemetry.nomad.job_bodies import decode_checks

log = logging.getLogger(__name__)

TICK_SECONDS = 1.0
CONSUL_SECONDS = 5.0
READS_IN_A_TURN = 10
"""Of one group, before the next has its turn."""
CLIENT_PAUSE_SECONDS = 15.0
"""How long a client that did not answer is left alone: each try holds up all other reads."""


class NomadChecksReader:
    """Goes round all groups with Nomad checks. Groups that change or are in trouble get every second turn."""

    task = "checks"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._apis = Sessions(settings, settings.timeout_seconds, reading.clock)
        self._round: deque[GroupKey] = deque()
        self._urgent: deque[GroupKey] = deque()
        self._round_began: float | None = None
        self._silent: dict[str, float] = {}
        self._failing: set[str] = set()

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()

    def step(self) -> float:
        """Make the reads of one second."""
        board, clock = self._reading.board, self._reading.clock
        workload, servers, began = board.workload, board.candidates(), clock.monotonic()
        if workload is None or not servers or not board.sight.is_confirmed(clock.wall()):
            self._round_began = None
            return TICK_SECONDS
        if not self._round:
            self._begin_round(workload, began)
        if not self._round:
            return READ_SECONDS  # no group has such checks, and finding that out looks at all groups
        self._urgent = self._urgent or deque(workload.checked_groups(in_trouble=True))
        reads = 0
        while (self._round or self._urgent) and reads < self._settings.checks_per_second * TICK_SECONDS:
            for waiting in (self._round, self._urgent):
                reads += self._read_group(workload, waiting.popleft(), self._apis.get(servers[0])) if waiting else 0
        return max(0.0, began + max(TICK_SECONDS, reads / self._settings.checks_per_second) - clock.monotonic())

    def _begin_round(self, workload: Workload, now: float) -> None:
        self._round = deque(workload.checked_groups(in_trouble=False))
        took = (
            len(self._round) / self._settings.checks_per_second
            if self._round_began is None
            else now - self._round_began
        )
        self._reading.board.sight.checks_round_seconds = max(took, READ_SECONDS + TICK_SECONDS) if self._round else None
        self._round_began = now

    def _read_group(self, workload: Workload, key: GroupKey, api: NomadApi | None) -> int:
        """Read what is due of a group; return the number of requests."""
        clock, reads = self._reading.clock, 0
        for _ in range(READS_IN_A_TURN):
            due = workload.next_check(key, clock.wall())
            if due is None or api is None or self._reading.is_over:
                break
            allocation, client = due
            passes = None
            if self._silent.get(client, 0.0) <= clock.monotonic():
                reads += 1
                passes = self._read(api, key[0], allocation, client)
            workload.checked(key, allocation, passes, clock.wall())
        return reads

    def _read(self, api: NomadApi, namespace: str, allocation: str, client: str) -> Passes | None:
        try:
            path = f"/v1/client/allocation/{allocation}/checks"
            passes: Passes = api.get(path, {"namespace": namespace}, stale=True, decode=decode_checks).value
        except ApiFailure as error:
            if isinstance(error, ApiUnreachable):
                self._silent[client] = self._reading.clock.monotonic() + CLIENT_PAUSE_SECONDS
            if client not in self._failing:
                log.warning("checks cannot be read client=%s allocation=%s error=%r", client, allocation, str(error))
            self._failing.add(client)
            return None
        self._silent.pop(client, None)
        self._failing.discard(client)
        return passes


class ConsulChecksReader:
    """Reads all of Consul's checks every few seconds."""

    task = "consul"

    def __init__(self, settings: ConsulSettings, reading: Reading) -> None:
        self._reading = reading
        self._checks = ConsulChecks(settings)

    def close(self) -> None:
        """Close the connection."""
        self._checks.close()

    def step(self) -> float:
        """Read them once."""
        board, clock = self._reading.board, self._reading.clock
        if board.workload is None:
            return TICK_SECONDS
        try:
            results = self._checks.read()
        except (ApiFailure, BodyError) as error:
            if not board.sight.is_consul_lost:
                log.warning("Consul's checks cannot be read error=%r", str(error))
            board.sight.is_consul_lost = not self._reading.is_over
            return CONSUL_SECONDS
        if board.sight.is_consul_lost:
            log.info("Consul's checks are read again")
        board.sight.is_consul_lost = False
        # A check fails when Nomad stops its allocation, so results count only beside a current view of the allocations.
        if not self._reading.is_over and board.sight.is_confirmed(clock.wall()):
            board.workload.checked_in_consul(results, clock.wall())
        return CONSUL_SECONDS
