"""When each warning about a task group is bad, and when it is good again. Pure."""

from collections.abc import Iterable
from dataclasses import replace

from telemetry.alerting import alerts
from telemetry.alerting.causes import Cause, CauseKind, JobKey
from telemetry.alerting.evidence import Variable
from telemetry.alerting.records import NAMES_MAX, AlertEvidence, AlertRecord
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import GroupCase, Moment, WarningEvaluator
from telemetry.jobs.policies import shortfall
from telemetry.jobs.policies.durations import OOM_SECONDS, WELL_SECONDS
from telemetry.jobs.policies.failures import Loop, unbroken_runs
from telemetry.jobs.statements import MORE_MEMORY, Sentence, Statement, check_statement, first_line, stated, unless_only
from telemetry.jobs.timeline.model import CATALOG, ObservedAllocation
from telemetry.jobs.wording import not_replaced, templates_of, wait_sentence
from telemetry.nomad.diagnosis import BY_VAULT
from telemetry.nomad.job_bodies import NANOSECONDS
from telemetry.nomad.task_errors import memory_limit_of
from telemetry.shared.durations import duration_in_words

_CHECKS = "/checks"
"""In the evidence of a record: the checks of every allocation must be read to end it."""


def over(seconds: float) -> str:
    """Return a duration in words that are still true when the notification is repeated."""
    return f"more than {duration_in_words(seconds)}"


def _is_whole(case: GroupCase, _: AlertRecord | None = None) -> bool:
    counts = case.timeline.counts
    return counts.serving >= counts.asked


def _slots_of(allocations: Iterable[ObservedAllocation], record: AlertRecord | None) -> AlertEvidence:
    """Return every slot that has had the fault. More than `NAMES_MAX` names mean that the list is incomplete."""
    slots = {allocation.slot for allocation in allocations}
    if record is not None:
        slots.update(record.evidence.names)
    return AlertEvidence(tuple(sorted(slots)[: NAMES_MAX + 1]))


def _slots_serve(case: GroupCase, record: AlertRecord) -> bool:
    slots = set(record.evidence.names)
    serving = {allocation.slot for allocation in case.timeline.serving}
    waiting = {allocation.slot for allocation in shortfall.unstarted(case.timeline, case.failures)}
    return 0 < len(slots) <= NAMES_MAX and slots <= serving - waiting


def _sidecar_down(case: GroupCase, record: AlertRecord | None) -> Finding | None:
    dead = shortfall.dead_sidecars(case.timeline)
    if not dead:
        return None
    thresholds = case.thresholds
    streak = case.failures.worst_streak
    is_looping = streak is not None and streak.failed >= thresholds.number(alerts.SIDECAR_DOWN, "failures")
    is_reported = is_looping and thresholds.is_enabled(alerts.CRASH_LOOPING)
    affected = (each for each in case.timeline.allocations if each.runs and each.tasks.dead_sidecars)
    task = min(dead)
    text = f"Sidecar {task} is not running. Allocations affected: {dead[task]}."
    return case.found(
        text,
        case.failure(),
        since=case.failing_since,
        argument=task,
        evidence=_slots_of(affected, record),
        may_open=not is_reported,
    )


