"""One outage is one row of the page `/`."""

from random import Random
from unittest.mock import patch

import pytest

from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.web import rows as folding
from compose.serve.web.rows import rows_of, rows_since
from telemetry.alerting.records import AlertRecord, SharedIncident

DOWN, LOOP = "NomadJobDown", "NomadJobCrashLooping"


def job(alert, start, end=0, name="web", group="a", shared_incident=None):
    return AlertRecord(
        alert,
        ("ns", name, group),
        start,
        1,
        shared_incident.incident if shared_incident else "",
        ended_at=end,
        shared_incident=shared_incident,
    )


def agent(alert, start, end=0, *subject, **more):
    return AlertRecord(alert, subject, start, 1, ended_at=end, **more)


def incident(number, key, since=90.0):
    return SharedIncident(number, "title", key, since, 100.0, is_page=True)


LOST, WARNED, LATER = incident("1", "CLIENTS "), incident("2", "CLIENTS "), incident("3", "CLIENTS ", 900.0)
CASES = {
    "groups and a warning": ([job(LOOP, 90), job(DOWN, 100), job(DOWN, 101, group="b")], [(DOWN, 3)]),
    "a warning late in the outage": ([job(DOWN, 100), job(LOOP, 9_000)], [(DOWN, 2)]),
    "an old warning": ([job("NomadJobAtMaximum", 1), job(DOWN, 9_000)], [(DOWN, 1), ("NomadJobAtMaximum", 1)]),
    "a warning that is still open": ([job(DOWN, 100, 200), job(LOOP, 110)], [(LOOP, 1), (DOWN, 1)]),
    "a warning that ended later": ([job(DOWN, 100, 200), job(LOOP, 110, 800)], [(DOWN, 2)]),
    "two outages": ([job(DOWN, 100, 200), job(LOOP, 110, 800), job(DOWN, 500, 600)], [(DOWN, 1), (DOWN, 2)]),
    "another job": ([job(DOWN, 100), job(LOOP, 110, name="db")], [(LOOP, 1), (DOWN, 1)]),
    "a warning of a job in a shared incident": (
        [
            job(DOWN, 100, shared_incident=LOST),
            job(DOWN, 100, name="db", shared_incident=LOST),
            job(LOOP, 90, name="db"),
        ],
        [(DOWN, 3)],
    ),
    "a page and warnings with one cause": (
        [
            job(LOOP, 95, name="db", shared_incident=WARNED),
            job(DOWN, 100, shared_incident=LOST),
            job(DOWN, 900, name="x", shared_incident=LATER),
        ],
        [(DOWN, 1), (DOWN, 2)],
    ),
    "a lost quorum": (
        [
            agent("NomadQuorumAtRisk", 50),
            agent("NomadServerDown", 60, 0, "s1"),
            agent("NomadQuorumLost", 100),
            agent("NomadServerDown", 230, 0, "s2"),
        ],
        [("NomadQuorumLost", 4)],
    ),
    "a server that stays down": (
        [agent("NomadQuorumAtRisk", 50), agent("NomadServerDown", 60, 0, "s1"), agent("NomadQuorumLost", 100, 200)],
        [("NomadQuorumLost", 1), ("NomadQuorumAtRisk", 2)],
    ),
    "a client in another zone": (
        [agent("NomadZoneDown", 50, 0, "a"), *(agent("NomadClientDown", 60, 0, each, zone=each) for each in "ab")],
        [("NomadClientDown", 1), ("NomadZoneDown", 2)],
    ),
}


@pytest.mark.parametrize(("records", "expected"), CASES.values(), ids=CASES)
def test_each_outage_has_one_row_with_all_its_alerts(tmp_path, records, expected):
    rows = rows_of(IncidentHistory(tmp_path / "f").incidents(records))

    assert expected == [(row.main.first.alert, len(row.whole.records)) for row in rows]


@pytest.mark.parametrize("seed", range(20))
def test_the_recent_rows_are_those_of_the_whole_history(tmp_path, seed):
    random, records = Random(seed), []
    for number in range(60):
        start = random.uniform(1, 10_000)
        end = start + random.uniform(0, 400) if random.random() < 0.98 else 0
        shared = incident(f"i{number}", "client c1") if random.random() < 0.3 else None
        records.append(job(random.choice((DOWN, LOOP)), start, end, random.choice("ab"), shared_incident=shared))
    incidents = IncidentHistory(tmp_path / "f").incidents(records)
    everything = rows_of(incidents)

    for since in (record.ended_at for record in records):
        expected = [row for row in everything if not 0 < row.whole.ended_at < since]
        assert expected == rows_since(incidents, since)


def test_the_recent_rows_fold_no_incident_before_a_quiet_moment(tmp_path):
    records = [job(DOWN, start, start + 10) for start in range(100, 10_000, 100)]
    incidents = IncidentHistory(tmp_path / "f").incidents(records)

    with patch.object(folding, "_row_of", wraps=folding._row_of) as fold:
        rows = rows_since(incidents, 9_800)

    assert (2, 2) == (len(rows), fold.call_count)
