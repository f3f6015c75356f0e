"""A faked Nomad with four allocations for each job and a client for four jobs, and a faked Consul beside it.

Every tenth job has a Nomad check, or every job has one in Consul.

Bodies have the size of recorded ones. Each allocation has a main task and a sidecar. Every second, one allocation sends
an event and every index changes, so that no reader can skip its work because nothing happens. Another allocation
fails, which the history saves.
"""

import gzip
import json
import threading
import time
import uuid
from bisect import bisect_left
from urllib.parse import unquote

import msgspec

from tests.telemetry.watching.fake_nomad import GOLDEN, FakeNomad

ALLOCATIONS_EACH, JOBS_OF_A_NODE, JOBS_OF_A_CHECK = 4, 4, 10
NUMBERS = 5
CHECKS, LISTS, REQUESTS, FAILS, DOWN = range(NUMBERS)
"""Places in the shared numbers: reads of checks, of whole lists and of anything, whether a check fails, and jobs down."""
FIRST_INDEX = 1_000_000
GROUP = "app"
_CHECK = {"Name": "alive", "Type": "http", "Path": "/health", "Interval": 10**10, "OnUpdate": "require_healthy"}


def _recorded(name, key=None):
    body = json.loads((GOLDEN / f"{name}.json").read_text())
    return next(item for item in body if item[key] == "web") if key else body


def _name(number):
    return f"job-{number:05}"


def _id(number):
    return str(uuid.UUID(int=number))


def _registrations(job):
    first = int(job[4:]) * ALLOCATIONS_EACH
    common = {"Namespace": "default", "JobID": job, "ServiceName": job, "NodeID": _id(0)}
    ids = map(_id, range(first, first + ALLOCATIONS_EACH))
    return msgspec.json.encode([common | {"ID": each, "AllocID": each} for each in ids])


