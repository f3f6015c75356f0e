"""What the history holds about a job, as it is stored and as `outrider serve` sends it. Pure."""

import re

import msgspec
from msgspec.structs import replace

from telemetry.changes.change import Change
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.nomad.job_bodies import Allocation, Evaluation, TaskState

KEPT_SECONDS = 7 * 86_400.0
EVENTS_MAX = 50
"""Maximum events kept per task. Nomad keeps ten, which a crash loop overwrites within three restarts."""

_RUN = re.compile(r"/(?:periodic|dispatch)-")


class Log(msgspec.Struct, frozen=True):
    """The end of a task's stderr, shortly after the task failed."""

    allocation: str
    task: str
    text: str


class History(msgspec.Struct, frozen=True, kw_only=True):
    """The failures of a job and of its runs. *notes* explain any gaps to the user."""

    allocations: list[Allocation]
    evaluations: list[Evaluation]
    logs: list[Log]
    notes: list[str]
    culprit: str = ""
    """The present cause of the job's failure, if it lies outside the job and its events do not show it."""
    needed_job: tuple[str, str] | None = None
    """The namespace and name of the failing job through which *culprit* reaches this one."""
    groups: list[StoredGroup] = []
    """What `outrider serve` knows about the job's groups and Nomad has forgotten, such as when a check began to fail."""
    open_alerts: tuple[str, ...] = ()
    """The names of the open alerts about the job."""
    changes: list[Change] = []
    """The recent changes to the job and to what it needs, the newest first."""


def family_of(job: str) -> str:
    """Return the periodic or parameterized job that *job* is a run of, or *job* itself."""
    return _RUN.split(job, maxsplit=1)[0]


def merged(one: Allocation, other: Allocation) -> Allocation:
    """Return the newer of two views of an allocation, with the task events of both."""
    old, new = (other, one) if one.ModifyIndex > other.ModifyIndex else (one, other)
    before = old.TaskStates or {}
    states = {task: _merged_task(before.get(task), state) for task, state in (new.TaskStates or {}).items()}
    # Keep the time of the loss: Nomad updates a lost allocation's `ModifyTime` again when its client returns.
    changed = old.ModifyTime if old.was_lost and new.was_lost else new.ModifyTime
    version = old.JobVersion if new.JobVersion is None else new.JobVersion
    return replace(new, TaskStates=before | states, ModifyTime=changed, JobVersion=version)


def _merged_task(old: TaskState | None, new: TaskState) -> TaskState:
    events = new.Events or []
    earlier = [each for each in (old and old.Events) or () if not events or each.Time < events[0].Time]
    return replace(new, Events=(earlier + events)[-EVENTS_MAX:])
