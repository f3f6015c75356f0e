"""Chooses the dispatched jobs to read. Nomad's list lacks their input, which tells a repeat from other work. Pure."""

import heapq
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence

from telemetry.jobs.runs import Runs
from telemetry.nomad.job_bodies import JobStub

DISPATCHES_MAX = 200
"""The newest of a region. Each takes one request, unless an event has shown it."""
VALUES_READ_MAX = 2_000
"""How many more are read with each list, for the jobs with `outrider_each`."""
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

    unknown = [stub for stub in reversed(newest) if not stub.Periodic and is_unknown(stub)]
    chosen = {(stub.Namespace, stub.ID) for stub in unknown}
    return unknown + [stub for stub in _without_value(stubs, runs_of) if (stub.Namespace, stub.ID) not in chosen]


def _without_value(stubs: Sequence[JobStub], runs_of: Callable[[str, str], Runs | None]) -> list[JobStub]:
    """Return the newest runs whose value of `outrider_each` is not known."""
    children = defaultdict[tuple[str, str], list[JobStub]](list)
    for stub in stubs:
        if stub.ParentID and not stub.Periodic:
            children[stub.Namespace, stub.ParentID].append(stub)
    unread: list[JobStub] = []
    for parent, own in children.items():
        runs = runs_of(*parent)
        if runs is not None and runs.values is not None:
            unread += (stub for stub in own if runs.values.value_of(stub.ID) is None)
    return heapq.nlargest(VALUES_READ_MAX, unread, key=lambda stub: stub.SubmitTime)[::-1]
