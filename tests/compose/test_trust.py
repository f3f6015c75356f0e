"""Every client trusts what the `nomad` command trusts, and nothing else."""

import http.server
import ssl
import threading
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from http.client import HTTPSConnection

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from agent.config.schema import ConsulSettings, VaultSettings
from agent.consul import api as consul
from agent.vault import api as vault
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.api_access import client_name, named
from compose.grafana_api import Grafana, GrafanaError
from telemetry.apis.nomad_api import ApiSettings, ApiUnreachable, NomadApi
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure

PEM = serialization.Encoding.PEM


@pytest.fixture
def chain(tmp_path):
    """A folder with the certificates root, issuing and localhost, each signed by the one before, without key usage."""
    issuer, now = None, datetime.now(UTC)
    for name in ("root", "issuing", "localhost"):
        key, subject = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={name}")
        signer, by = issuer or (key, subject)
        built = (
            x509.CertificateBuilder(by, subject, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
            .add_extension(x509.BasicConstraints(ca=name != "localhost", path_length=None), critical=True)
            .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        )
        (tmp_path / name).write_bytes(built.sign(signer, hashes.SHA256()).public_bytes(PEM))
        issuer = key, subject
    (tmp_path / "key").write_bytes(
        key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return tmp_path


class Succeeding(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = b'{"status": "success", "data": 1}'
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@contextmanager
def secured(chain):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(chain / "localhost", chain / "key")
    with http.server.HTTPServer(("127.0.0.1", 0), Succeeding) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"https://localhost:{server.server_port}"
        finally:
            server.shutdown()


def test_an_intermediate_alone_is_trusted_as_soon_as_the_file_has_it(chain, monkeypatch):
    """A CA file replaces the machine's CAs, and a running session follows the file."""
    monkeypatch.setenv("SSL_CERT_FILE", str(chain / "issuing"))
    with secured(chain) as url, NomadApi(ApiSettings(address=url, ca_cert=str(chain / "root"))) as api:
        with pytest.raises(ApiUnreachable, match="failed to verify"):
            api.get("/")
        (chain / "issuing").replace(chain / "root")
        assert api.get("/").value


@pytest.mark.parametrize(
    "ask",
    [
        lambda url: NomadApi(ApiSettings(address=url)).get("/"),
        lambda url: Prometheus(url).read("rules"),
        lambda url: Alertmanagers([url]).status(),
        lambda url: Grafana(url, "token").has_folder("a"),
    ],
    ids=["Nomad", "Prometheus", "Alertmanager", "Grafana"],
)
def test_the_machines_authorities_are_trusted(chain, monkeypatch, ask):
    """The name in the certificate still counts."""
    refusals = (ApiUnreachable, PrometheusFailure, AlertmanagerError, GrafanaError)
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("no_proxy", "*")
    with secured(chain) as url:
        with pytest.raises(refusals, match="certificate"):
            ask(url)
        monkeypatch.setenv("SSL_CERT_FILE", str(chain / "issuing"))
        assert ask(url)
        with pytest.raises(refusals, match="mismatch"):
            ask(url.replace("localhost", "127.0.0.1"))


def test_the_name_for_the_servers_is_not_expected_of_a_client():
    """The `nomad` command needs NOMAD_TLS_SERVER_NAME, so most operators have it set."""
    given = ApiSettings(tls_server_name="server.eu.nomad")

    assert "client.eu.nomad" == named(given, client_name(given)).tls_server_name
    assert given == named(given, "")


@pytest.mark.parametrize(("api", "settings"), [(consul, ConsulSettings), (vault, VaultSettings)])
def test_the_agent_trusts_an_intermediate_for_consul_and_vault(chain, api, settings):
    context = api._context(settings(ca_file=chain / "issuing"))

    with secured(chain) as url, closing(HTTPSConnection(url.removeprefix("https://"), context=context)) as connection:
        connection.request("GET", "/")
        assert 200 == connection.getresponse().status
