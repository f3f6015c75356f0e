"""With `--notify`, other hosts cannot read the jobs and causes in /metrics and /state without a password."""

import threading
from contextlib import contextmanager

import pytest
import requests

from compose.serve.answering.links import TEST_QUERY
from compose.serve.http.server import ServePort
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, plan_of
from compose.serve.running.service import WatchedRegions
from compose.settings.file import parse_settings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from tests.harness.ports import free_ports


@contextmanager
def serving(folder, serve, host, standalone):
    """Yield the URL of a `serve` that takes *host* for its address. Its socket stays on loopback."""
    [unused] = free_ports(1)
    settings = parse_settings(f"cluster: c\nservers: [{{name: a, address: '127.0.0.1:{unused}'}}]\nserve: {serve}\n")
    plan = plan_of(settings, Options(file=folder / "outrider.yaml", api=ApiSettings()), standalone)
    with ServePort(("127.0.0.1", 0)) as server:
        port = server.server_address[1]
        server.server_address = (host, port)
        server.service = WatchedRegions(plan, folder / "state", SystemClock())
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{port}"
        finally:
            server.shutdown()
            server.service.stop()


def statuses(url, login=None):
    return {requests.get(url + path, auth=login, timeout=60).status_code for path in ("/metrics", "/state")}


@pytest.mark.parametrize(
    ("serve", "host", "status"),
    [
        ("{}", "127.0.0.1", 200),
        ("{}", "0.0.0.0", 403),
        ("{}", "192.0.2.1", 403),
        ("{url: 'https://outrider.example.com'}", "127.0.0.1", 403),
    ],
)
def test_without_a_password_only_this_machine_reads_metrics_and_state(tmp_path, serve, host, status):
    with serving(tmp_path, serve, host, Standalone()) as url:
        assert {status} == statuses(url)
        assert requests.get(f"{url}/livez", timeout=60).ok


def test_the_password_grants_access_to_metrics_and_state(tmp_path):
    (tmp_path / "password").write_text("sesame")

    with serving(tmp_path, f"{{password_file: {tmp_path}/password}}", "0.0.0.0", Standalone()) as url:
        assert ({401}, {200}) == (statuses(url), statuses(url, ("outrider", "sesame")))


def test_a_prometheus_on_another_host_needs_no_password(tmp_path):
    with serving(tmp_path, "{}", "0.0.0.0", None) as url:
        assert {200} == statuses(url)


def test_the_link_of_a_test_notification_says_that_it_is_a_test(tmp_path):
    with serving(tmp_path, "{}", "127.0.0.1", Standalone()) as url:
        page = requests.get(f"{url}/incident", params={**TEST_QUERY, "fired": "1"}, timeout=60)

    assert (200, True) == (page.status_code, "<h1>This was a test</h1>" in page.text)
