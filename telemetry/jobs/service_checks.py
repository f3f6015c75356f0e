"""Tracks a group's service checks: when a service failed on all allocations, and which allocation to read next. Pure.

Each service is evaluated separately, because in a primary/replica pair every allocation fails one of the services. An
allocation whose checks were not read counts as passing.
"""

import math
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from telemetry.jobs.members import HISTORY_MAX, RECOVERED_SECONDS, Member
from telemetry.jobs.spans import OPEN, Span, union, without
from telemetry.nomad.job_bodies import Service

READ_SECONDS = 4.0
"""The least time between two reads of an allocation's checks."""
HOLDS_SECONDS = 2 * READ_SECONDS
"""How long a result stays valid."""
UNREADABLE_SECONDS = 60.0
"""How long reads may fail before the services count as not watched; a dead client is marked lost sooner."""
YOUNG_SECONDS = 60.0
"""If the first check result is a failure and the allocation is younger than this, assume that it never passed."""

NO_CONSUL, UNREADABLE = "no consul", "unreadable"

Passes = Mapping[str, bool | None]
"""Whether each service of an allocation passes its checks; None while one is pending."""


@dataclass(slots=True)
class _Results:
    """The check results of one allocation."""

    passes: dict[str, bool] = field(default_factory=dict)
    failing: dict[str, list[Span]] = field(default_factory=dict)
    asked_at: float = -math.inf
    unreadable_since: float = OPEN
    absent_since: float = OPEN
    """When Consul first lacked one of its services."""


