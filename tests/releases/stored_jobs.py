"""Runs with a release's code: registers the jobs that it accepts, and writes its log, snapshot and client state.

The first argument is a folder with `posted.json`.
"""

import logging
import sys
from pathlib import Path

import msgspec

from agent.client.state import StateStore
from agent.http.decode import read_json
from agent.http.jobs import posted_job
from agent.model import canonical, command, limits, validation
from agent.model.alloc import Allocation
from agent.state import fsm, snapshot
from agent.state.store import State


def accepted(body):
    """Return the job that the release stores for *body*; None if the release refuses it."""
    try:
        job = canonical.canonicalize(posted_job(read_json(msgspec.json.encode({"Job": body}))))
        return None if validation.refusal(job) or limits.refusal(job) else job
    except Exception:  # noqa: BLE001 - a release answers each of these with an error
        return None


def write(folder):
    """Write `log`, `snapshot`, `jobs.json` (all versions, as the API shows them) and the state of a client."""
    state, log, client = State(), [], StateStore(folder, logging.getLogger())
    for job in filter(None, map(accepted, msgspec.json.decode((folder / "posted.json").read_bytes()))):
        log.append(command.encode(command.RegisterJob(request_id=f"{len(log)}", at=1, job=job)))
        state = fsm.apply_bytes(state, len(log), log[-1]).state
    for job in state.jobs_by_key.values():
        ids = {"id": job.id, "eval_id": "e", "node_id": "n", "job_id": job.id}
        client.save(Allocation(**ids, name="a", node_name="n", task_group="g", job=job), {})
    (folder / "log").write_bytes(msgspec.msgpack.encode(log))
    (folder / "snapshot").write_bytes(snapshot.dump(state))
    (folder / "jobs.json").write_bytes(
        msgspec.json.encode({key[1]: each for key, each in state.versions_by_key.items()})
    )


if __name__ == "__main__":
    write(Path(sys.argv[1]))
