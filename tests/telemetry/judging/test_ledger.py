"""Records open, keep their labels and end, in one process and in two."""

from random import Random

import pytest

from telemetry.catalogue.verdicts import ALERT, ALERT_JUDGED, ALERT_PENDING
from telemetry.judging.alerts import AT_RISK, JOB_DOWN, MEMORY_SECONDS, QUORUM_LOST, Thresholds
from telemetry.judging.figures import BROKER_PAUSED
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding, Record

WEB, DB = ("shop", "web", "app"), ("shop", "web", "db")


def judged(ledger, alert, seconds, *findings):
    """Judge at each of *seconds*; return the incident of each open record."""
    for now in seconds:
        ledger.judge({alert: findings}, now)
    return [record.incident for record in ledger.open(alert).values()]


def values(ledger, now):
    return {metric: value for metric, value, _ in ledger.samples(now, 75)}


def test_a_finding_must_last_for_the_chosen_time():
    """A break starts the wait again."""
    ledger = Ledger()
    ledger.thresholds = Thresholds({(BROKER_PAUSED.name, "for"): 10})
    judged(ledger, BROKER_PAUSED, range(9), Finding())
    judged(ledger, BROKER_PAUSED, [9])

    assert [] == judged(ledger, BROKER_PAUSED, range(10, 20), Finding())
    assert [""] == judged(ledger, BROKER_PAUSED, [20], Finding())


def test_each_outage_within_a_day_gets_the_next_number_also_after_a_restart():
    """The groups of a job share it, and a quick relapse keeps it."""
    ledger = Ledger()
    judged(ledger, JOB_DOWN, [1], Finding(WEB))
    judged(ledger, JOB_DOWN, [2])
    ledger = Ledger(ledger.records())

    assert ["2"] == judged(ledger, JOB_DOWN, [122], Finding(DB))
    assert ["2", "2"] == judged(ledger, JOB_DOWN, [123], Finding(DB), Finding(WEB))
    judged(ledger, JOB_DOWN, [124])
    assert ["2"] == judged(ledger, JOB_DOWN, [243], Finding(WEB))
    judged(ledger, JOB_DOWN, [244, 245 + MEMORY_SECONDS])
    assert [] == ledger.records()


def test_an_outage_that_began_unseen_is_taken_over_from_the_fall_back():
    """It has no number, and the fall-back keeps firing until the record opens."""
    ledger = Ledger([Record(AT_RISK.name, (), 1, 4, "4", ended_at=2)])

    judged(ledger, AT_RISK, range(100, 140), Finding())
    assert {ALERT_PENDING: 1} == values(ledger, 139)

    assert [""] == judged(ledger, AT_RISK, [140], Finding())
    assert {ALERT: 140, ALERT_JUDGED: 140} == values(ledger, 140)


def test_the_series_of_a_record_through_blindness_a_restart_and_its_end():
    """Its time is never older than the last judgement while it is open."""
    ledger = Ledger()
    judged(ledger, QUORUM_LOST, [100, 50], Finding())
    ledger.judge({QUORUM_LOST: None}, 101)

    assert {ALERT: 100} == values(ledger, 5_000)
    assert {} == values(Ledger(ledger.records()), 102)
    judged(ledger, QUORUM_LOST, [110])
    assert {ALERT: 100, ALERT_JUDGED: 110} == values(ledger, 110)
    assert {} == values(ledger, 200)


def test_a_record_of_another_release_is_left_out():
    """Its alert is unknown, or has other labels."""
    records = [Record("NomadNew", (), 1, 1), Record(JOB_DOWN.name, ("a",), 1, 1)]
    ledger = Ledger(records)
    ledger.learn(records, 2)

    assert [] == ledger.records()


@pytest.mark.parametrize("seed", range(20))
def test_two_processes_give_each_outage_one_new_identity(seed):
    """The team keeps changing. One process at a time is dead or blind, and comes back with or without its state."""
    draw, ledgers = Random(seed), [Ledger(), Ledger()]
    away, back_at, began, until, outages = 0, 0, None, 0, []
    for now in range(1_000, 3_000):
        if now >= until:
            began, until = None if began else now, now + draw.choice((8, 20, 100)) + 120 * bool(began)
            outages += [set()] if began else []
        if now > back_at + 5 and draw.random() < 0.05:
            away, back_at = draw.randrange(2), now + draw.choice((15, 150))
            ledgers[away] = draw.choice((ledgers[away], Ledger(ledgers[away].records()), Ledger()))
        seeing = [ledger for number, ledger in enumerate(ledgers) if number != away or now >= back_at]
        found = [Finding(WEB, owner=(str(now // 7), "", ""), age_seconds=now - began, wait_seconds=5)] if began else []
        for ledger in seeing:
            for other in seeing:
                ledger.learn(other.current(now), now)
        for ledger in seeing:
            ledger.judge({JOB_DOWN: found}, now)
        shown = {
            labels for each in seeing for metric, at, labels in each.samples(now, 75) if (metric, at) == (ALERT, now)
        }

        assert bool(began and now - began >= 5) == bool(shown), f"second {now}"
        outages[-1] |= shown

    assert {1} == {len(each) for each in outages[:-1]}
    assert len(outages) - 1 == len({labels[-8] for each in outages[:-1] for labels in each})
