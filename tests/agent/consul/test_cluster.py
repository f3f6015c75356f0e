"""Two servers and a client that know nothing but their Consul."""

import contextlib
import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from telemetry.catalogue import consul as catalogue
from tests.agent.consul.consul import TOKEN, Consul
from tests.harness.agents import ADVERTISE, ROOT, Agent, Ports, batch_job
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

_ROLES = {
    "s": "server { enabled = true bootstrap_expect = 2 }\n",
    "c": """
    leave_on_terminate = true
    client { enabled = true network_interface = "lo" min_dynamic_port = 62500 max_dynamic_port = 62999 }
    plugin "raw_exec" { config { enabled = true } }
    """,
}
SEEN = "well default false mood | deep/ü=1 mood=well 192.0.2.1:5432 a,main [a main]"
"""What Nomad 1.5.6 renders too."""


@pytest.fixture(scope="module")
def consul(tmp_path_factory):
    with contextlib.closing(Consul(tmp_path_factory.mktemp("consul")).start()) as started:
        yield started


@pytest.fixture(scope="module")
def agents(tmp_path_factory, consul):
    folder, found = tmp_path_factory.mktemp("agents"), []
    for name in ("s1", "s2", "c1"):
        ports = Ports.free()
        config = (
            f'name = "{name}" bind_addr = "127.0.0.1" data_dir = "{folder / name}"\n{ports}{ADVERTISE}{_ROLES[name[0]]}'
        )
        config += consul.block + "telemetry { prometheus_metrics = true disable_hostname = true }"
        found.append(Agent(folder, name, config, ports))
    with running(*found):
        wait_until(lambda: found[0].get("/v1/nodes").json(), 60, "the client")
        yield found
        found[-1].kill(signal.SIGTERM)
        found[-1].wait(30)
        assert "nomad-client" not in names(consul)
        assert not any("Traceback" in each.text() or TOKEN in each.text() for each in found)


def names(consul):
    return {each["Service"] for each in consul.ask("agent/services").values()}


def run_web(server, consul):
    """Run the job until its deployment succeeds, and return its allocation."""
    consul.ask("kv/app/mood", "well")
    consul.ask("kv/app/deep/ü", "1")
    consul.ask(
        "agent/service/register",
        json.dumps({"Name": "db", "Address": "192.0.2.1", "Port": 5432, "Tags": ["main", "a"]}),
    )
    words = [
        "job",
        "run",
        "-address",
        server.url(""),
        "-var",
        f"python={sys.executable}",
        Path(__file__).with_name("web.nomad.hcl"),
    ]
    subprocess.run([*server.command(), *words], check=True, timeout=90)
    return next(each for each in server.get("/v1/job/web/allocations").json() if each["ClientStatus"] == "running")


def test_a_service_follows_its_task_and_a_template_follows_consul(agents, consul):
    """A changed key reaches the file, which the script check then dislikes."""
    alloc = run_web(agents[0], consul)
    _, [service] = wait_until(lambda: consul.healthy("web"), 20, "the service")

    assert SEEN.split() == agents[0].get(f"/v1/client/fs/cat/{alloc['ID']}?path=t/local/seen").content.decode().split()
    assert (f"_nomad-task-{alloc['ID']}-group-g-web-http", ["v1", "web"], "shop") == (
        service["ID"],
        service["Tags"],
        service["Meta"]["owner"],
    )
    assert [] == agents[0].get("/v1/services").json()
    consul.ask("kv/app/mood", "sick")
    expected = {"page": "passing", "port": "passing", "script": "warning"}
    wait_until(
        lambda: expected == {each["Name"]: each["Status"] for each in consul.ask("health/checks/web")},
        30,
        "the warning",
    )
    agents[0].ask(ROOT, "DELETE", "/v1/job/web")
    wait_until(lambda: names(consul) == {"nomad", "nomad-client", "db"}, 20, "the service is removed")


def test_agents_register_themselves_with_checks(agents, consul):
    """Names, tags and ports are Nomad's."""
    expected = {(tag, getattr(each.ports, tag)) for each in agents[:2] for tag in ("http", "rpc", "serf")}
    wait_until(
        lambda: expected == {(*each["Tags"], each["Port"]) for each in consul.healthy("nomad")}, 40, "the servers"
    )
    wait_until(
        lambda: [agents[2].ports.http] == [each["Port"] for each in consul.healthy("nomad-client")], 40, "the client"
    )


def test_the_cluster_outlives_consul(agents, consul):
    """The task runs on, also through a restart of its client. Consul returns empty, and gets everything again."""
    server, _, client = agents
    alloc = run_web(server, consul)
    assert (2, 4, None) == tuple(
        client.metric(each.name) for each in (catalogue.SERVICES, catalogue.CHECKS, catalogue.SYNC_FAILURE)
    )

    consul.close()
    wait_until(lambda: client.metric(catalogue.SYNC_FAILURE.name), 20, "the failure is counted")
    assert "services in Consul are not updated; tasks keep running" in client.text()
    assert server.put("/v1/jobs", batch_job("meanwhile")).ok
    client.close()
    client.start().ready()
    consul.start()

    _, [service] = wait_until(lambda: consul.healthy("web"), 40, "the service is back")
    wait_until(lambda: names(consul) == {"nomad", "nomad-client", "web"}, 20, "the agents are back")
    assert alloc["ID"] in service["ID"]
    counted = [catalogue.CHANGES.name.format(f"{kind}_registrations") for kind in ("service", "check")]
    wait_until(lambda: [2, 4] == list(map(client.metric, counted)), 20, "the registrations are counted")
    assert 0 == server.get(f"/v1/allocation/{alloc['ID']}").json()["TaskStates"]["t"]["Restarts"]
