"""Records open, keep their labels and end, in one process and in two."""

from random import Random

import pytest

from telemetry.alerting.alerts import AT_RISK, BROKER_PAUSED, GONE_SECONDS, JOB_DOWN, QUORUM_LOST, RETENTION_SECONDS
from telemetry.alerting.records import EXPIRED, FLAPPING, AlertEvidence, AlertRecord, Ending
from telemetry.alerting.results import Clear, Finding, Gone
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.catalogue.verdicts import ALERT, ALERT_JUDGED, ALERT_PENDING
from telemetry.relay.series import RelaySeries
from tests.places import PLACE
from tests.seeds import quick_first

WEB, DB = ("shop", "web", "app"), ("shop", "web", "db")
STOPS = (Clear(WEB, Ending.STOPPED), Clear(DB, Ending.STOPPED))


def evaluate(alert_store, alert, seconds, *findings):
    """Evaluate at each of *seconds*; return the incident of each open record."""
    for now in seconds:
        alert_store.evaluate({alert: findings}, now)
    return [record.incident for record in alert_store.open(alert).values()]


class ExportedStore(AlertStore):
    """A store with the relay's series, as in `serve`."""

    def __init__(self, records=()):
        super().__init__(records)
        self._relay = RelaySeries(self)

    def samples(self, now):
        return self._relay.samples(PLACE, now, linger_seconds=75)


def values(alert_store, now):
    return {metric: value for metric, value, _ in alert_store.samples(now)}


def test_a_finding_fires_only_after_the_configured_for():
    """An evaluation without the finding restarts the `for`."""
    alert_store = ExportedStore()
    alert_store.thresholds = Thresholds({(BROKER_PAUSED.name, "for"): 10})
    evaluate(alert_store, BROKER_PAUSED, range(9), Finding())
    evaluate(alert_store, BROKER_PAUSED, [9])

    assert [] == evaluate(alert_store, BROKER_PAUSED, range(10, 20), Finding())
    assert [""] == evaluate(alert_store, BROKER_PAUSED, [20], Finding())


def test_each_outage_within_a_day_gets_the_next_number_also_after_a_restart():
    """The groups of a job share it, and a quick relapse keeps it."""
    alert_store = ExportedStore()
    evaluate(alert_store, JOB_DOWN, [1], Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [2], *STOPS)
    alert_store = ExportedStore(alert_store.records())

    assert ["2"] == evaluate(alert_store, JOB_DOWN, [122], Finding(DB))
    assert ["2", "2"] == evaluate(alert_store, JOB_DOWN, [123], Finding(DB), Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [124], *STOPS)
    assert ["2"] == evaluate(alert_store, JOB_DOWN, [243], Finding(WEB))
    evaluate(alert_store, JOB_DOWN, [244, 245 + RETENTION_SECONDS], *STOPS)
    assert [] == alert_store.records()


@pytest.mark.parametrize(
    ("published", "again", "incident"), [(10, 130, "2"), (100, 200, ""), (300, 300, ""), (1_100, 1_100, "2")]
)
def test_a_job_keeps_its_number_until_prometheus_could_resolve_its_last_page(published, again, incident):
    """Otherwise the old "resolved" follows the new page, and a flapping job sends no later one."""
    alert_store = ExportedStore()
    evaluate(alert_store, JOB_DOWN, [1], Finding(WEB))
    alert_store.evaluate({JOB_DOWN: [Clear(WEB)]}, 2, is_complete=False)
    alert_store = ExportedStore(alert_store.records())
    evaluate(alert_store, JOB_DOWN, [published])

    assert [incident] == evaluate(alert_store, JOB_DOWN, [again], Finding(WEB))


@pytest.mark.parametrize("was_paged", [False, True])
@pytest.mark.parametrize(("age", "is_complete"), [(200, True), (5, False)])
def test_an_old_outage_that_may_not_page_does_not_block_resolving_after_a_gap(was_paged, age, is_complete):
    """The job's alerts were turned off and on again during that outage."""
    alert_store = ExportedStore([AlertRecord(JOB_DOWN.name, WEB, 150, 1, ended_at=160)] * was_paged)

    evaluate(alert_store, JOB_DOWN, [300], Finding(WEB, age_seconds=age, extra_for_seconds=30, may_open=False))

    assert is_complete == (ALERT_JUDGED in values(alert_store, 300))


def test_an_old_outage_that_will_page_again_blocks_resolving_after_a_gap():
    """A peer may have that page open already."""
    alert_store = ExportedStore([AlertRecord(JOB_DOWN.name, WEB, 150, 1, ended_at=160)])

    evaluate(alert_store, JOB_DOWN, [300], Finding(WEB, age_seconds=200, extra_for_seconds=30))

    assert ALERT_JUDGED not in values(alert_store, 300)


