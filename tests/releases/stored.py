"""Records what a release's agent stores: `python -m tests.releases.stored COMMIT`. It writes to `tests/releases/COMMIT/`.

`agent.tar.xz` is the data directory of a killed agent. `jobs.tar.xz` has a log, a snapshot and a client's state, with
jobs of every shape that the release accepts.
"""

import json
import os
import random
import shutil
import subprocess
import sys
import tarfile
import tempfile
from contextlib import ExitStack
from pathlib import Path

from agent.shared.mounts import unmount_below
from tests.agent.model.test_stored import WELL_FORMED, body
from tests.harness.agents import batch_job, server_agents
from tests.harness.waiting import wait_until
from tests.integration.upgrade import end, task_of
from tests.unpacking import check_out

BOTH_ROLES = 'client { enabled = true }\nplugin "raw_exec" { config { enabled = true } }\n'
SOURCE = 'job "job-00" {}\n'
LARGE = {"text": "x" * 200_000}
"""The meta of a group. A job with three such groups needs a compressed command."""
RECORDS = {
    "/v1/namespace/team": {"Name": "team", "Description": "kept"},
    "/v1/node/pool/gpu": {"Name": "gpu", "Description": "kept"},
}
TEMPLATE = {"DestPath": "local/job", "EmbeddedTmpl": '{{ env "NOMAD_JOB_ID" }}'}

_CONFIG = BOTH_ROLES + 'server { raft_snapshot_threshold = 16 }\nclient { network_interface = "lo" }\n'
_NODE_SECRET = "00000000-0000-4000-8000-000000000000"
# The keyring is part of the state, and the files are committed. So the root key is all zeros, and signs nothing.
_WITHOUT_SECRETS = """\
from types import SimpleNamespace
from agent.endpoints import keyring
keyring.os = SimpleNamespace(urandom=bytes)
keyring.identity.new_signing_key = bytes
from compose.cli import main
main()
"""


def record_agent(code: Path, archive: Path) -> None:
    """Fill an agent that runs *code*, kill it while a task runs, and pack its data directory into *archive*."""
    folder = Path(tempfile.gettempdir(), "outrider-recorded")  # A client stores this path.
    folder.mkdir()
    with ExitStack() as ends:
        ends.callback(shutil.rmtree, folder)
        ends.callback(unmount_below, folder)
        (agent,) = server_agents(folder, 1, _CONFIG)
        (folder / "data-s1/client").mkdir(parents=True)
        (folder / "data-s1/client/secret-id").write_text(_NODE_SECRET)
        agent.command = lambda: ("env", f"PYTHONPATH={code}", sys.executable, "-P", "-c", _WITHOUT_SECRETS)
        ends.callback(_end_task, folder)
        ends.callback(agent.close)
        agent.start().ready().leads()
        wait_until(lambda: agent.put("/v1/var/kept", {"Items": {"a": "b"}}).ok, 60, "a variable is stored")
        for path, record in RECORDS.items():
            assert agent.put(path, record).ok
        assert agent.put("/v1/jobs", batch_job("job-00") | {"Submission": {"Source": SOURCE, "Format": "hcl2"}}).ok
        for number in range(1, 25):
            assert agent.put("/v1/jobs", batch_job(f"job-{number:02}")).ok
        runs = batch_job("runs", 1, "/bin/sh", "-c", "while sleep 1; do :; done", str(folder))
        runs["Job"]["TaskGroups"][0]["Tasks"][0]["Templates"] = [TEMPLATE]
        assert agent.put("/v1/jobs", runs).ok
        wait_until(lambda: task_of(folder), 60, "the task")
        wait_until(
            lambda: agent.get("/v1/job/runs/allocations").json()[0]["ClientStatus"] == "running", 60, "its state"
        )
        job = batch_job("job-24")["Job"]  # last, so that no snapshot replaces the command
        job["TaskGroups"] = [job["TaskGroups"][0] | {"Name": group, "Meta": LARGE} for group in "abc"]
        assert agent.put("/v1/jobs", {"Job": job}).ok
        agent.kill()
        agent.wait()
        _pack(folder / "data-s1", archive)


def record_jobs(code: Path, archive: Path) -> None:
    """Pack what `stored_jobs.py` writes with *code*. Some jobs are posted twice, and some have several versions."""
    rng = random.Random(7)
    posted = [body(f"job-{rng.randrange(100)}", rng) for _ in range(300)]
    script = Path(__file__).with_name("stored_jobs.py")
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "posted.json").write_text(json.dumps([*posted, *posted[-100:], *WELL_FORMED]))
        subprocess.run([sys.executable, "-P", script, folder], env=os.environ | {"PYTHONPATH": str(code)}, check=True)
        _pack(Path(folder), archive)


def _end_task(folder: Path) -> None:
    """A task outlives its agent, and today's agent would adopt it."""
    while process := task_of(folder):
        end(process)


def _pack(folder: Path, archive: Path) -> None:
    with tarfile.open(archive, "w:xz") as packed:
        packed.add(folder, ".", filter=lambda each: each if each.isfile() or each.isdir() else None)


def record(commit: str, out: Path) -> None:
    """Write both archives to the folder *out* with the code of *commit*."""
    out.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as code:
        check_out(commit, Path(code))
        record_agent(Path(code), out / "agent.tar.xz")
        record_jobs(Path(code), out / "jobs.tar.xz")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python -m tests.releases.stored COMMIT")
    record(sys.argv[1], Path(__file__).with_name(sys.argv[1]))
