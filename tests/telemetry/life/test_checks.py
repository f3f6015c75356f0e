"""Each kind of check passes what is right, refuses what is wrong, and says when it compared nothing."""

from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pytest

from telemetry.catalogue import broker, client, leader, outrider, raft, runtime
from telemetry.shared.scraped import read_exposition
from tests.telemetry.life import checks as c
from tests.telemetry.life.checks import Lived
from tests.telemetry.life.judged import judged, unseen_by_step
from tests.telemetry.life.record import StepRecord
from tests.telemetry.life.seen import STEP_OF

TERM = 'outrider_raft_term{server="s1"} 4\n'
NODES = 'outrider_nodes{server="s1",status="ready",eligibility="eligible"} 2\n'
UNACKED = "nomad_nomad_broker_batch_unacked 1\nnomad_nomad_broker_system_unacked "
CPU = 'nomad_client_allocs_cpu_user{alloc_id="a"} 30\n'
DOWN = "jobs, s1 down: nothing is there,"
GROWN = {
    ("nomad_raft_apply", ()): 3.0,
    ("nomad_raft_commitTime_count", ()): 2.0,
    ("nomad_nomad_leader_establish_leadership_count", ()): 2.0,
    ("nomad_client_allocs_restart", (("job", "web"),)): 2.0,
}


def lived(text="", *, grown=None, took=None, logs=None):
    """Return a life of one step of ten seconds and one moment, with one server `s1`."""
    scrape = read_exposition(text)
    record = StepRecord(
        "jobs", ended=10.0, grown={"s1": Counter(grown)}, scrapes=[("s1", scrape)], servers=("s1",), took=took or {}
    )
    moment = SimpleNamespace(step="jobs", scrapes={"s1": scrape}, nodes=())
    return Lived((record,), (moment,), logs or {})


def wrong(check, metric, life):
    """Return the sentences of *check*; None when it compared nothing."""
    verdicts = list(check.judge(metric, life))
    return [verdict for verdict in verdicts if verdict] if verdicts else None


def equals(want, **how):
    return c.Equals(lambda moment, place: want, **how)


def counted(want, **how):
    return c.Counted(lambda whole, record: want, **how)


def averaged(want):
    return c.Averaged("jobs", lambda *_: want, ("alloc_id",), off=5.0)


BY_WORD = equals({("batch",): 1.0}, by=("word",), other=0.0)
AGREES = c.Agrees(lambda scrape: scrape.value("outrider_raft_last_index"), off=4.0)


@pytest.mark.parametrize(
    ("check", "said"),
    [
        (equals(4.0), []),
        (equals((3.0, 5.0)), []),
        (equals(5.0, off=1.0), []),
        (equals(5.0, off=0.5), ["jobs, s1: 4, expected 4.5 to 5.5"]),
        (equals(3.0), ["jobs, s1: 4, expected 3"]),
        (c.Always(0.0, 4.0), []),
        (c.Always(0.0, 3.0), ["jobs, s1: 4, expected 0 to 3"]),
        (AGREES, ["jobs, s1: 4, expected 5 to 13"]),
        (replace(AGREES, off=5.0), []),
        (c.Agrees(lambda scrape: None), None),
        (c.Reached("jobs", least=4.0), []),
        (c.Reached("jobs", least=5.0), ["jobs, at most: 4, expected 5 to inf"]),
        (c.Reached("jobs", most=3.0), ["jobs, at least: 4, expected -inf to 3"]),
        (c.Reached("reads", most=3.0), ["reads: was not there"]),
        (c.All((equals(4.0), counted(None))), ["Counted compared nothing"]),
    ],
)
def test_a_gauge_is_held_against_what_should_be(check, said):
    """Nothing is said of what is right; of what is wrong where it was, what it is and what was expected."""
    assert said == wrong(check, outrider.RAFT_TERM, lived(TERM + 'outrider_raft_last_index{server="s1"} 9\n'))


@pytest.mark.parametrize(
    ("check", "metric", "text", "said"),
    [
        (BY_WORD, broker.SCHEDULER_UNACKED, f"{UNACKED}0\n", []),
        (BY_WORD, broker.SCHEDULER_UNACKED, f"{UNACKED}3\n", ["jobs, s1 system: 3, expected 0"]),
        (averaged({("a",): 26.0}), client.ALLOCS_CPU_USER, CPU, []),
        (averaged({("a",): 10.0}), client.ALLOCS_CPU_USER, CPU, ["jobs, s1 a, mean: 30, expected 5 to 15"]),
        (averaged(None), client.ALLOCS_CPU_USER, CPU, None),
        (equals({("down",): 1.0, ("ready",): 2.0}, by=("status",)), outrider.NODES, NODES, [f"{DOWN} expected 1"]),
        (equals({}, by=("status",)), outrider.NODES, NODES, ["jobs, s1 ready: 2 is there, nothing is expected"]),
    ],
)
def test_series_are_told_apart_by_labels_and_by_the_words_of_a_name(check, metric, text, said):
    """Each that the oracle names must be there, and no other."""
    assert said == wrong(check, metric, lived(text))


