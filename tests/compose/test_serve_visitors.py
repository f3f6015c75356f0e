"""What `outrider serve` does for visitors apart from the pages: its limit, TLS, and the incidents that it keeps."""

import socket
import time
from contextlib import ExitStack

import requests
from msgspec.structs import replace

from compose.lab.local.settings import LocalSettings
from compose.lab.local.tls import files_of, make_certificates
from compose.serve.evidence.recorded import KEPT_SECONDS, IncidentHistory
from compose.serve.running.plan import Options, read_plan
from compose.settings.file import parse_settings
from telemetry.alerting.records import AlertRecord
from telemetry.apis.nomad_api import ApiSettings
from tests.compose.test_serve import ONE, running  # noqa: F401

# ruff: noqa: F811


def test_slow_visitors_keep_nobody_waiting(running):
    with ExitStack() as stack:
        for _ in range(70):
            slow = stack.enter_context(socket.create_connection(running.server.server_address))
            slow.sendall(b"POST / HTTP/1.0\r\nContent-Length: 100\r\n\r\n")

        assert running.get("/runbooks/").ok
        assert running.get("/metrics?region=east").ok


def test_the_login_of_the_monitoring_job_also_guards_the_pages(running, tmp_path, monkeypatch):
    """The answer to a refused sign-in is a page too."""
    (tmp_path / "password").write_text("right")
    monkeypatch.setenv("OUTRIDER_PASSWORD_FILE", str(tmp_path / "password"))
    page = running.get("/")

    assert "Basic" in page.headers["WWW-Authenticate"]
    assert [401, 401] == [each.status_code for each in (running.get("/incident"), requests.post(page.url))]
    assert [401, 401] == [running.get(each).status_code for each in ("/jobs", "/job")]
    assert requests.get(page.url, auth=("outrider", "right")).ok


def test_with_a_certificate_pages_need_tls_and_a_scrape_does_not(running, tmp_path):
    """A broken renewal keeps the last certificate, and /healthz reports it."""
    local = LocalSettings(directory=tmp_path, tls=True)
    make_certificates(local, time.time())
    files, address, service = files_of(local), f"127.0.0.1:{running.server.server_address[1]}", running.server.service
    tls = f"tls: {{cert_file: {files.certificate('server-1')}, key_file: {files.key('server-1')}}}"
    running.file.write_text(running.file.read_text().replace("{}", f'{{address: "{address}", {tls}}}'))
    service.follow(read_plan(Options(file=running.file, api=ApiSettings())))
    service.tend()
    files.key("server-1").write_text("half")
    service.tend()

    page, scrape = (
        requests.get(f"http://{address}/{path}?region=east", verify=files.authority) for path in ("", "metrics")
    )

    assert [(200, "https"), (200, "http:")] == [(each.status_code, each.url[:5]) for each in (page, scrape)]
    assert "serve.tls: cannot use" in running.get("/healthz").text


def test_the_pages_use_the_certificate_of_the_monitoring_job():
    settings = parse_settings(ONE + "serve: {}\ndeploy: {cert_file: c.pem, key_file: k.pem}")

    assert (("c.pem", "k.pem"), "https://127.0.0.1:4650") == (settings.serve.tls, settings.rules.links.serve_url)


def test_ended_incidents_and_their_changes_outlive_a_restart_for_30_days(tmp_path):
    """Two groups of one job are one incident, and the job's next outage is another."""
    first = AlertRecord("NomadJobDown", ("ns", "web", "a"), 5_000.0, 1, ended_at=5_100.0)
    records = [first, replace(first, subject=("ns", "web", "b")), replace(first, opened_at=6_000.0, ended_at=6_100.0)]
    (tmp_path / "f").write_text('{"version": 1, "submissions": [[10.0, ["ns", "old"]], [4900.0, ["ns", "web"]]]}')
    IncidentHistory(tmp_path / "f").take(records, 7_000.0)

    incident_history = IncidentHistory(tmp_path / "f")

    assert [1, 2] == [len(each.records) for each in incident_history.incidents([])]
    assert [(4_900.0, ("ns", "web"))] == [(each.at, each.job) for each in incident_history.before(5_000.0)]
    incident_history.take([], 6_000.0 + KEPT_SECONDS)
    assert (1, []) == (len(incident_history.incidents([])), incident_history.before(5_000.0))
