"""One real Nomad with ACLs, whose jobs fail while a file exists."""

import os
import subprocess

import requests

from tests.drill.jobs import NOT_DEPLOYED, job, with_group, with_job, with_task
from tests.harness.agents import ROOT
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

SCRIPT = (
    "while [ ! -e BROKEN ]; do sleep 1; done; seq -s ' ' 90 >&2; seq -s ' ' 90 >&2;"
    " echo 'No space left on device' >&2; exit 7"
)
AGENT = """
name = "nuc"
disable_update_check = true
acl { enabled = true }
ports { http = HTTP, rpc = RPC, serf = SERF }
consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
client {
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
"""


class OneNomad:
    """Its processes end with *stack*."""

    def __init__(self, stack, folder):
        self._stack, self.folder = stack, folder
        http, rpc, serf = free_ports(3)
        self.address = f"127.0.0.1:{http}"
        self.url = f"http://{self.address}"
        self._rpc = rpc
        config = AGENT.replace("HTTP", str(http)).replace("RPC", str(rpc)).replace("SERF", str(serf))
        (folder / "agent.hcl").write_text(config)
        self.start([newest_nomad(), "agent", "-dev", "-bind=127.0.0.1", f"-config={folder}/agent.hcl"])
        wait_until(self._bootstrap, 60, "Nomad has a leader")

    def start(self, command, **variables):
        """Start a program that is to use this Nomad, and return its process."""
        log = self._stack.enter_context((self.folder / "log").open("a"))
        environment = os.environ | {"NOMAD_ADDR": self.url} | variables
        process = self._stack.enter_context(
            subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        )
        self._stack.callback(process.terminate)
        return process

    def add_client(self, name):
        """Start another client, and return its ID."""
        http, rpc, serf = free_ports(3)
        config = AGENT.replace("HTTP", str(http)).replace("RPC", str(rpc)).replace("SERF", str(serf))
        file = self.folder / f"{name}.hcl"
        file.write_text(config.replace("nuc", name) + 'plugin "raw_exec" { config { enabled = true } }\n')
        options = [
            "-bind=127.0.0.1",
            "-network-interface=lo",
            f"-servers=127.0.0.1:{self._rpc}",
            f"-data-dir={self.folder / name}",
        ]
        advertise = self.folder / f"{name}-advertise.hcl"
        advertise.write_text('advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }\n')
        self.start([newest_nomad(), "agent", "-client", f"-config={file}", f"-config={advertise}", *options])

        def ready():
            return [node["ID"] for node in self.get("/v1/nodes") if (node["Name"], node["Status"]) == (name, "ready")]

        wait_until(ready, 60, f"client {name} is ready")
        self._stack.callback(self._empty, ready()[0])
        return ready()[0]

    def get(self, path):
        answer = requests.get(self.url + path, headers={"X-Nomad-Token": ROOT}, timeout=30)
        assert answer.ok, answer.text
        return answer.json()

    def put(self, path, body):
        answer = requests.put(self.url + path, json=body, headers={"X-Nomad-Token": ROOT}, timeout=30)
        assert answer.ok, answer.text
        return answer.json() if answer.content else None

    def run(self, name, **group):
        script = SCRIPT.replace("BROKEN", str(self.folder / f"broken-{name}"))
        body = with_group(with_task(job(name, command=("/bin/sh", "-c", script)), Name="app"), **group)
        self.put("/v1/jobs", with_job(body, Datacenters=["*"], Update=NOT_DEPLOYED))

    def fail(self, name):
        (self.folder / f"broken-{name}").touch()

    def repair(self, name):
        (self.folder / f"broken-{name}").unlink()

    def _empty(self, node):
        """Only an agent in development mode stops its tasks when it ends."""
        self.put(f"/v1/node/{node}/drain", {"DrainSpec": {"Deadline": -1}})

        def is_empty():
            return all(each["ClientStatus"] != "running" for each in self.get(f"/v1/node/{node}/allocations"))

        wait_until(is_empty, 60, "the client has stopped its tasks")

    def _bootstrap(self):
        try:
            return requests.post(f"{self.url}/v1/acl/bootstrap", json={"BootstrapSecret": ROOT}, timeout=5).ok
        except requests.ConnectionError:
            return False


def assert_forgeries_fail(own, other):
    """*own* and *other* are the signed links of two open incidents, and nobody has acknowledged the first."""
    acknowledge = {"action": "acknowledge"}
    swapped = f"{own.partition('&signature=')[0]}&signature={other.partition('&signature=')[2]}"
    start, _, signature = own.partition("&signature=")
    for link in (swapped, f"{start}&signature={signature[::-1]}", start):
        answers = requests.get(link, timeout=30), requests.post(link, acknowledge, timeout=30)

        assert 403 == answers[1].status_code
        assert not any("is down" in answer.text or "Exit code" in answer.text for answer in answers)
    refused = [
        requests.post(own, {"action": "silence-job", "namespace": "default", "job": "db"}, timeout=30),
        requests.post(own, acknowledge, headers={"Sec-Fetch-Site": "cross-site"}, timeout=30),
        requests.post(own, acknowledge, headers={"Sec-Fetch-Site": "same-site"}, timeout=30),
    ]
    assert [403] * 3 == [answer.status_code for answer in refused]
    assert 'id="acknowledged"' not in requests.get(f"{own}&action=acknowledge", timeout=30).text
