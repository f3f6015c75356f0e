"""A busy cluster with a few real outages, on a real Nomad that `serve --notify` watches with its defaults: `make busy`.

python -m tests.integration.busy.prove NOMAD SEED
"""

import os
import random
import subprocess
import sys
import tempfile
import time
import uuid
from contextlib import suppress
from pathlib import Path

import psutil

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.drill.randomized.firewall import own_network
from tests.drill.randomized.phone import Phone
from tests.harness.waiting import wait_until
from tests.install.standalone import ADDRESS, PHONE_PORT, is_watching, pause
from tests.integration.busy import verdict, work

SERVER = "s1"
PORTS = {SERVER: 4646, work.MAIN_CLIENT: 4656, work.LOST_CLIENT: 4666}
LAST_MESSAGE_SECONDS = 45
"""After the work, for what its last events cause."""
AGENT = """
bind_addr = "127.0.0.1"
disable_update_check = true
advertise { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }
consul { auto_advertise = false server_auto_join = false client_auto_join = false }
"""
SERVER_ROLE = """
server {
  enabled = true bootstrap_expect = 1
  job_gc_interval = "1m" job_gc_threshold = "2m" eval_gc_threshold = "2m" batch_eval_gc_threshold = "2m"
}
"""
CLIENT_ROLE = """
client {
  enabled = true servers = ["127.0.0.1:4647"] network_interface = "lo" cpu_total_compute = 4000 memory_total_mb = 4000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist" = "raw_exec"
  }
}
plugin "raw_exec" { config { enabled = true } }
"""


def configuration(name, folder):
    port = PORTS[name]
    own = f'name = "{name}"\ndata_dir = "{folder / name}"\nports {{ http = {port} rpc = {port + 1} serf = {port + 2} }}'
    return own + AGENT + (SERVER_ROLE if name == SERVER else CLIENT_ROLE)


class Cluster:
    """One server, two clients and `serve`."""

    def __init__(self, folder, nomad, api):
        self.folder = folder
        self.nomad = nomad
        self.api = api
        self.processes = {}

    def start_agent(self, name):
        file = self.folder / f"{name}.hcl"
        file.write_text(configuration(name, self.folder))
        command = [self.nomad, "agent", "-config", file]
        self.processes[name] = psutil.Popen(command, env={"PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL)

    def start_serve(self):
        outrider = Path(sys.executable).with_name("outrider")
        command = [outrider, "serve", "--notify", f"ntfy://127.0.0.1:{PHONE_PORT}/busy"]
        variables = {"HOME": str(self.folder), "NOMAD_ADDR": ADDRESS}
        self.processes["serve"] = psutil.Popen(command, cwd=self.folder, env=variables)

    def switch_off(self, name):
        """Kill a process together with its tasks."""
        root = self.processes.pop(name)
        with suppress(psutil.NoSuchProcess):
            root.suspend()
            for process in (*root.children(recursive=True), root):
                with suppress(psutil.NoSuchProcess):
                    process.kill()
        root.wait()

    def count(self, path, status):
        """Return how many items of a list have *status*."""
        pause(1)
        with suppress(ApiFailure):
            return sum(each["Status"] == status for each in self.api.get(path).value)
        return 0

    def run(self, job):
        self.api.put("/v1/jobs", {"Job": job})

    def dispatch(self, name):
        self.api.put(f"/v1/job/{name}/dispatch", {})

    def purge(self, name):
        self.api.delete(f"/v1/job/{name}", {"purge": "true"})

    def change_variable(self, path):
        self.api.put(f"/v1/var/{path}", {"Items": {"key": uuid.uuid4().hex}})


def set_up(cluster):
    for name in PORTS:
        cluster.start_agent(name)
    wait_until(lambda: cluster.count("/v1/nodes", "ready") == len(PORTS) - 1, 90, "the clients are ready")
    cluster.change_variable(work.VARIABLE)
    services = work.services(cluster.folder)
    for job in (*services, work.dispatched_job(cluster.folder)):
        cluster.run(job)
    cluster.start_serve()
    wait_until(lambda: cluster.count("/v1/deployments", "successful") == len(services), 90, "the services run")
    wait_until(is_watching, 30, "serve watches")


def play(cluster, seed):
    """Return the messages that the phone got."""
    began = time.monotonic()

    def now():
        return time.monotonic() - began

    phone = Phone(PHONE_PORT, now)
    with phone.running():
        set_up(cluster)
        began = time.monotonic()
        print(f"The work begins, and takes {work.WORK_SECONDS} s.", flush=True)
        for event in work.events(cluster, random.Random(seed)):
            pause(max(0, event.at - now()))
            event.act()
        pause(LAST_MESSAGE_SECONDS)
    return phone.messages


def main(nomad, seed):
    with tempfile.TemporaryDirectory() as name, own_network() as firewall:
        assert firewall, "cannot make a network namespace"
        with NomadApi(ApiSettings(address=ADDRESS)) as api:
            cluster = Cluster(Path(name), nomad, api)
            try:
                messages = play(cluster, seed)
            finally:
                for each in list(cluster.processes):
                    cluster.switch_off(each)
                for mount in psutil.disk_partitions(all=True):
                    if Path(mount.mountpoint).is_relative_to(name):
                        subprocess.run(["umount", "--lazy", mount.mountpoint], check=False)

    unwanted = verdict.unwanted(work.OUTAGES, messages)
    for message in messages:
        remark = " (unwanted)" if message in unwanted else ""
        print(f"{message.at:4.0f} s  {message.title}{remark}\n        {message.text.splitlines()[0]}")
    if problems := verdict.problems(work.OUTAGES, messages):
        print(f"failed: {'; '.join(problems)}")
        return 1
    print(f"ok: every outage was reported and ended; unwanted messages: {len(unwanted)} of {verdict.UNWANTED_MAX}")
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).absolute(), int(sys.argv[2])))
