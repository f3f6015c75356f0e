"""Turns group verdicts into NomadJobDown records and their series. Pure."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from telemetry.catalogue import workload as series
from telemetry.jobs.cases import GroupCase, JobCase, Moment, groups_of
from telemetry.jobs.endings import Register
from telemetry.jobs.group_series import cause_of
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, Known
from telemetry.jobs.outages import GroupState, with_recovery
from telemetry.jobs.streaks import WELL_SECONDS
from telemetry.jobs.warnings import note_reported
from telemetry.judging.alerts import JOB_DOWN
from telemetry.judging.incidents import Trouble
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import NAMES_MAX, Basis, Clear, Ending, Finding, Judgement, Record, Subject
from telemetry.metrics.registry import Sampled

ENDED_SECONDS = 200.0
"""How long a resolved page is exported. It exceeds the time Alertmanager keeps an alert while Prometheus is down."""


def follow_pages(register: Register, moment: Moment, ledger: Ledger) -> Iterator[JobKey]:
    """Make each group with an open page aware of that page, and yield the jobs that must be judged for it.

    A group also learns of a recovery that only a peer has seen, so that the failures before it open no warning.
    """
    for record in ledger.ended(JOB_DOWN, moment.now - 2 * WELL_SECONDS):
        case = register.fate(record, moment)
        if isinstance(case, GroupCase) and record.ending is Ending.RECOVERED:
            case.group.verdict = with_recovery(case.group.verdict, record.opened_at, record.ended_at)
    for record in ledger.open(JOB_DOWN).values():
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
    paged, now = ledger.open(JOB_DOWN), moment.now
    said = [found for record in paged.values() if (found := _follow(record, register, moment))]
    outages = [one for each in troubled if each.job.runs is None for one in groups_of(each) if _is_out(one.group)]
    early = []
    for case in (each for each in outages if each.subject not in paged):
        group, (_, origin, version) = case.group, case.culprit()
        if origin or group.streaks or not group.serving or group.checks.failing(group.members):
            early.append(Trouble(_start(group), case.key, origin, version is not None))
        if group.verdict.state.is_paged:
            basis = Basis(tuple(sorted(group.broken_services)[:NAMES_MAX]))
            found = case.found(
                cause_of(group, origin), case.reverted, argument=case.failed_task, basis=basis, may_open=group.may_page
            )
            said.append(replace(found, age_seconds=now - _start(group), wait_seconds=group.down_after_seconds))
    ledger.judge({JOB_DOWN: [*said, *lost]}, now, is_complete=is_complete, early=early)
    is_enabled = ledger.thresholds.is_enabled(JOB_DOWN)
    return {subject for each in outages for subject in (each.key, each.subject) if is_enabled}


def _follow(record: Record, register: Register, moment: Moment) -> Judgement | None:
    """Judge a group with an open page."""
    case = register.fate(record, moment)
    if not isinstance(case, GroupCase):
        return None if isinstance(case, JobCase) else case
    group, state = case.group, case.group.verdict.state
    if moment.limits.is_enabled(JOB_DOWN):
        note_reported(case)
    if state is GroupState.DOWN and group.checks.known_until(group.members) >= moment.now:
        names = sorted({*record.basis.names, *group.broken_services})[:NAMES_MAX]
        return case.found(basis=Basis(tuple(names)), shares=False)
    has_recovered = group.followed_at == record.opened_at and state in {GroupState.SERVING, GroupState.REPLACING}
    return Clear(record.subject) if has_recovered and group.proves(record.basis.names) else None


def _is_out(group: Group) -> bool:
    return group.verdict.state.is_paged or group.verdict.state is GroupState.INTERRUPTED


def page_samples(
    jobs: Mapping[JobKey, Known], namespaces: Iterable[str], ledger: Ledger, now: float
) -> Iterator[Sampled]:
    """Yield the series that dashboards and the rules of release 0.2 read. *namespaces* are those with a complete view."""
    pages = ledger.open(JOB_DOWN)
    yield from (Sampled(series.NAMESPACE_SEEN, now, (namespace,)) for namespace in namespaces)
    yield from (Sampled(series.OUTAGE_SEEN, now, (*subject, *each.owner)) for subject, each in pages.items())
    for key, group in _outages(jobs, pages):
        if page := pages.get(key):
            yield Sampled(series.DOWN, float(group.wanted), (*key, page.together, *page.owner))
            yield Sampled(series.PAGED, group.verdict.due_at, (*key, page.together, *page.owner))
        else:
            yield Sampled(series.DOWN, 0.0, (*key, "", *jobs[key[:2]].owner.labels))
    for page in ledger.ended(JOB_DOWN, now - ENDED_SECONDS):
        if page.subject not in pages:
            yield Sampled(series.PAGED, 0.0, (*page.subject, page.together, *page.owner))


def _outages(jobs: Mapping[JobKey, Known], paged: Container[Subject] = ()) -> Iterator[tuple[GroupKey, Group]]:
    for key, known in jobs.items():
        for name, group in known.groups.items():
            if known.owner.alerts and (_is_out(group) or (*key, name) in paged):
                yield (*key, name), group


def _start(group: Group) -> float:
    """Return when the group's `down_after_seconds` began to count. Any grace period comes before that."""
    return group.verdict.due_at - group.down_after_seconds
