"""Without Prometheus, `serve` reads the certificate of each ready client."""

from types import SimpleNamespace

import pytest

from telemetry.nomad.bodies import ListedClient
from telemetry.shared.clock import SystemClock
from telemetry.watching.polling.client_certificates import ClientCertificatesReader
from telemetry.watching.state.settings import ExporterSettings, Target
from tests.certificates import Authority, plain_context
from tests.compose.check.fakes import serving


@pytest.mark.parametrize(
    ("status", "is_server", "is_read"), [("ready", False, True), ("down", False, False), ("ready", True, False)]
)
def test_only_a_ready_client_that_is_no_server_is_read(tmp_path, monkeypatch, status, is_server, is_read):
    clock = SystemClock()
    clients = {("c1",): ListedClient("c1", "n1", "127.0.0.1", "dc1", "default", status, takes_work=True)}
    state = SimpleNamespace(clients=lambda _: clients, client_expiries={})
    with serving({}, plain_context(Authority(tmp_path).expired("client"), server_side=True)) as url:
        address = url.removeprefix("https://")
        server = Target(name="s1", address=address if is_server else "127.0.0.1:1")
        settings = ExporterSettings(servers=(server,), scheme="https")
        reader = ClientCertificatesReader(settings, SimpleNamespace(region_state=state, clock=clock))
        monkeypatch.setattr(reader, "_find", lambda *_: SimpleNamespace(HTTPAddr=address))

        reader.step()

    expired = [node for node, expiry in state.client_expiries.items() if expiry.certificate < clock.monotonic()]
    assert (["n1"] if is_read else []) == expired
