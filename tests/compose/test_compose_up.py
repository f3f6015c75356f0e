"""The containers for real: started from the repository's files, killed, and listened to."""

import html
import json
import os
import re
import shutil
import subprocess
import threading
import uuid
from contextlib import contextmanager
from pathlib import Path

import pytest
import requests
import yaml

from compose.install.builder.generate import build
from compose.lab.local.receiver import read_records
from compose.settings.file import load_settings
from dashboards.render import DASHBOARDS, TAG
from telemetry.shared.clock import SystemClock
from tests.compose.try_page import CONTAINERS, Shell
from tests.figures import FIGURES, record
from tests.harness.ports import free_ports
from tests.harness.versions import versions_line
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.proof, pytest.mark.timeout(900)]

ROOT = Path(__file__).parents[2]
SERVERS = ("server-1", "server-2", "server-3")
CONTAINER_PORTS = {"prometheus": 9090, "alertmanager": 9093, "receiver": 9095, "exporter": 4650, "grafana": 3000}
HEALTHY_SECONDS = 30.0
FAILOVER_SECONDS = 20.0
ROUND_SECONDS = (20.0, 20.0, 100.0)
"""How long the demo runs in each round. The last one outlasts the minute after which a crashed task warns."""
COMPLAINT = re.compile(r"error|warn|fail|refused|cannot", re.IGNORECASE)
LINES_BEFORE_GUIDE_MAX = 20


