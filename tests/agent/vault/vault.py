"""A Vault that is set up for workload identities: a small stand-in, or the real program in `VAULT_PROGRAM`."""

import base64
import hashlib
import json
import os
import subprocess
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import jwt
import requests

from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

ROLE, AUDIENCE = "workloads", "vault.io"
_DENIED = 403, {"errors": ["permission denied"]}
_POLICY = """
path "secret/data/{{identity.entity.aliases.ACCESSOR.metadata.nomad_job_id}}/*" { capabilities = ["read"] }
path "secret/metadata/*" { capabilities = ["list"] }
path "sys/tools/hash" { capabilities = ["update"] }
"""


class StandIn(ThreadingHTTPServer):
    """Answers as Vault 2.0.1 does. Its tokens claim to last 2 s but never expire, so a slow machine changes nothing."""

    def __init__(self, _folder):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.block = f'address = "http://127.0.0.1:{self.server_port}"'
        self.is_sealed = False
        self._tokens, self._renewed, self._secrets, self._keys = {}, set(), {}, None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def trust(self, jwks_url):
        self._keys = jwt.PyJWKSet.from_dict(requests.get(jwks_url, timeout=60).json())

    def put(self, path, **values):
        self._secrets[path] = values

    def seal(self, *, sealed):
        self.is_sealed = sealed

    def revoke(self, token):
        del self._tokens[token]

    def claims(self, token):
        return {name: self._tokens[token][name] for name in ("nomad_job_id", "nomad_task")} | self._tokens[token]["extra_claims"]  # fmt: skip

    def was_renewed(self, token):
        return token in self._renewed

    def answer(self, path, token, body):
        if self.is_sealed:
            return 503, {"errors": ["Vault is sealed"]}
        if path.startswith("sys/health"):
            return 200, {"version": "2.0.1"}
        if path == "auth/jwt-nomad/login":
            return self._log_in(body)
        if token not in self._tokens:
            return _DENIED
        if path == "auth/token/renew-self":
            self._renewed.add(token)
            return 200, {"auth": {"client_token": token, "lease_duration": 2, "renewable": True}}
        if path.startswith("sys/internal/ui/mounts/secret/"):
            return 200, {"data": {"path": "secret/", "type": "kv", "options": {"version": "2"}}}
        if path == "sys/tools/hash":
            return 200, {"data": {"sum": hashlib.sha256(base64.b64decode(body["input"])).hexdigest()}}
        return self._stored(path, self._tokens[token]["nomad_job_id"])

    def _log_in(self, body):
        if body["role"] != ROLE:
            return 400, {"errors": [f'role "{body["role"]}" could not be found']}
        key, token = self._keys[jwt.get_unverified_header(body["jwt"])["kid"]], f"hvs.{uuid.uuid4()}"
        self._tokens[token] = jwt.decode(body["jwt"], key, ["RS256"], audience=AUDIENCE, leeway=60)
        return 200, {"auth": {"client_token": token, "lease_duration": 2, "renewable": True}}

    def _stored(self, path, job):
        if path == f"secret/metadata/{job}?list=true":
            return 200, {
                "data": {"keys": [each.partition("/")[2] for each in self._secrets if each.startswith(f"{job}/")]}
            }
        if not path.startswith(f"secret/data/{job}/"):
            return _DENIED
        found = self._secrets.get(path.removeprefix("secret/data/"))
        return (200, {"data": {"data": found}, "warnings": None, "auth": None}) if found else (404, {"errors": []})


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length") or 0)) or "null")
        status, answer = self.server.answer(self.path.removeprefix("/v1/"), self.headers.get("X-Vault-Token"), body)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_PUT = do_GET  # noqa: N815 - the name that http.server looks for

    def log_message(self, *_):
        pass


class Real:
    """A dev server with TLS, set up as Nomad's guide says. Its tokens last a minute."""

    def __init__(self, folder):
        (port,), self._root, self._ca = free_ports(1), str(uuid.uuid4()), folder / "vault-ca.pem"
        self._url, log = f"https://127.0.0.1:{port}/v1", folder / "vault.log"
        self.block = f'address = "https://127.0.0.1:{port}" ca_file = "{self._ca}"'
        flags = (
            f"-dev-listen-address=127.0.0.1:{port}",
            f"-dev-root-token-id={self._root}",
            f"-dev-tls-cert-dir={folder}",
        )
        with log.open("w") as out:
            self._process = subprocess.Popen(
                [os.environ["VAULT_PROGRAM"], "server", "-dev-tls", "-dev-no-store-token", *flags],
                stdout=out,
                stderr=out,
            )
        try:
            _, self._key = wait_until(
                lambda: log.read_text().partition("Unseal Key: ")[2].partition("\n")[0], 120, "Vault"
            )
        except BaseException:
            self.close()
            raise

    def close(self):
        self._process.kill()
        self._process.wait()

    def _ask(self, path, body=None):
        answer = requests.request(
            "GET" if body is None else "PUT", f"{self._url}/{path}", json=body, headers={"X-Vault-Token": self._root},
            verify=self._ca, timeout=60,
        )  # fmt: skip
        assert answer.ok, answer.text
        return answer.json().get("data") if answer.content else None

    def trust(self, jwks_url):
        self._ask("sys/auth/jwt-nomad", {"type": "jwt"})
        self._ask("auth/jwt-nomad/config", {"jwks_url": jwks_url, "jwt_supported_algs": ["RS256"]})
        accessor = self._ask("sys/auth")["jwt-nomad/"]["accessor"]
        self._ask("sys/policies/acl/tasks", {"policy": _POLICY.replace("ACCESSOR", accessor)})
        self._ask(f"auth/jwt-nomad/role/{ROLE}", {
            "role_type": "jwt", "bound_audiences": [AUDIENCE], "user_claim": "/nomad_job_id", "user_claim_json_pointer": True,
            "claim_mappings": {"nomad_job_id": "nomad_job_id", "nomad_task": "nomad_task", "/extra_claims/place": "place"},
            "token_period": "60s", "token_policies": ["tasks"],
        })  # fmt: skip

    def put(self, path, **values):
        self._ask(f"secret/data/{path}", {"data": values})

    def seal(self, *, sealed):
        self._ask(*(("sys/seal", {}) if sealed else ("sys/unseal", {"key": self._key})))

    def revoke(self, token):
        self._ask("auth/token/revoke", {"token": token})

    def claims(self, token):
        return {name: value for name, value in self._ask("auth/token/lookup", {"token": token})["meta"].items() if name != "role"}  # fmt: skip

    def was_renewed(self, token):
        return "last_renewal" in self._ask("auth/token/lookup", {"token": token})


def start(folder):
    """Return a running Vault."""
    return (Real if os.environ.get("VAULT_PROGRAM") else StandIn)(folder)
