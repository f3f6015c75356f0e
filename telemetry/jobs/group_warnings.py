"""When each warning about a task group or a deployment is bad, and when it is good again. Pure."""

from collections.abc import Iterable

from telemetry.jobs.cases import GroupCase, JobCase, Rule, groups_of
from telemetry.jobs.group_series import templates_of, wait_of
from telemetry.jobs.groups import CATALOG, OOM_SECONDS, UNREGISTERED
from telemetry.jobs.members import Member
from telemetry.jobs.streaks import WELL_SECONDS
from telemetry.judging import alerts
from telemetry.judging.records import NAMES_MAX, Basis, Ending, Finding, Record, duration
from telemetry.nomad.job_bodies import NANOSECONDS

TEMPLATE_LOOP_SECONDS = 300.0
"""How long templates may keep restarting a task before the alert fires.

A few restarts are normal during the deployment of a service that a template reads.
"""
_CHECKS = "/checks"
_STUCK = {"paused": "It is paused.", "promotion": "The canaries are healthy and are waiting to be promoted."}


def over(seconds: float) -> str:
    """Return a duration in words that are still true when the notification is repeated."""
    return f"more than {duration(seconds)}"


def _is_whole(case: GroupCase, _: Record | None = None) -> bool:
    return case.group.serving >= case.group.asked


def _slots_of(members: Iterable[Member], record: Record | None) -> Basis:
    """Return every slot that has had the fault. More than `NAMES_MAX` names mean that the list is incomplete."""
    slots = {each.standing.slot for each in members}.union(record.basis.names if record else ())
    return Basis(tuple(sorted(slots)[: NAMES_MAX + 1]))


def _slots_serve(case: GroupCase, record: Record) -> bool:
    slots = set(record.basis.names)
    serving = {each.standing.slot for each in case.group.members.values() if each.serves}
    waiting = {each.standing.slot for each in case.group.unstarted()}
    return 0 < len(slots) <= NAMES_MAX and slots <= serving - waiting


def _sidecar_down(case: GroupCase, record: Record | None) -> Finding | None:
    if not (dead := case.group.dead_sidecars):
        return None
    task, streak, limits = min(dead), case.group.worst_streak(), case.moment.limits
    is_looping = streak is not None and streak.failed >= limits.number(alerts.SIDECAR_DOWN, "failures")
    text = f"Sidecar {task} is not running. Allocations affected: {dead[task]}."
    is_reported = is_looping and limits.is_enabled(alerts.CRASH_LOOPING)
    basis = _slots_of((each for each in case.group.members.values() if each.runs and each.dead_sidecars), record)
    return case.found(text, case.failure, argument=task, basis=basis, may_open=not is_reported)


def _service_failing(case: GroupCase, _: Record | None) -> Finding | None:
    if not (services := sorted(case.group.never_passed)[:NAMES_MAX]):
        return None
    text = f"The health checks for service {services[0]:.300} are failing on every allocation."
    return case.found(text, argument=case.failed_task, basis=Basis(tuple(services)))


def _service_passes(case: GroupCase, record: Record) -> bool:
    group = case.group
    return group.serving > 0 and group.proves(record.basis.names or [each.Name for each in group.checks.services])


def _unknown(case: GroupCase, _: Record | None) -> Finding | None:
    if not (names := sorted(name for name, each in case.group.members.items() if each.is_unknown)):
        return None
    return case.found(f"Allocations on disconnected clients: {len(names)}.", basis=Basis(tuple(names[:NAMES_MAX])))


def _is_reconnected(case: GroupCase, record: Record) -> bool:
    members, names = case.group.members, record.basis.names
    return bool(names) and all(name in members and members[name].is_heard for name in names)


