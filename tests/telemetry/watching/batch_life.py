"""A Nomad's batch jobs in miniature: every change is sent as an event, and kept for the lists."""

from datetime import UTC, datetime

import msgspec

from telemetry.jobs.owner import Owner
from telemetry.jobs.runs import Runs
from telemetry.nomad import job_bodies as bodies

START = 1_800_000_000.0  # 08:00 UTC
HOURLY = bodies.Schedule(Enabled=True, Spec="0 * * * *")
HOURLY_ALONE = bodies.Schedule(Enabled=True, Spec="0 * * * *", ProhibitOverlap=True)
TASKS = [
    bodies.Task("main"),
    bodies.Task("before", bodies.TaskLifecycle("prestart")),
    bodies.Task("after", bodies.TaskLifecycle("poststop")),
]
NO_MEMORY = bodies.PlacementFailure(NodesEvaluated=1, DimensionExhausted={"memory": 1})


def nanoseconds(at):
    return int((START + at) * 1e9)


def moment(at):
    return None if at is None else datetime.fromtimestamp(START + at, UTC)


class Batch:
    """The job `job`, registered at second 0, and the `Runs` that follows it."""

    def __init__(self, **spec):
        self.runs, self.index = Runs(), 0
        self.jobs, self.allocations, self.evaluations = {}, {}, {}
        self.finished_children = 0
        self.register(0.0, **spec)

    def register(self, at, *, count=1, **spec):
        groups = [bodies.TaskGroup("g", count, Tasks=TASKS)]
        self.jobs["job"] = self._job("job", at, TaskGroups=groups, **spec)
        self.runs.register(self.jobs["job"], START + at)

    def child(self, at, name, *, parent="job", **spec):
        assert self.runs.has(parent)
        self.jobs[name] = self._job(name, at, ParentID=parent, **spec)
        self.runs.listed(self.jobs[name])

    def status(self, name, status, **more):
        self.index += 1
        self.finished_children += status == "dead"
        self.jobs[name] = msgspec.structs.replace(self.jobs[name], Status=status, ModifyIndex=self.index, **more)
        self.runs.listed(self.jobs[name])

    def evaluate(self, name, *, queued, failure=NO_MEMORY):
        self.index += 1
        self.evaluations[name] = bodies.Evaluation(
            "default",
            name,
            QueuedAllocations={"g": queued},
            FailedTGAllocs=failure and {"g": failure},
            ModifyIndex=self.index,
        )
        self.runs.evaluation(self.evaluations[name])

    def allocation(self, at, job, status, *, created, name=None, states=None, **more):
        self.index += 1
        events = [
            bodies.TaskEvent("Terminated", nanoseconds(at), ExitCode=1),
            bodies.TaskEvent("Not Restarting", nanoseconds(at), RestartReason="Policy allows no restarts"),
        ]
        main = bodies.TaskState(
            "running" if status == "running" else "dead",
            StartedAt=moment(created),
            FinishedAt=moment(None if status == "running" else at),
            Events=events if status == "failed" else None,
        )
        allocation = self.allocations[name or job] = bodies.Allocation(
            *(name or job, "default", job, "g", f"{job}.g[0]", status, more.pop("desired", "run")),
            ModifyIndex=self.index,
            CreateTime=nanoseconds(created),
            ModifyTime=nanoseconds(at),
            TaskStates={"main": main, "after": bodies.TaskState("pending")} if states is None else states,
            **more,
        )
        self.runs.allocation(allocation, START + at)

    def run(self, began, ended, status="complete", **more):
        """Start a child at *began*, which has *status* at *ended*; return its ID."""
        name = f"job/periodic-{began:.0f}"
        self.child(began, name)
        self.allocation(ended, name, status, created=began, **more)
        self.status(name, "running" if status == "running" else "dead")
        return name

    def collect(self, *names):
        """Remove children and their allocations without an event."""
        self.jobs = {name: job for name, job in self.jobs.items() if name not in names}
        self.allocations = {name: each for name, each in self.allocations.items() if each.JobID not in names}

    def merge(self, runs, at):
        """Deliver the lists to *runs*."""
        runs.register(self.jobs["job"], START + at)
        for job in self.jobs.values():
            runs.listed(self._stub(job))
        for allocation in reversed(self.allocations.values()):
            runs.allocation(allocation, START + at)
        for evaluation in self.evaluations.values():
            runs.evaluation(evaluation)
        runs.keep_only(self.jobs, self.allocations)
        return runs

    def results(self, at):
        """Return the series at *at*, after checking that neither a merge nor a restart changes them."""
        found = results(self.runs, at)
        assert found == results(self.merge(self.runs, at), at), "after a merge"
        assert found == results(self.merge(Runs(), at), at), "after a restart"
        return found

    def _job(self, name, at, **spec):
        self.index += 1
        indexes = {"JobModifyIndex": self.index, "ModifyIndex": self.index}
        return bodies.Job(name, "default", "batch", SubmitTime=nanoseconds(at), Status="pending", **indexes, **spec)

    def _stub(self, job):
        evaluation = self.evaluations.get(job.ID)
        group = bodies.GroupSummary(Queued=evaluation.QueuedAllocations["g"] if evaluation else 0)
        return bodies.JobStub(
            job.ID,
            ParentID=job.ParentID,
            Stop=job.Stop,
            SubmitTime=job.SubmitTime,
            JobSummary=bodies.Summaries({"g": group}, bodies.ChildrenSummary(self.finished_children), self.index),
            Periodic=job.Periodic is not None,
            Status=job.Status,
            ModifyIndex=job.ModifyIndex,
        )


def results(runs, at, owner=None):
    """Return each series by the end of its name: its value, or its value and the labels behind the job's."""
    found = {}
    for metric, value, labels in runs.samples(("default", "job"), owner or Owner(), START + at):
        extra = tuple(label for label in labels[2:] if label)
        found[metric.name.removeprefix("outrider_job_")] = (value, *extra) if extra else value
    return found
