"""What one evaluation of the jobs passes to the history. Pure."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.skipped import Skip
from telemetry.jobs.vanished import VanishedGroup

EVERY_NAMESPACE = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class EvaluatedJobs:
    """The jobs that are in trouble or have changed. Every other job is as it was. Times are those of the servers."""

    now: float
    confirmed_at: float = 0.0
    """When the servers last confirmed the view."""
    namespaces: frozenset[str] = frozenset()
    """The namespaces with a current view, or `EVERY_NAMESPACE`. Empty while all jobs are stale."""
    jobs: Mapping[JobKey, JobState | Skip | VanishedGroup | None] = field(default_factory=dict)
    """None stands for a job that was stopped, purged or collected."""
    missed_after_seconds: float = 0.0
    """How late a launch must be to count as missed."""


Recorder = Callable[[EvaluatedJobs], None]
"""A callback for each evaluation. It runs under the lock of the jobs, so it must neither block nor raise."""
