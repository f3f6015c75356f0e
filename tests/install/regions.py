"""Real Nomads for two unfederated clusters with the same names of agents and jobs. They need a network namespace."""

import time
import uuid
from contextlib import suppress

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.certificates import Authority
from tests.harness.waiting import wait_until

AGENT = """\
name = "nomad-1"
region = "{region}"
data_dir = "{folder}"
bind_addr = "{host}"
disable_update_check = true
advertise {{ http = "{host}" rpc = "{host}" serf = "{host}" }}
acl {{ enabled = true replication_token = "{token}" }}
consul {{ auto_advertise = false server_auto_join = false client_auto_join = false }}
telemetry {{ prometheus_metrics = true disable_hostname = true publish_node_metrics = true publish_allocation_metrics = true collection_interval = "5s" }}
server {{ enabled = true bootstrap_expect = 1 authoritative_region = "us" server_join {{ retry_join = ["{first}"] retry_interval = "1s" }} }}
plugin "raw_exec" {{ config {{ enabled = true }} }}
client {{
  enabled = true
  network_interface = "lo"
  cpu_total_compute = 2000
  options {{ "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" "driver.allowlist" = "raw_exec" }}
}}
"""


def until(condition, what, seconds=150):
    """Return the first true result of *condition*, which may fail to reach Nomad."""

    def look():
        time.sleep(0.5)
        with suppress(ApiFailure):
            return condition()

    return wait_until(look, seconds, what)[1]


class Region:
    """One agent that is server and client. *shell* has the NOMAD_* variables of an operator who works there."""

    def __init__(self, cluster, name, host, token):
        self.cluster, self.name, self.host = cluster, name, host
        self.shell = {"NOMAD_ADDR": f"http://{host}:4646", "NOMAD_TOKEN": token, "NOMAD_REGION": name}

    def __str__(self):
        return f"{self.cluster}-{self.name}"

    def secure(self, authority):
        """Return the agent's tls block. As with `nomad tls cert create`, the certificate lacks the agent's address."""
        own = authority.certificate("cli", self.name)
        self.shell |= {
            "NOMAD_ADDR": f"https://{self.host}:4646",
            "NOMAD_CACERT": str(own.ca),
            "NOMAD_CLIENT_CERT": str(own.certificate),
            "NOMAD_CLIENT_KEY": str(own.key),
            "NOMAD_TLS_SERVER_NAME": f"server.{self.name}.nomad",
        }
        return authority.certificate("server", self.name).stanza(verify_https_client=True)

    def get(self, path):
        with NomadApi(ApiSettings.from_environment(self.shell)) as api:
            return api.get(f"/v1/{path}").value

    def put(self, path, body):
        with NomadApi(ApiSettings.from_environment(self.shell)) as api:
            return api.put(f"/v1/{path}", body)

    def submit(self, script):
        """Run *script* as a new version of the job web. Its stderr names the region."""
        config = {"command": "/bin/sh", "args": ["-c", f"echo task-in-{self} >&2; {script}"]}
        task = {"Name": "app", "Driver": "raw_exec", "Resources": {"CPU": 20, "MemoryMB": 32}, "Config": config}
        restarts = {"Attempts": 99, "Interval": 3600 * 10**9, "Delay": 10 * 10**9, "Mode": "delay"}
        group = {"Name": "main", "Update": {"MinHealthyTime": 2 * 10**9}, "RestartPolicy": restarts, "Tasks": [task]}
        self.put("jobs", {"Job": {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [group]}})

    def state(self):
        """Return what a command could change. A federation shares its ACLs, so only staging's are compared."""
        allocations = self.get("allocations")
        found = {
            "jobs": [(job["ID"], job["JobModifyIndex"]) for job in self.get("jobs")],
            "allocations": [(each["ID"], each["DesiredStatus"], each["TaskStates"]) for each in allocations],
            "evaluations": [evaluation["ID"] for evaluation in self.get("evaluations")],
            "clients": [(node["ID"], node["Drain"], node["SchedulingEligibility"]) for node in self.get("nodes")],
            "scheduler": self.get("operator/scheduler/configuration")["SchedulerConfig"],
        }
        if self.cluster == "staging":
            found |= {path: self.get(path) for path in ("acl/tokens", "acl/policies", "regions")}
        return found


def start_cluster(table, folder, nomad, name, hosts, *, has_tls):
    """Start one region for each of *hosts*, with the cluster's own ACLs, and return the regions."""
    token = str(uuid.uuid4())
    authority = Authority(folder / f"{name}-tls")
    regions = [Region(name, region, host, token) for region, host in hosts.items()]
    for region in regions:
        text = AGENT.format(
            region=region.name, folder=folder / str(region), host=region.host, token=token, first=hosts["us"]
        )
        if has_tls:
            text += region.secure(authority)
        file = folder / f"{region}.hcl"
        file.write_text(text)
        table.start(str(region), [str(nomad), "agent", f"-config={file}"])
    until(lambda: regions[0].put("acl/bootstrap", {"BootstrapSecret": token}), f"{name} has ACLs")
    for region in regions:
        until(lambda region=region: region.get("nodes"), f"{region} has a client")
    return regions
