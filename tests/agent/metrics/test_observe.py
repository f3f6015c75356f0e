"""What a server says of itself at a scrape."""

import asyncio
import logging
import math
import random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.consensus.replicator import Peer, PeerStatus, RaftState, RaftTotals, ReplicatorStatus, Standing
from agent.leader.blocked_evals import BlockedStats
from agent.leader.duties import LeaderDuties
from agent.leader.eval_broker import DELIVERY_LIMIT, FAILED_QUEUE
from agent.leader.heartbeats import HeartbeatSettings
from agent.leader.surroundings import Surroundings
from agent.metrics.server_gauges import Observed, ServerObserver
from agent.model.base import NodeID
from agent.model.command import RegisterJob, RegisterNode, UpdateNodeStatus
from agent.model.evaluation import Evaluation
from agent.model.job import Job, TaskGroup
from agent.model.node import Eligibility, Node, NodeStatus
from agent.model.records import SchedulerConfig
from agent.state.fsm import apply
from agent.state.store import State
from telemetry.catalogue import outrider
from telemetry.metrics.recorder import NullRecorder
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock
from telemetry.shared.scraped import read_exposition

NOW = 1_000.0
LEADER = Peer("id-1", "s1", "127.0.0.1:1", "127.0.0.1:11")


def peer(number, contact=None):
    who = Peer(f"id-{number}", f"s{number}", f"127.0.0.1:{number}", f"127.0.0.1:1{number}")
    return PeerStatus(who, voter=True, connected=True, last_contact_seconds=contact, match_index=None)


def status(state=RaftState.FOLLOWER, *, contact=0.1, quorum=True, taken_at=NOW, **fields):
    values = {
        "term": 3, "leader": LEADER, "last_index": 9, "commit_index": 9, "applied_index": 9, "last_term": 3,
        "snapshot_index": 0, "peers": (peer(2), peer(3)), "tick_lateness_seconds": 0.0,
    }  # fmt: skip
    return ReplicatorStatus(
        state=state, last_contact_seconds=contact, has_quorum=quorum, taken_at_seconds=taken_at, **(values | fields)
    )


LEARNER = replace(peer(4, 0.0), voter=False)


def leading(contacts=(0.1, 0.1), others=(), **fields):
    peers = tuple(peer(number, contact) for number, contact in enumerate(contacts, start=2))
    return status(RaftState.LEADER, contact=0.0, peers=(*peers, *others), **fields)


def sampled(given, multiplier=1.0):
    """Return the samples of a server with the status *given* by the metric."""
    return {
        entry.metric: entry.value for entry in observed(lambda observer: list(observer.sample()), given, multiplier)
    }


def observer_of(given, state=State, recorder=None, multiplier=1.0, summarises=True, workers=()):
    """Return the observer of a server with the status *given*, and the duties that it looks at."""
    clock, recorder = ManualClock(NOW), recorder or NullRecorder()
    around = Surroundings(
        propose=None, barrier=None, state=state, wait_for_index=None, new_id=str, clock=clock, recorder=recorder,
        logger=logging.getLogger("test"), rng=random.Random(1),
    )  # fmt: skip
    duties = LeaderDuties(around, HeartbeatSettings())
    parts = Observed("s1", lambda: given, state, duties, workers, multiplier, summarises)
    return ServerObserver(parts, clock, recorder), duties


def observed(look, given=None, multiplier=1.0, state=State, given_up=0):
    """Return what *look* finds at a server with the status *given* that has given up some evaluations."""

    async def run():
        observer, duties = observer_of(given or status(), state, None, multiplier)
        duties.evaluations_failed = given_up
        return look(observer)

    return asyncio.run(run())


