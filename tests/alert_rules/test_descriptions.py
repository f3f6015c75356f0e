"""What the descriptions of alerts say once Prometheus has looked up their details."""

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
UNSEEN = "No exporter can currently read the jobs of this region"

SERVERS = {
    "outrider:servers_up": "1x20",
    'outrider:server_up{instance="s1"}': ALWAYS,
    'outrider:server_up{instance="s2"}': "0x20",
}
FIRES = {"fires": ALWAYS}
"""Takes the place of the alert's expression."""
ALIVE = {f'nomad_memberlist_node_instances{{instance="s{n}",node_state="alive"}}': f"{4 - n}x18 stale" for n in (1, 3)}
HEARTBEATS = {
    f'nomad_raft_replication_heartbeat_{part}{{instance="s1",peer_id="{peer}"}}': f"0+{step}x20"
    for peer, part, step in (("id2", "sum", 900), ("id2", "count", 900), ("id3", "sum", 800), ("id3", "count", 2))
}


def member(number, state, values=ALWAYS):
    return {f'outrider_autopilot_member{{member="s{number}.global",peer_id="id{number}",state="{state}"}}': values}


TEXTS = {
    "the servers that autopilot does not count": (
        "NomadServerUnhealthy",
        FIRES | member(1, "healthy") | member(2, "nonvoter"),
        "tolerated: 1. Server s2.global has no vote. `outrider why`",
    ),
    "a server that follows the leader, but has failed in gossip": (
        "NomadQuorumAtRisk",
        FIRES | member(2, "failed"),
        "instead. Server s2.global is marked as failed in gossip. If one",
    ),
    "the server without a leader, if no exporter runs": (
        "NomadServerUnhealthy",
        FIRES | {'outrider:server_up{instance="s3"}': ALWAYS},
        "tolerated: 1. Server s3 has no leader. `outrider why`",
    ),
    "a flapping server that is back": (
        "NomadMemberFlapping",
        FIRES | member(1, "healthy") | member(3, "failed", "1x17 stale"),
        "dropped out. Gossip marked server s3.global as failed. `outrider why`",
    ),
    "the failed member, and what each server sees": (
        "NomadMemberFailed",
        FIRES | ALIVE | member(3, "failed"),
        "s3.global as failed. Live members seen by s3: 1. Live members seen by s1: 3.",
    ),
    "the servers that disagree": ("NomadMembersDisagree", FIRES | ALIVE, "by s3: 1. Live members seen by s1: 3."),
    "the slowest follower": (
        "NomadFollowersSlow",
        FIRES | HEARTBEATS | member(2, "healthy") | member(3, "healthy"),
        "follower. The slowest follower is s3.global. `outrider why`",
    ),
    "the ID of the slowest follower, if no exporter runs": (
        "NomadFollowersSlow",
        FIRES | HEARTBEATS,
        "follower. The slowest follower has the Raft ID id3. `outrider why`",
    ),
    "a client that was down for a moment, and not a dead one": (
        "NomadHeartbeatsMissed",
        FIRES
        | {'nomad_client_allocations_running{instance="c1",node_id="n1"}': ALWAYS}
        | {'outrider_verdict_client_down{client="c1",node_id="n1"}': "1x18 0x1"}
        | {'outrider_verdict_client_down{client="c2",node_id="n2"}': ALWAYS},
        "clients. Nomad marked client c1 as down. `outrider why`",
    ),
    "the jobs without secrets": (
        "NomadVaultSecretsUnavailable",
        FIRES | {f"outrider_job_without_secrets{{{JOB}}}": ALWAYS},
        "Job web in namespace default is affected.",
    ),
    "the servers that Prometheus cannot scrape": (
        "NomadQuorumLost",
        SERVERS | {"outrider:quorum_lost_by_metrics": ALWAYS},
        "to them. Server s2 does not answer. The region",
    ),
    "the servers that the exporter misses before Prometheus does": (
        "NomadQuorumLost",
        SERVERS
        | {'outrider_verdict_quorum_lost{instance="e"}': ALWAYS}
        | {f'outrider_exporter_server_reachable{{instance="e",server="s{n}"}}': f"{int(n == 1)}x20" for n in (1, 2, 3)},
        "to them. Server s2 does not answer. Server s3 does not answer. The region",
    ),
    "the servers that are down or cut off": (
        "NomadQuorumAtRisk",
        SERVERS
        | {'outrider:server_up{instance="s3"}': ALWAYS, 'outrider:leader_heard{instance="s1"}': ALWAYS}
        | {"outrider:servers_expected": "5x20", "outrider:failure_tolerance": "0x20"},
        "instead. Server s2 does not answer. Server s3 has no leader. If one",
    ),
    "the cause": (
        "NomadJobDown",
        SEES | DOWN | CAUSE | {FAILURES: ALWAYS},
        "Task shop failed: exit code 1. `outrider why -namespace default web` … `nomad alloc logs -stderr -task shop -namespace default -job web`",
    ),
    "not the cause of an earlier outage that has no stale marker": (
        "NomadJobDown",
        SEES
        | DOWN
        | CAUSE
        | {f'outrider_job_state_seconds{{{GROUP},state="down",cause="Its client was lost."}}': "900x18"},
        "serving. Task shop failed: exit code 1. `outrider why",
    ),
    "the last failure from an older exporter": (
        "NomadJobDown",
        SEES | DOWN | {FAILURES: ALWAYS},
        "task shop: exit code 1. `outrider why",
    ),
    "the last known cause while blind": (
        "NomadJobDown",
        SEES | DOWN | CAUSE | DENIED,
        f"exit code 1. {UNSEEN}",
    ),
    "a page with a dead exporter": (
        "NomadJobDown",
        {
            f"outrider_job_paged_seconds{{{GROUP}}}": UNTIL_IT_DIES,
            f"outrider_job_outage_seen_seconds{{{GROUP}}}": UNTIL_IT_DIES,
            'outrider_namespace_seen_seconds{instance="e",namespace="default"}': UNTIL_IT_DIES,
        },
        f"serving. {UNSEEN}",
    ),
    "a warning": ("NomadJobCrashLooping", SEES | {FAILURES: "4x20"}, "4 times … shop … exit code 1"),
    "a warning with a dead exporter": (
        "NomadJobCrashLooping",
        {FAILURES: "4x10 stale", 'outrider_jobs_left_out{instance="e"}': "0x10 stale"},
        UNSEEN,
    ),
    "a sidecar": (
        "NomadJobSidecarDown",
        {f'outrider_job_sidecars_down{{{GROUP},task="proxy"}}': ALWAYS},
        "Sidecar proxy … `nomad alloc logs -stderr -task proxy -namespace default -job web`",
    ),
    "a service": (
        "NomadJobServiceFailing",
        {f'outrider_job_service_failing{{{GROUP},service="api"}}': ALWAYS},
        "service api … 5m",
    ),
    "no client": (
        "NomadJobAllocationsMissing",
        {
            f'outrider_job_unplaced{{{GROUP},reason="memory exhausted on 3 nodes"}}': ALWAYS,
            f'outrider_job_deployment_seconds{{{JOB},status="running"}}': ALWAYS,
        },
        ": 1. … group g: memory exhausted on 3 nodes.",
    ),
    "an automatic revert": (
        "NomadDeploymentFailed",
        {f'outrider_job_deployment_seconds{{{JOB},status="failed",reverted_to="0"}}': "60x20"},
        "1m 0s ago … reverted … version 0.",
    ),
    "an odd name in a command": (
        "NomadJobDown",
        SEES | {f"outrider_job_down{{{GROUP.replace('web', 'a;b$(c)/d-1')}}}": ALWAYS},
        r"`outrider why -namespace default a\;b\$\(c\)/d-1` … `nomad alloc logs -stderr -namespace default -job a\;b\$\(c\)/d-1`",
    ),
    "a run that waits": (
        "NomadBatchJobNotStarting",
        SEES | {f'outrider_job_run_waiting_seconds{{{GROUP},run="web/a;b",reason="no client found"}}': "900x20"},
        r"15m 0s … Nomad has not started web/a;b (group g): no client found. `outrider why … `nomad job status -namespace default web/a\;b`",
    ),
    "a paused deployment": (
        "NomadDeploymentStuck",
        {f'outrider_job_deployment_seconds{{{JOB},status="paused"}}': "1000x20"},
        "no progress … The deployment is paused.",
    ),
    "what holds a drain": (
        "NomadDrainStuck",
        {'outrider_drain_allocations{instance="e",client="c1",node_id="n1",allocations="db.g[0]"}': "1x80"},
        "on the client: 1. The remaining allocations are db.g[0]. `nomad node status n1`",
    ),
    "blocked jobs": (
        "NomadEvaluationsBlocked",
        {"outrider:evaluations_blocked": ALWAYS, f"nomad_nomad_job_summary_queued{{{GROUP}}}": ALWAYS},
        "Job web in namespace default is waiting for a suitable client. `outrider why`",
    ),
    "clients that are down": (
        "NomadManyClientsDown",
        {
            "outrider:clients_down": "2x20",
            "outrider:clients_targeted": "2x20",
            'outrider:client_target_down{instance="c1"}': "0x20",
        },
        "Client c1 is down.",
    ),
    "two versions": (
        "NomadVersionSkew",
        {f'outrider_server_info{{instance="e",server="s{each}",version="1.{3 - each}"}}': "1x80" for each in (1, 2)},
        "Server s1 runs 1.2. Server s2 runs 1.1.",
    ),
    "the step of the test job": (
        "NomadTestJobFailing",
        {'outrider_test_job_failed_step{instance="e"}': "2x20"},
        "`outrider serve`. The scheduler finds no client for the job. Other jobs",
    ),
    "a denied token": ("OutriderJobsUnwatched", UP | DENIED, "policy.hcl … Reason: denied."),
    "a denied token of an older exporter": (
        "OutriderJobsUnwatched",
        UP | {'outrider_exporter_source_denied{instance="e",source="workload"}': ALWAYS},
        "policy.hcl … Reason: denied.",
    ),
    "blind for long": ("OutriderBlind", UP | DENIED, "policy.hcl … Reason: denied. … 15m"),
    "dead for long": (
        "OutriderBlind",
        {'up{role="exporter",instance="e"}': "0x20"},
        "exporter is running … 15m",
    ),
    "a denied source": (
        "OutriderExporterDenied",
        {'outrider_exporter_source_denied{instance="e",source="nodes"}': ALWAYS},
        "policy.hcl … 1 of … Denied source: nodes.",
    ),
}

