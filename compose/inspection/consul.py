"""One read of Consul's health checks, for `why` and `ok-to-stop`."""

import threading
from collections.abc import Collection, Mapping
from contextlib import closing
from typing import NamedTuple

from compose.locating.request import Destination
from compose.settings.topology import read_consuls
from compose.settings.yaml_reader import read_sections
from telemetry.apis.nomad_api import ApiFailure
from telemetry.nomad.bodies import BodyError
from telemetry.watching.polling.consul import ConsulChecks
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.settings import ConsulSettings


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
    """Return the answer for settings that name no Consul."""
    return ConsulHealth({}, problem="Consul's address is not known; set `consul_checks` in outrider.yaml")


def last_read_of(region_state: RegionState) -> ConsulHealth:
    """Return what `outrider serve` has last read, so that its pages send no request to Consul."""
    if region_state.visibility.is_consul_lost or region_state.visibility.awaits_consul or region_state.workload is None:
        return ConsulHealth({}, problem="`outrider serve` cannot read Consul")
    results = region_state.workload.consul_results()
    return no_consul() if results is None else ConsulHealth(results)


class ConsulRead:
    """Reads Consul at most once, and only if a job needs it. Safe to use from several threads."""

    def __init__(self, settings: ConsulSettings | None) -> None:
        self._settings = settings
        self._lock = threading.Lock()
        self._health: ConsulHealth | None = None

    def health(self) -> ConsulHealth:
        """Return the answer."""
        with self._lock:
            if self._health is None:
                self._health = self._read()
            return self._health

    def _read(self) -> ConsulHealth:
        if self._settings is None:
            return no_consul()
        with closing(ConsulChecks(self._settings)) as consul:
            try:
                return ConsulHealth(consul.read(), consul.in_maintenance())
            except (ApiFailure, BodyError) as error:
                return ConsulHealth({}, problem=f"Consul cannot be read: {error}")


def consul_of(destination: Destination) -> ConsulSettings | None:
    """Return the Consul that the settings name for the region. It never gets Nomad's token."""
    if destination.short_settings:
        return destination.short_settings.consul
    settings = destination.settings
    if settings is None or not settings.source:
        return None
    consuls = read_consuls(read_sections(settings.source, "outrider.yaml"))
    return consuls.get((destination.cluster, destination.region))
