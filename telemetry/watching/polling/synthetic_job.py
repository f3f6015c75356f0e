"""The test job: a tiny batch job that `outrider serve` runs every minute, and purges afterwards.

This is the only part of `serve` that writes to Nomad.
"""

import logging
import re
import secrets
from contextlib import suppress
from enum import IntEnum
from functools import partial
from typing import Any

from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi
from telemetry.catalogue import conditions
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import BodyError, typed
from telemetry.nomad.job_bodies import NANOSECONDS, Allocation, JobStub, decode_list
from telemetry.nomad.plans import Plan
from telemetry.watching.polling.readers import Reading, Sessions
from telemetry.watching.state.journal import is_denied
from telemetry.watching.state.settings import LEADERLESS_POLL_SECONDS, ExporterSettings
from telemetry.watching.state.sources import LIST_TIMEOUT_SECONDS, SyntheticJob

log = logging.getLogger(__name__)

INTERVAL_SECONDS = 60.0
DEADLINE_SECONDS = 45.0
"""Time limit for one run. The rest of the minute is for purging it."""
POLL_SECONDS = 2.0
ABANDONED_SECONDS = 300.0
"""A test job of this age belongs to a process that was killed during a run."""
PREFIX = "outrider-test-"
TOPICS = _TOKEN, _RESULT = "test job token", "test job result"
"""The runner's topics in the region state. Both survive a reload, so that changing the token resolves no alert."""

_OURS = re.compile(rf"{PREFIX}[0-9a-f]{{8}}")
_PRIORITY = 10
"""Nomad preempts only jobs whose priority is more than 10 lower, so this job never preempts one."""


class Step(IntEnum):
    """Where a run failed. The numbers are the values of `outrider_test_job_failed_step`."""

    NONE = 0
    REGISTRATION = 1
    PLACEMENT = 2
    SCHEDULING = 3
    START = 4
    EXIT = 5


def job_body(job: SyntheticJob, name: str) -> dict[str, Any]:
    """Return the job in Nomad's API format, with retries and job alerts turned off."""
    command, *arguments = job.command
    task = {
        "Name": "test",
        "Driver": job.driver,
        "Config": {"command": command, "args": arguments, **({"image": job.image} if job.image else {})},
        "Resources": {"CPU": 10, "MemoryMB": 32},
        "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
    }
    group = {
        "Name": "test",
        "Tasks": [task],
        "EphemeralDisk": {"SizeMB": 10},
        "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
        "ReschedulePolicy": {"Attempts": 0, "Unlimited": False},
    }
    return {
        "ID": name,
        "Type": "batch",
        "Namespace": job.namespace,
        "Priority": _PRIORITY,
        "Datacenters": list(job.datacenters),
        **({"NodePool": job.node_pool} if job.node_pool else {}),
        "Meta": {"outrider_alerts": "off"},
        "TaskGroups": [group],
    }


def outcome(allocation: Allocation | None) -> tuple[Step, str]:
    """Return the first step that the run has not passed, and Nomad's explanation."""
    if allocation is None:
        return Step.SCHEDULING, "Nomad created no allocation"
    events = [event for state in (allocation.TaskStates or {}).values() for event in state.Events or ()]
    # Nomad also marks a stopped allocation as complete, for example during a drain.
    if allocation.ClientStatus == "complete" and allocation.has_started:
        return Step.NONE, ""
    last_events = "; ".join(event.DisplayMessage or event.Type for event in events[-3:]) or "no task events"
    step = Step.EXIT if allocation.has_started else Step.START
    return step, f"the allocation is {allocation.ClientStatus} on client {allocation.NodeID}: {last_events}"


