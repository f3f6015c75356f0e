"""Removes what `garbage` finds: old items every few minutes, or everything removable at an operator's request."""

import asyncio
from collections.abc import Iterator, Sequence
from typing import TypeVar

from agent.errors import OutriderError
from agent.leader.garbage import Ages, dead_jobs, ended, old_deployments
from agent.leader.surroundings import Surroundings
from agent.model.command import DeleteEvals, DeleteRecord, DeregisterJob
from agent.model.records import Deployment

INTERVAL_SECONDS = 300.0
"""Time between collections. Source: Nomad, EvalGCInterval."""

IDS_MAX = 1000
"""Ids in one command, which every server applies in one go."""

T = TypeVar("T")


class Collector:
    """The collections of one leader. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around

    async def run(self) -> None:
        """Remove old items until cancelled."""
        while True:
            await asyncio.sleep(INTERVAL_SECONDS)
            try:
                await self.collect(Ages())
            except OutriderError as error:
                self._around.logger.warning("garbage not collected: reason=%s", error)

    async def collect(self, ages: Ages) -> None:
        """Remove what ended longer ago than *ages*; raises as a write."""
        around = self._around
        # In a thread: there may be tens of thousands, and heartbeats wait for the loop.
        jobs = await asyncio.to_thread(dead_jobs, around.state(), around.now_ns(), ages)
        for namespace, job_id in jobs:
            await around.propose(
                DeregisterJob(
                    request_id=around.new_id(),
                    at=around.now_ns(),
                    namespace=namespace,
                    job_id=job_id,
                    purge=True,
                    if_dead=True,
                )
            )
        evals, allocs = await asyncio.to_thread(ended, around.state(), around.now_ns(), ages)
        # Allocations first: an evaluation stays while an allocation refers to it.
        for part in _parts(allocs):
            await around.propose(
                DeleteEvals(request_id=around.new_id(), at=around.now_ns(), eval_ids=[], alloc_ids=part)
            )
        for found in _parts(evals):
            await around.propose(
                DeleteEvals(request_id=around.new_id(), at=around.now_ns(), eval_ids=found, alloc_ids=[])
            )
        for key in await asyncio.to_thread(old_deployments, around.state(), around.now_ns(), ages):
            await around.propose(DeleteRecord(around.new_id(), around.now_ns(), Deployment.table, key))
        if jobs or evals or allocs:
            around.logger.info(
                "garbage collected: jobs=%d evaluations=%d allocations=%d", len(jobs), len(evals), len(allocs)
            )


def _parts(ids: Sequence[T]) -> Iterator[list[T]]:
    for at in range(0, len(ids), IDS_MAX):
        yield list(ids[at : at + IDS_MAX])
