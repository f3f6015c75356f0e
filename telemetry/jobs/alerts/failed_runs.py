"""Evaluates NomadBatchJobFailed. A rare job reports each failed run, and a frequent one is judged by its recent runs. Pure."""

import dataclasses

from msgspec.structs import replace

from telemetry.alerting.alerts import RETENTION_SECONDS, RUN_FAILED
from telemetry.alerting.evidence import TaskLog
from telemetry.alerting.records import FLAPPING, AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs import frequent_runs
from telemetry.jobs.alerts.cases import JobCase
from telemetry.jobs.attempts import FailedRun
from telemetry.jobs.frequent_runs import QUIET_SECONDS, RunOutage
from telemetry.jobs.runs import FAILED_SECONDS, STEADY_RUNS, Runs
from telemetry.jobs.statements import failure_statement, unless_only
from telemetry.shared.durations import duration_in_words

_STRAY_SECONDS = 60.0
"""A stray failure is a finding for at least this long, because other runs can succeed in the same second."""


def runs_of(case: JobCase) -> Runs:
    """Return the runs of a batch job."""
    assert case.job.runs is not None
    return case.job.runs


def failed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Return the finding about the job's failed runs, if there is one."""
    runs = runs_of(case)
    if record is not None and record.evidence.usual_share is not None:
        return None if _is_outage_over(runs, record) else _confirmed(case, record)
    is_frequent = _is_frequent(case)
    if is_frequent and (finding := _outage(case)):
        return dataclasses.replace(finding, replaces_record=record is not None)
    count, run = runs.retries()
    if count > case.thresholds.number(RUN_FAILED, "failures"):
        intro = f"Run {run.job} has failed at least {count} times in group {run.group}"
        # Whole minutes, because each change of the evidence is saved.
        return _failure(case, intro, run, case.moment.now // 60 * 60, after="Nomad keeps trying.")
    if runs.last_failure.job in runs.withdrawn:
        return None
    return _stray(case, record) if is_frequent else _single(case, record)


def is_repaired(case: JobCase, record: AlertRecord) -> bool | Ending:
    """Return whether the runs succeed again, or how a person has ended the failed one."""
    runs = runs_of(case)
    if record.evidence.usual_share is not None:
        return _is_outage_over(runs, record)
    if ending := runs.withdrawn.get(record.evidence.run):
        return ending
    return has_succeeded(case, record)


def has_succeeded(case: JobCase, record: AlertRecord) -> bool:
    """Return whether a run has succeeded after the fault of *record*."""
    return runs_of(case).succeeded_at > (record.evidence.at or record.opened_at)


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


def _single(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs = runs_of(case)
    is_flapping = runs.is_scheduled and runs.is_flapping
    if not (runs.last_failed or (runs.is_dispatched and runs.failed) or (is_flapping and record)):
        return until_success(case, record)
    if record is None and runs.is_family and (last := _last_report(case)) and runs.failed_at <= last.evidence.at:
        return None  # A new process does not know that a person has stopped that job.
    note = f"{FLAPPING} This alert ends after {STEADY_RUNS} successful runs in a row." if is_flapping else ""
    return _last_failure(case, before=note, after="Nomad will not retry it.")


def _stray(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs = runs_of(case)
    age = case.moment.now - runs.failed_at
    if frequent_runs.has_steadied(runs.recent) and age >= _STRAY_SECONDS:
        return None
    if record is not None:
        return _confirmed(case, record)
    last = _last_report(case)
    is_quiet = last is not None and (runs.failed_at <= last.ended_at or runs.failed_at - last.opened_at < QUIET_SECONDS)
    is_outdated = age >= FAILED_SECONDS and not runs.last_failed
    if is_quiet or is_outdated or not case.thresholds.number(RUN_FAILED, "stray"):
        return None
    quiet = duration_in_words(QUIET_SECONDS)
    finding = _last_failure(case, after=f"For {quiet}, another warning follows only if the job keeps failing.")
    return dataclasses.replace(finding, evidence=replace(finding.evidence, is_stray=True))


def _outage(case: JobCase) -> Finding | None:
    runs = runs_of(case)
    last = _last_report(case)
    # The runs of a reported outage stay among the recent ones.
    reported_until = last.evidence.at if last and last.evidence.usual_share is not None else 0.0
    outage = frequent_runs.outage_of(runs.recent, case.thresholds.number(RUN_FAILED, "streak"), reported_until)
    if outage is None:
        return None
    finding = _last_failure(case, before=_extent(outage))
    cause = " ".join(filter(None, (_extent(outage), finding.brief.cause, _usual(outage))))
    brief = replace(finding.brief, title=f"{case.name_in_titles} is failing", cause=cause, evidence="")
    evidence = replace(finding.evidence, cause=cause, usual_share=outage.usual_share or 0.0, began_at=outage.began_at)
    return dataclasses.replace(finding, brief=replace(brief, since=outage.began_at), evidence=evidence)


def _is_outage_over(runs: Runs, record: AlertRecord) -> bool:
    evidence = record.evidence
    has_later_success = runs.succeeded_at > evidence.at
    return has_later_success and frequent_runs.has_recovered(runs.recent, evidence.began_at, evidence.usual_share or 0)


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


def _confirmed(case: JobCase, record: AlertRecord) -> Finding:
    """Keep the record's run, so that a further failure is no reason for a reminder."""
    at = max(record.evidence.at, runs_of(case).failed_at)
    return case.found(evidence=replace(record.evidence, at=at, expires_at=_expiry(case, at)), shares=False)


def _last_failure(case: JobCase, *, before: str = "", after: str = "") -> Finding:
    runs = runs_of(case)
    run = runs.last_failure
    return _failure(case, f"Run {run.job} failed in group {run.group}", run, runs.failed_at, before=before, after=after)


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
    evidence = AlertEvidence(at=at, expires_at=_expiry(case, at), run=run.job, cause=case.with_stderr(statement).short)
    return case.found(
        before, statement, after, since=error.first_at or at, argument=run.job, evidence=evidence, shares=False
    )


def _expiry(case: JobCase, failed_at: float) -> float:
    return 0.0 if runs_of(case).is_scheduled else failed_at + RETENTION_SECONDS
