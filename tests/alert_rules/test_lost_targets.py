"""Alerts about clients while Prometheus has lost the targets of the discovery."""

import re

import pytest

from alert_rules.rule_set import NOMAD_FILE, rule_files
from compose.settings.file import parse_settings
from tests.alert_rules.asking import Question, ask, rules_in
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
pytestmark = [pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)]

NEEDED = (
    r"targets_lost|client_target_down|zone_clients|clients_targeted|clients_down|Nomad(ManyClients|Client|Zone)Down"
)
LOST = "1x2 0x16 stale _x19 1x20"
"""Down from 15 s, no target from 100 s, and up from 200 s."""
REGIONS = {
    # The clients that are down, how many agents the discovery listed before it died, and the alert.
    "one": (1, 7, "NomadClientDown"),
    "many": (3, 7, "NomadManyClientsDown"),
    "removed": (3, 4, "NomadManyClientsDown"),
}


def test_lost_targets_resolve_nothing_and_removed_clients_do():
    """The alerts stay open until the targets are back. Clients that the discovery took off its list end theirs."""
    regions = ", ".join(f"{{name: {name}, servers: [{{name: s1, address: 's:1'}}]}}" for name in REGIONS)
    rules = parse_settings(f"cluster: c\ndiscovery: http\nserve: {{}}\nregions: [{regions}]").rules
    series = {}
    for region, (down, listed, _) in REGIONS.items():
        where = f'cluster="c",region="{region}"'
        series[f'up{{{where},role="server",instance="s1"}}'] = "1x60"
        series[f'outrider_discovery_targets{{{where},instance="serve"}}'] = f"7x16 {listed} stale"
        series |= {f'up{{{where},role="client",instance="c{n}"}}': LOST if n < down else "1x60" for n in range(6)}
    file = rule_files(rules)[NOMAD_FILE]
    needed = [rule for rule in rules_in(file) if re.search(NEEDED, rule.get("record") or rule["alert"])]
    firing = 'ALERTS{alertname=~"NomadClientDown|NomadManyClientsDown", alertstate="firing"}'

    answers = ask(
        PROMTOOLS[0],
        [{"groups": [{"name": "all", "rules": needed}]}],
        series,
        5,
        [Question(firing, at) for at in (90, 180, 260)],
    )

    down, lost, back = ({(each.labels["region"], each.labels["alertname"]) for each in found} for found in answers)
    assert {(region, alert) for region, (_, _, alert) in REGIONS.items()} <= down
    assert {each for each in down if each[0] != "removed"} == lost
    assert set() == back
