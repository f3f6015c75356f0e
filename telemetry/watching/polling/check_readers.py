"""Reads Nomad's checks, Nomad's service catalog and Consul's checks, which show whether an allocation gets traffic.

Nomad has no list endpoint and no events for checks. Servers forward each read to the allocation's client, so reads are
rate-limited.
"""

import logging
import math
import threading
from collections import Counter, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from itertools import islice
from urllib.parse import quote

from telemetry.alerting.alerts import CONSUL_UNWATCHED
from telemetry.alerting.causes import JobKey
from telemetry.alerting.results import Clear
from telemetry.apis.nomad_api import ApiFailure, ApiUnreachable, NomadApi
from telemetry.jobs.groups import GroupKey
from telemetry.jobs.observations.checks import Passes
from telemetry.jobs.observations.delays import READ_SECONDS
from telemetry.jobs.workload import Workload
from telemetry.nomad.bodies import BodyError
from telemetry.nomad.check_results import errors_of, passes_of
from telemetry.nomad.job_bodies import Registration, decode_checks, decode_list
from telemetry.watching.polling.consul import ConsulChecks
from telemetry.watching.polling.forwarding import Forwarding
from telemetry.watching.polling.probes import address_of, is_alive
from telemetry.watching.polling.readers import Reading, Sessions
from telemetry.watching.polling.rota import Rota
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.sources import ConsulSettings

log = logging.getLogger(__name__)

TICK_SECONDS = 1.0
CONSUL_SECONDS = 5.0
ROUND_SECONDS_MIN, ROUND_SECONDS_MAX = 5.0, 10.0
"""Interval between reads of a healthy group.

A page must arrive within 60 s. The outage threshold, scrape, evaluation and `group_wait` leave 10 s for this interval.
"""
OVERDUE_SECONDS = 15.0
QUIET_READS = 15
"""The preferred number of reads per second.

With more groups, the interval first grows to its maximum, then the rate rises.
"""
SERVER_READS_MAX = 250
"""Reads per second per responding server. A client gets at most one read per allocation every 4 s."""
LANES = 8
LANE_SECONDS = 0.25
"""How often the pace of one second's reads is checked. More threads join only if needed, because each costs CPU."""
CATALOG_SECONDS = 30.0
CATALOG_READS = 5
"""Each job is read every `CATALOG_SECONDS`, at no more than `CATALOG_READS` reads per second."""
READS_IN_A_TURN = 10
"""Maximum reads of one group before moving to the next."""
CLIENT_PAUSE_SECONDS = 15.0
"""How long to skip a client that did not respond, because each attempt delays other reads."""


def lanes_needed(lanes: int, *, done: int, left: float, seconds: float) -> int:
    """Return how many threads finish the reads that are *left* in *seconds*.

    The present *lanes* have *done* that many in the last `LANE_SECONDS`. One more such interval is kept in reserve.
    """
    if left <= 0:
        return lanes
    expected = done * (seconds / LANE_SECONDS - 1)
    if expected <= 0:
        return LANES
    return min(math.ceil(lanes * left / expected), LANES)


