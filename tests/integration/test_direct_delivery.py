"""`serve` sends to a real Alertmanager. No reader runs, so each test tells the alert store which jobs are down."""

import re
import threading
import time
from contextlib import ExitStack

import pytest
import requests
from click.testing import CliRunner

from compose.cli import outrider
from compose.install.builder import generate
from compose.serve.alertmanager import holdings, region, sender
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.results import Clear, Finding
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from tests.compose.delivery.jobs import Groups, MadeUpWorkload
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import get
from tests.integration.notification_fakes import fakes
from tests.tools import find_or_explain

ALERTMANAGERS, ABSENT = find_or_explain("alertmanager")
pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]
SETTINGS = """\
cluster: demo
group_wait: 1s
group_interval: 2s
alertmanager: 127.0.0.1:{alertmanager}
serve: {{address: "127.0.0.1:{serve}", history: {{enabled: false}}}}
servers: [{{name: s1, address: "127.0.0.1:1"}}]
receivers:
  - {{name: chat, slack: {{api_url_file: {folder}/url}}}}
  - {{name: shop, teams: [shop], webhook: {{url: "{fakes}/shop"}}}}
  - {{name: typo, teams: [typo], webhook: {{url: "{fakes}/mistyped"}}}}
"""
B_AND_C = "(ns/b and ns/c|ns/c and ns/b)"
"""A template cannot sort, and the label of b's team can change the order of the alerts."""


class Chain:
    def __init__(self, stack, program, folder):
        self.program, self.folder, self.file = program, folder, folder / "outrider.yaml"
        self.found = stack.enter_context(fakes())
        self.port, serve = free_ports(2)
        self.url = f"http://127.0.0.1:{serve}"
        self.cause = Cause(CauseKind.CLIENTS, "c1", time.time())
        (folder / "url").write_text(self.found.url("/slack"))
        self.file.write_text(
            SETTINGS.format(alertmanager=self.port, serve=serve, folder=folder, fakes=self.found.url(""))
        )
        generate.build(self.plan().settings, folder / "out")
        self.server = stack.enter_context(ServePort(("127.0.0.1", serve)))
        self.groups = Groups()
        self.start("state")
        threading.Thread(target=self.server.serve_forever, args=(0.1,), daemon=True).start()
        stack.callback(self.server.shutdown)
        stack.callback(self.stop)

    def plan(self):
        return read_plan(Options(file=self.file, api=ApiSettings()))

    def start(self, state):
        self.server.service = WatchedRegions(self.plan(), self.folder / state, SystemClock())
        region_state = self.server.service.regions["demo", "global"].exporter.region_state
        self.workload, self.jobs = MadeUpWorkload(region_state), None
        self.alert_store = region_state.alert_store

    def stop(self):
        self.server.service.stop()

    def alertmanager(self):
        return run_alertmanager(
            self.program.path, self.folder / "out/alertmanager.yml", self.folder / "data", self.port
        )

    def down(self, jobs):
        """Job b belongs to a team."""
        self.jobs = jobs
        found = [
            Finding(("ns", job, "g"), "Lost.", owner=("shop" if job == "b" else "", "", ""), cause=self.cause)
            for job in jobs
        ]
        self.groups.follow(found, time.time())
        self.workload.see(self.groups.by_job, time.time())
        self.alert_store.evaluate({JOB_DOWN: [*map(Clear, self.alert_store.open(JOB_DOWN)), *found]}, time.time())

    def message(self, number):
        """Go on evaluating meanwhile, because an old evaluation ends nothing."""
        wait_until(
            lambda: self.down(self.jobs) or len(self.found.to("/slack")) >= number, 60, f"message {number} arrives"
        )
        [card] = self.found.to("/slack")[number - 1].body["attachments"]
        return f"{card['title']}\n{card['text']}"

    def read(self, path):
        return requests.get(self.url + path, timeout=10).text

    def test(self, *arguments):
        return CliRunner().invoke(outrider, ["alert", "test", "-f", str(self.file), *arguments])


@pytest.fixture(params=ALERTMANAGERS or [pytest.param(None, marks=pytest.mark.skip(reason=ABSENT))], ids=str)
def chain(request, tmp_path, monkeypatch):
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    monkeypatch.setattr(holdings, "NOTIFIED_SECONDS", 3.0)
    monkeypatch.setattr(sender, "STATUS_SECONDS", 0.25)  # An alert is confirmed before the first update is due.
    monkeypatch.setattr(region, "CUT_OFF_SECONDS", 1.0)
    with ExitStack() as stack:
        yield Chain(stack, request.param, tmp_path)


def test_an_incident_survives_a_restart_of_alertmanager_and_the_loss_of_the_state(chain):
    with chain.alertmanager():
        chain.down("ab")
        assert chain.message(1).startswith("CRITICAL: ns/a and ns/b are down\n")
        time.sleep(4)  # The end of a younger alert would wait for the next update.
        chain.down("bc")
        assert re.match(f"CRITICAL: {B_AND_C} are down\n", chain.message(2))
        assert "*New:* ns/c (group g)\n*Over:* ns/a\n" in chain.message(2)
        time.sleep(1)  # Alertmanager logs a notification after the receiver's answer.
    with chain.alertmanager():
        wait_until(lambda: len(get(chain.port, "alerts")) == 2, 60, "the alerts are back")
        time.sleep(3)  # The repeated end leaves its group.
        chain.stop()
        chain.start("new state")
        wait_until(lambda: len(chain.alert_store.open(JOB_DOWN)) == 2, 60, "the records are taken over")
        wait_until(lambda: chain.down("") or not chain.alert_store.open(JOB_DOWN), 60, "the records end")

        assert re.match(f"RESOLVED: {B_AND_C} work again", chain.message(3))
        wait_until(lambda: len(chain.found.to("/shop")) > 1, 60, "the team is notified")
        assert [["firing"], ["resolved"]] == [
            [alert["status"] for alert in each.body["alerts"]] for each in chain.found.to("/shop")
        ]


def test_a_serve_that_cannot_deliver_counts_as_blind(chain):
    chain.down("a")
    wait_until(lambda: "alerts are not sent" in chain.read("/healthz"), 60, "serve notices")

    assert "outrider_alert_judged_seconds" not in chain.read("/metrics")
    assert 'outrider_alert_firing{alertname="NomadJobDown",severity="critical"' in chain.read("/metrics")
    assert "cannot send alerts" in chain.test().output
    with chain.alertmanager():
        assert "ns/a" in chain.message(1)
        chain.down("a")
        assert "outrider_alert_judged_seconds" in chain.read("/metrics")


def test_alert_test_goes_through_serve_and_fails_if_a_receiver_refuses(chain):
    with chain.alertmanager():
        good, refused = chain.test(), chain.test("--label", "team=typo")

    assert (0, 1) == (good.exit_code, refused.exit_code), good.output + refused.output
    assert "`outrider serve` sent OutriderTest" in good.output
    assert "of the kind webhook refused" in refused.output


@pytest.mark.parametrize(
    ("setting", "status"), [("url: 'https://example.com'", 403), ("password_file: FOLDER/url", 401)]
)
def test_a_stranger_cannot_send_a_test_alert(chain, setting, status):
    chain.file.write_text(
        chain.file.read_text().replace("history:", f"{setting}, history:".replace("FOLDER", str(chain.folder)))
    )
    chain.server.service.follow(chain.plan())

    assert (
        status
        == requests.post(
            f"{chain.url}/test-alert", json={"cluster": "demo", "severity": "critical"}, timeout=10
        ).status_code
    )
