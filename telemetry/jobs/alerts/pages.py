"""Turns group statuses into NomadJobDown records and their series. Pure."""

import math
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

import msgspec

from telemetry.alerting.alerts import ALLOCATIONS_MISSING, JOB_DOWN
from telemetry.alerting.causes import Cause
from telemetry.alerting.records import NAMES_MAX, AlertEvidence, AlertRecord, Ending, Subject
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.shared_causes import Candidate
from telemetry.alerting.store import AlertStore
from telemetry.catalogue import workload as series
from telemetry.jobs.alerts.budget_warnings import note_for_end
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment, groups_of
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.alerts.warnings import note_reported
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.policies.durations import ENDED_SECONDS, WELL_SECONDS
from telemetry.jobs.policies.page import GroupState, may_open_page, with_recovery, without_page
from telemetry.jobs.policies.recovery import recovered_from
from telemetry.jobs.policies.restarts import is_only_restarting
from telemetry.jobs.statements import stated
from telemetry.jobs.timeline.model import CATALOG, Timeline
from telemetry.jobs.too_few import too_few
from telemetry.jobs.wording import missed_deadline, not_replaced, outage_sentences
from telemetry.metrics.registry import Sampled

_WARNING = "warning"


def follow_pages(register: Register, moment: Moment, alert_store: AlertStore) -> Iterator[JobKey]:
    """Make each group with an open page aware of that page, and yield the jobs that must be evaluated for it.

    A group also learns of a recovery that only a peer has seen, so that the failures before it open no warning.
    """
    open_pages = alert_store.open(JOB_DOWN)
    for record in alert_store.ended(JOB_DOWN, moment.now - 2 * WELL_SECONDS):
        case = register.case_or_ending(record, moment)
        if isinstance(case, GroupCase) and record.ending is Ending.RECOVERED:
            group = case.group
            if group.status.state.is_paged and record.subject not in open_pages:
                group.status = without_page(group.status, group.situation(moment.now), record.ended_at)
            group.status = with_recovery(group.status, record.opened_at, record.ended_at)
    for record in open_pages.values():
        case = register.case_or_ending(record, moment)
        if isinstance(case, GroupCase) and case.group.followed_at != record.opened_at:
            case.group.follow(record.opened_at, record.evidence.names, moment.now)
            yield case.key


def evaluate_pages(
    unhealthy: Sequence[JobCase],
    register: Register,
    moment: Moment,
    alert_store: AlertStore,
    *,
    is_complete: bool,
    lost: Iterable[Finding] = (),
) -> set[Subject]:
    """Evaluate NomadJobDown, and return the groups with an outage and their jobs. *lost* are vanished groups."""
    open_pages = alert_store.open(JOB_DOWN)
    results = [result for record in open_pages.values() if (result := _follow(record, register, moment, open_pages))]
    outages = [case for job in unhealthy for case in groups_of(job) if case.group.status.state.is_outage]
    outages = [case for case in outages if case.job.owner.has_alert(JOB_DOWN)]
    early = []
    for case in outages:
        if case.subject in open_pages:
            continue
        cause = case.cause()
        if case.job.owner.notifies and (cause.cause or _may_go_on(case)):
            first_line = partial(_first_line, case, cause.cause)
            early.append(Candidate(_start(case.group), case.key, cause.cause, cause.version is not None, first_line))
        if case.group.status.state.is_overdue:
            results.append(new_page(case, cause.cause))
    alert_store.evaluate({JOB_DOWN: [*results, *lost]}, moment.now, is_complete=is_complete, early=early)
    if not alert_store.thresholds.is_enabled(JOB_DOWN):
        return set()
    # A group can restart as planned for ever, so that must not hide its warnings.
    return {subject for case in outages if not case.group.is_restarting for subject in (case.key, case.subject)}


def _may_go_on(case: GroupCase) -> bool:
    """Return False for a group that serves again after a requested restart."""
    timeline = case.timeline
    return bool(case.failures.streaks or timeline.services.failing) or timeline.instances < timeline.minimum.number


def _first_line(case: GroupCase, cause: Cause | None) -> str:
    return new_page(case, cause).brief.cause


def new_page(case: GroupCase, cause: Cause | None) -> Finding:
    """Return the finding about the outage of a group."""
    group = case.group
    now = case.moment.now
    finding = case.found(
        too_few(case.timeline, case.name_in_titles),
        case.unreadable_variable(),
        *outage_sentences(case.timeline, group.status, cause, case.check_errors, case.survey),
        stated(not_replaced(case.timeline)),
        case.room,
        missed_deadline(case.timeline, group.status.stopped_at),
        case.reverted,
        since=group.status.stopped_at,
        argument=case.failed_task,
        evidence=_evidence(case.timeline.broken_services),
        may_open=may_open_page(group.status, group.situation(now)),
    )
    # The store sees a booting group as pending.
    for_seconds = math.inf if group.status.state is GroupState.BOOTING else group.down_after_seconds
    if _owner(case) != case.job.owner.labels:
        # An accepted preemption waits as long as the warning about any other missing allocation.
        for_seconds = max(for_seconds, case.thresholds.for_seconds(ALLOCATIONS_MISSING))
    return replace(finding, owner=_owner(case), age_seconds=now - _start(group), extra_for_seconds=for_seconds)


def _owner(case: GroupCase) -> tuple[str, str, str]:
    """Return the labels of the job's owner. Unless they have a severity, an accepted preemption is a warning."""
    owner = case.job.owner
    if case.group.is_preempted_by_design and not owner.severity:
        owner = msgspec.structs.replace(owner, severity=_WARNING)
    return owner.labels


