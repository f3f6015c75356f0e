"""Writes a NomadJobWasDown record for each job that was down, and worked again, while `serve` could not see it. Pure.

Such a record has ended from the start. The `serve` that decides sends it, and gives it to the alert store, where it shows
that the outage has been reported.
"""

import math
from collections.abc import Iterator, Mapping, Sequence

from telemetry.alerting.alerts import JOB_DOWN, JOB_OUTAGES, JOB_WAS_DOWN, RETENTION_SECONDS
from telemetry.alerting.lifecycle import GAP_SECONDS
from telemetry.alerting.read_times import SETTLE_SECONDS
from telemetry.alerting.records import CAUSE_LETTERS_MAX, AlertRecord, Brief, CauseDetails, Ending
from telemetry.alerting.store import AlertStore
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment, groups_of
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.policies.durations import GATHER_MISSED_SECONDS, MISSED_SECONDS
from telemetry.jobs.policies.unseen import MissedOutage
from telemetry.jobs.statements import Statement
from telemetry.jobs.visibility import Visibility
from telemetry.jobs.wording import ending_within
from telemetry.shared.durations import short_duration


class MissedOutages:
    """The evaluator calls `note_view` and `follow`. Any thread may read `due`."""

    def __init__(self) -> None:
        self.resumed_at = 0.0
        """When the last blind period ended. The start of the process counts as such an end."""
        self.due: Sequence[AlertRecord] = ()
        """The records to report now, in one message."""
        self._seen_at = -math.inf
        self._watched = frozenset[str]()
        self._jobs: set[JobKey] = set()
        self._waiting_since = math.inf

    def note_view(self, now: float, visibility: Visibility | None) -> None:
        """Note what can be seen before each evaluation."""
        if visibility is not None and visibility.stale_reason(now) is not None:
            self._seen_at, self.due = -math.inf, ()
            return
        watched = visibility.watched if visibility else self._watched
        if now - self._seen_at > GAP_SECONDS or not watched <= self._watched:
            self.resumed_at = now
        self._seen_at, self._watched = now, watched

    def follow(
        self, evaluated: Mapping[JobKey, JobState], jobs: Mapping[JobKey, JobState], moment: Moment, store: AlertStore
    ) -> None:
        """Update `due` after the *evaluated* jobs have changed. It waits for the jobs that are just recovering."""
        now = moment.now
        if not all(map(moment.thresholds.is_enabled, JOB_OUTAGES)):
            self.due = ()
            return
        for key, job in evaluated.items():
            for group in job.groups.values():
                if group.missed and _gets_notices(job):
                    # As after a page, the failures of the outage open no warning of their own.
                    group.dismiss_failures(group.missed[-1].end, now)
                    self._jobs.add(key)
        cases = [JobCase(key, jobs[key], moment) for key in sorted(self._jobs) if key in jobs]
        unreported = [(case, found) for case in cases if (found := list(_unreported(case, store)))]
        self._jobs = {case.key for case, _ in unreported}
        if not unreported:
            self.due, self._waiting_since = (), math.inf
            return
        self._waiting_since = min(self._waiting_since, now)
        paged = {record.job for record in store.open(JOB_DOWN).values()}
        undecided = {key for key, job in evaluated.items() if key not in paged and _is_undecided(job)}
        may_wait = bool(undecided) and now - self._waiting_since < GATHER_MISSED_SECONDS
        if may_wait or now - self.resumed_at < SETTLE_SECONDS:
            self.due = ()
        else:
            self.due = [_record(case, found) for case, found in unreported if not _has_outage(case.job)]


def _gets_notices(job: JobState) -> bool:
    """An outage that would not have paged gets no notice."""
    return job.owner.notifies and all(map(job.owner.has_alert, JOB_OUTAGES))


def _is_undecided(job: JobState) -> bool:
    return job.owner.notifies and any(group.unseen_down_time for group in job.groups.values()) and _has_outage(job)


def _has_outage(job: JobState) -> bool:
    return any(group.status.state.is_outage for group in job.groups.values())


def _unreported(case: JobCase, store: AlertStore) -> Iterator[tuple[GroupCase, MissedOutage]]:
    """Yield the outages of a job that no record has followed, here or at a peer. Records are kept for a day."""
    if not _gets_notices(case.job):
        return
    now = case.moment.now
    notice = store.last_ended(JOB_WAS_DOWN, case.key)
    for group in groups_of(case):
        records = (notice, store.last_ended(JOB_DOWN, group.subject))
        reported_until = max((now - RETENTION_SECONDS, *(record.ended_at for record in records if record)))
        is_paged = group.group.followed_at > reported_until
        for outage in () if is_paged else group.group.missed:
            if outage.end > reported_until and now - outage.found_at < MISSED_SECONDS:
                yield group, outage


def _record(case: JobCase, outages: Sequence[tuple[GroupCase, MissedOutage]]) -> AlertRecord:
    """A job is down while any of its groups is, so the group with the most down time speaks for it."""
    worst, _ = max(outages, key=lambda pair: pair[1].down_seconds)
    own = [outage for group, outage in outages if group.name == worst.name]
    down = "Down" if len(case.job.groups) == 1 else f"Group {worst.name:.100} was down"
    times = f", in {len(own)} outages," if len(own) > 1 else ""
    length = short_duration(sum(outage.down_seconds for outage in own))
    if any(each.tasks.unseen or each.tasks.forgotten_until for each in worst.timeline.allocations):
        length = f"at least {length}"  # Nomad has dropped older events.
    text = f"{down} for {length}{times} while Outrider could not see it. {_failure(worst, own)}"
    text = text.strip()[:CAUSE_LETTERS_MAX]
    end = max(outage.end for _, outage in outages)
    brief = Brief(cause=text, since=round(own[0].start), recovered_at=round(end))
    team, _, runbook = case.job.owner.labels
    return AlertRecord(
        alert=JOB_WAS_DOWN.name,
        subject=case.key,
        opened_at=case.moment.now,
        ended_at=case.moment.now,
        ending=Ending.RECOVERED,
        number=1,
        owner=(team, "", runbook),  # The severity in a job's `meta` must not make a page of it.
        cause=text,
        details=CauseDetails(has_logs=False, brief=brief),
    )


def _failure(case: GroupCase, outages: Sequence[MissedOutage]) -> str:
    """Return how its tasks last ended in these *outages*, or ""."""
    ending = ending_within(case.timeline, outages[0].start, outages[-1].end)
    return ending.short if isinstance(ending, Statement) else ""
