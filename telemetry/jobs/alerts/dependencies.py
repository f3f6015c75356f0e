"""Follows what the job files say that a group needs, to the group that broke first. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.alerting.shared_causes import JOIN_SECONDS
from telemetry.jobs.alerts.causes import shared_cause_of
from telemetry.jobs.alerts.symptoms import symptom_of
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.offers import WHOLE_JOB, JobStop, Offer, needs_of, offers_of
from telemetry.jobs.policies.durations import SKEW_SECONDS, UNDATED_SECONDS
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.policies.shortfall import lost_clients
from telemetry.jobs.policies.steadiness import has_come_up
from telemetry.jobs.timeline.model import CATALOG


class _Provider(NamedTuple):
    """A group that stopped serving *at* that time. A job that a person has stopped has no name of a group."""

    at: float
    key: GroupKey
    tolerance: float = SKEW_SECONDS
    """How much earlier it may have stopped."""


def upstream_causes(
    jobs: Mapping[JobKey, JobState],
    unhealthy: Iterable[JobKey],
    stops: Mapping[JobKey, JobStop],
    evidence: ClusterEvidence,
    now: float,
) -> dict[GroupKey, Cause]:
    """Return the cause for each group that fails because of another job, and for each group at the root of that."""
    failing = {
        (*key, name): group for key in unhealthy for name, group in jobs[key].groups.items() if _is_failing(group, now)
    }
    needs = {key: set(needs_of(key[0], group.spec, jobs[key[:2]].owner.depends_on)) for key, group in failing.items()}
    needed = set[Offer]().union(*needs.values())
    providers = _without_served(_providers(failing, stops, needed), jobs, failing) if needed else {}
    if not providers:
        return {}
    own_causes = {key: shared_cause_of(key[:2], group, evidence) for key, group in failing.items()}
    upstream = {}
    for key, group in failing.items():
        candidates = (providers[offer] for offer in needs[key] if offer in providers)
        others = (provider for provider in candidates if provider.key[:2] != key[:2])
        suspects = [
            provider
            for provider in others
            if _could_break(provider, group) and not _fail_alike(failing.get(provider.key), group)
        ]
        if own_causes[key] is None and suspects:
            upstream[key] = min(suspects).key
    causes = {}
    for key, root in _roots(upstream):
        namespace, job, _ = root
        if root in failing:
            cause = own_causes[root] or Cause(CauseKind.JOB, job, failing[root].status.since, namespace=namespace)
            causes[root] = cause
        else:
            cause = Cause(CauseKind.STOPPED, job, stops[namespace, job].at, namespace=namespace)
        causes[key] = cause._replace(through=upstream[key][:2])
    return causes


def _is_failing(group: Group, now: float) -> bool:
    """A task that a template has restarted once does not count."""
    if group.status.state in {GroupState.STARTING, GroupState.SERVING} or not group.spec.Count:
        return False
    timeline = group.timeline
    return bool(timeline.broken_services) or not any(
        has_come_up(allocation, now) for allocation in timeline.allocations
    )


def _providers(
    failing: Mapping[GroupKey, Group], stops: Mapping[JobKey, JobStop], needed: set[Offer]
) -> dict[Offer, _Provider]:
    """Return for each *needed* offer the provider that was the last to break or to be stopped."""
    found = [(_Provider(stop.at, (*job, "")), offer) for job, stop in stops.items() for offer in stop.offers & needed]
    for key, group in failing.items():
        is_noticed_late = group.timeline.broken_services or lost_clients(group.timeline)
        provider = _Provider(group.status.since, key, UNDATED_SECONDS if is_noticed_late else SKEW_SECONDS)
        found += ((provider, offer) for offer in offers_of(key[:2], group.spec, group.registered) if offer in needed)
    return {offer: provider for provider, offer in sorted(found)}


def _without_served(
    providers: Mapping[Offer, _Provider], jobs: Mapping[JobKey, JobState], failing: Mapping[GroupKey, Group]
) -> dict[Offer, _Provider]:
    """Leave out what some group still serves."""
    left = dict(providers)
    groups = (((*job, name), group) for job, known in jobs.items() for name, group in known.groups.items())
    for key, group in groups if left else ():
        for offer in offers_of(key[:2], group.spec, group.registered):
            if offer not in left or not (group.spec.Count and group.timeline.counts.serving):
                continue
            if offer.provider == WHOLE_JOB:
                is_served = left[offer].key not in failing  # One failing group is enough.
            else:
                is_served = key not in failing or _has_other_fault(group, offer)
            if is_served:
                del left[offer]
    return left


def _has_other_fault(group: Group, offer: Offer) -> bool:
    """Return whether only other services of *group* are broken. A computed name may be that of *offer*."""
    broken = group.timeline.broken_services
    return bool(broken) and not any(name.lower() in {offer.name.lower(), CATALOG} or "${" in name for name in broken)


def _could_break(provider: _Provider, user: Group) -> bool:
    """Return whether *provider* stopped serving shortly before *user*, or at the same time."""
    return -provider.tolerance <= user.status.since - provider.at <= JOIN_SECONDS


def _fail_alike(provider: Group | None, user: Group) -> bool:
    """Return whether Nomad gives both groups the same message. Then neither has broken the other."""
    theirs = symptom_of(provider) if provider else None
    own = symptom_of(user)
    return theirs is not None and own is not None and theirs.key == own.key


def _roots(upstream: Mapping[GroupKey, GroupKey]) -> Iterator[tuple[GroupKey, GroupKey]]:
    """Yield each group with the end of its chain. Groups that need each other and broke together have no root."""
    roots: dict[GroupKey, GroupKey | None] = {}
    for start in upstream:
        path, key = set(), start
        while key in upstream and key not in roots and key not in path:
            path.add(key)
            key = upstream[key]
        roots |= dict.fromkeys(path, roots.get(key, None if key in path else key))
    yield from ((key, root) for key, root in roots.items() if root)
