"""A new incident is notified although Alertmanager never heard the end of the one before: real programs, short times."""

import json
import threading
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from alert_rules.queries.series import OPEN
from compose.install.builder import generate
from compose.settings.file import parse_settings
from tests.alert_rules.asking import rules_in
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import get
from tests.integration.notification_fakes import fakes
from tests.tools import find_or_explain

ALERTMANAGERS, NO_ALERTMANAGER = find_or_explain("alertmanager")
PROMETHEUSES, NO_PROMETHEUS = find_or_explain("prometheus")
pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

PATIENCE = 180
"""Seconds for what takes five on an idle machine."""
GROUP_INTERVAL = 5
RESEND = 20
"""Seconds until Prometheus says again that an alert fires, or has ended."""
SETTINGS = """\
cluster: demo
scrape_interval: 1s
evaluation_interval: 1s
group_wait: 1s
group_interval: {group_interval}s
alertmanager: "127.0.0.1:{port}"
servers: [{{name: server-1, address: "127.0.0.1:4646"}}]
receivers: [{{name: hook, mute: [always], webhook: {{url: "{url}"}}}}]
mute_times: {{always: [{{months: ["1:12"]}}]}}
"""

CAUSE = ("NomadQuorumLost", "inhibited", "")
INHIBITED = ("NomadQuorumAtRisk", "inhibited", "")
SILENCED = ("NomadServerDown", "silenced", "server-1")
BESIDE = ("NomadServerDown", "silenced", "server-2")
MUTED = ("NomadClientDown", "muted", "client-1")
AGAIN = (INHIBITED, SILENCED, MUTED)
"""Alerts by name, region and instance. The one beside the silenced one lasts, so that their group stays open."""


def configure(folder, url, port, *, is_muted=False):
    """Write the shipped configuration, in which warnings are always muted or never."""
    generate.build(parse_settings(SETTINGS.format(group_interval=GROUP_INTERVAL, port=port, url=url)), folder)
    if not is_muted:
        path = folder / "alertmanager.yml"
        config = yaml.safe_load(path.read_text())
        for route in config["route"]["routes"]:
            route.pop("mute_time_intervals", None)
        path.write_text(yaml.safe_dump(config))


class Faults(BaseHTTPRequestHandler):
    """Exports the records of `outrider serve`, with the incident of each fault."""

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        now = time.time()
        lines = [
            f'outrider_alert{{alert="{alert}",cluster="demo",region="{region}",agent="{instance}",incident="{incident}"}} {now}\n'
            for (alert, region, instance), incident in self.server.faults.copy().items()
        ]
        lines += [
            f'outrider_alert_judged_seconds{{alert="{alert}",cluster="demo",region="{region}"}} {now}\n'
            for alert, region, _ in (CAUSE, *AGAIN)
        ]
        self.wfile.write("".join(lines).encode())

    def log_message(self, *_):
        """Say nothing."""


