"""An Alertmanager behind a login and TLS: Prometheus gets the login, and errors name the setting."""

import ssl

import pytest
import yaml

from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.inspection.check.gather import ask_prometheus
from compose.install.builder.generate import artefacts
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.settings.file import parse_settings
from tests.certificates import Authority
from tests.compose.check.fakes import Answer, serving
from tests.compose.check.test_failed_deliveries import findings
from tests.harness.monitoring import run_prometheus
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.tools import find

SETTINGS = (
    "cluster: demo\nservers: [{name: s1, address: '127.0.0.1:1'}]\nscrape_interval: 1s\nevaluation_interval: 1s\n"
)


@pytest.fixture
def tls(tmp_path):
    """A server's TLS context, and the file of its CA."""
    files = Authority(tmp_path).certificate("server", addresses=("127.0.0.1",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.certificate, files.key)
    return context, files.ca


@pytest.mark.slow
@pytest.mark.parametrize(
    ("login", "client"),
    [
        (
            "{username: me, password_file: /p, cert_file: /c, key_file: /k}",
            {
                "basic_auth": {"username": "me", "password_file": "/p"},
                "tls_config": {"cert_file": "/c", "key_file": "/k"},
            },
        ),
        (
            "{token_file: /t, tenant: a}",
            {
                "authorization": {"type": "Bearer", "credentials_file": "/t"},
                "http_headers": {"X-Scope-OrgID": {"values": ["a"]}},
            },
        ),
    ],
)
def test_every_generated_file_gives_the_login_to_alertmanager_alone(login, client, tmp_path):
    settings = parse_settings(f"{SETTINGS}alertmanager_login: {login}")
    files = artefacts(settings)
    (tmp_path / "theirs.yml").write_text("global: {}\n")
    merged = merged_prometheus(settings, tmp_path / "theirs.yml", files)

    for text in (files["prometheus.yml"], merged.text):
        assert client.items() <= yaml.safe_load(text)["alerting"]["alertmanagers"][0].items()
    for text in (files["prometheus.yml"], merged.text, files["fragments/scrape_configs.yml"]):
        [job] = [job for job in yaml.safe_load(text)["scrape_configs"] if client.keys() & job.keys()]
        assert job["job_name"].endswith("alertmanager")
        assert client.items() <= job.items()
    assert ["Prometheus needs"] == [note[:16] for note in merged.notes]


@pytest.mark.parametrize(("has_tls", "remedy"), [(True, "set `alertmanager_login.ca_file`"), (False, "with http://$")])
def test_a_tls_error_names_its_remedy(has_tls, remedy, tls):
    with serving({}, tls[0] if has_tls else None) as url, pytest.raises(AlertmanagerError, match=remedy):
        Alertmanagers([url.replace("http:", "https:")]).status()


@pytest.mark.proof
@pytest.mark.parametrize("program", find("prometheus"), ids=str)
def test_check_reports_a_real_prometheus_until_its_password_is_right(program, tls, tmp_path):
    context, ca_file = tls
    password = tmp_path / "password"
    password.write_text("wrong\n")
    port = free_port()
    (tmp_path / "rules").mkdir()
    (tmp_path / "rules/a.yml").write_text("groups: [{name: a, rules: [{alert: A, expr: vector(1)}]}]")
    with serving({"/api/v2/alerts": Answer()}, context, {"Authorization": "Basic bWU6cmlnaHQ="}) as url:
        login = f"{{username: me, password_file: {password}, ca_file: {ca_file}}}"
        text = f"{SETTINGS}prometheus: 127.0.0.1:{port}\nalertmanager: {url}\nalertmanager_login: {login}"
        config = tmp_path / "prometheus.yml"
        config.write_text(artefacts(parse_settings(text))["prometheus.yml"])
        with run_prometheus(
            program.path, config, tmp_path / "data", port, flags=["--rules.alert.resend-delay=1s"]
        ) as server:
            wait_until(lambda: findings("prometheus-sends", ask_prometheus(server.url)), 40, "the failure")
            password.write_text("right\n")
            wait_until(lambda: not findings("prometheus-sends", ask_prometheus(server.url)), 40, "the repair")
