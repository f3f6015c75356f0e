"""The drill for real: a verdict that is ok, healthy change, and an interrupt that leaves nothing behind."""

import json
import os
import random
import signal
import subprocess
import sys

import psutil
import pytest
import requests
from click.testing import CliRunner

from compose.commands.check import check_group
from compose.commands.discovery import discovery_group
from telemetry.shared.clock import SystemClock
from tests.drill.churn import Churn
from tests.drill.fault import Setup
from tests.drill.jobs import job
from tests.drill.matrix import find
from tests.drill.observe import active_alerts
from tests.drill.ports import BLOCK
from tests.drill.scoreboard import from_json
from tests.figures import record
from tests.harness.cluster import drill_stage
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SEED = 3
CLIENTS = 3
DRAIN_SECONDS_MAX = 60


def command(*arguments, out, tools):
    """Return the command of a fast drill on three servers whose results are in *out*."""
    fixed = [
        "--fast",
        "--servers",
        "3",
        "--clients",
        str(CLIENTS),
        "--seed",
        str(SEED),
        "--port-base",
        str(free_ports(2 * BLOCK)[0]),
    ]
    return [sys.executable, "-m", "tests.drill", *arguments, *fixed, "--out", str(out), "--tools", str(tools)]


def processes_below(folder):
    """Return the processes whose command names *folder*."""
    found = []
    for process in psutil.process_iter(["cmdline"]):
        words = process.info["cmdline"] or []
        if process.pid != os.getpid() and any(f"{folder}/clusters" in word for word in words):
            found.append(words)
    return found


def test_a_drill_reports_each_notification_with_its_time(tmp_path, prometheus_tools):
    """
    A killed client brings its warning in time and its end: exit code 0, the scoreboard in every form, and nothing left running.
    """
    arguments = ("kill-client", "--without-serve", "--json", "--markdown", str(tmp_path / "board.md"))

    finished = subprocess.run(
        command(*arguments, out=tmp_path, tools=prometheus_tools),
        capture_output=True,
        text=True,
        check=False,
        timeout=500,
    )

    assert 0 == finished.returncode, finished.stdout + finished.stderr
    assert "\nok         kill-client" in finished.stderr
    board = from_json((tmp_path / "scoreboard.json").read_bytes())
    assert board == from_json(finished.stdout)
    assert board.versions.prometheus.startswith(("2.", "3."))
    assert SEED == board.seed
    [run] = board.runs
    (line,) = run.judgement.lines
    assert "NomadClientDown" == line.trace.alert
    assert 0 < line.trace.pending_at < line.trace.firing_at <= line.trace.received_at[0] < run.healed_at
    assert run.healed_at < line.trace.resolved_at
    for name in ("scoreboard.html", "scoreboard.txt", "board.md"):
        assert "kill-client" in (tmp_path / name).read_text()
    assert [] == processes_below(tmp_path)
    assert not list((tmp_path / "clusters").glob("*/*"))
    record("drill.client_down_received", line.trace.received_at[0])


@pytest.mark.parametrize("number", [signal.SIGINT], ids=lambda number: number.name)
def test_an_interrupted_drill_ends_its_cluster(tmp_path, prometheus_tools, number):
    """A signal in the middle of a fault ends every process and writes what there is; the exit code is 130."""
    running = subprocess.Popen(
        command("kill-majority", out=tmp_path, tools=prometheus_tools), stdout=subprocess.PIPE, text=True
    )
    wait_until(lambda: len(processes_below(tmp_path)) >= 3 + CLIENTS + 3, 120, "the cluster runs")

    running.send_signal(number)
    said, _ = running.communicate(timeout=120)

    assert 130 == running.returncode, said
    assert "stopping the clusters" in said
    assert [] == processes_below(tmp_path)
    assert () == from_json((tmp_path / "scoreboard.json").read_bytes()).runs


