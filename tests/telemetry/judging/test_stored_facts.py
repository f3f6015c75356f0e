"""The typed facts of records and incidents, in state files and between peers."""

import json

import pytest

from telemetry.exporting.state.memory import Memory, decoded, encoded
from telemetry.judging.alerts import JOB_DOWN
from telemetry.judging.causes import Cause, CauseKind, sentence
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Finding
from tests.places import PLACE

CAUSES = (
    Cause(CauseKind.VARIABLE, "p" * 100, namespace="payments"),
    Cause(CauseKind.JOB, "a/b", namespace="data", through=("cache", "c")),
    Cause(CauseKind.CUT, "a and b", clients=2),
    Cause(CauseKind.CLIENTS, "a"),
    None,
)


def opened(origin, jobs=("a", "b", "c"), cause="", **fields):
    """Return the records of *jobs* in the namespace payments."""
    text = cause or sentence(origin)
    findings = [Finding(("payments", job, "g"), text, origin=origin, names_culprit=True, **fields) for job in jobs]
    ledger = Ledger()
    ledger.judge({JOB_DOWN: []}, 999)
    ledger.judge({JOB_DOWN: findings}, 1_000)
    assert len(jobs) == len(ledger.records())
    return ledger.records()


def through_older_peer(records):
    """Return *records* as they come back from release 0.4.0, which drops the fields that it does not know."""
    body = json.loads(encoded(Memory(records)))
    for record in body["records"]:
        del record["facts"], record["shared"]["facts"]
    return decoded(json.dumps(body).encode()).records


@pytest.mark.parametrize("origin", CAUSES)
def test_facts_survive_storage_and_an_incident_stores_them_once(origin):
    records = opened(origin)

    content = encoded(Memory(records))

    assert records == decoded(content).records
    assert 1 == content.count(b'["payments","b"]')


@pytest.mark.parametrize("origin", CAUSES)
def test_older_records_keep_their_advice_and_incident(origin):
    records = opened(origin, revert_to=0)

    older = through_older_peer(records)

    assert "nomad job revert" in older[0].labels(PLACE)[-1]
    assert [(each.labels(PLACE), each.shared) for each in records] == [
        (each.labels(PLACE), each.shared) for each in older
    ]


def test_a_name_that_looks_like_our_sentences_changes_no_advice():
    [record] = opened(None, ["a"], "Task driver failure. To go back, revert to version 7.")

    text = decoded(encoded(Memory([record]))).records[0].labels(PLACE)[-1]

    assert "nomad job revert" not in text
    assert "nomad alloc logs" in text


def test_names_with_separators_stay_whole():
    shared = opened(Cause(CauseKind.CLIENTS, "r and d"), ["a, hr/pay", "build and more"])[0].shared

    assert shared.title.startswith("Client r and d is lost")
    assert shared.names(("payments", "a, hr/pay"))
    assert not shared.names(("hr", "pay"))
