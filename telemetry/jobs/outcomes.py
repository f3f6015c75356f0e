"""The saved state of a job with `outrider_succeeds_within` or `outrider_each`. Pure."""

import msgspec
from msgspec.structs import replace

from telemetry.jobs.attempts import FailedRun

_NO_FAILURE = FailedRun()


class Outcomes(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """The last success and the last failure of a job, or of one value. A time is 0 if there was none."""

    since: float
    """When Outrider began to expect a success."""
    succeeded_at: float = 0.0
    failed_at: float = 0.0
    failure: FailedRun = _NO_FAILURE
    run: str = ""
    """Of a value: one of its runs."""

    @property
    def counts_from(self) -> float:
        """When the time to the next success began."""
        return self.succeeded_at or self.since

    @property
    def active_at(self) -> float:
        """The last sign that somebody still starts runs."""
        return max(self.counts_from, self.failed_at)

    @property
    def is_failing(self) -> bool:
        """Whether no success has followed the last failure."""
        return self.failed_at > self.succeeded_at

    def joined(self, other: Outcomes) -> Outcomes:
        """Return what both know."""
        last_failed = other if other.failed_at > self.failed_at else self
        last_active = other if other.active_at > self.active_at else self
        return Outcomes(
            since=min(self.since, other.since),
            succeeded_at=max(self.succeeded_at, other.succeeded_at),
            failed_at=last_failed.failed_at,
            failure=last_failed.failure,
            run=last_active.run or self.run or other.run,
        )


class StoredExpectation(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """What must outlast the job. Its limit and its owner follow from *meta* and the present settings."""

    whole: Outcomes
    meta: dict[str, str] = {}
    last_member: str = ""
    """Of a family: the job whose settings it has."""
    index: int = 0
    """The Raft index of the job's version. 0 if only the settings name the job."""
    may_vanish: bool = True
    """False while Nomad has the job, and only a person can remove it."""
    has_limit: bool = False
    each: str = ""
    values: dict[str, Outcomes] = {}

    def joined(self, other: StoredExpectation) -> StoredExpectation:
        """Return what two processes know. The newer version of the job gives the settings."""
        older, newer = sorted((self, other), key=lambda stored: stored.index)
        values = dict(newer.values)
        for value, outcomes in older.values.items() if older.each == newer.each else ():
            values[value] = outcomes.joined(values.get(value, outcomes))
        return replace(newer, whole=newer.whole.joined(older.whole), values=values)
