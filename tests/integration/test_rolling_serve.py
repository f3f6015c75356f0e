"""Two `serve` processes of the last release are upgraded one at a time, during a page, with a real Alertmanager."""

import subprocess
import time
from contextlib import ExitStack

import pytest
import requests

from compose.install.builder import generate
from compose.lab.local.settings import default_agent_command
from compose.settings.file import parse_settings
from tests.bench.large_cluster import LargeNomad
from tests.bench.workload_bench import scrape
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.integration.upgrade import code_of
from tests.tools import find_or_explain
from tests.unpacking import LAST_RELEASE

ALERTMANAGERS, ABSENT = find_or_explain("alertmanager")
pytestmark = [pytest.mark.slow, pytest.mark.timeout(400), pytest.mark.skipif(not ALERTMANAGERS, reason=ABSENT)]
SETTINGS = """\
cluster: demo
delivery: direct
group_interval: 2s
alertmanager: 127.0.0.1:{alertmanager}
serve: {{address: ["127.0.0.1:{first}", "127.0.0.1:{second}"], history: {{enabled: false}}}}
servers: [{{name: s1, address: "{nomad}"}}]
jobs: [{{down_after: 2s}}]
receivers: [{{name: operators, webhook: {{url: "{url}"}}}}]
"""
QUIET_SECONDS = 20
"""Long enough for a handover, a list of Alertmanager's alerts and a notification."""


class Pair:
    def __init__(self, stack, folder):
        self.folder, self.running = folder, {}
        self.nomad = LargeNomad("consul", 8)
        stack.callback(self.nomad.close)
        self.receiver = stack.enter_context(fakes())
        alertmanager, *self.ports = free_ports(3)
        first, second = self.ports
        text = SETTINGS.format(
            alertmanager=alertmanager,
            first=first,
            second=second,
            nomad=self.nomad.target.address,
            url=self.receiver.url("/pages"),
        )
        (folder / "outrider.yaml").write_text(text)
        generate.build(parse_settings(text), folder / "out")
        config = folder / "out/alertmanager.yml"
        stack.enter_context(run_alertmanager(ALERTMANAGERS[-1].path, config, folder / "data", alertmanager))
        for port in self.ports:
            stack.callback(self.stop, port)

    def start(self, port, command):
        options = ("-f", self.folder / "outrider.yaml", "-listen", f"127.0.0.1:{port}")
        self.running[port] = subprocess.Popen([*command, "serve", *options, "-state-dir", self.folder / str(port)])
        wait_until(lambda: "outrider_job_running{" in scrape(port)[0], 60, "`serve` reads the jobs")

    def stop(self, port):
        if process := self.running.pop(port, None):
            process.terminate()
            process.wait(30)

    def deciding(self):
        """Return the ports of the processes that say that they decide."""
        states = {port: requests.get(f"http://127.0.0.1:{port}/state?only=records", timeout=5) for port in self.running}
        return [port for port, state in states.items() if state.json()["standing"]["decides"]]

    def messages(self):
        """Return the status and the jobs of each notification about jobs."""
        bodies = (request.body for request in self.receiver.to("/pages"))
        about_jobs = (body for body in bodies if body["commonLabels"].get("alertname") == "NomadJobDown")
        return [
            (body["status"], sorted(each["labels"]["exported_job"] for each in body["alerts"])) for body in about_jobs
        ]


def test_an_open_page_is_neither_resolved_nor_repeated_and_the_next_one_arrives_once(tmp_path):
    released = code_of(LAST_RELEASE, tmp_path / "code")
    with ExitStack() as stack:
        pair = Pair(stack, tmp_path)
        for port in pair.ports:
            pair.start(port, released)
        pair.nomad.crash(3)
        wait_until(pair.messages, 90, "the jobs page")
        time.sleep(QUIET_SECONDS)
        expected = pair.messages()
        assert [("firing", ["job-00000", "job-00001", "job-00002"])] == expected

        for down, port in enumerate(pair.ports, start=4):
            pair.stop(port)
            pair.start(port, default_agent_command())
            time.sleep(QUIET_SECONDS)
            assert expected == pair.messages()

            pair.nomad.crash(down)
            expected.append(("firing", [f"job-{down - 1:05}"]))
            wait_until(lambda: len(pair.messages()) == len(expected), 30, "the next job pages")

        [deciding] = pair.deciding()
        pair.stop(deciding)
        wait_until(pair.deciding, 10, "the other process takes over")
        time.sleep(QUIET_SECONDS)
        assert expected == pair.messages()
