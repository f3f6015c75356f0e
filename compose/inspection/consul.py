"""One read of Consul's health checks, for `why` and `ok-to-stop`."""

import os
import threading
from collections.abc import Collection, Mapping
from contextlib import closing
from typing import NamedTuple

from compose.locating.request import Destination
from compose.settings.topology import read_consuls
from compose.settings.yaml_reader import read_sections
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.nomad.bodies import BodyError
from telemetry.watching.polling.consul import ConsulChecks
from telemetry.watching.polling.consul_search import candidates
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.sources import ConsulSearch, ConsulSettings, ConsulSource


class ConsulHealth(NamedTuple):
    """What Consul has answered. *problem* says why there are no results."""

    results: Mapping[str, Mapping[str, bool]]
    in_maintenance: Collection[str] = ()
    """The allocations to which Consul sends no traffic, although their checks may pass."""
    problem: str = ""

    @property
    def is_unread(self) -> bool:
        """Whether a missing result says nothing about the allocation."""
        return bool(self.problem) and not self.results


def no_consul() -> ConsulHealth:
    """Return the answer if no Consul is set or found."""
    return ConsulHealth({}, problem="Consul's address is not known; set `consul_checks` in outrider.yaml")


def last_read_of(region_state: RegionState) -> ConsulHealth:
    """Return what `outrider serve` has last read, so that its pages send no request to Consul."""
    visibility = region_state.visibility
    if visibility.is_consul_lost or visibility.awaits_consul or visibility.consul_problem or not region_state.workload:
        return ConsulHealth({}, problem="`outrider serve` cannot read Consul")
    results = region_state.workload.consul_results()
    return no_consul() if results is None else ConsulHealth(results)


class ConsulRead:
    """Reads Consul at most once, and only if a job needs it. The agent at *nomad* may know it. Thread-safe."""

    def __init__(self, source: ConsulSource, nomad: ApiSettings) -> None:
        self._source = source
        self._nomad = nomad
        self._lock = threading.Lock()
        self._health: ConsulHealth | None = None

    def health(self) -> ConsulHealth:
        """Return the answer."""
        with self._lock:
            if self._health is None:
                self._health = self._read()
            return self._health

    def _read(self) -> ConsulHealth:
        if isinstance(self._source, ConsulSettings):
            return _health_of(self._source)
        found = candidates(self._source, [self._nomad]).consuls if self._source else []
        # The IDs of allocations are unique, so the results of another cluster's Consul match nothing.
        listing = [health for health in map(_health_of, found) if health.results]
        if not listing:
            return no_consul()
        return ConsulHealth(
            {allocation: passes for health in listing for allocation, passes in health.results.items()},
            {allocation for health in listing for allocation in health.in_maintenance},
        )


def _health_of(settings: ConsulSettings) -> ConsulHealth:
    with closing(ConsulChecks(settings)) as consul:
        try:
            return ConsulHealth(consul.read(), consul.in_maintenance())
        except (ApiFailure, BodyError) as error:
            return ConsulHealth({}, problem=f"Consul cannot be read: {error}")


def consul_of(destination: Destination) -> ConsulSource:
    """Return the Consul of the region. It never gets Nomad's token."""
    if destination.short_settings:
        return destination.short_settings.consul
    settings = destination.settings
    if settings is None or not settings.source:
        return ConsulSearch.of(os.environ)
    consuls = read_consuls(read_sections(settings.source, "outrider.yaml"))
    return consuls.get((destination.cluster, destination.region))
