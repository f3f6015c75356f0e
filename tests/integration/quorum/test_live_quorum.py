"""`ok-to-stop` about clients, one broken state and one recovery, on Outrider's agent and on a real Nomad."""

import pytest

from tests.harness.ports import free_ports
from tests.integration.quorum.lab import POLICY, Lab, until
from tests.integration.quorum.recoveries import recover
from tests.integration.quorum.states import try_state
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]
NOMAD = newest_nomad()


@pytest.fixture(params=["outrider", "nomad"])
def start(request, tmp_path, prometheus_tools):
    if request.param == "nomad" and not NOMAD:
        pytest.skip("`make nomad` fetches a real Nomad")
    nomad = NOMAD if request.param == "nomad" else None
    return lambda **options: Lab(
        tmp_path, nomad=nomad, tools=prometheus_tools, port_base=free_ports(40)[0], **options
    ).running()


def run(lab, name, clients, kind="service", namespace="default", **group):
    task = {"Name": "app", "Driver": "raw_exec", "Config": {"command": "sleep", "args": ["600"]}}
    where = [
        {"Operand": "distinct_hosts"},
        {"LTarget": "${node.unique.name}", "Operand": "regexp", "RTarget": f"[{clients}]"},
    ]
    group |= {"Name": "main", "Count": len(clients), "Tasks": [task | {"Resources": {"CPU": 20, "MemoryMB": 32}}]}
    job = {
        "ID": name,
        "Namespace": namespace,
        "Type": kind,
        "Datacenters": ["dc1"],
        "Constraints": where,
        "TaskGroups": [group],
    }
    lab.put("/v1/jobs", {"Job": job})
    statuses = lambda: [each["ClientStatus"] for each in lab.get(f"/v1/job/{name}/allocations", namespace=namespace)]  # noqa: E731
    until(lambda: statuses() == ["running"] * len(clients), 60, f"allocations of {name}")


def test_a_client_may_be_stopped_if_no_job_needs_it(start):
    with start(servers=1, clients=3) as lab:

        def ask(*words, **options):
            done = lab.outrider("ok-to-stop", *words, **options)
            return done.returncode, done.stdout.partition(" Asked cluster ")[0]

        lab.put("/v1/namespace/secret", {"Name": "secret"})
        run(lab, "web", "12")
        assert 0 == ask("--wait", "30s", "client-1", through="client-1")[0]
        assert (1, "No: default/web would have no serving allocation left.") == ask("client-1", "client-2")
        assert 1 == ask("--datacenter", "dc1")[0]

        run(lab, "backup", "3", "batch", "secret")
        assert (1, "No: secret/backup is a batch run that would be killed.") == ask("client-3")
        narrow = POLICY.read_text().replace('namespace "*"', 'namespace "default"')
        for name, rules in {
            "narrow": narrow,
            "denied": POLICY.read_text() + 'namespace "sec*" { policy = "deny" }',
        }.items():
            code, text = ask("client-3", token=lab.token_with(name, rules))
            assert (2, True) == (code, "does not have read-job" in text), text

        check = {"Name": "open", "Type": "tcp", "Interval": 10**9, "Timeout": 10**9}
        service = {"Name": "shop", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}
        run(lab, "shop", "13", Networks=[{"DynamicPorts": [{"Label": "http"}]}], Services=[service])
        never_worked = "default/shop does not serve now"
        until(lambda: never_worked in lab.outrider("ok-to-stop", "client-1").stderr, 30, "the results of the checks")
        assert 0 == ask("client-1")[0]

        assert 0 == ask("client-2")[0]
        lab.cluster.pause("client-1")
        assert ask("client-2")[1].endswith(
            "web would have no serving allocation left (client client-1 does not answer)."
        )
        lab.cluster.resume("client-1")


def test_a_frozen_server_keeps_the_next_one_running(start):
    with start(raft_multiplier=3) as lab:
        outcome = try_state(lab, 1, faults=("freeze",), pauses=(0, 0))

    assert ([], outcome.keeps_quorum) == (outcome.wrong, outcome.code == 0), outcome.text


def test_the_plan_brings_back_a_leader_with_all_jobs_and_variables(start):
    with start(tls=True) as lab:
        assert "Recent writes can be lost" in recover(lab, moves=False)
