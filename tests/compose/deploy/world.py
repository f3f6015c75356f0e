"""Settings, and a Nomad API in memory that keeps what `outrider deploy` writes."""

import itertools
import uuid

from agent.jobspec.parser import parse_job
from agent.jobspec.variables import values_in
from telemetry.apis.nomad_api import ApiAnswer, ApiError, ApiSettings, NomadApi

SETTINGS = """\
cluster: prod
servers:
  - {name: s1, address: "10.0.0.11:4646"}
serve: {}
scrape: {scheme: https, ca_file: /tls/ca.pem}
receivers:
  - {name: chat, slack: {api_url_file: /secret/slack-url}}
"""


def node(name, version="1.11.3", drivers=("docker", "exec"), address=""):
    return {
        "ID": f"id-{name}", "Name": name, "Status": "ready", "SchedulingEligibility": "eligible",
        "Drivers": {each: {"Healthy": True} for each in drivers}, "Attributes": {"nomad.version": version, "unique.network.ip-address": address},
    }  # fmt: skip


class FakeNomad:
    """*stored* has the bodies by path; the job does not fit on the clients in *full*."""

    settings = ApiSettings()

    def __init__(self, *nodes):
        self.full, self.stored, self._indexes = set(), {}, itertools.count(1)
        self.fixed = {
            "/v1/agent/self": {"config": {"ACL": {"Enabled": True}}},
            "/v1/agent/members": {"Members": [{"Name": "s1.global", "Tags": {"region": "global"}}]},
            "/v1/namespace/default": {},
            "/v1/nodes": nodes,
            **{f"/v1/node/{each['ID']}": each for each in nodes},
        }

    find = NomadApi.find

    def get(self, path, params=None):
        if prefix := {"/v1/acl/tokens": "/v1/acl/token/", "/v1/volumes": "/v1/volume/"}.get(path):
            return ApiAnswer([body for place, body in self.stored.items() if place.startswith(prefix)])
        if path not in self.fixed | self.stored:
            raise ApiError(404, "not found")
        return ApiAnswer((self.fixed | self.stored)[path])

    def put(self, path, body, params=None):
        key = str(uuid.uuid4())
        match path:
            case "/v1/jobs/parse":
                return ApiAnswer(parse_job(body["JobHCL"], "input.hcl", values_in(body["Variables"], "variables")))
            case "/v1/job/outrider/plan":
                diff = {"Type": "None" if body["Job"] == self.stored.get("/v1/job/outrider") else "Edited"}
                is_full = self.full.intersection(body["Job"]["Constraints"][0]["RTarget"].split(","))
                failed = {"monitoring": {"DimensionExhausted": {"memory": 1}}} if is_full else None
                return ApiAnswer({"Diff": diff, "FailedTGAllocs": failed, "JobModifyIndex": 0})
            case "/v1/jobs":
                self.stored["/v1/job/outrider"] = body["Job"]
            case "/v1/volume/host/create":
                self.stored[f"/v1/volume/host/{key}"] = body["Volume"] | {"ID": key, "State": "ready"}
                return ApiAnswer({"Volume": {"ID": key}})
            case "/v1/acl/token":
                self.stored[f"{path}/{key}"] = body | {"AccessorID": key}
                return ApiAnswer({"SecretID": "made-secret"})
            case _:
                self.stored[path] = body | {"ModifyIndex": next(self._indexes)}
        return ApiAnswer({})

    def delete(self, path, params=None):
        self.stored.pop(path, None)