def _crash_looping(case: GroupCase, record: Record | None) -> Finding | None:
    group, least = case.group, case.moment.limits.number(alerts.CRASH_LOOPING, "failures")
    if slots := sorted(slot for slot, each in group.streaks.items() if each.failed >= least):
        text = f"An allocation failed at least {max(each.failed for each in group.streaks.values())} times in a row."
        basis = Basis(tuple(slots[:NAMES_MAX]), at=max(group.streaks[slot].last.at for slot in slots) / NANOSECONDS)
        return case.found(text, case.failure, case.reverted, argument=case.failed_task, basis=basis)
    if (loop := group.loop) and (record or loop.last_at - loop.first_at >= TEMPLATE_LOOP_SECONDS):
        text = f"Template {templates_of(group, loop.task)} keeps restarting task {loop.task}."
        return case.found(text, argument=loop.task)
    return None


def _runs_steadily(case: GroupCase, record: Record) -> bool:
    """Return whether the slots that kept failing have recovered. Nomad may have forgotten their failures."""
    group, slots = case.group, record.basis.names
    if group.streaks.keys() & (slots or group.streaks):
        return False
    if group.verdict.recovered_at > record.basis.at and _is_whole(case):
        return True  # The page has ended, and has reported these failures.
    wanted = [each for each in group.members.values() if each.is_wanted and each.standing.slot in slots]
    is_steady = all(each.serves and case.moment.now - each.standing.started_at >= WELL_SECONDS for each in wanted)
    has_all = {each.standing.slot for each in wanted} == set(slots) and bool(slots)
    return is_steady and (has_all or _is_whole(case))


def _is_memory_fixed(case: GroupCase, killed_at: float) -> bool:
    return killed_at < case.job.submitted / NANOSECONDS and case.group.is_renewed(case.moment.now)


def _out_of_memory(case: GroupCase, record: Record | None) -> Finding | None:
    kills = case.group.ooms
    if not kills or _is_memory_fixed(case, max(kills)) or not (record or max(kills) > case.group.reported_at):
        return None
    text = f"Tasks killed at their memory limit within an hour: {len(kills)}."
    return case.found(text, argument=case.failed_task, basis=Basis(at=max(kills)), shares=False)


def _has_enough_memory(case: GroupCase, record: Record) -> bool:
    killed_at = record.basis.at or record.opened_at
    return _is_memory_fixed(case, killed_at) or (case.moment.now - killed_at >= OOM_SECONDS and case.group.serving > 0)


def _not_starting(case: GroupCase, record: Record | None) -> Finding | None:
    seconds = case.group.pending_seconds(case.moment.now)
    if seconds <= case.moment.limits.number(alerts.NOT_STARTING, "patience"):
        return None
    text = f"An allocation was placed {over(seconds)} ago, but one of its main tasks has not started."
    secrets = "One of the job's tasks cannot get its secrets from Vault." * case.job.lacks_secrets
    basis = _slots_of(case.group.unstarted(), record)
    return case.found(text, wait_of(case.group), secrets, argument=case.failed_task, basis=basis)


def _has_started(case: GroupCase, _: Record) -> bool:
    return _is_whole(case) and not case.group.pending_seconds(case.moment.now)


def _missing(case: GroupCase) -> Finding | None:
    """During a deployment, only a failed placement counts. An alert about the clients or the scheduler comes first."""
    group, moment = case.group, case.moment
    count = group.missing(moment.now)
    if not count and case.job.unsettled and (blocked := group.blocked):
        count = blocked[0]
    if not count:
        return None
    reasons, lost_on = sorted(group.unusable.values()), group.lost_on
    is_with_clients = moment.reports_clients and bool(lost_on) and all(each in moment.signs.missing for each in lost_on)
    names = {CATALOG if each == UNREGISTERED else _CHECKS for each in reasons}
    return case.found(
        f"Missing {'or unusable ' * bool(reasons)}allocations: {count}.",
        *reasons[:1],
        case.unplaced,
        case.failure,
        argument=case.failed_task,
        basis=Basis(tuple(sorted({*names, *group.failed_on}))),
        may_open=moment.schedules and not (is_with_clients and not group.is_system),
    )


