"""What health checks and Nomad's catalog say about a group."""

from contextlib import closing

import pytest

from telemetry.catalogue import workload as series
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from telemetry.nomad.check_results import CheckResult, errors_of, passes_of
from telemetry.watching.polling.check_readers import CATALOG_SECONDS, CatalogReader
from tests.telemetry.watching.fake_nomad import FakeNomad
from tests.telemetry.watching.simulated_group import START
from tests.telemetry.watching.test_promises import KEY, Watcher
from tests.telemetry.watching.test_serving import Stage
from tests.telemetry.watching.workload_life import Life


@pytest.mark.parametrize(("passes_seconds", "state"), [(0, "replacing"), (10, "down")])
def test_the_grace_ends_when_a_check_of_the_replacement_passes_and_then_fails(passes_seconds, state):
    """A check that has not passed yet means a slow start."""
    stage = Stage(has_check=True)
    stage.nomad.replace(is_drain=False)
    stage.after(passes_seconds)
    stage.nomad.check_passes = False

    assert state == stage.state_after(40)[0]


def test_a_service_is_down_when_its_checks_fail_on_every_allocation():
    """All allocations are asked before it counts as failing."""
    stage = Stage(count=3, has_check=True)
    stage.nomad.check_passes = False

    assert ("down", "The checks of service web fail on every allocation.") == stage.state_after(36)


@pytest.mark.parametrize(("before", "state"), [(True, "serving"), (False, "down")])
def test_a_check_that_is_pending_again_keeps_its_last_result(before, state):
    """Nomad forgets the result when a client restarts, until half the check's interval has passed."""
    stage = Stage(has_check=True)
    stage.nomad.check_passes = before
    stage.after(10)
    body = b'{"a": {"Service": "web", "Status": "pending"}, "b": {"Service": "web", "Status": "success"}}'
    stage.nomad.check_passes = passes_of(bodies.decode_checks(body))["web"]

    assert state == stage.state_after(100)[0]


def test_a_pending_check_of_a_healthy_allocation_is_no_failure():
    """This exporter has no earlier result."""
    stage = Stage(has_check=True)
    stage.nomad.check_passes = None
    stage.watcher = Watcher(stage.nomad)

    assert ("serving",) == stage.state_after(50)


def test_an_old_result_of_a_check_opens_no_page():
    """The check failed, the reads stopped, and the first scrape afterwards comes before the next read."""
    stage = Stage(has_check=True)
    stage.nomad.check_passes = False
    stage.after(10)

    late = {sample.metric: sample.value for sample in stage.watcher.workload.samples(START + stage.nomad.now + 100)}

    assert 0.0 == late[series.DOWN]


def test_a_service_whose_checks_never_passed_is_a_warning():
    """It has not served, so it cannot be down."""
    stage = Stage(has_check=True, check_passes=False)

    assert ("serving",) == stage.state_after(100)
    assert (1, "web") == (stage.results[series.SERVICE_FAILING].value, stage.results[series.SERVICE_FAILING].labels[3])


@pytest.mark.parametrize("provider", ["nomad", "consul"])
def test_primary_and_replica_services_are_evaluated_separately(provider):
    """Each allocation fails one check, which is healthy until no allocation is the primary."""
    life = Life()
    life.workload.configure((), has_consul=True)
    services = [bodies.Service(name, provider, [bodies.Check("ignore")]) for name in ("primary", "replica")]
    life.job(TaskGroups=[bodies.TaskGroup("g", 2, Services=services)])
    life.allocation(1.0, "running")
    life.allocation(1.0, "running", name="a2", slot=1)

    def read(at, primary):
        results = {name: {"primary": name == primary, "replica": name != primary} for name in ("a1", "a2")}
        if provider == "consul":
            life.workload.checked_in_consul(results, START + at)
        while due := life.workload.next_check(KEY, START + at) if provider == "nomad" else None:
            life.workload.checked(KEY, due[0], results[due[0]], START + at)
        return life.results(at).get("down")

    assert [None, None, None, None] == [read(5.0, "a1"), read(100.0, "a1"), read(105.0, "a2"), read(200.0, "a2")]
    assert [0.0, 2.0] == [read(205.0, "nobody"), read(236.0, "nobody")]


