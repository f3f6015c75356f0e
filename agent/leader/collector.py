"""Removes what `garbage` finds: old items every few minutes, or everything removable at an operator's request."""

import asyncio
from collections.abc import Iterator, Sequence

from agent.errors import OutriderError
from agent.leader.garbage import Ages, dead_jobs, ended, expired_tokens, lost_nodes, old_deployments
from agent.leader.surroundings import Surroundings
from agent.model.command import ChangeRecords, DeleteEvals, DeleteRecord, DeregisterJob, DeregisterNodes
from agent.model.records import Deployment

IDS_MAX = 1000
"""The maximum number of ids in one command, which every server applies in one go."""


class Collector:
    """The leader's garbage collector. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around

    async def run(self) -> None:
        """Remove old items until cancelled."""
        server = self._around.config.server
        seconds = (
            server.eval_gc_threshold_seconds, server.job_gc_threshold_seconds, server.node_gc_threshold_seconds,
            server.deployment_gc_threshold_seconds, server.acl_token_gc_threshold_seconds,
        )  # fmt: skip
        while True:
            await asyncio.sleep(min(server.job_gc_interval_seconds, server.node_gc_interval_seconds))
            try:
                await self.collect(Ages(*(int(each * 1e9) for each in seconds)))
            except OutriderError as error:
                self._around.logger.warning("garbage collection failed: reason=%s", error)

    async def collect(self, ages: Ages) -> None:
        """Remove what ended longer ago than *ages*; raises the errors of a Raft write."""
        around = self._around
        # Use a thread: scanning tens of thousands of jobs on the event loop would delay heartbeats.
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
        await self._collect_nodes_and_tokens(ages)
        if jobs or evals or allocs:
            around.logger.info(
                "garbage collected: jobs=%d evaluations=%d allocations=%d", len(jobs), len(evals), len(allocs)
            )

    async def _collect_nodes_and_tokens(self, ages: Ages) -> None:
        around = self._around
        for nodes in _parts(await asyncio.to_thread(lost_nodes, around.state(), around.now_ns(), ages)):
            await around.propose(DeregisterNodes(around.new_id(), around.now_ns(), nodes, if_down=True))
            around.logger.info("garbage collected: nodes=%d", len(nodes))
        is_authoritative = around.config.authoritative_region == around.config.region
        tokens = await asyncio.to_thread(expired_tokens, around.state(), around.now_ns(), ages)
        for keys in _parts([(each.table, each.key) for each in tokens if is_authoritative or not each.is_global]):
            await around.propose(ChangeRecords(around.new_id(), around.now_ns(), remove=keys))


def _parts[T](ids: Sequence[T]) -> Iterator[list[T]]:
    for at in range(0, len(ids), IDS_MAX):
        yield list(ids[at : at + IDS_MAX])
