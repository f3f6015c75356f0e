"""Checks the severity and the team of the alerts about jobs, as the pager gets them."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from tests.drill.judge.allowances import MARGIN, RECOVERY, STEADY
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN
from tests.drill.randomized.findings import Finding, Flaw
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.record import CRITICAL, WARNING, Kind, Record
from tests.drill.randomized.truth import GroupTruth, Sight

_EARLIEST_PAGE = STEADY - MARGIN
_DELIVERY = 30.0
"""A warning that `meta` has made critical may arrive this long after `meta` was changed back."""


def findings(
    record: Record, sight: Sight, truths: Sequence[GroupTruth], alerts: Sequence[PagerAlert]
) -> Iterator[Finding]:
    """Yield each alert whose labels differ from the job's `meta`, or that reaches the wrong receiver."""
    by_subject = {truth.subject: truth for truth in truths}
    for alert in alerts:
        if alert.subject in by_subject:
            yield from _of_page(record, by_subject[alert.subject], alert)
        elif alert.first.job and alert.name != JOB_DOWN and alert.is_page and not _is_raised(record, sight, alert):
            what = "the warning is critical, without that `meta` or without a fault"
            yield Finding(Flaw.LABELS, alert.opened - _DELIVERY, alert.opened, what, alert.subject)


def _of_page(record: Record, truth: GroupTruth, page: PagerAlert) -> Iterator[Finding]:
    """A page has the severity and the team that were set when its outage began, and keeps them."""
    if page.first.severity not in _severities(record, truth, page.opened) or page.first.team != truth.job.team:
        what = f"the page is {page.first.severity} for the team {page.first.team!r}, unlike `meta`"
        yield Finding(Flaw.LABELS, page.opened - _EARLIEST_PAGE, page.opened, what, page.subject)
    for before, notice in pairwise(page.notices):
        is_same_outage = any(each.start <= page.opened and notice.at <= each.end for each in truth.unresolvable)
        if is_same_outage and (before.severity, before.team) != (notice.severity, notice.team):
            what = f"the open page changed to {notice.severity} for the team {notice.team!r}"
            yield Finding(Flaw.LABELS, page.opened, notice.at, what, page.subject)
            break


def _severities(record: Record, truth: GroupTruth, paged: float) -> set[str]:
    """Return the severities that `meta` had between the start of the outage and its page."""
    since = max((each.stopped for each in truth.possible if each.start + _EARLIEST_PAGE <= paged), default=0.0)
    if since < record.watched:
        return {CRITICAL, WARNING}
    lowered = [act for act in truth.acts if act.kind is Kind.SEVERITY and act.part == WARNING]
    maybe = Spans((act.began, truth.blind.after(act.ended, RECOVERY)) for act in lowered)
    surely = Spans((truth.blind.after(act.made, RECOVERY), act.undoing) for act in lowered)
    times = {WARNING: maybe.within(since, paged), CRITICAL: Spans([(since, paged)]) - surely}
    return {severity for severity, spans in times.items() if spans}


def _is_raised(record: Record, sight: Sight, warning: PagerAlert) -> bool:
    """Return whether the job's `meta` made *warning* critical, after one of its tasks ended or a check failed."""
    job = warning.first.job
    paged = next(notice.at for notice in warning.notices if notice.severity == CRITICAL)
    own = [act for act in record.acts if act.target == job]
    raised = Spans(
        (act.began, sight.blind.after(act.ended, _DELIVERY))
        for act in own
        if act.kind is Kind.SEVERITY and act.part == CRITICAL
    )
    troubles = [life.end for life in record.lives if life.job == job]
    troubles += [act.began for act in own if act.kind is Kind.CHECK_FAILS]
    return raised.has(paged) and any(at < paged for at in troubles)
