"""Upgrade a running cluster one agent at a time, under writes and with a running task: `make upgrade FROM=COMMIT`.

Three servers and a client run the code of an earlier commit, taken from git. Each is stopped, followers first, and
started again with today's code. The exit code says whether an acknowledged write, the leader or the task was lost.
"""

import argparse
import signal
import sys
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil

from agent.shared.mounts import unmount_below
from tests.harness.agents import batch_job, client_of, leader_of, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.integration.writers import Writer, agreed
from tests.unpacking import LAST_RELEASE, check_out

HEALTHY_SECONDS = 60


def code_of(commit, folder):
    """Unpack *commit* into *folder*, and return the command that runs its `outrider`."""
    check_out(commit, folder)
    # Without -P the working directory would come first, and with it today's code.
    return ("env", f"PYTHONPATH={folder}", sys.executable, "-P", "-c", "from compose.cli import main; main()")


def is_healthy(agent):
    """Tell whether *agent* answers and its leader counts every server as healthy."""
    answer = agent.get("/v1/operator/autopilot/health")
    return answer.status_code == 200 and answer.json()["Healthy"] and len(answer.json()["Servers"]) == 3


def task_of(folder):
    """Return the process of the job's task: its own mark is the folder in its arguments."""
    found = [each for each in psutil.process_iter(["cmdline"]) if (each.info["cmdline"] or [])[-1:] == [f"{folder}"]]
    return min((each.pid for each in found), default=None)


def end(task):
    """End the process *task* where its client could not."""
    with suppress(psutil.NoSuchProcess):
        psutil.Process(task).kill()


def deployed(server, version):
    """Run a version of a service in the namespace `team`, and wait until it has replaced the last one."""
    body = batch_job("web", 2, "/bin/sleep", str(300 + version))
    body["Job"] |= {"Namespace": "team", "Update": {"MinHealthyTime": 10**9}}
    assert server.put("/v1/jobs", body).ok

    def running():
        return [
            each["JobVersion"]
            for each in server.get("/v1/job/web/allocations?namespace=team").json()
            if each["ClientStatus"] == "running"
        ]

    wait_until(lambda: running() == [version] * 2, HEALTHY_SECONDS, f"version {version} runs")


def upgrade(servers, client):
    """Restart each agent with today's code: a follower, the leader, the other follower, the client. Deploy between them."""
    leader = wait_until(lambda: leader_of(servers), HEALTHY_SECONDS, "a leader")[1]
    first, last = (each for each in servers if each is not leader)
    first.put("/v1/namespace/team", {})
    for version, agent in enumerate([first, leader, last, client]):
        if agent is client:
            wait_until(lambda: first.put("/v1/var/x", {"Items": {"a": "b"}}).ok, HEALTHY_SECONDS, "a variable is taken")
        deployed(first, version)
        agent.kill(signal.SIGINT)
        agent.wait(30)
        del agent.command
        agent.start().ready()
        seconds, _ = wait_until(lambda: is_healthy(servers[0]), HEALTHY_SECONDS, "three healthy servers")
        print(f"{agent.name}: upgraded, all servers healthy after {seconds:.1f} s", flush=True)


def main():
    """Upgrade, compare, and return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.integration.upgrade")
    parser.add_argument("--from", dest="commit", default=LAST_RELEASE, help="the commit to upgrade from")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, ExitStack() as ends:
        folder = Path(name)
        ends.callback(unmount_below, folder)
        old = code_of(options.commit, folder / "old")
        servers = server_agents(folder, 3)
        client = client_of(folder, servers)
        for agent in (*servers, client):
            agent.command = lambda: old
        ends.enter_context(running(*servers, client))
        servers[0].put("/v1/jobs", batch_job("task", 1, "/bin/sh", "-c", "while sleep 1; do :; done", str(folder)))
        _, task = wait_until(lambda: task_of(folder), HEALTHY_SECONDS, "the task")
        ends.callback(end, task)

        with Writer(servers) as writer:
            upgrade(servers, client)
        deployed(servers[0], 4)
        assert [4, 3] == [
            each["JobVersion"] for each in servers[0].get("/v1/job/web/deployments?namespace=team").json()
        ][:2]
        servers[0].put("/v1/jobs?namespace=team", batch_job("web"))
        lost = set(writer.acknowledged) - {id_ for id_, _ in agreed(servers)}
        ran_on = psutil.pid_exists(task) and task_of(folder) == task
        servers[0].put("/v1/jobs", batch_job("task"))
        wait_until(lambda: task_of(folder) is None, HEALTHY_SECONDS, "the task ends")
    print(
        f"{len(writer.acknowledged)} writes acknowledged, {len(lost)} lost; the task {'ran on' if ran_on else 'DIED'}"
    )
    return 0 if writer.acknowledged and not lost and ran_on else 1


if __name__ == "__main__":
    sys.exit(main())
