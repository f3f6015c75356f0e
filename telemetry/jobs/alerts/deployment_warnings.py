"""When each warning about a deployment is bad, and when it is good again. Pure."""

from telemetry.alerting import alerts
from telemetry.alerting.records import AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import JobCase, WarningEvaluator, groups_of
from telemetry.jobs.alerts.group_warnings import over
from telemetry.jobs.policies.shortfall import is_renewed
from telemetry.jobs.statements import Sentence, Statement, in_full, stated
from telemetry.jobs.wording import missed_deadline, wait_sentence
from telemetry.nomad.job_bodies import NANOSECONDS

_STUCK: dict[str, Sentence] = {
    "paused": Statement("It is paused.", "The deployment is paused.", "Resume the deployment, or fail it."),
    "promotion": Statement(
        "The canaries are healthy and are waiting to be promoted.",
        "The canaries are healthy and are waiting to be promoted.",
        "Promote the deployment, or fail it.",
    ),
}


def _failed(case: JobCase, record: AlertRecord | None) -> Finding | None:
    progress = case.job.unsettled
    if progress is None or progress.status != "failed":
        return None
    groups = groups_of(case)
    is_repaired = progress.reverted_to or all(is_renewed(each.timeline, case.moment.now) for each in groups)
    is_reported = all(progress.at <= each.group.reported_at for each in groups)
    if record is None and is_repaired and is_reported:
        return None
    began_at = progress.deployment.CreateTime / NANOSECONDS
    too_slow = max((missed_deadline(each.timeline, began_at) for each in groups), default="")
    evidence = AlertEvidence(index=progress.deployment.JobSpecModifyIndex)
    return case.found(
        "Nomad has marked the deployment as failed.",
        _failure(case) or stated(too_slow),
        *_unplaced(case),
        case.reverted,
        since=min(filter(None, (progress.at, *(each.failing_since for each in groups))), default=0.0),
        evidence=evidence,
    )


def _failure(case: JobCase) -> Sentence:
    groups = groups_of(case)
    return max((each.failure(names_group=len(groups) > 1) for each in groups), key=in_full, default="")


def _unplaced(case: JobCase) -> tuple[Sentence, ...]:
    groups = groups_of(case)
    for group in groups:
        if sentence := group.unplaced(names_group=len(groups) > 1):
            return sentence, group.room
    return ()


def _is_deployed_again(case: JobCase, record: AlertRecord) -> bool | Ending:
    progress = case.job.progress
    is_retried = progress is not None and progress.deployment.JobSpecModifyIndex >= record.evidence.index
    if is_retried or case.job.modified != record.evidence.index:
        return Ending.REPLACED
    return False


def _stuck(case: JobCase, _: AlertRecord | None) -> Finding | None:
    progress = case.job.unsettled
    if progress is None or progress.status == "failed":
        return None
    threshold = "promotion" if progress.status == "promotion" else "patience"
    seconds = case.moment.now - progress.at
    if seconds <= case.thresholds.number(alerts.DEPLOYMENT_STUCK, threshold):
        return None
    wait = max((wait_sentence(each.timeline) for each in groups_of(case)), key=in_full, default="")
    text = f"The deployment has made no progress for {over(seconds)}."
    return case.found(
        text, _STUCK.get(progress.status, ""), *_unplaced(case), _failure(case) or wait, since=progress.at
    )


def _has_progressed(case: JobCase, record: AlertRecord) -> bool | Ending:
    progress = case.job.progress
    if record.evidence.index and case.job.modified != record.evidence.index:
        return Ending.REPLACED
    if progress is None:  # Nomad collects only deployments that have ended.
        return all(each.timeline.counts.shortfall <= 0 and not each.failures.streaks for each in groups_of(case))
    return progress.status != "failed" and (case.job.is_deployed or progress.at > record.opened_at)


OF_DEPLOYMENTS: tuple[WarningEvaluator[JobCase], ...] = (
    WarningEvaluator(alerts.DEPLOYMENT_FAILED, _failed, _is_deployed_again),
    WarningEvaluator(alerts.DEPLOYMENT_STUCK, _stuck, _has_progressed),
)
