"""Finds the instances in a service catalog whose allocation is gone. Pure.

The advice removes an instance, so it needs proof: Nomad's leader says that the allocation has ended or does not exist,
and a later read still lists the instance. Other clusters can share a Consul, so an allocation of a Consul instance must
also have been seen in this region.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import NamedTuple

from telemetry.alerting.alerts import STALE_INSTANCE
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.store import AlertStore
from telemetry.jobs.offers import Offer
from telemetry.jobs.residents import Home, Residents

NOMAD = "nomad"
CONSUL = "consul"
INSTANCES_MAX = 20
"""The most instances with a warning at a time. Each costs requests."""
DEPARTED_MAX = 20_000
"""How many ended allocations are remembered as those of this region."""
ID_LETTERS_MAX = 500
ASK_AGAIN_SECONDS = 60.0


class CatalogEntry(NamedTuple):
    """An entry of a catalog."""

    id: str
    allocation: str
    address: str
    home: Home | None = None
    """Only Nomad's catalog states it."""
    consul_node: str = ""
    gets_traffic: bool = True


class _Fate(NamedTuple):
    """Nomad's last answer about an allocation. *home* is None if nothing shows that it belongs to this region."""

    at: float
    is_gone: bool
    home: Home | None


@dataclass(slots=True)
class _CatalogService:
    instances: Sequence[CatalogEntry] = ()
    read_at: float = 0.0
    tried_at: float = 0.0
    is_hinted: bool = False


