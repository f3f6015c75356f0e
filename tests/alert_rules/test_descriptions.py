"""What the descriptions of alerts say once Prometheus has filled them in."""

import json
import re
from dataclasses import replace

import pytest

from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import rule_set
from telemetry.alerting.alerts import JOBS_UNWATCHED
from telemetry.alerting.store import AlertStore
from telemetry.jobs.unwatched import JobCoverage, ReadAccess, evaluate_unwatched
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.shared.commands import Place
from tests.alert_rules.case import Case
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
RULES = rule_set(SHIPPED)
GROUP = 'namespace="default",exported_job="web",task_group="g"'
ALWAYS = "1x20"
"""Samples are a minute apart, and the description is that after 20 minutes."""
UP = {'up{role="exporter",instance="e"}': ALWAYS}
LEADERLESS = {"outrider:leader_signals": "0x20", "outrider:servers_blind": "0x20", "outrider:servers_expected": "3x20"}
DENIED = {'outrider_jobs_blind{instance="e",reason="denied"}': ALWAYS}


TEXTS = {
    "an odd name in a command": (
        "NomadJobOutOfMemory",
        {f"outrider:group_oom_kills{{{GROUP.replace('web', 'a;b$(c)/d-1')}}}": ALWAYS},
        r"`outrider why … -namespace default a\;b\$\(c\)/d-1`",
    ),
    "a lost quorum, or a monitoring that is cut off": (
        "NomadQuorumLost",
        {"outrider:servers_up": "1x20", "outrider:servers_quorum": "2x20", "outrider:leader_signals": "0x20"},
        "to them. Most servers do not answer Prometheus. Either the region is down, or the monitoring is cut off",
    ),
    "a server that may only be unscraped": (
        "NomadServerDown",
        {'up{role="server",instance="s1"}': "0x20"},
        "Prometheus cannot scrape the server.",
    ),
    "a drain of an unknown client": (
        "NomadDrainStuck",
        {"outrider:nodes_draining": "1x80"},
        "The drain has taken longer than 1h.",
    ),
    "the step of the test job": (
        "NomadTestJobFailing",
        {'outrider_test_job_failed_step{instance="e"}': "2x20"},
        "`outrider serve`. The scheduler finds no client for the job. Other jobs",
    ),
    "a serve that cannot deliver": ("OutriderJobsUnwatched", UP, "Alertmanager"),
    "blind for long": ("OutriderBlind", UP | DENIED, "`outrider check` … 15m"),
}


def description(promtool, folder, alert, series, places=()):
    """Return the description of *alert* after 20 minutes of *series*, or its `for`; promtool prints it because none is expected."""
    rule = RULES.alert(alert).document(replace(SHIPPED.links, places=places))
    rules = {"groups": [{"name": "g", "rules": [rule]}]}
    placed = Case(alert=alert, name="text", series=series, silent=(0.0,)).placed()
    test = {
        "interval": "1m",
        "input_series": [{"series": selector, "values": values} for selector, values in placed.items()],
        "alert_rule_test": [
            {"alertname": alert, "eval_time": f"{max(1_200, RULES.alert(alert).hold_seconds + 60):.0f}s"}
        ],
    }
    (folder / "rules.yml").write_text(json.dumps(rules))
    (folder / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [test]}))
    said = promtool.run("test", "rules", str(folder / "test.yml"))
    [text] = re.findall(r'description=("(?:[^"\\]|\\.)*")', said.stdout + said.stderr)
    return " ".join(json.loads(text).split())


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("name", TEXTS)
def test_a_description_has_the_known_facts(name, tmp_path):
    """The facts come in order, with any words in place of "…". Versions of promtool take turns."""
    alert, series, facts = TEXTS[name]

    text = description(PROMTOOLS[list(TEXTS).index(name) % len(PROMTOOLS)], tmp_path, alert, series)

    assert re.search(".*".join(map(re.escape, facts.split(" … "))), text), text


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
def test_a_rule_directs_its_commands_at_the_region_of_the_alert(tmp_path):
    names = [('a"{{ b }}', "global"), ("demo", "eu"), ("demo", "global")]
    places = [Place(cluster=c, region=r, address=f"http://127.0.0.1:{port}") for port, (c, r) in enumerate(names, 1)]

    text = description(PROMTOOLS[0], tmp_path, "NomadNoLeader", LEADERLESS, places)

    assert "`outrider why -address http://127.0.0.1:3 -region global -cluster demo`" in text


@pytest.mark.parametrize("reason", StaleReason)
def test_every_reason_for_blindness_has_a_remedy(reason):
    """A reason that the exporter gains needs a sentence in the warning."""
    [finding] = evaluate_unwatched(JobCoverage(reasons=[reason]), Visibility(), ReadAccess(), AlertStore())[
        JOBS_UNWATCHED
    ]

    assert finding.text.endswith(f". Reason: {reason.value}.")
