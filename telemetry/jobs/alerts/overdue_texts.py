"""Writes the findings of NomadBatchJobOverdue. They claim no more than Outrider has seen. Pure."""

from typing import NamedTuple

from telemetry.alerting.records import AlertEvidence, Brief
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import name_in_titles
from telemetry.jobs.alerts.value_news import recovery_title, subject_in_words, values_in_words
from telemetry.jobs.dispatch_values import UNTRACKED
from telemetry.jobs.expected_runs import VALUES_MAX, Expectation
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.outcomes import Outcomes
from telemetry.shared.durations import duration_in_words

_TOO_MANY_STEP = "List the values that are over in `outrider_retired`, or choose a key with fewer values."
_STOPPED_STEP = "Start the job again. If it is no longer needed, purge it."


class Overdue(NamedTuple):
    """The *names* that are late: values, or the whole job. *job* is None if Nomad does not run it."""

    key: JobKey
    expectation: Expectation
    names: tuple[str, ...]
    job: JobState | None
    is_stopped: bool
    now: float


def finding_of(overdue: Overdue) -> Finding:
    """Return the finding. The first name gives the cause."""
    expectation = overdue.expectation
    late = [outcomes for name in overdue.names if name != UNTRACKED and (outcomes := expectation.outcomes_of(name))]
    brief = _too_many(overdue) if overdue.names[0] == UNTRACKED else _late(overdue, late)
    evidence = AlertEvidence(
        names=overdue.names,
        each=expectation.each,
        began_at=max((outcomes.counts_from for outcomes in late), default=0.0),
        cause=brief.cause,
    )
    return Finding(
        overdue.key,
        f"{brief.cause} {brief.evidence}".strip(),
        expectation.last_member,
        expectation.owner.labels,
        evidence=evidence,
        is_of_family=bool(expectation.last_member),
        has_logs=False,
        brief=brief,
    )


def _late(overdue: Overdue, late: list[Outcomes]) -> Brief:
    expectation = overdue.expectation
    job = name_in_titles(overdue.key)
    limit = expectation.owner.succeeds_within_seconds
    subject = subject_in_words(job, expectation, overdue.names)
    first = subject_in_words(job, expectation, overdue.names[:1])
    cause = (_last_success(first, late[0], overdue), values_in_words(expectation, overdue.names), _whereabouts(overdue))
    evidence = (f"It must succeed every {duration_in_words(limit)}.", _doubt(late[0], expectation))
    return Brief(
        title=f"{subject} is overdue",
        recovery=recovery_title(job, expectation, overdue.names),
        cause=" ".join(filter(None, cause)),
        step=_STOPPED_STEP if overdue.is_stopped else "",
        evidence=" ".join(filter(None, evidence)),
        since=min(outcomes.counts_from for outcomes in late) + limit,
    )


def _last_success(subject: str, outcomes: Outcomes, overdue: Overdue) -> str:
    age = duration_in_words(overdue.now - outcomes.counts_from)
    if not outcomes.succeeded_at:
        return f"Outrider began to expect {subject} {age} ago, and has seen no success."
    if _doubt(outcomes, overdue.expectation):
        return f"The last known success of {subject} was {age} ago."
    return f"{subject} last succeeded {age} ago."


def _doubt(outcomes: Outcomes, expectation: Expectation) -> str:
    if expectation.unseen_until <= outcomes.counts_from and expectation.unread_since is None:
        return ""
    return "Outrider has not watched all that time, so Nomad may have collected a successful run unseen."


def _whereabouts(overdue: Overdue) -> str:
    if overdue.is_stopped:
        return "The job is stopped."
    if overdue.job is not None:
        return "A run is under way." if _is_only_run_busy(overdue.job) else ""
    if not overdue.expectation.index:
        return "The settings name this job, but Outrider has never seen it."
    return "Nomad no longer has the job."


def _is_only_run_busy(job: JobState) -> bool:
    """The run of a job with values can be that of another value."""
    return job.runs is not None and job.runs.values is None and job.runs.timing.running > 0


def _too_many(overdue: Overdue) -> Brief:
    expectation = overdue.expectation
    others = overdue.names[1:]
    cause = f"Outrider follows {VALUES_MAX:,} values of {expectation.each}. It cannot tell if the others are overdue."
    subject = subject_in_words("The job", expectation, others) if others else ""
    return Brief(
        title=f"{name_in_titles(overdue.key)} has too many values",
        cause=cause,
        step=_TOO_MANY_STEP,
        evidence=f"{subject} is overdue. {values_in_words(expectation, others)}".strip() if others else "",
    )