@pytest.mark.parametrize(
    ("last", "replica", "pages"),
    [
        ({"primary": True, "replica": False}, {"status": "failed", "failed": [130.0]}, [False, True]),
        ({"primary": True, "replica": False}, {"status": "running"}, [False, False]),
        ({"primary": True, "replica": False}, {"status": "complete", "desired": "stop"}, [False, False]),
        ({"primary": True, "replica": True}, {"status": "failed", "failed": [130.0]}, [False, False]),
        ({"primary": False, "replica": False}, {"status": "failed", "failed": [130.0]}, [False, False]),
    ],
    ids=["replica crashes", "replica runs", "replica is replaced", "it offers both", "the cut fails its checks"],
)
def test_a_disconnected_allocation_excuses_only_the_services_that_it_offered(last, replica, pages):
    life = Life()
    life.workload.configure((), has_consul=True)
    services = [bodies.Service(name, "consul", [bodies.Check("ignore")]) for name in ("primary", "replica")]
    life.job(TaskGroups=[bodies.TaskGroup("g", 2, Services=services)])
    life.allocation(1.0, "running")
    life.allocation(1.0, "running", name="a2", slot=1)

    def is_paged(at, first=last):
        life.workload.checked_in_consul({"a1": first, "a2": {"primary": False, "replica": True}}, START + at)
        return bool(life.results(at).get("down"))

    assert [False, False] == [is_paged(5.0, {"primary": True, "replica": False}), is_paged(95.0)]
    life.allocation(100.0, "unknown")
    assert not is_paged(129.0)
    life.allocation(130.0, name="a2", slot=1, **replica)

    assert pages == [is_paged(158.0), is_paged(162.0)]


def test_a_catalog_that_cannot_be_read_is_reported_until_it_can(make):
    server = FakeNomad("s1", leads=True)
    world = make(server, timeout_seconds=30.0)
    region_state, clock = world.reading.region_state, world.reading.clock
    region_state.workload = Workload()
    region_state.workload.registering = lambda: ([("shop", "web")], set())

    with closing(CatalogReader(world.settings, world.reading)) as reader:
        for answer, expected in (((500, b"broken"), [("shop", "catalog")]), ((200, b"[]"), [])):
            server.answers = {"/v1/job/web/services": answer}
            clock.advance(CATALOG_SECONDS)
            world.read_all()
            region_state.visibility.lost, region_state.visibility.confirmed_at = None, clock.wall()
            reader.step()
            samples = region_state.workload.samples(clock.wall(), region_state.visibility)
            assert expected == [each.labels[:2] for each in samples if each.metric is series.SKIPPED]


def test_unreadable_jobs_do_not_block_reading_the_services_of_other_jobs(make):
    server, broken = FakeNomad("s1", leads=True), [("aaa", name) for name in "abc"]
    server.answers = {f"/v1/job/{name}/services": (500, b"broken") for _, name in broken}
    world = make(server, timeout_seconds=30.0)
    region_state, clock = world.reading.region_state, world.reading.clock
    region_state.workload = Workload()
    region_state.workload.registering = lambda: ([*broken, ("shop", "web")], set())

    with closing(CatalogReader(world.settings, world.reading)) as reader:
        for _ in range(5):
            clock.advance(CATALOG_SECONDS)
            world.read_all()
            region_state.visibility.lost, region_state.visibility.confirmed_at = None, clock.wall()
            server.seen.clear()
            reader.step()

    assert any("/v1/job/web/services" in path for path in server.seen)
    assert {"aaa": 3} == region_state.visibility.catalog_unread


def test_a_replacement_that_runs_but_fails_its_check_is_not_called_stopped():
    stage = Stage(has_check=True)
    stage.nomad.replace(is_drain=False)
    stage.nomad.check_passes = False

    assert ("down", "The checks of service web fail on every allocation.") == stage.state_after(700)


@pytest.mark.parametrize(
    ("output", "status", "error"),
    [
        ('nomad: Get "http://me:pw@10.0.0.1:80/": dial tcp 10.0.0.1:80: connect: connection refused', 0, "connection refused"),
        ("dial tcp 10.0.0.1:80: i/o timeout", 0, "i/o timeout"),
        ("the body of the response", 503, "HTTP status 503"),
    ],
)  # fmt: skip
def test_the_error_of_a_check_has_no_address_and_no_body(output, status, error):
    results = [CheckResult("web", "failure", "a", output, status), CheckResult("db", "success", "b", "ok", 200)]

    assert {"web": error} == errors_of(results)
