"""The record of a region in which nothing answers `serve`. Pure.

It is in the incident history and not in the alert store, so it notifies nobody: only `serve` may be cut off. If
Prometheus reaches no server either, its NomadQuorumLost pages, and the link of that page opens this record.
"""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from telemetry.alerting.alerts import QUORUM_LOST
from telemetry.alerting.records import AlertRecord, CauseDetails, Ending, Subject
from telemetry.cluster.quorum import Quorum
from telemetry.cluster.quorum_texts import UNREACHABLE
from telemetry.watching.state.verdict_series import UNKNOWN_SECONDS

JOBS_MAX = 500


class Reachability:
    """Follows one region. *jobs* returns the jobs that it last had."""

    def __init__(self, region: str, jobs: Callable[[], Iterable[Subject]], stored: AlertRecord | None) -> None:
        self._title = f"Region {region} is unreachable"
        self._jobs = jobs
        self._record = stored
        self._silent_since: float | None = None

    def follow(self, quorum: Quorum, now: float, *, has_paged: bool) -> list[AlertRecord]:
        """Return the record if it is open or has just ended. *has_paged* means that the alert store has the outage."""
        if (record := self._record) is not None:
            if quorum.is_leaderless is False:
                self._record = None
                record = replace(record, ended_at=now, ending=Ending.RECOVERED)
            return [record]
        if has_paged or not quorum.is_unreachable:
            self._silent_since = None
        elif self._silent_since is None:
            self._silent_since = now
        elif now - self._silent_since >= UNKNOWN_SECONDS:
            self._record = self._opened(self._silent_since)
            self._silent_since = None
            return [self._record]
        return []

    def _opened(self, since: float) -> AlertRecord:
        jobs = sorted(set(self._jobs()))
        more = f" Only the first {JOBS_MAX} of its jobs are stored." if len(jobs) > JOBS_MAX else ""
        return AlertRecord(
            alert=QUORUM_LOST.name,
            subject=(),
            opened_at=since,
            number=1,
            cause=UNREACHABLE + more,
            argument=self._title,
            about=self._title,
            details=CauseDetails(last_jobs=tuple(jobs[:JOBS_MAX])),
        )
