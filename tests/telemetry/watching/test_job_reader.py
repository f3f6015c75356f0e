"""The exporter follows a cluster's jobs: it reads the lists, then events, and starts again if the stream breaks."""

import json

import pytest

from telemetry.catalogue import exporter, workload
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.jobs.workload import Workload
from telemetry.watching.polling.check_readers import NomadChecksReader
from telemetry.watching.polling.job_reader import JobsReader
from tests.harness.waiting import wait_until
from tests.telemetry.watching.fake_nomad import FakeNomad
from tests.telemetry.watching.world import World

STUB = {"ID": "a/b", "Namespace": "default", "Type": "service", "Stop": False, "JobModifyIndex": 5, "SubmitTime": 1}
JOB = STUB | {"TaskGroups": [{"Name": "g", "Count": 2}]}
ALLOCATION = {
    "ID": "a1",
    "Namespace": "default",
    "JobID": "a/b",
    "TaskGroup": "g",
    "Name": "a/b.g[0]",
    "ClientStatus": "running",
    "DesiredStatus": "run",
    "ModifyIndex": 6,
    "TaskStates": None,
}


def event(allocation):
    return {
        "Index": 9,
        "Events": [{"Topic": "Allocation", "Type": "X", "Index": 9, "Payload": {"Allocation": allocation}}],
    }


@pytest.fixture
def nomad():
    """A server with one job of two allocations, of which one runs."""
    fake = FakeNomad("s1", leads=True)
    fake.lists |= {"/v1/jobs": [STUB], "/v1/allocations": [ALLOCATION], "/v1/deployments": []}
    fake.jobs = {"a/b": JOB}
    fake.events = []
    yield fake
    fake.close()


@pytest.fixture
def world(nomad):
    """An exporter that has polled the server."""
    made = World(nomad)
    made.poll()
    yield made
    made.close()


@pytest.fixture
def reader(world, monkeypatch):
    """The reader of its jobs."""
    monkeypatch.setattr("telemetry.watching.polling.job_reader.WAIT_SECONDS", 0.02)
    monkeypatch.setattr("telemetry.jobs.workload.WARM_UP_SECONDS", 0.0)
    made = JobsReader(world.settings, world.reading)
    yield made
    made.close()


def running(world):
    """Return how many allocations of each group run."""
    return results(world, workload.RUNNING)


def results(world, wanted):
    """Return the values of a metric about jobs, by their labels."""
    samples = (world.region_state.workload or Workload()).samples(world.clock.wall(), world.region_state.visibility)
    return {labels: value for metric, value, labels in samples if metric is wanted}


def later(world, reader, seconds):
    """Let time pass, and the reader take a step."""
    world.clock.advance(seconds)
    return reader.step()


def add_job(nomad, namespace, name):
    stub = STUB | {"ID": name, "Namespace": namespace}
    nomad.lists["/v1/namespaces"].append({"Name": namespace})
    nomad.lists["/v1/jobs"].append(stub)
    nomad.jobs[name] = JOB | stub