class LargeNomad(FakeNomad):
    """The server. *provider* runs the checks: "nomad" or "consul"."""

    def __init__(self, provider, jobs):
        super().__init__("s1", leads=True)
        self.events = []
        self._has_events = threading.Condition()
        self.index = FIRST_INDEX + jobs * ALLOCATIONS_EACH
        self.checks_read = self.lists_read = self.answered = 0
        self.fails = False
        self.down = 0
        names = list(map(_name, range(jobs)))
        self.services = [{"ServiceName": name} for name in names[::JOBS_OF_A_CHECK] if provider == "nomad"]
        node = self.lists["/v1/nodes"][0]
        self.lists["/v1/nodes"] = [node | {"ID": _id(at), "Name": f"c{at}"} for at in range(jobs // JOBS_OF_A_NODE)]
        job, stub, allocation = _recorded("job-web"), _recorded("jobs", "ID"), _recorded("allocations", "JobID")
        [group] = job["TaskGroups"]
        [main], [state] = group["Tasks"], allocation["TaskStates"].values()
        tasks = [main, main | {"Name": "logs", "Lifecycle": {"Hook": "prestart", "Sidecar": True}}]
        self.jobs = {}
        for at, name in enumerate(names):
            services = [{"Name": name, "Provider": provider, "PortLabel": "http", "Checks": [_CHECK]}]
            services *= provider == "consul" or not at % JOBS_OF_A_CHECK
            groups = [group | {"Count": ALLOCATIONS_EACH, "Tasks": tasks, "Services": services}]
            self.jobs[name] = job | {"ID": name, "Name": name, "TaskGroups": groups}
        summary = {GROUP: stub["JobSummary"]["Summary"][GROUP] | {"Running": ALLOCATIONS_EACH}}
        stub |= {"JobModifyIndex": job["JobModifyIndex"], "JobSummary": stub["JobSummary"] | {"Summary": summary}}
        self.lists["/v1/jobs"] = [stub | {"ID": name, "Name": name} for name in names]
        self.lists["/v1/namespaces"] = _recorded("namespaces")
        deployment = _recorded("deployments", "JobID")
        self.lists["/v1/deployments"] = [deployment | {"ID": _id(at), "JobID": name} for at, name in enumerate(names)]
        self.lists["/v1/allocations"] = [
            allocation
            | {
                "ID": _id(number),
                "JobID": _name(number // ALLOCATIONS_EACH),
                "Name": f"{_name(number // ALLOCATIONS_EACH)}.{GROUP}[{number % ALLOCATIONS_EACH}]",
                "NodeID": _id(number % (jobs // JOBS_OF_A_NODE)),
                "ModifyIndex": FIRST_INDEX + number,
                "TaskStates": {task["Name"]: state for task in tasks},
            }
            for number in range(jobs * ALLOCATIONS_EACH)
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
        failed = {"ID": _id(self.index), "JobID": f"purged-{self.index % len(self.jobs)}", "ClientStatus": "failed"}
        failed = allocation | failed | {"ModifyTime": time.time_ns()}
        self.events.append({"Index": self.index, "Events": [event, event | {"Payload": {"Allocation": failed}}]})

    def crash(self, jobs):
        """Let every task of the first *jobs* fail for good."""
        self.index += 1
        now = time.time_ns()
        ended = {"Type": "Terminated", "Time": now, "ExitCode": 1, "Details": {"exit_code": "1"}}
        dead = {"State": "dead", "Failed": True, "FinishedAt": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        events = []
        for allocation in self.lists["/v1/allocations"][self.down * ALLOCATIONS_EACH : jobs * ALLOCATIONS_EACH]:
            states = allocation["TaskStates"].items()
            allocation |= {"ClientStatus": "failed", "ModifyIndex": self.index, "ModifyTime": now}
            allocation["TaskStates"] = {
                name: each | dead | {"Events": [*each["Events"], ended]} for name, each in states
            }
            event = {
                "Topic": "Allocation",
                "Type": "AllocationUpdated",
                "Key": allocation["ID"],
                "Namespace": "default",
            }
            events.append(event | {"Index": self.index, "Payload": {"Allocation": allocation}})
        self.events += ({"Index": self.index, "Events": events[at : at + 100]} for at in range(0, len(events), 100))
        self.down = jobs

    def is_released(self):
        """Wait for `publish`, or a second for the next heartbeat."""
        with self._has_events:
            self._has_events.wait(1.0)
        return self._release.is_set()

    def publish(self):
        """Send the new events at once, as Nomad does. `serve` reads all lists if the stream is behind their index."""
        with self._has_events:
            self._has_events.notify_all()

    def answer(self, path, query):
        """Return status, headers and body."""
        self.answered += 1
        match path.split("/")[2:]:
            case ["services"]:
                return 200, {}, msgspec.json.encode([{"Namespace": "default", "Services": self.services}])
            case ["service", job]:
                return 200, {}, _registrations(job)
            case ["client", "allocation", allocation, "checks"]:
                self.checks_read += 1
                job = _name(uuid.UUID(allocation).int // ALLOCATIONS_EACH)
                result = {"Check": "alive", "Group": f"{job}.{GROUP}[0]", "ID": "a" * 32, "Mode": "healthiness"}
                result |= {
                    "Output": "nomad: http ok",
                    "Service": job,
                    "Status": "failure" if self.fails and job == _name(0) else "success",
                    "Timestamp": int(time.time()),
                }
                return 200, {}, json.dumps({result["ID"]: result}).encode()
            case ["allocations" | "jobs" | "deployments" | "nodes"]:
                return self._list(path, query)
            case ["job", job, "services"]:
                return 200, {}, _registrations(job)
            case ["job", job, "versions"]:
                return 200, {}, json.dumps({"Versions": [self.jobs[unquote(job)]]}).encode()
            case ["job", _, "evaluations"] | ["job", "-", "allocations"]:
                return 200, {}, b"[]"
            case ["client", "stats"]:
                return 200, {}, b"{}"
            case ["node", _]:
                return 200, {}, json.dumps({"HTTPAddr": self.target.address}).encode()
            case ["acl", *_]:
                return 400, {}, b"ACL support disabled"
            case _:
                return super().answer(path, query)

    def _list(self, path, query):
        items = self.lists[path]
        start = bisect_left(items, query.get("next_token", [""])[0], key=lambda item: item["ID"])
        end = start + int(query.get("per_page", [len(items)])[0])
        self.lists_read += end >= len(items) and path == "/v1/allocations"
        more = {"X-Nomad-Nexttoken": items[end]["ID"]} if end < len(items) else {}
        return 200, {"X-Nomad-Index": str(self.index), **more}, msgspec.json.encode(items[start:end])


class LargeConsul(FakeNomad):
    """A Consul with one passing check for each allocation and each node. It compresses its answers, as a real one does."""

    def __init__(self, jobs):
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
            for number in range(jobs // JOBS_OF_A_NODE)
        ]
        services = [
            common
            | {
                "Node": f"node-{number % (jobs // JOBS_OF_A_NODE)}",
                "CheckID": f"_nomad-check-{uuid.uuid5(uuid.NAMESPACE_OID, str(number)).hex}",
                "Name": "alive",
                "Type": "http",
                "Output": f"HTTP GET http://10.0.0.1:{20_000 + number}/health: 200 OK Output: " + "healthy " * 10,
                "ServiceID": f"_nomad-task-{_id(number)}-group-{GROUP}-{_name(number // ALLOCATIONS_EACH)}-http",
                "ServiceName": _name(number // ALLOCATIONS_EACH),
            }
            for number in range(jobs * ALLOCATIONS_EACH)
        ]
        self._checks = gzip.compress(msgspec.json.encode(nodes + services))

    def answer(self, path, query):
        """Return status, headers and body."""
        headers = {"X-Consul-Index": str(int(time.time()))}
        if path != "/v1/health/state/any":
            return 200, headers, b"[]"
        self.checks_read += 1
        return 200, headers | {"Content-Encoding": "gzip"}, self._checks


def serve(provider, jobs, addresses, counts):
    """Be both servers until the process is stopped. *counts* gets how many checks and whole lists were read."""
    nomad, consul = LargeNomad(provider, jobs), LargeConsul(jobs * (provider == "consul"))
    addresses.put((nomad.target.address, consul.target.address))
    while True:
        time.sleep(1.0)
        nomad.tick()
        nomad.fails = counts[FAILS]
        if counts[DOWN] > nomad.down:
            nomad.crash(counts[DOWN])
        nomad.publish()
        counts[:FAILS] = [nomad.checks_read + consul.checks_read, nomad.lists_read, nomad.answered]
        for server in (nomad, consul):
            server.seen.clear()
            server.requests.clear()
