"""Has a release's agent write a data directory. It holds the keyring, so it is made at test time and never committed."""

import tarfile
import tempfile
from contextlib import ExitStack
from pathlib import Path

from agent.shared.mounts import unmount_below
from tests.harness.agents import batch_job, server_agents
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of, end, task_of

BOTH_ROLES = 'client { enabled = true }\nplugin "raw_exec" { config { enabled = true } }\n'
_SNAPSHOTS = "server { raft_snapshot_threshold = 16 }\n"


SOURCE = 'job "job-00" {}\n'
LARGE = {"text": "x" * 200_000}
"""The meta of a group. A job with three such groups needs a compressed command."""
WITHOUT_FILES = ("0.1.0", "6adc53b")
"""The releases that store neither job files nor compressed commands."""
RECORDS = {
    "/v1/namespace/team": {"Name": "team", "Description": "kept"},
    "/v1/node/pool/gpu": {"Name": "gpu", "Description": "kept"},
}


def record(commit, archive):
    """Fill an agent of *commit*, kill it while a task runs, and pack its data directory into *archive*."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as ends:
        folder = Path(name)
        ends.callback(unmount_below, folder)
        (agent,) = server_agents(folder, 1, BOTH_ROLES + _SNAPSHOTS)
        command = code_of(commit, folder / "code")
        agent.command = lambda: command
        ends.callback(agent.close)
        agent.start().ready().leads()
        wait_until(lambda: agent.put("/v1/var/kept", {"Items": {"a": "b"}}).ok, 60, "a variable is stored")
        for path, body in RECORDS.items():
            assert agent.put(path, body).ok
        assert agent.put("/v1/jobs", batch_job("job-00") | {"Submission": {"Source": SOURCE, "Format": "hcl2"}}).ok
        for number in range(1, 25):
            assert agent.put("/v1/jobs", batch_job(f"job-{number:02}")).ok
        agent.put("/v1/jobs", batch_job("runs", 1, "/bin/sh", "-c", "while sleep 1; do :; done", name))
        _, task = wait_until(lambda: task_of(folder), 60, "the task")
        wait_until(
            lambda: agent.get("/v1/job/runs/allocations").json()[0]["ClientStatus"] == "running", 60, "its state"
        )
        if commit not in WITHOUT_FILES:  # last, so that no snapshot replaces the command
            job = batch_job("job-24")["Job"]
            job["TaskGroups"] = [job["TaskGroups"][0] | {"Name": group, "Meta": LARGE} for group in "abc"]
            assert agent.put("/v1/jobs", {"Job": job}).ok
        agent.kill()
        agent.wait()
        with tarfile.open(archive, "w:gz") as packed:
            packed.add(folder / "data-s1", ".", filter=lambda each: each if each.isfile() or each.isdir() else None)
        end(task)
