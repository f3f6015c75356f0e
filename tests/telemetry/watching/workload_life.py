"""Feeds a workload with events about jobs, allocations and deployments."""

from datetime import UTC, datetime

from telemetry.catalogue.workload import PAGED
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import (
    Allocation,
    AllocationHealth,
    Deployment,
    DeploymentGroup,
    Event,
    Job,
    Payload,
    TaskEvent,
    TaskGroup,
    TaskState,
    Transition,
)

START = 1_800_000_000.0


def moment(seconds):
    return datetime.fromtimestamp(START + seconds, UTC)


class Life:
    """A workload whose events come at seconds since the start."""

    def __init__(self, *, defaults=()):
        self.workload = Workload(defaults)
        self.index = 0

    def job(self, at=0.0, *, count=1, kind="service", name="web", meta=None, stop=False, scaling=None, **more):
        self.index += 1
        job = Job(
            ID=name,
            Namespace="default",
            Type=kind,
            Stop=stop,
            JobModifyIndex=self.index,
            SubmitTime=int((START + at) * 1e9),
            Meta=meta,
            TaskGroups=more.pop("TaskGroups", [TaskGroup("g", count, scaling)]),
            **more,
        )
        self._apply(at, Payload(job=job), "JobDeregistered" if stop else "JobRegistered")

    def allocation(self, at, status, *, name="a1", created=0.0, started=None, failed=(), job="web", slot=0, **more):
        """Report an allocation; *failed* are the times at which its task ended with code 1."""
        self.index += 1
        events = [
            event
            for each in failed
            for event in (
                TaskEvent("Terminated", int((START + each) * 1e9), ExitCode=1, Details=more.pop("details", None)),
                TaskEvent("Restarting", int((START + each) * 1e9) + 1, RestartReason="Restart within policy"),
            )
        ]
        state = TaskState(
            "running" if status in {"running", "lost"} else "dead",
            StartedAt=moment(created if started is None else started) if status != "pending" or failed else None,
            Events=events,
        )
        migrate, healthy = more.pop("migrate", None), more.pop("healthy", None)
        allocation = Allocation(
            ID=name,
            Namespace="default",
            JobID=job,
            TaskGroup=more.pop("group", "g"),
            Name=f"{job}.g[{slot}]",
            ClientStatus=status,
            DesiredStatus=more.pop("desired", "run"),
            ModifyIndex=self.index,
            CreateTime=int((START + created) * 1e9),
            ModifyTime=int((START + at) * 1e9),
            DesiredTransition=Transition(migrate),
            DeploymentStatus=AllocationHealth(healthy),
            TaskStates={"t": state},
            **more,
        )
        self._apply(at, Payload(allocation=allocation))

    def deployment(self, at, status, *, deadline=600.0, healthy=0, name="d1", created=1, description="", **group):
        self.index += 1
        groups = {"g": DeploymentGroup(1, HealthyAllocs=healthy, RequireProgressBy=moment(deadline), **group)}
        deployment = Deployment(
            name, "default", "web", status, description, created, self.index, int((START + at) * 1e9), groups
        )
        self._apply(at, Payload(deployment=deployment))

    def results(self, at):
        """Return every series by its name without the beginning: the value, or values by the labels behind the group."""
        found = {}
        for metric, value, labels in self.workload.samples(START + at):
            if metric is PAGED and not value:
                continue  # the end of a page
            extra = tuple(label for label in labels[2:] if label not in {"", "g"})
            name = metric.name.removeprefix("outrider_job_")
            found[name] = {**found.get(name, {}), extra: value} if extra else value
        return found

    def _apply(self, at, payload, kind="AllocationUpdated"):
        self.workload.apply([Event(kind, self.index, payload)], START + at)
