"""Decides which alerts share an incident: those with the same cause that began at about the same time. Pure.

The first message of an incident goes out at once, but an update can take five minutes. So a page joins an
incident only if that incident has already paged for the same cause, or has named the job.
"""

import re
import zlib
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable
from itertools import groupby, zip_longest
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind, counted
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertRecord, Brief, IncidentDetails, SharedIncident, Subject
from telemetry.alerting.results import Finding

WAVE_JOBS = 3
WAVE_SECONDS = 30.0
"""`WAVE_JOBS` jobs that fail within this time are one incident, even without a known cause. Warnings need alike errors."""
CAUSE_SECONDS = 60.0
"""A cause that recurs after more than this time starts a new incident."""
JOIN_SECONDS = 600.0
"""How long alerts can join an incident. After an election, Nomad needs five minutes to mark a zone's allocations lost."""
JOBS_BYTES_MAX = 1_400
"""Maximum size of the list of affected jobs. It shares a label with the cause, and Mimir allows 2,048 bytes."""
FIRST_LINES_MAX = 10
FIRST_LINE_LETTERS_MAX = 160
"""Ten such lines fit into one notification."""
_PLACE_OR_COUNT = re.compile(
    r" \((?:group|task|client) .*|(?<!code )(?<!signal )(?<!HTTP )\b\d+(?:\.\d+)?", re.IGNORECASE
)


class Candidate(NamedTuple):
    """A job whose finding is not in an incident yet, and the finding's start time."""

    start: float
    job: Subject
    cause: Cause | None = None
    is_new_version: bool = False
    first_line: Callable[[], str] | None = None
    """Returns the first line of its own message. Thousands of jobs can fail at once, and only a few are asked."""
    error: str = ""
    """The `error_kind` of a warning."""


def error_kind(alert: AlertDefinition, brief: Brief) -> str:
    """Return the same text for warnings whose errors differ only in places and counts. A page has none."""
    if alert is JOB_DOWN or not alert.is_of_job:
        return ""
    return _PLACE_OR_COUNT.sub("", brief.cause.partition(". ")[0].removesuffix("."))


def shortened_line(line: str) -> str:
    """Return a job's first line as it stands in a list of several."""
    if len(line) <= FIRST_LINE_LETTERS_MAX:
        return line
    return f"{line[:FIRST_LINE_LETTERS_MAX].rpartition(' ')[0]} ..."


def _name(job: Subject) -> str:
    return f"{job[0]}/{job[1]:.200}"


def _jobs_to_name(jobs: set[Subject]) -> tuple[Subject, ...]:
    """Choose *jobs* round-robin by namespace, shortest names first, so that truncation treats teams fairly."""
    teams = [list(own) for _, own in groupby(sorted(jobs), lambda job: job[0])]
    chosen: list[Subject] = []
    size = 0
    for turn in zip_longest(*teams):
        for job in sorted(filter(None, turn), key=lambda job: len(_name(job))):
            size += len(_name(job).encode())
            if size > JOBS_BYTES_MAX:
                return tuple(chosen)
            chosen.append(job)
            size += len(", ")
    return tuple(chosen)


def _details(cause: Cause | None, jobs: set[Subject]) -> IncidentDetails:
    named = _jobs_to_name(jobs)
    details = IncidentDetails(jobs=named, has_more_jobs=len(named) < len(jobs))
    if cause is None:
        return details
    return replace(details, kind=cause.kind.name, name=cause.name, namespace=cause.namespace)


def _names(details: IncidentDetails) -> str:
    names = ", ".join(map(_name, details.jobs))
    return f"{names} and more" if details.has_more_jobs else names