def _outlasts_its_preemption(record: AlertRecord, case: GroupCase) -> bool:
    """Return whether the warning about a preemption is still open, and another outage has begun that must page."""
    group = case.group
    is_later_outage = max(group.status.since, group.steady_until) > record.opened_at
    _, told_severity, _ = record.owner
    _, severity, _ = _owner(case)
    return is_later_outage and told_severity == _WARNING and not severity


def _follow(record: AlertRecord, register: Register, moment: Moment, paged: Container[Subject]) -> Result | None:
    """Evaluate a group with an open page. None leaves the page as it is."""
    case = register.case_or_ending(record, moment)
    if isinstance(case, Clear) and case.ending in {Ending.REMOVED, Ending.SCALED_TO_ZERO}:
        return _of_ended_group(record, case, register.jobs[record.subject[0], record.subject[1]], moment.now, paged)
    if not isinstance(case, GroupCase):
        return None if isinstance(case, JobCase) else case
    if moment.thresholds.is_enabled(JOB_DOWN):
        note_reported(case)
    timeline = case.timeline
    state = case.group.status.state
    if state is GroupState.DOWN and moment.now <= timeline.services.known_until:
        if _outlasts_its_preemption(record, case) and (page := new_page(case, case.cause().cause)).may_open:
            return replace(page, replaces_record=True)
        evidence = _evidence({*record.evidence.names, *timeline.broken_services})
        return replace(case.found(evidence=evidence, shares=False), owner=_owner(case))
    knows_the_page = case.group.followed_at == record.opened_at
    has_recovered = knows_the_page and state in {GroupState.SERVING, GroupState.REPLACING}
    if has_recovered and timeline.proves(record.evidence.names) and not _fails_under_another_name(record, timeline):
        recovered_at = case.group.status.recovered_at
        return Clear(record.subject, since=recovered_at, note=note_for_end(record, case, recovered_at))
    is_restarting = state is GroupState.INTERRUPTED and is_only_restarting(timeline, case.group.status.served_from)
    if knows_the_page and record.is_flapping and is_restarting:
        return Clear(record.subject, is_restarting=True)
    return None


def _of_ended_group(
    record: AlertRecord, end: Clear, job: JobState, now: float, paged: Container[Subject]
) -> Clear | None:
    """The page stays open until the groups that took the place of its group work, or one of them has its own page."""
    began_at = record.brief.since or record.opened_at
    heirs = {name: group for name, group in job.groups.items() if group.observed.took_over_at > began_at}
    if not heirs:
        return end
    if any((*record.job, name) in paged for name in heirs):
        return Clear(record.subject, Ending.REPLACED)
    if not all(_works_in_its_place(record, group, now) for group in heirs.values()):
        return None
    if not record.brief.is_only_group:
        return end  # The new groups may stand for another one of the old groups.
    return Clear(record.subject, since=max(group.status.served_from for group in heirs.values()))


def _works_in_its_place(record: AlertRecord, heir: Group, now: float) -> bool:
    timeline = heir.situation(now).across_restarts().timeline
    is_proven = recovered_from(timeline, down_since=record.opened_at, watched_from=0.0, now=now) is not None
    is_checked = timeline.proves(record.evidence.names) and not _fails_under_another_name(record, timeline)
    return heir.status.state is GroupState.SERVING and is_proven and is_checked


def _fails_under_another_name(record: AlertRecord, timeline: Timeline) -> bool:
    """A renamed service has never passed, so it causes no outage. That is no recovery."""
    return bool(set(record.evidence.names) - {CATALOG}) and timeline.services.all_fail


def _evidence(services: set[str]) -> AlertEvidence:
    """Return the services that must be seen to pass before the page ends."""
    return AlertEvidence(tuple(sorted(services)[:NAMES_MAX]))


def page_samples(
    jobs: Mapping[JobKey, JobState], namespaces: Iterable[str], alert_store: AlertStore, now: float
) -> Iterator[Sampled]:
    """Yield the series that dashboards read. *namespaces* are those with a complete view."""
    pages = alert_store.open(JOB_DOWN)
    yield from (Sampled(series.NAMESPACE_SEEN, now, (namespace,)) for namespace in namespaces)
    yield from (Sampled(series.OUTAGE_SEEN, now, (*subject, *each.owner)) for subject, each in pages.items())
    for key, group in _outages(jobs, pages):
        if page := pages.get(key):
            yield Sampled(series.DOWN, float(group.spec.Count), (*key, page.together, *page.owner))
            yield Sampled(series.PAGED, group.status.due_at, (*key, page.together, *page.owner))
        else:
            yield Sampled(series.DOWN, 0.0, (*key, "", *jobs[key[:2]].owner.labels))
    for page in alert_store.ended(JOB_DOWN, now - ENDED_SECONDS):
        if page.subject not in pages:
            yield Sampled(series.PAGED, 0.0, (*page.subject, page.together, *page.owner))


def _outages(jobs: Mapping[JobKey, JobState], paged: Container[Subject] = ()) -> Iterator[tuple[GroupKey, Group]]:
    for key, known in jobs.items():
        for name, group in known.groups.items():
            if known.owner.alerts and (group.status.state.is_outage or (*key, name) in paged):
                yield (*key, name), group


def _start(group: Group) -> float:
    """Return when the group's `down_after_seconds` began to count. Any grace period comes before that."""
    return group.status.due_at - group.down_after_seconds
