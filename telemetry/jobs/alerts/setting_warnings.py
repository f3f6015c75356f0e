"""The warning about a job whose expectations cannot be watched. Pure."""

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import JobCase, WarningEvaluator


def _has_unusable(case: JobCase, _: AlertRecord | None) -> Finding | None:
    return case.found(case.job.unusable, shares=False) if case.job.unusable else None


def _is_corrected(case: JobCase, _: AlertRecord) -> bool:
    return not case.job.unusable


OF_SETTINGS: tuple[WarningEvaluator[JobCase], ...] = (
    WarningEvaluator(alerts.EXPECTATION_INVALID, _has_unusable, _is_corrected),
)
