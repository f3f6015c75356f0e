"""The README's one command, from a wheel and as an ordinary user, on one real Nomad with ACLs and no telemetry block.

python -m tests.install.standalone NOMAD
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

import psutil
import requests

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.drill.randomized.firewall import own_network
from tests.drill.randomized.phone import Phone
from tests.harness.waiting import wait_until
from tests.install.stage import ROOT, manual_commands

JOBS = 50
NOBODY = 65534
PHONE_PORT = 8099
ADDRESS = "http://127.0.0.1:4646"
QUIET_SECONDS = 75
AGENT = """
name = "nuc"
bind_addr = "127.0.0.1"
disable_update_check = true
advertise { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }
acl { enabled = true }
consul { auto_advertise = false server_auto_join = false client_auto_join = false }
server { enabled = true bootstrap_expect = 1 }
client {
  enabled = true network_interface = "lo" cpu_total_compute = 4000 memory_total_mb = 4000 gc_max_allocs = 500
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist" = "raw_exec"
  }
}
plugin "raw_exec" { config { enabled = true } }
"""
pause = threading.Event().wait


def install(folder):
    """Install a wheel of the last commit, with a Python that every user can run."""
    subprocess.run(["git", "clone", "--quiet", ROOT, folder / "clone"], check=True)
    pip = [sys.executable, "-m", "pip", "--quiet"]
    subprocess.run([*pip, "wheel", "--no-deps", "./clone"], cwd=folder, check=True)
    shutil.rmtree(folder / "clone")
    # The link to this Python can lie in root's home, as with pyenv.
    subprocess.run([Path(sys.executable).resolve(), "-m", "venv", "--without-pip", folder / "venv"], check=True)
    subprocess.run([*pip, "--python", folder / "venv/bin/python", "install", *folder.glob("*.whl")], check=True)


class Machine:
    """Nomad and `serve`."""

    def __init__(self, folder, nomad):
        self.folder = folder
        self.nomad = nomad
        self.processes = {}
        self.management_token = ""
        self.read_token = ""
        (folder / "agent.hcl").write_text(AGENT)
        (folder / "home").mkdir()
        os.chown(folder / "home", NOBODY, NOBODY)

    def start_nomad(self):
        """Nomad reports an uptime that begins now, as after a real boot."""
        boot = ["unshare", "--time", f"--boottime=-{int(time.clock_gettime(time.CLOCK_BOOTTIME))}", "--fork"]
        command = [self.nomad, "agent", "-config", self.folder / "agent.hcl", "-data-dir", self.folder / "data"]
        self.processes["nomad"] = psutil.Popen([*boot, *command], stdout=subprocess.DEVNULL)

    def start_serve(self):
        command = manual_commands("Watch a real Nomad", "README.md")[-1].replace(
            "ntfys://ntfy.example.com", f"ntfy://127.0.0.1:{PHONE_PORT}"
        )
        home = self.folder / "home"
        variables = {
            "PATH": f"{self.folder}/venv/bin",
            "HOME": str(home),
            "NOMAD_ADDR": ADDRESS,
            "NOMAD_TOKEN": self.read_token,
        }
        self.processes["serve"] = psutil.Popen(
            shlex.split(command), cwd=home, env=variables, user=NOBODY, group=NOBODY, extra_groups=[]
        )

    def switch_off(self, *names):
        for name in names:
            root = self.processes.pop(name)
            root.suspend()
            for process in (*root.children(recursive=True), root):
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            root.wait()

    def ask(self, path, body=None):
        with suppress(ApiFailure), NomadApi(ApiSettings(address=ADDRESS, token=self.management_token)) as api:
            return (api.get(path) if body is None else api.put(path, body)).value
        return None

    def create_tokens(self):
        """Run the manual's commands."""
        self.management_token = wait_until(lambda: self.ask("/v1/acl/bootstrap", {}), 60, "ACLs")[1]["SecretID"]
        script = "\n".join(manual_commands("A read-only token", "docs/start/standalone.md"))
        variables = {"PATH": str(self.nomad.parent), "NOMAD_TOKEN": self.management_token}
        printed = subprocess.check_output(["/bin/sh", "-ec", script], env=variables, text=True)
        self.read_token = re.search(r"Secret ID +=\s(\S+)", printed)[1]

    def run_jobs(self):
        for number in range(JOBS):
            path = self.folder / f"job-{number}"
            task = {
                "Name": "app",
                "Driver": "raw_exec",
                "Config": {
                    "command": "/bin/sh",
                    "args": ["-c", f"test ! -e {path}.broken && echo $$ >{path}.pid && exec sleep 3600"],
                },
                "Resources": {"CPU": 10, "MemoryMB": 32},
                "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1, "Disabled": True},
            }
            group = {"Name": "app", "Tasks": [task], "EphemeralDisk": {"SizeMB": 10}, "RestartPolicy": {"Attempts": 20}}
            assert self.ask("/v1/jobs", {"Job": {"ID": path.name, "TaskGroups": [group]}})
        self.wait_for_tasks()
        pause(20)

    def wait_for_tasks(self):
        def count():
            with suppress(psutil.NoSuchProcess):
                return sum(each.name() == "sleep" for each in self.processes["nomad"].children(recursive=True))
            return 0

        wait_until(lambda: pause(1) or count() == JOBS, 180, "every task runs")


