"""Stored jobs beyond a limit of `model.bounds`: an older release accepted them, or `job_max_count` was lowered."""

import asyncio

from agent.leader.surroundings import Surroundings
from agent.model import bounds
from agent.model.base import JobKey
from agent.model.job import Job

REMEMBERED_MAX = 10_000
CHECKED_AT_ONCE = 20
"""Jobs that are checked before other tasks get a turn: about a millisecond."""


class Oversized:
    """Checks each version of a job once, and logs those beyond a limit. Belongs to one event loop."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._known: dict[tuple[JobKey, int], str] = {}

    def excess(self, job: Job | None) -> str:
        """Return the limit that *job* exceeds; "" for none, and for a job that is gone or stopped."""
        if job is None or job.stop:
            return ""
        around, version = self._around, (job.key, job.job_modify_index)
        if version not in self._known:
            if len(self._known) >= REMEMBERED_MAX:
                self.forget()
            self._known[version] = found = bounds.excess(job, around.config.server.job_max_count, around.state().nodes)
            if found:
                around.logger.warning(
                    "job exceeds a limit, so it keeps its allocations and gets no more: job=%s namespace=%s reason=%s",
                    job.id[: bounds.NAME_MAX], job.namespace, found,
                )  # fmt: skip
        return self._known[version]

    def forget(self) -> None:
        """Forget what was checked: the next leadership may begin with a restored state."""
        self._known.clear()

    async def run(self) -> None:
        """Check all jobs, so that a new leader also reports those that have nothing to schedule."""
        for number, job in enumerate(self._around.state().jobs(), start=1):
            self.excess(job)
            if number % CHECKED_AT_ONCE == 0 or len(job.task_groups) > CHECKED_AT_ONCE:
                await asyncio.sleep(0)
