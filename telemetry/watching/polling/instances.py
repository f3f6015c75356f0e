"""Reads the service catalogs by service, which also shows the instances of stopped and purged jobs."""

import logging
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from urllib.parse import quote

import msgspec

from telemetry.alerting.alerts import STALE_INSTANCE
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.jobs.alerts.stale_instances import CONSUL, NOMAD, CatalogEntry, StaleInstances
from telemetry.jobs.observations.allocation import ENDED
from telemetry.jobs.offers import Offer
from telemetry.jobs.residents import Home, Residents
from telemetry.jobs.workload import Workload
from telemetry.nomad.reader import read
from telemetry.watching.polling.consul import ConsulChecks
from telemetry.watching.polling.readers import Reading, Sessions
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.sources import ConsulSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 30.0
SERVICE_READS = {NOMAD: 4, CONSUL: 30}
ALLOCATION_READS = 2
"""With the list of services, a round sends Nomad at most seven requests, however many jobs there are."""
_WAIT_SECONDS = 5.0


class _Name(msgspec.Struct, frozen=True, gc=False):
    ServiceName: str


class _Namespace(msgspec.Struct, frozen=True):
    Namespace: str
    Services: list[_Name] | None = None


class _Placed(msgspec.Struct, frozen=True, gc=False):
    ID: str
    Namespace: str
    JobID: str
    NodeID: str

    @property
    def home(self) -> Home:
        return Home((self.Namespace, self.JobID), self.NodeID)


class _Registration(_Placed, frozen=True, gc=False):
    AllocID: str
    Address: str = ""
    Port: int = 0


class _ListedAllocation(_Placed, frozen=True, gc=False):
    ClientStatus: str


class InstancesReader:
    """Feeds the evaluator of stale instances. It asks the leader, because a lagging server lacks new allocations."""

    task = "checks"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._reading = reading
        self._apis = Sessions(settings, _WAIT_SECONDS, reading.clock)
        self._source = settings.consul
        self._consul: ConsulChecks | None = None
        self._stale = StaleInstances(reading.region_state.alert_store)
        self._failing: set[str] = set()

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()
        if self._consul:
            self._consul.close()

    def step(self) -> float:
        """Run one round."""
        region_state, clock = self._reading.region_state, self._reading.clock
        workload = region_state.workload
        api = next(map(self._apis.get, region_state.candidates()), None)
        if workload is None or api is None or region_state.visibility.stale_reason(clock.wall()):
            return _WAIT_SECONDS
        residents = workload.residents()
        self._stale.begin(residents, region_state.visibility.watched, clock.wall())
        self._attempt("Nomad's catalog", partial(self._read_nomad, api, workload))
        self._attempt("Consul's catalog", partial(self._read_consul, workload, residents))
        self._attempt("an allocation", partial(self._read_allocations, api))
        region_state.report(
            STALE_INSTANCE, self._stale.evaluate(region_state.evidence.gone), clock.monotonic() + 2 * ROUND_SECONDS
        )
        return ROUND_SECONDS

    def _attempt(self, what: str, action: Callable[[], None]) -> None:
        try:
            action()
        except ApiFailure as error:
            if what not in self._failing:
                log.warning("cannot read %s, so stale instances may go unnoticed error=%r", what, str(error))
            self._failing.add(what)
        else:
            self._failing.discard(what)

    def _read_nomad(self, api: NomadApi, workload: Workload) -> None:
        hints = workload.take_stray_services()
        listed = read(api, "/v1/services", list[_Namespace], {"namespace": "*"}, stale=False)
        watched = (entry for entry in listed if entry.Namespace in self._reading.region_state.visibility.watched)
        offers = {Offer(NOMAD, entry.Namespace, name.ServiceName) for entry in watched for name in entry.Services or ()}
        # The list silently leaves out a namespace that the token has just lost. A read of the service is refused.
        self._stale.listed(NOMAD, sorted(offers | self._stale.warned(NOMAD)))
        self._stale.hint(hints)
        self._read_services(NOMAD, partial(_nomad_instances, api))

    def _read_consul(self, workload: Workload, residents: Residents) -> None:
        if self._source is None:
            self._stale.listed(CONSUL, ())
            return
        settings = self._source if isinstance(self._source, ConsulSettings) else self._reading.region_state.found_consul
        if settings is None:
            return
        consul = self._connected(settings)
        self._stale.listed(CONSUL, (Offer(CONSUL, "", name) for name in consul.services()))
        for allocation, passes in (workload.consul_results() or {}).items():
            if allocation not in residents.live:
                self._stale.hint(Offer(CONSUL, "", name) for name in passes if passes[name])
        self._read_services(CONSUL, lambda offer: consul.instances(offer.name))

    def _connected(self, settings: ConsulSettings) -> ConsulChecks:
        if self._consul is None or self._consul.settings != settings:
            if self._consul:
                self._consul.close()
            self._consul = ConsulChecks(settings)
        return self._consul

    def _read_services(self, provider: str, instances_of: Callable[[Offer], list[CatalogEntry]]) -> None:
        for offer in self._stale.due(provider, SERVICE_READS[provider]):
            try:
                self._stale.read(offer, instances_of(offer))
            except ApiFailure as error:
                self._stale.read(offer, None)  # One unreadable service must not keep the others from being read.
                if not isinstance(error, ApiError):
                    raise

    def _read_allocations(self, api: NomadApi) -> None:
        for instance in self._stale.doubtful()[:ALLOCATION_READS]:
            path = f"/v1/allocation/{quote(instance.allocation, safe='')}"
            try:
                allocation = read(api, path, _ListedAllocation, stale=False)
            except ApiError as error:
                # A proxy can answer 404 too. A hidden allocation is an "Unknown allocation".
                is_gone = error.status == HTTPStatus.NOT_FOUND and "alloc not found" in error.body
                self._stale.answered(instance, None, is_gone=is_gone)
            else:
                self._stale.answered(instance, allocation.home, is_gone=allocation.ClientStatus in ENDED)


def _nomad_instances(api: NomadApi, offer: Offer) -> list[CatalogEntry]:
    path = f"/v1/service/{quote(offer.name, safe='')}"
    entries = read(api, path, list[_Registration], {"namespace": offer.namespace}, stale=False)
    return [CatalogEntry(entry.ID, entry.AllocID, f"{entry.Address}:{entry.Port}", entry.home) for entry in entries]
