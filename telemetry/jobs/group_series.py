"""The series of a changing or unhealthy task group, and the text that explains the cause. Pure."""

from collections.abc import Iterator

from telemetry.catalogue import workload as series
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.outages import GroupState
from telemetry.jobs.owner import Owner
from telemetry.judging.causes import Cause, CauseKind
from telemetry.metrics.registry import Sampled
from telemetry.nomad.diagnosis import CLIENT_LOST, NO_SECRET, WAITS_FOR_SECRET
from telemetry.nomad.job_bodies import NANOSECONDS

LETTERS_MAX = 300
NAMES_MAX = 3
"""Maximum sidecars, and maximum services, per group that get a series."""


def group_samples(key: GroupKey, group: Group, owner: Owner, now: float) -> Iterator[Sampled]:
    """Yield a group's series at *now*, except the series for NomadJobDown."""
    change = group.change(now)
    if change is not None:
        yield Sampled(series.CHANGE_DEADLINE, change.deadline, (*key, change.kind))
    if not owner.alerts:
        return
    owned, verdict = (*key, *owner.labels), group.verdict
    if group.asked and verdict.state is not GroupState.SERVING and verdict.since:
        labels = (*key, verdict.state.value, cause_of(group), *owner.labels)
        yield Sampled(series.STATE_SECONDS, max(0.0, now - verdict.since), labels)
    if missing := group.missing(now):
        labels = (*key, group.kind, "client" if group.lost_client else "", *owner.labels)
        yield Sampled(series.MISSING, float(missing), labels)
    if blocked := group.blocked:
        yield Sampled(series.UNPLACED, float(blocked[0]), (*key, blocked[1][:LETTERS_MAX], *owner.labels))
    if unknown := group.unknown:
        yield Sampled(series.UNKNOWN, float(unknown), owned)
    if group.at_maximum_since is not None:
        yield Sampled(series.AT_MAXIMUM_SECONDS, max(0.0, now - group.at_maximum_since), owned)
    if waiting := group.pending_seconds(now):
        yield Sampled(series.PENDING_SECONDS, waiting, owned)
    yield from _task_samples(key, group, owner)


def _task_samples(key: GroupKey, group: Group, owner: Owner) -> Iterator[Sampled]:
    if unusable := group.unusable:
        yield Sampled(series.UNUSABLE, float(len(unusable)), (*key, min(unusable.values()), *owner.labels))
    if loop := group.loop:
        labels = (*key, loop.task, templates_of(group, loop.task), *owner.labels)
        yield Sampled(series.TEMPLATE_LOOP_SECONDS, loop.last_at - loop.first_at, labels)
    for task, count in sorted(group.dead_sidecars.items())[:NAMES_MAX]:
        yield Sampled(series.SIDECARS_DOWN, float(count), (*key, task, *owner.labels))
    for service, count in sorted(group.never_passed.items())[:NAMES_MAX]:
        yield Sampled(series.SERVICE_FAILING, float(count), (*key, service[:LETTERS_MAX], *owner.labels))
    if streak := group.worst_streak():
        yield Sampled(
            series.FAILURES, float(streak.failed), (*key, streak.last.task, streak.last.reason, *owner.labels)
        )
    if group.ooms:
        yield Sampled(series.OOM_KILLS, float(len(group.ooms)), (*key, *owner.labels))


def templates_of(group: Group, task: str) -> str:
    """Return the templates that can restart *task*. Nomad does not say which one did."""
    templates = (one for each in group.spec.Tasks or () if each.Name == task for one in each.Templates or ())
    return " or ".join(each.DestPath for each in templates if each.ChangeMode == "restart")[:LETTERS_MAX]


def lacks_secrets(group: Group) -> bool:
    """Return whether a task is waiting for Vault, or the group is short of allocations after a Vault failure."""
    if any(each.is_wanted and WAITS_FOR_SECRET in each.waiting for each in group.members.values()):
        return True
    return group.running < group.asked and any(each.last.reason == NO_SECRET for each in group.streaks.values())


def cause_of(group: Group, origin: Cause | None = None) -> str:
    """Return in a sentence or two what broke, and what keeps the group from serving now."""
    sentences = [_last_end(group)]
    failing = sorted(group.checks.failing(group.members).keys() & group.checks.passed)
    if group.is_stopped_by_revert:
        sentences.append("The job is stopped, because Nomad reverted it to a stopped version.")
    elif failing and group.checks.are_absent(group.members):
        sentences.append(f"Consul has no instance of service {', '.join(failing[:NAMES_MAX])}.")
    elif failing:
        sentences.append(f"The checks of service {', '.join(failing[:NAMES_MAX])} fail on every allocation.")
    elif blocked := group.blocked:
        sentences.append(f"Nomad cannot place the group: {blocked[1]}.")
    elif group.unknown:
        sentences.append("Its client is disconnected.")
    elif not group.serving and (wait := wait_of(group)):
        sentences.append(wait)
    elif group.serving and group.verdict.state is not GroupState.STARTING:
        sentences.append("The group has been running again for less than 30 s.")
    if not group.unknown:
        sentences += sorted({each.barrier.value for each in group.members.values() if each.barrier and each.runs})
    if sentences[0] == CLIENT_LOST and origin and origin.kind is CauseKind.CLIENTS and not origin.through:
        return " ".join(sentences[1:])[:LETTERS_MAX]  # The sentence about the origin names the lost client.
    return " ".join(filter(None, sentences))[:LETTERS_MAX] or "No allocation runs."


def wait_of(group: Group) -> str:
    """Return what an allocation that does not start waits for, and on which client; "" if none waits."""
    members = group.members.values()
    stopping = {
        each.standing.slot: each for each in members if each.desired != "run" and each.client_status == "running"
    }
    waits = []
    for each in (each for each in members if each.is_wanted and each.standing.status == "pending"):
        old = None if each.standing.has_started else stopping.get(each.standing.slot)
        text = "The new allocation waits for the old one to stop." if old else each.waiting
        if text or not (each.standing.has_started or each.failures):
            text, client = text or "The allocation has not been set up.", (old or each).client
            waits.append(f"{text[:-1]} on client {client:.80}." if client else text)
    return min(waits, default="")


def _last_end(group: Group) -> str:
    """Return the last thing that ended a task or an allocation in this outage."""
    ends = []
    for member in group.counted():
        # A dead sidecar is a cause only if it failed the allocation.
        is_fatal = member.client_status == "failed"
        causes = [each for each in member.failures if is_fatal or each.task not in member.dead_sidecars]
        if causes:
            # The main tasks end a moment after the sidecar that failed their allocation.
            at = max(causes[-1].at / NANOSECONDS, member.spans[-1].end if is_fatal and member.spans else 0.0)
            ends.append((at, f"Task {causes[-1].task} failed: {causes[-1].reason}."))
        ends += member.restarts
        if member.ended_by:
            ends.append((member.since, member.ended_by))
        elif member.was_stopped_at(group.verdict.since):
            why = "for a drain or on request" if member.is_migrated else "for an update"
            ends.append((group.verdict.since, f"Nomad stopped it {why}."))
    return max((end for end in ends if end[0] >= group.verdict.since), default=(0.0, ""))[1]
