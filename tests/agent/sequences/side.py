"""One sequence on one agent: carries out steps, and says what has become of the jobs."""

import contextlib
import http.client
import itertools
import json
import re
from pathlib import Path
from urllib.parse import quote

from tests.agent.sequences.generator import SCRIPT
from tests.harness.agents import ROOT

_ENDED = {"complete", "failed", "lost"}
_COUNTS = ("DesiredTotal", "DesiredCanaries", "HealthyAllocs")
_OWN_VALUES = ("NOMAD_ALLOC_ID", "NOMAD_SHORT_ALLOC_ID", "NOMAD_ALLOC_DIR", "NOMAD_TASK_DIR", "NOMAD_SECRETS_DIR")


class Unsettled(Exception):
    """The agent still has work to do."""


class Unanswered(Exception):
    """The agent has answered a read with an error."""


class Side:
    """Each step returns the status and the text of the agent's answer; 0 if it has no target."""

    def __init__(self, name, port, job_id, folder):
        self._name = name
        self._deployments = {}
        """All that were seen, because Nomad collects ended ones every five minutes."""
        self.job_ids = [job_id]
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        self._main, self._folder = f"/v1/job/{job_id}", folder

    def ask(self, method, path, body=None):
        """Return the status and the text of an answer."""
        text = None if body is None else json.dumps(body).replace(SCRIPT, str(self._folder / "task.sh"))
        try:
            self._connection.request(method, path, text, {"X-Nomad-Token": ROOT})
            answer = self._connection.getresponse()
        except ConnectionError:
            self._connection.close()  # it was idle for too long
            self._connection.request(method, path, text, {"X-Nomad-Token": ROOT})
            answer = self._connection.getresponse()
        return answer.status, answer.read().decode()

    def close(self):
        """Remove the jobs."""
        for job_id in self.job_ids:
            self.ask("DELETE", f"/v1/job/{quote(job_id, safe='')}?purge=true")
        self._connection.close()

    def run(self, job, **flags):
        if job["ID"] not in self.job_ids:
            self.job_ids.append(job["ID"])
        return self.ask("PUT", "/v1/jobs", {"Job": job, **flags})

    def scale(self, group, count):
        return self.ask("PUT", f"{self._main}/scale", {"Target": {"Group": group}, "Count": count})

    def revert(self, version):
        return self.ask("PUT", f"{self._main}/revert", {"JobID": self.job_ids[0], "JobVersion": version})

    def stop(self, purge):
        return self.ask("DELETE", f"{self._main}?purge={str(purge).lower()}")

    def stop_rival(self):
        return self.ask("DELETE", self._main.replace("main", "rival"))

    def evaluate(self):
        return self.ask("PUT", f"{self._main}/evaluate", {"JobID": self.job_ids[0]})

    def dispatch(self, meta):
        status, text = self.ask("PUT", f"{self._main}/dispatch", {"JobID": self.job_ids[0], "Meta": meta})
        if status == 200:
            self.job_ids.append(json.loads(text)["DispatchedJobID"])
        return status, text

    def promote(self):
        found = self._get(f"{self._main}/deployment")
        body = found and {"DeploymentID": found["ID"], "All": True}
        return self.ask("PUT", f"/v1/deployment/promote/{found['ID']}", body) if found else (0, "")

    def signal(self, last, name, task="t"):
        return self._to_allocation(last, "/v1/client/allocation/{}/signal", {"Task": task, "Signal": name})

    def restart(self, last, task, all_tasks=False):
        return self._to_allocation(last, "/v1/client/allocation/{}/restart", {"TaskName": task, "AllTasks": all_tasks})

    def stop_allocation(self, last, query=""):
        return self._to_allocation(last, "/v1/allocation/{}/stop" + query, {})

    def _to_allocation(self, last, path, body):
        running = [each for each in self._get(f"{self._main}/allocations") if each["ClientStatus"] == "running"]
        running.sort(key=lambda each: (each["Name"], each["JobVersion"]), reverse=last)
        return self.ask("PUT", path.format(running[0]["ID"]), body) if running else (0, "")

    def _get(self, path):
        status, text = self.ask("GET", path)
        if status not in {200, 404}:
            raise Unanswered(f"{self._name}: GET {path}: {status} {text[:300]!r}")
        return json.loads(text) if status == 200 else None

    def state(self):
        """Return what both agents must agree on, as a flat table; raises Unsettled."""
        found = {}
        for number, job_id in enumerate(self.job_ids):
            try:
                text = json.dumps(self._of_job(f"/v1/job/{quote(job_id, safe='')}"))
            except Unsettled as reason:
                raise Unsettled(f"{self._name}: {reason}") from None
            found |= dict(_flat(f"job{number}", json.loads(re.sub(r"dispatch-\d+-\w{8}", "dispatch", text))))
        return found

    def _of_job(self, path):
        evaluations = {each["Status"] for each in self._get(f"{path}/evaluations")}
        if "pending" in evaluations:
            raise Unsettled("an evaluation is pending")
        stubs = self._get(f"{path}/allocations")
        job = self._get(path)
        allocations = {}
        for stub in sorted(stubs, key=lambda each: each["CreateIndex"]):
            allocations.setdefault(stub["Name"], []).append(self._allocation(stub))
        if job is None:  # listed.PURGED
            return {}
        self._deployments |= {each["ID"]: each for each in self._get(f"{path}/deployments")}
        own = (each for each in self._deployments.values() if each["JobCreateIndex"] == job["CreateIndex"])
        deployments = sorted(own, key=lambda each: each["CreateIndex"])
        # listed.ONE_DEPLOYMENT
        deployments = [next(same) for _, same in itertools.groupby(deployments, lambda each: each["JobVersion"])]
        if deployments and job["Type"] == "service":
            _require_settled(deployments[-1], stubs, is_blocked="blocked" in evaluations)
        elif (
            deployments and _awaits_health(deployments[-1]) and {each["ClientStatus"] for each in stubs} != {"complete"}
        ):
            # Until then, Nomad would replace a failed allocation of a system job. A complete one may never get a health.
            raise Unsettled("the deployment of a system job runs")
        return {
            "job": {key: job[key] for key in ("Type", "Version", "Stop", "Status", "Priority", "Name", "ParentID", "Dispatched")},
            "groups": {each["Name"]: [each["Count"], [task["Resources"]["MemoryMB"] for task in each["Tasks"]]] for each in job["TaskGroups"]},
            "allocations": allocations,
            "deployments": [
                [each["JobVersion"], each["Status"], {name: _progress(group) for name, group in each["TaskGroups"].items()}]
                for each in deployments if job["Type"] == "service"
            ],
            "services": sorted(f"{each['ServiceName']} {each['Tags']}" for each in self._get(f"{path}/services") or ()),
        }  # fmt: skip

    def _allocation(self, stub):
        status, states = stub["ClientStatus"], stub["TaskStates"] or {}
        if status not in _ENDED and (status != "running" or stub["DesiredStatus"] != "run"):
            raise Unsettled(f"{stub['Name']} is {status}, and should {stub['DesiredStatus']}")
        return {
            "status": status,
            "desired": stub["DesiredStatus"] if status == "running" or stub["DesiredStatus"] == "evict" else "",
            "version": stub["JobVersion"] if status == "running" else "",
            "tasks": {name: self._task(stub, name, state) for name, state in states.items()},
        }

    def _task(self, stub, name, state):
        own = self._folder / f"{stub['ID']}.{name}"
        trace, workers = _text(own).splitlines(), _text(Path(f"{own}.workers")).split()
        runs = sum(line.startswith("started") for line in trace)
        if state["State"] == "running" and (
            runs <= state["Restarts"] or len(workers) < runs or not _lives(workers[-1])
        ):
            raise Unsettled(f"{stub['Name']}: {name} starts or ends")
        if state["State"] != "dead" and stub["ClientStatus"] in _ENDED:
            raise Unsettled(f"{stub['Name']}: {name} has not ended")
        if state["State"] == "pending" and state["Restarts"]:
            raise Unsettled(f"{stub['Name']}: {name} restarts")
        ends = [each["ExitCode"] for each in state["Events"] or () if each["Type"] == "Terminated"]
        pairs = (
            each.split("=", 1) for each in _text(Path(f"{own}.env")).split("\0") if each.startswith(("NOMAD_", "X_"))
        )
        return {
            "state": [state["State"], state["Failed"], state["Restarts"]],
            "exit": ends[-1] if ends and state["State"] == "dead" else None,
            "trace": " | ".join(trace),
            "workers": sum(map(_lives, workers)),
            "env": {key: "own" if key in _OWN_VALUES else re.sub(r"\b6\d{4}\b", "PORT", value) for key, value in pairs},
        }


