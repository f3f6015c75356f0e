"""Starts periodic jobs. A new leader launches once to cover any missed launches. Source: Nomad, nomad/periodic.go."""

import asyncio
import math

import msgspec

from agent.errors import OutriderError, RequestRefused
from agent.leader.oversized import Oversized
from agent.leader.surroundings import Surroundings
from agent.model import bounds
from agent.model.base import JobID, JobKey
from agent.model.blocks import Periodic
from agent.model.command import RegisterJob
from agent.model.evaluation import Evaluation, Trigger
from agent.model.job import Job
from agent.model.records import Launch, scoped
from agent.state.store import Changes
from telemetry.shared.cron import Cron, CronError

PACE_SECONDS = 0.5


class Timetable:
    """Remembers the next time of each schedule of one job, so that a launch computes only those that were due."""

    def __init__(self) -> None:
        self._after = -math.inf
        self._times: dict[tuple[str, str], float] = {}

    def next(self, periodic: Periodic, after: float) -> float:
        """Return the earliest scheduled time later than *after*; raises CronError."""
        known = self._times if after >= self._after else {}  # the clock may have been set back
        self._times = {
            each: known[each] if known.get(each, after) > after else Cron(*each).next(after)
            for each in periodic.schedules
        }
        self._after = after
        return min(self._times.values())


def next_launch(job: Job | None, after: float, timetable: Timetable | None = None) -> float:
    """Return when *job* is due after a moment, in Unix seconds; infinite for never."""
    if job is None or job.periodic is None or job.stop or (job.parameterized_job is not None and not job.dispatched):
        return math.inf
    return (timetable or Timetable()).next(job.periodic, after) if job.periodic.enabled else math.inf


class Launcher:
    """The periodic jobs of one leader. Belongs to one event loop."""

    def __init__(self, around: Surroundings, oversized: Oversized | None = None) -> None:
        self._around = around
        self._oversized = oversized or Oversized(around)
        self._due: dict[JobKey, float] = {}
        self._timetables: dict[JobKey, Timetable] = {}

    def on_changes(self, changes: Changes) -> None:
        """Plan the next start of the jobs that changed."""
        for key in changes.jobs:
            self._plan(key, self._around.clock.wall())

    async def run(self) -> None:
        """Start jobs until cancelled."""
        around, state = self._around, self._around.state()
        self._due, self._timetables = {}, {}
        for job in state.periodic_jobs():
            last = state.get(Launch, scoped(*job.key))
            self._plan(job.key, max(job.submit_time, last.at if last else 0) / 1e9)
        while True:
            now = around.clock.wall()
            for key, due in sorted(item for item in self._due.items() if item[1] <= now):
                await self._start(key, due)
            await asyncio.sleep(PACE_SECONDS)

    async def launch(self, job: Job, due: float) -> tuple[str, int]:
        """Register the child of *job* for the time *due*; return its evaluation and index. Raises as a write."""
        around = self._around
        if problem := self._oversized.excess(job) or self._too_many_children(job):
            raise RequestRefused(problem, 400)
        name, now_ns = f"{job.id}/periodic-{int(due)}", around.now_ns()
        child = msgspec.structs.replace(
            job, id=JobID(name), name=name, parent_id=job.id, periodic=None, submit_time=now_ns
        )
        evaluation = Evaluation.of(child, Trigger.PERIODIC_JOB, around.new_id(), now_ns)
        # The child must not exist, so that a repeated start runs once.
        command = RegisterJob(request_id=around.new_id(), at=now_ns, job=child, eval=evaluation, enforce_index=True)
        return evaluation.id, (await around.propose(command)).index

    def _too_many_children(self, job: Job) -> str:
        """Return why the state has no room for another child, or "". Each is a copy of *job* with its own allocations."""
        state, count_max = self._around.state(), self._around.config.server.job_max_count
        summary = state.job_summary(*job.key)
        if not count_max or summary is None:
            return ""
        each = len(msgspec.msgpack.encode(job)) + bounds.allocs_bytes(job, state.nodes)
        most = max(1, bounds.kept_bytes_max(count_max) // each)
        # A fast check: the summary overcounts (it includes collected children), but avoids reading all jobs.
        if sum(msgspec.structs.astuple(summary.children)) < most or len(state.children_of(job)) < most:
            return ""
        return (
            f"the servers keep at most {most} children of a job of this size; "
            "start it less often, stop its waiting children, or lower job_gc_threshold"
        )

    async def _start(self, key: JobKey, due: float) -> None:
        state = self._around.state()
        job, summary = state.job(*key), state.job_summary(*key)
        if job is not None and summary is not None and self._due.get(key) == due:
            overlaps = summary.children.pending + summary.children.running > 0
            try:
                if not (overlaps and job.periodic and job.periodic.prohibit_overlap):
                    await self.launch(job, due)
            except OutriderError as error:
                self._around.logger.warning("periodic job not started: job=%s reason=%s", job.id, error)
                if not isinstance(error, RequestRefused):
                    return  # It stays due.
        self._plan(key, self._around.clock.wall())

    def _plan(self, key: JobKey, after: float) -> None:
        self._due.pop(key, None)
        job = self._around.state().job(*key)
        if job is None or job.periodic is None or self._oversized.excess(job):
            self._timetables.pop(key, None)
            return
        try:
            due = next_launch(job, after, self._timetables.setdefault(key, Timetable()))
        except CronError as error:  # this server lacks a time zone that the last leader had
            self._around.logger.warning(
                "cannot compute the next launch of a periodic job: job=%s reason=%s", key[1], error
            )
            return
        if due < math.inf:
            self._due[key] = due
