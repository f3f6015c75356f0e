"""A real Nomad with ACLs and TLS whose agents each have an address, and an operator who has two releases installed.

It needs root, and a network namespace of its own.
"""

import atexit
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import time
import uuid
from contextlib import ExitStack, suppress
from importlib.metadata import distribution
from pathlib import Path

from packaging.requirements import Requirement

from compose.lab.local.processes import ProcessTable
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.shared.clock import SystemClock
from tests import tools
from tests.certificates import Authority
from tests.drill.jobs import anywhere
from tests.harness.slow_receiver import slow_receiver
from tests.harness.waiting import wait_until
from tests.install.engine import start_engine
from tests.unpacking import LAST_RELEASE

PACKAGES = ("agent", "alert_rules", "compose", "dashboards", "telemetry")
HOSTS = {
    name: f"127.0.0.{number}" for number, name in enumerate(("s1", "s2", "s3", "s4", "c1", "c2", "w1", "w2", "c3"), 11)
}
"""Servers, the clients of the monitoring, and those of the other jobs."""
HOOK = "http://127.0.0.1:9095/"
HOOK_SECONDS = 3
"""How long the receiver takes to answer."""
AGENT = """\
name = "{name}"
data_dir = "{folder}/{name}"
bind_addr = "{host}"
disable_update_check = true
advertise {{ http = "{host}" rpc = "{host}" serf = "{host}" }}
acl {{ enabled = true }}
consul {{ auto_advertise = false server_auto_join = false client_auto_join = false }}
telemetry {{ prometheus_metrics = true disable_hostname = true publish_node_metrics = true publish_allocation_metrics = true collection_interval = "5s" }}
"""
SERVER = """\
server {{ enabled = true bootstrap_expect = 3 raft_multiplier = 3 server_join {{ retry_join = {servers} retry_interval = "2s" }} }}
"""
CLIENT = """\
plugin "raw_exec" {{ config {{ enabled = true }} }}
plugin "docker" {{ config {{ gc {{ image = false dangling_containers {{ enabled = false }} }} }} }}
client {{
  enabled = true
  servers = {servers}
  network_interface = "{name}"
  cpu_total_compute = 8000
  options {{ "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault" "driver.allowlist" = "{driver}" }}
  chroot_env {{ {chroot} }}
}}
"""


class Premises:
    """The processes in *folder*. *operator* has the NOMAD_* variables."""

    def __init__(self, folder, nomad, driver="exec"):
        self.driver, self.interrupted = driver, []
        self.folder, self.table = folder, ProcessTable(folder, SystemClock(), time.sleep)
        self.authority, self.release, self._nomad = Authority(folder / "tls"), "old", nomad
        self.record, self.file = folder / "record", folder / "outrider.yaml"
        self._chroot, files = installed(folder / "opt"), self.renew("cli", "cli")
        self.operator = {
            "NOMAD_ADDR": f"https://{HOSTS['s3']}:4646",
            "NOMAD_TOKEN": str(uuid.uuid4()),
            "NOMAD_CACERT": str(files.ca),
            "NOMAD_CLIENT_CERT": str(files.certificate),
            "NOMAD_CLIENT_KEY": str(files.key),
        }

    def open(self, *clients):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        if self.driver == "docker":
            start_engine(self.table, self.folder, LAST_RELEASE)
        receiver = ExitStack()
        atexit.register(receiver.close)  # Later, its thread is gone, and closing would wait for ever.
        receiver.enter_context(slow_receiver(self.record, HOOK_SECONDS, 9095, self.interrupted.append))
        for name in ("s1", "s2", "s3", *clients):
            self.start(name)
        self.until(lambda: self.put("/v1/acl/bootstrap", {"BootstrapSecret": self.operator["NOMAD_TOKEN"]}), "ACLs")
        self.until(lambda: all(self.node(name).get("Status") == "ready" for name in clients), "the clients are ready")

    def renew(self, name, role):
        addresses = (HOSTS["c1"], HOSTS["c2"], HOSTS["c3"]) if name == "ports" else (HOSTS.get(name, "127.0.0.1"),)
        return self.authority.certificate(role, as_name=name, days=365, addresses=addresses)

    def start(self, name):
        role, file = "server" if name[0] == "s" else "client", self.folder / f"{name}.hcl"
        for words in (f"link add {name} type bridge", f"addr add {HOSTS[name]}/32 dev {name}", f"link set {name} up"):
            subprocess.run(["ip", *words.split()], check=True)
        text = (AGENT + (SERVER if role == "server" else CLIENT)).format(
            name=name,
            folder=self.folder,
            host=HOSTS[name],
            servers=json.dumps([HOSTS["s2"], HOSTS["s3"]]),
            driver=self.driver if name[0] == "c" else "raw_exec",
            chroot=" ".join(f'"{here}" = "{there}"' for here, there in self._chroot.items()),
        )
        file.write_text(text + self.renew(name, role).stanza(verify_https_client=True))
        self.table.start(name, [str(self._nomad), "agent", f"-config={file}"])

    @property
    def program(self):
        return str(self.folder / f"opt/outrider-{self.release}")

    @property
    def release_option(self):
        """The option of `deploy` that names the current release."""
        return f"--image outrider-year:{self.release}" if self.driver == "docker" else f"--program {self.program}"

    def run(self, command, *, must_succeed=True):
        """Type `outrider COMMAND`."""
        done = subprocess.run(
            [self.program, *shlex.split(command)],
            cwd=self.folder,
            env=os.environ | self.operator,
            capture_output=True,
            text=True,
            timeout=1500,
            check=False,
        )
        print(f"$ outrider {command}\n{'' if '--json' in command else done.stdout}{done.stderr}", flush=True)
        assert done.returncode == 0 or not must_succeed, f"`{command}` ended with {done.returncode}"
        return done

    def ask(self, question):
        return anywhere([ApiSettings.from_environment(self.operator)], question)

    def get(self, path):
        return self.ask(lambda api: api.get(path).value)

    def put(self, path, body):
        return self.ask(lambda api: api.put(path, body))

    def node(self, name):
        return next((each for each in self.get("/v1/nodes") if each["Name"] == name), {})

    def until(self, condition, what, seconds=300):
        def look():
            time.sleep(1)
            with suppress(ApiFailure):
                return condition()

        return wait_until(look, seconds, what)[1]


