"""Jobs and allocations for the tests of `why`: recorded from a Nomad 1.11.3, or made here. Times are in seconds."""

import gzip
import json
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from telemetry.nomad.job_bodies import (
    Allocation,
    Evaluation,
    Job,
    PlacementFailure,
    Strategy,
    Task,
    TaskEvent,
    TaskGroup,
    TaskState,
)

NS = 10**9
NOW = 1_800_000_000


@cache
def recorded():
    """For each job, the answers below /v1/job/ID; those after `nomad system gc` under "collected ID"."""
    return json.loads(gzip.decompress((Path(__file__).parents[2] / "golden/why-1.11.3.json.gz").read_bytes()))


def show(nomad, name, job=""):
    """Let a FakeNomad answer about *job* with the recording *name*."""
    bodies = dict(recorded()[name])
    bodies["deployment"] = next(iter(bodies["deployments"] or ()), None)
    for part, body in bodies.items():
        nomad.answers[f"/v1/job/{job or name.split()[-1]}/{part}"] = 200, json.dumps(body).encode()
    nomad.answers["/v1/regions"] = 200, b'["global"]'


def version(number, ago, *, stable=False, deploys=True, count=1, kind="service", tasks=(), services=None, **more):
    """A version of the job `web`. Raft indexes are seconds, so that they have the order of the times."""
    group = TaskGroup(
        "g", count, Tasks=[Task("app"), *tasks], Services=services, Update=Strategy(MaxParallel=int(deploys))
    )
    at = NOW - ago
    return Job(
        "web", "prod", kind, Stable=stable, JobModifyIndex=at, SubmitTime=at * NS, TaskGroups=[group], Version=number, **more
    )  # fmt: skip


def event(kind, ago, message="", **more):
    return TaskEvent(kind, (NOW - ago) * NS, DisplayMessage=message, **more)


def crash(started, ended, **more):
    """The events of one run that fails."""
    return [
        event("Started", started),
        event("Terminated", ended, **({"ExitCode": 3} | more)),
        event("Restarting", ended, RestartReason="Restart within policy"),
    ]


def task(events):
    started = [each.Time / NS for each in events if each.Type == "Started"]
    state = "running" if events[-1].Type == "Started" else "pending"
    return TaskState(state, datetime.fromtimestamp(started[-1], UTC) if started else None, Events=events, Restarts=1)


def allocation(ago, events=(), status="failed", *, slot=0, job="web", changed=0, **more):
    """An allocation that was created *ago*, whose task `app` has had *events*."""
    states = {"app": task([event("Received", ago), *events])}
    fields = {"NodeID": "n1", "NodeName": "client-1", "TaskStates": states, "DesiredStatus": "run"} | more
    return Allocation(
        f"{ago:08}-{slot}", "prod", job, "g", f"{job}.g[{slot}]", status,
        CreateIndex=NOW - ago, CreateTime=(NOW - ago) * NS, ModifyIndex=NOW - changed, ModifyTime=(NOW - changed) * NS,
        **fields,
    )  # fmt: skip


def unplaced(ago, **failure):
    at = NOW - ago
    return Evaluation(
        "prod", "web", FailedTGAllocs={"g": PlacementFailure(**failure)}, CreateIndex=at, CreateTime=at * NS
    )


def diff(name="Env[A]", old="1", new="2"):
    """Nomad's difference between two versions, in one field of the group."""
    field = {"Name": name, "Old": old, "New": new, "Type": "Edited"}
    return {"Type": "Edited", "TaskGroups": [{"Name": "g", "Type": "Edited", "Fields": [field]}]}
