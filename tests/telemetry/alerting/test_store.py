"""Records open, keep their labels and end, in one process and in two."""

from random import Random

import pytest

from telemetry.alerting.alerts import (
    AT_RISK,
    BROKER_PAUSED,
    BY_NAME,
    GONE_SECONDS,
    JOB_DOWN,
    RETENTION_SECONDS,
)
from telemetry.alerting.records import EXPIRED, FLAPPING, AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Clear, Finding, Gone
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.catalogue.verdicts import ALERT_JUDGED, ALERT_PENDING
from tests.seeds import quick_first

WEB, DB = ("shop", "web", "app"), ("shop", "web", "db")
STOPS = (Clear(WEB, Ending.STOPPED), Clear(DB, Ending.STOPPED))


def evaluate(alert_store, alert, seconds, *findings):
    """Evaluate at each of *seconds*; return the incident of each open record."""
    for now in seconds:
        alert_store.evaluate({alert: findings}, now)
    return [record.incident for record in alert_store.open(alert).values()]


def values(alert_store, now):
    return {metric: value for metric, value, _ in alert_store.samples(now)}


def test_a_finding_fires_only_after_the_configured_for():
    """An evaluation without the finding restarts the `for`."""
    alert_store = AlertStore()
    alert_store.thresholds = Thresholds({(BROKER_PAUSED.name, "for"): 10})
    evaluate(alert_store, BROKER_PAUSED, range(9), Finding())
    evaluate(alert_store, BROKER_PAUSED, [9])

    assert [] == evaluate(alert_store, BROKER_PAUSED, range(10, 20), Finding())
    assert [""] == evaluate(alert_store, BROKER_PAUSED, [20], Finding())


def test_each_outage_within_a_day_gets_the_next_number_also_after_a_restart():
    """The groups of a job share it, and a quick relapse keeps it."""
    alert_store = AlertStore()
    evaluate(alert_store, JOB_DOWN, [1], Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [2], *STOPS)
    alert_store = AlertStore(alert_store.records())

    assert ["2"] == evaluate(alert_store, JOB_DOWN, [122], Finding(DB))
    assert ["2", "2"] == evaluate(alert_store, JOB_DOWN, [123], Finding(DB), Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [124], *STOPS)
    assert ["2"] == evaluate(alert_store, JOB_DOWN, [243], Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [244, 245 + RETENTION_SECONDS], *STOPS)
    assert [] == alert_store.records()


@pytest.mark.parametrize("was_paged", [False, True])
@pytest.mark.parametrize(("age", "is_complete"), [(200, True), (5, False)])
def test_an_old_outage_that_may_not_page_does_not_block_resolving_after_a_gap(was_paged, age, is_complete):
    """The job's alerts were turned off and on again during that outage."""
    alert_store = AlertStore([AlertRecord(JOB_DOWN.name, WEB, 150, 1, ended_at=160)] * was_paged)

    evaluate(alert_store, JOB_DOWN, [300], Finding(WEB, age_seconds=age, extra_for_seconds=30, may_open=False))

    assert is_complete == (ALERT_JUDGED in values(alert_store, 300))


def test_an_old_outage_that_will_page_again_blocks_resolving_after_a_gap():
    """A peer may have that page open already."""
    alert_store = AlertStore([AlertRecord(JOB_DOWN.name, WEB, 150, 1, ended_at=160)])

    evaluate(alert_store, JOB_DOWN, [300], Finding(WEB, age_seconds=200, extra_for_seconds=30))

    assert ALERT_JUDGED not in values(alert_store, 300)


def test_an_outage_that_began_unseen_is_taken_over_from_the_fall_back():
    """It has no number, and the fall-back keeps firing until the record opens."""
    alert_store = AlertStore([AlertRecord(AT_RISK.name, (), 1, 4, "4", ended_at=2)])

    evaluate(alert_store, AT_RISK, range(100, 140), Finding())
    assert {ALERT_PENDING: 1} == values(alert_store, 139)

    assert [""] == evaluate(alert_store, AT_RISK, [140], Finding())
    assert [AT_RISK.name] == alert_store.evaluated(140)


def test_the_series_about_evaluations_names_no_alert():
    """The rules of the relay would resolve their open pages for it."""
    alert_store = opened()

    assert [(ALERT_JUDGED, 1_000, ("NomadJob*",))] == alert_store.samples(1_000)
    assert "NomadJob*" not in BY_NAME
    assert [] == alert_store.samples(1_100)


def opened(alert=JOB_DOWN, subject=WEB, **finding):
    alert_store = AlertStore()
    evaluate(alert_store, alert, [1_000], Finding(subject, "It broke.", **finding))
    return alert_store


def firing(alert_store):
    return [record.cause for record in alert_store.open(JOB_DOWN).values()]


@pytest.mark.parametrize("ending", [each for each in Ending if each is not Ending.EXPIRED])
def test_only_a_clear_ends_a_record_and_says_why(ending):
    alert_store = opened()
    evaluate(alert_store, JOB_DOWN, range(1_001, 80_000, 500), Clear(DB))
    assert ["It broke."] == firing(alert_store)

    evaluate(alert_store, JOB_DOWN, [80_000], Clear(WEB, ending))

    assert ([], [ending]) == (firing(alert_store), [each.ending for each in alert_store.records()])


