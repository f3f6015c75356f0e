"""Inhibition rules of an operator's own Alertmanager that would silence our alerts are named."""

import random
import re
from contextlib import suppress
from datetime import UTC, datetime

import pytest
from click.testing import CliRunner

from compose.alertmanager_api.foreign_inhibitions import OurAlert, findings
from compose.commands.build import build_command
from telemetry.shared.go_patterns import InvalidPattern
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import get, post
from tests.tools import find_or_explain

ALERTMANAGERS, ABSENT = find_or_explain("alertmanager")
THEIRS = """\
route:
  receiver: mail
receivers:
  - name: mail
inhibit_rules:
  - source_matchers: [severity="critical"]     # one machine, one message
    target_matchers: [severity="warning"{more}]
    equal: [instance]
"""
SHRUNK = OurAlert(
    labels={"alertname": "NomadClusterShrunk", "severity": "warning"},
    surely=frozenset({"alertname", "severity", "cluster", "region"}),
)
DOWN = OurAlert(
    labels={"alertname": "NomadServerDown", "severity": "warning"},
    surely=frozenset({"alertname", "severity", "cluster", "region", "instance"}),
)


def found(rule):
    """Return the alerts that *rule* silences, and the label that they lack."""
    text = f"inhibit_rules:\n  - {rule}\n"
    return [(each.alerts, each.label) for each in findings(text, [SHRUNK, DOWN], {"cluster", "region"})]


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("{source_match: {severity: critical}, target_match: {severity: warning}, equal: [instance]}", [(("NomadClusterShrunk",), "instance")]),
        ("{source_matchers: [severity=critical], target_match_re: {severity: 'warn.*|info'}, equal: [cluster]}", [(("NomadClusterShrunk", "NomadServerDown"), "")]),
        ("{source_matchers: [severity=critical], target_matchers: ['{severity=~\"warning|info\",team=\"\"}']}", [(("NomadClusterShrunk", "NomadServerDown"), "")]),
        ("{source_matchers: [severity=critical], target_matchers: [severity=warning], equal: [namespace, alertname]}", []),
        ("{source_matchers: [severity=critical], target_matchers: [severity=info], equal: [namespace]}", []),
        ("{source_matchers: [severity=critical], target_matchers: [severity=warning, 'instance!=\"\"'], equal: [instance]}", []),
        ("{source_matchers: [severity=critical, instance=~.+], target_matchers: [severity=warning], equal: [instance]}", []),
        ("{source_matchers: [severity=critical], target_matchers: [team=db], equal: [instance]}", []),
        ("{source_matchers: [severity=critical, outrider_merged_by!=x], target_matchers: [severity=warning]}", []),
    ],
)  # fmt: skip
def test_a_rule_is_named_if_it_can_inhibit_our_alerts(rule, expected):
    """It needs equality in no label, or in one that our alerts lack. A rule that tells alerts apart, or is ours, is not named."""
    assert expected == found(rule)


def test_any_rule_is_read_or_refused_for_its_pattern():
    """The search ends for any matcher. The seed replays it."""
    for seed in range(300):
        chance = random.Random(seed)
        matcher = "".join(chance.choices('ab=!~"\\\\{},.*+([ é', k=chance.randrange(12)))

        rule = f"{{source_matchers: [{matcher!r}], target_matchers: [{matcher!r}], equal: [instance]}}"
        with suppress(InvalidPattern):
            found(rule.replace("\\\\", "/"))


def built(tmp_path, theirs):
    """Return what the build prints when it merges with *theirs*."""
    (tmp_path / "outrider.yaml").write_text(
        'cluster: c1\nservers: [{name: a, address: "127.0.0.81:4646"}]\n'
        'receivers: [{name: ops, webhook: {url: "http://127.0.0.95:9095/"}}]\n'
    )
    (tmp_path / "mine.yml").write_text(theirs)
    files = ["-f", str(tmp_path / "outrider.yaml"), "-o", str(tmp_path / "out")]
    result = CliRunner().invoke(build_command, [*files, "--merge-alertmanager", str(tmp_path / "mine.yml")])
    assert 0 == result.exit_code, result.output
    return result.output


@pytest.mark.slow
def test_the_build_names_the_rule_and_accepts_its_own_remedy(tmp_path):
    """File, line, alerts, reason and remedy; with the remedy in place there is nothing left to say."""
    said = built(tmp_path, THEIRS.format(more=""))

    assert re.search(r"mine\.yml:6: this inhibition rule can inhibit Nomad\w+ and \d+ more", said)
    assert "two alerts that both lack the label `instance`; add 'instance!=\"\"' to the rule's target_matchers" in said
    assert "this inhibition" not in built(tmp_path, THEIRS.format(more=""", 'instance!=""'"""))


@pytest.mark.slow
@pytest.mark.parametrize("more", ["", """, 'instance!=""'"""], ids=["as it is", "with the remedy"])
@pytest.mark.parametrize(
    "alertmanager", ALERTMANAGERS or [pytest.param(None, marks=pytest.mark.skip(reason=ABSENT))], ids=str
)
def test_alertmanager_does_what_the_warning_says(alertmanager, more, tmp_path):
    """Another team's page silences our warning about a whole cluster, until the remedy is there."""
    (tmp_path / "mine.yml").write_text(THEIRS.format(more=more))
    [port] = free_ports(1)
    start = datetime.now(UTC).isoformat()
    page = {"alertname": "BackupMissing", "severity": "critical"}
    ours = {"alertname": "NomadClusterShrunk", "severity": "warning", "cluster": "c1", "region": "global"}

    with run_alertmanager(alertmanager.path, tmp_path / "mine.yml", tmp_path / "data", port):
        post(port, {"labels": page, "startsAt": start})
        post(port, {"labels": ours, "startsAt": start})
        state = "active" if more else "suppressed"
        wait_until(
            lambda: state in {each["status"]["state"] for each in get(port, "alerts") if each["labels"] == ours},
            30,
            f"ours is {state}",
        )
