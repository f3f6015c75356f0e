"""Follows an evaluation and its deployment until they end, and says what they did, as `nomad job run` does.

Source: Nomad, command/monitor.go.
"""

from collections.abc import Mapping
from typing import Any

from agent.cli.formats import NANOSECONDS, short, wall_time
from agent.cli.placements import placement_reasons
from agent.cli.session import World, exit_on_error, job_path
from telemetry.apis.nomad_api import NomadApi
from telemetry.shared.terminal import say

POLL_SECONDS = 0.25
"""The polling interval; a placement on an idle cluster takes less."""

PLACEMENT_FAILED = 2
"""The exit code when something could not be placed, as Nomad's."""

_TERMINAL = frozenset({"complete", "failed", "canceled"})


class Monitor:
    """Follows one evaluation, and then its deployment if it has one."""

    def __init__(self, api: NomadApi, world: World, namespace: str) -> None:
        self._api = api
        self._world = world
        self._params = {"namespace": namespace}
        self._seen: dict[str, str] = {}

    def follow(self, eval_id: str) -> int:
        """Print progress until the evaluation ends; returns the exit code."""
        self._head(f'Monitoring evaluation "{short(eval_id)}"')
        status = ""
        while True:
            with exit_on_error("Error reading evaluation"):
                found = self._api.get(f"/v1/evaluation/{eval_id}", self._params).value
            status = self._report(found, status)
            if status in _TERMINAL:
                code = self._end(found)
                return self.follow_deployment(found["DeploymentID"]) if not code and found.get("DeploymentID") else code
            self._world.pause(POLL_SECONDS)

    def finish(self, eval_id: str, *, detach: bool) -> None:
        """End a command: with *detach* print the evaluation's id, otherwise follow it."""
        if not detach:
            raise SystemExit(self.follow(eval_id))
        say(f"Evaluation ID: {eval_id}")

    def follow_deployment(self, deployment_id: str) -> int:
        """Print a deployment's progress until it ends or needs an operator; returns the exit code."""
        self._head(f'Monitoring deployment "{short(deployment_id)}"')
        progress = ""
        while True:
            with exit_on_error("Error reading deployment"):
                found = self._api.get(f"/v1/deployment/{deployment_id}", self._params).value
            groups = sorted(found["TaskGroups"].items())
            counts = ", ".join(
                f"{name} {each['HealthyAllocs']}/{each['DesiredTotal']} healthy" for name, each in groups
            )
            if progress != (progress := f"{found['StatusDescription']}: {counts}"):
                self._line(progress)
            if found["Status"] in {"successful", "failed", "cancelled", "paused"}:
                return int(found["Status"] in {"failed", "cancelled"})
            if "manual promotion" in progress and all(
                each["HealthyAllocs"] >= each["DesiredCanaries"] for _, each in groups
            ):
                self._head(f"The canaries are healthy. Go on with: outrider deployment promote {short(deployment_id)}")
                return 0
            self._world.pause(POLL_SECONDS)

    def _report(self, found: Mapping[str, Any], before: str) -> str:
        """Print the changes since the status *before*, and return the current status."""
        if not before:
            self._line(_trigger(found))
            if found.get("DeploymentID"):
                self._line(f'Evaluation within deployment: "{short(found["DeploymentID"])}"')
        self._allocations(found)
        status: str = found["Status"]
        if before != status and (before or status in _TERMINAL):
            self._line(f'Evaluation status changed: "{before or "pending"}" -> "{status}"')
        return status

    def _allocations(self, found: Mapping[str, Any]) -> None:
        """Print the evaluation's new and changed allocations."""
        with exit_on_error("Error reading allocations"):
            allocs = self._api.get(f"{job_path(found['JobID'])}/allocations", self._params).value
        for alloc in allocs:
            before = self._seen.get(alloc["ID"])
            now = alloc["ClientStatus"]
            if alloc["EvalID"] != found["ID"]:
                continue
            if before is None:
                where = f'node "{short(alloc["NodeID"])}", group "{alloc["TaskGroup"]}"'
                self._line(f'Allocation "{short(alloc["ID"])}" created: {where}')
            elif before != now:
                self._line(f'Allocation "{short(alloc["ID"])}" status changed: "{before}" -> "{now}"')
            self._seen[alloc["ID"]] = now

    def _end(self, found: Mapping[str, Any]) -> int:
        """Print the outcome and return the exit code."""
        finished = f'Evaluation "{short(found["ID"])}" finished with status "{found["Status"]}"'
        failed = found.get("FailedTGAllocs") or {}
        if not failed:
            self._head(finished)
            return 0 if found["Status"] == "complete" else 1
        self._head(f"{finished} but failed to place all allocations:")
        for group, metric in sorted(failed.items()):
            count = metric.get("CoalescedFailures", 0) + 1
            noun = "allocation" if count == 1 else "allocations"
            self._line(f'Task Group "{group}" (failed to place {count} {noun}):')
            for reason in placement_reasons(metric, prefix="      "):
                say(reason)
        if found.get("BlockedEval"):
            self._line(f'Evaluation "{short(found["BlockedEval"])}" waiting for additional capacity to place remainder')
        return PLACEMENT_FAILED

    def _head(self, text: str) -> None:
        say(f"==> {self._now()}: {text}")

    def _line(self, text: str) -> None:
        say(f"    {self._now()}: {text}")

    def _now(self) -> str:
        return wall_time(int(self._world.now()) * NANOSECONDS)


def _trigger(found: Mapping[str, Any]) -> str:
    """Return why the evaluation was made."""
    match found["TriggeredBy"]:
        case "node-update":
            return f'Evaluation triggered by node "{short(found.get("NodeID", ""))}"'
        case _:
            return f'Evaluation triggered by job "{found["JobID"]}"'
