"""What the descriptions of alerts about jobs and blindness say once Prometheus has looked up their details."""

import json
import re

import pytest

from alert_rules.rule_set import rule_set
from alert_rules.settings import SHIPPED
from telemetry.exporting.sight import Blindness
from tests.alert_rules.case import Case
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
RULES = rule_set(SHIPPED)
JOB = 'instance="e",namespace="default",exported_job="web"'
GROUP = f'{JOB},task_group="g"'
ALWAYS, UNTIL_IT_DIES = "1x20", "1x10 stale"
"""Samples are a minute apart, and the description is that after 20 minutes."""
UP = {'up{role="exporter",instance="e"}': ALWAYS}
SEES = {'outrider_jobs_left_out{instance="e"}': "0x20"}
DOWN = {f"outrider_job_down{{{GROUP}}}": ALWAYS}
CAUSE = {f'outrider_job_state_seconds{{{GROUP},state="down",cause="Task shop failed: exit code 1."}}': ALWAYS}
FAILURES = f'outrider_job_failures{{{GROUP},task="shop",reason="exit code 1"}}'
DENIED = {'outrider_jobs_blind{instance="e",reason="denied"}': ALWAYS}
UNSEEN = "No exporter sees the jobs of this region now"

TEXTS = {
    "the cause": (
        "NomadJobDown",
        SEES | DOWN | CAUSE | {FAILURES: ALWAYS},
        "The group stopped serving. Task shop failed: exit code 1. `nomad",
    ),
    "not the cause of an earlier outage that has no stale marker": (
        "NomadJobDown",
        SEES
        | DOWN
        | CAUSE
        | {f'outrider_job_state_seconds{{{GROUP},state="down",cause="Its client was lost."}}': "900x18"},
        "The group stopped serving. Task shop failed: exit code 1. `nomad",
    ),
    "the last failure from an older exporter": (
        "NomadJobDown",
        SEES | DOWN | {FAILURES: ALWAYS},
        "The group stopped serving. Task shop failed last: exit code 1. `nomad",
    ),
    "the last known cause while blind": (
        "NomadJobDown",
        SEES | DOWN | CAUSE | DENIED,
        f"The group stopped serving. Task shop failed: exit code 1. {UNSEEN}",
    ),
    "a page with a dead exporter": (
        "NomadJobDown",
        {
            f"outrider_job_paged_seconds{{{GROUP}}}": UNTIL_IT_DIES,
            f"outrider_job_outage_seen_seconds{{{GROUP}}}": UNTIL_IT_DIES,
            'outrider_namespace_seen_seconds{instance="e",namespace="default"}': UNTIL_IT_DIES,
        },
        f"The group stopped serving. {UNSEEN}",
    ),
    "a warning": ("NomadJobCrashLooping", SEES | {FAILURES: "4x20"}, "An allocation failed 4 times"),
    "a warning with a dead exporter": (
        "NomadJobCrashLooping",
        {FAILURES: "4x10 stale", 'outrider_jobs_left_out{instance="e"}': "0x10 stale"},
        UNSEEN,
    ),
    "a sidecar": (
        "NomadJobSidecarDown",
        {f'outrider_job_sidecars_down{{{GROUP},task="proxy"}}': ALWAYS},
        "Sidecar proxy does not run. The main tasks still run.",
    ),
    "a service": (
        "NomadJobServiceFailing",
        {f'outrider_job_service_failing{{{GROUP},service="api"}}': ALWAYS},
        "The checks of service api pass on no allocation. They have failed for 5m,",
    ),
    "no client": (
        "NomadJobAllocationsMissing",
        {
            f'outrider_job_unplaced{{{GROUP},reason="memory exhausted on 3 nodes"}}': ALWAYS,
            f'outrider_job_deployment_seconds{{{JOB},status="running"}}': ALWAYS,
        },
        "Allocations that the job asks for and that do not run: 1. Nomad cannot place group g: memory exhausted on 3 nodes.",
    ),
    "an automatic revert": (
        "NomadDeploymentFailed",
        {f'outrider_job_deployment_seconds{{{JOB},status="failed",reverted_to="0"}}': "60x20"},
        "Nomad gave it up 1m 0s ago: the new version did not become healthy. Nomad automatically reverted the job to version 0.",
    ),
    "an odd name in a command": (
        "NomadJobDown",
        SEES | {f"outrider_job_down{{{GROUP.replace('web', 'a;b$(c)/d-1')}}}": ALWAYS},
        r"The group stopped serving. `nomad alloc logs -stderr -namespace default -job a\;b\$\(c\)/d-1` shows",
    ),
    "a run that waits": (
        "NomadBatchJobNotStarting",
        SEES | {f'outrider_job_run_waiting_seconds{{{GROUP},run="web/a;b",reason="no client found"}}': "900x20"},
        r"It has waited for 15m 0s. Run web/a;b, group g: no client found. `nomad job status -namespace default web/a\;b`",
    ),
    "a denied token": ("OutriderJobsUnwatched", UP | DENIED, "Reason: denied. Its token expired"),
    "a denied token of an older exporter": (
        "OutriderJobsUnwatched",
        UP | {'outrider_exporter_source_denied{instance="e",source="workload"}': ALWAYS},
        "Reason: denied. Its token expired",
    ),
    "blind for long": ("OutriderBlind", UP | DENIED, "No exporter has seen them for 15m. Reason: denied."),
    "dead for long": (
        "OutriderBlind",
        {'up{role="exporter",instance="e"}': "0x20"},
        "No exporter has seen them for 15m. The exporter is down",
    ),
    "a denied source": (
        "OutriderExporterDenied",
        {'outrider_exporter_source_denied{instance="e",source="nodes"}': ALWAYS},
        "Nomad refuses 1 of the sources that it reads. Denied: nodes.",
    ),
}


def description(promtool, folder, alert, series):
    """Return the description of *alert* after 20 minutes of *series*; promtool prints it because none is expected."""
    rules = {"groups": [{"name": "g", "rules": [RULES.alert(alert).document(SHIPPED.links)]}]}
    placed = Case(alert=alert, name="text", series=series, silent=(0.0,)).placed()
    test = {
        "interval": "1m",
        "input_series": [{"series": selector, "values": values} for selector, values in placed.items()],
        "alert_rule_test": [{"alertname": alert, "eval_time": "20m"}],
    }
    (folder / "rules.yml").write_text(json.dumps(rules))
    (folder / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [test]}))
    said = promtool.run("test", "rules", str(folder / "test.yml"), timeout=60.0)
    [text] = re.findall(r'description=("(?:[^"\\]|\\.)*")', said.stdout + said.stderr)
    return " ".join(json.loads(text).split())


@pytest.mark.integration
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize("name", TEXTS)
def test_a_description_begins_with_what_is_known(name, tmp_path):
    """The cause comes first, and the text stays true when no exporter sees. Versions of promtool take turns."""
    alert, series, beginning = TEXTS[name]

    text = description(PROMTOOLS[list(TEXTS).index(name) % len(PROMTOOLS)], tmp_path, alert, series)

    assert beginning == text[: len(beginning)]


@pytest.mark.parametrize("reason", Blindness)
def test_every_reason_for_blindness_has_a_remedy(reason):
    """A reason that the exporter gains needs a sentence in the warning."""
    text = RULES.alert("OutriderJobsUnwatched").document(SHIPPED.links)["annotations"]["description"]

    assert f'if eq .Labels.reason "{reason.value}"' in text
