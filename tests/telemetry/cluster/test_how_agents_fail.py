"""A probe keeps how it failed, and the alerts about servers and clients state that first."""

import errno
import socket
import ssl
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from compose.serve.messages.fields import effect_of
from telemetry.alerting import alerts
from telemetry.alerting.evidence import LossReport
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.cluster.servers import ServerEvidence
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot
from telemetry.nomad.probe_failures import ProbeFailure, failure_of
from telemetry.shared.clock import ManualClock
from telemetry.watching.polling.probes import ServerProbe, probe_client
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.journal import Journal
from telemetry.watching.state.settings import ExporterSettings
from tests.certificates import Authority, plain_context
from tests.telemetry.cluster.region import Region
from tests.telemetry.watching.fake_nomad import FakeNomad


def failure_at(address, **settings):
    with NomadApi(ApiSettings(address=address, **settings)) as api, pytest.raises(ApiFailure) as raised:
        api.get("/v1/status/leader")
    return failure_of(raised.value)


def agent_with(files):
    context = plain_context(files, server_side=True)
    context.verify_mode = ssl.CERT_NONE
    return closing(FakeNomad("c1", context=context))


def test_each_fault_of_a_certificate_has_its_own_failure(tmp_path):
    ours, other = Authority(tmp_path), Authority(tmp_path, "other")
    found = []
    for files in (ours.expired("client"), other.certificate("client"), ours.certificate("server")):
        with agent_with(files) as agent:
            address = f"https://{agent.target.address}"
            found.append(failure_at(address, ca_cert=str(ours.file), tls_server_name="client.global.nomad"))

    assert [ProbeFailure.EXPIRED_CERTIFICATE, ProbeFailure.UNTRUSTED_CERTIFICATE, ProbeFailure.WRONG_NAME] == found


def test_a_client_with_an_untrusted_certificate_runs_and_a_closed_port_does_not(tmp_path):
    ours, other = Authority(tmp_path), Authority(tmp_path, "other")
    with agent_with(other.certificate("client")) as agent:
        settings = ExporterSettings(servers=(agent.target,), scheme="https", api=ApiSettings(ca_cert=str(ours.file)))
        running = probe_client(settings, agent.target.address)
    stopped = probe_client(settings, agent.target.address)

    assert (True, ProbeFailure.UNTRUSTED_CERTIFICATE) == (running.is_running, running.failure)
    assert (False, ProbeFailure.REFUSED) == (stopped.is_running, stopped.failure)


def test_a_new_certificate_is_noticed_although_the_old_connection_still_works(tmp_path):
    """The answer stays "no leader", because that is what pages."""
    ours, other = Authority(tmp_path), Authority(tmp_path, "other")
    context = plain_context(ours.certificate("server"), server_side=True)
    context.verify_mode = ssl.CERT_NONE
    results = []
    region_state = SimpleNamespace(probed=lambda _name, answer, _now, failure: results.append((answer, failure)))
    reading = Reading(region_state, Journal(), ManualClock())
    api = ApiSettings(ca_cert=str(ours.file), tls_server_name="server.global.nomad")
    with closing(FakeNomad("s1", leader="", context=context)) as agent:
        settings = ExporterSettings(servers=(agent.target,), scheme="https", api=api)
        with closing(reading.kept_sessions):
            probe = ServerProbe(agent.target, settings, reading)
            probe.step()
            untrusted = other.certificate("server")
            context.load_cert_chain(untrusted.certificate, untrusted.key)
            for _ in range(4):
                probe.step()

    assert (Answer.NO_LEADER, None) == results[0]
    assert (Answer.NO_LEADER, ProbeFailure.UNTRUSTED_CERTIFICATE) in results


def test_a_hang_differs_from_a_closed_connection():
    with closing(FakeNomad("s1")) as agent:
        agent.answers["/v1/status/leader"] = 0, b""
        closed = failure_at(agent.url)
        agent.hangs = True

        assert (ProbeFailure.CLOSED, ProbeFailure.TIMEOUT) == (closed, failure_at(agent.url, timeout_seconds=0.1))


@pytest.mark.parametrize(
    ("cause", "failure"),
    [
        (socket.gaierror(socket.EAI_NONAME, "Name or service not known"), ProbeFailure.UNKNOWN_NAME),
        (OSError(errno.EHOSTUNREACH, "No route to host"), ProbeFailure.NO_ROUTE),
        (ssl.SSLError(1, "[SSL: TLSV1_ALERT_UNKNOWN_CA] tlsv1 alert unknown ca"), ProbeFailure.REJECTS_CERTIFICATE),
        (ssl.SSLError(1, "[SSL: SSLV3_ALERT_BAD_CERTIFICATE] bad certificate"), ProbeFailure.REJECTS_CERTIFICATE),
        (ssl.SSLError(1, "[SSL: WRONG_VERSION_NUMBER] wrong version number"), ProbeFailure.HANDSHAKE),
    ],
)
def test_the_root_of_an_error_decides(cause, failure):
    error = ApiUnreachable("no answer")
    error.__cause__ = cause

    assert failure is failure_of(error)