@pytest.mark.proof
def test_healthy_change_is_silent(tmp_path, prometheus_tools):
    """Twenty seconds of churn exit with 0 and a heartbeat. Each action is printed with its time."""
    finished = subprocess.run(
        command("--churn", "0.3", out=tmp_path, tools=prometheus_tools),
        capture_output=True,
        text=True,
        check=False,
        timeout=400,
    )

    assert 0 == finished.returncode, finished.stdout + finished.stderr
    assert "ok: 0 alerts and " in finished.stdout
    assert "  0:" in finished.stdout
    assert [] == processes_below(tmp_path)


@pytest.fixture(scope="module")
def stage(tmp_path_factory):
    """An open stage of three servers and two clients that speak TLS, behind relays; its tests leave it as it was."""
    with drill_stage(tmp_path_factory.mktemp("drill") / "stage", SEED, setup=Setup.TLS) as stage:
        stage.wait_well()
        yield stage


def test_clients_of_a_drill_are_drained_and_restored(stage):
    """A blocked drain lasts until it is healed, and a drain of churn ends by itself. Neither notifies anybody."""
    before = stage.observer.notifications
    action = find("drained-too-long").action

    action.inject(stage)
    (stuck,) = stage.jobs.clients_of("endless")
    (other,) = set(stage.clients) - {stuck}
    moved = stage.until(lambda: set(stage.jobs.clients_of("web")) == {other}, DRAIN_SECONDS_MAX)
    still = (stage.nodes.drains(stuck), stage.jobs.clients_of("endless"))
    action.heal(stage)
    healed = stage.nodes.drains(stuck)
    Churn(stage, random.Random(SEED), lambda _: None, SystemClock()).drain(other)
    drained = (stage.nodes.drains(other), stage.jobs.clients_of("web"))

    assert moved
    assert (True, (stuck,)) == still
    assert not healed
    assert (False, before) == (drained[0], stage.observer.notifications)
    assert {stuck} == set(drained[1])


def about_certificates(stage):
    """Return the alerts about certificates that are pending or firing."""
    with requests.Session() as session:
        alerts = active_alerts(stage.prometheus_url, session)
    return {alert.labels["alertname"] for alert in alerts or () if "Certificate" in alert.labels["alertname"]}


def test_certificates_of_a_drill_warn_of_their_expiry_and_are_renewed(stage):
    """
    A short one makes its alert pending; healed, it is over. All are renewed without a word, and everybody still works.
    """
    short, renewal = find("certificate-expires-today").action, find("certificates-renewed").action
    shown = {name: stage.certificates.shown(name) for name in (*stage.servers, *stage.clients)}
    stage.observer.begin(SystemClock().wall())

    short.inject(stage)
    pending = stage.until(lambda: "NomadCertificateAlmostExpired" in about_certificates(stage), 90)
    short.heal(stage)
    over = stage.until(lambda: not about_certificates(stage), 90)
    renewal.inject(stage)
    stage.jobs.register(job("after", count=1))
    runs = stage.until(lambda: len(stage.jobs.clients_of("after")) == 1, 30)

    assert (True, True, True) == (pending, over, runs)
    assert not {b"", *shown.values()} & {stage.certificates.shown(name) for name in shown}
    assert not about_certificates(stage)
    assert [] == [trace for trace in stage.observer.traces() if "Certificate" in trace.alert and trace.received_at]


def test_the_commands_ask_a_cluster_that_speaks_tls(stage, tmp_path):
    """Check and discovery find their certificates in its settings; nobody has to name them."""
    file = str(stage.directory / "outrider.yaml")

    checked = CliRunner().invoke(check_group, ["-f", file, "--json"])
    found = CliRunner().invoke(discovery_group, ["write", "--once", "-f", file, "-o", str(tmp_path)])

    body = json.loads(checked.stdout)
    assert 5 == body["agents"]
    assert not {"answers", "targets", "members"} & {finding["check"] for finding in body["findings"]}
    assert 0 == found.exit_code, found.output
