"""The large mock of Nomad as a region with one server, which also answers the commands. It names only its own address."""

import json
import time
from random import Random

import msgspec

from telemetry.nomad.source import ANY_NAMESPACE
from tests.bench.large_cluster import ALLOCATIONS_EACH, GROUP, LargeNomad
from tests.telemetry.watching.fake_nomad import GOLDEN

TEAMS = 50
SHARE_WITH_EXPECTATIONS = 0.1
DOWN_JOB, HEALTHY_JOB = "job-00000", "job-00003"


def _recorded(name):
    return json.loads((GOLDEN / f"{name}.json").read_text())


def _json(value):
    return 200, {"X-Nomad-Index": "1", "X-Nomad-Lastcontact": "0"}, msgspec.json.encode(value)


class Region(LargeNomad):
    """*seed* chooses each job's team, and the jobs that have a target and a minimum of serving allocations."""

    def __init__(self, jobs, seed):
        super().__init__("nomad", jobs)
        self.leader = self.target.address
        random = Random(seed)
        for job in self.jobs.values():
            job["Meta"] = {"outrider_team": f"team-{random.randrange(TEAMS)}"}
            if random.random() < SHARE_WITH_EXPECTATIONS:
                job["Meta"] |= {"outrider_target": "99.9", "outrider_min_serving": "2"}
        for node in self.lists["/v1/nodes"]:
            node["Address"] = "127.0.0.1"
        member = self._self()["member"]
        server = {"ID": member["Tags"]["id"], "Address": self.leader, "Leader": True, "Voter": True}
        health = _recorded("operator-autopilot-health")
        healths = [health["Servers"][-1] | server | {"Name": member["Name"]}]
        self.answers = {
            "/v1/regions": _json(["global"]),
            "/v1/status/peers": _json([self.leader]),
            "/v1/agent/members": _json({"ServerName": self.name, "ServerRegion": "global", "Members": [member]}),
            "/v1/operator/raft/configuration": _json({"Index": 1, "Servers": [server | {"Node": member["Name"]}]}),
            "/v1/operator/autopilot/health": _json(health | {"Servers": healths, "Voters": [server["ID"]]}),
            "/v1/operator/autopilot/configuration": _json(_recorded("operator-autopilot-configuration")),
            "/v1/metrics": (200, {}, (GOLDEN.parent / "leader.prom").read_bytes()),
            "/v1/vars": _json([]),
            "/v1/namespace/default": _json({"Name": "default"}),
            "/v1/jobs/parse": _json(_recorded("job-web") | {"ID": "outrider"}),
            "/v1/job/outrider/plan": _json({"Diff": {"Type": "Added"}, "FailedTGAllocs": None, "JobModifyIndex": 0}),
        }

    def _self(self):
        body = super()._self()
        host, port = self.target.address.split(":")
        body["member"] |= {"Addr": host, "Port": int(port)}
        body["member"]["Tags"] |= {"rpc_addr": host, "port": port, "expect": "1"}
        body["config"]["AdvertiseAddrs"] = dict.fromkeys(("HTTP", "RPC", "Serf"), self.target.address)
        body["config"]["Ports"] = dict.fromkeys(("HTTP", "RPC", "Serf"), int(port))
        body["config"]["Consuls"] = []
        voter = f"[{{Suffrage:Voter ID:{body['member']['Tags']['id']} Address:{self.target.address}}}]"
        body["stats"]["raft"] |= {"latest_configuration": voter, "num_peers": "0"}
        return body

    def answer(self, path, query):
        """Return status, headers and body."""
        allocations = self.lists["/v1/allocations"]
        match path.split("/")[2:]:
            case ["jobs"] if query.get("namespace") == [ANY_NAMESPACE]:
                return _json([])
            case ["jobs"] if query.get("prefix", [""])[0]:
                return self._page(self.lists[path], query)
            case ["job", job, "allocations"] if job in self.jobs:
                first = int(job[4:]) * ALLOCATIONS_EACH
                return _json(allocations[first : first + ALLOCATIONS_EACH])
            case ["job", job, "summary"]:
                return _json({"JobID": job, "Summary": {GROUP: {"Running": ALLOCATIONS_EACH}}})
            case ["job", job, "deployment"]:
                return _json(self.lists["/v1/deployments"][int(job[4:])])
            case ["job", job, "deployments"]:
                return _json([self.lists["/v1/deployments"][int(job[4:])]])
            case ["node", node, "allocations"]:
                own = (each for each in allocations if each["NodeID"] == node)
                return _json([each | {"Job": self.jobs[each["JobID"]]} for each in own])
            case ["node", node]:
                stub = next(each for each in self.lists["/v1/nodes"] if each["ID"] == node)
                return _json(_recorded("node") | stub | {"HTTPAddr": self.target.address})
        return super().answer(path, query)


def serve(jobs, seed, addresses):
    """Run a region until the process is stopped. `DOWN_JOB` has crashed."""
    region = Region(jobs, seed)
    region.crash(1)
    addresses.put(region.target.address)
    while True:
        time.sleep(1.0)
        region.tick()
        region.publish()
        region.seen.clear()
        region.requests.clear()
