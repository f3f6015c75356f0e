"""Daily commands against our agents, with our command line and with Nomad's; the server relays to its client."""

import os
import signal
import subprocess

import pytest

from compose.lab.local.settings import default_agent_command
from telemetry.catalogue import client as catalogue
from tests.agent.jobs.runs import CORPUS, Run
from tests.agent.jobs.stage import drivers_of
from tests.harness.agents import client_of, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

_CLIENT = """
leave_on_terminate = true
client { network_interface = "lo" min_dynamic_port = 62000 max_dynamic_port = 62499 cpu_total_compute = 9000 }
telemetry { prometheus_metrics = true publish_allocation_metrics = true disable_hostname = true }
"""


@pytest.fixture(scope="module")
def agents(tmp_path_factory):
    folder = tmp_path_factory.mktemp("agents")
    [server] = server_agents(folder, 1)
    client = client_of(folder, [server])
    client.file.write_text(client.file.read_text() + _CLIENT)
    with running(server, client):
        wait_until(lambda: server.get("/v1/nodes").json(), 30, "a node")
        yield server, client
        client.kill(signal.SIGTERM)
        client.wait(60)
        assert "Traceback" not in server.text() + client.text()


@pytest.fixture(params=["outrider", "nomad"])
def cli(request, agents):
    """Runs a command line in a namespace of its own, checks the exit code, and returns what it printed."""
    program = default_agent_command() if request.param == "outrider" else [newest_nomad() or pytest.skip("no Nomad")]
    agents[0].put(f"/v1/namespace/{request.param}", {})
    env = os.environ | {"NOMAD_ADDR": agents[0].url(""), "NOMAD_NAMESPACE": request.param}

    def run(line, *more, stdin="", code=0):
        done = subprocess.run(
            [*program, *line.split(), *more],
            input=stdin,
            env=env,
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
        )
        assert code == done.returncode, done.stdout + done.stderr
        return done.stdout + done.stderr

    run.get = lambda path: agents[0].get(f"{path}?namespace={request.param}").json()
    return run


def test_a_canary_from_the_start_to_its_promotion(cli):
    """On the way, an operator looks at it and runs a command in it."""
    file = CORPUS["canary-waits"]
    assert "successful" in cli("job run -", stdin=file)
    cli("job run -detach -var v=2 -", stdin=file)
    _, canary = wait_until(
        lambda: next(
            (
                each["ID"]
                for each in cli.get("/v1/allocations")
                if each["JobVersion"] and each["DeploymentStatus"]["Healthy"]
            ),
            None,
        ),
        30,
        "a canary",
    )
    deployment = cli.get("/v1/job/canary-waits/deployment")["ID"][:8]

    assert "requires manual promotion" in cli("deployment status", deployment)
    assert "[canary]" in cli("service info bird")
    assert "127.0.0.1:62" in cli("alloc status", canary)
    assert "piped canary-waits\n" == cli(
        "alloc exec", canary, "sh", "-c", "echo $(cat) $NOMAD_JOB_ID; exit 7", stdin="piped", code=7
    )
    assert "successful" in cli("deployment promote", deployment)
    assert "terminal" in cli("deployment fail", deployment, code=1)
    assert "canary-waits" in cli("job deployments canary-waits")


def test_variables_dispatch_and_statistics(cli, agents):
    """A variable is not overwritten by mistake, and is not on the disk in plain text."""
    cli("var put app/db password=swordfish")
    cli("var put app/db password=other", code=1)
    assert "swordfish" == cli("var get -item password app/db")
    assert not any(
        b"swordfish" in each.read_bytes() for each in agents[0].folder.glob("data-s1/**/*") if each.is_file()
    )
    cli("var purge app/db")
    assert [] == cli.get("/v1/vars")
    cli("job run -", stdin=CORPUS["dispatch"])
    assert "dispatch/dispatch-" in cli("job dispatch -detach -meta who=me dispatch -", stdin="payload")
    assert "Memory Stats" in cli("node status -stats", cli.get("/v1/nodes")[0]["ID"])


