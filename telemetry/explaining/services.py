"""Explains why a running allocation gets no traffic. The timeline decides which allocations these are. Pure."""

from collections import Counter
from collections.abc import Iterator

from telemetry.explaining.allocations import GroupEvidence
from telemetry.nomad.diagnosis import Fault, Kind
from telemetry.nomad.job_bodies import Allocation
from telemetry.nomad.masking import masked


def service_faults(group: GroupEvidence) -> Iterator[Fault]:
    """Yield the checks that fail on every allocation or on one that must pass them, and the missing registrations.

    Other failures are ignored, because a replica may fail a check by design.
    """
    timeline = group.timeline
    for allocation in group.working:
        for service, text in _failed_checks(group, allocation).items():
            if service in timeline.services.failing or allocation.ID in timeline.unusable:
                yield Fault(kind=Kind.CHECK, text=text, allocation=allocation)
    for allocation in group.wanted:
        if allocation.ID in timeline.unregistered:
            yield Fault(kind=Kind.UNREGISTERED, text=timeline.unusable[allocation.ID], allocation=allocation)


def partial_failures(group: GroupEvidence) -> Iterator[str]:
    """Yield a note for each service that fails on some allocations."""
    read = Counter(service for passes in group.timeline.services.results.values() for service in passes)
    failing = Counter(service for allocation in group.working for service in _failed_checks(group, allocation))
    for service, count in sorted(failing.items()):
        yield f'A health check of service "{service}" is failing on {count} of {max(count, read[service])} allocations.'


def _failed_checks(group: GroupEvidence, allocation: Allocation) -> dict[str, str]:
    """Return a sentence for each service that fails on *allocation*."""
    found: dict[str, str] = {}
    for result in group.evidence.checks.get(allocation.ID, ()):
        if result.Status != "failure":
            continue
        text = f'Check "{result.Check}" of service "{result.Service}" fails'
        answer = f"HTTP status {result.StatusCode}" if result.StatusCode else masked(result.Output.strip())
        found.setdefault(result.Service, f"{text}: {answer.removesuffix('.')}." if answer else f"{text}.")
    in_nomad = {result.Service for result in group.evidence.checks.get(allocation.ID, ())}
    for service, is_passing in group.timeline.services.results.get(allocation.ID, {}).items():
        if not is_passing and service not in in_nomad:
            where = "any client" if service in group.timeline.services.failing else f'client "{allocation.NodeName}"'
            source = ", according to `outrider serve`" if group.evidence.is_consul_unread else ""
            found[service] = f'Consul has no passing instance of service "{service}" on {where}{source}.'
    return dict(sorted(found.items()))