def in_chroot(name):
    """Return the path at which a task finds Prometheus or Alertmanager."""
    return f"/opt/{name}/bin/{tools.find(name)[-1].path.resolve().name}"


def installed(opt):
    """Install both releases and the programs in *opt*, and return the smallest `chroot_env` that runs them."""
    (opt / "old").mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", LAST_RELEASE, *PACKAGES], cwd=tools.ROOT)
    subprocess.run(["tar", "-x", "-C", opt / "old"], input=archive, check=True)
    for name in PACKAGES:
        shutil.copytree(tools.ROOT / name, opt / "new" / name)
    copy_distribution("outrider", opt / "lib")
    python = Path(sys.executable).resolve()
    for release in ("old", "new"):
        paths = [str(opt / release), str(opt / "lib")]
        script = f"#!{python} -S\nimport sys\nsys.path[:1] = {paths}\nfrom compose.cli import outrider\noutrider()\n"
        (opt / f"outrider-{release}").write_text(script)
        (opt / f"outrider-{release}").chmod(0o755)
    shell = [Path("/bin", name) for name in ("sh", "cat", "sleep", "grep", "rm", "dirname", "basename", "readlink")]
    library, seen = Path(sysconfig.get_path("stdlib")).resolve(), {}
    for name in ("prometheus", "alertmanager"):
        program = tools.find(name)[-1].path.resolve()
        with program.open("rb") as file:
            is_relocated = file.read(2) == b"#!"
        seen[program.parents[1] if is_relocated else program] = f"/opt/{name}" if is_relocated else in_chroot(name)
    binaries = [
        python,
        *shell,
        *library.glob("lib-dynload/*.so"),
        *opt.glob("lib/**/*.so"),
        *filter(Path.is_file, seen),
    ]
    linked = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
    # Nomad would copy a symbolic link without its target.
    for file in {python, *shell, "/etc/passwd", "/etc/ld.so.cache", *re.findall(r"(/\S+) \(0x", linked)}:
        seen[shutil.copy(file, opt / str(file).replace("/", "_"))] = file
    return seen | {opt: opt, library: library}


def copy_distribution(name, into):
    """Copy an installed package and those that it needs."""
    found = distribution(name)
    for top in {file.parts[0] for file in found.files} - {"..", "__pycache__"}:
        if (source := Path(found.locate_file(top))).is_dir():
            shutil.copytree(source, into / top, dirs_exist_ok=True)
        elif source.suffix in {".py", ".so"}:
            into.mkdir(exist_ok=True)
            shutil.copy(source, into)
    for needed in map(Requirement, found.requires or ()):
        if not needed.marker or needed.marker.evaluate({"extra": ""}):
            copy_distribution(needed.name, into)