NAMES = ("x5", "x3", "x1", "x4", "x2")
"""promtool stores series in the order of a Go map. Five names are rarely sorted by chance."""
LISTS = (
    ("NomadQuorumLost", 'outrider:server_up{instance="?"}', "0x80"),
    ("NomadQuorumAtRisk", 'outrider:server_up{instance="?"}', "1x80"),
    ("NomadServerUnhealthy", 'outrider_autopilot_member{member="?",state="nonvoter"}', "1x80"),
    ("NomadMemberFlapping", 'outrider_autopilot_member{member="?",state="failed"}', "1x80"),
    ("NomadVersionSkew", 'outrider_server_info{server="?",version="1.2"}', "1x80"),
    ("NomadManyClientsDown", 'outrider:client_target_down{instance="?"}', "0x80"),
    ("NomadConsulSyncFailing", 'nomad_client_consul_sync_failure{instance="?"}', "0+1x80"),
    ("NomadEvaluationsBlocked", 'nomad_nomad_job_summary_queued{namespace="default",exported_job="?"}', "1x80"),
    ("NomadVaultSecretsUnavailable", 'outrider_job_without_secrets{namespace="?",exported_job="web"}', "1x80"),
    ("NomadJobSidecarDown", 'outrider_job_sidecars_down{task="?"}', "1x80"),
    ("NomadJobServiceFailing", 'outrider_job_service_failing{service="?"}', "1x80"),
    ("OutriderExporterDenied", 'outrider_exporter_source_denied{source="?"}', "1x80"),
)
"""Alerts whose description has a sentence for each series, with `?` in place of the name."""


