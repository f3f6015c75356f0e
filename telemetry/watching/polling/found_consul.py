"""Reads the checks of a Consul that no setting names, and warns of the jobs whose checks it cannot read.

Such a Consul may belong to another cluster, or hide services without saying so. So it counts only for the groups that
it has listed, and a missing service counts as failing only if it has no ACLs.
"""

import logging
from collections.abc import Collection
from dataclasses import replace
from http import HTTPStatus

from telemetry.alerting.alerts import CONSUL_UNWATCHED
from telemetry.apis.nomad_api import ApiError, ApiFailure
from telemetry.jobs.consul_coverage import evaluate_consul
from telemetry.jobs.workload import Workload
from telemetry.nomad.bodies import BodyError
from telemetry.watching.polling.check_readers import CONSUL_SECONDS, TICK_SECONDS
from telemetry.watching.polling.consul import ConsulChecks
from telemetry.watching.polling.consul_search import candidates
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS, ConsulSearch, ConsulSettings

log = logging.getLogger(__name__)

SEARCH_SECONDS = 15.0
REPORT_SECONDS = 120.0
"""How long its finding stays valid. A search can wait for several addresses that do not answer."""
_NOT_FOUND = "Consul has not been found"


class FoundConsulReader:
    """Sends no request while no job has a check in Consul."""

    task = "consul"

    def __init__(self, search: ConsulSearch, settings: ExporterSettings, reading: Reading) -> None:
        self._search = search
        self._settings = settings
        self._reading = reading
        self._checks: ConsulChecks | None = None
        self._search_at = 0.0
        self._search_problem = _NOT_FOUND
        if found := reading.region_state.found_consul:
            # After a reload, the environment is the same.
            self._checks = ConsulChecks(found)
        else:
            reading.region_state.visibility.consul_problem = _NOT_FOUND

    def close(self) -> None:
        """Close the connection."""
        if self._checks:
            self._checks.close()

    def step(self) -> float:
        """Read the checks once, and search again unless they are those of this cluster."""
        region_state, clock = self._reading.region_state, self._reading.clock
        workload = region_state.workload
        if workload is None or not region_state.visibility.is_confirmed(clock.wall()):
            return TICK_SECONDS
        coverage = workload.consul_coverage(clock.wall())
        problem = ""
        if coverage.jobs:
            problem = self._read_or_find(workload, coverage.allocations)
            coverage = workload.consul_coverage(clock.wall())
        if not self._reading.is_over:
            region_state.visibility.consul_problem = problem
            results = evaluate_consul(coverage, problem)
            region_state.report(CONSUL_UNWATCHED, results, clock.monotonic() + REPORT_SECONDS)
        return CONSUL_SECONDS

    def _read_or_find(self, workload: Workload, allocations: set[str]) -> str:
        problem = self._read(workload)
        is_listing = not problem and not allocations.isdisjoint(workload.consul_results() or ())
        now = self._reading.clock.monotonic()
        if is_listing or not allocations or now < self._search_at:
            return problem
        self._search_at = now + SEARCH_SECONDS
        self._find(allocations)
        return self._read(workload)

    def _read(self, workload: Workload) -> str:
        """Return why nothing was read, or ""."""
        if self._checks is None:
            return self._search_problem
        region_state, clock = self._reading.region_state, self._reading.clock
        try:
            results = self._checks.read()
            may_hide = self._checks.has_acls()
        except (ApiFailure, BodyError) as error:
            return _problem_of(self._checks.settings, error)
        # A check fails when Nomad stops its allocation, so use results only while the allocation data is current.
        if not self._reading.is_over and region_state.visibility.is_confirmed(clock.wall()):
            workload.checked_in_consul(results, clock.wall(), may_hide=may_hide)
        return ""

    def _find(self, allocations: Collection[str]) -> None:
        """Switch to the first Consul that lists one of the *allocations*. Without one, keep the present Consul."""
        settings = self._settings
        reachable = self._reading.region_state.candidates()
        agents = [
            settings.api_of(each, settings.timeout_seconds) for each in settings.servers if each.name in reachable
        ]
        found = candidates(self._search, agents)
        problems = [found.problem] if found.problem else []
        for consul in found.consuls:
            if problem := _why_not(consul, allocations):
                problems.append(problem)
            elif not self._reading.is_over:
                self._use(replace(consul, timeout_seconds=LIST_TIMEOUT_SECONDS))
                return
        self._search_problem = problems[0] if problems else "Nomad's servers report no address of Consul"

    def _use(self, consul: ConsulSettings) -> None:
        log.info("reading the checks of Consul address=%s", consul.url)
        self.close()
        self._checks = ConsulChecks(consul)
        self._reading.region_state.found_consul = consul


def _why_not(consul: ConsulSettings, allocations: Collection[str]) -> str:
    checks = ConsulChecks(consul)
    try:
        is_ours = not checks.read().keys().isdisjoint(allocations)
    except (ApiFailure, BodyError) as error:
        return _problem_of(consul, error)
    finally:
        checks.close()
    return "" if is_ours else f"Consul at {consul.server} lists none of these allocations"


def _problem_of(consul: ConsulSettings, error: ApiFailure | BodyError) -> str:
    if isinstance(error, ApiError) and error.status == HTTPStatus.FORBIDDEN:
        return f"The ACLs of Consul at {consul.server} hide these checks"
    return f"Consul at {consul.server} cannot be read: {error!s:.200}"
