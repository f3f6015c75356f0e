"""Upgrade three agents, each a server and a client, with the manual's restart script. Part of `make upgrade`.

Only the script decides when the next agent stops. No task and no acknowledged write may be lost.
"""

import argparse
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import requests

from agent.shared.mounts import unmount_below
from tests.harness.agents import ACL, ROOT, batch_job, leader_of, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.integration.quorum.lab import POLICY
from tests.integration.restart_loop import Operator
from tests.integration.upgrade import HEALTHY_SECONDS, code_of
from tests.integration.writers import agreed
from tests.releases.stored import BOTH_ROLES
from tests.unpacking import LAST_RELEASE

SECOND = 10**9
APP = """
import os, pathlib, socket, sys
server = socket.create_server(("", int(os.environ.get("NOMAD_PORT_http", 0))))
pathlib.Path(sys.argv[1], str(server.getsockname()[1])).touch()
while True:
    with server.accept()[0] as connection:
        connection.recv(4096)
        connection.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n%d" % os.getpid())
"""
"""Notes its port in a folder, and answers with its process ID."""


def read_only_token(agents):
    """Bootstrap the ACLs, and return a token with the manual's policy."""
    first = agents[0].bootstrap()
    for agent in agents:
        agent.use(ROOT)
    assert first.put("/v1/acl/policy/outrider", {"Name": "outrider", "Rules": POLICY.read_text()}).ok
    return first.put("/v1/acl/token", {"Type": "client", "Policies": ["outrider"]}).json()["SecretID"]


def run_job(name, agents, ports_folder):
    """Run one web server on each of the *agents*."""
    body = batch_job(name, len(agents), sys.executable, "-S", "-c", APP, str(ports_folder))
    (group,) = body["Job"]["TaskGroups"]
    group["Constraints"] = [
        {"Operand": "distinct_hosts"},
        {"LTarget": "${node.unique.name}", "Operand": "regexp", "RTarget": "|".join(agent.name for agent in agents)},
    ]
    check = {"Name": "up", "Type": "http", "Path": "/", "Interval": SECOND, "Timeout": 5 * SECOND}
    group["Networks"] = [{"DynamicPorts": [{"Label": "http"}]}]
    group["Services"] = [{"Name": name, "Provider": "nomad", "PortLabel": "http", "Checks": [check]}]
    group["Update"] = {"MinHealthyTime": SECOND}
    answer = agents[0].put("/v1/jobs", body)
    assert answer.ok, answer.text


def running_allocations(agent):
    """Return the IDs of the allocations that run and should run."""
    allocations = agent.get("/v1/allocations").json()
    return {each["ID"] for each in allocations if (each["DesiredStatus"], each["ClientStatus"]) == ("run", "running")}


def processes(ports_folder):
    """Return the process that answers on each port that a task has ever opened."""
    with requests.Session() as session:
        session.trust_env = False
        return {
            port.name: session.get(f"http://127.0.0.1:{port.name}", timeout=10).text for port in ports_folder.iterdir()
        }


def upgrade(agents, operator):
    """Run the script with the leader in the middle, so that an old leader is asked about a mixed cluster."""
    _, leader = wait_until(lambda: leader_of(agents), HEALTHY_SECONDS, "a leader")
    first, last = (agent for agent in agents if agent is not leader)

    def restart(agent):
        assert 0 != operator.ask("s1"), "the only allocation of a job is on s1"
        agent.kill(signal.SIGINT)
        agent.wait(30)
        other = last if agent is first else first
        assert 0 != operator.ask("--restart", other.name), "one server would be left"
        wait_until(lambda: other.put("/v1/jobs", batch_job(f"without-{agent.name}")).ok, 20, "a write with two servers")
        del agent.command
        agent.start()

    operator.run_loop([first, leader, last], restart)


def prove(commit, *, has_acls):
    """Upgrade a cluster of *commit*. Raises AssertionError."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as ends:
        folder = Path(name)
        ends.callback(unmount_below, folder)
        old = code_of(commit, folder / "old")
        agents = server_agents(folder, 3, BOTH_ROLES + ACL if has_acls else BOTH_ROLES)
        for agent in agents:
            agent.command = lambda: old
        ends.enter_context(running(*agents))
        operator = Operator(folder / "operator", agents, read_only_token(agents) if has_acls else "")
        ports = folder / "ports"
        ports.mkdir()
        run_job("web", agents, ports)
        run_job("single", agents[:1], ports)
        wait_until(lambda: len(processes(ports)) == len(running_allocations(agents[0])) == 4, HEALTHY_SECONDS, "tasks")
        before = processes(ports), running_allocations(agents[0])

        upgrade(agents, operator)

        assert 0 == operator.ask("--wait", "1m", "s2")
        assert 0 == operator.ask("--wait", "1m", "--accept", "single", "s1")
        assert 1 == operator.ask("s1")
        assert before == (processes(ports), running_allocations(agents[0])), "a task was lost"
        assert {f"without-{agent.name}" for agent in agents} <= {job for job, _ in agreed(agents)}
    print(f"{commit}, {'with' if has_acls else 'without'} ACLs: the loop upgraded 3 agents, and 4 tasks ran on")


def main():
    """Prove the upgrade from one commit."""
    parser = argparse.ArgumentParser(prog="python -m tests.integration.upgrade_loop")
    parser.add_argument("--from", dest="commit", default=LAST_RELEASE, help="the commit to upgrade from")
    commit = parser.parse_args().commit
    prove(commit, has_acls=False)
    prove(commit, has_acls=True)


if __name__ == "__main__":
    main()