def is_watching():
    with suppress(requests.ConnectionError):
        return requests.get("http://127.0.0.1:4650/healthz", timeout=5).ok
    return False


def received(phone):
    """Print the messages, and take them from the phone."""
    messages = phone.messages
    phone.messages = []
    for message in messages:
        print(f"\n{message.title}\n{message.text}\n", flush=True)
    return messages


def prove(machine, phone):
    machine.start_nomad()
    machine.create_tokens()
    machine.run_jobs()
    machine.start_serve()
    watch_seconds, _ = wait_until(is_watching, 10, "serve watches")

    (machine.folder / "job-7.broken").touch()
    psutil.Process(int((machine.folder / "job-7.pid").read_text())).kill()
    page_seconds, _ = wait_until(lambda: phone.messages, 50, "the page")
    (machine.folder / "job-7.broken").unlink()
    wait_until(lambda: phone.messages[1:], 100, "its end")
    page, end = received(phone)
    assert ("CRITICAL: job-7 is down", True) == (page.title, page.is_loud)
    assert ("RESOLVED", False) == (end.title.partition(":")[0], end.is_loud)

    print("Nomad's machine reboots, while `serve` watches from elsewhere.", flush=True)
    machine.switch_off("nomad")
    wait_until(lambda: phone.messages, 40, "the page about Nomad")
    machine.start_nomad()
    machine.wait_for_tasks()
    pause(QUIET_SECONDS)
    titles = [message.title for message in received(phone)]
    assert ["CRITICAL: Nomad is not running on nuc", "RESOLVED: Nomad has a leader again"] == titles
    status = Path(f"/proc/{machine.processes['serve'].pid}/status").read_text()
    megabytes = int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 / 1e6

    print("The machine reboots with `serve`, which starts before Nomad.", flush=True)
    machine.switch_off("serve", "nomad")
    pause(40)
    machine.start_serve()
    pause(10)
    machine.start_nomad()
    machine.wait_for_tasks()
    pause(QUIET_SECONDS)
    assert is_watching()
    assert [] == [message.title for message in received(phone) if message.is_loud]
    assert megabytes <= 120, f"serve has needed {megabytes:.1f} MB"
    print(
        f"ok: watching after {watch_seconds:.0f} s, paged after {page_seconds:.0f} s, {megabytes:.0f} MB with {JOBS} jobs"
    )


def main():
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        install(folder)
        with own_network() as firewall:
            assert firewall, "cannot make a network namespace"
            machine = Machine(folder, Path(sys.argv[1]).absolute())
            phone = Phone(PHONE_PORT, time.monotonic)
            try:
                with phone.running():
                    prove(machine, phone)
            finally:
                machine.switch_off(*machine.processes)
                for mount in psutil.disk_partitions(all=True):
                    if Path(mount.mountpoint).is_relative_to(folder):
                        subprocess.run(["umount", "--lazy", mount.mountpoint], check=False)


if __name__ == "__main__":
    main()