def test_the_error_of_a_proxy_says_nothing_about_the_agent():
    assert [ProbeFailure.HTTP_ERROR, None] == [failure_of(ApiError(status, "")) for status in (400, 502)]


def lost(alert, **failures):
    """Return the record after the loss of the clients that *failures* names. None stands for an answer."""
    region = Region().listed("a b c d").wait(30)
    region.clients.evidence.visits = {}
    region.listed(" ".join(failures), "down").wait()
    region.clients.evidence.visits = {
        name: LossReport(region.now, answers=failure is None or failure.is_running, failure=failure)
        for name, failure in failures.items()
    }
    [record] = region.wait(60).alert_store.open(alert).values()
    return record


@pytest.mark.parametrize(
    ("failure", "title", "cause", "step"),
    [
        (None, "runs, but is cut off", "runs, but is cut off from the servers.", "Read the agent's log"),
        (ProbeFailure.EXPIRED_CERTIFICATE, "is cut off by a TLS error", "runs, but has an expired TLS certificate.", "Give the client"),
        (ProbeFailure.REJECTS_CERTIFICATE, "runs, but is cut off", "runs, but is cut off from the servers. It rejects Outrider's TLS certificate.", "Read the agent's log"),
        (ProbeFailure.REFUSED, "is down", "is lost: it refuses connections.", "The machine answers"),
        (ProbeFailure.TIMEOUT, "is down", "is lost: it times out.", "Check that the machine is on"),
        (ProbeFailure.UNKNOWN_NAME, "is down", "is lost: it is not found in DNS.", "Check that the machine still"),
    ],
)  # fmt: skip
def test_the_warning_says_how_the_client_fails(failure, title, cause, step):
    record = lost(alerts.CLIENT_DOWN, a=failure)

    assert (f"Client a {title}", f"Client a {cause}") == (effect_of(record), record.brief.cause)
    assert record.brief.step.startswith(step)
    assert f"Client a {cause} Nomad lists the client as down." == record.cause


@pytest.mark.parametrize(
    ("second", "title", "more"),
    [
        (ProbeFailure.EXPIRED_CERTIFICATE, "2 clients are cut off by TLS errors", "All 2 clients that Outrider probed"),
        (None, "2 clients run, but are cut off", "Client b runs, but is cut off"),
        (ProbeFailure.TIMEOUT, "Many clients are down", "Client b times out"),
    ],
)
def test_the_page_says_how_many_clients_fail(second, title, more):
    record = lost(alerts.MANY_CLIENTS_DOWN, a=ProbeFailure.EXPIRED_CERTIFICATE, b=second)

    assert title == effect_of(record)
    assert record.brief.cause.startswith(f"Client a runs, but has an expired TLS certificate. {more}")


def test_the_page_names_dead_clients_and_how_each_fails():
    record = lost(alerts.MANY_CLIENTS_DOWN, a=ProbeFailure.REFUSED, b=ProbeFailure.TIMEOUT)

    assert "Clients a and b are lost. Client a refuses connections. Client b times out." == record.brief.cause


def after(evidence, alert):
    region = Region().see("LLL", 20)
    for _ in range(140):
        region.now += 1
        region.servers.evaluate(evidence, region.now)
    return next(iter(region.alert_store.open(alert).values()), None)


def test_a_page_about_the_quorum_says_how_the_servers_fail():
    answers = {"s1": Answer.NO_LEADER, "s2": Answer.REFUSED, "s3": Answer.SILENT}

    record = after(ServerEvidence(servers=answers, failures={"s3": ProbeFailure.UNKNOWN_NAME}), alerts.QUORUM_LOST)

    assert "Server s2 refuses connections. Server s3 is not found in DNS." == record.brief.cause
    assert "Start s2 and s3." == record.brief.remedy


def test_servers_with_expired_certificates_are_not_called_down():
    answers = {"s1": Answer.NO_LEADER, "s2": Answer.NO_LEADER, "s3": Answer.DENIED}
    failures = dict.fromkeys(("s2", "s3"), ProbeFailure.EXPIRED_CERTIFICATE)

    record = after(ServerEvidence(servers=answers, failures=failures), alerts.NO_LEADER)

    assert "No leader: TLS fails on s2, s3" == record.title
    assert record.brief.cause.startswith("Server s2 has an expired TLS certificate.")


@pytest.mark.parametrize(
    ("unhealthy", "problem"), [("s3", "s3 has an expired TLS certificate"), ("s2", "s2 is unhealthy")]
)
def test_a_certificate_is_blamed_only_if_the_other_servers_miss_that_server(unhealthy, problem):
    states = dict.fromkeys(("s1", "s2", "s3"), "healthy") | {unhealthy: "unhealthy"}
    members = frozenset((f"{name}.global", name, state) for name, state in states.items())
    pilot = Autopilot("s1", healthy=False, failure_tolerance=0, voters_healthy=2, members=members)
    evidence = ServerEvidence(servers={"s1": Answer.LEADER, "s2": Answer.LEADER, "s3": Answer.DENIED}, autopilot=pilot)

    record = after(replace(evidence, failures={"s3": ProbeFailure.EXPIRED_CERTIFICATE}), alerts.AT_RISK)

    assert f"Quorum at risk: server {problem}" == record.title
