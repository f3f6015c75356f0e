"""The same situations on this agent and on a real Nomad, and the families of metrics that each exports in them.

`python -m tests.telemetry.families NOMAD` fails if Nomad exports a family that this agent lacks and for which the
catalogue has no reason, or if the labels of a family differ.
"""

import sys
from collections import defaultdict

from telemetry.catalogue import client, find, state
from telemetry.catalogue.job import RESCHEDULE_LIMIT, SUMMARY_RUNNING
from telemetry.shared.scraped import read_exposition
from tests.agent.jobs.stage import drivers_of, stage
from tests.harness.agents import ROOT
from tests.harness.waiting import wait_until

TELEMETRY = 'telemetry { collection_interval = "1s" disable_hostname = true }\n'
LATER = ("nomad_nomad_rpc_request", "nomad_nomad_fsm_node_status_update", "nomad_nomad_client_update_status")
"""This agent exports these after a call over the network, a change of a client's status, and the first heartbeat."""
SECOND = 10**9


def job(name, command="exec /bin/sleep 600", driver="raw_exec", group=None, **more):
    config = {"command": "/bin/sh", "args": ["-c", command]}
    task = {"Name": "t", "Driver": driver, "Config": config, "Resources": {"CPU": 20, "MemoryMB": 32}}
    return {"ID": name, "TaskGroups": [{"Name": "g", "Tasks": [task], **(group or {})}], **more}


WEB = job("web", group={
    "Scaling": {"Min": 0, "Max": 3}, "Count": 1,
    "Update": {"Canary": 1, "HealthCheck": "manual", "MaxParallel": 1},
    "Services": [{"Name": "web", "Provider": "nomad"}],
})  # fmt: skip
FAILING = job("failing", "exit 1", group={
    "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
    "ReschedulePolicy": {
        "Attempts": 2, "Interval": 86_400 * SECOND, "Delay": 3600 * SECOND, "DelayFunction": "constant", "Unlimited": False,
    },
})  # fmt: skip
STRANGER = job("stranger", Type="batch", group={"RestartPolicy": {"Attempts": 0, "Mode": "fail"}})
STRANGER["TaskGroups"][0]["Tasks"][0]["User"] = "no-such-user"
PARENTS = (
    job("part", Type="batch", ParameterizedJob={}),
    job("cron", Type="batch", Periodic={"Spec": "0 0 29 2 *", "SpecType": "cron", "Enabled": True}),
)
METHOD = {
    "Name": "m", "Type": "JWT", "TokenLocality": "local", "MaxTokenTTL": "1h",
    "Config": {"JWKSURL": "https://127.0.0.1:1/keys"},
}  # fmt: skip


