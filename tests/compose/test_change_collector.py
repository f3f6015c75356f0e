"""The collector of changes compares the jobs and clients again only if they have changed, or a read is left to do."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from compose.serve.evidence import change_collector
from compose.serve.evidence.change_collector import ChangeCollector, _KnownJob
from telemetry.changes.change import ChangeKind, Subject
from telemetry.changes.comparing import Comparison
from telemetry.nomad.bodies import ListedClient
from telemetry.shared.clock import ManualClock

WEB = "default", "web"
NOW = 1e6


@pytest.fixture
def region_state():
    return SimpleNamespace(visibility=SimpleNamespace(watched={"default"}))


@pytest.fixture
def collector(region_state):
    made = ChangeCollector(SimpleNamespace(region_state=region_state), SimpleNamespace(now=lambda: NOW), ManualClock())
    with closing(SimpleNamespace(close=made.stop)):
        yield made


def test_a_changed_job_is_read_until_it_has_its_mark_and_is_then_left_alone(collector, monkeypatch):
    comparison, reads, compared = Comparison({}), [], []
    changed_jobs = change_collector._changed_jobs
    monkeypatch.setattr(change_collector, "_changed_jobs", lambda *given: compared.append(1) or changed_jobs(*given))
    monkeypatch.setattr(collector, "_read_job", lambda *given: reads.append(given[3]))

    def rounds(index):
        compared.clear()
        for _ in range(3):
            collector._compare_jobs(comparison, None, [_KnownJob(WEB, index, 0.0, "", is_run=False)], NOW)
        return len(compared)

    assert (1, []) == (rounds(7), reads)
    assert (3, [8, 8, 8]) == (rounds(8), reads)
    comparison.mark(Subject(ChangeKind.VERSION, *WEB), "8")
    assert (1, [8, 8, 8]) == (rounds(8), reads)


def test_an_upgrade_after_a_quiet_time_is_dated(collector, region_state):
    comparison = Comparison({})
    for seconds, version in ((0, "1.10.0"), (3_600, "1.10.0"), (3_605, "1.11.3")):
        clients = {("a",): ListedClient("a", "n1", "", "", "", "ready", takes_work=True, version=version)}
        region_state.clients = lambda _, clients=clients: clients
        collector._compare_clients(comparison, NOW + seconds)

    assert ["It went from Nomad 1.10.0 to 1.11.3"] == [found.change.text for found in comparison.take()[0]]


def test_a_large_region_is_compared_less_often_but_not_while_a_job_waits_to_be_read(collector, monkeypatch):
    comparison = Comparison({})
    jobs = [_KnownJob(("default", f"job-{number}"), 7, 0.0, "", is_run=False) for number in range(20_000)]
    monkeypatch.setattr(collector, "_read_job", lambda *_: None)

    collector._compare_jobs(comparison, None, jobs, NOW)
    assert 20 == collector.pause_seconds

    collector._compare_jobs(comparison, None, [*jobs, _KnownJob(WEB, 8, NOW, "", is_run=False)], NOW)
    assert 5 == collector.pause_seconds
