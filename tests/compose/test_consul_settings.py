"""Which Consul the exporter of a region reads."""

import pytest

from compose.settings.file import parse_settings
from compose.settings.topology import load_consuls
from compose.settings.yaml_reader import SettingsError
from telemetry.scrape.access import Access
from telemetry.watching.state.sources import ConsulSearch, ConsulSettings

LISTED = 'cluster: lab\nservers: [{name: s1, address: "10.0.0.1:4646"}]\n'
FOUND = 'discovery: consul\nconsul: {server: "c:8501", scheme: https, datacenter: eu, token_file: /t}\n'
REGIONS = """
consul_checks: {server: "all:8500"}
clusters:
  - name: production
    consul_checks: {server: "production:8500"}
    regions:
      - {name: eu, servers: [{name: e, address: "e:1"}]}
      - {name: us, servers: [{name: u, address: "u:1"}], consul_checks: {server: "us:8500"}}
      - {name: ap, servers: [{name: a, address: "a:1"}], consul_checks: {enabled: false}}
  - {name: staging, servers: [{name: s, address: "s:1"}]}
"""


def consuls(tmp_path, text):
    parse_settings(text, "outrider.yaml")
    (tmp_path / "outrider.yaml").write_text(text)
    return load_consuls(tmp_path / "outrider.yaml")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", ConsulSearch()),
        ("consul_checks: {}", ConsulSettings(server="127.0.0.1:8500")),
        (FOUND, ConsulSettings(server="c:8501", datacenter="eu", access=Access(is_https=True, token_file="/t"))),
        (FOUND + 'consul_checks: {server: "own:8500"}', ConsulSettings(server="own:8500")),
        (FOUND + "consul_checks: {enabled: false}", None),
    ],
)
def test_a_region_can_have_its_own_consul(tmp_path, text, expected):
    """The section `consul_checks` names it, or else the discovery through Consul."""
    assert {("lab", "global"): expected} == consuls(tmp_path, LISTED + text)


def test_the_most_specific_section_wins(tmp_path):
    """A region's section replaces its cluster's, which replaces the file's."""
    found = {place: consul and consul.server for place, consul in consuls(tmp_path, REGIONS).items()}

    assert {
        ("production", "eu"): "production:8500",
        ("production", "us"): "us:8500",
        ("production", "ap"): None,
        ("staging", "global"): "all:8500",
    } == found


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ('server: "https://c:8501"', "server is 'https://c:8501'.*scheme: https"),
        ("token: x", "token_file"),
        ("sever: x", "'server'"),
    ],
)
def test_a_wrong_section_is_refused(fields, said):
    """The error names the line, the field and the remedy."""
    with pytest.raises(SettingsError, match=f"outrider.yaml:3: consul_checks.*{said}"):
        parse_settings(f"{LISTED}consul_checks: {{{fields}}}", "outrider.yaml")