class SyntheticJobRunner:
    """Runs *job* once a minute. Each runner has its own job ID, so that two of them can share a namespace."""

    task = "test job"

    def __init__(self, job: SyntheticJob, settings: ExporterSettings, reading: Reading) -> None:
        self._job = job
        self._reading = reading
        self._name = PREFIX + secrets.token_hex(4)
        self._namespace = {"namespace": job.namespace}
        self._apis = Sessions(settings, LIST_TIMEOUT_SECONDS, reading.clock)
        self._began = 0.0
        self._is_running = False
        self._logged = ""

    def close(self) -> None:
        """Purge a run that is under way, and close the connections."""
        if self._is_running and (api := self._api()):
            with suppress(ApiFailure):  # If this fails, the next runner purges the job.
                self._purge(api, self._name)
        self._apis.close()

    def step(self) -> float:
        """Start a run, or look at the run that is under way."""
        api, clock = self._api(), self._reading.clock
        if api is None:
            # The quorum alerts report this. Keep the last result.
            self._is_running = False
            return LEADERLESS_POLL_SECONDS
        try:
            if self._is_running:
                self._follow(api)
            else:
                self._began = clock.monotonic()
                self._start(api)
        except (ApiFailure, BodyError) as error:
            self._end(None if is_denied(error) else Step.REGISTRATION, str(error))
        return POLL_SECONDS if self._is_running else max(0.0, self._began + INTERVAL_SECONDS - clock.monotonic())

    def _api(self) -> NomadApi | None:
        region_state = self._reading.region_state
        names = region_state.candidates() if region_state.knows_leader() else []
        return next((self._apis[name] for name in names if name in self._apis), None)

    def _start(self, api: NomadApi) -> None:
        query = {**self._namespace, "prefix": PREFIX}
        for stub in api.get("/v1/jobs", query, decode=partial(decode_list, JobStub)).value:
            age = self._reading.clock.wall() - stub.SubmitTime / NANOSECONDS
            if self._name == stub.ID or (_OURS.fullmatch(stub.ID) and age > ABANDONED_SECONDS):
                self._purge(api, stub.ID)
        body = {"Job": job_body(self._job, self._name)}
        # A job that fits nowhere would leave a blocked evaluation, and raise NomadEvaluationsBlocked.
        if failed := self._plan(api, body).FailedTGAllocs:
            self._end(Step.PLACEMENT, "; ".join(each.reason for each in failed.values()))
            return
        api.put("/v1/jobs", body, self._namespace)
        self._is_running = True

    def _plan(self, api: NomadApi, body: object) -> Plan:
        try:
            return typed(api.put(f"/v1/job/{self._name}/plan", body, self._namespace).value, Plan)
        except ApiError as error:
            # Before 2.0.4, Nomad accepts a job from a workload identity, which is a JWT, but fails to plan it.
            if error.status != 500 or "." not in api.settings.token:
                raise
            return Plan()

    def _follow(self, api: NomadApi) -> None:
        path = f"/v1/job/{self._name}/allocations"
        listed: list[Allocation] = api.get(path, self._namespace, decode=partial(decode_list, Allocation)).value
        allocation = max(listed, key=lambda each: each.CreateIndex, default=None)
        is_over = allocation is not None and allocation.ClientStatus in {"complete", "failed"}
        if not is_over and self._reading.clock.monotonic() < self._began + DEADLINE_SECONDS:
            return
        if allocation is not None and is_over:
            # A client keeps 50 finished allocations, so test runs would displace the logs of other jobs.
            with suppress(ApiError):
                api.get_text(f"/v1/client/allocation/{allocation.ID}/gc", self._namespace)
        self._purge(api, self._name)
        self._end(*outcome(allocation))

    def _purge(self, api: NomadApi, name: str) -> None:
        api.delete(f"/v1/job/{name}", {**self._namespace, "purge": "true"})

    def _end(self, step: Step | None, reason: str) -> None:
        """Publish the result of a run. *step* is None if the token was denied, which says nothing about the cluster."""
        self._is_running = False
        if self._reading.is_over:
            return
        region_state = self._reading.region_state
        region_state.show(_TOKEN, [Sampled(conditions.TEST_JOB_DENIED, float(step is None), (self._job.namespace,))])
        if step is None:
            text = f"the token may not run the test job needs='submit-job in namespace {self._job.namespace}'"
        else:
            region_state.show(_RESULT, [Sampled(conditions.TEST_JOB_FAILED_STEP, float(step))])
            text = f"the test job failed step={step.name.lower()} reason={reason!r}" if step else ""
        if text and text != self._logged:
            log.warning("%s", text)
        elif self._logged and not text:
            log.info("the test job succeeds again")
        self._logged = text