class Grouping:
    """Assigns one alert's newly due findings to incidents."""

    def __init__(
        self,
        alert: AlertDefinition,
        records: Collection[AlertRecord],
        candidates: Iterable[Candidate],
        now: float,
    ) -> None:
        self._alert = alert
        self._now = now
        incidents = {each.shared_incident.identity: each.shared_incident for each in records if each.shared_incident}
        recent = (each for each in incidents.values() if now - each.opened_at <= JOIN_SECONDS)
        self._recent = sorted(recent, key=lambda each: each.opened_at)
        self._candidates: dict[str, list[tuple[float, Subject]]] = {}
        self._new_versions: set[Subject] = set()
        self._first_lines: dict[Subject, Callable[[], str]] = {}
        for each in candidates:
            if each.first_line:
                self._first_lines.setdefault(each.job, each.first_line)
            self._new_versions.update([each.job] * each.is_new_version)
            key, since = self._place(each.cause, each.start, each.error)
            self._candidates.setdefault(key, []).append((since, each.job))
        for same_cause in self._candidates.values():
            same_cause.sort()

    def incident_of(
        self, finding: Finding, start: float, *, is_page: bool, is_private: bool = False
    ) -> SharedIncident | None:
        """Return the incident that *finding* joins or opens; None if it is an incident by itself.

        An alert that *is_private* lists no other jobs. Its team is paged in any case, so no message needs to name it.
        """
        cause, is_of_job = finding.cause, self._alert.is_of_job
        key, since = self._place(cause, start, error_kind(self._alert, finding.brief))
        window = CAUSE_SECONDS if cause else WAVE_SECONDS
        for each in reversed(self._recent):
            is_named = since <= each.opened_at and each.names(finding.subject[:2])
            is_notified = is_of_job and each.is_page and (cause is not None or is_named)
            is_notified &= is_private or not each.is_unlisted
            if each.key == key and abs(since - each.since) <= window and (is_notified or not is_page):
                return each
        others = self._candidates.get(key, [])
        first, last = (
            bisect_left(others, (since - window,)),
            bisect_right(others, since + window, key=lambda each: each[0]),
        )
        jobs = {job for _, job in others[first:last]} if is_of_job else {*finding.jobs}
        if len(jobs) < (WAVE_JOBS if cause is None else 1 if cause.definition.has_own_alert else 2):
            return None
        title = self._title(cause, jobs)
        identity = f"{key} {since:.0f} {is_page}" + " unlisted" * is_private
        number = f"{zlib.crc32(identity.encode()):08x}"
        details = _details(cause, jobs)
        if cause is None and self._first_lines:
            details = replace(details, first_lines=tuple(map(self._first_line, details.jobs[:FIRST_LINES_MAX])))
        self._recent.append(
            SharedIncident(
                number, title, key, since, self._now, is_page, _names(details), is_unlisted=is_private, details=details
            )
        )
        return self._recent[-1]

    def _first_line(self, job: Subject) -> str:
        return shortened_line(self._first_lines[job]()) if job in self._first_lines else ""

    def _place(self, cause: Cause | None, start: float, error: str) -> tuple[str, float]:
        if cause:
            return cause.key, cause.since or start
        return (
            f"{self._alert.name} {zlib.crc32(error.encode(errors='replace')):08x}" if error else self._alert.name,
            start,
        )

    def _title(self, cause: Cause | None, jobs: set[Subject]) -> str:
        """Return the incident's title. It never changes, so it says "at least" if more jobs can join."""
        if cause is None:
            why = "each with a new version" if jobs <= self._new_versions else "cause unknown"
            if self._alert is JOB_DOWN:
                return f"{len(jobs)} jobs failed together, {why}"
            return f"{self._alert.name} for at least {len(jobs)} jobs, {why}"
        if cause.kind is CauseKind.JOB:
            others = sum(each != cause.job for each in jobs)
            return f"{cause.text}, and {counted(others, 'job')} that depend{'s' * (others == 1)} on it"
        if cause.kind is CauseKind.STOPPED:
            return f"{cause.text}, and {counted(len(jobs), 'job')} that depend on it fail"
        extent = ", ".join(filter(None, (cause.hosts, counted(len(jobs), "job"))))
        is_whole = cause.kind is CauseKind.ZONE or (self._alert is JOB_DOWN and not cause.definition.state_of_clients)
        return f"{cause.text}: {'' if is_whole else 'at least '}{extent}"