@pytest.mark.parametrize(
    ("given", "is_leader", "has_leader"),
    [
        (leading(), 1, 1),
        (leading(quorum=False), 0, 0),
        (leading(taken_at=NOW - 0.6), 0, 0),
        (status(), 0, 1),
        (status(contact=0.9), 0, 1),
        (status(contact=1.1), 0, 0),
        (status(contact=0.1, taken_at=NOW - 1.0), 0, 0),
        (status(contact=None), 0, 0),
        (status(leader=None), 0, 0),
        (status(RaftState.CANDIDATE, leader=None), 0, 0),
    ],
    ids=[
        "leader", "leader without quorum", "leader whose Raft thread hangs", "follower", "follower before its time-out",
        "follower after it", "follower whose Raft thread hangs", "never heard a leader", "knows no leader", "candidate",
    ],
)  # fmt: skip
def test_a_leader_is_one_only_while_it_is_fresh(given, is_leader, has_leader):
    """Neither gauge freezes at 1: silence, a lost quorum and a Raft thread that hangs all show."""
    samples = sampled(given)

    assert (is_leader, has_leader) == (samples[outrider.SERVER_IS_LEADER], samples[outrider.SERVER_HAS_LEADER])


HUGE = status(last_index=2**40 + 3, commit_index=2**40 + 2, applied_index=2**40 + 1)
COUNTED = status(totals=RaftTotals(4, 2), log_bytes=12_345, snapshot_age_seconds=60.0, taken_at=NOW - 2.0)
SAID = {
    "a leader counts whom it heard": (leading(), {outrider.RAFT_VOTERS_HEALTHY: 3}),
    "not whom it did not": (leading((0.1, 30.0)), {outrider.RAFT_VOTERS_HEALTHY: 2}),
    "least of all whom it never heard": (leading((None, 30.0)), {outrider.RAFT_VOTERS_HEALTHY: 1}),
    "a follower counts its leader": (status(), {outrider.RAFT_VOTERS_HEALTHY: 2}),
    "or itself alone": (status(contact=5.0), {outrider.RAFT_VOTERS_HEALTHY: 1}),
    "a server without a vote counts others": (
        status(standing=Standing.NONVOTER), {outrider.RAFT_VOTERS: 2, outrider.RAFT_VOTERS_HEALTHY: 1},
    ),
    "so does one that was removed": (
        status(standing=Standing.NONE), {outrider.RAFT_VOTERS: 2, outrider.RAFT_VOTERS_HEALTHY: 1},
    ),
    "nor does a leader count one without a vote": (
        leading((0.1, 0.3), others=(LEARNER,)),
        {outrider.RAFT_VOTERS: 3, outrider.RAFT_VOTERS_HEALTHY: 3, outrider.RAFT_LAST_CONTACT_SECONDS: 0.1},
    ),
    "the last contact is that of the majority": (leading((0.1, 30.0)), {outrider.RAFT_LAST_CONTACT_SECONDS: 0.1}),
    "never heard is not fresh": (status(contact=None), {outrider.RAFT_LAST_CONTACT_SECONDS: math.inf}),
    "an old status counts in": (status(taken_at=NOW - 12), {outrider.RAFT_LAST_CONTACT_SECONDS: 12.1}),
    "indexes are exact beyond 24 bits": (
        HUGE,
        {
            outrider.RAFT_LAST_INDEX: 2**40 + 3, outrider.RAFT_COMMIT_INDEX: 2**40 + 2,
            outrider.RAFT_APPLIED_INDEX: 2**40 + 1,
        },
    ),
    "the entry a log begins with counts": (status(last_index=1), {outrider.RAFT_LOG_ENTRIES: 1}),
    "what a snapshot covers does not": (status(last_index=500, snapshot_index=480), {outrider.RAFT_LOG_ENTRIES: 20}),
    "it may cover all": (status(last_index=480, snapshot_index=480), {outrider.RAFT_LOG_ENTRIES: 0}),
    "totals are the Raft thread's": (
        COUNTED,
        {outrider.RAFT_ELECTIONS_TOTAL: 4, outrider.RAFT_LEASE_LOSSES_TOTAL: 2, outrider.RAFT_LOG_BYTES: 12_345},
    ),
    "the snapshot ages with the status": (COUNTED, {outrider.RAFT_SNAPSHOT_AGE_SECONDS: 62.0}),
    "a thread that woke late": (
        status(tick_lateness_seconds=0.02, taken_at=NOW - 0.2), {outrider.RAFT_TICK_LATENESS_SECONDS: 0.02},
    ),
    "one that hangs, past its longest wait": (
        status(tick_lateness_seconds=0.02, taken_at=NOW - 5), {outrider.RAFT_TICK_LATENESS_SECONDS: 4.75},
    ),
}  # fmt: skip


