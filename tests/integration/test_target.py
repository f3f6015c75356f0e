"""`outrider_target` on a real Nomad with ACLs, with `--notify` and with Alertmanager."""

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
from telemetry.shared.months import CalendarMonth
from tests.drill.jobs import NOT_DEPLOYED, job, with_group, with_job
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

BUDGET_SECONDS = 24
CRASH = "while ! rm FILE 2>/dev/null; do sleep 1; done; exit 7"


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
        self._options = {
            other_port: ["-f", "o.yaml", "--state-dir=with-alertmanager"],
            self.port: [f"--listen=127.0.0.1:{self.port}", "--state-dir=with-notify", *serve_options(phone_port)],
        }
        self._serves = []
        self.restart()

    def restart(self):
        for process in self._serves:
            process.terminate()
            process.wait(30)
        serve = [*default_agent_command(), "serve"]
        self._serves = [self.nomad.start([*serve, *options], NOMAD_TOKEN=ROOT) for options in self._options.values()]
        is_seen = "outrider_namespace_seen_seconds"
        wait_until(lambda: all(is_seen in metrics(port) for port in self._options), 90, "both processes see the jobs")

    def submit(self, name, target, delay_seconds, **meta):
        """After a crash, the task starts again in *delay_seconds*, plus up to a quarter of that."""
        script = CRASH.replace("FILE", str(self.folder / f"broken-{name}"))
        restarts = {"Attempts": 20, "Interval": 3_600 * 10**9, "Delay": delay_seconds * 10**9, "Mode": "delay"}
        body = with_group(job(name, command=("/bin/sh", "-c", script)), RestartPolicy=restarts)
        meta |= {"outrider_target": target} if target else {}
        self.nomad.put("/v1/jobs", with_job(body, Datacenters=["*"], Update=NOT_DEPLOYED, Meta=meta))

    def mails(self):
        return [mail for mail in list(self.found.messages) if "Prometheus" not in mail["Subject"]]

    def titles(self):
        """Return those of `--notify`, and those of Alertmanager."""
        mails = [" ".join(mail["Subject"].split()) for mail in self.mails()]
        return [message.title for message in self.phone.messages], mails

    def expect(self, *titles):
        wait_until(lambda: all(set(titles) <= set(received) for received in self.titles()), 200, f"{titles} arrive")

    def report(self, *words):
        command = [*default_agent_command(), "report", "--history", f"http://127.0.0.1:{self.port}", *words]
        environment = os.environ | {"NOMAD_ADDR": self.nomad.url, "NOMAD_TOKEN": ROOT}
        done = subprocess.run(command, cwd=self.folder.parent, env=environment, capture_output=True, check=True)
        return done.stdout.decode()


def metrics(port):
    try:
        return requests.get(f"http://127.0.0.1:{port}/metrics", timeout=10).text
    except requests.ConnectionError:
        return ""


def test_the_target_warns_once_at_half_and_once_at_all_on_both_ways_of_delivery(tmp_path):
    month = CalendarMonth.of(time.time())
    if month.end - time.time() < 86_400:
        pytest.skip("the budget of a month's last day is too coarse")
    target = f"{100 * (1 - BUDGET_SECONDS / (month.end - time.time())):.6f}"
    half, whole = (f"WARNING: api has spent {share} of its error budget" for share in ("half", "all"))
    page = ["CRITICAL: db is down", "RESOLVED: db works again"]
    closed = "EXPIRED: the warning about the error budget of api"
    with ExitStack() as stack:
        scene = Scene(stack, tmp_path)
        scene.submit("api", target, 14)
        scene.submit("db", target, 45)
        scene.submit("rolled", target, 14)
        time.sleep(40)

        scene.nomad.fail("api")
        scene.nomad.fail("db")
        scene.submit("rolled", target, 14, release="2")
        scene.expect(half, *page)
        scene.restart()
        scene.nomad.fail("api")
        scene.expect(whole)
        text = scene.report("--month", str(month))
        budgets = json.loads(scene.report("--month", str(month), "--format", "json"))["budgets"]
        series = metrics(scene.port)
        scene.submit("api", "", 14)
        wait_until(lambda: scene.titles()[1].count(closed) == 2, 90, "Alertmanager closes the second warning")

        print(text, *(f"{message.title}\n{message.text}\n" for message in scene.phone.messages), sep="\n")
        phone, mails = scene.titles()
        assert sorted([half, whole, *page]) == sorted(phone)
        assert sorted([half, whole, *page, closed, closed]) == sorted(mails)
        [phone_end] = (message.text for message in scene.phone.messages if message.title == page[1])
        [mail_end] = (mail.as_string() for mail in scene.mails() if mail["Subject"] == page[1])
        assert "db has spent all of its error budget" in phone_end
        assert "db has spent all of its error budget" in mail_end.replace("=\n", "")
        assert {"api", "db"} == {budget["job"] for budget in budgets if budget["verdict"] == "missed"}
        assert [0] == [budget["down_seconds"] for budget in budgets if budget["job"] == "rolled"]
        assert 'outrider_job_error_budget_left_seconds{namespace="default",job="api"} -' in series
