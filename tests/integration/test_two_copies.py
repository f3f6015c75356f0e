"""Real Alertmanagers with the routes, inhibitions and TLS of the deployed job."""

import json
import socket
import ssl
import time
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from alert_rules.notifications.routes import PEER_WAIT_SECONDS
from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder import generate
from compose.install.deploy import gossip, pair
from compose.lab.local.receiver import read_records
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving
from tests.compose.deploy.test_pair import PAIR, PLAIN, second_copy
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_port
from tests.harness.slow_receiver import slow_receiver
from tests.harness.waiting import wait_until
from tests.tools import find

STOPPED = {"alertname": "OutriderCopyDown", "severity": "warning", "monitoring_copy": "c1"}


def fire(server, labels):
    now = datetime.now(UTC)
    Alertmanagers([server.url]).send_alert(labels, {}, now, now + timedelta(minutes=5))


def wait_until_joined(servers):
    def has_joined(server):
        found = Alertmanagers([server.url]).status()["cluster"]
        return ("ready", len(servers)) == (found["status"], len(found["peers"]))

    wait_until(lambda: all(map(has_joined, servers)), 60, "the Alertmanagers have joined")


def receivers(url):
    return f"receivers: [{{name: a, webhook: {{url: '{url}'}}}}]\n"


@pytest.mark.proof
@pytest.mark.parametrize("program", find("alertmanager"), ids=str)
@pytest.mark.parametrize(("copies", "seconds"), [(1, 12), (2, 3)])
def test_a_slow_receiver_gets_a_page_once_and_at_once(program, copies, seconds, tmp_path):
    """The gossip port refuses a caller without the certificate."""
    record, ports = tmp_path / "record", [free_port() for _ in range(copies)]
    (tmp_path / "pem").write_text(gossip.new_certificate())
    (tmp_path / "tls").write_text(gossip.tls_file(str(tmp_path / "pem")))
    with ExitStack() as stack:
        generate.build(
            parse_settings(PLAIN + receivers(stack.enter_context(slow_receiver(record, seconds)))), tmp_path / "g"
        )
        cluster = {"peers": ports, "peer_seconds": PEER_WAIT_SECONDS, "flags": [f"--cluster.tls-config={tmp_path}/tls"]}
        servers = [
            stack.enter_context(
                run_alertmanager(
                    program.path, tmp_path / "g/alertmanager.yml", tmp_path / str(port), gossip=port, **cluster
                )
            )
            for port in ports
        ]
        wait_until_joined(servers)
        stranger = ssl.create_default_context(cafile=tmp_path / "pem")
        plain = socket.create_connection(("127.0.0.1", ports[0]), 10)
        with stranger.wrap_socket(plain, server_hostname="outrider-gossip") as caller, pytest.raises(ssl.SSLError):
            caller.recv(1)
        began = time.time()
        for server in servers:
            fire(server, {"alertname": "NomadQuorumLost", "severity": "critical"})
        time.sleep(20)  # longer than the second flush and its wait

    assert [True] == [each.received_at - began < 2 for each in read_records(record)]


@pytest.mark.proof
@pytest.mark.parametrize("program", find("alertmanager"), ids=str)
@pytest.mark.parametrize(
    ("lead", "messages"),
    [(0.0, ["firing", "resolved"]), (1.0, ["firing", "resolved", "firing", "resolved"])],
    ids=["the last replica", "the first replica"],
)
def test_an_end_is_sent_once_only_if_the_last_replica_has_it_first(program, lead, messages, tmp_path):
    """The replica with *lead* gets the end before a turn of the group, and the other one after it."""
    record, ports = tmp_path / "record", [free_port(), free_port()]
    labels = {"alertname": "NomadQuorumLost", "severity": "critical"}
    with ExitStack() as stack:
        text = PLAIN + receivers(stack.enter_context(slow_receiver(record, 0))) + "group_interval: 10s\n"
        generate.build(parse_settings(text), tmp_path / "g")
        run = partial(run_alertmanager, program.path, tmp_path / "g/alertmanager.yml")
        cluster = {"peers": ports, "peer_seconds": PEER_WAIT_SECONDS}
        servers = [stack.enter_context(run(tmp_path / str(port), gossip=port, **cluster)) for port in ports]
        wait_until_joined(servers)
        early, late = sorted(
            (Alertmanagers([each.url]) for each in servers), key=lambda api: api.process().lead != lead
        )
        began = datetime.now(UTC)
        for server in servers:
            fire(server, labels)

        for api, seconds in ((early, 7), (late, 5)):
            time.sleep(seconds)
            api.send_alert(labels, {}, began, datetime.now(UTC))
        time.sleep(16)  # longer than the second turn and its wait

    assert messages == [each.notification.status for each in read_records(record)]


@pytest.mark.slow
def test_a_stopped_copy_is_one_warning_that_resolves_after_a_restart(tmp_path):
    """Warnings about the other copy and other jobs are not inhibited. Only a running, silent Prometheus resolves."""
    record, active = tmp_path / "record", set()
    missing = {"alertname": "NomadJobAllocationsMissing", "namespace": "default"}
    alerts = {
        state: [
            {"alertname": "OutriderPrometheusDown", "monitoring_copy": f"c{number}"},
            {"alertname": "OutriderAlertmanagerDown", "monitoring_copy": f"c{number}"},
            {"alertname": "OutriderExporterDown", "instance": f"serve-{number}"},
            missing | {"exported_job": job},
        ]
        for state, number, job in (("suppressed", 1, "outrider"), ("active", 2, "shop"))
    }

    def query(form):
        found = any(word in form["query"][0] for word in ("last_over_time", *active))
        result = [{"metric": STOPPED | {"__name__": "ALERTS", "alertstate": "firing"}, "value": [0, "1"]}] * found
        return Answer(json.dumps({"status": "success", "data": {"resultType": "vector", "result": result}}))

    with slow_receiver(record, 0) as url, serving({"/api/v1/query": query}) as prometheus:
        files = second_copy(PAIR + receivers(url) + "group_wait: 1s\ngroup_interval: 1s\n")
        (tmp_path / "a.yml").write_text(files["alertmanager.yml"])
        run = find("alertmanager")[-1].path, tmp_path / "a.yml", tmp_path / "data"
        with run_alertmanager(*run) as server:
            for labels in (STOPPED, *alerts["suppressed"], *alerts["active"]):
                fire(server, labels)
            wait_until(lambda: read_records(record), 60, "the warning arrives")
            wait_until(lambda: "alertmanager_nflog_queries_total 1\n" not in server.get("/metrics"), 60, "it is logged")
            for each in Alertmanagers([server.url]).alerts():
                assert each["labels"] in (STOPPED, *alerts[each["status"]["state"]])
        with run_alertmanager(*run) as server:
            settings, now, done = parse_settings(f"{PLAIN}alertmanager: {server.url}"), time.time(), []
            for names in ((), ("Watchdog", "CopyDown"), ("Watchdog",)):
                active = names
                done.append(pair.resolve_forgotten(settings, prometheus[7:], now - 100, now))
            wait_until(lambda: read_records(record)[1:], 60, "the warning resolves")

    assert [False, False, True] == done
    assert 2 == files["prometheus.yml"].count("monitoring_copy: c1")
    assert [("firing", STOPPED), ("resolved", STOPPED)] == [
        (each.status, each.labels) for one in read_records(record) for each in one.notification.alerts
    ]
