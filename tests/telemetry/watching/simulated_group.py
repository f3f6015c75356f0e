"""A Nomad with one service group, second by second: it says what a real one would, and knows when the group serves."""

from dataclasses import dataclass, field
from datetime import UTC, datetime

from msgspec.structs import replace

from telemetry.nomad import job_bodies as bodies

START = 1_800_000_000
DEADLINE = 120
"""The group's `healthy_deadline`."""
NEVER = 10**9


def nanoseconds(second):
    return (START + second) * 10**9


def moment(second):
    return None if second is None else datetime.fromtimestamp(START + second, UTC)


@dataclass
class Task:
    state: str = "pending"
    starts_at: int = NEVER
    started: int | None = None
    finished: int | None = None
    restarts: int = 0
    events: list = field(default_factory=list)

    def event(self, kind, now, **more):
        self.events = [*self.events, bodies.TaskEvent(kind, nanoseconds(now) + len(self.events) * 1_000, **more)][-10:]


@dataclass(eq=False)
class Allocation:
    name: str
    slot: int
    created: int
    created_index: int
    tasks: dict
    is_rescheduled: bool
    status: str = "pending"
    desired: str = "run"
    modified: int = 0
    index: int = 0
    is_migrated: bool = False
    healthy: bool | None = None
    evaluated: int | None = None
    good_seconds: int = 0
    has_failed: bool = False
    replaced_by: str = ""

    @property
    def is_live(self):
        return self.desired == "run" and self.status in {"pending", "running"}

    @property
    def runs(self):
        mains = (task for name, task in self.tasks.items() if name.startswith("main"))
        return self.status == "running" and all(task.state == "running" for task in mains)

    def time_of_last(self, kind):
        """Return the time of the last event of *kind* in nanoseconds, or 0."""
        return max((each.Time for task in self.tasks.values() for each in task.events if each.Type == kind), default=0)


