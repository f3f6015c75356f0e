"""The results of a group's service checks, and when they changed. Pure.

Nomad and Consul keep only the latest result of a check, so a change is dated by the read that shows it.
"""

from collections import Counter
from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from telemetry.jobs.intervals import OPEN, Interval, without
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.delays import PAUSE_SECONDS, READ_SECONDS, RESULT_SECONDS, STARTUP_SECONDS
from telemetry.jobs.observations.tasks import HISTORY_MAX
from telemetry.nomad.job_bodies import Service

PROVIDERS = ("nomad", "consul")

Passes = Mapping[str, bool | None]
"""Whether each service of an allocation passes its checks; None while one is pending."""
Allocations = Mapping[str, ObservedAllocation]


class CheckSource(msgspec.Struct, frozen=True, gc=False):
    """An allocation, and the provider that runs its checks."""

    allocation: str
    provider: str


class Instance(NamedTuple):
    """One service on one allocation."""

    allocation: str
    service: str


@dataclass(slots=True)
class Results:
    """The results of one `CheckSource`."""

    passes: Mapping[str, bool] = field(default_factory=dict)
    failing: dict[str, list[Interval]] = field(default_factory=dict)
    """When each service failed."""
    unchecked: Collection[str] = ()
    """The services that have no check in the allocation's own job version."""
    asked_at: float = -OPEN
    unreadable_since: float = OPEN
    absent_since: float = OPEN
    """When Consul first lacked one of its services."""

    def fails(self, service: str) -> bool:
        """Return whether the last failure of *service* goes on."""
        intervals = self.failing.get(service)
        return intervals[-1].end == OPEN if intervals else False

    def first_pass(self, service: str, *, since: float) -> float:
        """Return the first time from *since* on at which *service* is known to have passed, or `OPEN`."""
        known_until = self.asked_at + RESULT_SECONDS
        if known_until <= since or not (service in self.passes or service in self.unchecked):
            return OPEN
        passing = without([Interval(since, known_until)], self.failing.get(service, ()))
        return passing[0].start if passing else OPEN

    def keep_services(self, services: Container[str]) -> None:
        """Drop the last results of all other services. Their failures end with the last read."""
        for service in self.passes:
            if service not in services and self.fails(service):
                self.failing[service][-1] = Interval(self.failing[service][-1].start, self.asked_at)
        self.passes = {service: is_passing for service, is_passing in self.passes.items() if service in services}

    def forget_failures(self, service: str, until: float) -> None:
        """Forget that *service* failed before *until*."""
        self.failing[service] = without(self.failing.get(service, ()), [Interval(-OPEN, until)])


