"""`outrider check --architecture`, on what a real Nomad was recorded to say."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from compose.commands.check import check_group
from compose.inspection.check.architecture import ARCHITECTURE_CHECKS, unmeasured
from compose.inspection.check.check import looked_at
from tests.agent.jobs.stage import stage
from tests.compose.check.world import healthy, with_agent, with_body, with_region, with_samples
from tests.harness.agents import ROOT
from tests.tools import newest_nomad


def in_zones(facts, zones, status="alive"):
    members = (
        {
            "Name": f"s{n}.global",
            "Port": 4648,
            "Status": status if n == 1 else "alive",
            "Tags": {"dc": zone, "port": "4647"},
        }
        for n, zone in enumerate(zones, 1)
    )
    return with_region(facts, members=tuple(members))


def changed(facts, name, part, group, **values):
    return with_body(facts, name, lambda body: body[part][group].update(values))


@pytest.fixture(scope="module")
def reference():
    facts = replace(in_zones(healthy(), "abc"), expected={})
    for name in ("s1", "s2", "s3", "c1", "c2"):
        facts = changed(facts, name, "config", "ACL", Enabled=True)
        facts = changed(facts, name, "config", "TLSConfig", EnableRPC=True, EnableHTTP=True, VerifyServerHostname=True)
        facts = changed(facts, name, "config", "AdvertiseAddrs", RPC="10.0.0.1:4647", HTTP="10.0.0.1:4646")
        facts = changed(facts, name, "stats", "serf" if name[0] == "s" else "client", encrypted="true", node_id=name)
    return with_region(facts, nodes=tuple({"ID": name, "Datacenter": name, "Status": "ready"} for name in ("c1", "c2")))


def slow(facts, name, metric):
    return with_samples(facts, name, lambda each: replace(each, value=40.0) if each.name == metric else each)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda f: in_zones(f, "aabbc"), ""),
        (lambda f: changed(f, "s1", "stats", "runtime", memory_bytes="7800000000"), ""),
        (lambda f: in_zones(f, "aab"), "2 of 3 servers are in datacenter a"),
        (lambda f: in_zones(f, "ab"), "2 servers and tolerates 0"),
        (lambda f: in_zones(f, "abc", "failed"), "port 4648"),
        (lambda f: changed(f, "s1", "stats", "nomad", leader_addr=""), "port 4647"),
        (lambda f: changed(f, "c1", "stats", "client", node_id="unknown"), "c1: the client is running"),
        (lambda f: changed(f, "c2", "config", "ACL", Enabled=False), "c2: ACLs are off"),
        (lambda f: changed(f, "s3", "config", "TLSConfig", EnableRPC=False), "s3: tls.rpc is off"),
        (lambda f: changed(f, "s3", "config", "TLSConfig", RPCUpgradeMode=True), "rpc_upgrade_mode"),
        (lambda f: changed(f, "s1", "stats", "runtime", cpu_count="1"), "only 1 of 2 cores"),
        (
            lambda f: with_agent(f, "s1", disks={"/": {"DiskMB": 19_000}, "/other": {"DiskMB": 1}}),
            "only 20 of 50 GB of disk",
        ),
        (lambda f: slow(f, "s2", "nomad_raft_replication_heartbeat"), "round trip takes 40.0 ms"),
        (lambda f: slow(f, "s1", "nomad_raft_rpc_appendEntries_storeLogs"), "log takes 40 ms"),
    ],
)
def test_each_deviation_is_found(reference, change, expected):
    """Five servers in three zones, and a little less memory than nominal, are none."""
    findings, _ = looked_at(ARCHITECTURE_CHECKS, change(reference))

    assert expected in f"{findings[0].place}: {findings[0].seen}" if expected else not findings


def test_what_was_not_measured_is_said(reference):
    """One follower cannot speak for the others."""
    notes = " ".join(unmeasured(replace(reference, agents=reference.agents[:1])))

    assert all(each in notes for each in ("2 of its servers", "latency was not", "8 GB of memory"))


@pytest.mark.slow
@pytest.mark.parametrize("program", ["outrider", "nomad"])
def test_a_development_agent_first_needs_more_servers(program):
    """Both agents get the same findings, in the same order."""
    with stage(program == "nomad" and (newest_nomad() or pytest.skip("no Nomad")), acl=True) as agent:
        words = ["--architecture", "--address", agent.url(""), "--token", ROOT]
        text, body, denied = (CliRunner().invoke(check_group, each) for each in (words, [*words, "--json"], words[:3]))

    print(text.output)
    found = [
        each["check"] for each in json.loads(body.stdout)["findings"] if each["check"] not in {"server-size", "disk"}
    ]
    assert ["size", "mutual-tls", "gossip-key", "zones", "addresses", "dedicated"] == found
    assert text.stdout.splitlines()[-1].startswith("Change first (size, region global): ")
    assert (1, 2) == (text.exit_code, denied.exit_code)