class NomadChecksReader:
    """Reads each group with Nomad checks once in a round, and more often while it changes or is in trouble."""

    task = "checks"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._lanes = [Sessions(settings, settings.timeout_seconds, reading.clock) for _ in range(LANES)]
        self._threads = ThreadPoolExecutor(LANES, thread_name_prefix="checks")
        self._lock = threading.Lock()
        self._rota: Rota[GroupKey] = Rota()
        self._budget = 0.0
        """Reads left in this second. Any excess is deducted from the next second."""
        self._silent: dict[str, float] = {}
        self._failing: set[str] = set()
        self._errors: dict[GroupKey, dict[str, str]] = {}
        self._forwarding = Forwarding(reading.clock)
        """Separate from that of the probes, which must not take the room for checks."""

    def close(self) -> None:
        """Close the connections."""
        self._threads.shutdown()
        for lane in self._lanes:
            lane.close()

    def step(self) -> float:
        """Run one second's worth of reads."""
        region_state, clock = self._reading.region_state, self._reading.clock
        workload, servers, began = region_state.workload, region_state.candidates(), clock.monotonic()
        if workload is None or not servers or not region_state.visibility.is_confirmed(clock.wall()):
            self._rota = Rota()
            return TICK_SECONDS
        keys, urgent = workload.checked_groups(only_unhealthy=False), set(workload.checked_groups(only_unhealthy=True))
        period = min(max(len(keys) / QUIET_READS, ROUND_SECONDS_MIN), ROUND_SECONDS_MAX)
        needed = max(QUIET_READS, 1.2 * len(keys) / period) + READS_IN_A_TURN * len(urgent)
        limit = min(self._settings.checks_per_second, SERVER_READS_MAX * len(servers))
        self._budget = min(self._budget, 0.0) + min(needed, limit)
        if due := self._rota.due(keys, urgent, period - TICK_SECONDS / 2, began):
            # The leader comes first. It is the only server that surely reaches the others.
            read = partial(
                self._read_groups, workload, due, servers if self._budget > SERVER_READS_MAX else servers[:1], began
            )
            self._read_in_lanes(read, due, began + TICK_SECONDS)
        self._errors = {key: self._errors[key] for key in keys if key in self._errors}
        region_state.evidence.check_errors = self._errors.copy()
        overdue = {key[:2]: age for key, at in self._rota.read_at.items() if (age := began - at) > OVERDUE_SECONDS}
        region_state.visibility.checks_round_seconds = max([period, *overdue.values()]) if keys else None
        region_state.visibility.behind = Counter(key[0] for key in overdue)
        return max(0.0, began + (TICK_SECONDS if keys else READ_SECONDS) - clock.monotonic())

    def _read_in_lanes(self, read: Callable[[Sessions], None], due: deque[GroupKey], deadline: float) -> None:
        """Run *read* in as many threads as it takes to finish before *deadline*."""
        lanes = [self._threads.submit(read, self._lanes[0])]
        left = len(due)
        while len(lanes) < LANES and wait(lanes, LANE_SECONDS).not_done:
            done = left - len(due)
            left = len(due)
            seconds = deadline - self._reading.clock.monotonic()
            needed = lanes_needed(len(lanes), done=done, left=min(left, self._budget), seconds=seconds)
            lanes += [self._threads.submit(read, apis) for apis in self._lanes[len(lanes) : needed]]
        for lane in lanes:
            lane.result()

    def _read_groups(
        self, workload: Workload, due: deque[GroupKey], servers: list[str], began: float, apis: Sessions
    ) -> None:
        reads = 0
        while True:
            with self._lock:
                self._budget -= reads
                if not due or self._budget <= 0 or self._reading.clock.monotonic() - began > TICK_SECONDS:
                    return
                key, server = due.popleft(), servers[len(due) % len(servers)]
                self._rota.read_at[key] = began
            reads = self._read_group(workload, key, server, apis.get(server))

    def _read_group(self, workload: Workload, key: GroupKey, server: str, api: NomadApi | None) -> int:
        """Read the group's due checks, and return the number of requests."""
        clock, reads = self._reading.clock, 0
        for _ in range(READS_IN_A_TURN):
            due = workload.next_check(key, clock.wall())
            if due is None or api is None or self._reading.is_over:
                break
            allocation, client = due
            passes = None
            if self._silent.get(client, 0.0) <= clock.monotonic():
                reads += 1
                passes = self._read(server, api, key, allocation, client)
            workload.checked(key, allocation, passes, clock.wall())
        return reads

    def _is_alive(self, server: str, client: str) -> bool:
        target = next(each for each in self._settings.servers if each.name == server)
        address = address_of(self._settings, self._reading, target, client)
        return bool(address and is_alive(self._settings, address))

    def _read(self, server: str, api: NomadApi, key: GroupKey, allocation: str, client: str) -> Passes | None:
        try:
            path = f"/v1/client/allocation/{allocation}/checks"
            if self._forwarding.is_full(server) and not self._is_alive(server, client):
                raise ApiUnreachable(f"{server} waits for many frozen clients, and this one does not answer directly")
            with self._forwarding.counting(server, client):
                results = decode_checks(api.get(path, {"namespace": key[0]}, stale=True, decode=bytes).value or b"")
        except (ApiFailure, BodyError) as error:
            if isinstance(error, ApiUnreachable):
                self._silent[client] = self._reading.clock.monotonic() + CLIENT_PAUSE_SECONDS
            if client not in self._failing:
                log.warning("checks cannot be read client=%s allocation=%s error=%r", client, allocation, str(error))
            self._failing.add(client)
            return None
        self._silent.pop(client, None)
        self._failing.discard(client)
        if errors := errors_of(results):
            self._errors[key] = self._errors.get(key, {}) | errors
        return passes_of(results)


