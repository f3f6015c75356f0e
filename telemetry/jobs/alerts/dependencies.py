"""Follows what the job files say that a group needs, to the group that broke first. Pure."""

from collections.abc import Iterable, Iterator, Mapping

from telemetry.jobs.alerts.origins import origin_of
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.policies.durations import SKEW_SECONDS, UNDATED_SECONDS
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.policies.shortfall import lost_clients
from telemetry.jobs.policies.steadiness import has_come_up
from telemetry.jobs.timeline.model import CATALOG
from telemetry.judging.causes import Cause, CauseKind, Signs
from telemetry.judging.incidents import JOIN_SECONDS

_Service = tuple[str, str]
"""The namespace and the name. Consul's services have no namespace."""


def upstream_causes(
    jobs: Mapping[JobKey, Known], troubled: Iterable[JobKey], signs: Signs, now: float
) -> dict[GroupKey, Cause]:
    """Return the cause for each group that fails because of another job, and for each group at the root of that."""
    failing = {
        (*key, name): group for key in troubled for name, group in jobs[key].groups.items() if _is_failing(group, now)
    }
    needs = {key: [_service(key[0], *each) for each in group.spec.upstreams] for key, group in failing.items()}
    providers = _providers(jobs, failing, {service for each in needs.values() for service in each})
    if not providers:
        return {}
    own_causes = {key: origin_of(key[:2], group, signs) for key, group in failing.items()}
    upstream = {}
    for key in failing:
        needed = [providers[service] for service in needs[key] if service in providers]
        if own_causes[key] is None and (provider := _first_to_break(key, needed, failing)):
            upstream[key] = provider
    causes = {}
    for key, root in _roots(upstream):
        namespace, job, _ = root
        causes[root] = own_causes[root] or Cause(CauseKind.JOB, job, failing[root].verdict.since, namespace=namespace)
        causes[key] = causes[root]._replace(through=upstream[key][:2])
    return causes


def _first_to_break(user: GroupKey, needed: Iterable[GroupKey], failing: Mapping[GroupKey, Group]) -> GroupKey | None:
    """Return the *needed* group of another job that can have broken *user*, and that broke first."""
    of_other_jobs = (provider for provider in needed if provider[:2] != user[:2])
    suspects = [provider for provider in of_other_jobs if _could_break(failing[provider], failing[user])]
    return min(suspects, key=lambda provider: (failing[provider].verdict.since, provider), default=None)


def _is_failing(group: Group, now: float) -> bool:
    """A task that a template has restarted once does not count."""
    if group.verdict.state in {GroupState.STARTING, GroupState.SERVING} or not group.spec.Count:
        return False
    timeline = group.timeline
    return bool(timeline.broken_services) or not any(
        has_come_up(allocation, now) for allocation in timeline.allocations
    )


def _service(namespace: str, provider: str, name: str) -> _Service:
    return namespace if provider == "nomad" else "", name


def _offers(key: GroupKey, group: Group) -> Iterator[_Service]:
    for each in group.spec.main_services:
        name = each.Name.replace("${NOMAD_JOB_NAME}", key[1]).replace("${NOMAD_JOB_ID}", key[1])
        yield _service(key[0], each.provider, name.replace("${NOMAD_GROUP_NAME}", key[2]))


def _providers(
    jobs: Mapping[JobKey, Known], failing: Mapping[GroupKey, Group], needed: set[_Service]
) -> dict[_Service, GroupKey]:
    """Return the *needed* services that no group serves, each with the group that was the last to break."""
    found: dict[_Service, GroupKey] = {}
    for key, group in sorted(failing.items(), key=lambda each: each[1].verdict.since) if needed else ():
        found |= {each: key for each in _offers(key, group) if each in needed}
    groups = (((*job, name), group) for job, known in jobs.items() for name, group in known.groups.items())
    for key, group in groups if found else ():
        for service in (each for each in _offers(key, group) if each in found and group.timeline.counts.serving):
            broken = group.timeline.broken_services
            if key not in failing or (broken and broken.isdisjoint((service[1], CATALOG))):
                del found[service]
    return found


def _could_break(provider: Group, user: Group) -> bool:
    """Return whether *provider* stopped serving shortly before *user*, or at the same time."""
    is_noticed_late = provider.timeline.broken_services or lost_clients(provider.timeline)
    tolerance = UNDATED_SECONDS if is_noticed_late else SKEW_SECONDS
    return -tolerance <= user.verdict.since - provider.verdict.since <= JOIN_SECONDS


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
