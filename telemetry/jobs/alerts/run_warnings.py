"""When each warning about a batch job is bad, and when it is good again. Pure."""

import dataclasses

from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import JobCase, WarningEvaluator
from telemetry.jobs.alerts.failed_runs import until_success
from telemetry.jobs.alerts.failed_values import failed, is_repaired
from telemetry.jobs.alerts.group_warnings import over
from telemetry.jobs.alerts.run_ends import has_succeeded, runs_of
from telemetry.jobs.attempts import RunDelay
from telemetry.jobs.statements import Sentence, Statement, first_line
from telemetry.nomad.nearest_miss import nearest_miss
from telemetry.shared.durations import duration_in_words

_SOON_SECONDS = 60.0
"""A run begins to wait a moment after it is placed, so two equal limits pass a moment apart."""


def _waiting(case: JobCase, wait: RunDelay | None) -> Sentence:
    if wait is None:
        return ""
    text = f"Nomad has not started {wait.job}: {wait.reason}."
    if wait.failure is None:
        return Statement(text, first_line(wait.event or wait.reason))
    miss = nearest_miss(wait.failure, None, is_system=case.job.kind == "sysbatch")
    return Statement(text, miss.cause, miss.step)


def _missed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs, now = runs_of(case), case.moment.now
    if runs.timing.late <= case.thresholds.number(alerts.RUN_MISSED, "patience"):
        return until_success(case, record)
    text = f"The job should have started {over(runs.timing.late)} ago."
    due_at = round(now - runs.timing.late)
    return case.found(
        text, _waiting(case, runs.timing.wait), since=due_at, evidence=AlertEvidence(at=due_at), shares=False
    )


def _is_on_time(case: JobCase, record: AlertRecord) -> bool | Ending:
    return has_succeeded(case, record) if runs_of(case).is_scheduled else Ending.TURNED_OFF


def _not_starting(case: JobCase, _: AlertRecord | None) -> Finding | None:
    runs = runs_of(case)
    wait, now = runs.timing.wait, case.moment.now
    if wait is None or now - wait.since <= case.thresholds.number(alerts.RUN_NOT_STARTING, "patience"):
        return None
    text = f"The run has waited for {over(now - wait.since)}."
    return case.found(text, _waiting(case, wait), since=wait.since, argument=wait.job, shares=False)


def _has_started(case: JobCase, record: AlertRecord) -> bool:
    wait = runs_of(case).timing.wait
    return wait is None or wait.since > record.opened_at


def _slow(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs, allowed = runs_of(case), case.job.owner.max_runtime_seconds
    if not runs.timing.running:
        return None
    if allowed:
        text = f"Its outrider_max_runtime is {duration_in_words(allowed)}."
    elif (usual := runs.usual_seconds) is not None:
        least, times = (case.thresholds.number(alerts.RUN_SLOW, name) for name in ("least", "times"))
        allowed = max(least, times * usual)
        text = f"A usual run takes {duration_in_words(usual)}, and the limit is {duration_in_words(allowed)}."
    else:
        return None
    if runs.timing.running <= allowed:
        return None
    now = case.moment.now
    if wait := runs.wait_of_oldest_run(now):
        return None if record is None and _reports_wait(case) else _slow_by_waiting(case, wait, text)
    return case.found(f"This run has taken {over(runs.timing.running)}.", text, argument=runs.oldest_run, shares=False)


def _reports_wait(case: JobCase) -> bool:
    """Return whether NomadBatchJobNotStarting is due, or about to be. Its message says the same."""
    thresholds = case.thresholds
    wait = runs_of(case).timing.wait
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
    step = "" if wait.failure else alert.step
    finding = case.found(
        waited, _waiting(case, wait), limit, step=step, since=wait.since, argument=wait.job, shares=False
    )
    title = alert.titles.effect.format(name=case.name_in_titles, its="its")
    return dataclasses.replace(finding, brief=replace(finding.brief, title=title))


def _blocking(case: JobCase, record: AlertRecord | None) -> Finding | None:
    runs = runs_of(case)
    # Once a limit for its duration is known, NomadBatchJobSlow reports the run.
    has_limit = runs.usual_seconds is not None or case.job.owner.max_runtime_seconds
    if runs.timing.blocked <= case.thresholds.number(alerts.RUN_BLOCKING, "patience") or (has_limit and not record):
        return None
    text = f"Nomad has skipped every scheduled run for {over(runs.timing.blocked)}."
    return case.found(text, since=case.moment.now - runs.timing.blocked, shares=False)


def _has_finished(case: JobCase, record: AlertRecord) -> bool:
    return not runs_of(case).is_busy_since(record.opened_at)


OF_RUNS: tuple[WarningEvaluator[JobCase], ...] = (
    WarningEvaluator(alerts.RUN_FAILED, failed, is_repaired),
    WarningEvaluator(alerts.RUN_MISSED, _missed, _is_on_time),
    WarningEvaluator(alerts.RUN_SLOW, _slow, _has_finished),
    WarningEvaluator(alerts.RUN_NOT_STARTING, _not_starting, _has_started),
    WarningEvaluator(alerts.RUN_BLOCKING, _blocking, _has_finished),
)
