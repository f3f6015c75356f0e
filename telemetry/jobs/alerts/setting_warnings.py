"""The warning about a job whose expectations cannot be watched. Pure."""

from collections.abc import Mapping

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import JobCase, Moment, WarningEvaluator
from telemetry.jobs.jobs import JobKey, JobState

_NO_HISTORY = (
    "outrider_target needs the history, which is off: remove it, or set serve.history.enabled in outrider.yaml."
)


def unusable_in(case: JobCase) -> str:
    """Return why some of the job's expectations are not watched, or ""."""
    lacks_history = case.moment.budgets.is_off and case.job.owner.target_percent > 0
    return case.job.unusable or (_NO_HISTORY if lacks_history else "")


def _has_unusable(case: JobCase, _: AlertRecord | None) -> Finding | None:
    problem = unusable_in(case)
    return case.found(problem, shares=False) if problem else None


def _is_corrected(case: JobCase, _: AlertRecord) -> bool:
    return not unusable_in(case)


def _stating_jobs(jobs: Mapping[JobKey, JobState], moment: Moment) -> list[JobKey]:
    """A job with an unusable expectation is never calm. One with a valid target is, so it would not be evaluated."""
    if moment.budgets.is_off:
        return [key for key, job in jobs.items() if job.unusable or job.owner.target_percent]
    return [key for key in moment.restless if jobs[key].unusable]


OF_SETTINGS: tuple[WarningEvaluator[JobCase], ...] = (
    WarningEvaluator(alerts.EXPECTATION_INVALID, _has_unusable, _is_corrected, jobs=_stating_jobs),
)
