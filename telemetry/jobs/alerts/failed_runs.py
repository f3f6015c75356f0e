"""Evaluates NomadBatchJobFailed. A rare job reports each failed run, and a frequent one is judged by its recent runs. Pure.

No failed run is dropped. Each record stores up to which entry of the job's log of failures its message goes, and the
next record names the rest.
"""

import dataclasses
from collections.abc import Sequence

from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS, RUN_FAILED
from telemetry.alerting.evidence import TaskLog
from telemetry.alerting.records import FLAPPING, AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs import frequent_runs
from telemetry.jobs.alerts.cases import JobCase
from telemetry.jobs.alerts.run_ends import has_succeeded, outage_end, runs_of, settled_end
from telemetry.jobs.alerts.run_summaries import as_summary, with_earlier, with_trait
from telemetry.jobs.attempts import FailedRun
from telemetry.jobs.failure_log import LoggedFailure
from telemetry.jobs.frequent_runs import RunOutage
from telemetry.jobs.runs import STEADY_RUNS
from telemetry.jobs.statements import failure_statement, unless_only

SUMMARY_SECONDS = 3_600.0
"""The failed runs without a message of their own are reported at most this often."""
_SENDING_SECONDS = 60.0
"""A record about runs that later ones have overtaken lasts this long, so that its message is sent before its end."""
_JUST_ENDED_SECONDS = 600.0
"""A record that opens this soon after another can continue its incident, where only a summary is news."""
_NO_RETRY = "Nomad will not retry it."


def failed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Return the finding about the job's failed runs, if there is one."""
    runs = runs_of(case)
    if record is not None and record.evidence.usual_share is not None:
        return None if outage_end(runs, record) else _accounting_for_all(case, _confirmed(case, record))
    finding = _outage(case, record) or _unnamed_runs(case, record)
    if finding is not None:
        finding = with_trait(_accounting_for_all(case, finding), runs.log.shared_trait())
        return dataclasses.replace(finding, replaces_record=record is not None)
    if record is not None and _is_being_sent(case, record):
        return _confirmed(case, record)
    finding = _retried_run(case) or (_lasting(case, record) if record else _old_failure(case))
    return _continuing(case, finding, record) if finding else None


