"""What the descriptions of alerts say once Prometheus has filled them in."""

import json
import re
from dataclasses import replace

import pytest
from telemetry.relay.series import labels_of

from alert_rules.choices.settings import SHIPPED
from alert_rules.rule_set import rule_set
from telemetry.alerting.alerts import BY_NAME, JOBS_UNWATCHED
from telemetry.alerting.records import AlertRecord
from telemetry.alerting.store import AlertStore
from telemetry.alerting.stored import unpacked
from telemetry.jobs.unwatched import JobCoverage, ReadAccess, evaluate_unwatched
from telemetry.jobs.visibility import StaleReason, Visibility
from telemetry.shared.commands import Place
from tests.alert_rules.case import Case
from tests.places import FOR_NOMAD, FOR_OUTRIDER, PLACE
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
RULES = rule_set(SHIPPED)
GROUP = 'namespace="default",exported_job="web",task_group="g"'
ALWAYS = "1x20"
"""Samples are a minute apart, and the description is that after 20 minutes."""
UP = {'up{role="exporter",instance="e"}': ALWAYS}
DENIED = {'outrider_jobs_blind{instance="e",reason="denied"}': ALWAYS}


def recorded(alert, cause, argument="", subject=GROUP):
    """Return *alert*, and the series of its record from a process that has died."""
    named = dict(re.findall(r'(?:exported_)?(\w+)="(.*?)"', subject))
    record = AlertRecord(
        alert, tuple(named[each] for each in BY_NAME[alert].subject), 1, 1, cause=cause, argument=argument
    )
    [record] = unpacked([record])
    labels = f'alert="{alert}",text={json.dumps(labels_of(record, PLACE)[-1])},{subject}'
    return alert, {f"outrider_alert{{{labels}}}": "1x10 stale", "outrider:servers_expected": "3x80"}


TEXTS = {
    "the cause and the task": (
        *recorded("NomadJobDown", "Task shop failed: a / b.", "shop"),
        f"serving. Task shop failed: a / b. `outrider why {FOR_OUTRIDER} -namespace default web` … -stderr -task shop -namespace default -job web`",
    ),
    "a cause cannot make a command": (*recorded("NomadJobDown", "a\n`rm` {{ b }}"), "a??rm? {{ b }}. `outrider why"),
    "an odd name in a command, and no task": (
        *recorded("NomadJobDown", "Lost.", subject=GROUP.replace("web", "a;b$(c)/d-1")),
        rf"`outrider why {FOR_OUTRIDER} -namespace default a\;b\$\(c\)/d-1` … `nomad alloc logs {FOR_NOMAD} -stderr -namespace default -job a\;b\$\(c\)/d-1`",
    ),
    "a run that waits": (
        *recorded("NomadBatchJobNotStarting", "No client.", "web/a;b"),
        rf"No client. `outrider why … `nomad job status {FOR_NOMAD} -namespace default web/a\;b`",
    ),
    "what holds a drain": (
        *recorded("NomadDrainStuck", "Left: db.", "n1", 'client="c1"'),
        f"Left: db. `nomad node status {FOR_NOMAD} n1`",
    ),
    "the silent servers": (*recorded("NomadQuorumLost", "Silent: s2."), "to them. Silent: s2. Until a majority"),
    "the fall-back": (
        "NomadQuorumLost",
        {"outrider:quorum_lost_fallback": ALWAYS},
        "Either the region is down, or the monitoring is cut off",
    ),
    "the step of the test job": (
        "NomadTestJobFailing",
        {'outrider_test_job_failed_step{instance="e"}': "2x20"},
        "`outrider serve`. The scheduler finds no client for the job. Other jobs",
    ),
    "a denied token": (
        "OutriderJobsUnwatched",
        UP | recorded("OutriderJobsUnwatched", "Use policy.hcl. Reason: denied.", subject='instance="e"')[1],
        "policy.hcl … Reason: denied. If a job goes down",
    ),
    "an older serve": (
        "OutriderJobsUnwatched",
        {'outrider:jobs_unwatched_by_metrics{instance="e"}': ALWAYS},
        "Upgrade and restart",
    ),
    "blind for long": ("OutriderBlind", UP | DENIED, "`outrider check` … 15m"),
}


def description(promtool, folder, alert, series, places=()):
    """Return the description of *alert* after 20 minutes of *series*, or its `for`; promtool prints it because none is expected."""
    rule = RULES.alert(alert).document(replace(SHIPPED.links, places=places))
    steps = [each.document() for each in RULES.recording if each.record.name.startswith("outrider:open_")]
    rules = {"groups": [{"name": "g", "rules": [*steps, rule]}]}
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
def test_a_description_says_what_is_known(name, tmp_path):
    """The facts come in order, with any words in place of "…". Versions of promtool take turns."""
    alert, series, facts = TEXTS[name]

    text = description(PROMTOOLS[list(TEXTS).index(name) % len(PROMTOOLS)], tmp_path, alert, series)

    assert re.search(".*".join(map(re.escape, facts.split(" … "))), text), text


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
def test_a_rule_directs_its_commands_at_the_region_of_the_alert(tmp_path):
    names = [('a"{{ b }}', "global"), ("demo", "eu"), ("demo", "global")]
    places = [Place(cluster=c, region=r, address=f"http://127.0.0.1:{port}") for port, (c, r) in enumerate(names, 1)]

    text = description(PROMTOOLS[0], tmp_path, "NomadNoLeader", {"outrider:no_leader_fallback": ALWAYS}, places)

    assert "`outrider why -address http://127.0.0.1:3 -region global -cluster demo`" in text


@pytest.mark.parametrize("reason", StaleReason)
def test_every_reason_for_blindness_has_a_remedy(reason):
    """A reason that the exporter gains needs a sentence in the warning."""
    [finding] = evaluate_unwatched(JobCoverage(reasons=[reason]), Visibility(), ReadAccess(), AlertStore())[
        JOBS_UNWATCHED
    ]

    assert finding.text.endswith(f". Reason: {reason.value}.")