class SimulatedGroup:
    """*random* draws the shape of the job; `tick` is one second, and the other methods are operations and faults."""

    def __init__(self, random):
        self.random = random
        self.count = random.choice((1, 1, 2, 3))
        self.restart_delay = random.choice((1, 15, 15, 200))
        self.attempts = random.choice((0, 2, 1_000))
        self.reschedule_delay = random.choice((5, 30, NEVER))
        self.mains = ["main", "main2"][: random.choice((1, 2))]
        self.others = [name for name in ("sidecar", "prestart") if random.random() < 0.5]
        self.has_check = random.random() < 0.4
        self.now = self.index = 0
        self.lifetime, self.start_seconds, self.has_room, self.check_passes = NEVER, 1, True, True
        self.wanted, self.is_stopped = self.count, False
        self.allocations, self.versions, self.events, self.ended = [], [], [], 0
        self._register()

    @property
    def serves(self):
        return any(each.runs for each in self.allocations) and (self.check_passes or not self.has_check)

    @property
    def is_unknown(self):
        return any(each.status == "unknown" and each.desired == "run" for each in self.allocations)

    def live(self):
        return [each for each in self.allocations if each.is_live]

    def tick(self):
        self.now += 1
        self._schedule()
        for allocation in self.live():
            for name, task in allocation.tasks.items():
                if task.state == "pending" and self.now >= task.starts_at:
                    task.state, task.started, allocation.status = "running", self.now, "running"
                    task.event("Started", self.now)
                    self._changed(allocation)
                elif task.state == "running" and name == "main" and self.now - task.started >= self.lifetime:
                    self.crash(allocation, name)
                elif (
                    task.state == "running"
                    and name == "prestart"
                    and self.now >= allocation.tasks["main"].starts_at - 1
                ):
                    self._end(task)
                    self._changed(allocation)
            self._evaluate_health(allocation)

    def crash(self, allocation, name):
        task = allocation.tasks.get(name)
        if task is None or task.state != "running":
            return
        task.event("Terminated", self.now, ExitCode=1)
        allocation.has_failed = True
        if task.restarts < self.attempts:
            task.state, task.starts_at, task.restarts = "pending", self.now + self.restart_delay, task.restarts + 1
            task.event("Restarting", self.now, RestartReason="Restart within policy")
            allocation.status = "running" if any(t.state == "running" for t in allocation.tasks.values()) else "pending"
        else:
            task.state, task.finished = "dead", self.now
            task.event("Not Restarting", self.now, RestartReason="Exceeded allowed attempts")
            self._kill(allocation, "failed")
        self._changed(allocation)

    def replace(self, *, is_drain):
        """Stop every allocation on purpose, as a drain or an update of all at once does."""
        if not is_drain:
            self._register()
        for allocation in [each for each in self.allocations if each.desired == "run" and each.status != "unknown"]:
            self._stop(allocation, is_migrated=is_drain)
        self._schedule()

    def lose(self, allocation):
        allocation.status, allocation.desired = "lost", "stop"
        self.ended += 1
        self._changed(allocation)

    def disconnect(self, allocation):
        allocation.status = "unknown"
        self._changed(allocation)

    def reconnect(self):
        for allocation in [each for each in self.allocations if each.status == "unknown"]:
            allocation.status = "running" if any(t.state == "running" for t in allocation.tasks.values()) else "pending"
            self._changed(allocation)

    def want(self, count, *, is_stopped=False):
        """Scale, stop or start."""
        self.reconnect()
        self.wanted, self.is_stopped = count, is_stopped
        self._register()
        for allocation in self.allocations:
            if allocation.desired == "run" and (is_stopped or allocation.slot >= count):
                self._stop(allocation, is_migrated=False)

    def collect(self):
        self.allocations = [each for each in self.allocations if each.desired == "run"]

    def stub(self):
        queued = 0 if self.has_room else self.wanted
        summaries = bodies.Summaries({"g": bodies.GroupSummary(Queued=queued, Complete=self.ended)})
        job = self.versions[-1]
        return bodies.JobStub(
            "web", Type="service", Stop=job.Stop, JobModifyIndex=job.JobModifyIndex, JobSummary=summaries
        )

    def body(self, allocation):
        states = {
            name: bodies.TaskState(task.state, moment(task.started), moment(task.finished), task.events, task.restarts)
            for name, task in allocation.tasks.items()
        }
        return bodies.Allocation(
            allocation.name,
            "default",
            "web",
            "g",
            f"web.g[{allocation.slot}]",
            allocation.status,
            allocation.desired,
            ModifyIndex=allocation.index,
            CreateIndex=allocation.created_index,
            CreateTime=nanoseconds(allocation.created),
            ModifyTime=nanoseconds(allocation.modified),
            NextAllocation=allocation.replaced_by,
            DesiredTransition=bodies.Transition(allocation.is_migrated),
            DeploymentStatus=bodies.AllocationHealth(allocation.healthy, moment(allocation.evaluated)),
            RescheduleTracker=bodies.Reschedules() if allocation.is_rescheduled else None,
            TaskStates=states,
        )

    def _register(self):
        self.index += 1
        cycles = {
            "sidecar": bodies.TaskLifecycle("prestart", Sidecar=True),
            "prestart": bodies.TaskLifecycle("prestart"),
        }
        strategy = bodies.Strategy(HealthyDeadline=DEADLINE * 10**9)
        group = bodies.TaskGroup(
            "g",
            self.wanted,
            Tasks=[bodies.Task(name, cycles.get(name)) for name in (*self.mains, *self.others)],
            Services=[bodies.Service("web", "nomad", [bodies.Check()])] if self.has_check else None,
            Update=strategy,
            Migrate=strategy,
        )
        job = bodies.Job(
            "web",
            "default",
            "service",
            Stop=self.is_stopped,
            JobModifyIndex=self.index,
            CreateIndex=1,
            Version=self.versions[-1].Version + 1 if self.versions else 0,
            TaskGroups=[group],
        )
        self.versions = [*self.versions, job][-6:]
        self.events.append(
            bodies.Event("JobDeregistered" if job.Stop else "JobRegistered", self.index, bodies.Payload(job))
        )

    def _schedule(self):
        for slot in range(self.wanted if self.has_room and not self.is_stopped else 0):
            last = next((each for each in reversed(self.allocations) if each.slot == slot), None)
            is_due = last is not None and last.status == "failed" and self.now >= last.modified + self.reschedule_delay
            if last is not None and last.desired == "run" and not is_due:
                continue
            self.index += 1
            tasks = {name: Task(starts_at=self.now + 1) for name in self.others}
            tasks |= {
                name: Task(starts_at=self.now + self.start_seconds + 2 * bool(self.others)) for name in self.mains
            }
            new = Allocation(f"a{self.index}", slot, self.now, self.index, tasks, is_rescheduled=is_due)
            if last is not None and not last.replaced_by:
                last.desired, last.replaced_by = "stop", new.name
                self._changed(last)
            self.allocations.append(new)
            self._changed(new)

    def _evaluate_health(self, allocation):
        is_good = allocation.runs and (self.check_passes or not self.has_check)
        allocation.good_seconds = allocation.good_seconds + 1 if is_good else 0
        if allocation.healthy is None and (allocation.good_seconds > 12 or self.now >= allocation.created + DEADLINE):
            allocation.healthy, allocation.evaluated = allocation.good_seconds > 12, self.now
            self._changed(allocation)
            if allocation.healthy:
                self.versions[-1] = replace(self.versions[-1], Stable=True)

    def _stop(self, allocation, *, is_migrated):
        if allocation.is_live:
            self._kill(allocation, "complete")
        allocation.desired, allocation.is_migrated = "stop", is_migrated
        self._changed(allocation)

    def _kill(self, allocation, status):
        for task in allocation.tasks.values():
            if task.state != "dead":
                task.event("Killing", self.now)
                self._end(task)
        allocation.status = status
        self.ended += 1

    def _end(self, task):
        if task.state == "running":
            task.event("Terminated", self.now)
        task.state, task.finished = "dead", self.now

    def _changed(self, allocation):
        self.index += 1
        allocation.index, allocation.modified = self.index, self.now
        self.events.append(
            bodies.Event("AllocationUpdated", self.index, bodies.Payload(allocation=self.body(allocation)))
        )
