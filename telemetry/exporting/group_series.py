"""The series of a task group that is changing or in trouble, and the words for what broke. Pure."""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from telemetry.catalogue import workload as series
from telemetry.exporting.groups import Group
from telemetry.exporting.job_bodies import NANOSECONDS
from telemetry.exporting.outages import State
from telemetry.exporting.owner import Owner
from telemetry.registry import Sampled

TOGETHER_JOBS = 10
"""More jobs than this that go down at about the same time are one notification for operators."""
TOGETHER_SECONDS = 30.0
LETTERS_MAX = 300
NAMES_MAX = 3
"""Sidecars and services of one group that get a series."""

GroupKey = tuple[str, str, str]
"""Namespace, job and group."""


@dataclass(frozen=True, slots=True)
class Page:
    """What is decided once about a page. See `outrider_job_paged_seconds` for *rank*."""

    due_at: float
    rank: float
    together: str


def pages_of(
    groups: Mapping[GroupKey, Group], pages: Mapping[GroupKey, Page], watched_at: float
) -> dict[GroupKey, Page]:
    """Return the page of each of *groups* that is down: the one it has in *pages*, or a new one.

    *watched_at* is when the exporter first saw the jobs.
    """
    outages = sorted(
        (group.verdict.due_at - group.down_after_seconds, key[:2])
        for key, group in groups.items()
        if group.verdict.state.is_paged or group.verdict.state is State.INTERRUPTED
    )
    starts = [start for start, _ in outages]
    found = {}
    for key, group in groups.items():
        due_at = group.verdict.due_at
        if not group.verdict.state.is_paged:
            continue
        if key in pages and pages[key].due_at == due_at:
            found[key] = pages[key]
            continue
        start = due_at - group.down_after_seconds
        jobs = set()
        for place in range(
            bisect_left(starts, start - TOGETHER_SECONDS), bisect_right(starts, start + TOGETHER_SECONDS)
        ):
            jobs.add(outages[place][1])
            if len(jobs) > TOGETHER_JOBS:
                break
        is_witnessed = due_at > watched_at and group.past.doubted_at is None
        found[key] = Page(
            due_at, due_at if is_witnessed else 1 / watched_at, "yes" if len(jobs) > TOGETHER_JOBS else ""
        )
    return found


def outage_samples(key: GroupKey, group: Group, owner: Owner, page: Page | None, now: float) -> Iterator[Sampled]:
    """Yield what opens the page about a group and keeps it open. *now* is the time of the scrape."""
    if page is not None:
        yield Sampled(series.DOWN, float(group.wanted), (*key, page.together, *owner.labels))
        yield Sampled(series.PAGED, page.rank, (*key, page.together, *owner.labels))
    elif group.verdict.state is State.INTERRUPTED:
        yield Sampled(series.DOWN, 0.0, (*key, "", *owner.labels))
    if page is not None or group.is_in_doubt(now):
        yield Sampled(series.OUTAGE_SEEN, now, (*key, *owner.labels))


def group_samples(key: GroupKey, group: Group, owner: Owner, now: float) -> Iterator[Sampled]:
    """Yield all else about a group, as it was at *now*."""
    change = group.change(now)
    if change is not None:
        yield Sampled(series.CHANGE_DEADLINE, change.deadline, (*key, change.kind))
    if not owner.alerts:
        return
    owned, verdict = (*key, *owner.labels), group.verdict
    if group.wanted and not group.is_system and verdict.state is not State.SERVING and verdict.since:
        labels = (*key, verdict.state.value, cause_of(group), *owner.labels)
        yield Sampled(series.STATE_SECONDS, max(0.0, now - verdict.since), labels)
    if missing := group.missing(now):
        labels = (*key, group.kind, "client" if group.lost_client else "", *owner.labels)
        yield Sampled(series.MISSING, float(missing), labels)
    if group.queued and group.unplaced:
        yield Sampled(series.UNPLACED, float(group.queued), (*key, group.unplaced[:LETTERS_MAX], *owner.labels))
    if unknown := group.unknown:
        yield Sampled(series.UNKNOWN, float(unknown), owned)
    sidecars = Counter(task for each in group.members.values() if each.serves for task in each.dead_sidecars)
    for task, count in sorted(sidecars.items())[:NAMES_MAX]:
        yield Sampled(series.SIDECARS_DOWN, float(count), (*key, task, *owner.labels))
    for service, count in sorted(group.checks.failing(group.members).items())[:NAMES_MAX]:
        # A system job has no page, so this is all that tells of its checks.
        if service not in group.checks.passed or group.is_system:
            yield Sampled(series.SERVICE_FAILING, float(count), (*key, service, *owner.labels))
    if streak := group.worst_streak():
        yield Sampled(
            series.FAILURES, float(streak.failed), (*key, streak.last.task, streak.last.reason, *owner.labels)
        )
    if group.ooms:
        yield Sampled(series.OOM_KILLS, float(len(group.ooms)), owned)
    if group.at_maximum_since is not None:
        yield Sampled(series.AT_MAXIMUM_SECONDS, max(0.0, now - group.at_maximum_since), owned)
    if waiting := group.pending_seconds(now):
        yield Sampled(series.PENDING_SECONDS, waiting, owned)


def cause_of(group: Group) -> str:
    """Return in a sentence or two what broke, and what keeps the group from serving now."""
    sentences = [_what_ended(group)]
    failing = sorted(group.checks.failing(group.members).keys() & group.checks.passed)
    waiting = sorted(each.waiting for each in group.members.values() if each.is_wanted and each.waiting)
    if failing:
        sentences.append(f"The checks of service {', '.join(failing[:NAMES_MAX])} pass on no allocation.")
    elif group.queued and group.unplaced:
        sentences.append(f"Nomad cannot place it: {group.unplaced}.")
    elif group.unknown:
        sentences.append("Its client is disconnected.")
    elif waiting and not group.running:
        sentences.append(waiting[0])
    elif group.running and group.verdict.state is not State.STARTING:
        sentences.append("It runs again, but not yet for 30 s.")
    return " ".join(filter(None, sentences))[:LETTERS_MAX] or "No allocation runs."


def _what_ended(group: Group) -> str:
    """Return the last thing that ended a task or an allocation in this outage."""
    ends = []
    for member in group.counted():
        # A dead sidecar is a cause only where it took the allocation with it.
        is_fatal = member.client_status == "failed"
        ends += [
            (failure.at / NANOSECONDS, f"Task {failure.task} failed: {failure.reason}.")
            for failure in member.failures
            if is_fatal or failure.task not in member.dead_sidecars
        ]
        if member.client_status == "lost":
            ends.append((member.since, "Its client was lost."))
        elif is_fatal and not member.failures:
            ends.append((member.since, "Its allocation failed."))
        elif member.desired == "evict":
            ends.append((member.since, "A job with a higher priority took its place."))
        elif member.was_stopped_at(group.verdict.since):
            why = "for a drain or on request" if member.is_migrated else "for an update"
            ends.append((group.verdict.since, f"Nomad stopped it {why}."))
    return max((end for end in ends if end[0] >= group.verdict.since), default=(0.0, ""))[1]
