"""A faked Nomad with 5,000 jobs and 20,000 allocations whose services have checks, and a faked Consul beside it.

Bodies have the size of recorded ones. Each allocation has a main task and a sidecar. Every second, one allocation sends
an event and Consul's index changes, so that no reader can skip its work because nothing happens. Another allocation
fails, which the history saves.
"""

import gzip
import json
import time
import uuid
from bisect import bisect_left
from urllib.parse import unquote

import msgspec

from tests.telemetry.exporting.fake_nomad import GOLDEN, FakeNomad

JOBS, ALLOCATIONS_EACH, NODES = 5_000, 4, 500
NAMES = sorted(f"job-{number}" for number in range(JOBS))
FIRST_INDEX = 1_000_000
GROUP = "app"
_CHECK = {"Name": "alive", "Type": "http", "Path": "/health", "Interval": 10**10, "OnUpdate": "require_healthy"}


def _recorded(name, key=None):
    body = json.loads((GOLDEN / f"{name}.json").read_text())
    return next(item for item in body if item[key] == "web") if key else body


def _id(number):
    return str(uuid.UUID(int=number))


class LargeNomad(FakeNomad):
    """The server. *provider* runs the checks: "nomad" or "consul"."""

    def __init__(self, provider):
        super().__init__("s1", leads=True)
        self.events = []
        self.index = FIRST_INDEX + JOBS * ALLOCATIONS_EACH
        self.checks_read = self.lists_read = 0
        job, stub, allocation = _recorded("job-web"), _recorded("jobs", "ID"), _recorded("allocations", "JobID")
        [group] = job["TaskGroups"]
        [main], [state] = group["Tasks"], allocation["TaskStates"].values()
        tasks = [main, main | {"Name": "logs", "Lifecycle": {"Hook": "prestart", "Sidecar": True}}]
        self.jobs = {}
        for name in NAMES:
            services = [{"Name": name, "Provider": provider, "PortLabel": "http", "Checks": [_CHECK]}]
            groups = [group | {"Count": ALLOCATIONS_EACH, "Tasks": tasks, "Services": services}]
            self.jobs[name] = job | {"ID": name, "Name": name, "TaskGroups": groups}
        summary = {GROUP: stub["JobSummary"]["Summary"][GROUP] | {"Running": ALLOCATIONS_EACH}}
        stub |= {"JobModifyIndex": job["JobModifyIndex"], "JobSummary": stub["JobSummary"] | {"Summary": summary}}
        self.lists["/v1/jobs"] = [stub | {"ID": name, "Name": name} for name in NAMES]
        self.lists["/v1/namespaces"] = _recorded("namespaces")
        deployment = _recorded("deployments", "JobID")
        self.lists["/v1/deployments"] = [deployment | {"ID": _id(at), "JobID": name} for at, name in enumerate(NAMES)]
        self.lists["/v1/allocations"] = [
            allocation
            | {
                "ID": _id(number),
                "JobID": NAMES[number // ALLOCATIONS_EACH],
                "Name": f"{NAMES[number // ALLOCATIONS_EACH]}.{GROUP}[{number % ALLOCATIONS_EACH}]",
                "NodeID": _id(number % NODES),
                "ModifyIndex": FIRST_INDEX + number,
                "TaskStates": {task["Name"]: state for task in tasks},
            }
            for number in range(JOBS * ALLOCATIONS_EACH)
        ]

    def tick(self):
        """Send an event about the next allocation."""
        self.index += 1
        allocations = self.lists["/v1/allocations"]
        allocation = allocations[self.index % len(allocations)]
        allocation["ModifyIndex"] = self.index
        event = {"Topic": "Allocation", "Type": "AllocationUpdated", "Key": allocation["ID"], "Namespace": "default"}
        event |= {"Index": self.index, "Payload": {"Allocation": allocation}}
        # Of a job that was purged, so that only the history has work to do.
        failed = {"ID": _id(self.index), "JobID": f"purged-{self.index % JOBS}", "ClientStatus": "failed"}
        failed = allocation | failed | {"ModifyTime": time.time_ns()}
        self.events.append({"Index": self.index, "Events": [event, event | {"Payload": {"Allocation": failed}}]})

    def is_released(self):
        """Pace the stream's heartbeats at one a second."""
        return self._release.wait(1.0)

    def answer(self, path, query):
        """Return status, headers and body."""
        match path.split("/")[2:]:
            case ["client", "allocation", allocation, "checks"]:
                self.checks_read += 1
                job = NAMES[uuid.UUID(allocation).int // ALLOCATIONS_EACH]
                result = {"Check": "alive", "Group": f"{job}.{GROUP}[0]", "ID": "a" * 32, "Mode": "healthiness"}
                result |= {
                    "Output": "nomad: http ok",
                    "Service": job,
                    "Status": "success",
                    "Timestamp": int(time.time()),
                }
                return 200, {}, json.dumps({result["ID"]: result}).encode()
            case ["allocations"]:
                return self._allocations(query)
            case ["job", job, "versions"]:
                return 200, {}, json.dumps({"Versions": [self.jobs[unquote(job)]]}).encode()
            case ["job", _, "evaluations"]:
                return 200, {}, b"[]"
            case _:
                return super().answer(path, query)

    def _allocations(self, query):
        items = self.lists["/v1/allocations"]
        start = bisect_left(items, query.get("next_token", [""])[0], key=lambda item: item["ID"])
        end = start + int(query.get("per_page", [len(items)])[0])
        self.lists_read += end >= len(items)
        more = {"X-Nomad-Nexttoken": items[end]["ID"]} if end < len(items) else {}
        return 200, {"X-Nomad-Index": str(self.index), **more}, msgspec.json.encode(items[start:end])


class LargeConsul(FakeNomad):
    """A Consul with one passing check for each allocation and each node. It compresses its answers, as a real one does."""

    def __init__(self):
        super().__init__("consul")
        self.checks_read = 0
        common = {
            "Status": "passing",
            "Notes": "",
            "ServiceTags": [],
            "Definition": {},
            "CreateIndex": 9,
            "ModifyIndex": 9,
        }
        nodes = [
            common | {"Node": f"node-{number}", "CheckID": "serfHealth", "ServiceID": "", "ServiceName": ""}
            for number in range(NODES)
        ]
        services = [
            common
            | {
                "Node": f"node-{number % NODES}",
                "CheckID": f"_nomad-check-{uuid.uuid5(uuid.NAMESPACE_OID, str(number)).hex}",
                "Name": "alive",
                "Type": "http",
                "Output": f"HTTP GET http://10.0.0.1:{20_000 + number}/health: 200 OK Output: " + "healthy " * 10,
                "ServiceID": f"_nomad-task-{_id(number)}-group-{GROUP}-{NAMES[number // ALLOCATIONS_EACH]}-http",
                "ServiceName": NAMES[number // ALLOCATIONS_EACH],
            }
            for number in range(JOBS * ALLOCATIONS_EACH)
        ]
        self._checks = gzip.compress(msgspec.json.encode(nodes + services))

    def answer(self, path, query):
        """Return status, headers and body."""
        headers = {"X-Consul-Index": str(int(time.time()))}
        if path != "/v1/health/state/any":
            return 200, headers, b"[]"
        self.checks_read += JOBS * ALLOCATIONS_EACH
        return 200, headers | {"Content-Encoding": "gzip"}, self._checks


def serve(provider, addresses, counts):
    """Be both servers until the process is stopped. *counts* gets how many checks and whole lists were read."""
    nomad, consul = LargeNomad(provider), LargeConsul()
    addresses.put((nomad.target.address, consul.target.address))
    while True:
        time.sleep(1.0)
        nomad.tick()
        counts[:] = [nomad.checks_read + consul.checks_read, nomad.lists_read]
        for server in (nomad, consul):
            server.seen.clear()
            server.requests.clear()