class Containers:
    """One run of compose.yaml under a project name and ports of its own, with the interval of a second."""

    def __init__(self, folder: Path) -> None:
        # On the host, the record outlasts `down`. The receiver runs as another user.
        self._record = folder / "record" / "record.jsonl"
        self._record.parent.mkdir()
        self._record.parent.chmod(0o777)
        self._clock = SystemClock()
        self._pause = threading.Event()
        document = yaml.safe_load((ROOT / "compose.yaml").read_text(encoding="utf-8"))
        self.ports = dict(zip(document["services"], free_ports(len(document["services"])), strict=True))
        self.environment = os.environ | {
            "COMPOSE_PROJECT_NAME": f"outrider-{uuid.uuid4().hex[:8]}",
            "COMPOSE_FILE": f"{ROOT / 'compose.yaml'}:{self._override(folder)}",
        }

    def _override(self, folder: Path) -> Path:
        """Write what differs from the shipped files: ports, the intervals, and a record of what is received."""
        description = yaml.safe_load((ROOT / "compose" / "outrider.yaml").read_text(encoding="utf-8"))
        description |= {
            "scrape_interval": "1s",
            "evaluation_interval": "1s",
            "group_wait": "1s",
            "group_interval": "2s",
        }
        (folder / "outrider.yaml").write_text(yaml.safe_dump(description), encoding="utf-8")
        build(load_settings(folder / "outrider.yaml"), folder / "generated")
        mount = f"{folder}/generated:/etc/outrider:ro"
        lines = ["services:"]
        for name, port in self.ports.items():
            inside = CONTAINER_PORTS.get(name, 4646)
            lines += [f"  {name}:", f'    ports: !override ["127.0.0.1:{port}:{inside}"]']
            if name in {"prometheus", "alertmanager", "grafana"}:
                lines.append(f"    volumes: [{json.dumps(mount)}]")
            if name == "receiver":
                lines.append('    command: [receiver, "--listen=0.0.0.0:9095", "--record=/record/record.jsonl"]')
                lines.append(f"    volumes: [{json.dumps(f'{self._record.parent}:/record:z')}]")
        path = folder / "override.yaml"
        path.write_text("\n".join(lines) + "\n", encoding="utf-8")
        return path

    def run(self, *arguments: str, timeout: float = 300.0) -> str:
        """Run `docker compose` with *arguments* and return its output; a failure shows what it said."""
        finished = subprocess.run(
            ["docker", "compose", *arguments],
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert 0 == finished.returncode, finished.stdout + finished.stderr
        return finished.stdout

    def lines_before_guide(self, services: list[str]) -> list[str]:
        """Return what *services* have printed before the guide."""
        guide_at = self.run("logs", "--no-log-prefix", "--timestamps", "demo").split()[0]
        lines = self.run("logs", "--no-log-prefix", "--timestamps", *services).splitlines()
        return [line for line in lines if line.split()[0] < guide_at]

    def notifications(self) -> list[tuple[str, str]]:
        """Return (alert, status) of everything received so far but the Watchdog."""
        alerts = [alert for received in read_records(self._record) for alert in received.notification.alerts]
        told = [(alert.labels["alertname"], alert.status) for alert in alerts]
        return [each for each in told if each[0] != "Watchdog"]

    def heartbeats(self) -> int:
        """Return how often the Watchdog has arrived."""
        alerts = (alert for received in read_records(self._record) for alert in received.notification.alerts)
        return sum(alert.labels["alertname"] == "Watchdog" for alert in alerts)

    def incident_page(self) -> str:
        """Follow the newest link on the receiver's web page, as a browser on the host does."""
        browser = {"Accept": "text/html"}
        page = requests.get(f"http://127.0.0.1:{self.ports['receiver']}/", headers=browser, timeout=5).text
        address = html.unescape(re.findall(r'<a href="http://127\.0\.0\.1:4650(/[^"]+)"', page)[0])
        return requests.get(f"http://127.0.0.1:{self.ports['exporter']}{address}", headers=browser, timeout=30).text

    def leader(self) -> str:
        """Return the name of the server that leads, waiting for one at most 30 s."""
        for _ in range(300):
            for name in SERVERS:
                try:
                    answer = requests.get(f"http://127.0.0.1:{self.ports[name]}/v1/status/leader?stale", timeout=2)
                    named = str(answer.json()).partition(":")[0]
                except requests.RequestException, ValueError:
                    continue
                if named in SERVERS:
                    return named
            self._pause.wait(0.1)
        raise AssertionError("no leader within 30 s")

    def wait_targets(self, seconds: float = 60.0) -> None:
        """Return once every target of Prometheus is up and Alertmanager is discovered."""
        api = f"http://127.0.0.1:{self.ports['prometheus']}/api/v1"
        for _ in range(int(seconds / 0.5)):
            targets = requests.get(f"{api}/targets", timeout=5).json()["data"]["activeTargets"]
            known = requests.get(f"{api}/alertmanagers", timeout=5).json()["data"]["activeAlertmanagers"]
            if known and len(targets) >= 7 and {target["health"] for target in targets} == {"up"}:
                return
            self._pause.wait(0.5)
        raise AssertionError(f"not every target is up within {seconds} s")

    def wait_for(self, expected: tuple[str, str], seconds: float) -> float:
        """Return after how many seconds *expected* arrived; fail when it does not within *seconds*."""
        begin = self._clock.monotonic()
        while self._clock.monotonic() - begin < seconds:
            if expected in self.notifications():
                return self._clock.monotonic() - begin
            self._pause.wait(0.3)
        raise AssertionError(f"{expected} did not arrive within {seconds} s, but {self.notifications()}")

    def dashboards(self, seconds: float = 60.0) -> set[str]:
        """Return the uids of our dashboards in Grafana, which reads them after it has begun to answer.

        Source: Grafana, "Folder/Dashboard Search API" and "Health API".
        """
        api = f"http://127.0.0.1:{self.ports['grafana']}/api"
        if "version" not in requests.get(f"{api}/health", timeout=5).json():
            pytest.skip("what stands in for Grafana's image here has no dashboards: they were not tried")
        found: set[str] = set()
        for _ in range(int(seconds / 0.5)):
            answer = requests.get(f"{api}/search", params={"tag": TAG, "type": "dash-db"}, timeout=5)
            answer.raise_for_status()
            found = {each["uid"] for each in answer.json()}
            if len(found) >= len(DASHBOARDS):
                break
            self._pause.wait(0.5)
        return found

    def wait(self, seconds: float) -> None:
        """Let time pass."""
        self._pause.wait(seconds)


@contextmanager
def started(folder):
    """The containers, started and healthy; removed with their volumes afterwards."""
    if shutil.which("docker") is None:
        pytest.skip("docker is not on this machine: the containers were not tried")
    for question in (["docker", "info"], ["docker", "compose", "version"]):
        if subprocess.run(question, capture_output=True, timeout=60, check=False, env=os.environ).returncode != 0:
            pytest.skip(f"`{' '.join(question)}` fails: the containers were not tried")
    containers = Containers(folder)
    try:
        containers.run("up", "--detach", "--build", "--wait", timeout=600)
        containers.wait_targets()
        yield containers
    finally:
        containers.run("down", "--volumes", "--timeout", "2")


@pytest.fixture(scope="module")
def containers(tmp_path_factory):
    with started(tmp_path_factory.mktemp("containers")) as running:
        ports = running.ports
        FIGURES.append(versions_line(f"127.0.0.1:{ports['prometheus']}", f"127.0.0.1:{ports['alertmanager']}"))
        yield running


def test_three_rounds_of_up_and_down_send_no_notification(tmp_path):
    """This test comes first, so that it has the machine to itself."""
    with started(tmp_path) as demo:
        for number, seconds in enumerate(ROUND_SECONDS, start=1):
            demo.run("up", "--detach", "--wait")
            demo.wait(seconds)
            assert "Working allocations: 1 of 1" in demo.run("exec", "-T", "demo", "outrider", "why", "shop")
            demo.run("down")

            assert [] == demo.notifications(), f"in round {number}"
        assert demo.heartbeats(), "a notification would have arrived"


def test_grafana_has_every_dashboard(containers):
    """It finds the provisioned files, and takes them all."""
    assert {dashboard.uid for dashboard in DASHBOARDS} == containers.dashboards()


def test_the_guide_is_printed(containers):
    guide = (ROOT / "compose/after-up.txt").read_text("utf-8")

    assert guide.split() == containers.run("logs", "--no-log-prefix", "demo").split()


def test_no_error_comes_before_the_guide(containers):
    """`docker compose up` does not show the agents' logs, so they must not hide an error either."""
    services = yaml.safe_load((ROOT / "compose.yaml").read_text("utf-8"))["services"]
    attached = [name for name, service in services.items() if service.get("attach", True)]

    shown = containers.lines_before_guide(attached)
    everything = containers.lines_before_guide(list(services))

    assert [] == [line for line in shown if COMPLAINT.search(line)]
    assert 0 < len(shown) <= LINES_BEFORE_GUIDE_MAX, shown
    assert [] == [line for line in everything if "[ERROR]" in line]


def test_killed_servers_page_and_their_return_resolves(containers):
    """
    In containers as on the host: health and a fail-over are silent, one dead server warns, two page, their return
    resolves.
    """
    containers.wait(HEALTHY_SECONDS)
    assert [] == containers.notifications(), "while healthy"

    first = containers.leader()
    containers.run("kill", first)
    containers.run("start", first)
    containers.wait(FAILOVER_SECONDS)
    assert [] == containers.notifications(), "after a fail-over"

    first = containers.leader()
    containers.run("kill", first)
    warned = containers.wait_for(("NomadQuorumAtRisk", "firing"), 120)
    assert [("NomadQuorumAtRisk", "firing")] == containers.notifications()

    second = containers.leader()
    containers.run("kill", second)
    paged = containers.wait_for(("NomadQuorumLost", "firing"), 60)

    assert "Quorum lost" in containers.incident_page(), "the page's link works from the host"

    before = containers.run("ps", "--all", "--quiet")
    containers.run("up", "--detach")
    assert before == containers.run("ps", "--all", "--quiet"), "no container is recreated"
    resolved = containers.wait_for(("NomadQuorumLost", "resolved"), 180)

    assert {"NomadQuorumAtRisk", "NomadQuorumLost"} == {name for name, _ in containers.notifications()}
    record("compose.quorum_at_risk", warned)
    record("compose.quorum_lost", paged)
    record("compose.resolved", resolved)


def test_every_command_of_the_first_page_does_what_it_says(containers):
    """This test comes last, because the page ends by removing the containers."""
    # Docker notices only at its next check that the earlier test has restored the quorum.
    wait_until(lambda: "unhealthy" not in containers.run("ps"), 60, "every container is healthy")
    ports = containers.ports
    shell = Shell(ROOT, containers.environment, server_port=ports["server-1"], receiver_port=ports["receiver"])

    shell.follow(CONTAINERS)
