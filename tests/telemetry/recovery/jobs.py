"""The jobs of the simulated region. Each has one group, and just enough of a scheduler to fill it."""

from collections import Counter
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field, replace

from tests.telemetry.recovery.allocations import Allocation, Deployment
from tests.telemetry.recovery.region import DAY, HOUR, Region

VERSIONS_KEPT = 6
CRON = {60.0: "* * * * *", HOUR: "0 * * * *", DAY: "0 0 * * *"}
_COLUMNS = {"pending": "Starting", "running": "Running", "unknown": "Unknown"}


def always(_):
    return True


def never(_):
    return False


@dataclass(eq=False)
class Job:
    """A job's specification, and how its tasks behave. `submit` registers it."""

    region: Region
    name: str
    kind: str = "service"
    _: KW_ONLY
    namespace: str = "shop"
    pool: str = "default"
    group: str = "g"
    other_groups: tuple[dict, ...] = ()
    """The specifications of further groups, for which nothing is placed."""
    count: int = 1
    maximum: int = 0
    tasks: tuple[str, ...] = ("main",)
    provider: str = ""
    """Who checks and lists the group's service: "nomad", "consul", or "" for a group without a service."""
    service: str = ""
    """The name of the service in Consul, if it is not the job's."""
    variable: str = ""
    """The variable that its template reads."""
    needs: str = ""
    """The service that its template reads."""
    first_client: int = 0
    """The place in its pool of the client that gets slot 0."""
    has_check: bool = True
    migrates_data: bool = False
    meta: dict[str, str] = field(default_factory=dict)
    has_deployments: bool = True
    progress_seconds: float = 600.0
    restarts: float = 2
    restart_seconds: float = 17.0
    reschedule_seconds: float = 0.0
    """0 turns rescheduling off."""
    disconnects: bool = False
    period: float = 0.0
    may_overlap: bool = True
    is_parameterized: bool = False
    parent: Job | None = None

    crashes: Callable = never
    passes: Callable = always
    is_registered: bool = True
    """Whether the catalog has its running allocations."""
    start_seconds: float = 0.0
    """How long a new allocation needs to start its tasks, as for a download."""
    waits_for: str = ""
    has_room: bool = True
    run_seconds: float = 0.0
    """How long a batch task runs. With 0, it runs until `finish`."""
    launches: bool = True

    def __post_init__(self):
        self.key = self.namespace, self.name
        self.body, self.versions, self.deployment, self.evaluation = {}, [], None, None
        self.changed_at, self.queued, self.dead_children = self.region.now, 0, 0
        self.ended, self.spent = Counter(), set()
        """The ended allocations by status, and the slots that the scheduler does not fill again."""

    @property
    def is_parent(self):
        return bool(self.period or self.is_parameterized)

    @property
    def healthy_seconds(self):
        """The `healthy_deadline` of an update and of a drain."""
        return self.progress_seconds / 2

    @property
    def is_listed(self):
        return self.region.jobs.get(self.key) is self

    @property
    def is_garbage(self):
        return self.body["Status"] == "dead" and (self.body["Stop"] or (self.kind == "batch" and not self.is_parent))

    def allocations(self):
        return [each for each in self.region.allocations.values() if each.job is self]

    def live(self):
        return [each for each in self.allocations() if each.is_live]

    def children(self):
        return [each for each in self.region.jobs.values() if each.parent is self]

    # What an operator does.

    def submit(self, *, canaries=0, **changes):
        """Register a version that replaces the allocations."""
        is_new = not self.is_listed
        self._register("JobRegistered", changes, canaries=canaries)
        self.spent = set()
        if self.kind == "service" and self.has_deployments and self.count:
            self.deployment = Deployment(self, canaries)
        if canaries:
            Allocation(self, 0, self._clients()[0], is_canary=True)
        if self.period and is_new:
            created = self.body["CreateIndex"]
            self.region.every(
                self.period, self._launch, until=lambda: not self.is_listed or created != self.body["CreateIndex"]
            )
        self.schedule()
        return self

    def scale(self, count):
        """Register a version that keeps the allocations."""
        self._register("JobRegistered", {"count": count})
        for each in self.live():
            each.version = self.body["Version"]
        self.schedule()

    def configure(self, **meta):
        """Change `meta`, and leave the allocations as they are."""
        self.meta = self.meta | meta
        self.scale(self.count)

    def stop(self):
        self._register("JobDeregistered", {}, is_stopped=True)
        self._deregister()

    def purge(self):
        self.region.write("jobs")
        del self.region.jobs[self.key]
        self.region.publish("Job", "JobDeregistered", self.body)
        self._deregister()
        if not self.is_parent:
            self.region.deregistrations.append(self.evaluation)
        self.region.drop(self)

    def run(self, **changes):
        """Start a child now, as `nomad job dispatch` and `nomad job periodic force` do."""
        now = int(self.region.now)
        name = f"periodic-{now}" if self.period else f"dispatch-{now}-{self.region.uuid()[:8]}"
        child = replace(self, name=f"{self.name}/{name}", parent=self, period=0.0, is_parameterized=False, **changes)
        return child if child.key in self.region.jobs else child.submit()

    # What Nomad does.

    def schedule(self):
        if self.is_parent or self.body["Stop"] or not self.is_listed:
            return
        clients = self._clients()
        slots = [each.id for each in clients] if self.kind == "system" else range(self.count)
        keeps_old = self.deployment is not None and self.deployment.awaits_promotion
        # One plan stops them all, so no client reports an end before the others are stopped.
        for each in sorted(self.live(), key=lambda each: each.client.is_up):
            is_outdated = each.version != self.body["Version"] and not keeps_old
            if is_outdated or (self.kind != "system" and each.slot not in slots):
                each.stop("alloc not needed due to job update")
        taken = self.spent | {each.slot for each in self.live()}
        empty = [each for each in slots if each not in taken] if self.count else []
        queued, self.queued = self.queued, 0 if clients and self.has_room else len(empty)
        for slot in () if self.queued else empty:
            if self.kind == "system":
                Allocation(self, slot, self.region.clients[slot])
            else:
                Allocation(self, slot, clients[(self.first_client + slot) % len(clients)])
        if empty or queued:
            failure = {"NodesEvaluated": len(clients), "DimensionExhausted": {"memory": 1} if clients else None}
            failed = {self.group: failure} if self.queued else None
            self._evaluate("job-register", QueuedAllocations={self.group: self.queued}, FailedTGAllocs=failed)

    def failed(self, allocation):
        """Reschedule a failed allocation after the delay, if the job allows that."""
        self.spent.add(allocation.slot)

        def reschedule():
            if self.is_listed and allocation.version == self.body["Version"]:
                self.spent.discard(allocation.slot)
                successor = Allocation(self, allocation.slot, allocation.client, previous=allocation)
                allocation.stop("alloc was rescheduled because it failed", NextAllocation=successor.id)
            elif allocation.id in self.region.allocations:
                allocation.stop("alloc not needed due to job update")

        if self.reschedule_seconds:
            self.region.after(self.reschedule_seconds, reschedule)

    def revert_to_stopped(self):
        """`auto_revert` goes back to the last stopped version, which keeps its old time."""
        stopped = next(each for each in self.versions if each["Stop"])
        self._register("DeploymentStatusUpdate", {}, is_stopped=True, submitted=stopped["SubmitTime"])
        for each in self.live():
            each.stop("alloc not needed as job is stopped")
        self.update_status()

    def revert(self, version, **changes):
        """`auto_revert` goes back to *version*, which keeps its old time. *changes* make the job what it was then."""
        earlier = next(each for each in self.versions if each["Version"] == version)
        self._register("DeploymentStatusUpdate", changes, submitted=earlier["SubmitTime"])
        self.spent = set()
        self.schedule()

    def write(self, kind, **fields):
        self.changed_at = self.region.now
        self.body |= fields | {"ModifyIndex": self.region.write("jobs")}
        self.region.publish("Job", kind, self.body)

    def update_status(self):
        if not self.is_listed:
            return
        own = self.allocations()
        if self.kind == "batch":
            self.spent |= {each.slot for each in own if not each.is_live and each.version == self.body["Version"]}
        if any(each.is_live for each in own) or (not self.body["Stop"] and (self.is_parent or self.kind == "system")):
            status = "running"
        elif not self.body["Stop"] and (self.queued or self.reschedule_seconds):
            status = "pending"
        else:
            status = "dead"
        if status != self.body["Status"]:
            self.write("AllocationUpdated", Status=status)
            if self.parent and status == "dead":
                self.parent.dead_children += 1

    def stub(self):
        """Return the entry of the job list."""
        own = self.allocations()
        for each in own:
            if (status := each.body["ClientStatus"]) not in _COLUMNS:
                self.ended[status.capitalize()] = 1
        summary = Counter(_COLUMNS[each.body["ClientStatus"]] for each in own if each.is_live) + self.ended
        modified = max([self.body["ModifyIndex"], *(each.body["ModifyIndex"] for each in own)])
        names = ("ID", "Namespace", "Name", "ParentID", "Type", "Stop", "Status", "SubmitTime")
        return {name: self.body[name] for name in (*names, "CreateIndex", "ModifyIndex", "JobModifyIndex")} | {
            "Periodic": bool(self.period),
            "ParameterizedJob": self.is_parameterized,
            "JobSummary": {
                "Summary": {self.group: {"Queued": self.queued, **summary}},
                "Children": {"Dead": self.dead_children},
                "ModifyIndex": modified,
            },
        }

    def _clients(self):
        return [each for each in self.region.clients.values() if each.pool == self.pool and each.takes_work]

    def _launch(self):
        is_blocked = not self.may_overlap and any(each.body["Status"] != "dead" for each in self.children())
        if self.launches and self.region.leader and not self.body["Stop"] and not is_blocked:
            self.run()

    def _deregister(self):
        self.queued = 0
        self._evaluate("job-deregister")
        for each in self.live():
            each.stop("alloc not needed as job is stopped")

    def _evaluate(self, trigger, **fields):
        region, index = self.region, self.region.write("jobs")
        self.evaluation = {"ID": region.uuid(), "Namespace": self.namespace, "JobID": self.name, "Status": "complete"}
        self.evaluation |= {"TriggeredBy": trigger, "CreateIndex": index, "ModifyIndex": index}
        self.evaluation |= {"CreateTime": region.stamp(), **fields}
        region.publish("Evaluation", "EvaluationUpdated", self.evaluation)
        self.update_status()

    def _register(self, kind, changes, *, canaries=0, is_stopped=False, submitted=0):
        vars(self).update(changes)
        if self.deployment and self.deployment.is_active:
            self.deployment.write("cancelled", "Cancelled due to newer version of job")
        index, before = self.region.index + 1, self.body if self.is_listed else {}
        schedule = {"Enabled": True, "Spec": CRON.get(self.period), "ProhibitOverlap": not self.may_overlap}
        self.body = {
            "ID": self.name,
            "Name": self.name,
            "Namespace": self.namespace,
            "Type": self.kind,
            "ParentID": self.parent.name if self.parent else "",
            "NodePool": self.pool,
            "Datacenters": ["*"],
            "Stop": is_stopped,
            "Stable": False,
            "Status": "running" if self.is_parent else before.get("Status", "pending"),
            "Version": before.get("Version", -1) + 1,
            "CreateIndex": before.get("CreateIndex", index),
            "JobModifyIndex": index,
            "SubmitTime": submitted or self.region.stamp(),
            "Meta": self.meta or None,
            "Periodic": schedule | {"TimeZone": "UTC"} if self.period else None,
            "ParameterizedJob": {"Payload": "optional"} if self.is_parameterized else None,
            "TaskGroups": [self._group(canaries), *self.other_groups],
        }
        self.deployment, self.versions = None, [self.body, *(self.versions if before else ())][:VERSIONS_KEPT]
        self.region.jobs[self.key] = self
        self.write(kind)

    def _group(self, canaries):
        service = {
            "Name": self.service or self.name,
            "Provider": self.provider,
            "Tags": ["live"],
            "CanaryTags": ["canary"],
        }
        if self.has_check:
            service["Checks"] = [{"Name": "alive", "Type": "http", "OnUpdate": "require_healthy"}]
        update = {"MaxParallel": self.count * self.has_deployments, "HealthCheck": "checks", "Canary": canaries}
        update |= {
            "HealthyDeadline": int(self.healthy_seconds * 1e9),
            "ProgressDeadline": int(self.progress_seconds * 1e9),
        }
        templates = [{"EmbeddedTmpl": f'{{{{ nomadVar "{self.variable}" }}}}'}] if self.variable else None
        if self.needs:
            templates = [{"EmbeddedTmpl": f'{{{{ range nomadService "{self.needs}" }}}}{{{{ .Port }}}}{{{{ end }}}}'}]
        sidecar = {"Hook": "prestart", "Sidecar": True}
        return {
            "Name": self.group,
            "Count": self.count,
            "Scaling": {"Enabled": True, "Min": 0, "Max": self.maximum} if self.maximum else None,
            "Services": [service] if self.provider else None,
            "Update": update if self.kind == "service" else None,
            "Disconnect": {"LostAfter": int(7 * DAY * 1e9), "Replace": False} if self.disconnects else None,
            "EphemeralDisk": {"Migrate": self.migrates_data},
            "Tasks": [
                {
                    "Name": name,
                    "Driver": "docker",
                    "Lifecycle": None if name == "main" else sidecar,
                    "Templates": templates,
                }
                for name in self.tasks
            ],
        }
