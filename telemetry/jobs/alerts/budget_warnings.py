"""Warns when a job has spent half of its month's error budget, and when it has spent all of it. Pure.

The job's last record says what was reported in this month. The alert store keeps it until the month is over, saves it,
and gives it to a peer. The end of a page states the budget too, and then gets a record that has ended from the start.
If a warning is open at that time, its record notes what the page has said.
"""

import dataclasses
from collections.abc import Container, Iterator

from msgspec.structs import replace

from telemetry.alerting.alerts import BUDGET_SPENT, JOB_DOWN
from telemetry.alerting.records import AlertEvidence, AlertRecord, Brief, CauseDetails, Ending
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.store import AlertStore
from telemetry.jobs.alerts.cases import JobCase, Moment
from telemetry.jobs.alerts.endings import Register
from telemetry.jobs.budget import Budget, Spent
from telemetry.jobs.jobs import JobKey
from telemetry.shared.durations import short_duration
from telemetry.shared.months import CalendarMonth

OPEN_SECONDS = 3 * 3_600.0
"""A warning expires before the default `repeat_interval` of four hours, so it is sent once."""
_SHARES = {Spent.HALF: "over half of", Spent.ALL: "all of"}


def evaluate_budgets(register: Register, moment: Moment, alert_store: AlertStore, *, is_complete: bool) -> None:
    """Evaluate NomadJobErrorBudgetSpent. Call it after the pages have been evaluated."""
    records = alert_store.open(BUDGET_SPENT)
    stated = _stated_by_pages(moment, alert_store) if moment.budgets.half_spent else set()
    results = [result for record in records.values() if (result := _follow(record, register, moment, stated))]
    if moment.budgets.half_spent:
        _note_ends_of_pages(stated - records.keys(), register, moment, alert_store)
        for case, budget in _unreported(register, moment, alert_store):
            record = records.get(case.key)
            if record is None:
                results.append(_finding(case, budget))
            elif case.key not in stated and (successor := _successor(record, case, budget)):
                results.append(successor)
    alert_store.evaluate({BUDGET_SPENT: results}, moment.now, is_complete=is_complete)


def note_for_end(page: AlertRecord, case: JobCase, recovered_at: float) -> str:
    """Return what the end of *page* says about the job's budget, or "". A shared incident has no line for each job."""
    budget = _budget_of(case)
    has_whole_outage = case.moment.budgets.seen_until >= recovered_at
    if budget is None or page.together or not has_whole_outage or not case.job.owner.has_alert(BUDGET_SPENT):
        return ""
    month = CalendarMonth.named(budget.month).name
    whole = short_duration(budget.budget_seconds)
    if budget.spent is Spent.ALL:
        return f"{case.name_in_titles} has spent all of its error budget for {month}, which was {whole}."
    left = short_duration(budget.left_seconds)
    return f"{case.name_in_titles} has {left} of its error budget for {month} left, out of {whole}."


def _budget_of(case: JobCase) -> Budget | None:
    """The history is a few seconds behind a new target and a new month."""
    budget = case.moment.budgets.by_job.get(case.key)
    if budget is None or budget.target_percent != case.job.owner.target_percent:
        return None
    return budget if budget.month == str(CalendarMonth.of(case.moment.now)) else None


def _follow(record: AlertRecord, register: Register, moment: Moment, stated: Container[JobKey]) -> Result | None:
    case = register.case_or_ending(record, moment)
    if not isinstance(case, JobCase):
        return case
    if not case.job.owner.target_percent:
        return Clear(record.subject, Ending.EXPIRED)
    budget = _budget_of(case)
    if budget is None:
        return None
    if budget.spent < record.evidence.spent:
        return Clear(record.subject, Ending.EXPIRED)  # The target is lower now.
    if case.key in stated:
        return Finding(record.subject, evidence=replace(record.evidence, spent=budget.spent.value))
    return Finding(record.subject, evidence=record.evidence)


