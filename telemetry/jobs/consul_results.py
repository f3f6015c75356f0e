"""Consul's last answer about a region's checks, and the groups for which it counts. Pure."""

from collections.abc import Collection, Container, Iterator, Mapping

from telemetry.alerting.causes import JobKey
from telemetry.jobs.consul_coverage import CONSUL
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.observations.checks import PROVIDERS

ByAllocation = Mapping[str, Mapping[str, bool]]
"""Whether each service passes."""


class ConsulResults:
    """A Consul that a setting names counts for every group. One that was found counts for those that it has listed."""

    def __init__(self) -> None:
        self.is_named = False
        self.is_searched = False
        self.clients: set[str] = set()
        """The clients whose services Consul has listed. They are stored."""
        self.last: ByAllocation = {}

    def providers_of(self, group: Group) -> Collection[str]:
        """Return the providers whose results count for *group*. A service that has passed was listed, even before a restart."""
        checks = group.observed.checks
        was_listed = bool(checks.passed) or any(source.provider == CONSUL for source in checks.results)
        is_trusted = self.is_searched and was_listed and bool(self.clients)
        return PROVIDERS if self.is_named or is_trusted else ("nomad",)

    def record(
        self,
        results: ByAllocation,
        groups: Mapping[GroupKey, Group],
        touched: Container[JobKey],
        now: float,
        *,
        may_hide: bool,
    ) -> Iterator[JobKey]:
        """Pass *results* to the *groups*, and yield the jobs that have changed. The *touched* jobs get them in any case."""
        before, self.last = self.last, results
        names = () if results is before else {*before, *results}
        changed = {name for name in names if before.get(name) != results.get(name)}
        for key, group in groups.items():
            observed = group.observed
            if key[:2] not in touched and changed.isdisjoint(observed.allocations):
                continue
            if CONSUL not in observed.checks.read_providers:
                if results.keys().isdisjoint(observed.allocations):
                    continue
                observed.record_providers(PROVIDERS)
            if group.record_consul(results, self.clients, now, may_hide=may_hide):
                yield key[:2]
