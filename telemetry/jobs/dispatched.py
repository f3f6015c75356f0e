"""Chooses the dispatched jobs to read. Nomad's list lacks their input, which tells a repeat from other work. Pure."""

import heapq
from collections.abc import Callable, Collection, Sequence

from telemetry.jobs.runs import Runs
from telemetry.nomad.job_bodies import JobStub

DISPATCHES_MAX = 200
"""The newest of a region. Each takes one request, unless an event has shown it."""
_DISPATCHED = "/dispatch-"


def with_unknown_input(
    stubs: Sequence[JobStub], to_read: Collection[JobStub], runs_of: Callable[[str, str], Runs | None]
) -> list[JobStub]:
    """Return the dispatched jobs among *stubs* that must be read. Their parent is watched, or among those *to_read*."""
    dispatched = (stub for stub in stubs if stub.ParentID and stub.ID.startswith(stub.ParentID + _DISPATCHED))
    newest = heapq.nlargest(DISPATCHES_MAX, dispatched, key=lambda stub: stub.SubmitTime)
    parents = {(stub.Namespace, stub.ID) for stub in to_read} if newest else set()

    def is_unknown(stub: JobStub) -> bool:
        runs = runs_of(stub.Namespace, stub.ParentID)
        return runs.lacks_work_of(stub.ID) if runs else (stub.Namespace, stub.ParentID) in parents

    return [stub for stub in reversed(newest) if not stub.Periodic and is_unknown(stub)]