def _successor(record: AlertRecord, case: JobCase, budget: Budget) -> Finding | None:
    """Return the warning that replaces *record* now. It skips its `for`, because a gap would read like an all-clear."""
    for_seconds = case.thresholds.for_seconds(BUDGET_SPENT)
    if budget.spent <= record.evidence.spent or case.moment.now - record.opened_at < for_seconds:
        return None
    return dataclasses.replace(_finding(case, budget), replaces_record=True, age_seconds=for_seconds)


def _unreported(register: Register, moment: Moment, alert_store: AlertStore) -> Iterator[tuple[JobCase, Budget]]:
    """A job with an outage gets no warning yet, because the outage may page."""
    paged = {record.job for record in alert_store.open(JOB_DOWN).values()}
    for key in moment.budgets.half_spent:
        job = register.jobs.get(key)
        if job is None or key in paged or not register.is_seen(key) or not job.owner.has_alert(BUDGET_SPENT):
            continue
        if any(group.status.state.is_outage for group in job.groups.values()):
            continue
        case = JobCase(key, job, moment)
        budget = _budget_of(case)
        if budget is not None and budget.spent > _reported(case):
            yield case, budget


def _reported(case: JobCase) -> Spent:
    last = case.moment.last_ended(BUDGET_SPENT, case.key)
    is_of_this_month = last is not None and CalendarMonth.of(last.opened_at) == CalendarMonth.of(case.moment.now)
    return Spent(last.evidence.spent) if last and is_of_this_month else Spent.LITTLE


def _finding(case: JobCase, budget: Budget) -> Finding:
    month = CalendarMonth.named(budget.month)
    down = short_duration(budget.down_seconds)
    whole = short_duration(budget.budget_seconds)
    allowed = f"Its target of {budget.target_percent:.10g} % allows {whole}."
    text = f"{case.name_in_titles} was down for {down} in {month.name}. {allowed}"
    expires_at = min(case.moment.now + OPEN_SECONDS, month.end)
    finding = case.found(text, shares=False, evidence=AlertEvidence(spent=budget.spent.value, expires_at=expires_at))
    team, severity, runbook = finding.owner
    title = f"{case.name_in_titles} has spent {_SHARES[budget.spent]} its error budget"
    return Finding(
        case.subject,
        text,
        # The severity in a job's `meta` must not make a page of it.
        owner=(team, "" if case.job.owner.notifies else severity, runbook),
        evidence=finding.evidence,
        brief=replace(finding.brief, title=title),
    )


def _stated_by_pages(moment: Moment, alert_store: AlertStore) -> set[JobKey]:
    """Return the jobs whose page has just ended with a note about the budget."""
    pages = (page for page in alert_store.ended(JOB_DOWN, moment.now - 1) if page.ended_at == moment.now)
    return {(page.subject[0], page.subject[1]) for page in pages if page.brief.end_note}


def _note_ends_of_pages(stated: set[JobKey], register: Register, moment: Moment, alert_store: AlertStore) -> None:
    """Record what the pages of the *stated* jobs have said about the budget."""
    for key in sorted(stated):
        if key not in register.jobs:
            continue
        case = JobCase(key, register.jobs[key], moment)
        budget = _budget_of(case)
        if budget is not None and budget.spent > _reported(case):
            alert_store.learn([_ended_record(_finding(case, budget), moment.now)], moment.now)


def _ended_record(finding: Finding, now: float) -> AlertRecord:
    return AlertRecord(
        alert=BUDGET_SPENT.name,
        subject=finding.subject,
        opened_at=now,
        ended_at=now,
        ending=Ending.EXPIRED,
        number=1,
        owner=finding.owner,
        cause=finding.text,
        about=f"Job {'/'.join(finding.subject):.200} {BUDGET_SPENT.phrase}.",
        evidence=finding.evidence,
        details=CauseDetails(has_logs=False, brief=Brief(title=finding.brief.title, cause=finding.text)),
    )
