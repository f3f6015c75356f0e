"""When each service of a group passed its checks. Pure.

Each service is evaluated separately, because in a primary/replica pair every allocation fails one of the services. An
allocation whose checks were not read counts as passing.
"""

from collections.abc import Sequence

from telemetry.jobs.intervals import OPEN, Interval, at_least, union, without
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.checks import Checks, CheckSource, Instance, Results
from telemetry.jobs.observations.delays import RESULT_SECONDS
from telemetry.jobs.observations.group import Observations
from telemetry.jobs.timeline.model import Services

_NO_SERVICES = Services()


def check_outages(checks: Checks, allocations: Sequence[ObservedAllocation], least: int) -> list[Interval]:
    """Return when failing checks left a service that has passed before with too few allocations."""
    outages: list[Interval] = []
    for service in checks.passed:
        failing = []
        for allocation in allocations:
            ended_at = allocation.ran[-1].end if allocation.ran else allocation.created_at
            failures = _failures(checks, allocation, service)
            failing += [Interval(failure.start, min(failure.end, ended_at)) for failure in failures]
        if failing:
            outages += without(union(failing), _passing(checks, allocations, service, least))
    return union(outages)


def outages_despite_disconnection(checks: Checks, allocations: Sequence[ObservedAllocation]) -> list[Interval]:
    """Return when a service was down that no allocation on a disconnected client offers.

    A disconnected primary last failed the replica's service and passed its own, so it does not offer the replica's.
    If an allocation failed every service, the cause may be the disconnection.
    """
    last_results = [_merged(checks.of(each.id)) for each in allocations if each.is_disconnected]
    outages = []
    for service in checks.passed:
        is_elsewhere = all(passes.get(service) is False and any(passes.values()) for passes in last_results)
        passing = _passing(checks, allocations, service, 1)
        if not is_elsewhere or not passing:
            continue
        gaps = without([Interval(passing[0].start, OPEN)], passing)
        outages += [gap for gap in gaps if not any(each.was_stopped_at(gap.start) for each in allocations)]
    return union(outages)


def services_of(observed: Observations, outages: Sequence[Interval]) -> Services:
    """Return the present state of the services. *outages* is the result of `check_outages`."""
    checks = observed.checks
    if not checks.services:
        return _NO_SERVICES
    serving = [allocation for allocation in observed.allocations.values() if allocation.serves]
    by_allocation = {allocation.id: checks.of(allocation.id) for allocation in serving}
    all_results = [results for own in by_allocation.values() for results in own]
    read_at = (min(results.asked_at, results.unreadable_since) for results in all_results if results.passes)
    absent = [results for results in all_results if results.absent_since != OPEN]
    return Services(
        checked=frozenset(service.Name for service in checks.services),
        is_watched=checks.is_watched,
        passed=checks.passed,
        results={name: _merged(own) for name, own in by_allocation.items() if any(map(_has_result, own))},
        least={service: _least_for(checks, service, observed.minimum.number) for service in checks.passed},
        failing=checks.failing_everywhere(observed.allocations),
        is_failing_everywhere=bool(outages) and outages[-1].end == OPEN,
        requested=frozenset(name for name, own in by_allocation.items() if own),
        unread=frozenset(
            name for name, own in by_allocation.items() if sum(map(_is_current, own)) < len(checks.providers)
        ),
        presumed_failing=frozenset(each.allocation for each in checks.saved_failures if checks.was_saved_in_outage),
        unreadable_since=_unreadable_since(checks, serving),
        has_current_result=any(map(_is_current, all_results)),
        known_from=checks.first_read_at if checks.is_watched and checks.passed else 0.0,
        resumed_at=checks.resumed_at,
        known_until=max(read_at, default=OPEN) + RESULT_SECONDS,
        is_leaving_consul=not all(map(_is_current, absent)),
        has_left_consul=bool(serving) and len(absent) == len(serving),
    )


def _is_current(results: Results) -> bool:
    return results.unreadable_since == OPEN


def _has_result(results: Results) -> bool:
    return bool(results.passes) or _is_current(results)


def _merged(of_providers: Sequence[Results]) -> dict[str, bool]:
    passes = {service: True for results in of_providers for service in results.unchecked}
    for results in of_providers:
        passes.update(results.passes)
    return passes


def _unreadable_since(checks: Checks, serving: Sequence[ObservedAllocation]) -> dict[str, float]:
    found = {}
    for provider in checks.providers:
        asked = (checks.results.get(CheckSource(allocation.id, provider)) for allocation in serving)
        since = max((results.unreadable_since for results in asked if results is not None), default=OPEN)
        if since != OPEN:
            found[provider] = since
    return found


def _failures(checks: Checks, allocation: ObservedAllocation, service: str) -> list[Interval]:
    saved_at = checks.saved_failures.get(Instance(allocation.id, service))
    if saved_at is not None and checks.was_saved_in_outage and not allocation.is_wanted:
        return [Interval(saved_at, OPEN)]  # It ended before this process could read it, so nobody saw a recovery.
    return [failure for results in checks.of(allocation.id) for failure in results.failing.get(service, ())]


def _passing(checks: Checks, allocations: Sequence[ObservedAllocation], service: str, least: int) -> list[Interval]:
    passing: list[list[Interval]] = []
    for allocation in allocations:
        own = checks.of(allocation.id)
        has_checks = any(results.passes for results in own)
        if not has_checks or service in _merged(own):
            passing.append(without(allocation.served, _failures(checks, allocation, service)))
    return at_least(_least_for(checks, service, least), passing)


def _least_for(checks: Checks, service: str, least: int) -> int:
    """A check that Nomad does not require may pass on one allocation by design, as that of a primary does."""
    is_named = any(each.Name == service for each in checks.services)
    is_per_client = not is_named and any(".unique." in each.Name for each in checks.services)
    return least if least > 1 and checks.decides_health(service) and not is_per_client else 1
