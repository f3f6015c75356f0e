"""Receivers that will not deliver are built, and warned of."""

import pytest

from compose.inspection.check.needed import rule_names
from compose.install.builder.generate import artefacts
from compose.settings.file import parse_settings
from compose.settings.receiver_warnings import receiver_warnings


@pytest.mark.parametrize(
    ("channel", "warning"),
    [
        ("msteams: {webhook_url_file: /etc/teams}", "receiver x: Microsoft has retired Teams connectors, so notifications may not arrive: use msteamsv2"),
        ("raw: {msteams_configs: [{webhook_url_file: /etc/teams}]}", "receiver x: Microsoft has retired Teams connectors"),
        ("opsgenie: {api_key_file: /etc/key}", "receiver x: Opsgenie and its API end in April 2027. Move the team to Jira Service Management"),
        ("opsgenie: {api_key_file: /etc/key, api_url: 'https://api.atlassian.com/jsm/ops/integration/'}", ""),
        ("raw: {opsgenie_configs: [{api_key_file: /etc/key}]}", "receiver x: Opsgenie and its API end in April 2027"),
        ("raw: {email_configs: [{to: a, smarthost: 'b:465'}]}", ("receiver x: set `require_tls` to false. Otherwise, Alertmanager versions before 0.31 cannot send email on"
        " port 465")),
        ("raw: {email_configs: [{to: a, smarthost: 'b:465', require_tls: false}]}", ""),
        ("msteamsv2: {webhook_url_file: /etc/teams}", ""),
    ],
)  # fmt: skip
def test_a_receiver_whose_service_ends_is_warned_of(channel, warning):
    """It still builds; the warning names what takes its place."""
    settings = parse_settings(
        'cluster: a\nservers: [{name: b, address: "c:1"}]\nalertmanager_version: "0.28"\n'
        f"receivers: [{{name: x, {channel}}}]\n"
    )

    assert artefacts(settings)
    assert warning == "".join(said[: len(warning)] for said in receiver_warnings(settings.rules))


def test_the_rules_of_settings_with_a_raw_receiver_can_be_checked():
    """`outrider check` keeps the rules by their settings, so these must be hashable."""
    settings = parse_settings(
        'cluster: a\nservers: [{name: b, address: "c:1"}]\n'
        "receivers: [{name: x, raw: {webhook_configs: [{url: 'http://127.0.0.1:1/'}]}}]\n"
    )

    assert "NomadNoLeader" in rule_names(settings.rules)
