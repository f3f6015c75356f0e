"""When each warning about a batch job is bad, and when it is good again. Pure."""

import dataclasses

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.alerts import RETENTION_SECONDS
from telemetry.alerting.records import FLAPPING, AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import JobCase, WarningEvaluator
from telemetry.jobs.alerts.group_warnings import over
from telemetry.jobs.attempts import FailedRun, RunDelay
from telemetry.jobs.runs import STEADY_RUNS, Runs
from telemetry.jobs.statements import Sentence, Statement, failure_statement, first_line, unless_only
from telemetry.shared.durations import duration_in_words

_SOON_SECONDS = 60.0
"""A run begins to wait a moment after it is placed, so two equal limits pass a moment apart."""


def _runs(case: JobCase) -> Runs:
    assert case.job.runs is not None
    return case.job.runs


def _has_succeeded(case: JobCase, record: AlertRecord) -> bool:
    return _runs(case).succeeded_at > (record.evidence.at or record.opened_at)


def _until_success(case: JobCase, record: AlertRecord | None) -> Finding | None:
    """Confirm the record of a periodic job until a run succeeds, however much Nomad has forgotten."""
    if record is None or not _runs(case).is_scheduled or _has_succeeded(case, record):
        return None
    last = record.evidence
    return case.found(
        evidence=AlertEvidence(at=last.at or record.opened_at, run=last.run, cause=last.cause), shares=False
    )


def _failure(case: JobCase, intro: str, run: FailedRun, at: float, *, before: str = "", after: str = "") -> Finding:
    """Return the finding about a failed *run*. Its reason follows *intro*, between the sentences *before* and *after*."""
    runs = _runs(case)
    error = runs.error_behind(run)
    statement = failure_statement(
        intro,
        run.reason,
        error.details,
        task=unless_only(error.task, runs.specs.get(run.group)),
        client=error.client,
        group=run.group if len(runs.specs) > 1 else "",
    )
    evidence = AlertEvidence(
        at=at, expires_at=0.0 if runs.is_scheduled else at + RETENTION_SECONDS, run=run.job, cause=statement.short
    )
    return case.found(
        before, statement, after, since=error.first_at or at, argument=run.job, evidence=evidence, shares=False
    )


