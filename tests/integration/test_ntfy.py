"""What a real Alertmanager sends to an ntfy receiver. With `ntfy` on PATH, also what a real server publishes."""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import requests

from alert_rules.choices.receivers import Ntfy
from compose.install.builder import generate
from compose.settings.file import parse_settings
from tests.alert_rules.receiver_set_ups import takes
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.integration.alertmanagers import post
from tests.integration.notification_fakes import fakes
from tests.tools import find_or_explain

ALERTMANAGERS = [program for program in find_or_explain("alertmanager")[0] if takes(program, Ntfy.since)]
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not ALERTMANAGERS, reason=f"needs Alertmanager {Ntfy.since}")]

TOPIC = "s3cret-topic"
TOKEN = "tk_s3cret".ljust(32, "0")
ODD_NAME = '{{ .Status }}: "ü" <b>'
SETTINGS = """\
cluster: demo
alertmanager_version: "0.32"
group_wait: 1s
group_interval: 1s
servers: [{name: server-1, address: "127.0.0.1:4646"}]
receivers: [{name: phone, ntfy: {url_file: FOLDER/url, token_file: FOLDER/token}}]
"""


@contextmanager
def mock_ntfy(_folder):
    """Yield the topic's URL, and a function that returns the payloads."""

    def published():
        for request in found.to(f"/{TOPIC}"):
            assert f"Bearer {TOKEN}" == request.headers["Authorization"]
            assert "yes" == request.headers["X-Template"]
            for field in request.body:
                assert request.headers[f"X-{field.title()}"].startswith(f"{{{{ .{field} ")
            yield request.body

    with fakes() as found:
        yield found.url(f"/{TOPIC}"), lambda: list(published())


@contextmanager
def real_ntfy(folder):
    """The same for a real server, on which only the token may publish."""
    program = shutil.which("ntfy") or pytest.skip("ntfy is not on PATH")
    address = f"127.0.0.1:{free_port()}"
    url = f"http://{address}/{TOPIC}"
    environment = {
        "NTFY_CONFIG_FILE": os.devnull,
        "NTFY_AUTH_FILE": str(folder / "users.db"),
        "NTFY_AUTH_DEFAULT_ACCESS": "read-only",
        "NTFY_AUTH_USERS": f"outrider:$2a$10${'a' * 53}:admin",
        "NTFY_AUTH_TOKENS": f"outrider:{TOKEN}",
        "NTFY_VISITOR_REQUEST_LIMIT_EXEMPT_HOSTS": "127.0.0.1",
    }

    def published():
        return [json.loads(line) for line in requests.get(f"{url}/json?poll=1", timeout=5).iter_lines()]

    command = [program, "serve", "--listen-http", address]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert any("Listening on" in line for line in server.stderr)
            yield url, published
        finally:
            server.terminate()


def alert(name, severity, **labels):
    now = datetime.now(UTC)
    return {
        "labels": {"alertname": name, "severity": severity, "cluster": "demo", "region": name, **labels},
        "annotations": {"summary": r"Failed: C:\new", "incident_url": "https://outrider.example.com/incident?id=1"},
        "startsAt": now.isoformat(),
        "endsAt": (now + timedelta(minutes=10)).isoformat(),
    }


@pytest.mark.parametrize("ntfy", [mock_ntfy, real_ntfy])
def test_only_a_page_is_loud_and_every_text_arrives_whole(ntfy, tmp_path):
    generate.build(parse_settings(SETTINGS.replace("FOLDER", str(tmp_path))), tmp_path / "out")
    config = tmp_path / "out/alertmanager.yml"
    with (
        ntfy(tmp_path) as (url, published),
        run_alertmanager(ALERTMANAGERS[-1].path, config, tmp_path / "data") as server,
    ):
        (tmp_path / "url").write_text(f"{url}\n")
        (tmp_path / "token").write_text(f"{TOKEN}\n")
        page = alert("NomadJobDown", "critical", namespace="default", exported_job=ODD_NAME)
        many = [alert("NomadJobCrashLooping", "warning", exported_job=f"überlanger-name-{n}") for n in range(300)]
        post(server.port, page, alert("NomadServerDown", "warning", instance="server-1"), *many)
        wait_until(lambda: len(published()) >= 3, 60, "three messages")
        post(server.port, page | {"endsAt": datetime.now(UTC).isoformat()})
        wait_until(lambda: "RESOLVED" in str(published()), 30, "the end of the page")
        messages = published()

    assert {
        f"CRITICAL: NomadJobDown default/{ODD_NAME} in demo/NomadJobDown": 5,
        f"RESOLVED: NomadJobDown default/{ODD_NAME} in demo/NomadJobDown": 2,
        "WARNING: NomadServerDown server-1 in demo/NomadServerDown": 2,
        "WARNING: NomadJobCrashLooping 300 jobs in demo/NomadJobCrashLooping": 2,
    } == {message["title"].strip(): message["priority"] for message in messages}
    for text in (message["message"] for message in messages):
        assert len(text.encode()) < 4000
        assert r"Failed: C:\ new" in text or "Jobs: überlanger-name-0, " in text
        assert text.splitlines()[-1].startswith("Incident: https://outrider.example.com/incident?id=1&fired=")
    assert "s3cret" not in (tmp_path / "data.log").read_text()
