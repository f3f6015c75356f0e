from dataclasses import replace
from pathlib import Path

import pytest

from compose.api_access import named, with_access
from compose.inspection.check.options import url_of
from compose.settings.yaml_reader import SettingsError
from telemetry.apis.nomad_api import ApiSettings
from telemetry.scrape.access import Access

FILE = Path("outrider.yaml")
ACCESS = Access(is_https=True, ca_file="ca", cert_file="cert", key_file="key", server_name="{role}.{region}.nomad")


@pytest.fixture
def here(tmp_path, monkeypatch):
    """The files that the settings name."""
    monkeypatch.chdir(tmp_path)
    for name in ("ca", "cert", "key"):
        Path(name).write_text(f"the {name}")
    Path("token").write_text("secret\n")


def test_the_settings_stand_in_for_what_is_not_given(here):
    """Authority, pair and token each on their own; of a pair never one half; a folder of authorities is one, too."""
    access = replace(ACCESS, token_file="token")
    bare = with_access(ApiSettings(), access, FILE)
    paired = with_access(ApiSettings(client_cert="own", client_key="own-key", token="t"), access, FILE)
    folder = with_access(ApiSettings(ca_path="folder"), access, FILE)

    assert ("ca", "cert", "key", "secret") == (bare.ca_cert, bare.client_cert, bare.client_key, bare.token)
    assert ("ca", "own", "own-key", "t") == (paired.ca_cert, paired.client_cert, paired.client_key, paired.token)
    assert ("", "folder", "cert") == (folder.ca_cert, folder.ca_path, folder.client_cert)


@pytest.mark.parametrize(
    ("name", "given", "remedy"),
    [
        ("ca_file", ApiSettings(ca_cert="a"), "set NOMAD_CACERT to a file on this machine"),
        ("key_file", ApiSettings(client_cert="a", client_key="b"), "set NOMAD_CLIENT_KEY to a file on this machine"),
        ("token_file", ApiSettings(token="t"), "give the token with NOMAD_TOKEN"),
    ],
)
def test_a_file_that_only_prometheus_has_is_named_with_the_way_out(here, name, given, remedy):
    """File, setting, path, reason and remedy in one sentence; and whoever gives another is not asked for it."""
    access = replace(ACCESS, **{name: "/etc/prometheus/absent"})

    with pytest.raises(SettingsError) as said:
        with_access(ApiSettings(), access, FILE)

    assert (
        f"outrider.yaml: scrape.{name} is /etc/prometheus/absent, which cannot be read on this machine "
        f"(No such file or directory); {remedy}"
    ) == str(said.value)
    assert with_access(given, access, FILE)


def test_each_agent_has_the_name_of_its_role_and_region():
    """Unless the operator says one for all."""
    name = ACCESS.server_name_of("client", "eu")

    assert "client.eu.nomad" == named(ApiSettings(), name).tls_server_name
    assert "mine" == named(ApiSettings(tls_server_name="mine"), name).tls_server_name
    assert "" == named(ApiSettings(), Access().server_name_of("client", "eu")).tls_server_name


def test_an_address_is_https_where_anything_says_so():
    """The scheme of the settings, also with a public authority, or a file that only TLS uses."""
    assert "http://a:1" == url_of("a:1", ApiSettings(), is_https=False)
    assert "https://a:1" == url_of("a:1", ApiSettings(), is_https=True)
    assert "https://a:1" == url_of("a:1", ApiSettings(ca_cert="ca"), is_https=False)