def test_an_outage_that_began_unseen_is_taken_over_from_the_fall_back():
    """It has no number, and the fall-back keeps firing until the record opens."""
    alert_store = ExportedStore([AlertRecord(AT_RISK.name, (), 1, 4, "4", ended_at=2)])

    evaluate(alert_store, AT_RISK, range(100, 140), Finding())
    assert {ALERT_PENDING: 1} == values(alert_store, 139)

    assert [""] == evaluate(alert_store, AT_RISK, [140], Finding())
    assert {ALERT: 140, ALERT_JUDGED: 140} == values(alert_store, 140)


def test_the_series_of_a_record_survives_missing_data_and_lingers_after_its_end():
    """Its time is never older than the last evaluation while it is open."""
    alert_store = ExportedStore()
    evaluate(alert_store, QUORUM_LOST, [100, 50], Finding())
    alert_store.evaluate({QUORUM_LOST: None}, 101)

    assert {ALERT: 100} == values(alert_store, 5_000)
    assert {} == values(ExportedStore(alert_store.records()), 102)
    evaluate(alert_store, QUORUM_LOST, [110], Clear())
    assert {ALERT: 100, ALERT_JUDGED: 110} == values(alert_store, 110)
    assert {} == values(alert_store, 200)


def opened(alert=JOB_DOWN, subject=WEB, **finding):
    alert_store = ExportedStore()
    evaluate(alert_store, alert, [1_000], Finding(subject, "It broke.", **finding))
    return alert_store


def firing(alert_store, now):
    """Return the cause of each series that the rule takes for open."""
    samples = alert_store.samples(now)
    last = max((value for metric, value, _ in samples if metric is ALERT_JUDGED), default=0)
    return [
        labels[ALERT.labels.index("cause")] for metric, value, labels in samples if metric is ALERT and value >= last
    ]


@pytest.mark.parametrize("ending", [each for each in Ending if each is not Ending.EXPIRED])
def test_only_a_clear_ends_a_record_and_says_why(ending):
    alert_store = opened()
    evaluate(alert_store, JOB_DOWN, range(1_001, 80_000, 500), Clear(DB))
    assert ["It broke."] == firing(alert_store, 79_501)

    evaluate(alert_store, JOB_DOWN, [80_000], Clear(WEB, ending))

    assert ([], [ending]) == (firing(alert_store, 80_000), [each.ending for each in alert_store.records()])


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
    alert_store, seen = opened(evidence=evidence), []
    for now in range(1_050, 1_000 + int(seconds) + 550, 50):
        alert_store = ExportedStore(alert_store.records()) if now == 2_000 else alert_store
        alert_store.evaluate({JOB_DOWN: results}, now)
        seen += [(now, *firing(alert_store, now))] if now > 900 + seconds else []

    expired_at = next(now for now, *causes in seen if causes == [f"{EXPIRED} It broke."])
    assert 0 <= expired_at - 1_000 - seconds <= 150
    assert [(expired_at + 350,)] == [each for each in seen if each[0] == expired_at + 350]
    assert [Ending.EXPIRED] == [each.ending for each in alert_store.records()]


def test_a_job_that_keeps_relapsing_has_two_records_and_the_second_is_flapping():
    """It is bad for 50 s and good for 60 s, six times."""
    alert_store, records = ExportedStore(), {}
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
    alert_store = ExportedStore(records)
    alert_store.learn(records, 2)

    assert [] == alert_store.records()


@pytest.mark.parametrize("seed", quick_first(range(20), 3))
def test_two_processes_agree_on_one_new_incident_for_each_outage(seed):
    """The team keeps changing. One process at a time is dead or cut off, and comes back with or without its state."""
    draw, stores = Random(seed), [ExportedStore(), ExportedStore()]
    away, back_at, began, until, outages = 0, 0, None, 0, []
    for now in range(1_000, 3_000):
        if now >= until:
            began, until = None if began else now, now + draw.choice((16, 20, 100)) + 120 * bool(began)
            outages += [set()] if began else []
        if now > back_at + 5 and draw.random() < 0.05:
            away, back_at = draw.randrange(2), now + draw.choice((15, 150))
            stores[away] = draw.choice((stores[away], ExportedStore(stores[away].records()), ExportedStore()))
        seeing = [alert_store for number, alert_store in enumerate(stores) if number != away or now >= back_at]
        bad = Finding(WEB, owner=(str(now // 7), "", ""), age_seconds=now - (began or 0), extra_for_seconds=5)
        found = [bad] if began else STOPS
        for alert_store in seeing:
            for other in seeing:
                alert_store.learn(other.records(), now)
        for alert_store in seeing:
            alert_store.evaluate({JOB_DOWN: found}, now)
        shown = {labels for each in seeing for metric, at, labels in each.samples(now) if (metric, at) == (ALERT, now)}

        assert bool(began and now - began >= 5) == bool(shown), f"second {now}"
        outages[-1] |= shown

    assert {1} == {len(each) for each in outages[:-1]}
    assert len(outages) - 1 == len({labels[ALERT.labels.index("incident")] for each in outages[:-1] for labels in each})