@pytest.mark.parametrize(
    ("results", "evidence", "seconds"),
    [
        ([], AlertEvidence(), RETENTION_SECONDS),
        (None, AlertEvidence(), RETENTION_SECONDS),
        ([Finding(WEB, may_open=False)], AlertEvidence(), RETENTION_SECONDS),
        ([Gone(WEB)], AlertEvidence(), GONE_SECONDS),
        ([Finding(WEB, evidence=AlertEvidence(expires_at=6_000))], AlertEvidence(expires_at=6_000), 5_000),
    ],
    ids=["unknown", "blind", "suspected", "gone", "dated"],
)
def test_a_record_expires_with_a_text_that_says_so(results, evidence, seconds):
    """A restart does not extend its life."""
    alert_store = opened(evidence=evidence)
    for now in range(1_050, 1_000 + int(seconds) + 550, 50):
        alert_store = AlertStore(alert_store.records()) if now == 2_000 else alert_store
        alert_store.evaluate({JOB_DOWN: results}, now)

    [record] = alert_store.records()
    assert (Ending.EXPIRED, f"{EXPIRED} It broke.") == (record.ending, record.stated_cause)
    assert 0 <= record.ended_at - 1_000 - seconds <= 150


def test_a_job_that_keeps_relapsing_has_two_records_and_the_second_is_flapping():
    """It is bad for 50 s and good for 60 s, six times."""
    alert_store, records = AlertStore(), {}
    for now in range(1_000, 2_100):
        is_bad = now < 1_660 and (now - 1_000) % 110 < 50
        alert_store.evaluate({JOB_DOWN: [Finding(WEB) if is_bad else Clear(WEB)]}, now)
        records |= {each.opened_at: each for each in alert_store.records()}

    assert [(1_050, False), (1_900, True)] == [(e.ended_at, e.cause.startswith(FLAPPING)) for e in records.values()]


@pytest.mark.parametrize(
    ("ending", "is_confirmed", "stays"),
    [(None, False, True), (Ending.RECOVERED, True, True), (Ending.RECOVERED, False, False)],
)
def test_a_peer_ends_a_record_only_if_it_saw_a_recovery_and_this_process_sees_no_fault(ending, is_confirmed, stays):
    """Release 0.3.0 stores no ending, and ends what it does not find."""
    alert_store = opened()
    evaluate(alert_store, JOB_DOWN, [1_100], *[Finding(WEB)] * is_confirmed)

    alert_store.learn([AlertRecord(JOB_DOWN.name, WEB, 1_000, 1, ended_at=1_099, ending=ending)], 1_100)

    assert stays == bool(alert_store.open(JOB_DOWN))


def test_a_record_that_this_release_does_not_know_is_ignored():
    """Its alert is unknown, or has other labels."""
    records = [AlertRecord("NomadNew", (), 1, 1), AlertRecord(JOB_DOWN.name, ("a",), 1, 1)]
    alert_store = AlertStore(records)
    alert_store.learn(records, 2)

    assert [] == alert_store.records()


@pytest.mark.parametrize("seed", quick_first(range(20), 3))
def test_two_processes_agree_on_one_new_incident_for_each_outage(seed):
    """The team keeps changing. One process at a time is dead or cut off, and comes back with or without its state."""
    draw, stores = Random(seed), [AlertStore(), AlertStore()]
    away, back_at, began, until, outages = 0, 0, None, 0, []
    for now in range(1_000, 3_000):
        if now >= until:
            began, until = None if began else now, now + draw.choice((16, 20, 100)) + 120 * bool(began)
            outages += [set()] if began else []
        if now > back_at + 5 and draw.random() < 0.05:
            away, back_at = draw.randrange(2), now + draw.choice((15, 150))
            stores[away] = draw.choice((stores[away], AlertStore(stores[away].records()), AlertStore()))
        seeing = [alert_store for number, alert_store in enumerate(stores) if number != away or now >= back_at]
        bad = Finding(WEB, owner=(str(now // 7), "", ""), age_seconds=now - (began or 0), extra_for_seconds=5)
        found = [bad] if began else STOPS
        for alert_store in seeing:
            for other in seeing:
                alert_store.learn(other.records(), now)
        for alert_store in seeing:
            alert_store.evaluate({JOB_DOWN: found}, now)
        shown = {(record.incident, record.owner) for each in seeing for record in each.open(JOB_DOWN).values()}

        assert bool(began and now - began >= 5) == bool(shown), f"second {now}"
        outages[-1] |= shown

    assert {1} == {len(each) for each in outages[:-1]}
    assert len(outages) - 1 == len({incident for each in outages[:-1] for incident, _ in each})


def test_an_evaluation_without_any_subject_counts_as_an_evaluation():
    alert_store = AlertStore()

    evaluate(alert_store, JOB_DOWN, [1_000])

    assert [JOB_DOWN.name] == alert_store.evaluated(1_000)
