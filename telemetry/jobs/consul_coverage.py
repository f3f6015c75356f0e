"""Which jobs have checks in a Consul that no setting names, and the warning if they are not read. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from telemetry.alerting.causes import JobKey
from telemetry.alerting.records import Brief, Ending, listed
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.jobs.groups import Group
from telemetry.jobs.observations.delays import REGISTRATION_SECONDS
from telemetry.jobs.policies.shortfall import unreadable_providers

CONSUL = "consul"
_STEP = "Set consul_checks in the settings, or CONSUL_HTTP_ADDR. If Consul has ACLs, add a token that reads all nodes and services."


@dataclass(slots=True)
class ConsulCoverage:
    """The jobs with checks in Consul. One that is neither *read* nor *unread* runs nothing that Consul could list yet."""

    jobs: set[JobKey] = field(default_factory=set)
    allocations: set[str] = field(default_factory=set)
    """Those of the *jobs* that serve."""
    read: set[JobKey] = field(default_factory=set)
    unread: set[JobKey] = field(default_factory=set)


def is_read(group: Group, now: float) -> bool:
    """Return whether Consul's last answers had the checks of *group*."""
    return CONSUL in group.observed.checks.read_providers and CONSUL not in unreadable_providers(group.timeline, now)


def coverage_of(groups: Iterable[tuple[JobKey, Group]], now: float) -> ConsulCoverage:
    """Return the coverage of these *groups*."""
    coverage = ConsulCoverage()
    for job, group in groups:
        if not (group.observed.checks.uses(CONSUL) and group.spec.Count):
            continue
        serving = [allocation for allocation in group.observed.allocations.values() if allocation.serves]
        coverage.jobs.add(job)
        coverage.allocations.update(allocation.id for allocation in serving)
        if is_read(group, now):
            coverage.read.add(job)
        elif any(now - allocation.started_at >= REGISTRATION_SECONDS for allocation in serving):
            coverage.unread.add(job)
    return coverage


def evaluate_consul(coverage: ConsulCoverage, problem: str) -> list[Result]:
    """Return what one read says about OutriderConsulUnwatched. *problem* is why that read has failed, or ""."""
    if not coverage.jobs:
        return [Clear(ending=Ending.REMOVED)]
    unread = coverage.unread | coverage.read if problem else coverage.unread
    if not unread:
        return [Clear()] if coverage.read else []
    names = listed("/".join(job).removeprefix("default/") for job in unread)
    cause = f"A failing check of {names:.220} notifies nobody."
    evidence = f"{problem.rstrip('.')}." if problem else "The Consul that Outrider has found does not list these jobs."
    return [Finding(text=f"{cause} {evidence}", brief=Brief(cause=cause, step=_STEP, evidence=evidence))]