def _service_failing(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    services = sorted(case.timeline.services.never_passed)[:NAMES_MAX]
    if not services:
        return None
    text = f"The health checks for service {services[0]:.300} are failing on every allocation."
    failing = check_statement(text, services, case.check_errors)._replace(step="")
    return case.found(failing, case.failure(), argument=case.failed_task, evidence=AlertEvidence(tuple(services)))


def _service_passes(case: GroupCase, record: AlertRecord) -> bool:
    timeline = case.timeline
    return timeline.counts.serving > 0 and timeline.proves(record.evidence.names or timeline.services.checked)


def _disconnected(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    if not case.timeline.counts.disconnected:
        return None
    names = sorted(allocation.id for allocation in case.timeline.allocations if allocation.is_disconnected)
    no_replacement = not_replaced(case.timeline)
    return case.found(
        stated(no_replacement),
        f"Allocations on disconnected clients: {len(names)}.",
        since=min(case.timeline.disconnected_at, case.moment.now),
        evidence=AlertEvidence(tuple(names[:NAMES_MAX])),
        # The message of the client's incident only lists the job, and would hide that it needs a person.
        shares=not no_replacement,
    )


def _is_reconnected(case: GroupCase, record: AlertRecord) -> bool:
    reported = {allocation.id for allocation in case.timeline.allocations if allocation.is_reported_by_client}
    return bool(record.evidence.names) and reported.issuperset(record.evidence.names)


def _crash_looping(case: GroupCase, record: AlertRecord | None) -> Finding | None:
    least = case.thresholds.number(alerts.CRASH_LOOPING, "failures")
    looping = {slot: streak for slot, streak in case.failures.streaks.items() if streak.failed >= least}
    if looping:
        most = max(streak.failed for streak in looping.values())
        last_at = max(streak.last.seconds for streak in looping.values())
        evidence = AlertEvidence(tuple(sorted(looping)[:NAMES_MAX]), at=last_at)
        text = f"An allocation failed at least {most} times in a row."
        return case.found(
            text, case.failure(), case.reverted, since=case.failing_since, argument=case.failed_task, evidence=evidence
        )
    loop = case.failures.lasting_loop or _many_restarts(case)
    if loop is not None and loop.last_at < case.group.status.recovered_at:
        loop = None  # The page has reported it.
    if record is not None and loop is None:
        # A new process sees only the last two restarts.
        loop = case.failures.loop or min(case.failures.slow_loops.values(), default=None)
    if record is not None and _is_of_new_exits(record):
        # Neither a new process nor the next version sees the change with which the exits began.
        is_going_on = loop is not None or any(each.is_of_exits for each in case.failures.repeated.values())
        return case.found(evidence=record.evidence) if is_going_on else None
    if loop is None:
        return None
    if loop.is_of_exits and loop in case.failures.slow_loops.values():
        return _new_exits(case, loop)
    return case.found(_restart_loop(case, loop), since=loop.first_at, argument=loop.task)


def _new_exits(case: GroupCase, loop: Loop) -> Finding:
    """The warning expires after a day, because the change may have been meant to limit the task's lifetime."""
    count = f"{loop.restarts} times in {duration_in_words(loop.seconds)}"
    statement = Statement(
        full=f"Task {loop.task} exited with code 0, {count}. It had never exited before its job or a template changed.",
        short=first_line(
            f"exited with code 0 since a change, {count}", task=unless_only(loop.task, case.timeline.spec)
        ),
        step="Check the last change of the job and of the data in its templates.",
    )
    evidence = AlertEvidence(at=loop.last_at, expires_at=loop.first_at + alerts.RETENTION_SECONDS)
    return case.found(statement, since=loop.first_at, argument=loop.task, evidence=evidence)


def _is_of_new_exits(record: AlertRecord) -> bool:
    """No other crash loop has a time to expire while its job is in Nomad."""
    return bool(record.evidence.expires_at) and not record.evidence.may_vanish


def _many_restarts(case: GroupCase) -> Loop | None:
    """Return a loop of any cause, if the operator has set a number of restarts that warns."""
    least = case.thresholds.number(alerts.CRASH_LOOPING, "restarts")
    return min((loop for loop in case.failures.repeated.values() if 0 < least <= loop.restarts), default=None)


def _restart_loop(case: GroupCase, loop: Loop) -> Statement:
    spec = case.timeline.spec
    count = f"{loop.restarts} times in {duration_in_words(loop.seconds)}"
    task = unless_only(loop.task, spec)
    if loop.is_by_template:
        templates = templates_of(spec, loop.task)
        return Statement(
            full=f"Template {templates} keeps restarting task {loop.task}.",
            short=first_line(f"restarted by template {templates}, {count}", task=task),
            step="Find the value that keeps changing in the template.",
        )
    return Statement(
        full=f"Task {loop.task} was {loop.reason}, {count}.",
        short=first_line(f"{loop.reason}, {count}", task=task),
        step="Check the token lifetimes of the task's Vault role." if loop.reason == BY_VAULT else "",
    )


def _runs_steadily(case: GroupCase, record: AlertRecord) -> bool:
    """Return whether the slots that kept failing have recovered. Nomad may have forgotten their failures."""
    slots = set(record.evidence.names)
    if _is_of_new_exits(record):
        wanted = case.timeline.wanted
        have_stayed = all(each.ran and case.moment.now - each.ran[-1].start >= WELL_SECONDS for each in wanted)
        return have_stayed and not case.failures.streaks and _is_whole(case)
    if not slots:
        return not case.failures.streaks and _is_whole(case)
    if not slots.isdisjoint(case.failures.streaks):
        return False
    if max(case.group.status.recovered_at, case.group.fixed_at) > record.evidence.at and _is_whole(case):
        return True  # A revert has fixed these failures, or the page that reported them has ended.
    wanted = [allocation for allocation in case.timeline.wanted if allocation.slot in slots]
    are_well = all(each.serves and _unbroken_seconds(each, case.moment.now) >= WELL_SECONDS for each in wanted)
    are_filled = {allocation.slot for allocation in wanted} == slots
    return are_well and (are_filled or _is_whole(case))


def _unbroken_seconds(allocation: ObservedAllocation, now: float) -> float:
    runs = unbroken_runs(allocation)
    return now - runs[-1].start if runs else 0.0


def _is_memory_fixed(case: GroupCase, killed_at: float) -> bool:
    return killed_at < case.job.submitted / NANOSECONDS and shortfall.is_renewed(case.timeline, case.moment.now)


def _out_of_memory(case: GroupCase, record: AlertRecord | None) -> Finding | None:
    kills = case.failures.oom_kills
    if not kills or _is_memory_fixed(case, max(kills)):
        return None
    if record is None and max(kills) <= case.group.reported_at:
        return None
    text = f"Tasks killed at their memory limit within an hour: {len(kills)}."
    evidence = AlertEvidence(at=max(kills))
    return case.found(
        text, _last_kill(case), since=min(kills), argument=case.failed_task, evidence=evidence, shares=False
    )


def _last_kill(case: GroupCase) -> Sentence:
    timeline = case.timeline
    kills = [
        (failure, each.version)
        for each in timeline.allocations
        for failure in each.faults.failures
        if failure.is_out_of_memory
    ]
    if not kills:
        return ""
    kill, number = max(kills)
    version = timeline.version_numbered(number)
    limit = memory_limit_of(version.spec.task(kill.task) if version else None)
    text = f"killed at its memory limit of {limit}" if limit else "killed at its memory limit"
    short = first_line(text, task=unless_only(kill.task, timeline.spec))
    return Statement(f"Task {kill.task} was {text}.", short, MORE_MEMORY)


def _has_enough_memory(case: GroupCase, record: AlertRecord) -> bool:
    killed_at = record.evidence.at or record.opened_at
    has_outlasted = case.moment.now - killed_at >= OOM_SECONDS and case.timeline.counts.serving > 0
    return has_outlasted or _is_memory_fixed(case, killed_at)


def _not_starting(case: GroupCase, record: AlertRecord | None) -> Finding | None:
    seconds = case.pending_seconds
    if seconds <= case.thresholds.number(alerts.NOT_STARTING, "patience"):
        return None
    sentences: list[Sentence] = [
        f"An allocation was placed {over(seconds)} ago, but one of its main tasks has not started.",
        case.unreadable_variable(),
        wait_sentence(case.timeline),
    ]
    if case.job.lacks_secrets:
        sentences.append("One of the job's tasks cannot get its secrets from Vault.")
    evidence = _slots_of(shortfall.unstarted(case.timeline, case.failures), record)
    return case.found(*sentences, since=case.moment.now - seconds, argument=case.failed_task, evidence=evidence)


def _has_started(case: GroupCase, _: AlertRecord) -> bool:
    return _is_whole(case) and not case.pending_seconds


def _service_job_missing(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    return None if case.timeline.is_system else _missing(case)


def _system_job_missing(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    return _missing(case) if case.timeline.is_system else None


def _missing(case: GroupCase) -> Finding | None:
    """During a deployment, only a failed placement counts. An alert about the clients or the scheduler comes first."""
    timeline = case.timeline
    count = shortfall.missing(timeline, case.failures, case.moment.now)
    if not count and case.job.unsettled and timeline.blocked:
        count = timeline.blocked.allocations
    if not count:
        return None
    sentences: list[Sentence] = [f"Missing allocations: {count}."]
    if timeline.unusable:
        reason = min(timeline.unusable.values())
        sentences = [f"Missing or unusable allocations: {count}.", stated(reason)]
    names = set(timeline.placement.failed_on)
    for allocation in timeline.unusable:
        names.add(CATALOG if allocation in timeline.unregistered else _CHECKS)
    return case.found(
        *sentences,
        case.unplaced(),
        case.room,
        case.failure(),
        since=case.failing_since,
        argument=case.failed_task,
        evidence=AlertEvidence(tuple(sorted(names))),
        may_open=case.moment.schedules and not _is_reported_with_clients(case),
    )


def _is_reported_with_clients(case: GroupCase) -> bool:
    if case.timeline.is_system or not case.moment.reports_clients:
        return False
    lost = shortfall.lost_clients(case.timeline)
    return bool(lost) and all(client in case.moment.evidence.missing for client in lost)


def _is_complete(case: GroupCase, record: AlertRecord) -> bool:
    timeline = case.timeline
    services = timeline.services
    if CATALOG in record.evidence.names and not timeline.is_in_catalog:
        return False
    if _CHECKS in record.evidence.names and services.is_watched and len(services.results) < timeline.counts.serving:
        return False
    return timeline.counts.shortfall <= 0 and not timeline.blocked


def _at_maximum(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    since = case.timeline.at_maximum_since
    if since is None or case.moment.now - since <= case.thresholds.number(alerts.AT_MAXIMUM, "patience"):
        return None
    return case.found(
        f"The group has been at its maximum count for {over(case.moment.now - since)}.", since=since, shares=False
    )


def _is_below_maximum(case: GroupCase, _: AlertRecord) -> bool:
    return case.timeline.at_maximum_since is None


def _variables_of(case: GroupCase) -> list[Variable]:
    return [Variable(case.key[0], path) for path in case.group.spec.required_variables(case.key[0])]


def _cannot_restart(case: GroupCase, _: AlertRecord | None) -> Finding | None:
    """Other alerts report a group that is already trying to start."""
    missing = [each for each in _variables_of(case) if each in case.moment.evidence.required_variables.missing]
    if not missing:
        return None
    namespace, path = min(missing)
    block = case.group.spec.required_variables(namespace)[path]
    statement = Statement(
        full=f"A {block} needs the variable {path}, which does not exist.",
        short=f"Variable {path} does not exist, and a {block} needs it.",
        step="Restore the variable before a task restarts.",
    )
    is_running = case.job.is_deployed and case.timeline.counts.serving > 0 and not case.timeline.counts.pending
    finding = case.found(statement, shares=False, may_open=is_running)
    return replace(finding, cause=Cause(CauseKind.NO_VARIABLE, path, namespace=namespace))


def _lacking_variables(_: object, moment: Moment) -> Iterable[JobKey]:
    return moment.evidence.required_variables.jobs


def _has_its_variables(case: GroupCase, _: AlertRecord) -> bool:
    return all(each in case.moment.evidence.required_variables.existing for each in _variables_of(case))


OF_GROUPS: tuple[WarningEvaluator[GroupCase], ...] = (
    WarningEvaluator(alerts.SIDECAR_DOWN, _sidecar_down, _is_whole, _slots_serve),
    WarningEvaluator(alerts.SERVICE_FAILING, _service_failing, _service_passes),
    WarningEvaluator(alerts.ALLOCATIONS_UNKNOWN, _disconnected, _is_whole, _is_reconnected),
    WarningEvaluator(alerts.CRASH_LOOPING, _crash_looping, _runs_steadily),
    WarningEvaluator(alerts.OUT_OF_MEMORY, _out_of_memory, _has_enough_memory),
    WarningEvaluator(alerts.NOT_STARTING, _not_starting, _has_started, _slots_serve),
    WarningEvaluator(alerts.ALLOCATIONS_MISSING, _service_job_missing, _is_complete),
    WarningEvaluator(alerts.SYSTEM_MISSING, _system_job_missing, _is_complete),
    WarningEvaluator(alerts.CANNOT_RESTART, _cannot_restart, _has_its_variables, jobs=_lacking_variables),
    WarningEvaluator(alerts.AT_MAXIMUM, _at_maximum, _is_below_maximum),
)
