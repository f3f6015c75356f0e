"""`serve` reaches the Alertmanager of a real Prometheus, or somebody is notified that it does not. Nomad is real too."""

import json
import re
import subprocess
import time
from contextlib import ExitStack

import pytest
import requests
import yaml

from compose.lab.local.settings import default_agent_command
from tests.harness.agents import ROOT
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.integration.one_nomad import OneNomad
from tests.integration.upgrade import code_of
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not newest_nomad() or not find("prometheus"), reason="needs Nomad and Prometheus"),
]

WITH_THE_RELAY = "67a2f9de"
RESTARTED = {"RestartPolicy": {"Attempts": 1_000, "Mode": "delay", "Delay": 2 * 10**9, "Interval": 3_600 * 10**9}}


class Installation:
    """The job db serves. Prometheus finds its Alertmanager in a file, and nothing listens at the one in the settings."""

    def __init__(self, stack, folder, builder, **settings):
        self.folder = folder
        self.nomad = OneNomad(stack, folder)
        self.found = stack.enter_context(fakes())
        self.serve_port, self.prometheus_port, self.unused_port = free_ports(3)
        self.write_settings(**settings)
        subprocess.run([*builder, "build", "-f", "o.yaml", "-o", "out"], cwd=folder, check=True)
        config = yaml.safe_load((folder / "out/prometheus.yml").read_text())
        config["alerting"]["alertmanagers"] = [{"file_sd_configs": [{"files": [str(folder / "found.json")]}]}]
        (folder / "out/prometheus.yml").write_text(yaml.safe_dump(config))
        self.alertmanager = self.announce_alertmanager(stack, "first")
        self.nomad.run("db", **RESTARTED)

    def announce_alertmanager(self, stack, name):
        """Start an Alertmanager, and let Prometheus find only this one."""
        config = self.folder / "out/alertmanager.yml"
        started = stack.enter_context(run_alertmanager(find("alertmanager")[-1].path, config, self.folder / name))
        (self.folder / "found.json").write_text(json.dumps([{"targets": [f"127.0.0.1:{started.port}"]}]))
        return started

    def write_settings(self, **more):
        settings = {
            "cluster": "demo",
            "servers": [{"name": "nuc", "address": self.nomad.address}],
            "prometheus": f"127.0.0.1:{self.prometheus_port}",
            "alertmanager": f"127.0.0.1:{self.unused_port}",
            "serve": {"address": f"127.0.0.1:{self.serve_port}"},
            "jobs": [{"down_after": "10s"}],
            "rules": {"OutriderJobsUnwatched": {"for": "20s", "gap": "20s"}},
            "receivers": [{"name": "pager", "webhook": {"url": self.found.url("/pager")}}],
        }
        (self.folder / "o.yaml").write_text(json.dumps(settings | more))

    def prometheus(self):
        config = self.folder / "out/prometheus.yml"
        return run_prometheus(find("prometheus")[-1].path, config, self.folder / "prometheus", self.prometheus_port)

    def serve(self, command):
        return self.nomad.start([*command, "serve", "-f", "o.yaml", "--state-dir=state"], NOMAD_TOKEN=ROOT)

    def metrics(self):
        try:
            return requests.get(f"http://127.0.0.1:{self.serve_port}/metrics", timeout=10).text
        except requests.ConnectionError:
            return ""

    def wait_until_served(self, job):
        """A job that has not served for 10 s does not page."""
        wait_until(lambda: re.search(rf'outrider_job_running{{[^}}]*job="{job}"[^}}]*}} 1', self.metrics()), 60, job)
        time.sleep(35)

    def received(self, alert):
        """Return the status of each message about *alert*."""
        bodies = [request.body for request in self.found.to("/pager")]
        return [body["status"] for body in bodies if body["commonLabels"].get("alertname") == alert]


def stop(process):
    process.terminate()
    process.wait(30)


def test_a_job_pages_through_a_discovered_alertmanager_while_prometheus_is_down(tmp_path):
    """`serve` also restarts meanwhile, so it has only the stored list."""
    outrider = default_agent_command()
    with ExitStack() as stack:
        running = Installation(stack, tmp_path, outrider, alertmanager_discovery=True)
        with running.prometheus():
            serve = running.serve(outrider)
            reached = f'outrider_delivery_failing_seconds{{alertmanager="{running.alertmanager.url}"}} 0'
            wait_until(lambda: reached in running.metrics(), 60, "serve reaches the discovered Alertmanager")
            running.wait_until_served("db")
        stop(serve)
        running.serve(outrider)

        running.nomad.fail("db")
        wait_until(lambda: running.received("NomadJobDown"), 90, "db pages")
        running.nomad.repair("db")
        wait_until(lambda: "resolved" in running.received("NomadJobDown"), 150, "the page ends")

        assert ["firing", "resolved"] == running.received("NomadJobDown")
        assert str(running.unused_port) not in running.metrics()


def test_an_alertmanager_that_leaves_the_list_still_gets_the_end_of_its_page(tmp_path):
    """The two are not clustered, so each sends its own page and its own end."""
    outrider = default_agent_command()
    with ExitStack() as stack:
        running = Installation(stack, tmp_path, outrider, alertmanager_discovery=True)
        stack.enter_context(running.prometheus())
        running.serve(outrider)
        running.wait_until_served("db")
        running.nomad.fail("db")
        wait_until(lambda: running.received("NomadJobDown"), 90, "the first Alertmanager pages")

        running.announce_alertmanager(stack, "second")
        wait_until(lambda: len(running.received("NomadJobDown")) > 1, 90, "the second Alertmanager pages")
        running.nomad.repair("db")
        wait_until(lambda: running.received("NomadJobDown").count("resolved") > 1, 150, "both pages end")

        assert ["firing", "firing", "resolved", "resolved"] == running.received("NomadJobDown")
        wait_until(lambda: running.alertmanager.url not in running.metrics(), 180, "serve lets the first one go")


def test_the_rules_of_the_relay_warn_after_an_upgrade_and_keep_their_open_page(tmp_path):
    """The file has no `delivery`, and nobody builds the rules again."""
    release = code_of(WITH_THE_RELAY, tmp_path / "code")
    with ExitStack() as stack:
        running = Installation(stack, tmp_path, release)
        stack.enter_context(running.prometheus())
        old = running.serve(release)
        running.wait_until_served("db")
        running.nomad.fail("db")
        wait_until(lambda: running.received("NomadJobDown"), 90, "db pages through the relay")
        stop(old)

        running.write_settings(alertmanager=running.alertmanager.url)
        running.serve(default_agent_command())
        running.nomad.run("web", **RESTARTED)
        running.wait_until_served("web")
        wait_until(lambda: running.received("OutriderJobsUnwatched"), 120, "the old rules warn")
        running.nomad.fail("web")
        wait_until(lambda: len(running.received("NomadJobDown")) > 1, 90, "web pages without the relay")

        assert ["firing", "firing"] == running.received("NomadJobDown")
        assert "web" == running.found.to("/pager")[-1].body["commonLabels"]["exported_job"]
