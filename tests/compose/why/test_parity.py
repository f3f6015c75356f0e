"""Whatever `why` or `check` calls broken in a cluster has an alert, and the other way round.

The same test for jobs is in tests/telemetry/watching/test_silent_outages.py.
"""

import json
from random import Random

import pytest

from alert_rules.alerts import BY_NAME
from compose.alertmanager_api.firing import Firing
from compose.inspection.check.agents import AGENT_CHECKS
from compose.inspection.check.check import looked_at
from compose.inspection.check.facts import Expected, Facts
from compose.inspection.check.gather import ask_region
from compose.inspection.check.region import REGION_CHECKS
from compose.inspection.why.cluster import explain_cluster
from compose.inspection.why.gather import Gatherer
from telemetry.alerting import alerts
from telemetry.apis.nomad_api import ApiSettings
from telemetry.cluster import conditions
from telemetry.nomad.reader import Reader
from tests.compose.check.fakes import Answer, serving
from tests.places import PLACE
from tests.seeds import quick_first
from tests.telemetry.cluster.region import Region

OF_SERVERS = (alerts.QUORUM_LOST, alerts.NO_LEADER, alerts.AT_RISK, alerts.SERVER_DOWN, alerts.SERVER_UNHEALTHY)
OF_CLIENTS = (alerts.CLIENT_DOWN, alerts.MANY_CLIENTS_DOWN, alerts.DRIVER_UNHEALTHY)
CLIENTS = (
    *[{}] * 4,
    {"status": "down"},
    {"status": "disconnected"},
    {"SchedulingEligibility": "ineligible"},
    {"status": "down", "SchedulingEligibility": "ineligible"},
    {"Drivers": {"docker": {"Detected": True, "Healthy": False, "HealthDescription": "no daemon"}}},
)
SETTINGS = {"collection-interval", "publish-metrics", "hostname", "jobs-with-series", "clocks"}
"""These checks advise on the set-up of an agent that works."""


class Alerts(list):
    def read(self, *_):
        return self


def nomad(servers, nodes):
    """*servers* has a letter of `Region.see` for each."""
    tags = {"region": "global", "role": "nomad"}
    members = [
        {"Name": f"s{number}.global", "Addr": "", "Status": "failed" if each in "r-" else "alive", "Tags": tags}
        for number, each in enumerate(servers, 1)
    ]
    bodies = {
        "/v1/status/leader": "s1:4647" * ("L" in servers),
        "/v1/regions": ["global"],
        "/v1/agent/members": {"Members": members, "ServerRegion": "global"},
        "/v1/nodes": nodes,
        "/v1/jobs": [],
    }
    return serving({path: Answer(json.dumps(body)) for path, body in bodies.items()})


def why(url, *firing):
    answer, _ = explain_cluster(Gatherer(Reader(ApiSettings(address=url)), None, lambda: 100.0), Alerts(firing), PLACE)
    return answer


@pytest.mark.parametrize("seed", quick_first(range(40), 5))
def test_serve_alerts_exactly_if_why_and_check_find_a_fault(seed):
    random = Random(seed)
    size = random.choice((3, 5))
    gone = random.choice((0, 0, 0, 1, 2))
    has_leader = gone <= size // 2 and random.random() < 0.85
    servers = ("L" if has_leader else "n") * (size - gone) + "".join(random.choices("r-", k=gone))
    region = Region(size).listed("a b c").see("L" * size, 400)
    for name in "ab":
        region.listed(name, **random.choice(CLIENTS))
    for _ in range(300):
        region.see(servers).alert_store.evaluate(
            conditions.of_clients(region.counts, (), region.alert_store), region.now
        )

    with nomad(servers, [*region.nodes.values()]) as url:
        answer, asked = why(url), ask_region("global", url, ApiSettings())
    findings, _ = looked_at(REGION_CHECKS, Facts(agents=(), regions=(asked,), expected={"global": Expected(size, "f")}))

    assert bool(findings) == bool(region.alert_store.notified(*OF_SERVERS)), findings
    assert (not answer.is_well) == bool(region.alert_store.notified(*OF_SERVERS, *OF_CLIENTS)), answer


def test_why_reports_every_alert():
    with nomad("LLL", []) as url:
        assert why(url).is_well
        for name in BY_NAME.keys() - {"Watchdog"}:
            answer = why(url, Firing(name=name, summary="It is broken.", since=1.0))
            assert (False, name) == (answer.is_well, answer.kind)


def test_every_check_of_the_cluster_names_its_alerts():
    checks = (*AGENT_CHECKS, *REGION_CHECKS)

    assert {each.name for each in checks if not each.alerts} == SETTINGS
    assert {name for each in checks for name in each.alerts} <= BY_NAME.keys()
