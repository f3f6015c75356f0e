"""A real Consul on loopback that demands a certificate and a token. It loses all data when it stops."""

import contextlib
import json
import shutil
import subprocess
import uuid
from pathlib import Path

import pytest
import requests

from tests.certificates import Authority
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

TOKEN = str(uuid.uuid4())


class Consul:
    def __init__(self, folder):
        fetched = Path(__file__).parents[3].glob(".outrider/consul/*/bin/consul")
        self.program = (
            shutil.which("consul") or next(fetched, None) or pytest.skip("no Consul: `make test` fetches one")
        )
        self.files = files = Authority(folder / "pki").certificate("server")
        self.port, server, serf = free_ports(3)
        tls = {"ca_file": str(files.ca), "cert_file": str(files.certificate), "key_file": str(files.key)}
        ports = {"https": self.port, "server": server, "serf_lan": serf} | dict.fromkeys(
            ("http", "dns", "grpc", "serf_wan"), -1
        )
        acl = {"enabled": True, "default_policy": "deny", "tokens": {"master": TOKEN, "agent": TOKEN}}
        self.file = folder / "consul.json"
        self.file.write_text(
            json.dumps(tls | {"ports": ports, "acl": acl, "verify_incoming_https": True, "disable_update_check": True})
        )
        keys = " ".join(f'{key} = "{value}"' for key, value in tls.items())
        self.block = f'consul {{ address = "127.0.0.1:{self.port}" ssl = true token = "{TOKEN}" {keys} }}\n'

    def start(self):
        self.process = subprocess.Popen(
            [self.program, "agent", "-dev", "-config-file", self.file], stdout=subprocess.DEVNULL
        )
        wait_until(self._works, 60, "Consul")
        return self

    def close(self):
        self.process.kill()
        self.process.wait()

    def ask(self, path, data=None):
        """Read, or with *data* write."""
        answer = requests.request(
            "GET" if data is None else "PUT", f"https://127.0.0.1:{self.port}/v1/{path}", data=data, timeout=10,
            headers={"X-Consul-Token": TOKEN}, verify=self.files.ca, cert=(self.files.certificate, self.files.key),
        )  # fmt: skip
        answer.raise_for_status()
        return answer.json() if answer.content else None

    def healthy(self, name):
        """Return the instances of a service that pass their checks."""
        return [each["Service"] for each in self.ask(f"health/service/{name}?passing")]

    def _works(self):
        with contextlib.suppress(requests.RequestException):
            return self.ask("kv/started", "1")