@dataclass(slots=True)
class Checks:
    """The services of a group that have checks, and their results."""

    services: tuple[Service, ...] = ()
    providers: tuple[str, ...] = ()
    """Those of *services*. They are stored, because the readers ask every group for them each second."""
    read_providers: Collection[str] = PROVIDERS
    results: dict[CheckSource, Results] = field(default_factory=dict)
    passed: frozenset[str] = frozenset()
    """The services that are known to have passed. Only these can cause an outage."""
    saved_failures: dict[Instance, float] = field(default_factory=dict)
    """When failures began, according to an earlier process. A time is used if the first read also fails."""
    was_saved_in_outage: bool = False
    """If not, the saved failures belong to a slow start, which usually ends by itself."""
    unusable: dict[CheckSource, str] = field(default_factory=dict)
    """The allocations that fail a check that Nomad requires, each with a sentence that names the service."""
    first_read_at: float = OPEN
    resumed_at: float = 0.0
    """The last read that followed a pause, in which a running allocation may have passed unseen."""
    broken_at: tuple[float, ...] = ()
    """The recent times at which a service went from passing to failing on one allocation."""
    last_added_at: float = 0.0
    """Allocations marked healthy up to this time were not tested against the current checks."""

    @property
    def is_watched(self) -> bool:
        """False if all checks run in a Consul that is not read."""
        return any(provider in self.read_providers for provider in self.providers)

    def specify(self, services: tuple[Service, ...]) -> None:
        """Set the services that have checks in the current job version, or in the version of a wanted allocation."""
        if services == self.services:
            return
        names = {service.Name for service in services}
        if any(service.Name not in names for service in self.services):
            for results in self.results.values():
                results.keep_services(names)
        self.services = services
        self.providers = tuple({service.provider for service in services})
        self.results = {source: each for source, each in self.results.items() if source.provider in self.providers}
        self.unusable.clear()

    def uses(self, provider: str) -> bool:
        """Return whether *provider* runs checks of the group."""
        return provider in self.providers

    def keep_only(self, allocations: Container[str]) -> None:
        """Forget the results of all other allocations."""
        self.results = {source: each for source, each in self.results.items() if source.allocation in allocations}
        self.unusable = {source: why for source, why in self.unusable.items() if source.allocation in allocations}

    def keep_providers(self, providers: Collection[str]) -> None:
        """Forget the results of providers that are not read."""
        self.results = {source: each for source, each in self.results.items() if source.provider in providers}
        self.read_providers = providers

    def of(self, allocation: str) -> list[Results]:
        """Return the results of an allocation from each provider that was asked."""
        found = (self.results.get(CheckSource(allocation, provider)) for provider in PROVIDERS)
        return [results for results in found if results is not None]

    def passing(self) -> set[str]:
        """Return the allocations on which a service passed at the last read."""
        return {source.allocation for source, results in self.results.items() if any(results.passes.values())}

    def results_from(self, source: CheckSource) -> Results:
        """Return the results of *source*, which are empty before its first read."""
        if source not in self.results:
            self.results[source] = Results()
        return self.results[source]

    def record(
        self, results: Results, allocation: ObservedAllocation, passes: Passes | None, now: float, *, is_starting: bool
    ) -> bool:
        """Add one read to *results*, and return whether anything changed. *passes* is None if the read failed.

        If the allocation *is_starting*, a check that fails at its first read has never passed.
        """
        if passes is None or _is_pending_again(results, allocation, passes, now):
            results.asked_at = now
            results.unreadable_since = min(results.unreadable_since, now)
            return True
        self.first_read_at = min(self.first_read_at, now)
        unread_since = max(allocation.started_at, min(results.asked_at, results.unreadable_since))
        if now - unread_since > PAUSE_SECONDS:
            self.resumed_at = now
        decided = {}
        for service, is_passing in passes.items():
            decided[service] = results.passes.get(service, False) if is_passing is None else is_passing
        has_changed = decided != results.passes or results.unreadable_since != OPEN
        if decided != results.passes:
            self._record_change(results, allocation, decided, now, is_starting=is_starting)
        results.asked_at = now
        results.unreadable_since = OPEN
        return has_changed

    def _record_change(
        self,
        results: Results,
        allocation: ObservedAllocation,
        passes: Mapping[str, bool],
        now: float,
        *,
        is_starting: bool,
    ) -> None:
        for service in {*passes, *results.passes}:
            failures = results.failing.setdefault(service, [])
            saved_at = self.saved_failures.pop(Instance(allocation.id, service), None)
            is_failing = passes.get(service) is False
            if is_failing and not results.fails(service):
                has_never_passed = is_starting and service not in results.passes
                failed_at = allocation.started_at if has_never_passed else now
                failures.append(Interval(saved_at or failed_at, OPEN))
                del failures[:-HISTORY_MAX]
                if results.passes.get(service):
                    self.broken_at = (*self.broken_at[-HISTORY_MAX:], now)
            elif results.fails(service) and not is_failing:
                failures[-1] = Interval(failures[-1].start, self._recovered_at(results, service, now))
            if passes.get(service) and service not in self.passed:
                # Failures before a service's first pass count as startup, not as an outage.
                self.passed |= {service}
                for each in self.results.values():
                    each.forget_failures(service, until=now)
        results.passes = passes

    def _recovered_at(self, results: Results, service: str, now: float) -> float:
        """Return when *service* recovered, given that it passes at the read at *now*.

        While another allocation passes, a failing one is rarely read, so it may have recovered earlier. Any other
        pause in the reads, such as a disconnection, proves no recovery.
        """
        others = (other for other in self.results.values() if other is not results)
        passed_at = min((other.first_pass(service, since=results.asked_at) for other in others), default=OPEN)
        return min(now, max(results.asked_at + RESULT_SECONDS, passed_at))

    def infer_passes(self, healthy: Collection[str], allocations: Allocations, now: float) -> bool:
        """Conclude that failing services once passed, because Nomad marked allocations *healthy* by their checks.

        The failure of such a service counts from *now*. Return whether there was one.
        """
        never_passed = self.failing_everywhere(allocations).keys() - self.passed
        proven = set(filter(self.decides_health, never_passed))
        if not healthy or not proven:
            return False
        self.passed |= proven
        for allocation in healthy:
            for results in self.of(allocation):
                for service in proven:
                    results.forget_failures(service, until=now)
        return True

    def infer_break(self, healthy: ObservedAllocation, now: float) -> bool:
        """Conclude that a service passed and broke during a pause in the reads, and return whether one did.

        Such a service seems to have failed all along, although Nomad marked the allocation *healthy* meanwhile.
        """
        if self.resumed_at != now or any(at >= healthy.healthy_at for at in self.broken_at):
            return False
        for results in self.of(healthy.id):
            if results.asked_at != now or results.unreadable_since != OPEN:
                continue
            for service in filter(results.fails, results.passes):
                if self.decides_health(service) and results.failing[service][-1].start < healthy.healthy_at:
                    self.broken_at = (*self.broken_at[-HISTORY_MAX:], now)
                    return True
        return False

    def decides_health(self, service: str) -> bool:
        """Return whether *service* must pass for an allocation to be healthy. Service names may be interpolated."""
        named = [each for each in self.services if each.Name == service] or self.services
        return all(each.decides_health for each in named)

    def failing_everywhere(self, allocations: Allocations) -> dict[str, int]:
        """Return the services that pass on no serving allocation, each with its number of failing allocations."""
        if all(all(results.passes.values()) for results in self.results.values()):
            return {}
        failing = Counter[str]()
        passing = set[str]()
        for source, results in self.results.items():
            if allocations[source.allocation].serves:
                failing.update(service for service, is_passing in results.passes.items() if not is_passing)
                passing.update(service for service, is_passing in results.passes.items() if is_passing)
                passing.update(results.unchecked)
        return {service: count for service, count in failing.items() if service not in passing}

    def failures_to_save(self, allocations: Allocations) -> dict[Instance, float]:
        """Return the `saved_failures` of the next process: those of services that fail on every allocation."""
        found = {
            instance: since for instance, since in self.saved_failures.items() if instance.allocation in allocations
        }
        for service in self.failing_everywhere(allocations).keys() & self.passed:
            for source, results in self.results.items():
                if results.fails(service):
                    found[Instance(source.allocation, service)] = results.failing[service][-1].start
        return found

    def next_read(self, allocations: Allocations, now: float, least: int = 1) -> str | None:
        """Return an allocation whose Nomad checks should be read now.

        One passing allocation proves that a service is up. While all allocations pass, they are read in rotation.
        Otherwise the passing allocations are read every time, and the others in rotation. If the group needs at
        *least* several allocations, that many passing ones are read every time.
        """
        serving = {
            name: self.results.get(CheckSource(name, "nomad"), _NEVER_ASKED)
            for name, allocation in allocations.items()
            if allocation.serves
        }
        outdated = {name for name, results in serving.items() if now - results.asked_at >= READ_SECONDS}
        always_read = _always_read(serving) if least == 1 else _enough_passing(serving, least)
        in_rotation = serving.keys() - always_read
        due = [name for name in always_read if name in outdated]
        if not due and in_rotation <= outdated:
            due = sorted(in_rotation)
        return min(due, key=lambda name: serving[name].asked_at, default=None)


