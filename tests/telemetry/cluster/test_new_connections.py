"""Servers that answer only on open connections, and a `serve` that cannot open any."""

import errno
import socket
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
from urllib3.util import connection

from compose.serve.messages.writer import Messages
from compose.serve.web.home import headline
from telemetry.alerting import alerts
from telemetry.alerting.records import Ending
from telemetry.apis.nomad_api import ApiNotAsked, ApiSettings, NomadApi
from telemetry.cluster.connections import BLOCKED_FAILURES, STEADY_SUCCESSES, NewConnections
from telemetry.cluster.servers import ServerEvidence
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot
from telemetry.shared.clock import ManualClock
from telemetry.shared.shortage import RESERVED_DESCRIPTORS, DescriptorReserve
from telemetry.watching.polling.probes import ConnectionProbe, ServerProbe
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.settings import ExporterSettings
from tests.compose.notify.world import SETTINGS
from tests.places import PLACE
from tests.telemetry.cluster.region import ANSWERS, Region
from tests.telemetry.watching.fake_nomad import FakeNomad

PAGE = "Nomad accepts no new connections"
STEADY = NewConnections(successes=STEADY_SUCCESSES)
BLOCKED = NewConnections(failures=BLOCKED_FAILURES)


def connect(region, servers, **attempts):
    answers = {f"s{number}": ANSWERS[letter] for number, letter in enumerate(servers, 1)}
    for _ in range(25):
        region.now += 1
        region.servers.evaluate(ServerEvidence(servers=answers, new_connections=attempts), region.now)


def no_descriptor(*_):
    raise OSError(errno.EMFILE, "Too many open files")


