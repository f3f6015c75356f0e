"""The series of a changing or unhealthy task group. Pure."""

from collections.abc import Iterator

from telemetry.catalogue import workload as series
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.owner import Owner
from telemetry.jobs.policies import shortfall
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.wording import LETTERS_MAX, NAMES_MAX, outage_text, templates_of
from telemetry.metrics.registry import Sampled

_TROUBLES = {
    GroupState.UNKNOWN: series.Trouble.UNKNOWN,
    GroupState.RECOVERING: series.Trouble.RECOVERING,
    GroupState.DOWN: series.Trouble.DOWN,
}


def trouble_of(group: Group) -> series.Trouble | None:
    """Return the trouble of a group, or None if it serves or need not serve."""
    if not _fails_to_serve(group):
        return None
    return _TROUBLES.get(group.status.state, series.Trouble.NOT_SERVING)


def _fails_to_serve(group: Group) -> bool:
    status = group.status
    return bool(group.timeline.counts.asked and status.state is not GroupState.SERVING and status.since)


def group_samples(key: GroupKey, group: Group, owner: Owner, now: float) -> Iterator[Sampled]:
    """Yield a group's series at *now*, except the series for NomadJobDown."""
    change = shortfall.change_of(group.timeline, group.failures, now)
    if change is not None:
        yield Sampled(series.CHANGE_DEADLINE, change.deadline, (*key, change.kind))
    if owner.alerts:
        for metric, value, labels in (*_of_allocations(group, now), *_of_tasks(group)):
            yield Sampled(metric, float(value), (*key, *labels, *owner.labels))


def _of_allocations(group: Group, now: float) -> Iterator[Sampled]:
    timeline = group.timeline
    status = group.status
    if _fails_to_serve(group):
        seconds = max(0.0, now - status.since)
        yield Sampled(series.STATE_SECONDS, seconds, (status.state.value, outage_text(timeline, status)))
    if missing := shortfall.missing(timeline, group.failures, now):
        cause = "client" if shortfall.lost_clients(timeline) else ""
        yield Sampled(series.MISSING, missing, (timeline.kind, cause))
    if blocked := timeline.blocked:
        yield Sampled(series.UNPLACED, blocked.allocations, (blocked.reason[:LETTERS_MAX],))
    if timeline.counts.disconnected:
        yield Sampled(series.UNKNOWN, timeline.counts.disconnected)
    if timeline.at_maximum_since is not None:
        yield Sampled(series.AT_MAXIMUM_SECONDS, max(0.0, now - timeline.at_maximum_since))
    if seconds := shortfall.pending_seconds(timeline, group.failures, now):
        yield Sampled(series.PENDING_SECONDS, seconds)


def _of_tasks(group: Group) -> Iterator[Sampled]:
    timeline = group.timeline
    failures = group.failures
    if timeline.unusable:
        yield Sampled(series.UNUSABLE, len(timeline.unusable), (min(timeline.unusable.values()),))
    if (loop := failures.loop) and loop.is_by_template:
        labels = (loop.task, templates_of(timeline.spec, loop.task))
        yield Sampled(series.TEMPLATE_LOOP_SECONDS, loop.seconds, labels)
    for task, count in sorted(shortfall.dead_sidecars(timeline).items())[:NAMES_MAX]:
        yield Sampled(series.SIDECARS_DOWN, count, (task,))
    for service, count in sorted(timeline.services.never_passed.items())[:NAMES_MAX]:
        yield Sampled(series.SERVICE_FAILING, count, (service[:LETTERS_MAX],))
    if streak := failures.worst_streak:
        yield Sampled(series.FAILURES, streak.failed, (streak.last.task, streak.last.reason))
    if failures.oom_kills:
        yield Sampled(series.OOM_KILLS, len(failures.oom_kills))
