"""What a task group offers to other jobs, and what it needs from them. Pure."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from telemetry.alerting.causes import JobKey
from telemetry.nomad.job_bodies import TaskGroup

WHOLE_JOB = "job"


class Offer(NamedTuple):
    """A service of a provider, or a `WHOLE_JOB`. Consul's services have no namespace."""

    provider: str
    namespace: str
    name: str


class JobStop(NamedTuple):
    """A person has stopped or purged a job, or scaled some of its groups to zero."""

    at: float
    offers: frozenset[Offer]


def offers_of(job: JobKey, spec: TaskGroup, registered: Iterable[tuple[str, str]] = ()) -> Iterator[Offer]:
    """Yield the offers of a group. *registered* has the provider and the name of its services in the catalogs."""
    namespace, name = job
    yield Offer(WHOLE_JOB, namespace, name)
    yield from (_service(namespace, *service) for service in registered)
    for service in spec.main_services:
        # `serve` may not read Consul, and never sees a service there that has no check.
        text = service.Name.replace("${NOMAD_JOB_NAME}", name).replace("${NOMAD_JOB_ID}", name)
        yield _service(namespace, service.provider, text.replace("${NOMAD_GROUP_NAME}", spec.Name))


def needs_of(namespace: str, spec: TaskGroup, declared: Iterable[str]) -> Iterator[Offer]:
    """Yield what a group needs, with the *declared* needs of its job."""
    yield from (_service(namespace, *service) for service in spec.upstreams)
    yield from declared_needs(namespace, declared)


def declared_needs(namespace: str, declared: Iterable[str]) -> Iterator[Offer]:
    """Yield what a job says that it needs. Each *declared* name is a job, a service, or NAMESPACE/JOB."""
    for name in declared:
        yield from (_service(namespace, provider, name) for provider in ("nomad", "consul"))
        yield Offer(WHOLE_JOB, namespace, name)
        if "/" in name:
            yield Offer(WHOLE_JOB, *name.split("/", 1))


def _service(namespace: str, provider: str, name: str) -> Offer:
    """Consul and DNS ignore the case of a name."""
    return Offer(provider, namespace, name) if provider == "nomad" else Offer(provider, "", name.lower())