@pytest.mark.parametrize("what", SAID)
def test_what_raft_says_becomes_series(what):
    """Counts, ages and indexes are the Raft thread's, and older by the age of its last word."""
    given, wanted = SAID[what]

    samples = sampled(given)

    assert wanted == pytest.approx({metric: samples[metric] for metric in wanted})


def test_patience_and_failures_are_those_of_the_server():
    """
    With raft_multiplier 5 a contact of four seconds ago is fresh; evaluations that were given up are the duties' own.
    """
    fresh = [sampled(status(contact=age), multiplier=5.0)[outrider.SERVER_HAS_LEADER] for age in (4.0, 6.0)]
    samples = observed(lambda observer: list(observer.sample()), given_up=7)

    assert [1, 0] == fresh
    assert [7] == [entry.value for entry in samples if entry.metric is outrider.EVALUATIONS_FAILED_TOTAL]


def test_every_series_of_a_server_names_it():
    """An exporter beside a real Nomad says the same of several servers: the label tells them apart."""
    samples = observed(lambda observer: list(observer.sample()))

    assert len(samples) > 25
    assert {("server", "s1")} == {(entry.metric.labels[0], entry.labels[0]) for entry in samples}
    assert len(samples) == len({(entry.metric.name, entry.labels) for entry in samples})


def nodes_of(samples):
    return {entry.labels[1:]: entry.value for entry in samples if entry.metric is outrider.NODES}


def test_clients_are_counted_by_status_and_eligibility():
    """However they register, change and go, each combination shows as many as there are, and 0 where there are none."""
    seed = random.randrange(2**32)
    print(f"seed={seed}")
    rng = random.Random(seed)
    state, known, counted = State(), {}, []

    def look(observer):
        nonlocal state
        for number in range(200):
            id_ = NodeID(f"n{rng.randrange(20)}")
            if id_ not in known:
                known[id_] = [rng.choice(list(NodeStatus)), rng.choice(list(Eligibility)), rng.random() < 0.3]
                fields = dict(zip(("status", "scheduling_eligibility", "drain"), known[id_], strict=True))
                command = RegisterNode(request_id="", at=0, node=Node(id=id_, **fields))
            else:
                known[id_][0] = rng.choice(list(NodeStatus))
                command = UpdateNodeStatus(request_id="", at=0, node_id=id_, status=known[id_][0])
            state = apply(state, number + 1, command).state
            samples = list(observer.sample())
            drained = [entry.value for entry in samples if entry.metric is outrider.NODES_DRAINING]
            counted.append((nodes_of(samples), drained, {id_: tuple(values) for id_, values in known.items()}))

    observed(look, state=lambda: state)

    kinds = {(status.value, eligibility.value) for status in NodeStatus for eligibility in Eligibility}
    for counts, drained, registered in counted:
        assert kinds == set(counts)
        assert {kind: sum(values[:2] == kind for values in registered.values()) for kind in kinds} == counts
        assert [sum(values[2] for values in registered.values())] == drained


async def test_evaluations_to_be_given_up_are_a_queue_of_their_own():
    """As on a Nomad, `_failed` stands beside the types of schedulers, ready and in the leader's hands."""
    registry = Registry(ManualClock(NOW))

    observer, duties = observer_of(status(), recorder=registry)
    broker = duties.broker
    broker.enable()
    for name in ("a", "b"):
        broker.enqueue(Evaluation(id=name, job_id=name, triggered_by="test", type="batch"), NOW)
        for round_ in range(1, DELIVERY_LIMIT + 1):
            token = broker.dequeue(["batch"], NOW + 100 * round_).token
            broker.nack(name, token, NOW + 100 * round_)
    broker.dequeue([FAILED_QUEUE], NOW + 1_000)
    await observer.collect()

    lines = registry.exposition().decode().splitlines()
    assert {
        "nomad_nomad_broker__failed_ready 1",
        "nomad_nomad_broker__failed_unacked 1",
        "nomad_nomad_broker_batch_ready 0",
        "nomad_nomad_broker_batch_unacked 0",
    } == {line for line in lines if line.startswith(("nomad_nomad_broker__", "nomad_nomad_broker_batch"))}


