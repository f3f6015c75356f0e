"""A Nomad that runs many short batch jobs, and a workload that follows its events and lists."""

import msgspec

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.workload import Workload
from telemetry.nomad import job_bodies as bodies
from tests.telemetry.watching.batch_life import START, moment, nanoseconds

GROUPS = [bodies.TaskGroup("g", 1, Tasks=[bodies.Task("main")])]


class Batches:
    def __init__(self, defaults=(), thresholds=None):
        self.now, self.index, self.count = 0.0, 0, 0
        self.jobs, self.allocations, self.opened = {}, {}, []
        self.reads = 0
        self.workload = Workload()
        self.configure(defaults, thresholds)

    def configure(self, defaults=(), thresholds=None):
        self.defaults, self.thresholds = defaults, thresholds or Thresholds()
        self.workload.alert_store.thresholds = self.thresholds
        self.workload.configure(defaults, has_consul=False, thresholds=self.thresholds)

    def restart(self, defaults=None):
        runs = msgspec.json.decode(msgspec.json.encode(self.workload.stored_runs()), type=list[StoredRuns])
        self.workload = Workload((), (), AlertStore(self.workload.alert_store.records()), runs=runs)
        self.configure(self.defaults if defaults is None else defaults, self.thresholds)
        self.list()

    def submit(self, name, kind="batch", **more):
        self.index += 1
        indexes = dict.fromkeys(("CreateIndex", "JobModifyIndex", "ModifyIndex"), self.index)
        if earlier := self.jobs.get(name):
            indexes |= {"CreateIndex": earlier.CreateIndex, "Version": earlier.Version + 1}
        if earlier_run := self.allocations.pop(name, None):
            self.allocations[earlier_run.ID] = earlier_run
        self.jobs[name] = bodies.Job(
            name, "ci", kind, SubmitTime=nanoseconds(self.now), TaskGroups=GROUPS, Status="running", **indexes, **more
        )
        self._send("JobRegistered", job=self.jobs[name])

    def run(self, name, *, code=0, seconds=12, **more):
        """Submit a job that ends after a second, and wait until *seconds* have passed."""
        self.submit(name, **more)
        self.index += 1
        events = [
            bodies.TaskEvent("Terminated", nanoseconds(self.now + 1), ExitCode=code),
            bodies.TaskEvent("Not Restarting", nanoseconds(self.now + 1), RestartReason="Policy allows no restarts"),
        ]
        state = bodies.TaskState(
            "dead", StartedAt=moment(self.now), FinishedAt=moment(self.now + 1), Events=events if code else None
        )
        self.allocations[name] = bodies.Allocation(
            *(f"of-{name}-{self.index}", "ci", name, "g", f"{name}.g[0]", "failed" if code else "complete", "run"),
            ModifyIndex=self.index,
            CreateTime=nanoseconds(self.now),
            ModifyTime=nanoseconds(self.now + 1),
            TaskStates={"main": state},
        )
        self.now += 1
        self._send("AllocationUpdated", allocation=self.allocations[name])
        self.jobs[name] = msgspec.structs.replace(self.jobs[name], Status="dead", ModifyIndex=self.index)
        self._send("JobRegistered", job=self.jobs[name])
        self.wait(seconds - 1)

    def runs(self, outcomes, name="build-{:08x}", **more):
        """Run one job for each letter. F fails."""
        for outcome in outcomes:
            self.count += 1
            self.run(name.format(self.count), code=int(outcome == "F"), **more)

    def purge(self, name):
        self.index += 1
        self.allocations.pop(name, None)
        self._send("JobDeregistered", job=self.jobs.pop(name))

    def collect(self):
        self.jobs = {name: job for name, job in self.jobs.items() if job.Status != "dead"}
        self.allocations = {name: each for name, each in self.allocations.items() if each.JobID in self.jobs}
        self.list()

    def list(self):
        fields = ("Namespace", "ParentID", "JobModifyIndex", "ModifyIndex", "SubmitTime", "Status", "Type", "Stop")
        stubs = [bodies.JobStub(job.ID, **{name: getattr(job, name) for name in fields}) for job in self.jobs.values()]
        self.workload.indexed(self.index, stubs, START + self.now, lambda *_: True)
        read = [self.jobs[stub.ID] for stub in self.workload.changed(stubs, START + self.now)]
        self.reads += len(read)
        self.workload.load(read, stubs, self.allocations.values(), [], START + self.now)
        self.wait(1)

    def wait(self, seconds):
        """Evaluate each second at first, and then rarely."""
        began = self.now
        for passed in sorted({*range(1, min(seconds, 12)), *range(0, seconds, max(10, seconds // 8)), seconds} - {0}):
            self.now = began + passed
            self.workload.evaluate(START + self.now)
            known = {(record.subject, record.opened_at) for record in self.opened}
            self.opened += (each for each in self.open.values() if (each.subject, each.opened_at) not in known)

    @property
    def open(self):
        return {subject[1]: record for subject, record in self.workload.alert_store.open(RUN_FAILED).items()}

    @property
    def endings(self):
        return {record.subject[1]: record.ending for record in self.workload.alert_store.ended(RUN_FAILED, 0)}

    @property
    def reported(self):
        """The title, or else the subject, of each record that has opened."""
        return [record.title or record.subject[1] for record in self.opened]

    def _send(self, kind, **payload):
        self.workload.apply([bodies.Event(kind, self.index, bodies.Payload(**payload))], START + self.now)
