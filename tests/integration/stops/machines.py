"""A real Nomad with ACLs: one server, and clients that can be switched off.

The caller must have network and PID namespaces to itself. Every process here ends with them.
"""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from uuid import uuid4

import requests

from tests.integration.stops.states import CLIENTS, NAMESPACES

POLICY = Path(__file__).parents[3] / "compose/generated/policy.hcl"
SERVER = "10.77.0.1"
SET_UP_SECONDS = 90


def until(condition, what):
    """Wait until *condition* returns something true, and return that. A failed request counts as false."""
    deadline = time.monotonic() + SET_UP_SECONDS
    last_error = None
    while time.monotonic() < deadline:
        try:
            if found := condition():
                return found
        except requests.RequestException as error:
            last_error = error
        time.sleep(0.3)
    raise TimeoutError(f"{what}: not within {SET_UP_SECONDS} s") from last_error


def consul(path, host=SERVER):
    response = requests.get(f"http://{host}:8500/v1/{path}", timeout=10)
    response.raise_for_status()
    return response.json()


def _child_of(process):
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children")
    return int(until(children.read_text, "a child process starts"))


class Machine:
    """Runs its programs in the caller's namespaces, until `isolate` gives it its own."""

    def __init__(self, folder, name, address):
        self.name = name
        self.address = address
        self.folder = folder / name
        self.folder.mkdir()
        self._enter = []
        self._power = None
        self._agent = None

    def ip(self, *commands):
        subprocess.run([*self._enter, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def isolate(self, switch):
        """Give it its own network and processes, and connect it to the bridge on the machine *switch*."""
        init = ("bash", "-c", "echo ready; while :; do sleep 3600; done")
        unshare = ("unshare", "--net", "--pid", "--mount-proc", "--kill-child")
        self._power = subprocess.Popen([*unshare, *init], stdout=subprocess.PIPE)
        self._power.stdout.readline()
        pid = _child_of(self._power)
        self._enter = ["nsenter", f"--target={pid}", "--net", "--pid", "--mount"]
        switch.ip(f"link add {self.name} type veth peer name eth0 netns {pid}", f"link set {self.name} master lan up")
        self.ip("link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up")

    def switch_off(self):
        """Kill the agents and every task. The network goes first, so that no agent can report anything."""
        self.ip("link set eth0 down")
        os.kill(_child_of(self._power), signal.SIGKILL)
        self._power.wait()

    def start_consul(self, *flags):
        self._start(
            "consul",
            f"-node={self.name}",
            f"-bind={self.address}",
            "-client=0.0.0.0",
            f"-data-dir={self.folder}/consul",
            "-hcl=disable_update_check=true",
            *flags,
        )

    def configure(self, role):
        (self.folder / "nomad.hcl").write_text(f"""
            name = "{self.name}"
            data_dir = "{self.folder}/data"
            disable_update_check = true
            advertise {{ http = "{self.address}" rpc = "{self.address}" serf = "{self.address}" }}
            acl {{ enabled = true }}
            consul {{ auto_advertise = false server_auto_join = false client_auto_join = false }}
            {role}
        """)

    def start_nomad(self):
        self._agent = self._start("nomad", f"-config={self.folder}/nomad.hcl")

    def stop_nomad(self):
        os.kill(_child_of(self._agent), signal.SIGINT)
        self._agent.wait(SET_UP_SECONDS)

    def _start(self, program, *flags):
        with (self.folder / f"{program}.log").open("a") as log:
            return subprocess.Popen([*self._enter, program, "agent", *flags], stdout=log, stderr=log)


def _client_role(machine, volumes):
    blocks = []
    for name in volumes:
        path = machine.folder / name
        path.mkdir()
        blocks.append(f'host_volume "{name}" {{ path = "{path}" }}')
    return f"""
        plugin "raw_exec" {{ config {{ enabled = true }} }}
        client {{
          enabled = true
          servers = ["{SERVER}"]
          network_interface = "eth0"
          cpu_total_compute = 4000
          memory_total_mb = 8000
          gc_disk_usage_threshold = 99
          options = {{
            "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault"
            "driver.allowlist" = "raw_exec"
          }}
          {" ".join(blocks)}
        }}
    """


class Cluster:
    def __init__(self, folder):
        self.folder = folder
        self.server = Machine(folder, "server", SERVER)
        self.clients = {name: Machine(folder, name, f"10.77.0.{number}") for number, name in enumerate(CLIENTS, 11)}
        self._root_token = str(uuid4())

    def start(self, volumes, *, has_consul):
        """Start every machine. *volumes* has the names of each client's host volumes."""
        self.server.ip("link set lo up", "link add lan up type bridge", f"address add {SERVER}/24 dev lan")
        # The long grace keeps a slow restart of an agent from costing its allocations.
        self.server.configure('server { enabled = true bootstrap_expect = 1 heartbeat_grace = "2m" }')
        self.server.start_nomad()
        for machine in self.clients.values():
            machine.isolate(self.server)
        if has_consul:
            self._start_consul()
        until(lambda: self.api("acl/bootstrap", {"BootstrapSecret": self._root_token}), "the ACLs start")
        for machine in self.clients.values():
            machine.configure(_client_role(machine, volumes[machine.name]))
            machine.start_nomad()
        for name in NAMESPACES:
            self.api(f"namespace/{name}", {"Name": name})
        self._write_settings(has_consul=has_consul)
        until(lambda: all(map(self.is_connected, CLIENTS)), "the clients are ready")

    def _start_consul(self):
        self.server.start_consul("-server", "-bootstrap", "-hcl=performance { raft_multiplier = 1 }")
        for machine in self.clients.values():
            machine.start_consul(f"-retry-join={SERVER}", "-retry-interval=1s")
        hosts = [machine.address for machine in self.clients.values()]
        until(lambda: all(consul("status/leader", host) for host in hosts), "Consul has a leader")

    def _write_settings(self, *, has_consul):
        self.api("acl/policy/outrider", {"Name": "outrider", "Rules": POLICY.read_text()})
        token = self.api("acl/token", {"Type": "client", "Policies": ["outrider"]})
        token_file = self.folder / "token"
        token_file.write_text(token["SecretID"])
        settings = {
            "cluster": "proof",
            "servers": [{"name": "server", "address": f"{SERVER}:4646"}],
            "clients": [{"name": name, "address": f"{client.address}:4646"} for name, client in self.clients.items()],
            "serve": {"address": "127.0.0.1:4650", "token_file": str(token_file)},
        }
        if has_consul:
            settings["consul_checks"] = {"server": f"{SERVER}:8500"}
        (self.folder / "outrider.yaml").write_text(json.dumps(settings))

    def api(self, path, body=None, **params):
        """Ask the server as an administrator. A request with a *body* is a write."""
        method = "GET" if body is None else "POST"
        headers = {"X-Nomad-Token": self._root_token}
        url = f"http://{SERVER}:4646/v1/{path}"
        response = requests.request(method, url, params=params, json=body, headers=headers, timeout=15)
        if not response.ok:
            raise requests.HTTPError(f"{path}: {response.status_code} {response.text}")
        return response.json() if response.content else None

    def node(self, name):
        return next((node for node in self.api("nodes") if node["Name"] == name), None)

    def set_eligible(self, names):
        """Let only these clients take new allocations."""
        for node in self.api("nodes"):
            eligibility = "eligible" if node["Name"] in names else "ineligible"
            if node["SchedulingEligibility"] != eligibility:
                self.api(f"node/{node['ID']}/eligibility", {"Eligibility": eligibility})

    def is_connected(self, name):
        node = self.node(name)
        if node is None or node["Status"] != "ready":
            return False
        return bool(self.api("client/stats", node_id=node["ID"]))

    def outrider(self, *words):
        """Run the installed command with the settings file, and so with the read-only token."""
        command = [Path(sys.executable).with_name("outrider"), *words, "-f", "outrider.yaml"]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
