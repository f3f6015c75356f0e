"""The exporter as a whole with its threads, against servers on real sockets."""

import threading

import pytest
from prometheus_client.parser import text_string_to_metric_families

from telemetry.catalogue import exporter, find, outrider
from telemetry.scrape.description import Target
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from telemetry.watching.state.settings import ExporterSettings
from tests.harness.waiting import wait_until
from tests.telemetry.watching.fake_nomad import FakeNomad, csi_plugin, csi_volume

FOREVER = 60.0


class Running:
    """The exporter of one region, with its threads."""

    def __init__(self, *servers, clock=None, **options):
        settings = ExporterSettings(servers=tuple(server.target for server in servers), **options)
        self.exporter = RegionExporter(settings, clock or SystemClock(), "1.2.3")
        self.exporter.watch(settings)

    def families(self):
        return list(text_string_to_metric_families(self.exporter.metrics().decode()))

    def of(self, metric):
        """Return the values of a metric by its label `server`."""
        return {
            sample.labels.get("server", ""): sample.value
            for family in self.families()
            for sample in family.samples
            if sample.name == metric.name
        }

    def close(self):
        self.exporter.stop()


@pytest.fixture
def servers():
    found = [FakeNomad("s1", leads=True), FakeNomad("s2"), FakeNomad("s3")]
    yield found
    for server in found:
        server.close()


@pytest.fixture
def run(servers):
    started = []

    def runs(*watched, **options):
        started.append(Running(*(watched or servers), **options))
        return started[-1]

    yield runs
    for running in started:
        running.close()


def test_the_exported_series_match_the_catalogue(run, servers):
    """Kinds and labels match, and every catalogued series appears once all sources have been read."""
    servers[0].lists |= {
        "/v1/plugins": [csi_plugin("ebs", nodes=(2, 3))],
        "/v1/volumes": [csi_volume("db", "ebs", schedulable=False)],
    }
    running = run()
    missing = {metric.name for metric in exporter.__dict__.values() if isinstance(metric, type(exporter.INFO))} | {
        metric.name for metric in (outrider.NODES, outrider.NODES_DRAINING, outrider.RAFT_VOTERS_HEALTHY)
    }
    # These servers speak no TLS; test_readers has one that does.
    missing -= {name for name in missing if name.startswith(("outrider_tls_", "outrider_credential_"))}
    missing.remove(exporter.PEER_UNREACHABLE.name)  # test_serve has a process with peers.

    def all_there():
        missing.difference_update(sample.name for family in running.families() for sample in family.samples)
        return not missing

    wait_until(all_there, FOREVER, missing)
    wrong = [
        sample
        for family in running.families()
        for sample in family.samples
        if (entry := find(sample.name)) is None
        or entry.metric.kind.value != family.type
        or set(entry.metric.labels) != set(sample.labels)
    ]

    assert [] == wrong


def test_a_hung_server_does_not_hold_up_the_others(run, servers):
    """While one server hangs, the exporter still reports a new leader."""
    servers[0].hangs = True
    running = run(poll_seconds=1.0, timeout_seconds=30.0)
    wait_until(lambda: len(running.of(outrider.SERVER_HAS_LEADER)) == 2, FOREVER, "two servers answer")

    servers[1].leads = True

    wait_until(lambda: running.of(outrider.SERVER_IS_LEADER).get("s2") == 1.0, FOREVER, "the new leader is exported")
    assert {"s1": 0.0, "s2": 1.0, "s3": 1.0} == running.of(exporter.SERVER_REACHABLE)


def test_the_exporter_answers_before_any_server_has(run, servers):
    """The first scrape shows the hung servers as unreachable, and invents no value."""
    for server in servers:
        server.hangs = True
    running = run(timeout_seconds=30.0)

    assert {"s1": 0.0, "s2": 0.0, "s3": 0.0} == running.of(exporter.SERVER_REACHABLE)
    assert {} == running.of(outrider.SERVER_HAS_LEADER)
    assert running.exporter.is_alive
    assert ["jobs are not watched: starting; wait until `serve` has read the jobs"] == running.exporter.problems()


def test_other_servers_can_be_watched_without_a_restart(run, servers):
    """Afterwards only the new server has series."""
    running = run(servers[0])
    wait_until(lambda: running.of(outrider.SERVER_HAS_LEADER), FOREVER, "the first answers")

    running.exporter.watch(ExporterSettings(servers=(servers[1].target,)))

    wait_until(lambda: {"s2": 1.0} == running.of(outrider.SERVER_HAS_LEADER), FOREVER, "the second answers")
    assert {"s2": 1.0} == running.of(exporter.SERVER_REACHABLE)


class FailingOnce(SystemClock):
    """A clock that fails the first reader that asks it."""

    def __init__(self):
        self._failed = False

    def monotonic(self):
        if threading.current_thread().name.startswith("server ") and not self._failed:
            self._failed = True
            raise RuntimeError("nobody thought of this")
        return super().monotonic()


def test_an_unexpected_error_is_counted_and_the_reader_continues(run, servers, caplog):
    """An error in a reader is logged with the task's name, counted, and the next step is taken."""
    running = run(servers[0], clock=FailingOnce())

    wait_until(lambda: running.of(outrider.SERVER_HAS_LEADER), FOREVER, "it goes on")
    failures = {
        sample.labels["task"]: sample.value
        for family in running.families()
        for sample in family.samples
        if sample.name == outrider.TASK_FAILURES_TOTAL.name
    }
    assert {
        "server": 1.0,
        "probe": 0.0,
        "conditions": 0.0,
        "test job": 0.0,
        "judge": 0.0,
        "peers": 0.0,
        "causes": 0.0,
        "autopilot": 0.0,
        "lists": 0.0,
        "jobs": 0.0,
        "checks": 0.0,
        "consul": 0.0,
        "state": 0.0,
    } == failures
    assert "task failed task=server" in caplog.text


def test_it_is_not_alive_when_the_readers_have_stopped(run, servers):
    """Otherwise the exporter would serve stale series and look healthy."""
    running = run(servers[0])
    running.exporter.stop()

    wait_until(lambda: not running.exporter.is_alive, FOREVER, "it says so")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"servers": ()}, "no server to watch"),
        ({"servers": (("a", "h:1"), ("a", "h:2"))}, "the name 'a' is listed twice"),
        ({"servers": (("a", "h:1"), ("b", "h:1"))}, "the address 'h:1' is listed twice"),
        ({"poll_seconds": 0.5}, "poll is 0.5s; write 1s to 600s"),
        ({"list_seconds": 1.0}, "lists is 1s; write 5s to 600s"),
        ({"timeout_seconds": 0.0}, "timeout is 0s"),
    ],
)
def test_invalid_settings_are_refused(options, message):
    """The message has the value and the remedy."""
    servers = options.pop("servers", (("a", "h:1"),))

    with pytest.raises(ValueError, match=message):
        ExporterSettings(servers=tuple(Target(name=name, address=address) for name, address in servers), **options)
