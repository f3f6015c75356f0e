"""A real Nomad with ACLs, watched with `--notify` and with Alertmanager at once."""

import json
import os
import subprocess
import time

import pytest
import requests

from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder import generate
from compose.lab.local.settings import default_agent_command
from compose.settings.file import load_settings
from tests.drill.randomized.phone import Phone, serve_options
from tests.harness.agents import ROOT
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.integration.one_nomad import OneNomad
from tests.tools import find


class BothDeliveries:
    """One `serve` notifies a phone, and another one posts to an Alertmanager that sends e-mails."""

    def __init__(self, stack, folder):
        self.folder = folder
        self.nomad = OneNomad(stack, folder)
        self.found = stack.enter_context(fakes())
        self.port, other_port, phone_port, alertmanager_port, prometheus_port = free_ports(5)
        self.phone = Phone(phone_port, time.monotonic)
        stack.enter_context(self.phone.running())
        email = {"to": "a@example.org", "from": "b@example.org", "require_tls": False}
        settings = {
            "cluster": "demo",
            "group_interval": "15s",
            "servers": [{"name": "nuc", "address": self.nomad.address}],
            "prometheus": f"127.0.0.1:{prometheus_port}",
            "alertmanager": f"127.0.0.1:{alertmanager_port}",
            "serve": {"address": f"127.0.0.1:{other_port}", "signed_links": True},
            "receivers": [{"name": "mail", "email": email | {"smarthost": f"127.0.0.1:{self.found.smtp_port}"}}],
        }
        (folder / "o.yaml").write_text(json.dumps(settings))
        generate.build(load_settings(folder / "o.yaml"), folder / "out")
        self.alertmanagers = Alertmanagers([settings["alertmanager"]])
        program, config = find("alertmanager")[-1].path, folder / "out/alertmanager.yml"
        stack.enter_context(run_alertmanager(program, config, folder / "alertmanager", alertmanager_port))
        self._options = (
            ["-f", "o.yaml", "--state-dir=with-alertmanager"],
            [f"--listen=127.0.0.1:{self.port}", "--state-dir=with-notify", *serve_options(phone_port)],
        )
        self._ports = (other_port, self.port)
        self._serves = []
        self.restart()

    def stop(self):
        for process in self._serves:
            process.terminate()
            process.wait(30)

    def restart(self):
        self.stop()
        serve = [*default_agent_command(), "serve"]
        self._serves = [self.nomad.start([*serve, *options], NOMAD_TOKEN=ROOT) for options in self._options]
        wait_until(lambda: all(map(_sees_jobs, self._ports)), 90, "both processes see the jobs")

    def titles(self):
        """Return those of `--notify`, and those of Alertmanager."""
        mails = [" ".join(mail["Subject"].split()) for mail in list(self.found.messages)]
        # The scene has no Prometheus, and `serve` warns of that after five minutes.
        return [message.title for message in self.phone.messages], [mail for mail in mails if "Prometheus" not in mail]

    def expect(self, *titles, meanwhile=lambda: None):
        """Wait until both ways have delivered the *titles*. *meanwhile* is called every 15 s."""
        for second in range(210):
            if second % 15 == 0:
                meanwhile()
            time.sleep(1)
            if all(set(titles) <= set(received) for received in self.titles()):
                return
        pytest.fail(f"expected {titles}, but got {self.titles()}")

    def why(self, name):
        return self.outrider("why", name)

    def outrider(self, subcommand, *arguments, token=ROOT):
        """Return the output of a command that asks the process with `--notify`."""
        command = [*default_agent_command(), subcommand, "--history", f"http://127.0.0.1:{self.port}", *arguments]
        environment = os.environ | {"NOMAD_ADDR": self.nomad.url, "NOMAD_TOKEN": token}
        done = subprocess.run(
            command, cwd=self.folder.parent, env=environment, capture_output=True, text=True, check=False
        )
        return done.stdout + done.stderr


def metrics(port):
    try:
        return requests.get(f"http://127.0.0.1:{port}/metrics", timeout=10).text
    except requests.ConnectionError, requests.Timeout:
        return ""


def _sees_jobs(port):
    return "outrider_namespace_seen_seconds" in metrics(port)