class StaleInstances:
    """The evaluator of NomadServiceInstanceStale. It also chooses what to read, because few requests are allowed."""

    def __init__(self, alert_store: AlertStore) -> None:
        self._alert_store = alert_store
        self._services: dict[Offer, _CatalogService] = {}
        self._residents = Residents()
        self._departed: dict[str, Home] = {}
        self._fates: dict[str, _Fate] = {}
        self._watched: Collection[str] = ()
        self._listed: set[str] = set()
        """The providers whose services were listed in this round."""
        self._began_at = 0.0

    def begin(self, residents: Residents, watched: Collection[str], now: float) -> None:
        """Begin a round. *watched* has the namespaces that the token may read."""
        departed = self._departed | {
            name: home for name, home in self._residents.live.items() if name not in residents.live
        }
        self._departed = dict(list(departed.items())[-DEPARTED_MAX:])
        strays = {instance.allocation for _, instance in self._strays()}
        self._fates = {name: fate for name, fate in self._fates.items() if name in strays}
        # A stopped job leaves the table, and its choice must outlast that.
        if muted := self._residents.muted.intersection(home.job for home in self._departed.values()):
            residents.muted |= muted - {home.job for home in residents.live.values()}
        self._residents = residents
        self._watched = watched
        self._listed = set()
        self._began_at = now

    def listed(self, provider: str, offers: Iterable[Offer]) -> None:
        """Take the complete list of a provider's services."""
        own = {offer: self._services.get(offer) or _CatalogService() for offer in offers}
        self._services = {offer: known for offer, known in self._services.items() if offer.provider != provider} | own
        self._listed.add(provider)

    def hint(self, offers: Iterable[Offer]) -> None:
        """Prefer these services, because another reader saw an instance without an allocation."""
        for offer in self._services.keys() & offers:
            self._services[offer].is_hinted = True

    def warned(self, provider: str) -> set[Offer]:
        """Return the services of *provider* that have an open record."""
        offers = map(_service_of, self._alert_store.open(STALE_INSTANCE).values())
        return {offer for offer in offers if offer and offer.provider == provider}

    def due(self, provider: str, count: int) -> list[Offer]:
        """Return the services to read now. The likelier kinds take turns with the rest, so that none starves."""
        offers = [offer for offer in self._services if offer.provider == provider]
        offers.sort(key=lambda offer: self._services[offer].tried_at)
        proven = self.warned(provider)
        proven.update(offer for offer, instance in self._strays() if self._home_if_gone(instance))
        suspected = {offer for offer, instance in self._strays() if instance.allocation in self._departed}
        kinds = (
            [offer for offer in offers if offer in proven],
            [offer for offer in offers if offer in suspected or self._services[offer].is_hinted],
            [offer for offer in offers if offer not in self._residents.offers],
            offers,
        )
        in_turns = (offer for turn in zip_longest(*kinds) for offer in turn if offer)
        return list(dict.fromkeys(in_turns))[:count]

    def read(self, offer: Offer, instances: Sequence[CatalogEntry] | None) -> None:
        """Take the instances of a service, or None if the read failed."""
        if instances is None:
            self._services[offer].tried_at = self._began_at
        else:
            self._services[offer] = _CatalogService(instances, read_at=self._began_at, tried_at=self._began_at)

    def doubtful(self) -> list[CatalogEntry]:
        """Return an instance of each allocation that Nomad must be asked about, those of this region first."""
        waiting = {}
        for offer, instance in self._strays():
            fate = self._fates.get(instance.allocation) or _Fate(0.0, is_gone=False, home=None)
            is_due = self._services[offer].read_at - fate.at >= ASK_AGAIN_SECONDS
            if is_due and not fate.is_gone and instance.gets_traffic:
                may_be_foreign = not (instance.home or instance.allocation in self._departed)
                waiting[instance.allocation] = (fate.at, may_be_foreign), instance
        return [instance for _, instance in sorted(waiting.values(), key=lambda entry: entry[0])]

    def answered(self, instance: CatalogEntry, home: Home | None, *, is_gone: bool) -> None:
        """Take Nomad's answer about the allocation of *instance*. *home* is None if Nomad does not know it."""
        before = self._fates.get(instance.allocation)
        home = home or instance.home or self._departed.get(instance.allocation) or (before.home if before else None)
        # Nomad also denies that an allocation exists if the token may not read its namespace.
        is_hidden = home is not None and home.job[0] not in self._watched
        self._fates[instance.allocation] = _Fate(self._began_at, is_gone and not is_hidden, home)

    def evaluate(self, lost_clients: Collection[str]) -> list[Result]:
        """Return what is known about each stale instance, and about each record."""
        records = self._alert_store.open(STALE_INSTANCE)
        results = [result for record in records.values() if (result := self._follow(record))]
        new = [finding for finding in self._findings(lost_clients) if finding.subject not in records]
        return [*results, *new[: max(0, INSTANCES_MAX - len(records))]]

    def _strays(self) -> Iterator[tuple[Offer, CatalogEntry]]:
        for offer, service in self._services.items():
            for instance in service.instances:
                if instance.allocation not in self._residents.live and len(instance.id) <= ID_LETTERS_MAX:
                    yield offer, instance

    def _home_if_gone(self, instance: CatalogEntry) -> Home | None:
        fate = self._fates.get(instance.allocation)
        return fate.home if fate and fate.is_gone and instance.gets_traffic else None

    def _findings(self, lost_clients: Collection[str]) -> Iterator[Finding]:
        for offer, instance in self._strays():
            home = self._home_if_gone(instance)
            if home is None or home.job in self._residents.muted or home.job[0] not in self._watched:
                continue
            # The task may still run there and serve its users. The client removes the instance when it returns.
            if offer.provider == CONSUL and home.node in lost_clients:
                continue
            namespace, job = home.job
            catalog = "Nomad's catalog" if offer.provider == NOMAD else f"Consul node {instance.consul_node:.100}"
            is_confirmed = self._fates[instance.allocation].at < self._services[offer].read_at == self._began_at
            yield Finding(
                (namespace, instance.id),
                f"{catalog} lists service {offer.name:.100} at {instance.address:.60}, but allocation"
                f" {instance.allocation:.8} of job {job:.100} is gone.",
                argument=offer.name if offer.provider == NOMAD else "",
                may_open=is_confirmed,
                evidence=AlertEvidence(names=tuple(offer)),
            )

    def _follow(self, record: AlertRecord) -> Result | None:
        """A record ends when a read after its start no longer lists the instance."""
        namespace, instance_id = record.subject
        offer = _service_of(record)
        if namespace not in self._watched or not self._listed.issuperset(
            [offer.provider] if offer else (NOMAD, CONSUL)
        ):
            return None
        services = [known for name, known in self._services.items() if offer in {None, name}]
        for instance in (instance for service in services for instance in service.instances):
            if instance.id == instance_id:
                is_back = instance.allocation in self._residents.live
                return Clear(record.subject) if is_back else Finding(record.subject, evidence=record.evidence)
        is_read = all(service.read_at > record.opened_at for service in services)
        return Clear(record.subject, Ending.REMOVED) if is_read else None


def _service_of(record: AlertRecord) -> Offer | None:
    """Return None for a record that was taken over from Alertmanager."""
    return Offer(*record.evidence.names) if len(record.evidence.names) == len(Offer._fields) else None
