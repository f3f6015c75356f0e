"""Each cluster in outrider.yaml has its own token and TLS files, and its own address in every printed command."""

import re
from pathlib import Path

import pytest

from alert_rules.rule_set import rule_set
from compose.alertmanager_api.maintenance import MaintenanceError, Where, plan_agent, plan_unlisted
from compose.install.builder.serve_files import UNIT_FILE, serve_files
from compose.serve.running.plan import Options, read_plan
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.advice import advice_of, description_of, fields_of
from telemetry.alerting.alerts import BY_NAME
from telemetry.apis.nomad_api import ApiSettings
from telemetry.scrape.configuration import scrape_configs
from tests.places import FOR_NOMAD, PLACE

ID = "b54ee6ea-c10b-f6d4-9be7-b22702474b22"
TEXT = f"""\
serve: {{}}
clusters:
  - name: production
    token_file: production-token
    scrape: {{scheme: https, ca_file: ca.pem}}
    servers: [{{name: nomad-1, address: "127.0.0.1:1", id: {ID.upper()}}}]
  - name: staging
    token_file: staging-token
    servers: [{{name: nomad-1, address: "127.0.0.1:2"}}]
  - name: open
    servers: [{{name: nomad-1, address: "127.0.0.1:3"}}]
"""


@pytest.fixture
def options(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in {"o.yaml": TEXT, "production-token": "p", "staging-token": "s", "ca.pem": ""}.items():
        Path(name).write_text(text)
    return Options(file=Path("o.yaml"), api=ApiSettings(token="of-the-shell", ca_cert="other.pem"))


def logins(plan):
    return [(each.exporter.scheme, each.exporter.api.token) for each in plan.regions.values()]


def test_serve_gives_no_cluster_the_credentials_of_another_or_of_the_shell(options, caplog):
    plan = read_plan(options)

    assert [("https", "p"), ("http", "s"), ("http", "")] == logins(plan)
    assert [("https", "p"), ("http", "new"), ("http", "")] == logins(plan.with_token(Path("staging-token"), "new"))
    assert "NOMAD_* variables are ignored" in caplog.text


def test_the_unit_hands_over_every_clusters_files(options, tmp_path, monkeypatch):
    unit = serve_files(parse_settings(TEXT))[UNIT_FILE]
    for name, path in re.findall(r"LoadCredential=(.+):/etc/outrider/(.+)", unit):
        Path(path).rename(name)
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))

    assert [] == list(tmp_path.glob("*-token"))
    assert [("https", "p"), ("http", "s"), ("http", "")] == logins(read_plan(options))


def test_prometheus_scrapes_each_cluster_with_its_own_tls():
    jobs = [job for job in scrape_configs(parse_settings(TEXT).description) if "nomad-server" in job["job_name"]]

    assert [{"ca_file": "ca.pem"}, None, None] == [job.get("tls_config") for job in jobs]


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("serve: {}", "serve: {token_file: t}", "serve.token_file would be sent to every cluster"),
        ("serve: {}", "scrape: {token_file: t}", "scrape.token_file would be sent to every cluster"),
        ("ca.pem", "ca.pem, timeout: 3s", "applies to all clusters"),
        (':2"', f':2", id: {ID}', "in both production and staging"),
        (ID.upper(), ID[:8], "write the whole ID"),
    ],
)
def test_a_file_that_could_mix_clusters_is_refused(old, new, error):
    with pytest.raises(SettingsError, match=error):
        parse_settings(TEXT.replace(old, new))


@pytest.mark.parametrize("name", ["NOMAD-1", "nomad-1.example.com", "127.0.0.1:2"])
def test_a_silence_takes_the_names_of_an_inventory(name):
    settings, where = parse_settings(TEXT), Where(cluster="staging")

    assert plan_agent(settings, "nomad-1", where, with_risk=False) == plan_agent(settings, name, where, with_risk=False)


def test_a_silence_for_a_discovered_client_needs_its_cluster():
    with pytest.raises(MaintenanceError, match="say which with --cluster"):
        plan_unlisted(parse_settings(TEXT), "worker", Where())


def test_no_alert_has_a_command_that_leaves_the_place_to_the_shell():
    settings = parse_settings('cluster: prod\nregion: eu\nservers: [{name: a, address: "127.0.0.1:1"}]')
    texts = [
        rule.document(settings.rules.links)["annotations"]["description"] for rule in rule_set(settings.rules).alerts
    ]
    cause = "It failed. To go back, revert to version 1."
    for alert in BY_NAME.values():
        fields = fields_of(alert, ("x",) * len(alert.subject), "x", revert_to=1)
        texts += [
            description_of(alert, cause, fields, PLACE, 2_000),
            f"`{advice_of(alert, fields, PLACE).command or 'none'}`",
        ]

    commands = re.findall(r"`((?:nomad |outrider (?!serve|build|check|alert|deploy))[^`]*)`", " ".join(texts))

    assert len(commands) > 100
    assert [] == [each for each in commands if FOR_NOMAD not in each and "-address SERVER_URL -region eu" not in each]
