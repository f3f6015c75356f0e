"""What `outrider serve` stores when a job's alert fires, and how much."""

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from compose.inspection.why.answer import Answer
from compose.serve.evidence import snapshots
from compose.serve.evidence.collector import DUE_SECONDS, EACH_INCIDENT_MAX, RETRY_SECONDS, Turns
from compose.serve.evidence.recorded import KEPT_SECONDS, IncidentHistory
from compose.serve.evidence.snapshots import EACH_JOB_MAX, JobSnapshot, kept, snapshot_of
from telemetry.alerting.records import AlertRecord, CauseDetails, SharedIncident
from telemetry.alerting.stored import unpacked
from telemetry.explaining.evidence import JobEvidence
from tests.compose.why.bodies import allocation

RELEASED = Path(__file__).parents[1] / "releases/d34599e1/serve/incidents@production@global.json"


def down(job, at=100.0, alert="NomadJobDown", group="g", **more):
    return unpacked([AlertRecord(alert, ("ns", job, group), at, 1, **more)])[0]


def about(record, **more):
    return JobSnapshot(record.job, (record.opened_at,), record.opened_at + 1, **more)


def taken(records, seconds=600):
    """Return the jobs that are read, at one a second."""
    turns, jobs = Turns(), []
    for now in range(seconds):
        if turn := turns.next(records, now):
            turns.done(JobSnapshot(*turn, now))
            jobs.append(turn[0][1])
    return jobs


def test_a_large_incident_gets_a_few_snapshots_and_the_culprit_comes_first():
    shared = SharedIncident("1f", "title", "JOB ns/job-700", 90.0, 100.0, is_page=True)

    jobs = taken([down(f"job-{each}", incident="1f", shared_incident=shared) for each in range(1_000)], 15)

    assert ("job-700", EACH_INCIDENT_MAX) == (jobs[0], len(jobs))


def test_separate_failures_are_read_for_two_minutes_and_pages_first():
    records = [*(down(f"job-{each}", 200.0, "NomadJobCrashLooping") for each in range(200)), down("paged")]

    jobs = taken(records, 150)

    assert ("paged", DUE_SECONDS + 1) == (jobs[0], len(jobs))


def test_a_job_is_read_once_for_all_its_groups_and_never_after_the_end():
    assert ["web"] == taken([down("web"), down("web", 101.0, group="b"), down("over", ended_at=150.0)])


def test_a_failed_read_is_repeated_and_stored_evidence_is_not_replaced_after_a_restart():
    turns, records = Turns([(("ns", "known"), 100.0)]), [down("web"), down("known")]

    assert [0, RETRY_SECONDS] == [now for now in range(20) if turns.next(records, now)]


def test_a_snapshot_is_small_and_has_no_age_or_truncated_command():
    answer = Answer(
        state="Down since 12:00:00 UTC (4m 2s ago).", is_well=False, events=("x" * 9_999,) * 99, next=("a", "b" * 999)
    )
    evidence = JobEvidence(namespace="ns", name="web", now=5.0, allocations=tuple(map(allocation, range(1, 500))))

    found = snapshot_of(lambda _: answer, evidence, (1.0,), ())

    assert ("Down since 12:00:00 UTC.", ("a",), "and 491 more") == (found.state, found.next, found.allocations[-1])
    assert len(msgspec.json.encode(found)) < 6_000


def test_a_flapping_job_evicts_no_other_job():
    records = [down("calm"), *(down("flaps", 200.0 + each) for each in range(2_000))]

    found = kept(map(about, records), records, keeps_logs=False)

    assert [about(each) for each in (records[0], *records[-EACH_JOB_MAX:])] == found


@pytest.mark.parametrize(("limit", "value"), [("SNAPSHOTS_MAX", 2), ("BYTES_MAX", 110)])
def test_the_oldest_snapshots_go_first(monkeypatch, limit, value):
    monkeypatch.setattr(snapshots, limit, value)
    records = [down(name) for name in "abc"]

    assert ["b", "c"] == [each.job[1] for each in kept(map(about, records), records, keeps_logs=False)]


def test_a_snapshot_survives_a_restart_expires_with_its_incident_and_drops_disabled_logs(tmp_path):
    file, record = tmp_path / "f", down("web")
    failed, snapshot = (
        about(record, problem="no answer"),
        about(record, cause="exit 1", stderr=("secret",), details=CauseDetails()),
    )
    IncidentHistory(file).take([record], 200.0, [failed, snapshot], keeps_logs=True)

    incident_history = IncidentHistory(file)

    assert ([snapshot], []) == (incident_history.evidence([record]), incident_history.evidence([down("web", 900.0)]))
    incident_history.take([replace(record, ended_at=300.0)], 300.0)
    assert (True, False) == ("exit 1" in file.read_text(), "secret" in file.read_text())
    incident_history.take([], 301.0 + KEPT_SECONDS)
    assert "exit 1" not in file.read_text()


def test_a_file_of_an_earlier_release_is_read_whole(tmp_path, caplog):
    file, old = tmp_path / "f", json.loads(RELEASED.read_text())
    at = old["submissions"][-1][0] + 1
    old["ended"] = [
        {"alert": "NomadJobDown", "subject": ["ns", "a", "g"], "opened_at": at, "number": 1, "ended_at": at}
    ]
    file.write_text(json.dumps(old))

    IncidentHistory(file).take([down("web", at)], at, [about(down("web", at))])

    new = json.loads(file.read_text())
    old["ended"] = [each | {"facts": {}} for each in old["ended"]]
    assert (None, [], []) == (new.pop("unreachable"), new.pop("server_logs"), new.pop("leaders"))
    del old["version"], new["version"], new["release"]
    assert [] == new.pop("tallies") == new.pop("exchanges")
    assert (1, old, "") == (len(new.pop("snapshots")), new, caplog.text)
