"""`make production`: the example as it is shipped, from empty volumes, through the loss of a zone and of a Consul.

It needs Docker on Linux, where the host reaches the containers' addresses.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import time
import uuid
from pathlib import Path

import requests

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from tests.bench.figures import figure
from tests.harness.waiting import wait_until

FILE = Path(__file__).parents[2] / "compose/production/compose.yaml"
PROJECT, NET = f"outrider-{uuid.uuid4().hex[:8]}", os.environ.get("NET", "172.29.46")
ZONES = {"a": f"{NET}.1", "b": f"{NET}.2", "c": f"{NET}.3"}
"""The last digit of an address is 0 for Consul, 1 for the server and 2 for the client."""
LOSS_SECONDS = 360
"""Longer than the holds of the other alerts that a lost zone could raise."""


def compose(*words, check=True):
    done = subprocess.run(
        ["docker", "compose", "-p", PROJECT, "-f", FILE, *words],
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
    )
    assert not (check and done.returncode), done.stdout + done.stderr
    return done.stdout


def active():
    """Return what is pending or firing in either Prometheus; a Prometheus that does not evaluate yet counts too."""
    found = set()
    for port in (9190, 9290):
        try:
            alerts = requests.get(f"http://127.0.0.1:{port}/api/v1/alerts", timeout=10).json()["data"]["alerts"]
        except requests.RequestException:
            alerts = []
        found |= {each["labels"]["alertname"] for each in alerts} ^ {"Watchdog"}
    return found


def notified(status="firing", *, watchdog=False):
    """Return the names of the alerts in each notification so far."""
    bodies = [
        json.loads(line)["notification"]
        for line in compose("exec", "-T", "receiver", "cat", "/tmp/record.jsonl").splitlines()
    ]
    names = [
        "+".join(each["labels"]["alertname"] for each in body["alerts"]) for body in bodies if body["status"] == status
    ]
    return [each for each in names if (each == "Watchdog") == watchdog]


class Zone:
    """The server and the Consul of one zone, with the operator's secrets from *folder*."""

    def __init__(self, name, folder):
        self.nomad = NomadApi(ApiSettings(
            address=f"https://{ZONES[name]}1:4646", tls_server_name="servers", token=(folder / "nomad.token").read_text(),
            ca_cert=f"{folder}/ca.pem", client_cert=f"{folder}/cert.pem", client_key=f"{folder}/key.pem",
        ))  # fmt: skip
        self._consul = NomadApi(
            ApiSettings(
                address=f"https://{ZONES[name]}0:8501",
                tls_server_name=f"consul-{name}",
                ca_cert=f"{folder}/consul-ca.pem",
            )
        )
        self._query = {"passing": "true", "stale": "", "token": (folder / "consul.token").read_text()}

    def pages(self):
        """Return the pages of the instances that Consul lists, and that answer."""
        found = []
        for each in json.loads(self._consul.get_text("/v1/health/service/web", self._query)):
            with contextlib.suppress(requests.RequestException):
                found.append(requests.get("http://{Address}:{Port}/".format(**each["Service"]), timeout=2).text.strip())
        return sorted(found)


def lose(name, other):
    """Kill the zone *name* under writes and requests through the *other*; return the acknowledged writes."""
    killing = subprocess.Popen(
        [
            "docker",
            "compose",
            "-p",
            PROJECT,
            "-f",
            FILE,
            "kill",
            *(f"{role}-{name}" for role in ("server", "client", "consul")),
        ],
        stderr=subprocess.DEVNULL,
    )
    began, written, counts, told = time.monotonic(), set(), [], 0
    while time.monotonic() < began + LOSS_SECONDS:
        with contextlib.suppress(ApiFailure):
            written.add(other.nomad.put(f"/v1/var/w/{uuid.uuid4()}", {"Items": {"a": "b"}}).value["Path"])
        if killing.poll() is not None:
            counts.append(len(other.pages()))
            told = told or (notified() and time.monotonic() - began)
            time.sleep(0.5)
    assert ["NomadZoneDown"] == notified(), notified()
    assert (2, 3) == (min(counts), counts[-1]), counts
    print(figure("production.zone_loss_notified", told, "s"), flush=True)
    return written


def prove(folder):
    began = time.monotonic()
    compose("up", "--detach", "--wait")
    compose("cp", "bootstrap:/secrets/.", folder)
    zones = {name: Zone(name, folder) for name in ZONES}
    wait_until(lambda: zones["a"].pages() == [f"Hello from zone {name}" for name in ZONES], 300, "the service")
    wait_until(lambda: not active() and notified(watchdog=True), 300, "silence")
    print(figure("production.silent", time.monotonic() - began, "s", 180), flush=True)
    checked = json.loads(compose("run", "--rm", "-T", "cli", "check", "--architecture", "--json", check=False))
    assert checked["agents"] == 6, checked
    assert {each["check"] for each in checked["findings"]} <= {"server-size", "round-trip", "disk"}, checked

    leader = zones["a"].nomad.get("/v1/status/leader").value
    lost, other, _ = sorted(ZONES, key=lambda name: not leader.startswith(ZONES[name]))
    lost_at = time.monotonic()
    written = lose(lost, zones[other])
    compose("up", "--detach", "--wait")
    wait_until(lambda: not active() and notified("resolved"), 400, "the zone is back")
    for zone in zones.values():
        assert set() < written <= {each["Path"] for each in zone.nomad.get("/v1/vars", stale=True).value}
    print(figure("production.writes_kept", len(written), "count"), flush=True)

    compose("kill", f"consul-{other}")
    wait_until(lambda: time.sleep(2) or notified()[1:], 400, "the alert about Consul")
    compose("start", f"consul-{other}")
    wait_until(lambda: len(zones[lost].pages()) == 3 and not active(), 400, "Consul is back")
    time.sleep(max(0, lost_at + 2 * LOSS_SECONDS - time.monotonic()))  # until the loss has left the rules' windows
    assert ["NomadZoneDown", "NomadConsulSyncFailing"] == notified(), notified()
    assert "Traceback" not in compose("logs")
    print("ok: one notification for each loss, no lost write, and the service always answered")


if __name__ == "__main__":
    compose("build")
    try:
        with tempfile.TemporaryDirectory() as secrets:
            prove(Path(secrets))
    except BaseException:
        print(compose("logs", "--tail", "30"), f"active alerts: {active()}")
        raise
    finally:
        compose("down", "--volumes")