@pytest.mark.parametrize(("summarises", "jobs"), [(True, {"web", "cron/dispatch-1"}), (False, {"web"})])
async def test_jobs_that_were_dispatched_are_summarised_unless_told_otherwise(summarises, jobs):
    """disable_dispatched_job_summary_metrics leaves out their series, and no other job's."""
    registry = Registry(ManualClock(NOW))
    groups = [TaskGroup(name="app")]
    made = (
        Job(id="web", name="web", task_groups=groups),
        Job(id="cron/dispatch-1", name="cron/dispatch-1", parent_id="cron", dispatched=True, task_groups=groups),
    )
    state = State()
    for index, entry in enumerate(made, start=1):
        state = apply(state, index, RegisterJob(request_id="", at=0, job=entry)).state

    observer, duties = observer_of(status(), lambda: state, registry, summarises=summarises)
    duties.established = True
    await observer.collect()

    rows = registry.in_memory()["Gauges"]
    assert jobs == {row["Labels"]["job"] for row in rows if row["Name"] == "nomad.nomad.job_summary.running"}
    assert {2.0} == {
        sum(row["Value"] for row in rows if row["Name"].startswith("nomad.nomad.job_status")),
    }


async def test_gauges_that_are_0_at_rest_show_a_backlog(monkeypatch):
    """A live cluster is scraped at rest, where a gauge that is always 0 looks right."""
    monkeypatch.setattr("agent.metrics.job_gauges.GROUPS_MAX", 0)
    registry = Registry(ManualClock(NOW))
    job = Job(id="web", name="web", task_groups=[TaskGroup(name="app")])
    state = apply(State(), 1, RegisterJob(request_id="", at=0, job=job)).state
    workers = [SimpleNamespace(busy=busy) for busy in (True, True, False)]
    observer, duties = observer_of(status(), lambda: state, registry, workers=workers)
    registry.register_sampler(observer.sample)
    duties.established = True
    duties.broker.enable()
    for name in "abc":
        duties.broker.enqueue(Evaluation(id=name, job_id=name, triggered_by="test", type="batch"), NOW)
    duties.plans = SimpleNamespace(depth=4)
    duties.locks = SimpleNamespace(counts=lambda: (0, 5))
    duties.blocked = SimpleNamespace(stats=lambda: BlockedStats(7, 6, 0, {}, {}))

    await observer.collect()

    scrape = read_exposition(registry.exposition().decode())
    wanted = {
        "outrider_jobs_without_series": 1,
        "outrider_workers_busy": 2,
        "nomad_nomad_broker_total_ready": 3,
        "nomad_nomad_plan_queue_depth": 4,
        "outrider_queue_depth": 4,
        "nomad_variables_locks_delay_timer_num": 5,
        "nomad_nomad_blocked_evals_total_escaped": 6,
    }
    assert wanted == {name: scrape.value(name) for name in wanted}


@pytest.mark.parametrize(("is_paused", "ready"), [(True, 0), (False, 1)])
async def test_a_paused_broker_has_no_ready_evaluations(monkeypatch, is_paused, ready):
    """As on Nomad. Otherwise NomadNoSchedulerWorkers fires beside NomadEvalBrokerPaused."""
    monkeypatch.setattr(State, "scheduler_config", SchedulerConfig(pause_eval_broker=is_paused))
    registry = Registry(ManualClock(NOW))
    observer, duties = observer_of(status(), State, registry)
    duties.established = True
    duties.broker.enable()
    duties.broker.enqueue(Evaluation(id="a", job_id="a", triggered_by="test", type="batch"), NOW)

    await observer.collect()

    scrape = read_exposition(registry.exposition().decode())
    assert [ready, ready] == [scrape.value(f"nomad_nomad_broker_{each}_ready") for each in ("total", "batch")]