@pytest.mark.parametrize(
    ("check", "metric", "said"),
    [
        (counted(3), raft.APPLY, []),
        (counted(3, each=True), raft.APPLY, []),
        (counted(4), raft.APPLY, ["jobs: 3, expected 4"]),
        (counted(None), raft.APPLY, None),
        (counted({"web": 2.0, "once": 0.0}, by="job"), client.ALLOCS_RESTART, []),
        (counted({"web": 3.0}, by="job"), client.ALLOCS_RESTART, ["jobs web: 2, expected 3"]),
        (c.logged("acquired"), raft.APPLY, []),
        (c.logged("acquired", less="not established"), leader.ESTABLISH_LEADERSHIP, []),
        (c.logged("acquired"), leader.ESTABLISH_LEADERSHIP, ["lines with 'acquired': 2, expected 3"]),
        (c.Overall(lambda whole: (2.0, 3.0)), raft.APPLY, []),
        (c.Overall(lambda whole: 4.0), raft.APPLY, ["the whole life: 3, expected 4"]),
    ],
)
def test_a_counter_is_held_against_a_count_or_the_logs(check, metric, said):
    """On all agents together, on each server, or by a label; a line of a log that takes another back does not count."""
    logs = {"s1": "acquired: 1\nacquired: 2\nnot established\n", "s2": "acquired: 3\n"}

    assert said == wrong(check, metric, lived(grown=GROWN, logs=logs))


@pytest.mark.parametrize(
    ("wanted", "said"),
    [
        ({("s1",): 4.0}, []),
        ({("s1",): 5.0}, ["neighbours, exporter s1: 4, expected 5"]),
        ({("s1",): 4.0, ("s2",): 4.0}, ["neighbours, exporter s2: nothing is there, expected 4"]),
        ({}, ["neighbours, exporter s1: 4 is there, nothing is expected"]),
    ],
)
def test_a_neighbour_is_held_against_what_the_agents_say(wanted, said):
    """
    Each server's value must be there, be the same, and no other be there; where no neighbour runs nothing is compared.
    """
    beside = SimpleNamespace(step="neighbours", neighbours={"exporter": read_exposition(TERM)})
    life, without = (Lived((), (each,)) for each in (beside, SimpleNamespace(neighbours={})))
    check = c.Beside(lambda moment: wanted, ("server",))

    assert said == wrong(check, outrider.RAFT_TERM, life)
    assert wrong(check, outrider.RAFT_TERM, without) is None


@pytest.mark.parametrize(
    ("values", "is_right"),
    [((3.0, 13.0), True), ((3.0, 3.0 + 9.5), True), ((3.0, 4.0), True), ((30.0, 13.0), False), ((3.0, 19.0), False)],
    ids=["grows", "a slow answer", "begins anew", "falls to what cannot be", "grows too fast"],
)
def test_an_age_grows_with_the_clock_or_begins_anew(values, is_right):
    """Between two answers it grows by the time between, no more and no less."""
    name = outrider.CLIENT_LAST_HEARTBEAT_SECONDS.name
    scrapes = [("c1", read_exposition(f"{name} {value}\n")) for value in values]
    record = StepRecord("quiet", scrapes=scrapes, times=[(0.0, 0.5), (10.0, 10.5)])

    assert is_right is (wrong(c.Ages(), outrider.CLIENT_LAST_HEARTBEAT_SECONDS, Lived((record,), ())) == [])


@pytest.mark.parametrize(
    ("check", "milliseconds", "is_right"),
    [
        (c.Timed(), 4_000.0, True),
        (c.Timed(), 0.0, False),
        (c.Timed(), 300_000.0, False),
        (c.Timed(call="x"), 3_000.0, True),
        (c.Timed(call="x"), 5_000.0, False),
    ],
)
def test_a_duration_fits_the_time_of_its_step_and_of_its_call(check, milliseconds, is_right):
    """
    Nothing takes no time, two of a kind no longer than the step, and a call no longer than the script waited for it.
    """
    life = lived(grown=GROWN | {("nomad_raft_commitTime_sum", ()): milliseconds}, took={"x": 4.0})

    assert is_right is (wrong(check, raft.COMMIT_TIME, life) == [])


@pytest.mark.parametrize(
    ("rise", "seconds", "said"),
    [
        ((4, 6), 10.0, []),
        ((6, 9), 10.0, ["jobs, s1, rise: 5, expected 6 to 9"]),
        ((6, 9), 1.0, None),
    ],
)
def test_a_gauge_that_only_rises_is_held_against_a_count(rise, seconds, said):
    """Its first and its last scrape of a step count; a short step is left out."""
    scrapes = [("s1", read_exposition(f"nomad_runtime_total_gc_runs {value}\n")) for value in (10, 12, 15)]
    times = [(number * seconds, number * seconds + 0.5) for number in range(3)]
    life = Lived((StepRecord("jobs", scrapes=scrapes, times=times),), ())

    assert said == wrong(c.Rose(lambda step, place: rise), runtime.TOTAL_GC_RUNS, life)


def test_a_life_in_which_nothing_was_compared_is_wrong_altogether():
    """Checks cannot pass by having had nothing to look at."""
    assert ["compared nothing"] == judged(Lived((), ()))[raft.APPLY]


def test_a_name_that_comes_after_its_step_or_never_is_said():
    """It counts from the end of its step on, whoever exported it."""
    first, second = StepRecord("start"), StepRecord("lease")
    first.seen = {name for name, step in STEP_OF.items() if step == "start"} - {"outrider_raft_term", "outrider_nodes"}
    second.seen = {"outrider_raft_term"}

    late = unseen_by_step(Lived((first, second), ()))

    assert "seen in lease, expected by the end of start" == late["outrider_raft_term"]
    assert "never seen, expected by the end of start" == late["outrider_nodes"]
    assert "outrider_raft_voters" not in late
