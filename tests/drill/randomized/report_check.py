"""Checks the down time in the report of each `outrider serve` against what the tasks recorded."""

from collections.abc import Iterator
from typing import NamedTuple

from tests.drill.judge.allowances import MARGIN
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import JOB_DOWN, Subject
from tests.drill.randomized.findings import Finding, Flaw
from tests.drill.randomized.margins import SERVED
from tests.drill.randomized.record import Kind, Record, Reported
from tests.drill.randomized.truth import GroupTruth, Sight

WITHIN = 10.0


class Comparison(NamedTuple):
    """The seconds that a job was down between *start* and *end*, apart from the time that the report calls unknown."""

    serve: str
    job: str
    start: float
    end: float
    reported: float
    certain: float
    possible: float

    @property
    def error(self) -> float:
        """How far the report is outside of what can be true."""
        return max(self.certain - self.reported, self.reported - self.possible, 0.0)


def findings(record: Record) -> Iterator[Finding]:
    """Yield each outage whose reported down time is wrong. A record without reports has none."""
    for each in record.reports:
        # A drill that was cut off may end while `serve` or Nomad is down.
        if each.error and record.is_settled:
            yield Finding(Flaw.DOWN_TIME, record.seconds, record.seconds, f"{each.serve}: {each.error}")
    for one in comparisons(record):
        if one.error > WITHIN:
            what = f"{one.serve} reports {one.reported:.0f} s down; true are {one.certain:.0f} to {one.possible:.0f} s"
            yield Finding(Flaw.DOWN_TIME, one.start, one.end, what, Subject(JOB_DOWN, one.job))


def summary(record: Record) -> Iterator[str]:
    """Yield a line for each report. It shows how much the report proves, because unknown time is never wrong."""
    compared = list(comparisons(record))
    for each in record.reports:
        own = [one for one in compared if one.serve == each.serve]
        unknown = _unseen(each).within(record.watched, each.until).seconds
        figures = (
            f"{sum(one.certain > 0 for one in own)} certain outages in view,"
            f" largest error {max((one.error for one in own), default=0.0):.1f} s,"
            f" {unknown:.0f} of {each.until - record.watched:.0f} s unknown"
        )
        yield f"report of {each.serve}: {f'not read: {each.error}' if each.error else figures}"


def comparisons(record: Record) -> Iterator[Comparison]:
    """Yield each true outage of each job, and each reported outage that overlaps none."""
    reports, sight = [each for each in record.reports if not each.error], Sight(record)
    for job in record.jobs if reports else ():
        truths = [] if job.is_periodic else [GroupTruth(record, job, group, sight) for group in job.groups]
        certain = union(map(_certainly_down, truths))
        possible = certain | union(map(_possibly_down, truths))
        for report in reports:
            yield from _of_job(report, job.key, certain - _forgotten(record, report.serve, job.key), possible)


def _forgotten(record: Record, serve: str, job: str) -> Spans:
    """Return the earlier life of a job that was stopped or purged before *serve* lost its history."""
    lost_at = max((act.ended for act in record.acts if act.kind is Kind.STATE_LOST and act.target == serve), default=0)
    removals = (act for act in record.acts if act.kind in {Kind.STOP, Kind.PURGE} and act.target == job)
    return Spans((0.0, act.made) for act in removals if act.began < lost_at)


def _certainly_down(truth: GroupTruth) -> Spans:
    """An outage that outlasts its grace period counts from the moment at which the service stopped."""
    return union(outage.down | Spans([(outage.stopped, outage.start)]) for outage in truth.certain)


def _possibly_down(truth: GroupTruth) -> Spans:
    """Return the outages, and the gaps of the replacements that may have failed, or were given up, before they served."""
    # A short run within an outage is no recovery.
    outages = Spans((outage.stopped, max(end for _, end in outage.down)) for outage in truth.possible)
    too_short = SERVED + MARGIN
    gaps = truth.doubtful.moved(0, too_short).moved(0, -too_short)
    unsuccessful = []
    for start, end in gaps:
        endings = [at for at, _ in (*outages, *truth.released) if start <= at <= end]
        if endings and truth.most_grace(start) > start:
            unsuccessful.append((start, min(endings)))
    return outages | Spans(unsuccessful)


def _of_job(report: Reported, job: str, certain: Spans, possible: Spans) -> Iterator[Comparison]:
    times = next((each for each in report.jobs if each.job == job), None)
    down = Spans(times.down if times else ())
    # A job that was purged while `serve` could not see is missing, and its time is unknown like that of the others.
    unknown = Spans(times.unknown) if times else _unseen(report)
    seen = Spans([(0.0, report.until)]) - unknown
    for start, end in possible | down:
        figures = ((each.within(start, end) & seen).seconds for each in (certain, possible))
        yield Comparison(report.serve, job, start, end, down.within(start, end).seconds, *figures)


def _unseen(report: Reported) -> Spans:
    """Return the unknown time of the job that has the least."""
    everything = Spans([(0.0, report.until)])
    return min((Spans(each.unknown) for each in report.jobs), key=lambda each: each.seconds, default=everything)