class CatalogReader:
    """Reads Nomad's service catalog job by job, because the list of all services does not name allocations."""

    task = "checks"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._reading = reading
        self._apis = Sessions(settings, settings.timeout_seconds, reading.clock)
        self._rota: Rota[JobKey] = Rota()
        self._failed: set[JobKey] = set()
        self._read: set[JobKey] = set()

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()

    def step(self) -> float:
        """Run ten seconds' worth of reads."""
        region_state, clock = self._reading.region_state, self._reading.clock
        workload, api = region_state.workload, next(map(self._apis.get, region_state.candidates()), None)
        if workload is None or api is None or region_state.visibility.stale_reason(clock.wall()):
            region_state.visibility.catalog_unread, region_state.visibility.is_catalog_read = {}, False
            return TICK_SECONDS
        keys, urgent = workload.registering()
        self._failed.intersection_update(keys)
        self._read.intersection_update(keys)
        due = self._rota.due(keys, urgent, CATALOG_SECONDS, clock.monotonic())
        # Jobs with a missing entry go first, so that even in a long round they are read again before a warning fires.
        first = [key for key in due if key in urgent][: 4 * CATALOG_READS]
        # A failed read ends this step, so jobs whose last read failed go last.
        last = [key for key in due if key in self._failed][:CATALOG_READS]
        others = (key for key in dict.fromkeys((*first, *due)) if key not in self._failed)
        for key in (*islice(others, round(CATALOG_READS * ROUND_SECONDS_MAX) - len(last)), *last):
            self._rota.read_at[key] = clock.monotonic()
            path, decode = f"/v1/job/{quote(key[1], safe='')}/services", partial(decode_list, Registration)
            try:
                found = api.find(path, {"namespace": key[0]}, stale=True, decode=decode)
            except ApiFailure as error:
                if not self._failed:
                    log.warning("cannot read the catalog, so missing services are not reported error=%r", str(error))
                self._failed.add(key)
                break
            self._failed.discard(key)
            self._read.add(key)
            if found is not None:
                workload.registered(key, found, clock.wall())
        region_state.visibility.catalog_unread = Counter(key[0] for key in self._failed)
        region_state.visibility.is_catalog_read = len(self._read | self._failed) == len(keys)
        return ROUND_SECONDS_MAX


class ConsulChecksReader:
    """Reads all checks of the Consul that the settings name, every few seconds."""

    task = "consul"

    def __init__(self, settings: ConsulSettings, reading: Reading) -> None:
        self._reading = reading
        self._checks = ConsulChecks(settings)
        reading.region_state.visibility.awaits_consul = True

    def close(self) -> None:
        """Close the connection."""
        self._checks.close()

    def step(self) -> float:
        """Read the checks once."""
        region_state, clock = self._reading.region_state, self._reading.clock
        if region_state.workload is None:
            return TICK_SECONDS
        try:
            results = self._checks.read()
        except (ApiFailure, BodyError) as error:
            if not region_state.visibility.is_consul_lost:
                log.warning("Consul's checks cannot be read error=%r", str(error))
            region_state.visibility.is_consul_lost = not self._reading.is_over
            return CONSUL_SECONDS
        if region_state.visibility.is_consul_lost:
            log.info("Consul's checks are read again")
        region_state.visibility.is_consul_lost = False
        # A check fails when Nomad stops its allocation, so use results only while the allocation data is current.
        if not self._reading.is_over and region_state.visibility.is_confirmed(clock.wall()):
            region_state.workload.checked_in_consul(results, clock.wall())
            region_state.visibility.awaits_consul = False
            region_state.report(CONSUL_UNWATCHED, [Clear()], math.inf)
        return CONSUL_SECONDS
