import os
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest
import requests
from click.testing import CliRunner

from compose.commands.local import down_command, ps_command, screen
from compose.lab.local.cluster import LocalCluster, LocalError, holder_of, tasks_below
from compose.lab.local.processes import Running
from compose.lab.local.receiver import read_records
from compose.lab.local.settings import LocalRole, LocalSettings
from compose.tools import Tool, ToolError, find_tool
from tests.harness.cluster import FAST, local_settings

pytestmark = pytest.mark.slow

FAKE_AGENT = (sys.executable, str(Path(__file__).with_name("fake_agent.py")))
READY_SECONDS = 60.0


def settings_in(folder: Path) -> LocalSettings:
    return local_settings(folder, agent_command=FAKE_AGENT, **FAST)


@contextmanager
def cluster_in(folder: Path):
    try:
        find_tool(Tool.PROMETHEUS)
        find_tool(Tool.ALERTMANAGER)
    except ToolError as error:
        pytest.skip(str(error))
    cluster = LocalCluster(settings_in(folder))
    try:
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture
def cluster(tmp_path):
    """A cluster of stand-in agents with real Prometheus and Alertmanager, not started."""
    with cluster_in(tmp_path) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def watched(tmp_path_factory):
    """Such a cluster that runs and is watched; its tests leave it so, but for the last one."""
    with cluster_in(tmp_path_factory.mktemp("watched")) as cluster:
        cluster.start()
        cluster.wait_ready(READY_SECONDS)
        yield cluster


def test_a_cluster_starts_is_watched_and_ends(cluster):
    """From one call every process runs and is watched; from another nothing of it is left."""
    started = cluster.start()
    cluster.wait_ready(READY_SECONDS)

    rows = cluster.ps()
    ended = cluster.stop()

    assert set(cluster.settings.ports) == set(started) == set(ended)
    assert {Running.RUNNING} == {row.state for row in rows}
    assert ["server-1"] == [row.name for row in rows if row.is_leader]
    assert not any(psutil.pid_exists(row.pid) and psutil.Process(row.pid).status() != "zombie" for row in rows)


def test_a_taken_port_names_holder_and_remedy(cluster):
    """A port in use is named with who holds it and how to choose another, and nothing is started."""
    with (
        socket.create_server(("127.0.0.1", cluster.settings.alertmanager_port)),
        pytest.raises(LocalError, match=r"port \d+ of alertmanager .* holds it .*--alertmanager-port"),
    ):
        cluster.start()

    assert not cluster.is_running()


def test_a_process_that_ends_is_named_with_its_log(tmp_path):
    """When an agent does not start, waiting fails at once with its name and what it printed."""
    folder = tmp_path / "explode"
    cluster = LocalCluster(settings_in(folder))
    try:
        cluster.start()
        with pytest.raises(LocalError, match=r"(?s)(server|client)-\d ended.*nothing to see here"):
            cluster.wait_ready(READY_SECONDS)
    finally:
        cluster.stop()


def test_a_notification_goes_through_the_whole_chain(watched):
    """An alert given to the cluster's Alertmanager arrives at its receiver and is recorded."""
    alert = {"labels": {"alertname": "Test", "severity": "critical", "cluster": "local"}}

    url = f"http://127.0.0.1:{watched.settings.alertmanager_port}/api/v2/alerts"
    requests.post(url, json=[alert], timeout=5).raise_for_status()

    def arrived() -> bool:
        alerts = [each for record in read_records(watched.record) for each in record.notification.alerts]
        return "Test" in {each.labels["alertname"] for each in alerts}

    pause = threading.Event()
    assert any(arrived() or pause.wait(0.1) for _ in range(150))


def test_other_options_are_refused_while_a_cluster_runs(watched):
    """Starting with other options where a cluster runs says which differ, and changes nothing."""
    other = LocalSettings(directory=watched.settings.directory, servers=5, agent_command=FAKE_AGENT)

    with pytest.raises(LocalError, match=r"alertmanager_port=\d+.*outrider down"):
        LocalCluster(other).start()


def test_paused_and_dead_processes_are_told_apart_and_the_dead_brought_back(watched):
    """`ps` shows what runs, what is paused and what is dead; starting the cluster again starts the dead one alone."""
    before = watched.pid("client-1")
    watched.pause("server-2")
    watched.kill("client-1")
    threading.Event().wait(0.2)

    states = {row.name: row.state for row in watched.ps()}
    started = watched.start()
    watched.resume("server-2")

    assert [Running.PAUSED, Running.DEAD] == [states["server-2"], states["client-1"]]
    assert Running.RUNNING is states[LocalRole.PROMETHEUS.value]
    assert ["client-1"] == started
    assert watched.pid("client-1") not in {None, before}


def test_the_commands_list_and_end_a_running_cluster(watched):
    """`ps` and `down` find a cluster by its folder alone, and the screen tells where to look."""
    folder = str(watched.settings.directory)
    text = screen(watched)

    listed = CliRunner().invoke(ps_command, ["--dir", folder])
    ended = CliRunner().invoke(down_command, ["--dir", folder])
    again = CliRunner().invoke(ps_command, ["--dir", folder])

    assert f"kill -9 {watched.settings.port_base}" not in text
    assert "kill -9 " in text
    assert f"down --dir {folder}\n" in f"{text}\n"
    prometheus = f"http://127.0.0.1:{watched.settings.prometheus_port}"
    assert f"dashboards preview --dir {folder}/config/dashboards --prometheus {prometheus}\n" in text
    assert list(watched.settings.directory.glob("config/dashboards/*.json"))
    assert f"ps --dir {folder}\n{' ' * 26}shows the new leader" in text
    assert "server-1" in listed.output
    assert "leader" in listed.output
    assert "stopped receiver, alertmanager, server-1" in ended.output
    assert "no cluster is running" in again.output


def test_a_port_without_a_holder_says_so():
    """Where nobody is seen on a port, that is said."""
    assert "cannot see" in holder_of(1)


def test_stop_returns_when_every_task_has_ended(tmp_path):
    """Also those that start while it kills the others."""
    program = "import subprocess, time; print(flush=True)\n"
    program += "for _ in range(500): subprocess.Popen(['sleep', '60']); time.sleep(0.001)"
    variables = {"NOMAD_ALLOC_DIR": f"{tmp_path}/data/client-1/alloc", "PATH": os.environ["PATH"]}
    with subprocess.Popen([sys.executable, "-c", program], env=variables, stdout=subprocess.PIPE) as task:
        task.stdout.readline()

        LocalCluster(settings_in(tmp_path)).stop()

        assert [] == tasks_below(tmp_path)