_NEVER_ASKED = Results()


def _always_read(serving: Mapping[str, Results]) -> list[str]:
    """Return the allocations that prove each service, or all if one is unproven, or none if nothing fails."""
    unproven = {service for results in serving.values() for service in results.passes}
    all_pass = all(results.unreadable_since == OPEN and all(results.passes.values()) for results in serving.values())
    if unproven and all_pass:
        return []
    proving = []
    for name, results in serving.items():
        proven = {service for service in unproven if results.passes.get(service)}
        if proven and results.unreadable_since == OPEN:
            proving.append(name)
            unproven -= proven
    return list(serving) if unproven or not proving else proving


def _enough_passing(serving: Mapping[str, Results], least: int) -> list[str]:
    """Return at *least* this many allocations that pass all checks, or all if there are fewer."""
    readable = ((name, results.passes) for name, results in serving.items() if results.unreadable_since == OPEN)
    passing = [name for name, passes in readable if passes and all(passes.values())]
    return passing[:least] if len(passing) >= least else list(serving)


def _is_pending_again(results: Results, allocation: ObservedAllocation, passes: Passes, now: float) -> bool:
    """After a client restart or a change to a check, it is pending for half its interval. That is not a result."""
    lacks_result = any(is_passing is None and service not in results.passes for service, is_passing in passes.items())
    return lacks_result and (allocation.was_healthy or now - allocation.started_at >= STARTUP_SECONDS)
