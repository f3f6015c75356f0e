"""Tells the jobs that Nomad has lost, as in a restore, from those that a person has purged. Pure.

A job that is gone counts as lost, unless Nomad's present data shows that it once had the job. The Raft index of the job
list cannot decide that, because the first write after a restore makes it higher than ever.
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.nomad.job_bodies import JobStub

HasTrace = Callable[[JobKey, range], bool | None]
"""Whether a job has an evaluation with one of these Raft indexes. None if its namespace cannot be read."""


class SeenJob(NamedTuple):
    """A job that Nomad had, with two Raft indexes."""

    existed_from: int
    """Every snapshot from here on has the job."""
    version_index: int


class Losses(NamedTuple):
    """What has become of the jobs that are not listed as they were."""

    lost: set[JobKey]
    """Gone without a trace. Somebody may have submitted the job again."""
    older: set[JobKey]
    """Back at an earlier version."""
    purged: set[JobKey]


def seen_jobs(
    jobs: Mapping[JobKey, JobState], groups: Iterable[StoredGroup], batches: Iterable[StoredRuns]
) -> dict[JobKey, SeenJob]:
    """Return the watched and the stored jobs that only a person can remove."""
    # A group that was saved before its first evaluation has no index.
    dated = (group for group in groups if group.index or group.floor)
    seen = {group.key[:2]: SeenJob(group.floor or group.index, group.index or group.floor) for group in dated}
    for runs in batches:
        is_expected = runs.expected is not None and not runs.expected.may_vanish and runs.index > 0
        if (runs.owner or is_expected) and not runs.vanished_at:
            seen[runs.key] = SeenJob(runs.index, runs.index)
    for key, known in jobs.items():
        if not known.may_vanish:
            seen[key] = SeenJob(known.created or known.modified, known.modified)
    return seen


def losses_of(
    seen: Mapping[JobKey, SeenJob], listed: Mapping[JobKey, JobStub], has_trace: HasTrace, *, has_older_index: bool
) -> Losses:
    """Compare the *seen* jobs with the *listed* ones."""
    kept = {key: listed[key] for key, job in seen.items() if _is_listed(job, listed.get(key))}
    older = {key for key, stub in kept.items() if 0 < stub.JobModifyIndex < seen[key].version_index}
    intact_until = 0
    if not older and not has_older_index:
        intact_until = max((_known_index(seen[key], stub) for key, stub in kept.items()), default=0)
    runs = defaultdict(list)  # The purge of a periodic job makes no evaluation, but leaves its runs.
    for stub in listed.values():
        if stub.ParentID:
            runs[stub.Namespace, stub.ParentID].append(stub.CreateIndex)
    losses = Losses(lost=set(), older=older, purged=set())
    for key in seen.keys() - kept.keys():
        existed_from = seen[key].existed_from
        recreated_at = listed[key].CreateIndex if key in listed else sys.maxsize
        indexes = range(existed_from, recreated_at)
        found = has_trace(key, indexes)
        if found is None:
            continue
        if 0 < existed_from <= intact_until or found or any(index in indexes for index in runs[key]):
            losses.purged.add(key)
        else:
            losses.lost.add(key)
    return losses


def _is_listed(job: SeenJob, stub: JobStub | None) -> bool:
    """Return whether *stub* is this job, and not a later one of the same name."""
    return stub is not None and stub.CreateIndex <= job.version_index


def _known_index(job: SeenJob, stub: JobStub) -> int:
    """Return the latest write of a job that was seen before, and that Nomad still has."""
    return job.version_index if stub.JobModifyIndex == job.version_index else stub.CreateIndex
