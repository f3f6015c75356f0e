"""Turns group verdicts into NomadJobDown records and their series. Pure."""

import math
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from telemetry.catalogue import workload as series
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment, groups_of
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.alerts.origins import reboot_of
from telemetry.jobs.alerts.warnings import note_reported
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.policies.durations import ENDED_SECONDS, REBOOT_SECONDS, WELL_SECONDS
from telemetry.jobs.policies.page import GroupState, may_open_page, with_recovery, without_page
from telemetry.jobs.timeline.model import CATALOG, Timeline
from telemetry.jobs.wording import cause_of, missed_deadline
from telemetry.judging.alerts import JOB_DOWN
from telemetry.judging.causes import Cause
from telemetry.judging.incidents import Trouble
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import NAMES_MAX, Basis, Clear, Ending, Finding, Judgement, Record, Subject
from telemetry.metrics.registry import Sampled


def follow_pages(register: Register, moment: Moment, ledger: Ledger) -> Iterator[JobKey]:
    """Make each group with an open page aware of that page, and yield the jobs that must be judged for it.

    A group also learns of a recovery that only a peer has seen, so that the failures before it open no warning.
    """
    open_pages = ledger.open(JOB_DOWN)
    for record in ledger.ended(JOB_DOWN, moment.now - 2 * WELL_SECONDS):
        case = register.fate(record, moment)
        if isinstance(case, GroupCase) and record.ending is Ending.RECOVERED:
            group = case.group
            if group.verdict.state.is_paged and record.subject not in open_pages:
                group.verdict = without_page(group.verdict, group.situation(moment.now), record.ended_at)
            group.verdict = with_recovery(group.verdict, record.opened_at, record.ended_at)
    for record in open_pages.values():
        case = register.fate(record, moment)
        if isinstance(case, GroupCase) and case.group.followed_at != record.opened_at:
            case.group.follow(record.opened_at, record.basis.names, moment.now)
            yield case.key


def judge_pages(
    troubled: Sequence[JobCase],
    register: Register,
    moment: Moment,
    ledger: Ledger,
    *,
    is_complete: bool,
    lost: Iterable[Finding] = (),
) -> set[Subject]:
    """Judge NomadJobDown, and return the groups with an outage and their jobs. *lost* are vanished groups."""
    open_pages = ledger.open(JOB_DOWN)
    judgements = [judgement for record in open_pages.values() if (judgement := _follow(record, register, moment))]
    outages = [case for job in troubled for case in groups_of(job) if case.group.verdict.state.is_outage]
    early = []
    for case in outages:
        if case.subject in open_pages:
            continue
        culprit = case.culprit()
        if culprit.origin or _may_go_on(case):
            early.append(Trouble(_start(case.group), case.key, culprit.origin, culprit.version is not None))
        if case.group.verdict.state.is_paged:
            judgements.append(_new_page(case, culprit.origin))
    ledger.judge({JOB_DOWN: [*judgements, *lost]}, moment.now, is_complete=is_complete, early=early)
    if not ledger.thresholds.is_enabled(JOB_DOWN):
        return set()
    return {subject for case in outages for subject in (case.key, case.subject)}


def _may_go_on(case: GroupCase) -> bool:
    """Return False for a group that serves again after a requested restart."""
    return bool(case.failures.streaks or case.timeline.services.failing) or not case.timeline.counts.serving


def _new_page(case: GroupCase, origin: Cause | None) -> Finding:
    group = case.group
    now = case.moment.now
    finding = case.found(
        cause_of(case.timeline, group.verdict, origin),
        case.room,
        missed_deadline(case.timeline, group.verdict.stopped_at),
        case.reverted,
        argument=case.failed_task,
        basis=_basis(case.timeline.broken_services),
        may_open=may_open_page(group.verdict, group.situation(now)),
    )
    return replace(finding, age_seconds=now - _start(group), wait_seconds=_wait_seconds(case))


def _wait_seconds(case: GroupCase) -> float:
    """Return how long the outage must last to page. After a reboot, the group first gets time to start."""
    if case.moment.signs.awaits_boot_times(case.moment.now):
        return math.inf
    group = case.group
    reboot = reboot_of(group, case.moment.signs)
    if reboot is None:
        return group.down_after_seconds
    until_boot = max(0.0, reboot.since - _start(group))
    return until_boot + REBOOT_SECONDS + group.down_after_seconds


def _follow(record: Record, register: Register, moment: Moment) -> Judgement | None:
    """Judge a group with an open page. None leaves the page as it is."""
    case = register.fate(record, moment)
    if not isinstance(case, GroupCase):
        return None if isinstance(case, JobCase) else case
    if moment.limits.is_enabled(JOB_DOWN):
        note_reported(case)
    timeline = case.timeline
    state = case.group.verdict.state
    if state is GroupState.DOWN and moment.now <= timeline.services.known_until:
        return case.found(basis=_basis({*record.basis.names, *timeline.broken_services}), shares=False)
    knows_the_page = case.group.followed_at == record.opened_at
    has_recovered = knows_the_page and state in {GroupState.SERVING, GroupState.REPLACING}
    if has_recovered and timeline.proves(record.basis.names) and not _fails_under_another_name(record, timeline):
        return Clear(record.subject)
    return None


def _fails_under_another_name(record: Record, timeline: Timeline) -> bool:
    """A renamed service has never passed, so it causes no outage. That is no recovery."""
    return bool(set(record.basis.names) - {CATALOG}) and timeline.services.all_fail


def _basis(services: set[str]) -> Basis:
    """Return the services that must be seen to pass before the page ends."""
    return Basis(tuple(sorted(services)[:NAMES_MAX]))


def page_samples(
    jobs: Mapping[JobKey, Known], namespaces: Iterable[str], ledger: Ledger, now: float
) -> Iterator[Sampled]:
    """Yield the series that dashboards and the rules of release 0.2 read. *namespaces* are those with a complete view."""
    pages = ledger.open(JOB_DOWN)
    yield from (Sampled(series.NAMESPACE_SEEN, now, (namespace,)) for namespace in namespaces)
    yield from (Sampled(series.OUTAGE_SEEN, now, (*subject, *each.owner)) for subject, each in pages.items())
    for key, group in _outages(jobs, pages):
        if page := pages.get(key):
            yield Sampled(series.DOWN, float(group.spec.Count), (*key, page.together, *page.owner))
            yield Sampled(series.PAGED, group.verdict.due_at, (*key, page.together, *page.owner))
        else:
            yield Sampled(series.DOWN, 0.0, (*key, "", *jobs[key[:2]].owner.labels))
    for page in ledger.ended(JOB_DOWN, now - ENDED_SECONDS):
        if page.subject not in pages:
            yield Sampled(series.PAGED, 0.0, (*page.subject, page.together, *page.owner))


def _outages(jobs: Mapping[JobKey, Known], paged: Container[Subject] = ()) -> Iterator[tuple[GroupKey, Group]]:
    for key, known in jobs.items():
        for name, group in known.groups.items():
            if known.owner.alerts and (group.verdict.state.is_outage or (*key, name) in paged):
                yield (*key, name), group


def _start(group: Group) -> float:
    """Return when the group's `down_after_seconds` began to count. Any grace period comes before that."""
    return group.verdict.due_at - group.down_after_seconds
