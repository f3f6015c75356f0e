"""What is remembered of a family after Nomad has collected its jobs. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from telemetry.jobs.failure_log import FailureLog
from telemetry.nomad.job_bodies import NANOSECONDS, Job

IDS_MAX = 1_000
KEPT_SECONDS = 8 * 86_400.0
"""A job that is submitted each week is recognised."""
_RESUBMITTED = -1


def joined_ids(mine: Mapping[str, int], theirs: Mapping[str, int]) -> dict[str, int]:
    """Return `FamilyMemory.created` of two processes together. An ID with two Raft indexes was submitted again."""
    joined = dict(mine)
    for job, index in theirs.items():
        joined[job] = index if joined.get(job, index) == index else _RESUBMITTED
    return dict(list(joined.items())[-IDS_MAX:])


@dataclass(slots=True)
class FamilyMemory:
    """The last IDs with the family's pattern, and its failed runs."""

    failures: FailureLog = field(default_factory=FailureLog)
    created: dict[str, int] = field(default_factory=dict)
    """The Raft index that created each ID, the oldest first."""
    submitted_at: float = 0.0

    def note(self, job: Job) -> None:
        """Remember a version of *job*. Nomad counts a stop as a version too."""
        created = self.created.pop(job.ID, job.CreateIndex)
        is_again = created != job.CreateIndex or (job.Version > 0 and not job.Stop)
        self.created[job.ID] = _RESUBMITTED if is_again else created
        self.submitted_at = max(self.submitted_at, job.SubmitTime / NANOSECONDS)
        if len(self.created) > IDS_MAX:
            del self.created[next(iter(self.created))]

    def was_resubmitted(self, job_id: str) -> bool:
        """Return whether the ID was submitted more than once."""
        return self.created.get(job_id) == _RESUBMITTED

    def has_expired(self, now: float) -> bool:
        """Return whether no job has been submitted for a long time."""
        return now - self.submitted_at > KEPT_SECONDS
