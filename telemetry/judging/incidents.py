"""Decides which alerts share an incident: those with the same cause that began at about the same time. Pure.

The first message of an incident goes out at once, but an update can take five minutes. So a page joins an
incident only if that incident has already paged for the same cause, or has named the job.
"""

import zlib
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable
from itertools import groupby, zip_longest
from typing import NamedTuple

from msgspec.structs import replace

from telemetry.judging.alerts import JOB_DOWN
from telemetry.judging.causes import Cause, CauseKind, counted
from telemetry.judging.definition import Alert
from telemetry.judging.records import Finding, IncidentFacts, Record, Shared, Subject

WAVE_JOBS = 3
WAVE_SECONDS = 30.0
"""`WAVE_JOBS` jobs that fail within this time are one incident, even without a known cause."""
CAUSE_SECONDS = 60.0
"""A cause that recurs after more than this time starts a new incident."""
JOIN_SECONDS = 600.0
"""How long alerts can join an incident. After an election, Nomad needs five minutes to mark a zone's allocations lost."""
JOBS_BYTES_MAX = 1_400
"""Maximum size of the list of affected jobs. It shares a label with the cause, and Mimir allows 2,048 bytes."""


class Trouble(NamedTuple):
    """A job whose finding is not in an incident yet, and the finding's start time."""

    start: float
    job: Subject
    origin: Cause | None = None
    is_new_version: bool = False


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


def _facts(origin: Cause | None, jobs: set[Subject]) -> IncidentFacts:
    named = _jobs_to_name(jobs)
    facts = IncidentFacts(jobs=named, has_more_jobs=len(named) < len(jobs))
    if origin is None:
        return facts
    return replace(facts, kind=origin.kind.name, name=origin.name, namespace=origin.namespace)


def _names(facts: IncidentFacts) -> str:
    names = ", ".join(map(_name, facts.jobs))
    return f"{names} and more" if facts.has_more_jobs else names


class Grouping:
    """Assigns one alert's newly due findings to incidents."""

    def __init__(
        self,
        alert: Alert,
        records: Collection[Record],
        troubles: Iterable[Trouble],
        now: float,
        end_wait_seconds: float,
    ) -> None:
        self._end_wait_seconds = end_wait_seconds
        self._alert = alert
        self._now = now
        self._open = {each.incident for each in records if each.shared and not each.ended_at}
        incidents = {each.shared.identity: each.shared for each in records if each.shared}
        recent = (replace(each, sent_as=None) for each in incidents.values() if now - each.opened_at <= JOIN_SECONDS)
        self._recent = sorted(recent, key=lambda each: each.opened_at)
        self._troubles: dict[str, list[tuple[float, Subject]]] = {}
        self._new_versions: set[Subject] = set()
        for each in troubles:
            self._new_versions.update([each.job] * each.is_new_version)
            key, since = self._place(each.origin, each.start)
            self._troubles.setdefault(key, []).append((since, each.job))
        for same_cause in self._troubles.values():
            same_cause.sort()

    def shared(self, finding: Finding, start: float, *, is_page: bool, is_private: bool = False) -> Shared | None:
        """Return the incident that *finding* joins or opens; None if it is an incident by itself.

        An alert that *is_private* lists no other jobs. Its team is paged in any case, so no message needs to name it.
        """
        origin, is_of_job = finding.origin, "job" in self._alert.subject
        key, since = self._place(origin, start)
        window = CAUSE_SECONDS if origin else WAVE_SECONDS
        for each in reversed(self._recent):
            is_named = since <= each.opened_at and each.names(finding.subject[:2])
            is_notified = is_of_job and each.is_page and (origin is not None or is_named)
            is_notified &= is_private or not each.is_unlisted
            if each.key == key and abs(since - each.since) <= window and (is_notified or not is_page):
                is_told = self._alert is JOB_DOWN and is_named and each.incident in self._open
                self._open.add(each.incident)
                return (is_told and self._unfinished(each, finding)) or each
        others = self._troubles.get(key, [])
        first, last = (
            bisect_left(others, (since - window,)),
            bisect_right(others, since + window, key=lambda each: each[0]),
        )
        jobs = {job for _, job in others[first:last]} if is_of_job else {*finding.jobs}
        if len(jobs) < (WAVE_JOBS if origin is None else 1 if origin.has_own_alert else 2):
            return None
        title = self._title(origin, jobs)
        identity = f"{key} {since:.0f} {is_page}" + " unlisted" * is_private
        number = f"{zlib.crc32(identity.encode()):08x}"
        facts = _facts(origin, jobs)
        self._recent.append(
            Shared(number, title, key, since, self._now, is_page, _names(facts), is_unlisted=is_private, facts=facts)
        )
        self._open.add(number)
        return self._recent[-1]

    def _unfinished(self, new: Shared, finding: Finding) -> Shared | None:
        """Return *new* with the labels of an ended incident of the same job and cause, if its "resolved" is waiting.

        One job takes these labels, which withdraws that message. The other jobs page in *new*, which also names this one.
        """
        for each in self._recent:
            has_cause = finding.origin is None or (each.facts is not None and each.facts.is_caused_by(finding.origin))
            is_same = (each.key, each.is_page) == (new.key, new.is_page) and has_cause
            is_waiting = (
                each.incident not in self._open and self._now - each.opened_at < self._end_wait_seconds - WAVE_SECONDS
            )
            if is_same and is_waiting and each.opened_at < new.opened_at and each.names(finding.subject[:2]):
                self._open.add(each.incident)
                return replace(new, sent_as=(each.incident, each.title))
        return None

    def _place(self, origin: Cause | None, start: float) -> tuple[str, float]:
        return (origin.key, origin.since or start) if origin else (self._alert.name, start)

    def _title(self, origin: Cause | None, jobs: set[Subject]) -> str:
        """Return the incident's title. It never changes, so it says "at least" if more jobs can join."""
        if origin is None:
            cause = "each with a new version" if jobs <= self._new_versions else "cause unknown"
            if self._alert is JOB_DOWN:
                return f"{len(jobs)} jobs failed together, {cause}"
            return f"{self._alert.name} for at least {len(jobs)} jobs, {cause}"
        if origin.kind is CauseKind.JOB:
            others = sum(each != origin.job for each in jobs)
            return f"{origin.text}, and {counted(others, 'job')} that depend{'s' * (others == 1)} on it"
        if origin.kind is CauseKind.STOPPED:
            return f"{origin.text}, and {counted(len(jobs), 'job')} that depend on it fail"
        extent = ", ".join(filter(None, (origin.hosts, counted(len(jobs), "job"))))
        is_of_clients = origin.kind in {CauseKind.CLIENTS, CauseKind.CUT}
        is_whole = origin.kind is CauseKind.ZONE or (self._alert is JOB_DOWN and not is_of_clients)
        return f"{origin.text}: {'' if is_whole else 'at least '}{extent}"
