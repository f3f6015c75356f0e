"""What a leader says of its jobs: changes at once, and what stays often enough that its series live."""

import asyncio

from agent.metrics.job_gauges import SAID_AGAIN_SECONDS, JobGauges
from agent.model.command import DeregisterJob, RegisterJob, UpdateEvals
from agent.model.evaluation import Evaluation
from agent.model.job import Job, TaskGroup
from agent.state.fsm import apply
from agent.state.store import State
from telemetry.metrics.registry import EXPIRY_SECONDS, Registry
from telemetry.shared.clock import ManualClock


class Told(Registry):
    """Remembers which jobs' gauges were set."""

    def __init__(self, clock):
        super().__init__(clock)
        self.jobs = []

    def set(self, metric, value, labels=(), expansion=""):
        super().set(metric, value, labels, expansion)
        self.jobs += labels[:1]

    def take(self):
        """Return the names since the last time, one a gauge."""
        taken, self.jobs = self.jobs, []
        return taken


def after(state, *commands):
    """Return what *commands* make of *state*."""
    for command in commands:
        state = apply(state, state.index + 1, command).state
    return state


def jobs(*names):
    """Return commands that register a job of one group under each name."""
    return [
        RegisterJob(request_id="", at=0, job=Job(id=name, name=name, task_groups=[TaskGroup(name="app")]))
        for name in names
    ]


def test_only_what_has_changed_is_said_at_once():
    """Seven gauges for each new job, then for the one whose evaluation left a task without a place."""
    told = Told(ManualClock())
    gauges = JobGauges(ManualClock(), told)
    state = after(State(), *jobs("a", "b"))
    asyncio.run(gauges.collect(state))
    assert ["a"] * 7 + ["b"] * 7 == sorted(told.take())

    asyncio.run(gauges.collect(state))
    assert [] == told.take()

    waits = Evaluation(id="1", job_id="b", triggered_by="test", type="service", queued_allocations={"app": 1})
    asyncio.run(gauges.collect(after(state, UpdateEvals(request_id="", at=0, evals=[waits]))))
    assert ["b"] * 7 == told.take()
    assert 'nomad_nomad_job_summary_queued{job="b",namespace="default",task_group="app"} 1' in text(told)


def test_what_stays_is_said_again_and_what_is_gone_is_not():
    """
    A hundred jobs are collected every second for two minutes. None is without its series at any time, one that is purged
    loses them a minute later, and no later collection says more than a third of them.
    """
    clock = ManualClock()
    told = Told(clock)
    gauges = JobGauges(clock, told)
    state = after(State(), *jobs(*(f"job-{number}" for number in range(100))))
    most = []
    for second in range(120):
        if second == 30:
            purge = DeregisterJob(request_id="", at=0, namespace="default", job_id="job-7", purge=True)
            state = after(state, purge)
        asyncio.run(gauges.collect(state))
        most.append(len(told.take()) / 7)
        if second in {59, 119}:
            shown = text(told).count("nomad_nomad_job_summary_running{")
            assert (100 if second == 59 else 99) == shown
        clock.advance(1)

    assert 100 == most[0]
    assert max(most[1:]) <= 33
    assert SAID_AGAIN_SECONDS < EXPIRY_SECONDS / 2


async def test_others_have_their_turn_between_many_jobs():
    """A new leader with 2,000 jobs has others wait for no more than ten of them at a time."""
    clock = ManualClock()
    gauges = JobGauges(clock, told := Told(clock))
    state = after(State(), *jobs(*(f"job-{number}" for number in range(2_000))))
    turns = []

    collecting = asyncio.create_task(gauges.collect(state))
    while not collecting.done():
        await asyncio.sleep(0)
        turns.append(len(told.take()) / 7)

    assert 2_000 == sum(turns)
    assert max(turns) <= 10


def text(registry):
    """Return what a scrape shows."""
    return registry.exposition().decode()


def test_jobs_beyond_the_limit_are_counted_and_get_room_when_others_go(monkeypatch):
    """The registry keeps room for what alerts rest on; who was there first keeps its series."""
    monkeypatch.setattr("agent.metrics.job_gauges.GROUPS_MAX", 2)
    told = Told(ManualClock())
    gauges = JobGauges(ManualClock(), told)
    state = after(State(), *jobs("a", "b", "c"))
    asyncio.run(gauges.collect(state))
    [late] = {"a", "b", "c"} - set(told.take())
    assert 1 == gauges.left_out

    gone = next(name for name in ("a", "b", "c") if name != late)
    state = after(state, DeregisterJob(request_id="", at=0, namespace="default", job_id=gone, purge=True))
    for _ in range(2):
        asyncio.run(gauges.collect(state))

    assert {late} == set(told.take())
    assert 0 == gauges.left_out
