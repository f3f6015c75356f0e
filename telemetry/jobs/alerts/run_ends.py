"""How a record of NomadBatchJobFailed ends. Only a success of the same work is a recovery. Pure."""

from telemetry.alerting.records import AlertRecord, Ending
from telemetry.jobs import frequent_runs
from telemetry.jobs.alerts.cases import JobCase
from telemetry.jobs.failure_log import LoggedFailure
from telemetry.jobs.runs import Runs


def runs_of(case: JobCase) -> Runs:
    """Return the runs of a batch job."""
    assert case.job.runs is not None
    return case.job.runs


def has_succeeded(case: JobCase, record: AlertRecord) -> bool:
    """Return whether a run has succeeded after the fault of *record*."""
    return runs_of(case).succeeded_at > (record.evidence.at or record.opened_at)


def is_repaired(case: JobCase, record: AlertRecord) -> bool | Ending:
    """Return whether the failed work has succeeded, or else how the record ends without that."""
    runs = runs_of(case)
    if record.evidence.usual_share is not None:
        return outage_end(runs, record) or False
    if not runs.is_dispatched:
        return has_succeeded(case, record)
    if ending := settled_end(runs, record):
        return ending
    is_under_way = record.evidence.run in runs.open
    return Ending.EXPIRED if has_succeeded(case, record) and not is_under_way else False


def settled_end(runs: Runs, record: AlertRecord) -> Ending | None:
    """Return the end of a record whose failed runs have all been repeated with success, stopped or purged."""
    failures = _failures_of(runs, record)
    if failures:
        undone = [failure.run.job for failure in failures if not failure.is_repaired]
    else:  # Nomad was still retrying the run.
        undone = [] if runs.log.has_succeeded(record.evidence.run) else [record.evidence.run]
    if not undone:
        return Ending.RECOVERED
    return runs.withdrawn[undone[-1]] if all(job in runs.withdrawn for job in undone) else None


def outage_end(runs: Runs, record: AlertRecord) -> Ending | None:
    """Return how the record about a failing job ends, or None while the job is failing."""
    evidence = record.evidence
    repaired = [failure.is_repaired for failure in _failures_of(runs, record)]
    if runs.is_family and repaired and all(repaired):
        return Ending.RECOVERED  # Their repeats are jobs of their own, so the family may get no further run.
    if runs.succeeded_at <= evidence.at:
        return None
    if not frequent_runs.has_recovered(runs.recent, evidence.began_at, evidence.usual_share or 0):
        return None
    # A few of the runs would also have failed without the outage.
    is_repeated = 2 * sum(repaired) > len(repaired)
    return Ending.RECOVERED if is_repeated or not runs.is_dispatched else Ending.EXPIRED


def _failures_of(runs: Runs, record: AlertRecord) -> list[LoggedFailure]:
    """Return the failed runs that *record* names, and all later ones."""
    return runs.log.ended_from(record.evidence.began_at or record.evidence.at)