def until_success(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Confirm the record of a periodic job until a run succeeds, however much Nomad has forgotten."""
    if record is None or not runs_of(case).is_scheduled or has_succeeded(case, record):
        return None
    last = record.evidence
    return case.found(
        evidence=AlertEvidence(at=last.at or record.opened_at, run=last.run, cause=last.cause), shares=False
    )


def _is_frequent(case: JobCase) -> bool:
    """A job whose failed runs page reports each of them, unless its settings ask for no stray failures."""
    runs = runs_of(case)
    thresholds = case.thresholds
    if not runs.failed_at:
        return False
    if not thresholds.number(RUN_FAILED, "stray"):
        return True
    if thresholds.is_page(RUN_FAILED, case.job.owner.severity):
        return False
    return frequent_runs.is_frequent(runs.recent, runs.failed_at, thresholds.number(RUN_FAILED, "frequent"))


def _last_report(case: JobCase) -> AlertRecord | None:
    """Return the job's last ended record, unless a change of the settings has ended it."""
    last = case.moment.last_ended(RUN_FAILED, case.subject)
    return None if last is None or last.ending in {Ending.TURNED_OFF, Ending.REPLACED} else last


def _named_until(case: JobCase, record: AlertRecord | None) -> float:
    """Return up to which entry of the log the messages go."""
    last = record or _last_report(case)
    if last is None:
        return 0.0
    return last.evidence.at if last.evidence.named_until is None else last.evidence.named_until


def _accounting_for_all(case: JobCase, finding: Finding) -> Finding:
    evidence = replace(finding.evidence, named_until=runs_of(case).log.logged_until)
    return dataclasses.replace(finding, evidence=evidence)


def _continuing(case: JobCase, finding: Finding, record: AlertRecord | None) -> Finding:
    """Return a *finding* that names no further run. The open warning of a rare job stands for each repeat of its work."""
    if record is not None:
        evidence = replace(finding.evidence, began_at=record.evidence.began_at, is_summary=record.evidence.is_summary)
        finding = dataclasses.replace(finding, evidence=evidence)
    if _is_one_fault(case):
        return _accounting_for_all(case, finding)
    return dataclasses.replace(finding, evidence=replace(finding.evidence, named_until=_named_until(case, record)))


def _is_one_fault(case: JobCase) -> bool:
    return not runs_of(case).is_dispatched and not _is_frequent(case)


# The findings that open a record.


def _outage(case: JobCase, record: AlertRecord | None) -> Finding | None:
    if not _is_frequent(case):
        return None
    runs = runs_of(case)
    last = _last_report(case)
    # The runs of a reported outage stay among the recent ones.
    reported_until = last.evidence.at if last and last.evidence.usual_share is not None else 0.0
    outage = frequent_runs.outage_of(runs.recent, case.thresholds.number(RUN_FAILED, "streak"), reported_until)
    if outage is None:
        return None
    finding = run_failure(case, runs.last_failure, runs.failed_at, before=_extent(outage))
    cause = " ".join(filter(None, (_extent(outage), finding.brief.cause, _usual(outage))))
    brief = replace(finding.brief, title=f"{case.name_in_titles} is failing", cause=cause, evidence="")
    evidence = replace(finding.evidence, cause=cause, usual_share=outage.usual_share or 0.0, began_at=outage.began_at)
    finding = dataclasses.replace(finding, brief=replace(brief, since=outage.began_at), evidence=evidence)
    return with_earlier(finding, [failure for failure in _unnamed(case, record) if failure.ended_at < outage.began_at])


def _unnamed(case: JobCase, record: AlertRecord | None) -> list[LoggedFailure]:
    if not case.thresholds.number(RUN_FAILED, "stray"):
        return []
    failures = runs_of(case).log.news_after(_named_until(case, record))
    if case.thresholds.for_seconds(RUN_FAILED):
        return [failure for failure in failures if not failure.is_repaired]  # The setting asks to wait for a repeat.
    return failures


def _unnamed_runs(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Return the finding about the failed runs that no message has named, if it is due."""
    failures = _unnamed(case, record)
    if not failures or not _is_due(case, record, failures):
        return None
    is_frequent = _is_frequent(case)
    after = "Further failed runs are summed up once an hour." if is_frequent else _NO_RETRY
    last = max(failures, key=lambda failure: failure.ended_at)
    finding = run_failure(case, last.run, last.ended_at, before=_flapping_note(case), after=after)
    began_at = min(failure.ended_at for failure in failures)
    finding = dataclasses.replace(finding, evidence=replace(finding.evidence, is_stray=is_frequent, began_at=began_at))
    if len(failures) > 1 or _follows_a_record(case, record):
        return as_summary(finding, failures, case.name_in_titles)
    return finding


def _is_due(case: JobCase, record: AlertRecord | None, failures: Sequence[LoggedFailure]) -> bool:
    now = case.moment.now
    if _is_one_fault(case):
        return record is None
    last = record or (_last_report(case) if _is_frequent(case) else None)
    if last is not None and now - last.opened_at < SUMMARY_SECONDS:
        return False
    # A person may have dealt with a job that is stopped or purged, but a pipeline also purges its jobs.
    withdrawn = runs_of(case).withdrawn
    return any(each.run.job not in withdrawn or now - each.ended_at >= SUMMARY_SECONDS for each in failures)


def _follows_a_record(case: JobCase, record: AlertRecord | None) -> bool:
    if _is_one_fault(case):
        return False  # It is a relapse.
    last = _last_report(case)
    return record is not None or (last is not None and case.moment.now - last.ended_at < _JUST_ENDED_SECONDS)


def _old_failure(case: JobCase) -> Finding | None:
    """Return the finding about a last run that has failed, however long ago that was."""
    runs = runs_of(case)
    if not runs.last_failed or runs.last_failure.job in runs.withdrawn:
        return None
    if not _is_one_fault(case) and (_last_report(case) or not case.thresholds.number(RUN_FAILED, "stray")):
        return None
    return _last_failure(case)


def _retried_run(case: JobCase) -> Finding | None:
    count, run = runs_of(case).retries()
    if count <= case.thresholds.number(RUN_FAILED, "failures"):
        return None
    intro = f"Run {run.job} has failed at least {count} times in group {run.group}"
    # Whole minutes, because each change of the evidence is saved.
    return _failure(case, intro, run, case.moment.now // 60 * 60, after="Nomad keeps trying.")


# The findings that keep a record open.


def _is_being_sent(case: JobCase, record: AlertRecord) -> bool:
    """Return whether *record* has just opened, although the runs that it names may already be overtaken."""
    was_late = 0 < record.evidence.at < record.opened_at - _SENDING_SECONDS
    return (was_late or record.evidence.is_summary) and case.moment.now - record.opened_at < _SENDING_SECONDS


def _lasting(case: JobCase, record: AlertRecord) -> Finding | None:
    runs = runs_of(case)
    if runs.is_dispatched and settled_end(runs, record):
        return None
    return _lasting_of_frequent_job(case, record) if _is_frequent(case) else _lasting_of_rare_job(case, record)


def _lasting_of_frequent_job(case: JobCase, record: AlertRecord) -> Finding | None:
    runs = runs_of(case)
    age = case.moment.now - max(runs.failed_at, record.opened_at)
    return None if frequent_runs.has_steadied(runs.recent) and age >= _SENDING_SECONDS else _confirmed(case, record)


def _lasting_of_rare_job(case: JobCase, record: AlertRecord) -> Finding | None:
    """The evidence follows the last failed run, of which `--notify` reminds."""
    runs = runs_of(case)
    if not (runs.last_failed or (runs.is_dispatched and runs.failed) or _flapping_note(case)):
        return until_success(case, record)
    if record.evidence.is_summary and record.evidence.run == runs.last_failure.job:
        return _confirmed(case, record)
    return _last_failure(case)


def _confirmed(case: JobCase, record: AlertRecord) -> Finding:
    """Keep the record's run, so that a further failure is no reason for a reminder."""
    at = max(record.evidence.at, runs_of(case).failed_at)
    return case.found(evidence=replace(record.evidence, at=at, expires_at=_expiry(case, at)), shares=False)


# Texts.


def _flapping_note(case: JobCase) -> str:
    runs = runs_of(case)
    if not (runs.is_scheduled and runs.is_flapping) or _is_frequent(case):
        return ""
    return f"{FLAPPING} This alert ends after {STEADY_RUNS} successful runs in a row."


def _extent(outage: RunOutage) -> str:
    if outage.failed < outage.runs:
        return f"{outage.failed} of the last {outage.runs} runs failed."
    return f"The last {outage.runs} runs failed." if outage.runs > 1 else "The last run failed."


def _usual(outage: RunOutage) -> str:
    if outage.usual_share is None:
        return ""
    if not outage.usual_share:
        return "Usually none fails."
    return f"Usually 1 in {round(1 / outage.usual_share)} fails." if outage.usual_share <= 1 / 2 else ""


def _last_failure(case: JobCase) -> Finding:
    runs = runs_of(case)
    finding = run_failure(case, runs.last_failure, runs.failed_at, before=_flapping_note(case), after=_NO_RETRY)
    finding = dataclasses.replace(finding, evidence=replace(finding.evidence, began_at=runs.failed_at))
    return with_trait(finding, runs.log.shared_trait())


def run_failure(case: JobCase, run: FailedRun, at: float, *, before: str = "", after: str = "") -> Finding:
    """Return the finding about one failed *run*."""
    return _failure(case, f"Run {run.job} failed in group {run.group}", run, at, before=before, after=after)


def _failure(case: JobCase, intro: str, run: FailedRun, at: float, *, before: str = "", after: str = "") -> Finding:
    """Return the finding about a failed *run*. Its reason follows *intro*, between the sentences *before* and *after*."""
    runs = runs_of(case)
    error = runs.error_behind(run)
    specs = runs.specs_of(run.job)
    statement = failure_statement(
        intro,
        run.reason,
        error.details,
        task=unless_only(error.task, specs.get(run.group)),
        client=error.client,
        group=run.group if len(specs) > 1 else "",
        log=TaskLog(error.allocation, error.task),
    )
    statement = case.with_preemptor(statement, runs.preemptor_of(run.job))
    evidence = AlertEvidence(at=at, expires_at=_expiry(case, at), run=run.job, cause=case.with_stderr(statement).short)
    return case.found(
        before, statement, after, since=error.first_at or at, argument=run.job, evidence=evidence, shares=False
    )


def _expiry(case: JobCase, failed_at: float) -> float:
    return 0.0 if runs_of(case).is_scheduled else failed_at + RETENTION_SECONDS
