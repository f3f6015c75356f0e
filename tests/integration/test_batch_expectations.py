"""`outrider_succeeds_within` and `outrider_each` on a real Nomad with ACLs, with `--notify` and with Alertmanager."""

import json
import os
import subprocess
import time
from contextlib import ExitStack

import pytest
import requests

from compose.install.builder import generate
from compose.lab.local.settings import default_agent_command
from compose.settings.file import load_settings
from tests.drill.jobs import job, with_group, with_job
from tests.drill.randomized.phone import Phone, serve_options
from tests.harness.agents import ROOT
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.integration.one_nomad import OneNomad
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not newest_nomad() or not find("alertmanager"), reason="needs Nomad and Alertmanager"),
]

ONCE = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
LIMIT = {"outrider_succeeds_within": "1m"}
EACH = {"outrider_each": "customer"}


class Scene:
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
            "serve": {"address": f"127.0.0.1:{other_port}"},
            "receivers": [{"name": "mail", "email": email | {"smarthost": f"127.0.0.1:{self.found.smtp_port}"}}],
        }
        (folder / "o.yaml").write_text(json.dumps(settings))
        generate.build(load_settings(folder / "o.yaml"), folder / "out")
        program, config = find("alertmanager")[-1].path, folder / "out/alertmanager.yml"
        stack.enter_context(run_alertmanager(program, config, folder / "alertmanager", alertmanager_port))
        self._options = (
            ["-f", "o.yaml", "--state-dir=with-alertmanager"],
            [f"--listen=127.0.0.1:{self.port}", "--state-dir=with-notify", *serve_options(phone_port)],
        )
        self._ports = (other_port, self.port)
        self._serves = []
        self.restart()

    def restart(self):
        for process in self._serves:
            process.terminate()
            process.wait(30)
        serve = [*default_agent_command(), "serve"]
        self._serves = [self.nomad.start([*serve, *options], NOMAD_TOKEN=ROOT) for options in self._options]
        wait_until(lambda: all(map(_sees_jobs, self._ports)), 90, "both processes see the jobs")

    def submit(self, name, meta, **fields):
        body = with_group(job(name, command=("/bin/sh", "-c", "exit ${NOMAD_META_code}")), **ONCE)
        self.nomad.put("/v1/jobs", with_job(body, Type="batch", Datacenters=["*"], Meta={"code": "0"} | meta, **fields))

    def submit_parameterized(self, name, meta):
        self.submit(name, meta, ParameterizedJob={"MetaRequired": ["customer"], "MetaOptional": ["code"]})

    def dispatch(self, name, customer, code=0):
        self.nomad.put(f"/v1/job/{name}/dispatch", {"Meta": {"customer": customer, "code": str(code)}})

    def titles(self):
        """Return those of `--notify`, and those of Alertmanager."""
        mails = [" ".join(mail["Subject"].split()) for mail in list(self.found.messages)]
        return [message.title for message in self.phone.messages], mails

    def expect(self, *titles, meanwhile=lambda: None):
        """Wait until both ways have delivered the *titles*. *meanwhile* is called every 15 s."""
        for _ in range(14):
            meanwhile()
            time.sleep(15)
            if all(set(titles) <= set(received) for received in self.titles()):
                return
        pytest.fail(f"expected {titles}, but got {self.titles()}")

    def why(self, name):
        command = [*default_agent_command(), "why", "--history", f"http://127.0.0.1:{self.port}", name]
        environment = os.environ | {"NOMAD_ADDR": self.nomad.url, "NOMAD_TOKEN": ROOT}
        done = subprocess.run(
            command, cwd=self.folder.parent, env=environment, capture_output=True, text=True, check=False
        )
        return done.stdout + done.stderr


def _sees_jobs(port):
    try:
        return "outrider_namespace_seen_seconds" in requests.get(f"http://127.0.0.1:{port}/metrics", timeout=10).text
    except requests.ConnectionError:
        return False


def test_both_keys_fire_and_end_on_both_ways_of_delivery(tmp_path):
    warnings = [
        "WARNING: backup is overdue",
        "WARNING: export for customer 1044 failed",
        "WARNING: invoice for customer 1044 is overdue",
        "WARNING: export for 2 values of customer failed",
    ]
    ends = [
        "RESOLVED: backup succeeded again",
        "RESOLVED: export succeeded again",
        "RESOLVED: invoice for customer 1044 succeeded again",
    ]
    with ExitStack() as stack:
        scene = Scene(stack, tmp_path)
        scene.submit_parameterized("export", EACH)
        scene.submit_parameterized("invoice", EACH | LIMIT)
        scene.submit("backup", LIMIT)
        scene.submit("purged", LIMIT)
        scene.dispatch("export", "1044", code=3)
        scene.dispatch("invoice", "1044")

        def others_succeed():
            scene.dispatch("export", "1043")
            scene.dispatch("invoice", "1043")

        def all_succeed():
            others_succeed()
            scene.dispatch("invoice", "1044")
            scene.submit("backup", LIMIT | {"at": str(time.time())})

        time.sleep(15)
        purge = f"{scene.nomad.url}/v1/job/purged?purge=true"
        assert requests.delete(purge, headers={"X-Nomad-Token": ROOT}, timeout=30).ok
        scene.expect(warnings[1], meanwhile=others_succeed)
        scene.nomad.put("/v1/system/gc", {})
        scene.restart()
        scene.expect(*warnings[:3], meanwhile=others_succeed)
        explanations = [scene.why(name) for name in ("backup", "invoice", "export")]
        scene.dispatch("export", "1045", code=4)
        scene.expect(*warnings, meanwhile=others_succeed)

        scene.dispatch("export", "1044")
        scene.dispatch("export", "1045")
        scene.expect(*ends, meanwhile=all_succeed)

        notified, mailed = scene.titles()
        assert sorted(warnings + ends) == sorted(notified)
        # Alertmanager also ends the group of the first warning about export.
        assert sorted(warnings + ends) == sorted(title for title in mailed if not title.startswith("REPLACED: export"))
        assert "backup is overdue" in explanations[0]
        assert "invoice for customer 1044 is overdue" in explanations[1]
        assert "export for customer 1044 failed" in explanations[2]