@dataclass(slots=True)
class Checks:
    """The services of a group that have checks."""

    services: tuple[Service, ...] = ()
    passed: set[str] = field(default_factory=set)
    """The services that are known to have passed. Only these can cause an outage."""
    failing_before: dict[tuple[str, str], float] = field(default_factory=dict)
    """Saved failure start times, by allocation and service. They are used if the first read also fails."""
    first_read_at: float = OPEN
    """When this process got its first result. Nomad keeps only the latest result, so earlier health is unknown."""
    broken_at: tuple[float, ...] = ()
    """The recent times at which a service went from passing to failing on one allocation."""
    _results: dict[tuple[str, str], _Results] = field(default_factory=dict)
    """The results, keyed by allocation and provider."""
    _providers: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.services:
            self.specify(self.services)

    @property
    def proven_from(self) -> float:
        """The earliest time for which the results can prove that the group serves."""
        return self.first_read_at if self.services and self.passed else 0.0

    def failing_since(self, members: Mapping[str, Member]) -> dict[tuple[str, str], float]:
        """Return the failure start times to save as `failing_before`, for services that fail on every allocation."""
        found = {key: since for key, since in self.failing_before.items() if key[0] in members}
        for service in self.failing(members).keys() & self.passed:
            for (name, _), results in self._results.items():
                if (spans := results.failing.get(service)) and spans[-1].end == OPEN:
                    found[name, service] = spans[-1].start
        return found

    def specify(self, services: tuple[Service, ...]) -> None:
        """Set the job's current services with checks."""
        if {each.Name for each in self.services} - {each.Name for each in services}:
            self._results.clear()
        self.services = services
        self._providers = tuple({each.provider for each in services})

    def uses(self, provider: str) -> bool:
        """Return whether *provider*, "nomad" or "consul", runs checks of the group."""
        return provider in self._providers

    def keep_only(self, members: Mapping[str, Member]) -> None:
        """Forget the results of allocations that are not in *members*."""
        self._results = {key: results for key, results in self._results.items() if key[0] in members}

    def keep_providers(self, providers: set[str]) -> None:
        """Forget the results of providers that are no longer read."""
        self._results = {key: results for key, results in self._results.items() if key[1] in providers}
        if not any(map(self.uses, providers)):
            self.first_read_at = 0.0

    def take(
        self,
        key: tuple[str, str],
        member: Member,
        passes: Passes | None,
        now: float,
        start_seconds: float = YOUNG_SECONDS,
    ) -> bool:
        """Record an allocation's check results (None if unreadable), and return whether anything changed.

        *key* is the allocation and the provider. *start_seconds* replaces `YOUNG_SECONDS` if more is known.
        """
        results = self._results.setdefault(key, _Results())
        asked_before, results.asked_at = results.asked_at, now
        age = OPEN if member.was_healthy else now - member.standing.started_at
        # After a client restart or a change to the check, it is pending for half its interval. That is not a result.
        pending = {name for name, each in (passes or {}).items() if each is None}
        if not passes or (pending - results.passes.keys() and age >= YOUNG_SECONDS):
            results.unreadable_since = min(results.unreadable_since, now)
            return True
        self.first_read_at = min(self.first_read_at, now)
        was_unreadable, results.unreadable_since = results.unreadable_since != OPEN, OPEN
        passes = {name: results.passes.get(name, False) if each is None else each for name, each in passes.items()}
        if passes == results.passes:
            return was_unreadable
        for service in {*passes, *results.passes}:
            spans = results.failing.setdefault(service, [])
            is_failing = bool(spans) and spans[-1].end == OPEN
            since = self.failing_before.pop((key[0], service), now)
            if passes.get(service, True) and is_failing:
                # This allocation may have recovered earlier: it was not read while another allocation passed.
                spans[-1] = Span(spans[-1].start, min(now, asked_before + HOLDS_SECONDS))
            elif not passes.get(service, True) and not is_failing:
                has_never_passed = age < start_seconds and service not in results.passes
                spans.append(Span(member.standing.started_at if has_never_passed else since, OPEN))
                del spans[:-HISTORY_MAX]
                if results.passes.get(service):
                    self.broken_at = (*self.broken_at[-HISTORY_MAX:], now)
            if passes.get(service):
                self._has_passed(service, now)
        results.passes = {name: bool(each) for name, each in passes.items()}
        return True

    def with_absent(
        self, name: str, member: Member, passes: Passes, required: Collection[str], now: float
    ) -> Passes | None:
        """Return an allocation's results in a complete answer of Consul. A *required* service that is absent fails.

        The first such answer counts as unreadable, because Nomad's event about a stop may still be under way.
        """
        results = self._results.setdefault((name, "consul"), _Results())
        has_templates = any("${" in each for each in required)
        absent = [
            each
            for each in self.passed
            if each not in passes
            if each in required or (has_templates and (each in results.passes or (name, each) in self.failing_before))
        ]
        if not absent or results.absent_since < member.standing.started_at:
            results.absent_since = OPEN
        if not absent:
            return passes
        results.absent_since = min(results.absent_since, now)
        return {**passes, **dict.fromkeys(absent, False)} if now - results.absent_since >= READ_SECONDS else None

    def are_absent(self, members: Mapping[str, Member]) -> bool:
        """Return whether Consul lacks a service of every serving allocation."""
        serving = [self._results.get((name, "consul")) for name, each in members.items() if each.serves]
        return bool(serving) and all(each is not None and each.absent_since != OPEN for each in serving)

    def prove(self, services: Collection[str], members: Mapping[str, Member]) -> bool:
        """Return whether each of *services* passes on a serving allocation, or is no longer checked."""
        if not services or not self.services or not self.first_read_at:
            return True
        read = [each.passes for (name, _), each in self._results.items() if each.passes and members[name].serves]
        names = {each.Name for each in self.services}
        return bool(read) and all(
            any(each.get(service) for each in read) or not (service in names or any(service in each for each in read))
            for service in services
        )

    def are_awaited(self, members: Mapping[str, Member]) -> bool:
        """Return whether the group seems to serve only because this new process has not read its checks yet."""
        older = (name for name, each in members.items() if each.serves and each.standing.started_at < self.proven_from)
        return any(not any(self._of(name)) for name in older) and not self.prove(self.passed, members)

    def are_read(self, members: Mapping[str, Member]) -> bool:
        """Return whether every serving allocation has results."""
        serving = (name for name, each in members.items() if each.serves)
        is_watched = bool(self.services and self.first_read_at)
        return not is_watched or all(any(each.passes for each in self._of(name)) for name in serving)

    def is_unread(self, members: Mapping[str, Member]) -> bool:
        """Return whether allocations serve, and the last read gave results for none of them."""
        serving = [name for name, each in members.items() if each.serves]
        read = (each.unreadable_since == OPEN for name in serving for each in self._of(name))
        return bool(serving and self.first_read_at) and not any(read)

    def vouch(self, healthy: Collection[str], members: Mapping[str, Member], now: float) -> bool:
        """Record that Nomad marked the allocations *healthy* based on checks, and return whether anything changed.

        This proves that a failing service once passed, even if the exporter never saw it pass. The service's outage
        then counts from *now*.
        """
        unseen = self.failing(members).keys() - self.passed if healthy else set()
        proven = set(filter(self.decides_health, unseen))
        self.passed |= proven
        for results in (each for name in healthy for each in self._of(name)):
            for service in proven:
                results.failing[service] = without(results.failing.get(service, ()), [Span(-OPEN, now)])
        return bool(proven)

    def dark(self, members: Mapping[str, Member]) -> dict[str, list[Span]]:
        """Return the periods in which each service failed on all running allocations.

        Services that have never passed are omitted.
        """
        found = {}
        for service in self.passed:
            failing: list[Span] = []
            for name, member in members.items():
                spans = self._failing(name, service)
                failing += [Span(span.start, min(span.end, _end(member))) for span in spans]
            if dark := without(union(failing), self._passing(service, members)):
                found[service] = dark
        return found

    def lacked_since(self, members: Mapping[str, Member]) -> float:
        """Return when a service went down that no allocation on a disconnected client offers; `OPEN` if none did.

        Such an allocation last passed other services, as a primary does. One that failed them all may only be cut off.
        """
        unknown = (name for name, each in members.items() if each.is_unknown)
        last = [dict(item for each in self._of(name) for item in each.passes.items()) for name in unknown]
        ends = [OPEN]
        for service in self.passed:
            if all(each.get(service) is False and any(each.values()) for each in last):
                steady = (end for start, end in self._passing(service, members) if end - start >= RECOVERED_SECONDS)
                ends.append(max(steady, default=OPEN))
        return min(end for end in ends if not any(each.was_stopped_at(end) for each in members.values()))

    def failing(self, members: Mapping[str, Member]) -> dict[str, int]:
        """Return the services that pass on no serving allocation, each with its number of failing allocations."""
        if all(all(each.passes.values()) for each in self._results.values()):
            return {}
        fails, passes = Counter[str](), set[str]()
        for (name, _), results in self._results.items():
            if members[name].serves:
                fails.update(service for service, is_passing in results.passes.items() if not is_passing)
                passes.update(service for service, is_passing in results.passes.items() if is_passing)
        return {service: count for service, count in fails.items() if service not in passes}

    def known_until(self, members: Mapping[str, Member]) -> float:
        """Return when the results of the serving allocations expire."""
        read = (
            min(results.asked_at, results.unreadable_since)
            for (name, _), results in self._results.items()
            if results.passes and members[name].serves
        )
        return max(read, default=OPEN) + HOLDS_SECONDS

    def next_read(self, members: Mapping[str, Member], now: float) -> str | None:
        """Return an allocation whose Nomad checks should be read now.

        One passing allocation proves that a service is up. While all allocations pass, they are read in rotation.
        Otherwise the passing allocations are read every time, and the others in rotation.
        """
        serving = {name: self._results.get((name, "nomad")) for name, each in members.items() if each.serves}
        known = {name: results for name, results in serving.items() if results is not None}
        unproven = {service for results in known.values() for service in results.passes}
        witnesses = []
        for name, results in known.items():
            proven = {service for service in unproven if results.passes.get(service)}
            if proven and results.unreadable_since == OPEN:
                witnesses.append(name)
                unproven -= proven
        asked_at = {name: known[name].asked_at if name in known else -math.inf for name in serving}
        if not witnesses or unproven:
            witnesses = list(serving)
        elif all(each.unreadable_since == OPEN and all(each.passes.values()) for each in known.values()):
            witnesses = []
        others = serving.keys() - witnesses
        due = [name for name in witnesses if now - asked_at[name] >= READ_SECONDS]
        if not due and all(now - asked_at[name] >= READ_SECONDS for name in others):
            due = sorted(others)
        return min(due, key=asked_at.__getitem__, default=None)

    def is_in_trouble(self, members: Mapping[str, Member]) -> bool:
        """Return whether a service fails everywhere, is leaving Consul, or its checks cannot be read."""
        is_leaving = any(
            max(each.absent_since, each.unreadable_since) != OPEN and members[name].serves
            for (name, _), each in self._results.items()
        )
        return is_leaving or bool(self.failing(members)) or any(self.unwatched(members, OPEN, has_consul=True))

    def unwatched(self, members: Mapping[str, Member], now: float, *, has_consul: bool) -> Iterator[tuple[str, str]]:
        """Yield each service whose results are missing, and why."""
        for service in self.services:
            if service.provider == "consul" and not has_consul:
                yield service.Name, NO_CONSUL
                continue
            asked = [
                results.unreadable_since
                for (name, provider), results in self._results.items()
                if provider == service.provider and members[name].serves
            ]
            if asked and max(asked) < now - UNREADABLE_SECONDS:
                yield service.Name, UNREADABLE

    def _of(self, allocation: str) -> Iterator[_Results]:
        for provider in ("nomad", "consul"):
            if (results := self._results.get((allocation, provider))) is not None:
                yield results

    def _failing(self, allocation: str, service: str) -> list[Span]:
        return [span for each in self._of(allocation) if each.passes for span in each.failing.get(service, ())]

    def _passing(self, service: str, members: Mapping[str, Member]) -> list[Span]:
        passing: list[Span] = []
        for name, member in members.items():
            known = [each for each in self._of(name) if each.passes]
            if any(service in each.passes for each in known) or not known:
                passing += without(member.served, self._failing(name, service))
        return union(passing)

    def _has_passed(self, service: str, now: float) -> None:
        if service not in self.passed:
            # Failures before a service's first pass count as startup, not as an outage.
            self.passed.add(service)
            for results in self._results.values():
                results.failing[service] = without(results.failing.get(service, ()), [Span(-OPEN, now)])

    def decides_health(self, service: str) -> bool:
        """Return whether *service* must pass for an allocation to be healthy. Service names may be interpolated."""
        named = [each for each in self.services if each.Name == service] or self.services
        return all(each.decides_health for each in named)


def _end(member: Member) -> float:
    """Return the time after which an allocation's results no longer count."""
    return member.spans[-1].end if member.spans else member.standing.created_at
