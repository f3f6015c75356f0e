"""Allocations and deployments of the simulated region. Source of the bodies: tests/golden/events."""

from functools import partial

EVENTS_KEPT = 10
CRASH_SECONDS = 2.0
RESTART_SECONDS = 1.0
HEALTHY_SECONDS = 10.0
LOST = "alloc is lost since its node is down"
MIGRATED = "alloc is being migrated"
_DESCRIPTIONS = {
    "pending": "No tasks have started",
    "running": "Tasks are running",
    "complete": "All tasks have completed",
    "failed": "Failed tasks",
}


class Allocation:
    """An allocation, and the client's runner for its tasks. Its job says how the tasks behave."""

    def __init__(self, job, slot, client, *, previous=None, is_canary=False):
        self.job, self.slot, self.client, self.region = job, slot, client, job.region
        self.id, self.version, self.is_canary = job.region.uuid(), job.body["Version"], is_canary
        self.has_check = job.has_check
        self._unreported = ""
        self._reports, self._arrived_report = 0, 0
        self.tasks = {
            name: {"State": "pending", "Failed": False, "Restarts": 0, "StartedAt": None, "FinishedAt": None}
            for name in job.tasks
        }
        self.body = {
            "ID": self.id,
            "Namespace": job.key[0],
            "JobID": job.key[1],
            "TaskGroup": job.group,
            "Name": f"{job.key[1]}.{job.group}[{0 if job.kind == 'system' else slot}]",
            "NodeID": client.id,
            "NodeName": client.name,
            "ClientStatus": "pending",
            "DesiredStatus": "run",
            "CreateIndex": self.region.index + 1,
            "CreateTime": self.region.stamp(),
        }
        self.deployment = job.deployment if job.deployment and job.deployment.is_active else None
        if self.deployment:
            self.body["DeploymentID"] = self.deployment.body["ID"]
        if is_canary:
            self.body["DeploymentStatus"] = {"Canary": True, "Healthy": None}
        if previous:
            tracker = {"Events": [{"PrevAllocID": previous.id, "RescheduleTime": self.region.stamp()}]}
            self.body |= {"PreviousAllocation": previous.id, "RescheduleTracker": tracker}
        self.region.allocations[self.id] = self
        self.write("PlanResult")
        self._later(1.0, self._receive)

    @property
    def is_live(self):
        return self.body["DesiredStatus"] == "run" and self.body["ClientStatus"] in {"pending", "running", "unknown"}

    @property
    def runs(self):
        return self.is_live and self.tasks["main"]["State"] == "running"

    @property
    def is_listed_as_running(self):
        return self.is_live and self.body.get("TaskStates", self.tasks)["main"]["State"] == "running"

    @property
    def passes(self):
        return self.runs and self.job.passes(self)

    @property
    def is_garbage(self):
        """Nomad keeps a failed allocation that it will reschedule, and those of a batch job until the job goes."""
        is_awaited = self.body.get("FollowupEvalID") and self.body["DesiredStatus"] == "run"
        return not self.is_live and not is_awaited and self.job.kind != "batch"

    def write(self, kind="AllocationUpdated", **fields):
        region = self.region
        self.changed_at = region.now
        self.body |= fields | {"ModifyIndex": region.write("allocations", "jobs"), "ModifyTime": region.stamp()}
        region.publish("Allocation", kind, self.body)
        self.job.update_status()

    def start(self, task="main"):
        if self.tasks[task]["State"] != "pending":
            return
        self._event(task, "Started", "Task started by client")
        self.tasks[task] |= {"State": "running", "StartedAt": self.region.moment()}
        self._report()
        if task != "main":
            return
        if self.job.crashes(self):
            self._later(CRASH_SECONDS, self.crash)
        elif self.job.run_seconds:
            self._later(self.job.run_seconds, self.finish)
        elif self.deployment:
            self._later(HEALTHY_SECONDS, self._evaluate_health)

    def crash(self, task="main", *, is_oom=False, delay=None):
        """End a task with an error, and apply the restart policy."""
        state, code = self.tasks[task], 137 if is_oom else 1
        if state["State"] != "running":
            return
        self._exit(task, code, is_oom=is_oom)
        if state["Restarts"] < self.job.restarts:
            delay = delay or self.job.restart_seconds
            self._event(task, "Restarting", f"Task restarting in {delay:g}s", RestartReason="Restart within policy")
            state |= {"State": "pending", "Restarts": state["Restarts"] + 1}
            self._later(delay, lambda: self.start(task))
            self._report()
            return
        reason = "Exceeded allowed attempts" if self.job.restarts else "Policy allows no restarts"
        self._event(task, "Not Restarting", reason, RestartReason=reason, FailsTask=True)
        state["Failed"] = True
        if self.job.reschedule_seconds:
            self.body["FollowupEvalID"] = self.region.uuid()
        self._end("failed")
        self.job.failed(self)

    def restart(self, why):
        """Restart the main task on request, which does not count against the restart policy."""
        state = self.tasks["main"]
        self._event("main", "Restart Signaled", why, RestartReason=why)
        self._exit("main", 130, Signal=2)
        self._event("main", "Restarting", "Task restarting in 0s")
        state |= {"State": "pending", "Restarts": state["Restarts"] + 1}
        self._later(RESTART_SECONDS, self.start)
        self._report()

    def start_pending(self):
        for task in (name for name, state in self.tasks.items() if state["State"] == "pending"):
            self._later(1.0, lambda task=task: self.start(task))

    def catch_up(self):
        """Report what has happened while the client had no leader."""
        if self._unreported:
            self._report(self._unreported)

    def finish(self):
        self._exit("main", 0)
        self._end("complete")

    def stop(self, why, **fields):
        """Stop the allocation on the servers, and then on its client."""
        was_live = self.is_live
        self.write("PlanResult", DesiredStatus="stop", DesiredDescription=why, **fields)
        if was_live and self.client.is_up:
            for task in (name for name, state in self.tasks.items() if state["State"] == "running"):
                self._event(task, "Killing", "Sent interrupt. Waiting 5s before force killing")
                self._exit(task, 130, Signal=2)
                self._event(task, "Killed", "Task successfully killed")
            self._end("complete")

    def migrate(self):
        self.write("AllocationUpdateDesiredStatus", DesiredTransition={"Migrate": True})
        self.stop(MIGRATED)

    def lose(self):
        if self.job.disconnects:
            self.write(
                "PlanResult",
                ClientStatus="unknown",
                ClientDescription="alloc is unknown since its node is disconnected",
            )
        else:
            self.stop(LOST, ClientStatus="lost")

    def resume(self):
        """Report after the client's return. A disconnected client kept its tasks; any other one has rebooted."""
        for task, state in self.tasks.items():
            if self.body["ClientStatus"] == "unknown":
                self._event(task, "Reconnected", "Client reconnected")
            else:
                self._event(
                    task, "Failed Restoring Task", "failed to restore task; will not run until server is contacted"
                )
                state["State"] = "pending"
                self._later(1.0, lambda task=task: self.start(task))
        self._report()

    def _receive(self):
        for task in self.tasks:
            self._event(task, "Received", "Task received by client")
            self._event(task, "Task Setup", "Building Task Directory")
            if self.job.waits_for:
                self._event(task, "Template", f"Missing: {self.job.waits_for}")
                self._report()
            elif self.job.start_seconds:
                self._later(self.job.start_seconds, lambda task=task: self.start(task))
            else:
                self.start(task)

    def _evaluate_health(self):
        if self.deployment.is_active and self.passes and not self.body.get("DeploymentStatus", {}).get("Healthy"):
            self.write(DeploymentStatus={"Canary": self.is_canary, "Healthy": True, "Timestamp": self.region.moment()})
            self.deployment.count_healthy()

    def _later(self, seconds, action):
        def act():
            if self.is_live and self.client.is_up and self.id in self.region.allocations:
                action()

        self.region.after(seconds, act)

    def _event(self, task, kind, message, **fields):
        event = {"Type": kind, "Time": self.region.stamp(), "DisplayMessage": message, **fields}
        self.tasks[task]["Events"] = [*self.tasks[task].get("Events", ()), event][-EVENTS_KEPT:]

    def _exit(self, task, code, *, is_oom=False, **fields):
        details = {"exit_code": str(code), "oom_killed": str(is_oom).lower()}
        self._event(task, "Terminated", f"Exit Code: {code}", ExitCode=code, Details=details, **fields)

    def _end(self, status):
        for state in self.tasks.values():
            state |= {"State": "dead", "FinishedAt": self.region.moment()}
        self._report(status)

    def _report(self, status=""):
        status = status or ("running" if any(each["State"] == "running" for each in self.tasks.values()) else "pending")
        self._unreported = "" if self.client.is_reporting else status
        if not self.client.is_reporting:
            return
        self._reports += 1
        states = {name: dict(state) for name, state in self.tasks.items()}
        if self.client.report_seconds:
            self.region.after(self.client.report_seconds, partial(self._arrive_late, self._reports, status, states))
        else:
            self._arrive(self._reports, status, states)

    def _arrive_late(self, number, status, states):
        is_gone = self.id not in self.region.allocations or self.body["ClientStatus"] == "lost"
        if is_gone or number < self._arrived_report:
            return
        if self.region.leader is None:
            self.region.after(RESTART_SECONDS, partial(self._arrive_late, number, status, states))
        else:
            self._arrive(number, status, states)

    def _arrive(self, number, status, states):
        self._arrived_report = number
        self.write(ClientStatus=status, ClientDescription=_DESCRIPTIONS[status], TaskStates=states)