def _progress(group):
    return str([*map(group.get, _COUNTS), bool(group["Promoted"] and group["DesiredCanaries"])])


def _require_settled(deployment, stubs, *, is_blocked):
    """Raise Unsettled unless *deployment* has ended, or waits for an operator or for room."""
    if deployment["Status"] != "running":
        return
    own = [
        each for each in stubs if each["ClientStatus"] == "running" and each["JobVersion"] == deployment["JobVersion"]
    ]
    groups = deployment["TaskGroups"]
    has_health = all((each["DeploymentStatus"] or {}).get("Healthy") for each in own if each["TaskGroup"] in groups)
    waits = any(each["DesiredCanaries"] and not each["Promoted"] for each in groups.values())
    is_manual = waits and not all(each["AutoPromote"] for each in groups.values() if each["DesiredCanaries"])
    has_failed = any(each["ClientStatus"] == "failed" for each in stubs)
    if not (has_health and (is_blocked or is_manual or has_failed)):
        raise Unsettled("a deployment runs")


def _awaits_health(deployment):
    """Return whether *deployment* runs, and waits for its allocations or is about to succeed."""
    groups = deployment["TaskGroups"].values()
    waits = any(each["HealthyAllocs"] + each["UnhealthyAllocs"] < each["PlacedAllocs"] for each in groups)
    succeeds = all(0 < each["DesiredTotal"] <= each["HealthyAllocs"] for each in groups)
    return deployment["Status"] == "running" and (waits or succeeds)


def _text(path):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return path.read_text()
    return ""


def _lives(pid):
    return bool(re.search(r"\((sleep|setsid|sh)\) [^Z]", _text(Path(f"/proc/{pid}/stat"))))


def _flat(path, value):
    if isinstance(value, dict | list):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _flat(f"{path}/{key}", each)
    else:
        yield path, value
