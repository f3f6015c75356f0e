"""No token or password goes to the address of `serve` before Outrider has answered there."""

from contextlib import closing, suppress
from dataclasses import replace

import pytest

from compose.commands import report
from compose.commands.alert_test import NotDelivered, send_through_serve
from compose.inspection.why.history import HistorySource
from compose.install.builder.forecast import firing
from compose.install.deploy import rollout
from compose.serve.alertmanager.alert_test import AlertTestRequest
from compose.settings.deploy import DeploySettings
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.apis.serve_api import connect_to_serve
from telemetry.shared.clock import ManualClock
from telemetry.watching.polling import peers
from tests.telemetry.watching.fake_nomad import FakeNomad


def ask_why(settings, nomad):
    HistorySource(url=settings.serve.home).read(nomad, "global", "default", "web")


def ask_report(settings, nomad):
    with suppress(report._NoReport):
        report._read(HistorySource(url=settings.serve.home), nomad, "", {})


def ask_report_with_password(settings, nomad):
    with suppress(report._NoReport):
        report._read(HistorySource(url=settings.serve.home), replace(nomad, token=""), "outrider:s3cret", {})


def ask_alert_test(settings, _):
    with suppress(NotDelivered):
        send_through_serve(settings, AlertTestRequest(cluster="c", severity="critical"))


def ask_build(settings, _):
    list(firing(settings))


def ask_peer(settings, _):
    with suppress(ValueError):
        peers._read(f"{settings.serve.home}/state", settings.serve.password_file, ApiSettings())


@pytest.mark.parametrize("ask", [ask_why, ask_report, ask_report_with_password, ask_alert_test, ask_build, ask_peer])
def test_only_outrider_gets_a_secret(tmp_path, ask):
    def secrets_at(server):
        return sum("X-Nomad-Token" in headers or "Authorization" in headers for _, headers, _ in server.requests)

    with closing(FakeNomad("s1")) as agent, closing(FakeNomad("port")) as port, closing(FakeNomad("far")) as far:
        (tmp_path / "password").write_text("s3cret")
        (tmp_path / "o.yaml").write_text(
            f'cluster: c\nservers: [{{name: s1, address: "{agent.target.address}"}}]\n'
            f'serve: {{address: "{port.target.address}", password_file: {tmp_path}/password}}\n'
        )
        given = load_settings(tmp_path / "o.yaml"), ApiSettings(address=agent.url, token="mine")
        redirect = 307, {"Location": f"{far.url}/outrider"}, b""
        of_release_0_5 = 404, b"Outrider: see /, /jobs, /metrics, /targets, /history and /report.\n"
        far.answers["/outrider"] = of_release_0_5

        for answer in ((404, b"not found"), (200, b"<html>"), redirect):
            port.answers["/outrider"] = answer
            ask(*given)
        assert 0 == secrets_at(port)

        port.answers = dict.fromkeys(("/history", "/report", "/test-alert", "/metrics", "/state"), redirect)
        port.answers["/outrider"] = of_release_0_5
        ask(*given)
        assert (1, []) == (secrets_at(port), far.requests)


@pytest.mark.parametrize("path", ["/history", "/report"])
def test_serve_is_identified_behind_a_proxy_that_passes_only_the_requested_path(path):
    with closing(FakeNomad("proxy")) as proxy:
        proxy.answers = {"/outrider": (403, b"forbidden"), path: (200, b"Outrider: see /, /jobs and /metrics.")}

        connect_to_serve(ApiSettings(address=proxy.url, token="mine"), path).close()

    assert not any("X-Nomad-Token" in headers for _, headers, _ in proxy.requests)
    assert ["/outrider", path] == proxy.paths()


def test_deploy_sends_no_password_to_the_health_check_of_serve(tmp_path):
    (tmp_path / "password").write_text("s3cret")
    clock = ManualClock()
    with closing(FakeNomad("prometheus")) as prometheus, closing(FakeNomad("serve")) as port:
        prometheus.answers["/-/ready"] = 200, b"ready"
        addresses = {"prometheus": prometheus.target.address, "serve": port.target.address}
        waiting = rollout.Waiting(clock, lambda _: clock.advance(1_000))
        with pytest.raises(rollout.DeployError, match=r"serve at .* is not ready"):
            list(rollout.ready(addresses, "", waiting, DeploySettings(password_file=str(tmp_path / "password"))))

    assert all("Authorization" in headers for _, headers, _ in prometheus.requests)
    assert not any("Authorization" in headers for _, headers, _ in port.requests)