def _is_complete(case: GroupCase, record: Record) -> bool:
    group, names = case.group, record.basis.names
    is_read = group.proves({CATALOG} & {*names}) and (_CHECKS not in names or group.checks.are_read(group.members))
    return group.shortfall <= 0 and not group.blocked and is_read


def _at_maximum(case: GroupCase, _: Record | None) -> Finding | None:
    since = case.group.at_maximum_since
    if since is None or case.moment.now - since <= case.moment.limits.number(alerts.AT_MAXIMUM, "patience"):
        return None
    return case.found(f"The group has been at its maximum count for {over(case.moment.now - since)}.", shares=False)


def _deployment_failed(case: JobCase, record: Record | None) -> Finding | None:
    progress = case.job.unsettled
    if progress is None or progress.status != "failed":
        return None
    groups = groups_of(case)
    is_repaired = progress.reverted_to or all(each.group.is_renewed(case.moment.now) for each in groups)
    if is_repaired and record is None and all(progress.at <= each.group.reported_at for each in groups):
        return None
    facts = max((each.failure for each in groups), default=""), max((each.unplaced for each in groups), default="")
    basis = Basis(index=progress.deployment.JobSpecModifyIndex)
    return case.found("Nomad has marked the deployment as failed.", *facts, case.reverted, basis=basis)


def _is_deployed_again(case: JobCase, record: Record) -> bool | Ending:
    progress, index = case.job.progress, record.basis.index
    is_retried = progress is not None and progress.deployment.JobSpecModifyIndex >= index
    return Ending.REPLACED if case.job.modified != index or is_retried else False


def _deployment_stuck(case: JobCase, _: Record | None) -> Finding | None:
    progress = case.job.unsettled
    if progress is None or (status := progress.status) == "failed":
        return None
    seconds = case.moment.now - progress.at
    if seconds <= case.moment.limits.number(
        alerts.DEPLOYMENT_STUCK, "promotion" if status == "promotion" else "patience"
    ):
        return None
    unplaced = next(filter(None, (each.unplaced for each in groups_of(case))), "")
    return case.found(f"The deployment has made no progress for {over(seconds)}.", _STUCK.get(status, ""), unplaced)


def _has_progressed(case: JobCase, record: Record) -> bool | Ending:
    progress = case.job.progress
    if case.job.modified != record.basis.index and record.basis.index:
        return Ending.REPLACED
    if progress is None:  # Nomad collects only deployments that have ended.
        return all(group.shortfall <= 0 and not group.streaks for group in case.job.groups.values())
    return progress.status != "failed" and (case.job.is_deployed or progress.at > record.opened_at)


def _only(*, is_system: bool) -> Rule[GroupCase]:
    alert = alerts.SYSTEM_MISSING if is_system else alerts.ALLOCATIONS_MISSING
    return Rule(alert, lambda case, _: _missing(case) if case.group.is_system == is_system else None, _is_complete)


OF_GROUPS: tuple[Rule[GroupCase], ...] = (
    Rule(alerts.SIDECAR_DOWN, _sidecar_down, _is_whole, _slots_serve),
    Rule(alerts.SERVICE_FAILING, _service_failing, _service_passes),
    Rule(alerts.ALLOCATIONS_UNKNOWN, _unknown, _is_whole, _is_reconnected),
    Rule(alerts.CRASH_LOOPING, _crash_looping, _runs_steadily),
    Rule(alerts.OUT_OF_MEMORY, _out_of_memory, _has_enough_memory),
    Rule(alerts.NOT_STARTING, _not_starting, _has_started, _slots_serve),
    _only(is_system=False),
    _only(is_system=True),
    Rule(alerts.AT_MAXIMUM, _at_maximum, lambda case, _: case.group.at_maximum_since is None),
)
OF_DEPLOYMENTS: tuple[Rule[JobCase], ...] = (
    Rule(alerts.DEPLOYMENT_FAILED, _deployment_failed, _is_deployed_again),
    Rule(alerts.DEPLOYMENT_STUCK, _deployment_stuck, _has_progressed),
)
