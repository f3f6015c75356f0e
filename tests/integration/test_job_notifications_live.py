"""What a real Alertmanager sends about jobs to the operators and to a team, seen by stand-ins on loopback."""

import time
from datetime import UTC, datetime, timedelta

import pytest

from compose.install.builder import generate
from compose.settings.file import parse_settings
from compose.tools import has_start_delay
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import post
from tests.integration.notification_fakes import fakes
from tests.tools import find_or_explain

ALERTMANAGERS, ABSENT = find_or_explain("alertmanager")
pytestmark = [pytest.mark.slow, pytest.mark.timeout(120)]

ODD = "a #1 {{ b"
"""A comment in YAML, and half a template."""
SHARED = {"together": "yes", "about": "11 jobs", "incident": "1f"}
SETTINGS = """\
cluster: demo
group_wait: 1s
group_interval: 1s
servers: [{{name: server-1, address: "127.0.0.1:4646"}}]
receivers:
  - {{name: ops, pagerduty: {{routing_key_file: "{key}", url: "{http}/pagerduty/ops"}}}}
  - {{name: shop, teams: [shop], pagerduty: {{routing_key_file: "{key}", url: "{http}/pagerduty/shop"}}}}
"""


def down(job, group="web", *, ended=False, **labels):
    """Return NomadJobDown for one group, as Prometheus posts it."""
    now = datetime.now(UTC)
    place = {"cluster": "demo", "region": "global", "namespace": "prod", "exported_job": job, "task_group": group}
    return {
        "labels": {"alertname": "NomadJobDown", "severity": "critical", **place, **labels},
        "annotations": {"summary": f"Group {group} of {job} is down.", "description": "It failed: {{ env."},
        # An alert older than group_wait is sent at once, without the others of its request.
        "startsAt": (now if ended else now + timedelta(minutes=2)).isoformat(),
        "endsAt": (now if ended else now + timedelta(minutes=10)).isoformat(),
    }


@pytest.mark.parametrize(
    "program", ALERTMANAGERS or [pytest.param(None, marks=pytest.mark.skip(reason=ABSENT))], ids=str
)
def test_each_job_is_one_incident_and_jobs_that_fail_together_are_one_list(program, tmp_path):
    """A team gets its own jobs of the list one by one. Nothing is resolved before all of it is back."""
    (tmp_path / "key").write_text("key")
    [port] = free_ports(1)
    listed = [down(f"j{number}", **SHARED, **({"team": "shop"} if number < 2 else {})) for number in range(11)]

    with fakes() as found:
        generate.build(parse_settings(SETTINGS.format(key=tmp_path / "key", http=found.url(""))), tmp_path / "out")

        def after(*alerts, ops, shop=()):
            found.requests.clear()
            post(port, *alerts)
            wait_until(lambda: len(found.requests) >= len(ops) + len(shop), 30, "the notifications arrive")
            for name, expected in (("ops", ops), ("shop", shop)):
                titles = [
                    each.body["payload"]["summary"].partition(" in demo")[0].partition(" (demo")[0]
                    for each in found.to(f"/pagerduty/{name}")
                ]
                assert sorted(expected) == sorted(title.replace(" NomadJobDown", "") for title in titles)
            return "".join(
                each.body["payload"]["custom_details"]["firing"] or "" for each in found.to("/pagerduty/ops")
            )

        with run_alertmanager(str(program.path), tmp_path / "out/alertmanager.yml", tmp_path / "data", port):
            text = after(
                down(ODD),
                down(ODD, "db"),
                down("blog"),
                ops=[f"CRITICAL: prod/{ODD} (2 groups)", "CRITICAL: prod/blog"],
            )
            assert f"Group db of {ODD} is down. It failed: {{{{ env." in text

            text = after(down(ODD, "db", ended=True), ops=[f"CRITICAL: prod/{ODD}"])
            assert "\nOver: group db. A later outage has its own notification.\n" in text

            text = after(
                down(ODD, ended=True),
                *listed,
                ops=[f"RESOLVED: prod/{ODD} (group web)", "CRITICAL: 11 jobs"],
                shop=["CRITICAL: prod/j0", "CRITICAL: prod/j1"],
            )
            assert 11 == text.count("prod/j")

            ends = [down("", ended=True) | {"labels": each["labels"]} for each in listed]
            after(*ends, ops=["RESOLVED: 11 jobs"], shop=[f"RESOLVED: prod/j{each} (group web)" for each in "01"])


@pytest.mark.parametrize(("delay", "first"), [("0s", "RESOLVED"), ("3s", "CRITICAL")])
def test_only_the_start_delay_keeps_a_restarted_alertmanager_from_resolving_a_list(delay, first, tmp_path):
    """Prometheus repeats the end of one job before it repeats those that are down."""
    program = next((each.path for each in ALERTMANAGERS if has_start_delay(each.path)), None)
    if program is None:
        pytest.skip("needs Alertmanager 0.30")
    (tmp_path / "key").write_text("key")
    [port] = free_ports(1)
    old = {"startsAt": (datetime.now(UTC) - timedelta(minutes=5)).isoformat()}
    place = (str(program), tmp_path / "out/alertmanager.yml", tmp_path / "data", port)

    with fakes() as found:
        generate.build(parse_settings(SETTINGS.format(key=tmp_path / "key", http=found.url(""))), tmp_path / "out")
        with run_alertmanager(*place):
            post(port, down("a", **SHARED))
            wait_until(lambda: found.requests, 30, "the page arrives")
            time.sleep(0.5)  # until Alertmanager has noted that
        found.requests.clear()
        with run_alertmanager(*place, flags=[f"--dispatch.start-delay={delay}"]):
            post(port, down("b", ended=True, **SHARED) | old)
            time.sleep(0.5)
            post(port, *(down(job, **SHARED) | old for job in "ac"))
            wait_until(lambda: found.requests, 30, "a notification arrives")

    assert found.requests[0].body["payload"]["summary"].startswith(first)
