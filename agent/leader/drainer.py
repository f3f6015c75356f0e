"""Carries out drains: after each change that may matter, and at each deadline.

All it needs is in the state. Source: Nomad, nomad/drainer/drainer.go.
"""

import asyncio

from agent.errors import OutriderError
from agent.leader.drain import DrainStep, draining_nodes, next_step
from agent.leader.node_evals import evals_for_migration
from agent.leader.surroundings import Surroundings
from agent.model.base import NodeID
from agent.model.command import CompleteNodeDrains, UpdateAllocDesiredTransition
from agent.state.store import Changes, State

PACE_SECONDS = 0.2
"""Time between two steps, so that changes at the same time are handled together. Nomad waits a second."""

WAIT_SECONDS_MAX = 1.0
"""The longest sleep while a deadline is ahead or a write has failed, because somebody may set the wall clock."""


class Drainer:
    """The drains of one leader. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._changed = asyncio.Event()
        self._nodes: set[NodeID] = set()

    def on_changes(self, changes: Changes) -> None:
        """Wake the loop if *changes* may concern a drain."""
        state = self._around.state()
        for node_id in changes.nodes:
            node = state.node(node_id)
            if node is not None and node.drain_strategy is not None:
                self._nodes.add(node_id)
            else:
                self._nodes.discard(node_id)
        if self._nodes and (changes.nodes or changes.allocs or changes.jobs):
            self._changed.set()

    async def run(self) -> None:
        """Carry out drains until cancelled."""
        self._nodes = draining_nodes(self._around.state())
        while True:
            self._changed.clear()
            state = self._around.state()
            step = next_step(state, sorted(self._nodes), self._around.now_ns())
            failed = not await self._write(step)
            await self._wait(step, failed=failed)

    async def _write(self, step: DrainStep) -> bool:
        """Write what is due; return whether that succeeded."""
        around = self._around
        try:
            if step.migrate:
                await self._migrate(around.state(), step)
            if step.complete:
                around.logger.info("node drains complete: nodes=%s", ",".join(step.complete))
                await around.propose(
                    CompleteNodeDrains(request_id=around.new_id(), at=around.now_ns(), drains=step.complete)
                )
        except OutriderError as error:
            around.logger.warning("drain step failed: reason=%s", error)
            return False
        return True

    async def _migrate(self, state: State, step: DrainStep) -> None:
        around = self._around
        now_ns = around.now_ns()
        around.logger.info("allocations marked for migration: count=%d", len(step.migrate))
        await around.propose(
            UpdateAllocDesiredTransition(
                request_id=around.new_id(),
                at=now_ns,
                migrate=[alloc.id for alloc in step.migrate],
                evals=evals_for_migration(state, step.migrate, around.new_id, now_ns),
            )
        )

    async def _wait(self, step: DrainStep, *, failed: bool) -> None:
        if self._nodes:
            await asyncio.sleep(PACE_SECONDS)
        timeout: float | None = None
        if failed:
            timeout = WAIT_SECONDS_MAX
        elif step.next_deadline_ns is not None:
            timeout = min(WAIT_SECONDS_MAX, max(0.0, (step.next_deadline_ns - self._around.now_ns()) / 1e9))
        try:
            async with asyncio.timeout(timeout):
                await self._changed.wait()
        except TimeoutError:
            return