class Watch:
    """The probes of three servers. A new connection to a server in *errors* raises that error."""

    def __init__(self, stack, monkeypatch):
        self.servers = [stack.enter_context(closing(FakeNomad(name))) for name in ("s1", "s2", "s3")]
        self.errors = {}
        self.connects = 0
        self.clients = Answer.UNCLEAR
        self.clock = ManualClock()
        settings = ExporterSettings(servers=tuple(server.target for server in self.servers))
        self.state = RegionState(settings, self.clock.monotonic())
        reading = Reading(self.state, Journal(), self.clock)
        probes = (
            kind(target, settings, reading) for kind in (ServerProbe, ConnectionProbe) for target in settings.servers
        )
        self.due = {stack.enter_context(closing(probe)): 0.0 for probe in probes}
        names = {target.address: target.name for target in settings.servers}
        create_connection = connection.create_connection

        def connect(address, *arguments, **options):
            self.connects += 1
            if error := self.errors.get(names[f"{address[0]}:{address[1]}"]):
                raise error
            return create_connection(address, *arguments, **options)

        monkeypatch.setattr(connection, "create_connection", connect)

    def run(self, seconds, failing="", error=TimeoutError):
        """Return the titles of the open alerts."""
        self.errors = dict.fromkeys(failing.split(), error)
        for _ in range(seconds // 5):
            self.clock.advance(5)
            now = self.clock.monotonic()
            for probe, due in self.due.items():
                if due <= now:
                    self.due[probe] = now + probe.step()
            self.state.clients_probed(self.clients, now)
            self.state.evaluate(now, self.clock.wall())
            if self.state.shortage:
                self.state.evaluate_visibility(self.clock.wall())
        return sorted(record.title for record in self.state.alert_store.records() if not record.ended_at)

    def names(self):
        return sorted(record.alert for record in self.state.alert_store.records() if not record.ended_at)

    def drop_connections(self):
        for probe in self.due:
            probe.close()


@pytest.fixture
def watch(monkeypatch):
    with ExitStack() as stack:
        watch = Watch(stack, monkeypatch)
        watch.run(30)
        yield watch


def test_a_healthy_server_gets_one_new_connection_in_ten_seconds(watch):
    before = watch.connects

    assert ([], 6) == (watch.run(20), watch.connects - before)


def test_two_blocked_servers_of_three_only_warn(watch):
    assert [f"Server {name} accepts no new connections" for name in ("s1", "s2")] == watch.run(50, "s1 s2")
    assert ["NomadServerBlocked"] * 2 == watch.names()
    assert watch.servers[2].url == watch.state.place().address
    assert [] == watch.run(30)


def test_the_page_claims_no_lost_quorum_and_ends_only_after_steady_connections(watch):
    assert [PAGE] == watch.run(50, "s1 s2 s3")
    assert [[PAGE]] * 3 == [watch.run(15), watch.run(5, "s1 s2 s3"), watch.run(25)]
    assert [] == watch.run(5)

    [record] = watch.state.alert_store.records()
    messages = Messages(SETTINGS.rules, "c", "global", {})
    message, annotations = messages.message(record, PLACE, ""), messages.annotations(record, PLACE, "")
    text = " ".join((message.step, message.evidence, annotations["summary"], annotations["description"]))
    assert [] == [word for word in ("quorum", "majority", "Start", "recovery-plan") if word in text]
    assert "Nomad accepts connections again" == message.end.outcome


def test_the_home_page_does_not_say_that_no_server_answers(watch):
    watch.run(35, "s1 s2 s3")
    view = SimpleNamespace(status=watch.state.status(watch.clock.monotonic()), is_dark=True)

    assert "No server accepts new connections" == headline(view)


def test_a_client_with_a_leader_does_not_end_the_page_after_a_reload(watch):
    watch.run(35, "s1 s2 s3")
    watch.drop_connections()
    watch.clients = Answer.LEADER

    assert [PAGE] == watch.run(60, "s1 s2 s3")
    for _ in range(15):
        watch.run(5, "s1 s2 s3")
        watch.state.evaluate_visibility(watch.clock.wall())
    assert ["NomadConnectionsBlocked"] == watch.names()


def test_a_quorum_that_is_lost_during_the_page_pages_too(watch):
    watch.run(35, "s1 s2 s3")
    watch.servers[0].leader = ""
    for server in watch.servers[1:]:
        server.close()

    assert [PAGE, "Quorum lost: 2 of 3 servers are down"] == watch.run(15, "s1")
    assert ["NomadConnectionsBlocked", "NomadQuorumLost"] == watch.names()


def test_a_blocked_server_that_dies_is_down_and_has_not_recovered():
    region = Region().see("LLL", 20)
    connect(region, "LLL", s1=STEADY, s2=STEADY, s3=BLOCKED)

    region.see("LLr", 140)

    assert ["s3"] == list(region.open(alerts.SERVER_DOWN)) == list(region.open(alerts.SERVER_BLOCKED))


def test_the_warning_of_a_removed_server_ends_as_removed():
    region = Region()
    connect(region, "LLL", s1=STEADY, s2=STEADY, s3=BLOCKED)

    region.see("LL")

    assert [Ending.REMOVED] == [record.ending for record in region.alert_store.ended(alerts.SERVER_BLOCKED, 0)]


@pytest.mark.parametrize("alert", [alerts.CONNECTIONS_BLOCKED, alerts.SERVER_BLOCKED], ids=lambda alert: alert.name)
def test_a_process_without_records_has_no_verdict_until_connections_work(alert):
    region = Region().see("---", 60, clients="L")
    assert not region.alert_store.is_evaluated(alert)

    connect(region, "LLL", s1=STEADY, s2=STEADY, s3=STEADY)
    assert region.alert_store.is_evaluated(alert)


def test_the_warning_has_the_label_that_the_silence_of_a_server_matches():
    region = Region()
    connect(region, "LLL", s1=STEADY, s2=STEADY, s3=BLOCKED)

    [record] = region.alert_store.records()
    assert "s3" == Messages(SETTINGS.rules, "c", "global", {}).labels(record, "serve")["instance"]


@pytest.mark.parametrize("error", [socket.gaierror, OSError(errno.EADDRNOTAVAIL, "no free port")])
def test_a_connection_that_never_left_this_machine_blames_no_server(watch, error):
    assert [] == watch.run(50, "s1 s2 s3", error)


def test_a_shortage_in_serve_is_reported_as_that(watch):
    watch.drop_connections()

    assert ["Outrider is running out of sockets"] == watch.run(70, "s1 s2 s3", OSError(errno.ENFILE, ""))
    assert set() == watch.state.status(watch.clock.monotonic()).quorum.gone


def test_a_shortage_ends_no_warning_while_autopilot_still_counts_the_dead_server():
    region = Region().see("LLL", 20).see("LLr", 45, healthy=3, voters=3)
    pilot = Autopilot("s1", healthy=True, failure_tolerance=1, voters_healthy=3, members=frozenset())
    answers = {"s1": Answer.LEADER, "s2": Answer.LEADER, "s3": Answer.UNCLEAR}

    region.servers.evaluate(ServerEvidence(servers=answers, autopilot=pilot, has_shortage=True), region.now + 1)

    assert region.open(alerts.AT_RISK)


def test_a_shortage_is_found_behind_a_failed_lookup(monkeypatch):
    def look_up(*_):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(socket, "socket", no_descriptor)

    with NomadApi(ApiSettings(address="http://a.invalid")) as api, pytest.raises(ApiNotAsked, match="too many open"):
        api.get("/v1/status/leader")


def test_the_reserve_stays_free_for_as_long_as_the_shortage_lasts(monkeypatch):
    taken = []

    def take():
        if len(taken) >= limit:
            no_descriptor()
        taken.append(ExitStack())
        taken[-1].callback(taken.pop)
        return taken[-1]

    monkeypatch.setattr(socket, "socket", take)
    reserve = DescriptorReserve()
    seen = []
    for limit in (100, RESERVED_DESCRIPTORS, RESERVED_DESCRIPTORS, 100):  # noqa: B007
        shortage = reserve.check()
        seen.append((bool(shortage), len(taken)))

    assert [(False, RESERVED_DESCRIPTORS), (True, 0), (True, 0), (False, RESERVED_DESCRIPTORS)] == seen
