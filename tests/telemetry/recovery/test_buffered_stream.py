"""A proxy holds back the event stream, and passes every other request."""

import pytest

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.apis.nomad_api import ApiError
from telemetry.watching.polling.fresh_reads import SINGLE_JOBS_MAX, FreshReads
from telemetry.watching.polling.job_lists import JobLists
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import living

pytestmark = pytest.mark.slow

MANY = SINGLE_JOBS_MAX + 5


class Scene:
    """Jobs that serve, in a world with short ticks. *requests* has the paths of the reads of whole lists and jobs."""

    def __init__(self, world, monkeypatch):
        self.world, self._monkeypatch = world, monkeypatch
        self.requests = []

    def start(self, count=1):
        self.jobs = [Job(self.world.region, f"web-{each}", restarts=100).submit() for each in range(count)]
        self.world.run(60)
        self._monkeypatch.setattr("tests.telemetry.recovery.world.TICK_SECONDS", 0.5)
        send = self.world.network._send

        def noting(address, path, query):
            if path.endswith("/allocations") and query.get("per_page") != 1:
                self.requests.append(path)
            return send(address, path, query)

        self.world.network._send = noting

    def crash(self, seconds):
        for job in self.jobs:
            job.live()[0].crash(delay=seconds)

    def pages(self):
        """Return whether each page is still open."""
        return [
            not each.ended_at
            for each in self.world.first.region_state.alert_store.records()
            if each.alert == JOB_DOWN.name
        ]


@pytest.fixture
def world(monkeypatch):
    """As in a large cluster, the lists are due only every ten minutes."""
    monkeypatch.setattr(
        "telemetry.watching.state.settings.ExporterSettings.list_seconds", property(lambda _: 600.0, lambda *_: None)
    )
    with living(1) as made:
        yield made


@pytest.fixture
def scene(world, monkeypatch):
    return Scene(world, monkeypatch)


def fail(*_):
    raise ApiError(502, "no upstream")


@pytest.mark.parametrize("hides_indexes", [False, True])
@pytest.mark.parametrize("count", [1, MANY])
def test_a_short_restart_does_not_page(world, scene, count, hides_indexes):
    scene.start(count)
    scene.crash(28)
    world.run(1)
    world.network.is_buffering = True
    world.network.hides_indexes = hides_indexes

    world.run(35)

    assert [] == scene.pages()


@pytest.mark.parametrize(("action", "are_lists_slow"), [(Job.stop, False), (Job.stop, True), (Job.purge, False)])
def test_a_job_that_was_just_stopped_does_not_page(world, scene, monkeypatch, action, are_lists_slow):
    scene.start()
    scene.crash(600)
    world.run(28)
    world.network.is_buffering = True
    if are_lists_slow:
        monkeypatch.setattr(FreshReads, "needs_lists", lambda _: False)

    action(scene.jobs[0])
    world.run(8)

    assert [] == scene.pages()


@pytest.mark.parametrize(("is_buffering", "requests"), [(False, []), (True, ["/v1/allocations"])])
def test_many_outages_page_on_time_with_at_most_one_read(world, scene, is_buffering, requests):
    scene.start(MANY)
    world.network.is_buffering = is_buffering

    scene.crash(600)
    world.run(31)

    assert [True] * MANY == scene.pages()
    assert requests == [each for each in scene.requests if each == "/v1/allocations" or not is_buffering]


@pytest.mark.parametrize("do_reads_fail", [False, True])
def test_a_buffered_relapse_does_not_resolve_the_page(world, scene, monkeypatch, do_reads_fail):
    scene.start()
    scene.crash(35)
    world.run(35 + 29)
    world.network.is_buffering = True
    if do_reads_fail:
        monkeypatch.setattr(JobLists, "indexes", fail)

    scene.crash(600)
    world.run(10)

    assert [True] == scene.pages()


def test_a_buffered_recovery_resolves_on_time(world, scene):
    scene.start()
    world.network.is_buffering = True

    scene.crash(35)
    world.run(35 + 32)

    assert [False] == scene.pages()


def test_a_failing_read_delays_a_page_by_two_seconds_and_is_logged(world, scene, monkeypatch, caplog):
    scene.start()
    monkeypatch.setattr(JobLists, "indexes", fail)

    scene.crash(600)
    world.run(33)

    assert [True] == scene.pages()
    assert "paging without a fresh read" in caplog.text


def test_a_late_event_does_not_bring_back_a_purged_job(world, scene):
    scene.start()
    world.network.is_buffering = True
    scene.jobs[0].scale(2)
    [stream] = world.region.streams
    before_the_purge = list(stream.lines)
    scene.jobs[0].purge()
    world.run(7)

    stream.lines = before_the_purge
    world.network.is_buffering = False
    world.run(1)

    assert scene.jobs[0].key not in world.first.region_state.workload.submitted()
