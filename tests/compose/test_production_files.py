"""The files of the production example; `make production` runs them."""

import pytest
import yaml

from agent.config.load import AgentFlags, load
from compose.production.prepare import prepare
from compose.settings.file import load_settings
from tests.agent.config.test_config_load import HOST
from tests.compose.production import FILE


def contents(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.glob("*/*")}


def test_only_missing_secrets_are_made_and_the_strongest_stay_with_the_operator(tmp_path):
    """A removed certificate is renewed together with its key."""
    prepare(tmp_path)
    before = contents(tmp_path)
    (tmp_path / "server/cert.pem").unlink()

    prepare(tmp_path)

    assert {"server/cert.pem", "server/key.pem"} == {
        name for name, data in contents(tmp_path).items() if data != before[name]
    }
    for name in ("operator/nomad.token", "operator/nomad-authority-key.pem", "operator/consul-authority-key.pem"):
        assert [name] == [other for other, data in before.items() if before[name] in data]


@pytest.mark.parametrize("role", ["server", "client"])
def test_the_agents_load_their_files_without_a_warning(tmp_path, role):
    """The token from the secrets joins the shared consul block."""
    prepare(tmp_path)
    (tmp_path / "agent.hcl").write_text(
        FILE.with_name("agent.hcl").read_text().replace('"/secrets', f'"{tmp_path / role}')
    )

    loaded = load(
        [tmp_path / "agent.hcl", FILE.with_name(f"{role}.hcl"), tmp_path / role / "secrets.json"],
        AgentFlags(),
        {},
        HOST,
    )

    assert ((), True, True) == (loaded.warnings, loaded.config.acl.enabled, loaded.config.consul.ssl)
    assert (tmp_path / f"operator/consul-{role}.token").read_text() == loaded.config.consul.token


def test_prometheus_knows_every_agent_and_its_zone():
    """Otherwise a lost zone would be several notifications."""
    settings = FILE.with_name("outrider.yaml")
    listed, services = yaml.safe_load(settings.read_text()), yaml.safe_load(FILE.read_text())["services"]

    assert 2 == len(load_settings(settings).description.alertmanagers)
    assert {each["name"]: f"-dc={each['datacenter']}" for each in listed["servers"] + listed["clients"]} == {
        name: each["command"][1] for name, each in services.items() if name.startswith(("server", "client"))
    }
