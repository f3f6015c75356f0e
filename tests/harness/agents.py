"""Single agents as real processes, driven as an operator would: a file, a command, signals, HTTP."""

import contextlib
import os
import resource
import signal
import subprocess
import uuid
from dataclasses import dataclass
from pathlib import Path

import requests

from compose.lab.local.settings import default_agent_command
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

ADVERTISE = 'advertise { http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" raft = "127.0.0.1" }\n'
ACL = 'acl { enabled = true token_min_expiration_ttl = "1s" }\n'
ROOT = str(uuid.uuid4())
"""The secret of the bootstrap token."""
STARTED = "agent started! Log data will stream in below"


@dataclass(frozen=True)
class Ports:
    """Where one agent listens on loopback."""

    http: int
    rpc: int
    serf: int
    raft: int

    @classmethod
    def free(cls):
        """Return four consecutive free ports, as agents expect of each other."""
        return cls(*free_ports(4))

    def __str__(self):
        return f"ports {{ http = {self.http} rpc = {self.rpc} serf = {self.serf} raft = {self.raft} }}\n"


class Agent:
    """One agent's process, its file and its two streams. `flags` stand before -config."""

    command = staticmethod(default_agent_command)

    def __init__(self, folder: Path, name: str, config: str, ports: Ports, *flags: str):
        self.folder = folder
        self.name = name
        self.ports = ports
        self.flags = flags
        self.file = folder / f"{name}.hcl"
        self.file.write_text(config)
        self.out = folder / f"{name}.out"
        self.err = folder / f"{name}.err"
        self.process = None
        self._began = 0
        self._session = requests.Session()
        self._session.trust_env = False

    def start(self, *, file_bytes_max=None):
        """Start it; *file_bytes_max* is the size no file of it may pass, as a full disk would have it."""

        def limit():
            resource.setrlimit(resource.RLIMIT_FSIZE, (file_bytes_max, resource.RLIM_INFINITY))

        self._began = self.out.stat().st_size if self.out.exists() else 0
        # Through files of its own rather than the shell: a limit on file sizes would end the log, too.
        with self.out.open("ab") as out, self.err.open("ab") as err:
            self.process = subprocess.Popen(
                [*self.command(), "agent", *self.flags, "-config", str(self.file)],
                stdout=out,
                stderr=err,
                # Under a limit on file sizes, Python would write truncated .pyc files.
                env={**os.environ, "TMPDIR": str(self.folder), "PYTHONDONTWRITEBYTECODE": "1"},
                preexec_fn=limit if file_bytes_max else None,  # noqa: PLW1509 - no thread of the tests holds a lock here
            )
        return self

    def ready(self, seconds=30):
        """Wait for the last line of this start's banner."""
        wait_until(self._has_started_or_ended, seconds, f"{self.name} starts")
        assert self.process.poll() is None, f"{self.name}: {self.errors()}{self.text()[-2000:]}"
        return self

    def _has_started_or_ended(self):
        return self.process.poll() is not None or STARTED.encode() in self.out.read_bytes()[self._began :]

    def leads(self, seconds=20):
        """Wait until it names a leader."""
        wait_until(self._names_leader, seconds, f"{self.name} names a leader")
        return self

    def _names_leader(self):
        with contextlib.suppress(requests.RequestException):
            answer = self.get("/v1/status/leader")
            return answer.status_code == 200 and answer.json()
        return False

    def text(self):
        """Return its standard output."""
        return self.out.read_text() if self.out.exists() else ""

    def errors(self):
        """Return its standard error."""
        return self.err.read_text() if self.err.exists() else ""

    def url(self, path):
        """Return the address of *path*."""
        return f"http://127.0.0.1:{self.ports.http}{path}"

    def get(self, path, timeout=12):
        """Ask it."""
        return self._session.get(self.url(path), timeout=timeout)

    def put(self, path, body, timeout=12):
        """Write to it."""
        return self._session.put(self.url(path), json=body, timeout=timeout)

    def ask(self, token, method, path, body=None, **options):
        """Ask it with *token*."""
        headers = {"X-Nomad-Token": token}
        return self._session.request(method, self.url(path), json=body, headers=headers, timeout=20, **options)

    def use(self, token):
        """Send *token* with every later `get` and `put`."""
        self._session.headers["X-Nomad-Token"] = token
        return self

    def bootstrap(self):
        """Create the token `ROOT`, and use it."""
        wait_until(lambda: self.put("/v1/acl/bootstrap", {"BootstrapSecret": ROOT}).ok, 30, "the bootstrap token")
        return self.use(ROOT)

    def metric(self, name):
        """Return the value of a series without labels, None when it is not there."""
        text = self.get("/v1/metrics?format=prometheus").text
        for line in text.splitlines():
            if line.startswith((name + " ", name + "{")):
                return float(line.rsplit(" ", 1)[1])
        return None

    def kill(self, number=signal.SIGKILL):
        """Send a signal."""
        self.process.send_signal(number)

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def wait(self, seconds=10):
        """Return its exit code once it has ended."""
        return self.process.wait(seconds)

    def close(self):
        """End it whatever state it is in."""
        if self.process is not None and self.process.poll() is None:
            os.kill(self.process.pid, signal.SIGCONT)
            self.process.kill()
            self.process.wait(10)


def dev_agent(folder, extra="", *flags, name="dev", ports=None):
    """Return an agent under -dev on ports of its own."""
    ports = ports or Ports.free()
    return Agent(folder, name, f"{ports}{extra}", ports, "-dev", *flags)


def server_agents(folder, count, extra=""):
    """Return *count* servers of one cluster, with folders for their data."""
    ports = [Ports.free() for _ in range(count)]
    agents = []
    for number, own in enumerate(ports, start=1):
        joins = ", ".join(f'"127.0.0.1:{other.serf}"' for other in ports if other is not own)
        config = (
            f'name = "s{number}"\nbind_addr = "127.0.0.1"\n{own}{ADVERTISE}data_dir = "{folder}/data-s{number}"\n'
            'telemetry { prometheus_metrics = true collection_interval = "1s" disable_hostname = true }\n'
            f"server {{ enabled = true bootstrap_expect = {count} server_join {{ retry_join = [{joins}] }} }}\n{extra}"
        )
        agents.append(Agent(folder, f"s{number}", config, own))
    return agents


def client_of(folder, servers, name="c1"):
    """Return a client of *servers* that runs processes."""
    ports = Ports.free()
    joins = ", ".join(f'"127.0.0.1:{server.ports.rpc}"' for server in servers)
    config = (
        f'name = "{name}"\nbind_addr = "127.0.0.1"\n{ports}{ADVERTISE}data_dir = "{folder}/data-{name}"\n'
        f'client {{ enabled = true servers = [{joins}] }}\nplugin "raw_exec" {{ config {{ enabled = true }} }}\n'
    )
    return Agent(folder, name, config, ports)


def leader_of(agents):
    """Return the agent that says it leads, or None."""
    for agent in agents:
        with contextlib.suppress(requests.RequestException):
            if agent.process.poll() is None and agent.metric("outrider_server_is_leader") == 1:
                return agent
    return None


def batch_job(id_, count=0, command="/bin/true", *arguments):
    """Return the body that registers a job of one raw_exec task."""
    task = {"Name": "t", "Driver": "raw_exec", "Config": {"command": command, "args": list(arguments)}}
    return {"Job": {"ID": id_, "Type": "service", "TaskGroups": [{"Name": "g", "Count": count, "Tasks": [task]}]}}
