"""A scheduling worker: takes an evaluation, runs its scheduler in a thread, submits the plan, and acknowledges.

Workers run on every server and get their work from the leader, so that all servers schedule. Source: Nomad,
nomad/worker.go.
"""

import asyncio
import functools
import itertools
import logging
import random
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

import msgspec

from agent.errors import NoClusterLeader, OutriderError, PermissionDenied
from agent.model.acl import ServerSecret
from agent.model.evaluation import EvalStatus, Evaluation
from agent.model.plan import Plan, PlanResult
from agent.rpc import methods as m
from agent.rpc.caller import Caller
from agent.scheduler import reschedule
from agent.scheduler.process import LATER_DESCRIPTION, Outcome, process
from agent.state.store import State
from telemetry.catalogue import job as job_metrics
from telemetry.catalogue import outrider
from telemetry.catalogue import worker as metrics
from telemetry.catalogue.metric import Metric
from telemetry.metrics.recorder import Recorder
from telemetry.shared.clock import Clock

DEQUEUE_SECONDS = 0.5
"""How long a request for work waits at the leader, as in Nomad: an idle worker asks twice a second."""

BACKOFF_SECONDS = 1.0
"""Pause after a request to the leader failed."""

INDEX_WAIT_SECONDS = 5.0
"""How long a worker waits until its own state is as new as its evaluation needs. Nomad's `raftSyncLimit`."""

RPC_SECONDS = 10.0
"""Deadline of a worker's calls, which are Raft writes."""

PLAN_ATTEMPTS_MAX = 5
"""How often a scheduler plans again after the leader refused part of its plan. Nomad's `maxServiceScheduleAttempts`."""

BATCH_MAX, BACKLOG_EACH = 8, 16
"""For every 16 evaluations that wait, a worker takes one more at a time, up to 8. They share messages and disk syncs,
which cost more than scheduling a small job. Without a backlog, no evaluation waits behind a slow one."""


class _IndexTooOldError(OutriderError):
    """This server's state is too old to schedule."""


class _SchedulerFailedError(OutriderError):
    """A bug in a scheduler. The evaluation is returned; the leader gives it up if it keeps failing."""


@dataclass(frozen=True, slots=True)
class WorkerSurroundings:
    """What a worker needs of its server."""

    caller: Caller
    state: Callable[[], State]
    wait_for_index: Callable[[int, float], Awaitable[bool]]
    new_id: Callable[[], str]
    clock: Clock
    recorder: Recorder
    logger: logging.Logger
    region: str
    schedulers: tuple[str, ...]


@dataclass(slots=True)
class _Held:
    """An evaluation that the worker holds, and its outcome so far."""

    evaluation: Evaluation
    token: str
    wait_index: int
    backlog: int
    results: Sequence[Evaluation] = ()
    error: OutriderError | None = None

    @contextmanager
    def keeping_error(self) -> Iterator[None]:
        """Keep an error instead of raising it, so that the other evaluations go on."""
        try:
            yield
        except OutriderError as error:
            self.error = error


