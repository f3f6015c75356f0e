"""What one visitor sees of the list of jobs, and of one job."""

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple
from urllib.parse import quote, urlencode

from msgspec.structs import replace

from compose.serve.evidence.month import RANKS, Month, rank_of
from compose.serve.evidence.recorded import RecordedIncident
from compose.serve.queries.callers import in_parallel
from compose.serve.queries.changes import changes_around
from compose.serve.web.budget import months_of
from compose.serve.web.strip import WeekStrip
from compose.serve.web.views import RegionView
from compose.serve.web.week import strips_of
from telemetry.alerting.alerts import BY_NAME, JOB_DOWN
from telemetry.alerting.records import Subject
from telemetry.changes.change import Change
from telemetry.explaining.changes import changes_of
from telemetry.history.availability import (
    KEPT_SECONDS,
    SERVING_TYPES,
    AvailabilityState,
    JobAvailability,
    JobRuns,
    Outage,
)
from telemetry.history.job_history import JobHistory
from telemetry.history.store import StoreError
from telemetry.jobs.intervals import Interval
from telemetry.nomad.job_bodies import NANOSECONDS

PAGE_JOBS = 50
CHANGES_MAX = 4

_OFF = "Outrider keeps no availability, outages or runs, because `serve.history.enabled` is off in outrider.yaml."
_UNREADABLE = (
    "The history cannot be read, so availability, outages and runs are unknown. The log of `outrider serve` has the"
    " reason."
)
_WARNED = RANKS[AvailabilityState.UNKNOWN] - 0.5


class ListedJob(NamedTuple):
    """A job in a list. *alert* is the phrase of an open warning about it."""

    view: RegionView
    month: Month
    job: JobAvailability
    alert: str
    week: WeekStrip | None = None

    @property
    def key(self) -> tuple[str, str]:
        """Its namespace and ID."""
        return self.job.namespace, self.job.job

    @property
    def has_bad_run(self) -> bool:
        """Whether its last run failed or was missed."""
        return self.job.state in {AvailabilityState.FAILED, AvailabilityState.MISSED}

    @property
    def tone(self) -> str:
        """The style of its card."""
        if self.job.state is AvailabilityState.DOWN:
            return "critical"
        if self.alert or self.has_bad_run:
            return "warning"
        return "resolved" if self.job.state in {AvailabilityState.UP, AvailabilityState.OK} else "expired"


class ShownVersion(NamedTuple):
    """A version of a job, and how it differs from the one before."""

    number: int
    submitted: float
    is_stable: bool
    changes: list[str]


class Past:
    """Reads the history of a region for one page, and collects in *problems* what the page must say about it."""

    def __init__(self, view: RegionView) -> None:
        self.view = view
        self.problems = dict.fromkeys(each.text for each in view.watched.history.problems())
        self.gap = ""
        self.hides_namespaces = False

    def read[T](self, question: Callable[[JobHistory], T]) -> T | None:
        """Return the answer to *question*, or None if the history is off or unreadable."""
        if not self.view.plan.history.enabled:
            self.problems[_OFF] = None
            return None
        try:
            return question(self.view.watched.history)
        except StoreError:
            self.problems[_UNREADABLE] = None
            return None

    def entries(self, limit: int, words: Collection[str] = (), only: Subject = ()) -> tuple[int, list[ListedJob]]:
        """Return how many jobs that the visitor may read match *words*, and at least the worst *limit* of them."""
        view, month = self.view, self.read(lambda _: self.view.watched.month.get())
        if month is None:
            return 0, []
        jobs = [each for each in month.jobs if (each.namespace, each.job) == only] if only else month.jobs
        namespaces = {each.namespace for each in jobs}
        readable = view.rights.readable(namespaces)
        self.hides_namespaces = readable != namespaces
        alert_store = view.region_state.alert_store
        warnings = (each for each in BY_NAME.values() if each.phrase and each is not JOB_DOWN)
        alerts = {subject[:2]: each.phrase for each in warnings for subject in alert_store.notified(each)}
        pages, workload = alert_store.open(JOB_DOWN).values(), view.region_state.workload
        # The page of a flapping job stays open while the job serves.
        held = {each.job for each in pages if each.is_flapping and workload and not workload.is_down(each.job)}
        paged = {each.job for each in pages if not view.is_recovering([each])} - held
        alerts |= {
            each.job: "is flapping" if each.job in held else "is recovering" for each in pages if each.job not in paged
        }
        count, found = 0, list[ListedJob]()
        for stored in jobs:
            if stored.namespace not in readable:
                continue
            key = stored.namespace, stored.job
            # The month may be minutes old, and a job that has just paged must not look healthy.
            job, alert = replace(stored, state=AvailabilityState.DOWN) if key in paged else stored, alerts.get(key, "")
            if words and not _matches(job, alert, words):
                continue
            count += 1
            # The month is sorted, so only an alert can move a later job to the front.
            if count <= limit or alert or job is not stored:
                found.append(ListedJob(view, month, job, alert))
        return count, found

    def with_weeks(self, entries: Sequence[ListedJob]) -> list[ListedJob]:
        """Return *entries* with a strip for each service and system job of this region."""
        view = self.view
        jobs = [entry.key for entry in entries if entry.view is view and entry.job.type in SERVING_TYPES]
        if not jobs:
            return list(entries)
        strips = self.read(lambda job_history: strips_of(view, jobs, job_history.kept().end)) or {}
        return [entry._replace(week=strips.get(entry.key)) if entry.view is view else entry for entry in entries]