class Scene:
    """Makes the requests, each once. `seen` has the last value of every series, because series expire after 60 s."""

    def __init__(self, agent):
        self.agent = agent
        self.seen = {}

    def ask(self, method, path, body=None):
        answer = self.agent.ask(ROOT, method, f"/v1/{path}", body)
        assert answer.ok, (method, path, answer.text)
        return answer.json() if answer.text.startswith(("{", "[")) else None

    def look(self):
        """Scrape, and return the names of all series so far."""
        text = self.agent.get("/v1/metrics?format=prometheus").text
        self.seen |= {(each.name, tuple(sorted(dict(each.labels).items()))): each.value for each in read_exposition(text).samples}  # fmt: skip
        return {name for name, _ in self.seen}

    def values(self, name, **labels):
        """Return the values of the series that have *name* and *labels*."""
        return [value for (each, own), value in self.seen.items() if each == name and labels.items() <= set(own)]

    def play(self):
        for step in (self.jobs, self.deployments, self.clients, self.records, self.access, self.ending):
            step()
            self.look()
        return self

    def running(self, name, count=1):
        def found():
            return [e for e in self.ask("GET", "allocations") if e["JobID"].startswith(name) and e["ClientStatus"] == "running"]  # fmt: skip

        return wait_until(lambda: found()[count - 1 :] and found(), 120, f"allocations of {name}")[1]

    def jobs(self):
        isolated = [job("isolated", driver="exec")] * ("exec" in drivers_of(self.agent))
        for each in (WEB, FAILING, STRANGER, *PARENTS, *isolated):
            self.ask("PUT", "jobs", {"Job": each, "Submission": {"Source": "text", "Format": "hcl2"}})
        self.ask("PUT", "job/part/dispatch", {})
        self.ask("PUT", "job/cron/periodic/force")
        for name in ("web", "part/", "cron/", *(each["ID"] for each in isolated)):
            self.running(name)
        self.ask("PUT", "job/web/plan", {"Job": WEB})
        self.ask("PUT", "validate/job", {"Job": WEB})
        for path in ("", "/summary", "/versions", "/scale", "/submission?version=0", "/evaluations"):
            self.ask("GET", f"job/web{path}")
        self.ask("GET", f"scaling/policy/{self.ask('GET', 'scaling/policies')[0]['ID']}")
        service = wait_until(lambda: self.ask("GET", "job/web/services"), 60, "the service")[1][0]
        self.ask("DELETE", f"service/web/{service['ID']}")
        measured = [each["JobID"] for each in self.running("")]
        wanted = [(name, each) for name in (client.ALLOCS_MEMORY_RSS.name, SUMMARY_RUNNING.name) for each in measured if each not in {"failing", "stranger"}]  # fmt: skip
        wanted.append((RESCHEDULE_LIMIT.name, "failing"))
        wait_until(lambda: self.look() and all(self.values(name, job=each) for name, each in wanted), 60, "the gauges")

    def deployments(self):
        self.ask("PUT", "jobs", {"Job": WEB | {"Meta": {"new": "1"}}})
        canary = next(each["ID"] for each in self.running("web", 2) if each["JobVersion"] == 1)
        wait_until(
            lambda: self.look() and self.values(client.ALLOCS_MEMORY_RSS.name, new="1"), 60, "its meta as a label"
        )
        key = self.ask("GET", "job/web/deployment")["ID"]
        self.ask("GET", f"deployment/allocations/{key}")
        for verb, body in (
            ("allocation-health", {"HealthyAllocationIDs": [canary]}), ("pause", {"Pause": True}),
            ("promote", {"All": True}),
        ):  # fmt: skip
            self.ask("PUT", f"deployment/{verb}/{key}", body | {"DeploymentID": key})
        self.ask("PUT", "job/web/stable", {"JobID": "web", "JobVersion": 1, "Stable": True})
        self.ask("PUT", "job/web/revert", {"JobID": "web", "JobVersion": 0})
        newer = wait_until(lambda: {self.ask("GET", "job/web/deployment")["ID"]} - {key}, 60, "a deployment")[1].pop()
        self.ask("PUT", f"deployment/fail/{newer}", {"DeploymentID": newer})
        self.ask("PUT", "job/web/scale", {"Count": 0, "Target": {"Group": "g"}})
        self.ask("PUT", "job/web/evaluate", {"JobID": "web"})

    def clients(self):
        key = self.running("part/")[0]["ID"]
        for path in (
            "stats", f"allocation/{key}/stats", f"allocation/{key}/checks", f"fs/ls/{key}", f"fs/stat/{key}?path=/alloc",
            f"fs/logs/{key}?task=t&type=stdout&plain=true",
        ):  # fmt: skip
            self.ask("GET", f"client/{path}")
        self.ask("GET", f"allocation/{key}/services")
        self.ask("PUT", f"client/allocation/{key}/signal", {"Signal": "SIGCONT"})
        self.ask("PUT", f"client/allocation/{key}/restart", {})

    def records(self):
        for path, body in (("namespace/n", {"Name": "n"}), ("node/pool/p", {"Name": "p"}), ("var/v", {"Items": {"a": "b"}})):  # fmt: skip
            self.ask("PUT", path, body)
            self.ask("GET", path)
            self.ask("DELETE", path)
        for path in ("namespaces", "node/pools", "vars", "services", "service/web", "regions", "volumes?type=host"):
            self.ask("GET", path)
        volume = self.ask("PUT", "volume/host/create", {"Volume": {"Name": "v", "PluginID": "mkdir"}})["Volume"]["ID"]
        wait_until(lambda: self.ask("GET", f"volume/host/{volume}")["State"] == "ready", 60, "the volume")
        self.ask("DELETE", f"volume/host/{volume}")
        self.ask("PUT", "var/locked?lock-acquire", {"Lock": {"TTL": "1h"}})
        self.ask("PUT", "search/fuzzy", {"Text": "we", "Context": "jobs"})
        self.ask("PUT", "operator/keyring/rotate")
        self.ask("PUT", "operator/scheduler/configuration", {"SchedulerAlgorithm": "spread"})
        self.agent.get("/.well-known/jwks.json")

    def access(self):
        made = [("policy/p", "Name"), ("role", "ID"), ("token", "AccessorID"), ("auth-method", "Name"), ("binding-rule", "ID")]  # fmt: skip
        bodies = (
            {"Name": "p", "Rules": 'node { policy = "read" }'}, {"Name": "r", "Policies": [{"Name": "p"}]},
            {"Type": "client", "Policies": ["p"]}, METHOD, {"AuthMethod": "m", "BindType": "policy", "BindName": "p"},
        )  # fmt: skip
        paths = []
        for (path, key), body in zip(made, bodies, strict=True):
            answer = self.ask("PUT", f"acl/{path}", body)
            paths.append(f"acl/{path}" if "/" in path else f"acl/{path}/{answer[key]}")
        for path in (*paths, *(f"acl/{each}" for each in ("policies", "roles", "tokens", "auth-methods", "binding-rules", "role/name/r", "token/self"))):  # fmt: skip
            self.ask("GET", path)
        for path in reversed(paths):
            self.ask("DELETE", path)

    def ending(self):
        wait_until(lambda: self.look() and self.values(state.VARIABLES_LOCKS_TTL_TIMER_NUM.name) == [1], 60, "the lock")
        self.ask("PUT", f"allocation/{self.running('cron/')[0]['ID']}/stop")
        wait_until(lambda: self.look() and self.values(client.ALLOCS_COMPLETE.name, parent_id="cron"), 60, "the stop")
        self.ask("DELETE", "job/failing?purge=true")
        wait_until(self.collected, 60, "the garbage collection")
        self.ask("PUT", f"node/{self.ask('GET', 'nodes')[0]['ID']}/purge")

    def collected(self):
        self.ask("PUT", "system/gc")
        return "nomad_nomad_fsm_delete_eval_count" in self.look()

    def labels(self):
        """Return the names of the labels of each family."""
        found = defaultdict(set)
        for name, labels in self.seen:
            entry = find(name)
            family = (
                entry.metric.name.format(entry.expansion) if entry else name.removesuffix("_sum").removesuffix("_count")
            )
            found[family] |= {label for label, _ in labels} - {"quantile", "identity", "op"}
        return {name: labels for name, labels in found.items() if name.startswith("nomad_")}


def played(nomad=None):
    """Return the scene after it was played on a dev agent with ACLs."""
    with stage(nomad, acl=True, more=TELEMETRY) as agent:
        return Scene(agent).play()


def compare(ours, theirs):
    """Print the families of Nomad that this agent lacks, and return whether the catalogue explains each."""
    wrong = [f"{name}: {sorted(ours[name] ^ theirs[name])} differ" for name in ours.keys() & theirs.keys() if ours[name] != theirs[name]]  # fmt: skip
    by_reason = defaultdict(list)
    for name in sorted(theirs.keys() - ours.keys()):
        entry = find(name)
        if entry is None or (name in entry.metric.exported_names and name not in LATER):
            wrong.append(f"{name} is missing")
        else:
            by_reason[entry.metric.absent.name if entry.metric.absent else "OTHER"].append(name)
    print(
        *(f"{reason}, {len(names)}: {' '.join(names)}" for reason, names in by_reason.items()), *sorted(wrong), sep="\n"
    )
    print(f"Of Nomad's {len(theirs)} families, this agent exports {len(ours.keys() & theirs.keys())}.")
    return not wrong


if __name__ == "__main__":
    sys.exit(not compare(played().labels(), played(sys.argv[1]).labels()))