class Worker:
    """One worker; `busy` while it holds an evaluation."""

    def __init__(self, around: WorkerSurroundings, pool: ThreadPoolExecutor, rng: random.Random) -> None:
        self._around = around
        self._pool = pool
        self._rng = rng
        self.busy = False

    async def run(self) -> None:
        """Process evaluations until cancelled. The leader assigns an evaluation again if this worker loses it."""
        while True:
            has_secret = self._around.state().get(ServerSecret, "") is not None
            try:
                await self._work()
            except NoClusterLeader:
                await asyncio.sleep(BACKOFF_SECONDS * self._rng.uniform(0.5, 1.0))
            except OutriderError as error:
                # In a new cluster, the first request is sent before the servers have their secret.
                if has_secret or not isinstance(error, PermissionDenied):
                    self._around.logger.warning("evaluation not processed: reason=%s", error)
                await asyncio.sleep(BACKOFF_SECONDS * self._rng.uniform(0.5, 1.0))
            finally:
                self.busy = False

    async def _work(self) -> None:
        """Process evaluations until none is waiting. Calls that are gathered travel to the leader in one message."""
        held = await self._take(1)
        while held:
            self.busy = True
            # One after the other, so that each sees the plans before it.
            for each in held:
                await self._process(each)
            await asyncio.gather(*map(self._write, held))
            finished = asyncio.gather(*map(self._finish, held))
            if error := next((each.error for each in held if each.error), None):
                await finished
                raise error
            self.busy = False
            try:
                held = await self._take(min(BATCH_MAX, 1 + held[-1].backlog // BACKLOG_EACH))
                await finished
            finally:
                finished.cancel()

    async def _take(self, count: int) -> list[_Held]:
        """Dequeue up to *count* evaluations. Batched requests do not block, because one would delay the others."""
        calls = [self._dequeue(DEQUEUE_SECONDS if count == 1 else 0.0) for _ in range(count)]
        answers = await asyncio.gather(*calls, return_exceptions=True)
        held = [
            _Held(each.eval, each.token, each.wait_index, each.backlog)
            for each in answers
            if isinstance(each, m.EvalDequeueResponse) and each.eval is not None
        ]
        if not held and isinstance(answers[0], BaseException):
            raise answers[0]
        return held

    async def _dequeue(self, seconds: float) -> m.EvalDequeueResponse:
        request = m.EvalDequeueRequest(
            region=self._around.region, schedulers=list(self._around.schedulers), timeout_seconds=seconds
        )
        started = self._now()
        answer = await self._around.caller.call(m.EVAL_DEQUEUE, request, DEQUEUE_SECONDS + RPC_SECONDS)
        self._took(metrics.DEQUEUE_EVAL, started)
        return answer

    async def _process(self, held: _Held) -> None:
        with held.keeping_error():
            await self._catch_up(held.wait_index)
            started = self._now()
            held.results = await self._plan(held.evaluation, held.token)
            self._took(metrics.INVOKE_SCHEDULER, started, held.evaluation.type)

    async def _plan(self, evaluation: Evaluation, token: str) -> list[Evaluation]:
        """Schedule until the leader accepts the whole plan, and return the evaluations to write."""
        attempt = 0
        while True:
            attempt += 1
            last_attempt = attempt == PLAN_ATTEMPTS_MAX
            outcome = await self._schedule(evaluation, last_attempt=last_attempt)
            if outcome.plan.empty:
                return outcome.evals
            result = await self._submit(outcome.plan, evaluation, token)
            if not result.refresh_index:
                self._record_delays(outcome)
                return outcome.evals
            if last_attempt:
                return outcome.evals_if_refused
            await self._catch_up(result.refresh_index)

    def _record_delays(self, outcome: Outcome) -> None:
        """Record when the failed allocations of a committed plan will be replaced."""
        waiting = {str(each.id): each for each in outcome.evals if each.status_description == LATER_DESCRIPTION}
        for alloc in itertools.chain(*outcome.plan.node_allocation.values()) if waiting else ():
            job = self._around.state().job(alloc.namespace, alloc.job_id)
            group = job.group(alloc.task_group) if job else None
            if group and (policy := group.reschedule_policy) and (later := waiting.get(alloc.followup_eval_id)):
                labels, record = (
                    (alloc.id, later.id, alloc.job_id, alloc.namespace, group.name),
                    self._around.recorder.set,
                )
                record(job_metrics.RESCHEDULE_ATTEMPTED, reschedule.attempted(alloc, policy), labels)
                record(job_metrics.RESCHEDULE_LIMIT, policy.attempts, labels)
                record(job_metrics.RESCHEDULE_WAIT_UNTIL, later.wait_until / 1e9, labels)

    async def _schedule(self, evaluation: Evaluation, *, last_attempt: bool) -> Outcome:
        state, now_ns = self._around.state(), int(self._around.clock.wall() * 1e9)
        rng = random.Random(self._rng.getrandbits(64))
        was_purged = state.job(*evaluation.job_key) is None
        run = functools.partial(
            process, evaluation, state, now_ns, rng, self._around.new_id, last_attempt=last_attempt,
            is_wanted=lambda: was_purged or self._around.state().job(*evaluation.job_key) is not None,
        )  # fmt: skip
        try:
            return await asyncio.get_running_loop().run_in_executor(self._pool, run)
        except Exception as error:  # every exception ends here: a bug in a scheduler must not stop the worker
            self._around.recorder.add(outrider.TASK_FAILURES_TOTAL, 1.0, ("scheduler",))
            self._around.logger.exception("scheduler failed: eval=%s job=%s", evaluation.id, evaluation.job_id)
            raise _SchedulerFailedError(f"the scheduler failed: {error!r}") from error

    async def _submit(self, plan: Plan, evaluation: Evaluation, token: str) -> PlanResult:
        started = self._now()
        stamped = msgspec.structs.replace(plan, eval_id=evaluation.id, eval_token=token, priority=evaluation.priority)
        request = m.PlanSubmitRequest(region=self._around.region, plan=stamped)
        answer = await self._around.caller.call(m.PLAN_SUBMIT, request, RPC_SECONDS)
        self._took(metrics.SUBMIT_PLAN, started)
        return answer.result

    async def _write(self, held: _Held) -> None:
        """Write the evaluation's result; write follow-up evaluations first, so that a failure loses none."""
        own = [entry for entry in held.results if entry.id == held.evaluation.id]
        following = [entry for entry in held.results if entry.id != held.evaluation.id]
        with held.keeping_error():
            if following:
                await self._update(m.EVAL_CREATE, metrics.CREATE_EVAL, following, held.token)
            if own and own[0].status == EvalStatus.BLOCKED:
                await self._update(m.EVAL_REBLOCK, metrics.REBLOCK_EVAL, own, held.token)
            elif own:
                await self._update(m.EVAL_UPDATE, metrics.UPDATE_EVAL, own, held.token)

    async def _update(
        self, method: m.Method[m.EvalUpdateRequest, m.Response], metric: Metric, evals: list[Evaluation], token: str
    ) -> None:
        started = self._now()
        request = m.EvalUpdateRequest(region=self._around.region, evals=evals, eval_token=token)
        await self._around.caller.call(method, request, RPC_SECONDS)
        self._took(metric, started)

    async def _finish(self, held: _Held) -> None:
        """Acknowledge the evaluation, or give it back after an error. Failing that, the leader takes it back later."""
        started = self._now()
        request = m.EvalAckRequest(region=self._around.region, eval_id=held.evaluation.id, token=held.token)
        try:
            await self._around.caller.call(m.EVAL_NACK if held.error else m.EVAL_ACK, request, RPC_SECONDS)
        except OutriderError as error:
            if held.error is None:  # otherwise only the earlier error matters
                self._around.logger.warning("evaluation not acknowledged: eval=%s reason=%s", request.eval_id, error)
        else:
            self._took(metrics.SEND_ACK, started)

    async def _catch_up(self, index: int) -> None:
        started = self._now()
        if not await self._around.wait_for_index(index, INDEX_WAIT_SECONDS):
            raise _IndexTooOldError(f"index {index} was not applied here within {INDEX_WAIT_SECONDS:g} s")
        self._took(metrics.WAIT_FOR_INDEX, started)

    def _now(self) -> float:
        return self._around.clock.monotonic()

    def _took(self, metric: Metric, started: float, expansion: str = "") -> None:
        self._around.recorder.observe(metric, (self._now() - started) * 1000, (), expansion)