def test_a_restarted_client_keeps_its_task_and_its_templates(agents):
    """The task is not restarted for an unchanged file, but is for the next change. `monitor` shows that through the server."""
    server, client = agents
    run = Run(server, "template-restart").carry_out()
    client.close()
    client.start().ready()
    node = server.get("/v1/nodes").json()[0]["ID"]
    with server._session.get(
        server.url(f"/v1/agent/monitor?plain=true&node_id={node}"), stream=True, timeout=30
    ) as log:
        run.put('/v1/var/restart {"Items": {"a": "third"}}')
        assert any(b"task waiting" in line for line in log.iter_lines(1))
    run.until("output third")

    assert "first\nsecond\nthird\n|" == run.result()["allocations"][0][3]["t"][-1]


def test_an_isolated_task_is_measured(agents):
    """A command in it is as isolated as it is, also on a terminal. A web page of another origin cannot run one."""
    server, client = agents
    if "exec" not in drivers_of(server):
        pytest.skip("the exec driver does not work here")
    task = {"Name": "t", "Driver": "exec", "Config": {"command": "sleep", "args": ["600"]}, "KillTimeout": 1}
    server.put("/v1/jobs", {"Job": {"ID": "jailed", "TaskGroups": [{"Name": "g", "Tasks": [task]}]}})
    _, used = wait_until(lambda: client.metric(catalogue.ALLOCS_MEMORY_USAGE.name), 30, "its memory")
    Run(server, "jailed").until("allocations 1 running")
    alloc = server.get("/v1/job/jailed/allocations").json()[0]["ID"]
    words = [
        "alloc",
        "exec",
        "-t",
        f"-address={server.url('')}",
        alloc,
        "sh",
        "-c",
        "[ -t 0 ] && id -u; cat /proc/1/comm; echo $USER:$HOME; touch /usr/x",
    ]
    done = subprocess.run([*default_agent_command(), *words], input=b"", capture_output=True, timeout=60, check=False)
    foreign = server._session.get(
        server.url(f"/v1/client/allocation/{alloc}/exec"),
        headers={"Upgrade": "websocket", "Origin": "http://example.org"},
    )

    assert 0 < used < 300 << 20
    assert [b"65534", b"sleep", b"nobody:/nonexistent"] == done.stdout.split()[:3]
    assert (b"Read-only" in done.stdout, 403) == (True, foreign.status_code)


def test_lists_searches_and_volumes(agents):
    """Options that programs for Nomad rely on; a dynamic volume's directory comes and goes with it."""
    server, _ = agents
    Run(server, "port-dynamic").carry_out()
    [alloc] = server.get('/v1/allocations?resources=true&filter=JobID=="port-dynamic"').json()
    assert 2 == len(alloc["AllocatedResources"]["Shared"]["Ports"])
    assert 9000 == server.get("/v1/nodes?resources=true").json()[0]["NodeResources"]["Cpu"]["CpuShares"]
    assert "port-dynamic" == server.put("/v1/search/fuzzy", {"Text": "T-DYN"}).json()["Matches"]["jobs"][0]["ID"]
    assert 50 == server.put("/v1/jobs/parse", {"JobHCL": CORPUS["hello"], "Canonicalize": True}).json()["Priority"]
    volume = server.put("/v1/volume/host/create", {"Volume": {"Name": "v"}}).json()["Volume"]["ID"]
    folder = server.folder / "data-c1/host_volumes" / volume
    wait_until(folder.exists, 10, "the volume")
    assert server._session.delete(server.url(f"/v1/volume/host/{volume}")).ok
    wait_until(lambda: not folder.exists() and not server.get("/v1/volumes?type=host").json(), 10, "its end")


def test_a_task_that_runs_out_of_memory_is_counted_by_its_client(agents):
    """The kernel kills it once, and it runs well after its restart."""
    server, client = agents
    if "exec" not in drivers_of(server):
        pytest.skip("the exec driver does not work here")
    config = {"command": "sh", "args": ["-c", "test -e /local/k && exec sleep 600; : > /local/k; exec tail /dev/zero"]}
    task = {"Name": "t", "Driver": "exec", "Config": config, "Resources": {"MemoryMB": 32}, "KillTimeout": 1}
    server.put("/v1/jobs", {"Job": {"ID": "greedy", "TaskGroups": [{"Name": "g", "Tasks": [task]}]}})

    _, kills = wait_until(lambda: client.metric(catalogue.ALLOCS_OOM_KILLED.name), 60, "the kill")

    assert 1 == kills