def description(promtool, folder, alert, series):
    """Return the description of *alert* after 20 minutes of *series*, or its `for`; promtool prints it because none is expected."""
    rule = RULES.alert(alert).document(SHIPPED.links) | ({"expr": "fires"} if "fires" in series else {})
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
def test_a_description_says_what_is_known(name, tmp_path):
    """The facts come in order, with any words in place of "…". Versions of promtool take turns."""
    alert, series, facts = TEXTS[name]

    text = description(PROMTOOLS[list(TEXTS).index(name) % len(PROMTOOLS)], tmp_path, alert, series)

    assert re.search(".*".join(map(re.escape, facts.split(" … "))), text), text


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
@pytest.mark.parametrize(("alert", "selector", "values"), LISTS, ids=[alert for alert, _, _ in LISTS])
def test_a_description_lists_names_in_order(alert, selector, values, tmp_path):
    """Prometheus returns series as it has stored them, which differs between replicas and after a restart."""
    series = {"fires": "1x80"} | {selector.replace("?", name): values for name in NAMES}

    for promtool in PROMTOOLS:
        text = description(promtool, tmp_path, alert, series)

        assert sorted(NAMES) == re.findall(r"\bx\d\b", text)[: len(NAMES)], text


@pytest.mark.parametrize("reason", Blindness)
def test_every_reason_for_blindness_has_a_remedy(reason):
    """A reason that the exporter gains needs a sentence in the warning."""
    text = RULES.alert("OutriderJobsUnwatched").document(SHIPPED.links)["annotations"]["description"]

    assert f'if eq .Labels.reason "{reason.value}"' in text