class Deployment:
    """The deployment of a job's current version."""

    def __init__(self, job, canaries):
        self.job, self.region = job, job.region
        self.state = {
            "DesiredTotal": job.count,
            "DesiredCanaries": canaries,
            "HealthyAllocs": 0,
            "Promoted": False,
            "RequireProgressBy": self.region.moment(job.progress_seconds),
        }
        self.body = {
            "ID": self.region.uuid(),
            "Namespace": job.key[0],
            "JobID": job.key[1],
            "JobVersion": job.body["Version"],
            "JobSpecModifyIndex": job.body["JobModifyIndex"],
            "JobCreateIndex": job.body["CreateIndex"],
            "CreateIndex": self.region.index + 1,
            "CreateTime": self.region.stamp(),
            "ModifyTime": 0,
            "TaskGroups": {job.group: self.state},
        }
        self.region.deployments[self.body["ID"]] = self
        self.write("running", "Deployment is running" + " but requires manual promotion" * bool(canaries))
        self.region.after(job.progress_seconds, self._pass_deadline)

    @property
    def is_active(self):
        return self.body["Status"] == "running"

    @property
    def awaits_promotion(self):
        return bool(self.state["DesiredCanaries"]) and not self.state["Promoted"]

    def write(self, status, description):
        self.changed_at = self.region.now
        index = self.region.write("deployments")
        self.body |= {"Status": status, "StatusDescription": description, "ModifyIndex": index}
        self.region.publish("Deployment", "DeploymentStatusUpdate", self.body)

    def count_healthy(self):
        self.state["HealthyAllocs"] += 1
        self.state["RequireProgressBy"] = self.region.moment(self.job.progress_seconds)
        self._advance()

    def promote(self):
        self.state["Promoted"] = True
        for each in self.job.live():
            if each.is_canary:
                each.is_canary = False
                each.write("DeploymentPromotion", DeploymentStatus=each.body["DeploymentStatus"] | {"Canary": False})
        self.job.schedule()
        self._advance()

    def _advance(self):
        if self.awaits_promotion or self.state["HealthyAllocs"] < self.state["DesiredTotal"]:
            self.write("running", self.body["StatusDescription"])
        else:
            self.write("successful", "Deployment completed successfully")
            self.job.write("DeploymentStatusUpdate", Stable=True)

    def _pass_deadline(self):
        if self.is_active and not self.state["HealthyAllocs"] and self.body["ID"] in self.region.deployments:
            self.write("failed", "Failed due to progress deadline")
            for each in self.job.live():
                if each.is_canary:
                    each.stop("alloc not needed due to job update")
