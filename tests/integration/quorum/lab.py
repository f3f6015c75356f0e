"""A cluster with ACLs whose servers can be broken, and the commands as an operator with the read-only policy runs them."""

import os
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from uuid import uuid4

from compose.lab.local.settings import LocalSettings, default_agent_command
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.harness.cluster import watched

POLICY = Path(__file__).parents[3] / "compose/generated/policy.hcl"
FIRST_GROUP = 61_000


def until(is_done, seconds, what=""):
    """Return whether *is_done* became true. A failed request counts as false. With *what*, a timeout is an error."""
    deadline = time.monotonic() + seconds
    while True:
        with suppress(ApiFailure):
            if is_done():
                return True
        if time.monotonic() > deadline:
            assert not what, f"no {what} after {seconds} s"
            return False
        time.sleep(0.3)


class Lab:
    """*away* has the servers that are killed, frozen or cut."""

    def __init__(self, folder, *, can_cut=False, **options):
        settings = LocalSettings(
            **{"directory": folder, "clients": 0, "has_watchers": False, "acl_token": str(uuid4())} | options
        )
        self.agents = {each.name: each for each in settings.agents}
        self.servers = [each.name for each in settings.server_agents]
        self._groups = {name: FIRST_GROUP + number for number, name in enumerate(self.servers)} if can_cut else {}
        launchers = {name: ("setpriv", f"--regid={group}", "--keep-groups") for name, group in self._groups.items()}
        self.settings, self.away, self.token = replace(settings, launchers=launchers), {}, ""

    @contextmanager
    def running(self):
        with watched(self.settings) as self.cluster:
            try:
                self.token = self.settings.acl_token and self.token_with("outrider", POLICY.read_text())
                yield self
            finally:
                for name in self.servers:
                    self.kill(name)

    def token_with(self, name, rules):
        self.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        token = self.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": [name]})["SecretID"]
        for each in self.servers:
            until(lambda each=each: self.api(each, token).get("/v1/agent/self"), 20, f"token on {each}")
        return token

    def connection(self, name, token=""):
        files, tls = self.settings.tls_files, {}
        if files:
            pair = files.certificate(files.command_line), files.key(files.command_line)
            tls = {"ca_cert": str(files.authority), "client_cert": str(pair[0]), "client_key": str(pair[1])}
        address = self.settings.url(self.agents[name])
        return ApiSettings(address=address, token=token or self.settings.acl_token, timeout_seconds=3, **tls)

    def api(self, name="", token=""):
        return NomadApi(self.connection(name or self.present[0], token))

    @property
    def present(self):
        return [each for each in self.servers if each not in self.away]

    def get(self, path, **params):
        with self.api() as api:
            return api.get(path, params, accept={429}).value

    def put(self, path, body):
        with self.api() as api:
            return api.put(path, body).value

    def outrider(self, *words, through="", token="", cwd=None):
        """Run a command with nothing but Nomad's variables."""
        api = self.connection(through or self.present[0], token or self.token)
        variables = {"ADDR": api.address, "TOKEN": api.token, "CACERT": api.ca_cert}
        variables |= {"CLIENT_CERT": api.client_cert, "CLIENT_KEY": api.client_key}
        env = os.environ | {f"NOMAD_{name}": value for name, value in variables.items()}
        command = [*default_agent_command(), *words]
        cwd = cwd or self.settings.directory / "logs"
        return subprocess.run(command, env=env, cwd=cwd, capture_output=True, text=True, timeout=400, check=False)

    def takes_writes(self, seconds):
        def write(name):
            with suppress(ApiFailure), self.api(name) as api:
                return api.put("/v1/namespace/written", {"Name": "written", "Description": str(uuid4())}).status == 200
            return False

        return until(lambda: any(map(write, self.present)), seconds)

    def is_whole(self):
        """Return whether Nomad itself lists every server as a healthy voter."""
        health, raft = self.get("/v1/operator/autopilot/health"), self.get("/v1/operator/raft/configuration")
        ids = {(self.data(name) / "server/node-id").read_text().strip() for name in self.servers}
        return health["Healthy"] and ids == {each["ID"] for each in raft["Servers"] if each["Voter"]}

    def server_at(self, address):
        port = int(address.rpartition(":")[2])
        return next(each for each in self.servers if port in self.agents[each].ports.values())

    def data(self, name):
        return self.settings.directory / "data" / name

    def kill(self, name):
        if self.away.get(name) == "cut":
            self.heal(name)
        if self.cluster.pid(name):
            self.cluster.kill(name)
        until(lambda: not self.cluster.pid(name), 10, f"end of {name}")
        self.away[name] = "killed"

    def freeze(self, name):
        self.cluster.pause(name)
        self.away[name] = "frozen"

    def cut(self, name):
        """Drop the packets between *name* and the other servers. Its HTTP port stays open."""
        own = {port for kind, port in self.agents[name].ports.items() if kind != "http"}
        theirs = {port for each in self.servers for kind, port in self.agents[each].ports.items() if kind != "http"}
        group, others = self._groups[name], set(self._groups.values()) - {self._groups[name]}
        rules = (f"meta skgid {group} th dport {theirs - own}", f"meta skgid {others} th dport {own}")
        head = f"add table inet cut{group}; add chain inet cut{group} out {{ type filter hook output priority 0; }}"
        subprocess.run(
            ["nft", "; ".join([head, *(f"add rule inet cut{group} out {each} drop" for each in rules)])], check=True
        )
        self.away[name] = "cut"

    def restart(self, name):
        self.kill(name)
        self.heal(name)

    def wipe(self, name):
        self.kill(name)
        shutil.rmtree(self.data(name))
        self.heal(name)

    def heal(self, name):
        match self.away.pop(name):
            case "killed":
                self.cluster.restart(name)
            case "frozen":
                self.cluster.kill(name, signal.SIGCONT)
            case "cut":
                subprocess.run(["nft", f"delete table inet cut{self._groups[name]}"], check=True)

    def move(self, names, distance):
        """Give stopped servers new ports, as a new IP address would."""
        for file in (self.settings.directory / "agents").glob("*.hcl"):
            text = file.read_text()
            for port in (port for name in names for port in self.agents[name].ports.values()):
                text = text.replace(f':{port}"', f':{port + distance}"').replace(
                    f"= {port}\n", f"= {port + distance}\n"
                )
            file.write_text(text)
        self.agents |= {name: replace(self.agents[name], http=self.agents[name].http + distance) for name in names}