@pytest.mark.parametrize(
    "status", [b"HTTP/1.1 200 OK", b"HTTP/0.0 200 OK", b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip"]
)
def test_events_update_the_state_from_the_lists(nomad, world, reader, status):
    """Some builds of Nomad answer the stream with an invalid HTTP version, or compress it."""
    nomad.stream_status = status
    reader.step()
    assert {("default", "a/b", "g"): 1} == running(world)

    nomad.events.append(event(ALLOCATION | {"ID": "a2", "ModifyIndex": 9}))

    wait_until(lambda: reader.step() == 0.0 and running(world) == {("default", "a/b", "g"): 2}, 10, "two run")


def test_the_lists_of_a_server_that_replays_its_log_are_ignored(nomad, world, reader):
    """Its lists show a past in which a job ran that is down, or did not exist."""
    nomad.behind = 10
    reader.step()
    assert ({}, False) == (running(world), world.region_state.visibility.stale_reason(world.clock.wall()) is None)

    nomad.behind = 0
    later(world, reader, 1.0)

    assert {("default", "a/b", "g"): 1} == running(world)


def test_clients_get_time_to_report_even_if_a_returning_server_first_denies_the_token():
    """A restarted server denies the token until it has replayed its log."""
    visibility, watched = Visibility(), frozenset({"default"})
    visibility.confirm(watched, 100.0)
    visibility.lose(StaleReason.NO_LEADER)
    visibility.lose(StaleReason.DENIED)
    seen = []
    for now in (200.0, 208.0, 216.0):
        visibility.confirm(watched, now)
        seen.append(visibility.stale_reason(now) is None)

    assert [False, False, True] == seen


def test_a_broken_stream_is_reopened(nomad, world, reader):
    """The lists are read again, and of the jobs only those that changed."""
    reader.step()
    nomad.events.append(None)
    wait_until(lambda: reader.step() > 0.0, 10, "the end is noticed")
    nomad.events = []
    nomad.lists["/v1/allocations"] = []

    assert 0.0 == reader.step()

    assert {("default", "a/b", "g"): 0} == running(world)
    assert 1 == nomad.paths().count("/v1/job/a%2Fb/versions")


@pytest.mark.parametrize(("submitted", "is_watched"), [(10, True), (20, False), (30, False)])
def test_a_stopped_job_is_watched_only_if_a_revert_stopped_it(nomad, world, reader, submitted, is_watched):
    """A person's stop has the time of the version before it, or a later one. The versions are read once."""
    stop = {"Stop": True, "SubmitTime": submitted, "Version": 3}
    nomad.lists["/v1/jobs"], nomad.jobs["a/b"] = [STUB | stop], JOB | stop
    nomad.earlier_versions = [JOB | {"SubmitTime": 20, "Version": 2, "JobModifyIndex": 4}]
    reader.step()
    reads = nomad.paths().count("/v1/job/a%2Fb/versions")

    later(world, reader, 700.0)

    assert is_watched == bool(running(world))
    assert reads == nomad.paths().count("/v1/job/a%2Fb/versions")


def test_a_hung_server_makes_the_jobs_stale(nomad, world, monkeypatch):
    """A probe notices it long before the silence of the stream does; the last counts stay."""
    monkeypatch.setattr("telemetry.watching.polling.job_reader.PROBE_TIMEOUT_SECONDS", 1.0)
    reader = JobsReader(world.settings, world.reading)
    reader.step()
    nomad.hangs = True

    assert later(world, reader, 2.0) > 0.0

    assert {("unreachable",): 1.0} == results(world, workload.BLIND)
    assert ({}, {("default", "a/b", "g"): 1}) == (results(world, workload.NAMESPACE_SEEN), running(world))


@pytest.mark.parametrize(
    ("path", "answer", "reason"),
    [
        ("/v1/namespaces", (403, b"Permission denied"), "denied"),
        ("/v1/namespaces", (500, b"rpc error: ACL token expired"), "denied"),
        ("/v1/namespaces", (200, b"[]"), "denied"),
        ("/v1/namespaces", (200, {"X-Nomad-KnownLeader": "false"}, b'[{"Name": "default"}]'), "no leader"),
        ("/v1/allocations", (403, b"Permission denied"), "denied"),
        ("/v1/deployments", (200, b'[{"ID": 1}]'), "unreadable"),
        ("/v1/jobs", (500, b"out of order"), "unreadable"),
    ],
)
def test_a_failing_read_is_reported_until_it_succeeds(nomad, world, reader, path, answer, reason):
    """No namespace counts as seen meanwhile, and the jobs are not forgotten."""
    reader.step()
    nomad.answers[path] = answer

    assert later(world, reader, 30.0) > 0.0
    assert {(reason,): 1.0} == results(world, workload.BLIND)
    assert ({}, {("default", "a/b", "g"): 1}) == (results(world, workload.NAMESPACE_SEEN), running(world))

    del nomad.answers[path]
    for _ in range(9):
        later(world, reader, 2.0)

    assert {} == results(world, workload.BLIND)
    assert {("default",): world.clock.wall()} == results(world, workload.NAMESPACE_SEEN)


def test_a_token_that_never_worked_is_reported(nomad, world, reader):
    """There are no series of jobs, and two that say why."""
    nomad.answers["/v1/jobs"] = (403, b"Permission denied")

    assert reader.step() > 0.0

    assert ({}, {("denied",): 1.0}) == (running(world), results(world, workload.BLIND))
    assert 1.0 == world.of(exporter.SOURCE_DENIED)["workload"]


def test_a_namespace_that_is_created_later_is_watched(nomad, world, reader):
    """Nomad expands `*` once, so the stream is opened again."""
    reader.step()
    add_job(nomad, "shop", "web")

    later(world, reader, 2.0)

    assert ("shop", "web", "g") in running(world)
    assert 2 == nomad.paths().count("/v1/event/stream")


def test_a_token_for_some_namespaces_watches_those_and_reports_the_limit(nomad, world, reader, caplog):
    """There is no stream for it, so a change comes from the lists."""
    add_job(nomad, "secret", "vault")
    nomad.allowed = {"default"}
    reader.step()
    nomad.lists["/v1/allocations"].append(ALLOCATION | {"ID": "a2"})
    nomad.index += 1

    later(world, reader, 2.0)

    assert {("default", "a/b", "g"): 2} == running(world)
    assert ({(): 1.0}, {}) == (results(world, workload.PARTIAL), results(world, workload.BLIND))
    assert "only some namespaces" in caplog.text


def test_a_namespace_that_the_token_can_no_longer_read_is_stale(nomad, world, reader):
    """Nomad just leaves its jobs out of the lists. They stay as they were, and the others are still seen."""
    add_job(nomad, "shop", "web")
    reader.step()
    nomad.allowed = {"default"}

    later(world, reader, 2.0)

    assert ("shop", "web", "g") in running(world)
    assert ({("denied",): 1.0}, {("default",)}) == (
        results(world, workload.BLIND),
        results(world, workload.NAMESPACE_SEEN).keys(),
    )


@pytest.mark.parametrize(("refused", "partial"), [({"*"}, {(): 1.0}), ({"*", "default"}, {})])
def test_a_silently_refused_stream_is_replaced_by_polling(nomad, world, reader, monkeypatch, refused, partial):
    """If the stream of one namespace opens, another namespace is denied; if none does, the server has no streams."""
    monkeypatch.setattr("telemetry.watching.polling.event_stream.OPEN_SECONDS", 0.7)
    nomad.streams_silently = refused.__contains__
    reader.step()
    nomad.lists["/v1/allocations"] = []
    nomad.index += 1

    later(world, reader, 2.0)

    assert ({("default", "a/b", "g"): 0}, partial) == (running(world), results(world, workload.PARTIAL))


@pytest.mark.parametrize(("is_streamed", "differences"), [(False, 1.0), (True, 0.0)])
def test_a_change_that_the_stream_lost_is_found_and_counted(nomad, world, reader, is_streamed, differences):
    """One that the stream brings a moment after the list is no difference."""
    reader.step()
    changed = ALLOCATION | {"ID": "a2", "ModifyIndex": 9}
    nomad.lists["/v1/allocations"].append(changed)

    later(world, reader, 30.0)
    if is_streamed:
        nomad.events.append(event(changed))
        wait_until(lambda: reader.step() == 0.0 and not reader._connection.news, 10, "the event is taken in")
    later(world, reader, 2.0)

    assert ({("default", "a/b", "g"): 2}, {(): differences}) == (running(world), world.of(exporter.DIFFERENCES_TOTAL))


def test_a_reload_keeps_the_known_jobs(nomad, world, reader):
    """The new reader goes on with the same jobs, and reads none of them again."""
    reader.step()
    known, again = world.region_state.workload, JobsReader(world.settings, world.reading)

    again.step()
    again.close()

    assert (known, 1) == (world.region_state.workload, nomad.paths().count("/v1/job/a%2Fb/versions"))


PURGE = {"Namespace": "default", "JobID": "a/b", "TriggeredBy": "job-deregister", "CreateIndex": 84}


@pytest.mark.parametrize(
    ("index", "behind", "evaluations", "lost"),
    [
        pytest.param(0, 0, (200, []), 1, id="empty"),
        pytest.param(83, 83, (200, []), 0, id="replays"),
        pytest.param(84, 0, (200, [PURGE]), 0, id="purged"),
        pytest.param(84, 0, (200, []), 1, id="restored and written"),
        pytest.param(84, 0, (500, "broken"), 1, id="unreadable evaluations"),
    ],
)
def test_a_missing_job_is_lost_unless_an_evaluation_shows_a_purge(
    nomad, world, reader, index, behind, evaluations, lost
):
    status, body = evaluations
    nomad.answers["/v1/job/a%2Fb/evaluations"] = status, json.dumps(body).encode()
    reader.step()
    world.clock.advance(5)
    running(world)
    nomad.index, nomad.behind, nomad.lists["/v1/jobs"] = index, behind, []

    later(world, reader, 30.0)

    assert lost == len(world.region_state.saved_state().vanished)


def with_checks(nomad, count):
    """Give the server *count* jobs of two allocations, each with a check that passes."""
    service = {"Name": "web", "Provider": "nomad", "Checks": [{}]}
    nomad.lists |= {"/v1/jobs": [], "/v1/allocations": []}
    for name in (f"job-{number}" for number in range(count)):
        nomad.lists["/v1/jobs"].append(STUB | {"ID": name})
        nomad.jobs[name] = STUB | {"ID": name, "TaskGroups": [{"Name": "g", "Count": 2, "Services": [service]}]}
        for allocation in (f"{name}-a", f"{name}-b"):
            nomad.lists["/v1/allocations"].append(ALLOCATION | {"ID": allocation, "JobID": name})
            result = json.dumps({"1": {"Service": "web", "Status": "success"}}).encode()
            nomad.answers[f"/v1/client/allocation/{allocation}/checks"] = (200, result)


def test_checks_are_read_while_jobs_are_still_stale_after_an_election(nomad, world, reader):
    """Their results come from the clients, so they are current before the servers have all news."""
    with_checks(nomad, 1)
    reader.step()
    world.region_state.visibility.settled_at = world.reading.clock.wall() + 15
    checks = NomadChecksReader(world.settings, world.reading)
    checks.step()
    checks.close()

    assert {("no leader",): 1.0} == results(world, workload.BLIND)
    assert 1 == sum(path.endswith("/checks") for path in nomad.paths())


def test_unreadable_checks_are_reported_and_do_not_page(nomad, world, reader):
    """After a minute the service is named as not watched."""
    with_checks(nomad, 1)
    reader.step()
    checks = NomadChecksReader(world.settings, world.reading)
    checks.step()
    nomad.answers = dict.fromkeys(nomad.answers, (500, b"no path to node"))

    for _ in range(15):
        later(world, reader, 5.0)
        checks.step()
    checks.close()

    assert {("default", "job-0", "g", "web", "unreadable"): 1.0} == results(world, workload.SERVICE_UNWATCHED)
    assert {("unreadable",): 1.0} == results(world, workload.SERVICES_UNWATCHED)
    assert ({("checks",): 1.0}, {}) == (results(world, workload.BLIND), results(world, workload.DOWN))


def test_a_leaderless_minority_is_reported_as_an_unreachable_cluster(nomad):
    """The exporter may be cut off with it, so it says that it cannot reach the servers."""
    gone = [FakeNomad(name) for name in ("s2", "s3")]
    world = World(nomad, *gone)
    for server in gone:
        server.close()
    nomad.answers["/v1/namespaces"] = (200, {"X-Nomad-KnownLeader": "false"}, b"[]")
    world.poll()

    JobsReader(world.settings, world.reading).step()
    world.close()

    assert {("unreachable",): 1.0} == results(world, workload.BLIND)


def test_the_page_has_the_error_of_the_failing_check(nomad, world, reader):
    with_checks(nomad, 1)
    reader.step()
    checks = NomadChecksReader(world.settings, world.reading)
    checks.step()
    failing = b'{"a": {"Service": "web", "Status": "failure", "StatusCode": 503}}'
    nomad.answers |= {path: (200, failing) for path in nomad.answers if path.endswith("/checks")}

    for _ in range(15):
        later(world, reader, 5.0)
        checks.step()
        world.region_state.workload.evaluate(world.clock.wall(), evidence=world.region_state.evidence)
    checks.close()

    [record] = (each for each in world.region_state.alert_store.records() if each.job)
    assert ("NomadJobDown", "Service web fails its check: HTTP status 503.") == (record.alert, record.brief.cause)
