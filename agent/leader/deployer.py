"""Promotes, completes and fails running deployments, as `deployment` decides."""

import asyncio

from agent.errors import OutriderError
from agent.leader.deployment import change, next_step
from agent.leader.surroundings import Surroundings
from agent.model.records import Deployment, DeploymentStatus
from agent.state.store import Changes

PACE_SECONDS = 0.25
CHECKED_AT_ONCE = 200
"""Unchanged deployments that one round checks for their deadline."""

GRACE_SECONDS = 10.0
"""A new leader waits this long before it fails a deployment: clients could not report health without a leader."""


class Deployer:
    """The deployments of one leader. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._running: dict[str, None] = {}
        self._changed: dict[str, None] = {}

    def on_changes(self, changes: Changes) -> None:
        """Have the next round check the deployments that changed."""
        self._changed.update((record.id, None) for record in changes.records if isinstance(record, Deployment))

    async def run(self) -> None:
        """Watch deployments until cancelled."""
        around = self._around
        patient_until = around.clock.monotonic() + GRACE_SECONDS
        self._running = {each.id: None for each in around.state().all(Deployment) if each.active}
        while True:
            await asyncio.sleep(PACE_SECONDS)
            due, self._changed = self._changed | dict.fromkeys(list(self._running)[:CHECKED_AT_ONCE]), {}
            for deployment_id in due:
                self._running.pop(deployment_id, None)
                try:
                    await self._check(deployment_id, may_fail=around.clock.monotonic() >= patient_until)
                except OutriderError as error:
                    around.logger.warning("deployment not updated: deployment=%s reason=%s", deployment_id, error)

    async def _check(self, deployment_id: str, *, may_fail: bool) -> None:
        around, state = self._around, self._around.state()
        deployment = state.get(Deployment, deployment_id)
        job = state.job(deployment.namespace, deployment.job_id) if deployment else None
        if deployment is None or job is None or deployment.status != DeploymentStatus.RUNNING:
            return
        self._running[deployment_id] = None
        step = next_step(state, job, deployment, around.now_ns())
        if step and (may_fail or step.get("status") != DeploymentStatus.FAILED):
            await around.propose(
                change(job, deployment, around.new_id(), around.now_ns(), check_index=deployment.modify_index, **step)
            )
