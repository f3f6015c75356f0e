"""The fall-backs and their inhibitions, on a real Prometheus and Alertmanager."""

import json
import time
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from alert_rules.notifications.fragment import fragment
from alert_rules.rule_set import NOMAD_FILE, rule_files
from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder import effect
from compose.install.builder.merged import PROMETHEUS, Merged
from compose.settings.file import parse_settings
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.waiting import wait_until
from tests.tools import find

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find("prometheus"), reason="`make tools` brings Prometheus")]

SETTINGS = "cluster: c\nserve: {}\nservers: [{name: s, address: '127.0.0.1:1'}]\nscrape_interval: 1s\nevaluation_interval: 1s\n"


def served(name, **labels):
    return {"alertname": f"Nomad{name}", **labels}


def fallback(name, **labels):
    return served(name, decided_by="prometheus", **labels)


def inhibitors(labels):
    """Return the inhibitor that a running `serve` sends with its alert."""
    own = {"alertname": "OutriderInhibitor", "inhibits_as": labels["alertname"], "severity": "none"}
    return [] if "decided_by" in labels else [labels | own]


INHIBITING = (
    (served("QuorumLost", incident="2"), fallback("QuorumLost")),
    (served("QuorumLost"), fallback("NoLeader")),
    (served("NoLeader"), fallback("QuorumLost")),
    (served("ZoneDown", datacenter="a"), fallback("ManyClientsDown")),
    (served("ManyClientsDown"), fallback("ZoneDown", datacenter="a")),
    (served("ManyClientsDown"), fallback("ClientDown", instance="a")),
    (served("ClientDown", instance="a"), fallback("ClientDown", instance="a", datacenter="b")),
    (served("DrainStuck", client="a"), fallback("DrainStuck")),
    (fallback("QuorumLost"), fallback("NoLeader")),
    (fallback("QuorumLost"), fallback("ZoneDown", datacenter="a")),
    (fallback("ZoneDown", datacenter="a"), fallback("ManyClientsDown")),
)
INDEPENDENT = (
    (fallback("QuorumLost"), served("ZoneDown", datacenter="a")),
    (fallback("NoLeader"), fallback("ManyClientsDown")),
    (served("ZoneDown", datacenter="a"), fallback("ZoneDown", datacenter="b")),
    (served("ClientDown", instance="a"), fallback("ClientDown", instance="b")),
)


@pytest.fixture
def address(tmp_path):
    """The address of an Alertmanager with the inhibitions of a merge."""
    rules = fragment(parse_settings(SETTINGS).rules, {})["inhibit_rules"]
    file = tmp_path / "alertmanager.yml"
    file.write_text(json.dumps({"route": {"receiver": "a"}, "receivers": [{"name": "a"}], "inhibit_rules": rules}))
    with run_alertmanager(find("alertmanager")[-1].path, file, tmp_path / "a") as server:
        yield f"127.0.0.1:{server.port}"


def test_only_an_alert_about_the_same_outage_inhibits_a_fallback(address):
    """Each pair of alerts has a region of its own."""
    api, now = Alertmanagers([address]), datetime.now(UTC)

    def inhibited():
        found = (alert["labels"] for alert in api.alerts() if alert["status"]["inhibitedBy"])
        return sorted((int(labels["region"]), labels.get("decided_by", "")) for labels in found)

    for number, pair in reversed(list(enumerate((*INHIBITING, *INDEPENDENT)))):
        for labels in (*inhibitors(pair[0]), *pair):
            api.send_alert(labels | {"cluster": "c", "region": str(number)}, {}, now, now + timedelta(minutes=5))
    wait_until(lambda: len(inhibited()) >= len(INHIBITING), 30, "the fall-backs are inhibited")

    assert [(number, "prometheus") for number in range(len(INHIBITING))] == inhibited()


def rules_of_the_relay():
    """Return rules that fire two pages as those of the relay do: with the labels of `serve`, and without `decided_by`."""
    labels = {"cluster": "c", "region": "global", "severity": "critical"}
    rules = [{"alert": name, "expr": "vector(1)", "labels": labels} for name in ("NomadQuorumLost", "NomadJobDown")]
    return yaml.safe_dump({"groups": [{"name": "outrider-quorum", "interval": "1s", "rules": rules}]})


def test_an_upgrade_of_the_rules_neither_resolves_nor_silences_a_relayed_page(address, tmp_path):
    """`serve` continues these alerts under the same labels."""
    api, file = Alertmanagers([address]), tmp_path / "prometheus.yml"
    config = (
        f"rule_files: [rules.yml]\nalerting: {{alertmanagers: [{{static_configs: [{{targets: ['{address}']}}]}}]}}\n"
    )
    file.write_text(config)
    (tmp_path / "rules.yml").write_text(rules_of_the_relay())
    beside = {"rules.yml": yaml.safe_dump(rule_files(parse_settings(SETTINGS).rules)[NOMAD_FILE])}

    def pages():
        return [alert["status"]["state"] for alert in api.alerts() if alert["labels"]["severity"] == "critical"]

    flags = ["--rules.alert.resend-delay=10s"]
    with run_prometheus(find("prometheus")[-1].path, file, tmp_path / "p", flags=flags) as prometheus:
        settings = parse_settings(f"{SETTINGS}prometheus: 127.0.0.1:{prometheus.port}\nalertmanager: {address}\n")
        wait_until(lambda: len(pages()) == 2, 60, "the pages arrive")
        merged = Merged(program=PROMETHEUS, theirs=file, text=config, beside=beside, sign="rules.yml")
        list(effect.load(settings, merged, print, verifies=False))
        query = f"/api/v1/query?query=timestamp(outrider:servers_up)>{time.time() + 2:.0f}"
        wait_until(lambda: "global" in str(prometheus.get(query)), 30, "the new rules are evaluated")

        assert ["active", "active"] == pages()
