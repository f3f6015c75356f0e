"""`outrider configure` with ACLs in a federation: a local token, and the token that it creates."""

import re
import shlex
import stat
import uuid
from pathlib import Path

import pytest
from click.testing import CliRunner

from compose.commands.configure import configure_command
from compose.install.builder.serve_files import policy_text
from compose.install.configure.renewal import parts_of
from compose.lab.local.tls import api_of
from compose.settings.file import load_settings
from telemetry.apis.nomad_api import NomadApi
from tests.harness.cluster import local_settings, watched
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

POLICY = "/v1/acl/policy/outrider"


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    """A session with the management token at the authoritative one of two regions; a real Nomad if one is here."""
    sizes = {"servers": 1, "clients": 0, "far_servers": 1, "has_watchers": False}
    settings = local_settings(
        tmp_path_factory.mktemp("federation"), acl_token=str(uuid.uuid4()), nomad=newest_nomad(), **sizes
    )
    with watched(settings), NomadApi(api_of(settings, settings.server_agents[0], 30.0)) as session:
        yield session


@pytest.fixture
def local_token(api):
    api.put("/v1/acl/policy/reader", {"Name": "reader", "Rules": 'agent { policy = "read" }\nnode { policy = "read" }'})
    return api.put("/v1/acl/token", {"Type": "client", "Policies": ["reader"]}).value["SecretID"]


def configure(api, folder, token, *flags):
    words = ["-f", str(folder / "outrider.yaml"), "--nomad", api.settings.address, *flags]
    return CliRunner().invoke(configure_command, words, env={"NOMAD_TOKEN": token})


def regions(folder):
    return sorted(region.name for region in load_settings(folder / "outrider.yaml").description.regions)


def test_a_local_token_configures_its_region_and_never_drops_another(api, local_token, tmp_path):
    """The other region is named, and a file that has it stays as it is."""
    local = configure(api, tmp_path, local_token)
    assert ["global"] == regions(tmp_path), local.output
    assert "note: the region far is not monitored, because it refused your ACL token" in local.output

    configure(api, tmp_path, api.settings.token)
    again = configure(api, tmp_path, local_token)

    assert ["far", "global"] == regions(tmp_path)
    assert (1, True) == (again.exit_code, "region far refused your ACL token" in again.output)


def test_the_created_token_is_private_global_and_made_once(api, local_token, tmp_path):
    """It takes a management token, and never overwrites somebody's file."""
    file, theirs = tmp_path / "token", tmp_path / "theirs"
    theirs.write_text(local_token)

    denied = configure(api, tmp_path, local_token, "--create-token", str(file))
    taken = configure(api, tmp_path, api.settings.token, "--create-token", str(theirs))
    created = configure(api, tmp_path, api.settings.token, "--create-token", str(file))
    again = configure(api, tmp_path, api.settings.token)

    assert "needs a management token" in denied.output
    assert (1, local_token) == (taken.exit_code, theirs.read_text())
    assert "env -u NOMAD_TOKEN outrider serve" in created.output
    assert "kept the token" in again.output, created.output + again.output
    [token] = [each for each in api.get("/v1/acl/tokens").value if each["Name"] == "outrider"]
    assert (True, ["outrider"], 0o600) == (token["Global"], token["Policies"], stat.S_IMODE(file.stat().st_mode))
    assert str(file) == load_settings(tmp_path / "outrider.yaml").serve.token_file
    assert file.read_text().strip() not in created.output + (tmp_path / "outrider.yaml").read_text()


@pytest.mark.parametrize("more", ["", '  capabilities = ["read-logs"]\n'])
def test_the_policy_of_the_one_command_installation_is_kept(api, tmp_path, more):
    manual = (Path(__file__).parents[2] / "docs/start/standalone.md").read_text("utf-8")
    rules = re.search(r"<<'END'(.*?)END", manual, re.DOTALL)[1].replace("  variables", f"{more}  variables")
    api.put(POLICY, {"Name": "outrider", "Rules": rules})

    done = configure(api, tmp_path, api.settings.token, "--create-token", str(tmp_path / "token"))

    assert (0, rules) == (done.exit_code, api.get(POLICY).value["Rules"]), done.output


def test_the_advice_about_a_foreign_policy_works(api, tmp_path):
    api.put(POLICY, {"Name": "outrider", "Rules": 'node { policy = "write" }'})
    flags = ("--create-token", str(tmp_path / "token"))
    refused = configure(api, tmp_path, api.settings.token, *flags)
    advised = shlex.split(re.search(r"To replace that policy, run `(.*?)`", refused.output)[1])
    assert (1, ["nomad", "acl", "policy", "delete"]) == (refused.exit_code, advised[:4])

    api.delete(f"/v1/acl/policy/{advised[-1]}")
    done = configure(api, tmp_path, api.settings.token, *flags)

    assert (0, policy_text()) == (done.exit_code, api.get(POLICY).value["Rules"]), done.output


def test_a_token_file_that_the_settings_do_not_name_is_checked_without_sending_it(api, tmp_path, monkeypatch):
    """It may hold the token of another cluster."""
    file = tmp_path / "token"
    created = api.put("/v1/acl/token", {"Type": "client", "Policies": ["outrider"]}).value
    file.write_text(created["SecretID"])
    sent = set()
    monkeypatch.setattr("compose.install.configure.token.NomadApi", lambda each: sent.add(each.token) or NomadApi(each))

    done = configure(api, tmp_path, api.settings.token, "--create-token", str(file))

    assert "kept the token" in done.output
    assert {api.settings.token} == sent


def test_only_a_new_installation_gets_a_password_and_it_keeps_it(api, tmp_path):
    """A password that appeared by itself would lock a running Prometheus out."""
    file, password = tmp_path / "outrider.yaml", tmp_path / "serve-password"
    configure(api, tmp_path, api.settings.token)
    first = password.read_text()
    configure(api, tmp_path, api.settings.token)

    assert (str(password), first) == (load_settings(file).serve.password_file, password.read_text())
    assert 0o600 == stat.S_IMODE(password.stat().st_mode)

    file.write_text(file.read_text().replace(f"  password_file: {password}\n", ""))
    configure(api, tmp_path, api.settings.token)
    assert "" == load_settings(file).serve.password_file


def test_only_a_new_installation_gets_signed_links_and_it_keeps_them(api, tmp_path):
    """They would give every reader of a notification a new right."""
    file = tmp_path / "outrider.yaml"
    for _ in range(2):
        configure(api, tmp_path, api.settings.token)
        assert load_settings(file).serve.signed_links

    parts = parts_of(file.read_text())
    parts.put("serve", parts.blocks["serve"].replace("\n  signed_links: true", ""))
    file.write_text(str(parts))
    configure(api, tmp_path, api.settings.token)
    assert load_settings(file).serve.signed_links is None
