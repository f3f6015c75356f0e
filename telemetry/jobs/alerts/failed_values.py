"""Evaluates NomadBatchJobFailed for a job with `outrider_each`. Only a success of the same value ends a failure. Pure."""

import dataclasses

from msgspec.structs import replace

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts import failed_runs, run_ends
from telemetry.jobs.alerts.cases import JobCase
from telemetry.jobs.alerts.run_ends import runs_of
from telemetry.jobs.alerts.value_news import (
    ending_of_forgotten,
    newest_first,
    paced,
    recovery_title,
    subject_in_words,
    values_in_words,
)
from telemetry.jobs.attempts import FailedRun
from telemetry.jobs.dispatch_values import UNTRACKED
from telemetry.jobs.expected_runs import Expectation


def failed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Return the finding about the failed runs of any batch job."""
    expectation = _expectation_with_values(case)
    if _has_other_key(expectation, record):
        return None
    if expectation is None:
        return failed_runs.failed(case, record)
    _note_retried_runs(case, expectation)
    failing = [value for value, outcomes in expectation.values.items() if outcomes.is_failing]
    if not failing:
        return None
    failing.sort(key=lambda value: -expectation.values[value].failed_at)
    finding = _finding(case, expectation, newest_first(failing, record))
    if record is not None and not record.evidence.each:  # The job has just got the key.
        news = paced(finding, None, case.moment.now)
        return news and dataclasses.replace(news, replaces_record=True)
    return paced(finding, record, case.moment.now)


def is_repaired(case: JobCase, record: AlertRecord) -> bool | Ending:
    """Return whether the failed work of any batch job has succeeded, or else how the record ends without that."""
    expectation = _expectation_with_values(case)
    if _has_other_key(expectation, record):
        return Ending.TURNED_OFF
    if expectation is None or not record.evidence.each:
        return run_ends.is_repaired(case, record)
    return ending_of_forgotten(expectation, record) or True


def adopt_failures(expectation: Expectation, record: AlertRecord, now: float) -> None:
    """Learn the failed values from the *record* of a peer, or of a process whose state is lost."""
    evidence = record.evidence
    for value in evidence.names if evidence.each == expectation.each else ():
        known = expectation.values.get(value)
        if (known is None or not known.failed_at) and value not in expectation.retired_values:
            expectation.note_failure(value, FailedRun(), evidence.at, now)


def _expectation_with_values(case: JobCase) -> Expectation | None:
    expectation = case.moment.expectations.get(case.key)
    return expectation if expectation is not None and expectation.each else None


def _has_other_key(expectation: Expectation | None, record: AlertRecord | None) -> bool:
    key = expectation.each if expectation else ""
    return record is not None and record.evidence.each not in {"", key}


def _note_retried_runs(case: JobCase, expectation: Expectation) -> None:
    """A run that Nomad keeps retrying never ends, but has failed."""
    runs = runs_of(case)
    now = case.moment.now
    for run in runs.open.values():
        count, failure = run.retries()
        if runs.values is None or count <= case.thresholds.number(RUN_FAILED, "failures"):
            continue
        value = runs.values.value_of(run.job) or UNTRACKED
        # Whole minutes, because each change is saved.
        expectation.note_failure(value, failure, now // 60 * 60, now)


def _finding(case: JobCase, expectation: Expectation, values: tuple[str, ...]) -> Finding:
    """The first of the *values* gives the cause."""
    last = expectation.values[values[0]]
    times = [expectation.values[value].failed_at for value in values]
    listed = values_in_words(expectation, values)
    if last.failure.job:
        finding = failed_runs.run_failure(case, last.failure, last.failed_at, before=listed)
    else:
        finding = case.found("A run has failed, and Outrider no longer knows why.", listed, shares=False)
    cause = f"{listed} {finding.brief.cause}" if len(values) > 1 else finding.brief.cause
    subject = subject_in_words(case.name_in_titles, expectation, values)
    brief = replace(
        finding.brief,
        title=f"{subject} failed",
        recovery=recovery_title(case.name_in_titles, expectation, values),
        cause=cause,
        evidence="" if len(values) > 1 else listed,
        since=min(times),
    )
    # Without a `run`, a further failure of the same values sends no reminder.
    evidence = replace(
        finding.evidence,
        names=values,
        each=expectation.each,
        at=max(times),
        expires_at=0.0,
        run="",
        cause=cause,
        named_until=runs_of(case).log.logged_until,
    )
    return dataclasses.replace(finding, text=f"{subject} failed. {finding.text}", brief=brief, evidence=evidence)
