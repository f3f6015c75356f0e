"""The typed details of records and incidents, in state files and between peers."""

import json

import pytest
from msgspec.structs import replace

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind, sentence
from telemetry.alerting.results import Finding
from telemetry.alerting.store import AlertStore
from telemetry.watching.state.saved_state import SavedState, decoded, encoded
from tests.places import PLACE

CAUSES = (
    Cause(CauseKind.VARIABLE, "p" * 100, namespace="payments"),
    Cause(CauseKind.JOB, "a/b", namespace="data", through=("cache", "c")),
    Cause(CauseKind.CUT, "a and b", clients=2),
    Cause(CauseKind.CLIENTS, "a"),
    None,
)


def opened(cause, jobs=("a", "b", "c"), text="", **fields):
    """Return the records of *jobs* in the namespace payments."""
    text = text or sentence(cause)
    findings = [Finding(("payments", job, "g"), text, cause=cause, names_cause=True, **fields) for job in jobs]
    alert_store = AlertStore()
    alert_store.evaluate({JOB_DOWN: []}, 999)
    alert_store.evaluate({JOB_DOWN: findings}, 1_000)
    assert len(jobs) == len(alert_store.records())
    return alert_store.records()


def through_older_peer(records):
    """Return *records* as they come back from release 0.4.0, which drops the fields that it does not know."""
    body = json.loads(encoded(SavedState(records)))
    for record in body["records"]:
        del record["facts"], record["shared"]["facts"]
    return decoded(json.dumps(body).encode()).records


@pytest.mark.parametrize("cause", CAUSES)
def test_details_survive_storage_and_an_incident_stores_them_once(cause):
    records = opened(cause)

    content = encoded(SavedState(records))

    assert records == decoded(content).records
    assert 1 == content.count(b'["payments","b"]')


def without_first_lines(incident):
    """An older peer does not pass these on. Only the first message has them."""
    return replace(incident, details=replace(incident.details, first_lines=()))


@pytest.mark.parametrize("cause", CAUSES)
def test_older_records_keep_their_advice_and_incident(cause):
    records = opened(cause, revert_to=0)

    older = through_older_peer(records)

    assert "nomad job revert" in older[0].text(PLACE)
    assert [(each.text(PLACE), without_first_lines(each.shared_incident)) for each in records] == [
        (each.text(PLACE), each.shared_incident) for each in older
    ]


def test_a_cause_text_that_looks_like_advice_adds_no_command():
    [record] = opened(None, ["a"], "Task driver failure. To go back, revert to version 7.")

    text = decoded(encoded(SavedState([record]))).records[0].text(PLACE)

    assert "nomad job revert" not in text
    assert "nomad alloc logs" in text


def test_names_with_separators_stay_whole():
    shared = opened(Cause(CauseKind.CLIENTS, "r and d"), ["a, hr/pay", "build and more"])[0].shared_incident

    assert shared.title.startswith("Client r and d is lost")
    assert shared.names(("payments", "a, hr/pay"))
    assert not shared.names(("hr", "pay"))
