"""What one visitor sees of a region's last seven days: three sentences, and a strip for each job that was down."""

from collections import defaultdict
from collections.abc import Sequence

from compose.inspection.noise import OCCASIONS_MIN, SourceKind
from compose.inspection.report import NoiseSource, Report
from compose.serve.evidence.tallies import record_id
from compose.serve.messages.fields import began_at
from compose.serve.queries.callers import CallerRefused
from compose.serve.web.markup import job_label
from compose.serve.web.report import DISABLED, UNREADABLE, ReportEndpoint
from compose.serve.web.rows import OutageRow
from compose.serve.web.strip import WEEK_BARS, WEEK_SECONDS, JobAlerts, WeekStrip, week_strip
from compose.serve.web.views import RegionView
from telemetry.alerting.alerts import CLIENT_DOWN, NO_LEADER, QUORUM_LOST, SERVER_DOWN
from telemetry.alerting.causes import JobKey, counted
from telemetry.alerting.records import Subject
from telemetry.history.availability import SERVING_TYPES, JobAvailability
from telemetry.history.store import StoreError
from telemetry.jobs.intervals import OPEN, Interval
from telemetry.shared.durations import short_duration

STRIPS_MAX = 100
_NAMES_MAX = 3
_NOISY_MESSAGES = 2 * OCCASIONS_MIN
"""As many messages as that many outages cause."""


class WeekView:
    """The week of one region. Without a *report*, *refusal* has the reason."""

    def __init__(self, view: RegionView, reports: ReportEndpoint) -> None:
        self.view = view
        self.report: Report | None = None
        self.refusal = ""
        self.sentences: list[str] = []
        self.down: list[JobAvailability] = []
        """The jobs that were down, the longest first."""
        self.strips: list[WeekStrip] = []
        self.rows: list[OutageRow] = []
        if not view.plan.history.enabled:
            self.refusal = DISABLED
            return
        try:
            self._read(reports)
        except CallerRefused as error:
            self.refusal = str(error)
        except StoreError:
            self.refusal = UNREADABLE

    def _read(self, reports: ReportEndpoint) -> None:
        view = self.view
        report = reports.week(view.plan, (view.cluster, view.region), view.watched, view.rights)
        self.down = down_jobs(report)
        drawn = [(job.namespace, job.job) for job in self.down[:STRIPS_MAX]]
        self.strips = list(strips_of(view, drawn, report.until).values())
        self.rows = view.rows_since(report.since)
        self.sentences = sentences_of(report, sees_everything=view.rights.is_management())
        self.report = report


def strips_of(view: RegionView, jobs: Sequence[JobKey], until: float) -> dict[JobKey, WeekStrip]:
    """Return the weeks of *jobs*, which the visitor may read, in their order. Raises StoreError."""
    since = until - WEEK_SECONDS
    alerts = _alerts_by_job(view, jobs)
    strips = {}
    for period in view.watched.history.periods(jobs, Interval(since, until), WEEK_BARS):
        job = period.job.namespace, period.job.job
        strips[job] = week_strip(period, since, alerts[job])
    return strips


def _alerts_by_job(view: RegionView, jobs: Sequence[JobKey]) -> dict[JobKey, JobAlerts]:
    tallies = view.watched.incident_history.tallies
    silenced = defaultdict[Subject, list[Interval]](list)
    paged = defaultdict[Subject, list[Interval]](list)
    for record in view.pages_of(set(jobs)):
        tally = tallies.get(record_id(record))
        intervals = silenced if tally and tally.is_planned else paged
        intervals[record.job].append(Interval(began_at(record), record.ended_at or OPEN))
    return {job: JobAlerts(silenced[job], paged[job]) for job in jobs}


def down_jobs(report: Report) -> list[JobAvailability]:
    """Return the jobs that were down, the longest first."""
    return sorted((job for job in report.jobs if job.down_seconds), key=lambda job: -job.down_seconds)


def sentences_of(report: Report, *, sees_everything: bool) -> list[str]:
    """Return what was down, for how long, and what was noisy."""
    down = down_jobs(report)
    serving = [job for job in report.jobs if job.type in SERVING_TYPES]
    seen_seconds = max((job.up_seconds + job.down_seconds for job in serving), default=0.0)
    if down:
        jobs = f"{_names(down)} {'was' if len(down) == 1 else 'were'} down"
    elif seen_seconds:
        jobs = f"No job{'' if sees_everything else ' that you may read'} was down"
    else:
        jobs = "Outrider has seen no service or system job run"
    agents = _agent_outage(report)
    what = f"{jobs}, {'and' if down else 'but'} {agents}." if agents else f"{jobs}."
    return [what, _how_long(down, seen_seconds), _noise(report.noise.sources if report.noise else ())]


def _names(jobs: Sequence[JobAvailability]) -> str:
    names = [job_label((job.namespace, job.job)) for job in jobs]
    if len(names) > _NAMES_MAX:
        names[_NAMES_MAX - 1 :] = [f"{len(names) - _NAMES_MAX + 1:,} more jobs"]
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def _agent_outage(report: Report) -> str:
    """Return the worst outage of the servers and clients, or ""."""
    outages = (
        ({QUORUM_LOST.name, NO_LEADER.name}, "Nomad had no leader"),
        ({SERVER_DOWN.name}, "a server was down"),
        ({CLIENT_DOWN.name}, "a client was down"),
    )
    for alerts, words in outages:
        durations = [each.duration_seconds for each in report.incidents if alerts.intersection(each.alerts)]
        if len(durations) == 1:
            return f"{words} for {short_duration(durations[0])}"
        if durations:
            return f"{words} {len(durations)} times, for up to {short_duration(max(durations))}"
    return ""


def _how_long(down: Sequence[JobAvailability], seen_seconds: float) -> str:
    if not down:
        return f"Outrider saw jobs run for {short_duration(seen_seconds)} of the week." if seen_seconds else ""
    worst = down[0]
    name = job_label((worst.namespace, worst.job))
    length = f"{short_duration(max(worst.down_seconds, 1))} in {counted(worst.outages, 'outage')}"
    if len(down) == 1:
        return f"{name} was down for {length}."
    total = short_duration(sum(job.down_seconds for job in down))
    return f"The down time adds up to {total}, and {name} had the most: {length}."


def _noise(sources: Sequence[NoiseSource]) -> str:
    """*sources* has the largest first."""
    noisy = (each for each in sources if each.alerts >= OCCASIONS_MIN or (each.messages or 0) >= _NOISY_MESSAGES)
    source = next(noisy, None)
    if source is None:
        return "Nothing was noisy."
    name = job_label((source.namespace, source.name)) if source.namespace else source.name
    if source.kind == SourceKind.POOL.value:
        name = f"node pool {name}"
    messages = f" and {counted(source.messages, 'message')}" if source.messages else ""
    return f"The noisiest was {name}, with {counted(source.alerts, 'alert')}{messages}."
