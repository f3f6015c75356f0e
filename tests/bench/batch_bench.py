"""One batch job of 500 allocations on two clients: until all are placed, and until all have finished.

The baselines run in turns with it: the last release, and a real Nomad if there is one.
Nomad needs root.
"""

import contextlib
import re
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from agent.shared.mounts import unmount_below
from tests.bench.figures import figure, progress, sized
from tests.harness.agents import batch_job, client_of, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of
from tests.tools import newest_nomad
from tests.unpacking import LAST_RELEASE

COUNT, CLIENTS, ROUNDS = sized(500, 2), sized(2, 1), sized(3, 1)
TASKS = sized({"silent": "/bin/true"}, {}) | {"with_output": "/bin/echo"}
_ALONE = """
disable_update_check = true
consul { auto_advertise = false server_auto_join = false client_auto_join = false }
client {
  gc_max_allocs     = 1000
  network_interface = "lo"
  options {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
"""


def measure(nomad=None, command=None, task="/bin/true"):
    """Return both times in seconds, of *nomad*, of the agent that *command* starts, or of today's."""
    progress(f"running {COUNT} allocations of {task} on {nomad or ('the release' if command else 'this agent')}")
    with contextlib.ExitStack() as stack:
        folders = [
            Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))) for _ in range(CLIENTS)
        ]
        for folder in folders:
            stack.callback(unmount_below, folder)
        [server] = server_agents(folders[0], 1)
        (folders[0] / "alone.hcl").write_text(_ALONE)
        for agent in (server, *(client_of(folder, [server]) for folder in folders)):
            agent.flags = ("-config", str(folders[0] / "alone.hcl"))
            if command:
                agent.command = lambda: command
            if nomad:
                # Its tasks have mounts, which end with the namespace.
                agent.command = lambda: ["unshare", "--mount", str(nomad)]
                agent.file.write_text(re.sub(r" raft = \S+", "", agent.file.read_text()))
            stack.enter_context(running(agent))
        wait_until(
            lambda: [node["Status"] for node in server.get("/v1/nodes").json()] == ["ready"] * CLIENTS, 60, "the nodes"
        )
        body = batch_job("many", COUNT, task)
        body["Job"]["Type"] = "batch"
        [group] = body["Job"]["TaskGroups"]
        group["EphemeralDisk"] = {"SizeMB": 10}
        group["Tasks"][0] |= {"Resources": {"CPU": 5, "MemoryMB": 32}, "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1}}

        def have(*states):
            counts = server.get("/v1/job/many/summary", 120).json()["Summary"]["g"]
            return sum(counts[state] for state in states) >= COUNT

        began = time.monotonic()
        server.put("/v1/jobs", body).raise_for_status()
        wait_until(lambda: have("Starting", "Running", "Complete"), 120, "all are placed")
        placed = time.monotonic() - began
        wait_until(lambda: have("Complete"), 400, "all have finished")
        return placed, time.monotonic() - began


def main():
    """Print the figures."""
    with tempfile.TemporaryDirectory() as folder:
        released = code_of(LAST_RELEASE, Path(folder))
        for name, task in TASKS.items():
            rounds = [[measure(command=each, task=task)[1] for each in (None, released)] for _ in range(ROUNDS)]
            ours, theirs = map(statistics.median, zip(*rounds, strict=True))
            print(figure(f"batch.{name}.against_release", ours, "s", theirs), flush=True)
    can_mount = subprocess.run(["unshare", "--mount", "true"], check=False).returncode == 0
    ours, theirs = measure(), measure(newest_nomad()) if newest_nomad() and can_mount else (None, None)
    for name, seconds, baseline in zip(("placed", "finished"), ours, theirs, strict=True):
        print(figure(f"batch.{name}", seconds, "s", baseline))


if __name__ == "__main__":
    main()
