"""A restart of `serve` delays a warning about a job no more than any other gap of that length (drill seed 727795)."""

from dataclasses import replace

import pytest

from telemetry.alerting import alerts
from telemetry.alerting.results import Finding
from telemetry.alerting.store import AlertStore
from telemetry.alerting.table import StoredPending
from telemetry.scrape.description import Target
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.merging import merged
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from telemetry.watching.state.settings import ExporterSettings

ALERT = alerts.SYSTEM_MISSING
MISSING = Finding(("default", "shipper", "main"))


def restarted(alert_store):
    saved_state = decoded(encoded(SavedState(alert_store.records(), pending=alert_store.stored_pending())))
    saved_state = merged(saved_state, SavedState())
    return AlertStore(saved_state.records, saved_state.pending)


def opened_at(*lives, healthy=()):
    """Return when the warning opens. Each of *lives* has the seconds in which one process evaluates."""
    alert_store = AlertStore()
    for life in lives:
        alert_store = restarted(alert_store)
        for now in life:
            alert_store.evaluate({ALERT: [] if now in healthy else [MISSING]}, now)
            if alert_store.open(ALERT):
                return now
    return None


@pytest.mark.parametrize(
    ("lives", "expected"),
    [
        ([range(302, 362), range(374, 417), range(426, 466)], 374),
        ([range(300, 320), range(325, 340), range(345, 400)], 360),
        ([range(300, 320), (), range(340, 400)], 360),
        ([range(300, 320), range(390, 500)], 450),
    ],
    ids=["just before it is due", "twice", "blind in between", "away for longer than the wait"],
)
def test_an_alert_stays_pending_across_a_short_restart(lives, expected):
    assert expected == opened_at(*lives)


def test_the_for_restarts_if_the_new_process_sees_a_healthy_job():
    assert 391 == opened_at(range(300, 320), range(330, 500), healthy={330})


def test_a_pending_alert_does_not_change_the_state_file_every_second():
    alert_store = AlertStore()
    states = set()

    for now in range(300, 330):
        alert_store.evaluate({ALERT: [MISSING]}, now)
        states.add(tuple(alert_store.stored_pending()))

    assert 3 == len(states)


def test_the_region_state_saves_and_restores_pending_alerts():
    settings = ExporterSettings(servers=(Target(name="s1", address="s1.invalid:4646"),))
    region_state = RegionState(settings, 0.0)
    region_state.alert_store.evaluate({ALERT: [MISSING]}, 300)

    successor = RegionState(replace(settings, saved_state=region_state.saved_state()), 0.0)

    assert [StoredPending(ALERT.name, MISSING.subject, 300, 300)] == successor.alert_store.stored_pending()