class World:
    """Prometheus with the shipped labels of alerts, every Alertmanager there is, and what each of these sends."""

    def __init__(self, stack, prometheus, folder):
        self.found = stack.enter_context(fakes())
        self.target = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Faults))
        self.target.faults = {}
        threading.Thread(target=self.target.serve_forever, daemon=True).start()
        stack.callback(self.target.shutdown)
        self.program, self.folder = prometheus, folder
        self.port, *self.alertmanagers = free_ports(1 + len(ALERTMANAGERS))
        for program, port in zip(ALERTMANAGERS, self.alertmanagers, strict=True):
            configure(self.home(port), self.found.url(f"/{port}"), port)
            stack.enter_context(
                run_alertmanager(program.path, self.home(port) / "alertmanager.yml", self.home(port) / "data", port)
            )
        self.write_prometheus()

    def home(self, port):
        return self.folder / str(port)

    def mute(self, *, is_muted):
        for port in self.alertmanagers:
            configure(self.home(port), self.found.url(f"/{port}"), port, is_muted=is_muted)
            urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}/-/reload", b"")).close()

    def write_prometheus(self):
        """Write the shipped rules of these alerts, so that they end at once."""
        rules = yaml.safe_load((self.home(self.alertmanagers[0]) / "rules" / "nomad.yml").read_text())
        names = {name for name, _, _ in (CAUSE, *AGAIN)} | {each.name for each in OPEN.values()}
        for group in rules["groups"]:
            group["rules"] = [each for each in group["rules"] if each.get("record", each.get("alert")) in names]
        for rule in rules_in(rules):
            rule.pop("keep_firing_for", None)
        (self.folder / "rules.yml").write_text(yaml.safe_dump(rules))
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "alerting": {
                "alertmanagers": [{"static_configs": [{"targets": [f"127.0.0.1:{p}" for p in self.alertmanagers]}]}]
            },
            "scrape_configs": [
                {
                    "job_name": "faults",
                    "honor_labels": True,
                    "static_configs": [{"targets": [f"127.0.0.1:{self.target.server_address[1]}"]}],
                }
            ],
        }
        (self.folder / "prometheus.yml").write_text(yaml.safe_dump(config))

    def prometheus(self):
        """Run Prometheus on the data it had before."""
        flags = [f"--rules.alert.resend-delay={RESEND}s"]
        return run_prometheus(
            self.program.path, self.folder / "prometheus.yml", self.folder / "db", self.port, flags=flags
        )

    def query(self, expr):
        """Return the value by alert, region and instance; nothing while Prometheus does not answer."""
        asked = f"http://127.0.0.1:{self.port}/api/v1/query?{urllib.parse.urlencode({'query': expr})}"
        try:
            with urllib.request.urlopen(asked, timeout=10) as answer:
                found = json.load(answer)["data"]["result"]
        except OSError:
            return {}
        return {key_of(each["metric"]): float(each["value"][1]) for each in found}

    def silence(self, alert):
        """Silence *alert* by its labels as Alertmanager's page does; return what ends it."""
        now = datetime.now(UTC)
        matchers = dict(zip(("alertname", "region", "instance"), alert, strict=True))
        silence = {
            "matchers": [{"name": n, "value": v, "isRegex": False, "isEqual": True} for n, v in matchers.items()],
            "startsAt": now.isoformat(),
            "endsAt": (now + timedelta(hours=1)).isoformat(),
            "createdBy": "test",
            "comment": "maintenance",
        }
        made = []
        for port in self.alertmanagers:
            address = f"http://127.0.0.1:{port}/api/v2/silence"
            request = urllib.request.Request(f"{address}s", json.dumps(silence).encode())
            request.add_header("Content-Type", "application/json")
            with urllib.request.urlopen(request) as answer:
                made.append(f"{address}/{json.load(answer)['silenceID']}")
        return lambda: [urllib.request.urlopen(urllib.request.Request(u, method="DELETE")).close() for u in made]

    def states(self, port):
        """Return whether each alert that fires is active or suppressed; what is muted by the time counts as active."""
        return {key_of(each["labels"]): each["status"]["state"] for each in get(port, "alerts")}

    def heard(self, port):
        """Return each alert with its incident and status, in the order in which this Alertmanager notified them."""
        return [
            (key_of(alert["labels"]), alert["labels"].get("incident", "first"), alert["status"])
            for delivery in self.found.to(f"/{port}")
            for alert in delivery.body["alerts"]
        ]

    def wait_heard(self, incident, *alerts):
        """Wait until every Alertmanager has notified this incident of all *alerts*."""
        expected = {(alert, incident, "firing") for alert in alerts}
        for port in self.alertmanagers:
            wait_until(lambda port=port: expected <= set(self.heard(port)), PATIENCE, f"{port} sends {expected}")


def key_of(labels):
    return labels.get("alertname", ""), labels.get("region", ""), labels.get("instance", "")


@pytest.mark.skipif(not ALERTMANAGERS, reason=NO_ALERTMANAGER)
@pytest.mark.parametrize(
    "prometheus", PROMETHEUSES[-1:] or [pytest.param(None, marks=pytest.mark.skip(reason=NO_PROMETHEUS))], ids=str
)
def test_a_new_incident_notifies_after_an_end_that_nobody_heard(prometheus, tmp_path):
    """
    An alert ends while inhibited, silenced or muted, and fires again: every Alertmanager notifies it, once.

    A restart of Prometheus repeats nothing. A late end of the first incident has its own number and group.
    """
    with ExitStack() as stack:
        world = World(stack, prometheus, tmp_path)
        faults = world.target.faults
        with world.prometheus():
            faults |= dict.fromkeys((*AGAIN, BESIDE), "")
            world.wait_heard("first", *AGAIN, BESIDE)

            held_back = {(INHIBITED, "suppressed"), (SILENCED, "suppressed")}
            faults[CAUSE] = ""
            end_silence = world.silence(SILENCED)
            world.mute(is_muted=True)
            for port in world.alertmanagers:
                wait_until(lambda port=port: held_back <= world.states(port).items(), PATIENCE, "held back")
            for alert in AGAIN:
                del faults[alert]
            wait_until(lambda: {CAUSE, BESIDE} == set(world.query("ALERTS")), PATIENCE, "the incidents are over")
            threading.Event().wait(GROUP_INTERVAL)

            del faults[CAUSE]
            end_silence()
            world.mute(is_muted=False)
            for port in world.alertmanagers:
                wait_until(lambda port=port: CAUSE not in world.states(port), PATIENCE, "nothing is inhibited")
            faults |= dict.fromkeys(AGAIN, "2")
            world.wait_heard("2", *AGAIN)
            threading.Event().wait(RESEND + GROUP_INTERVAL)
        stopped = time.time()
        with world.prometheus():
            firing = f'timestamp(ALERTS{{alertstate="firing", incident="2"}}) > {stopped}'
            wait_until(lambda: set(AGAIN) <= set(world.query(firing)), PATIENCE, "they fire after the restart")
            threading.Event().wait(2 * GROUP_INTERVAL)

        for port in world.alertmanagers:
            heard = world.heard(port)
            for alert in AGAIN:
                second = heard.index((alert, "2", "firing"))
                assert [(alert, "2", "firing")] == [
                    each for each in heard[second:] if each[0] == alert and each[1:] != ("first", "resolved")
                ]
            assert {(BESIDE, "first", "firing")} == {each for each in heard if each[0] == BESIDE}
