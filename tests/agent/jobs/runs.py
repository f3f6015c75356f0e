"""Runs the job files of the corpus, and says what became of each. `python -m tests.agent.jobs.runs` records a real Nomad's results.

A file's `# step:` lines say what is done, each with a method of `Run`; without any, the job runs until it is dead.
"""

import json
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

import requests

from tests.agent.jobs.stage import drivers_of, stage
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

CORPUS = {
    path.name.partition(".")[0]: path.read_text() for path in sorted(Path(__file__).with_name("corpus").iterdir())
}
RECORDED = Path(__file__).with_name("recorded.json")
STEP_SECONDS = 90

_OWN = {"SubmitTime", "CreateIndex", "ModifyIndex", "JobModifyIndex", "Identity", "Consul", "Cluster", "Constraints"}
"""Fields that each server sets in its own way. Nomad adds constraints; placements show the effect of those in a file."""


class Run:
    """One file on one agent."""

    def __init__(self, agent, name):
        self._agent, self._name, self._namespace = agent, name, "default"
        self._session = requests.Session()
        self._session.trust_env = False
        self._accepted = []

    def carry_out(self):
        """Take the steps."""
        for step in re.findall(r"^# step: (.*)", CORPUS[self._name], re.MULTILINE) or ["run", "until dead"]:
            word, _, rest = step.partition(" ")
            getattr(self, word)(rest)
        return self

    def run(self, variables):
        parsed = self._ask("POST", "/v1/jobs/parse", {"JobHCL": CORPUS[self._name], "Variables": variables})
        assert parsed.ok, parsed.text
        self._namespace = parsed.json().get("Namespace") or "default"
        self._accepted.append(self._ask("PUT", "/v1/jobs", {"Job": parsed.json()}).ok)

    def put(self, text):
        text = re.sub(r"\$DEPLOYMENT", lambda _: self._deployment()["ID"], text)
        path, body = re.sub(r"\$ALLOC", lambda _: self._allocations()[0]["ID"], text).split(" ", 1)
        self._accepted.append(self._ask("PUT", path, json.loads(body)).ok)

    def stop(self, how):
        assert self._ask("DELETE", f"/v1/job/{self._name}?purge={how == 'purge'}").ok

    def until(self, text):
        wait_until(lambda: self._holds(*text.split()) or time.sleep(0.3), STEP_SECONDS, f"{self._name}: {text}")

    def _holds(self, what, word="", status=""):
        match what:
            case "dead":
                return self._job()["Status"] == "dead" and self._allocations()
            case "blocked":
                return any(each["Status"] == "blocked" for each in self._job("/evaluations"))
            case "deployment":
                return self._deployment().get("Status") == word
            case "healthy":
                return sum(each["HealthyAllocs"] for each in self._deployment().get("TaskGroups", {}).values()) == int(
                    word
                )
            case "allocations":
                return sum(each["ClientStatus"] == status for each in self._allocations()) == int(word)
            case "event":
                return f'"Type": "{word}"' in json.dumps(self._allocations())
            case _:
                return any(word in self._log(each, "t", "stdout") for each in self._allocations())

    def result(self):
        """Return what both agents must agree on."""
        if not any(self._accepted):
            return {"accepted": self._accepted}
        deployments = sorted(self._job("/deployments"), key=lambda each: each["JobVersion"])
        counts = ("DesiredTotal", "DesiredCanaries", "PlacedAllocs", "HealthyAllocs", "UnhealthyAllocs", "Promoted")
        found = {
            "accepted": self._accepted,
            "job": _pruned(self._job()),
            "allocations": sorted(map(self._allocation, self._allocations()), key=json.dumps),
            "deployments": [
                [each["StatusDescription"], *map(each["TaskGroups"]["g"].get, counts)] for each in deployments
            ],
            "services": sorted(
                [each["ServiceName"], each["Tags"], each["Address"]] for each in self._job("/services") or ()
            ),
        }
        return json.loads(json.dumps(found))

    def _allocation(self, stub):
        ports = self._ask("GET", f"/v1/allocation/{stub['ID']}").json()["AllocatedResources"]["Shared"]["Ports"] or []
        tasks = {}
        for name, state in sorted((stub["TaskStates"] or {}).items()):
            ends = [
                [each["ExitCode"], each["Details"]["oom_killed"]]
                for each in state["Events"] or ()
                if each["Type"] == "Terminated"
            ]
            logs = "|".join(self._log(stub, name, stream) for stream in ("stdout", "stderr"))
            for port in ports:
                logs = logs.replace(str(port["Value"]), f"<{port['Label']}>") if port["Value"] > 60_000 else logs
            tasks[name] = [state["State"], state["Failed"], state["Restarts"], ends[-1:], logs]
        return [
            stub["JobVersion"],
            stub["ClientStatus"],
            sorted([port["Label"], port.get("To", 0)] for port in ports),
            tasks,
        ]

    def _log(self, stub, task, stream):
        if not (stub["TaskStates"] or {}).get(task, {}).get("StartedAt"):
            return ""
        answer = self._ask("GET", f"/v1/client/fs/cat/{stub['ID']}?path=alloc/logs/{task}.{stream}.0")
        return answer.text if answer.ok else ""

    def _allocations(self):
        jobs = [job["ID"] for job in self._ask("GET", f"/v1/jobs?prefix={self._name}/").json()] or [self._name]
        return [each for job in jobs for each in self._ask("GET", f"/v1/job/{quote(job, safe='')}/allocations").json()]

    def _deployment(self):
        found = self._job("/deployment")
        return found if found and found["JobVersion"] == self._job()["Version"] else {}

    def _job(self, part=""):
        return self._ask("GET", f"/v1/job/{self._name}{part}").json()

    def _ask(self, method, path, body=None):
        return self._session.request(
            method, self._agent.url(path), json=body, params={"namespace": self._namespace}, timeout=60
        )


def _pruned(value):
    if isinstance(value, dict):
        return {key: kept for key, each in sorted(value.items()) if key not in _OWN and (kept := _pruned(each))}
    return list(map(_pruned, value)) if isinstance(value, list) else value


def started(agent, names=CORPUS):
    """Take the steps of the files whose drivers work on *agent*; return the future of each `Run` by name."""
    drivers = drivers_of(agent)
    names = [name for name in names if set(re.findall(r'driver += "(\w+)"', CORPUS[name])) <= drivers]
    with ThreadPoolExecutor(10) as pool:
        return {
            name: pool.submit(Run(agent, name).carry_out)
            for name in sorted(names, key=lambda name: -CORPUS[name].count("# step"))
        }


if __name__ == "__main__":
    results = json.loads(RECORDED.read_text())
    with stage(newest_nomad()) as nomad:
        runs = started(nomad, sys.argv[1:] or CORPUS)
        time.sleep(5)  # for the last reports and logs
        for name, future in runs.items():
            if future.exception() is None:
                results[name] = future.result().result()
            else:
                print(future.exception())
    RECORDED.write_text(
        "{\n" + ",\n".join(f'"{name}": {json.dumps(results[name])}' for name in sorted(results)) + "\n}\n"
    )
