"""Creates the policies and tokens of a new cluster in Consul and Nomad, and runs the first job. Safe to run again."""

import os
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from importlib.resources import files
from pathlib import Path
from typing import Any

import requests

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.apis.tokens import CONSUL_NAMES, NOMAD_NAMES, read_token
from telemetry.shared.whole_files import File, write_files

SECRETS, EXPORTER_TOKEN = Path("/secrets"), Path("/monitoring/exporter.token")
CONSUL = "https://consul-a:8501"
CLIENTS, ATTEMPTS = 3, 150

_READS = 'agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } '
CONSUL_POLICIES = {
    "consul-agent": 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }',
    "consul-server": _READS + 'service "nomad" { policy = "write" }',
    # Jobs act with their client's token. They must not pose as servers.
    "consul-client": _READS
    + 'service_prefix "" { policy = "write" } service "nomad" { policy = "read" } key_prefix "jobs/" { policy = "read" }',
}


def _token(name: str) -> str:
    return read_token(SECRETS / f"{name}.token", CONSUL_NAMES if name.startswith("consul") else NOMAD_NAMES)


def _consul(path: str, body: Any = None) -> Any:
    answer = requests.request(
        "PUT" if body else "GET", f"{CONSUL}/v1/acl/{path}", json=body, headers={"X-Consul-Token": _token("consul")},
        verify=str(SECRETS / "consul-ca.pem"), timeout=10,
    )  # fmt: skip
    answer.raise_for_status()
    return answer.json()


def _consul_tokens() -> bool:
    for name, rules in CONSUL_POLICIES.items():
        if all(each["Name"] != name for each in _consul("policies")):
            _consul("policy", {"Name": name, "Rules": rules})
        if all(each["Description"] != name for each in _consul("tokens")):
            _consul("token", {"Description": name, "SecretID": _token(name), "Policies": [{"Name": name}]})
    return True


def _has_clients(api: NomadApi) -> bool:
    with suppress(ApiError):  # Ignore errors: either ACLs are already bootstrapped, or the next call fails too.
        api.put("/v1/acl/bootstrap", {"BootstrapSecret": _token("nomad")})
    return [each["Status"] for each in api.get("/v1/nodes").value].count("ready") >= CLIENTS


def _wait(what: str, step: Callable[[], bool]) -> None:
    reason = "not all are ready"
    for _ in range(ATTEMPTS):
        try:
            if step():
                return
        except (requests.RequestException, ApiFailure) as error:
            reason = str(error)
        threading.Event().wait(1)
    sys.exit(f"Gave up waiting for {what}: {reason}. Read their logs with `docker compose logs`.")


def main() -> None:
    """Set up the cluster once. The exporter's token file is written last, and marks the setup as complete."""
    if EXPORTER_TOKEN.exists():
        return
    os.environ["NOMAD_TOKEN"] = _token("nomad")
    _wait("Consul's servers", _consul_tokens)
    with NomadApi(ApiSettings.from_environment()) as api:
        _wait("the servers and clients", lambda: _has_clients(api))
        subprocess.run(["outrider", "job", "run", "-detach", "web.nomad.hcl"], check=True)
        rules = files("compose.exporter").joinpath("policy.hcl").read_text(encoding="utf-8")
        api.put("/v1/acl/policy/exporter", {"Name": "exporter", "Rules": rules})
        token = api.put("/v1/acl/token", {"Name": "exporter", "Type": "client", "Policies": ["exporter"]}).value
    write_files([File(EXPORTER_TOKEN, token["SecretID"])])


if __name__ == "__main__":
    main()