def _failed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs = _runs(case)
    count, run = runs.retries()
    if count > case.moment.thresholds.number(alerts.RUN_FAILED, "failures"):
        intro = f"Run {run.job} has failed at least {count} times in group {run.group}"
        # Whole minutes, because each change of the evidence is saved.
        return _failure(case, intro, run, case.moment.now // 60 * 60, after="Nomad keeps trying.")
    is_flapping = runs.is_scheduled and runs.is_flapping
    if runs.last_failed or (runs.is_dispatched and runs.failed) or (is_flapping and record):
        run = runs.last_failure
        intro = f"Run {run.job} failed in group {run.group}"
        note = f"{FLAPPING} This alert ends after {STEADY_RUNS} successful runs in a row." if is_flapping else ""
        return _failure(case, intro, run, runs.failed_at, before=note, after="Nomad will not retry it.")
    return _until_success(case, record)


def _waiting(wait: RunDelay | None) -> Sentence:
    if wait is None:
        return ""
    return Statement(f"Nomad has not started {wait.job}: {wait.reason}.", first_line(wait.event or wait.reason))


def _missed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs, now = _runs(case), case.moment.now
    if runs.timing.late <= case.moment.thresholds.number(alerts.RUN_MISSED, "patience"):
        return _until_success(case, record)
    text = f"The job should have started {over(runs.timing.late)} ago."
    due_at = round(now - runs.timing.late)
    return case.found(text, _waiting(runs.timing.wait), since=due_at, evidence=AlertEvidence(at=due_at), shares=False)


def _is_on_time(case: JobCase, record: AlertRecord) -> bool | Ending:
    return _has_succeeded(case, record) if _runs(case).is_scheduled else Ending.TURNED_OFF


def _not_starting(case: JobCase, _: AlertRecord | None) -> Finding | None:
    runs = _runs(case)
    wait, now = runs.timing.wait, case.moment.now
    if wait is None or now - wait.since <= case.moment.thresholds.number(alerts.RUN_NOT_STARTING, "patience"):
        return None
    text = f"The run has waited for {over(now - wait.since)}."
    return case.found(text, _waiting(wait), since=wait.since, argument=wait.job, shares=False)


def _has_started(case: JobCase, record: AlertRecord) -> bool:
    wait = _runs(case).timing.wait
    return wait is None or wait.since > record.opened_at


def _slow(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs, allowed = _runs(case), case.job.owner.max_runtime_seconds
    if not runs.timing.running:
        return None
    if allowed:
        text = f"Its outrider_max_runtime is {duration_in_words(allowed)}."
    elif (usual := runs.usual_seconds) is not None:
        least, times = (case.moment.thresholds.number(alerts.RUN_SLOW, name) for name in ("least", "times"))
        allowed = max(least, times * usual)
        text = f"A usual run takes {duration_in_words(usual)}, and the limit is {duration_in_words(allowed)}."
    else:
        return None
    if runs.timing.running <= allowed:
        return None
    now = case.moment.now
    if wait := runs.wait_of_oldest_run(now):
        return None if record is None and _reports_wait(case) else _slow_by_waiting(case, wait, text)
    return case.found(f"This run has taken {over(runs.timing.running)}.", text, shares=False)


def _reports_wait(case: JobCase) -> bool:
    """Return whether NomadBatchJobNotStarting is due, or about to be. Its message says the same."""
    thresholds = case.moment.thresholds
    wait = _runs(case).timing.wait
    if wait is None or not thresholds.is_enabled(alerts.RUN_NOT_STARTING):
        return False
    _, severity, _ = case.job.owner.labels
    if thresholds.is_page(alerts.RUN_SLOW, severity) and not thresholds.is_page(alerts.RUN_NOT_STARTING, severity):
        return False
    delay = thresholds.number(alerts.RUN_NOT_STARTING, "patience") + thresholds.for_seconds(alerts.RUN_NOT_STARTING)
    return wait.since + delay <= case.moment.now + _SOON_SECONDS


def _slow_by_waiting(case: JobCase, wait: RunDelay, limit: str) -> Finding:
    """The run does not run, so the usual title would mislead."""
    waited = f"The run has waited for {over(case.moment.now - wait.since)}."
    alert = alerts.RUN_NOT_STARTING
    finding = case.found(waited, _waiting(wait), limit, step=alert.step, since=wait.since, shares=False)
    title = alert.titles.effect.format(name="/".join(case.key).removeprefix("default/"), its="its")
    return dataclasses.replace(finding, brief=replace(finding.brief, title=title))


def _blocking(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs = _runs(case)
    # Once a limit for its duration is known, NomadBatchJobSlow reports the run.
    has_limit = runs.usual_seconds is not None or case.job.owner.max_runtime_seconds
    if runs.timing.blocked <= case.moment.thresholds.number(alerts.RUN_BLOCKING, "patience") or (
        has_limit and not record
    ):
        return None
    text = f"Nomad has skipped every scheduled run for {over(runs.timing.blocked)}."
    return case.found(text, since=case.moment.now - runs.timing.blocked, shares=False)


def _has_finished(case: JobCase, record: AlertRecord) -> bool:
    return not _runs(case).is_busy_since(record.opened_at)


OF_RUNS: tuple[WarningEvaluator[JobCase], ...] = (
    WarningEvaluator(alerts.RUN_FAILED, _failed, _has_succeeded),
    WarningEvaluator(alerts.RUN_MISSED, _missed, _is_on_time),
    WarningEvaluator(alerts.RUN_SLOW, _slow, _has_finished),
    WarningEvaluator(alerts.RUN_NOT_STARTING, _not_starting, _has_started),
    WarningEvaluator(alerts.RUN_BLOCKING, _blocking, _has_finished),
)