class JobList:
    """One page of the jobs of all regions that match the search, the worst first."""

    def __init__(self, views: Sequence[RegionView], query: Mapping[str, str]) -> None:
        self._query = query
        self.pasts = [Past(view) for view in views]
        words, page = set(query.get("q", "").casefold().split()), query.get("page", "")
        asked = max(1, int(page[:9])) if page.isdecimal() else 1

        def read(past: Past) -> tuple[int, list[ListedJob]]:
            entries = past.entries(asked * PAGE_JOBS, words)
            past.gap = past.view.gap
            return entries

        found = in_parallel(read, self.pasts)
        self.count = sum(count for count, _ in found)
        self.pages = max(1, math.ceil(self.count / PAGE_JOBS))
        self.number = min(asked, self.pages)
        entries = sorted((each for _, own in found for each in own), key=_rank)
        self.entries = entries[(self.number - 1) * PAGE_JOBS :][:PAGE_JOBS]
        for past in self.pasts:
            self.entries = past.with_weeks(self.entries)

    def link(self, number: int) -> str:
        """Return the relative URL of another page of the same search."""
        return f"jobs?{urlencode({**self._query, 'page': number})}"


class JobView:
    """The page of one job that the visitor may read."""

    def __init__(self, view: RegionView, job: Subject) -> None:
        self._view, self.job = view, job
        self.past = Past(view)
        _, entries = self.past.entries(1, only=job)
        self.entry = next(iter(self.past.with_weeks(entries)), None)
        self.why, self._evidence = view.why(job)
        self.changes = self.past.read(self._changes)
        self.runs: JobRuns | None = self.past.read(lambda job_history: job_history.runs(*job))
        self.months = self.past.read(lambda job_history: months_of(job_history, (job[0], job[1])))
        found = self.past.read(
            lambda job_history: job_history.outages(job[0], job[1], view.now - KEPT_SECONDS, job_history.now())
        )
        self.outages = None if found is None else [(each, self._incident_of(each)) for each in found]

    @cached_property
    def incidents(self) -> list[RecordedIncident]:
        """The incidents that the job was in, each with only the job's records. The newest is first."""
        return self._view.incidents_of(self.job)

    def _incident_of(self, outage: Outage) -> RecordedIncident | None:
        """Return the incident that paged for *outage*. A short outage has none."""
        pages = (each for each in self.incidents if any(record.alert == JOB_DOWN.name for record in each.records))
        return next(
            (
                each
                for each in pages
                if each.first.opened_at <= (outage.end or math.inf) and outage.start < (each.ended_at or math.inf)
            ),
            None,
        )

    def _changes(self, job_history: JobHistory) -> list[Change]:
        view, now = self._view, job_history.now()
        jobs = [(self.job[0], self.job[1])]
        return changes_around(view.watched, jobs, Interval(now - KEPT_SECONDS, now), view.rights.reads_changes)

    @property
    def versions(self) -> list[ShownVersion] | None:
        """The versions that Nomad has, the newest first; None if they could not be read."""
        if self._evidence is None:
            return None
        found, diffs = [], iter(self._evidence.diffs)
        for job in self._evidence.versions:
            changes = list(map(str, changes_of(diff))) if (diff := next(diffs, None)) else []
            more = [f"and {len(changes) - CHANGES_MAX} more"] if len(changes) > CHANGES_MAX else []
            found.append(
                ShownVersion(job.Version, job.SubmitTime / NANOSECONDS, job.Stable, changes[:CHANGES_MAX] + more)
            )
        return found

    @property
    def in_nomad(self) -> str:
        """The address of the job in Nomad's UI, on a server that answers."""
        job = self._evidence.job if self._evidence else None  # For a family, it is one of its jobs.
        name = f"{quote(job.ID if job else self.job[1], safe='')}@{quote(self.job[0], safe='')}"
        # Without a region, Nomad's UI opens the region that the browser has used last.
        region = urlencode({"region": self._view.place.region})
        return f"{self._view.rights.nomad.api.address}/ui/jobs/{name}?{region}"


def _matches(job: JobAvailability, alert: str, words: Collection[str]) -> bool:
    text = f"{job.namespace}/{job.job} {job.team} {job.type} {job.state.value} {alert}".casefold()
    return all(word in text for word in words)


def _rank(entry: ListedJob) -> tuple[float, float, str, str]:
    rank, share = rank_of(entry.job)
    return min(rank, _WARNED) if entry.alert else rank, share, entry.job.namespace, entry.job.job
