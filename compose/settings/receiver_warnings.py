"""Warns about receivers that will not deliver: discontinued services, and settings that Alertmanager mishandles."""

from collections.abc import Iterator

from alert_rules.choices.receivers import MsTeams, Opsgenie, Raw
from alert_rules.choices.settings import Receiver, RuleSettings
from alert_rules.choices.versions import AlertmanagerVersion

_IMPLICIT_TLS = AlertmanagerVersion(0, 31)
"""The first version that skips STARTTLS on port 465, which uses implicit TLS."""


def receiver_warnings(rules: RuleSettings) -> Iterator[str]:
    """Yield a warning with a remedy for each problem receiver. The receivers are still built unchanged."""
    for receiver in rules.receivers:
        for problem in _problems(receiver, rules.alertmanager_version):
            yield f"receiver {receiver.name}: {problem}"


def _problems(receiver: Receiver, version: AlertmanagerVersion) -> Iterator[str]:
    channel = receiver.channel
    if isinstance(channel, MsTeams | Opsgenie) and channel.retired:
        yield channel.retired
    if not isinstance(channel, Raw):
        return
    if "msteams_configs" in channel.configs:
        yield MsTeams(webhook_url_file="").retired
    for config in channel.configs.get("opsgenie_configs", []):
        if ended := Opsgenie(api_key_file="", api_url=config.get("api_url")).retired:
            yield ended
    for config in channel.configs.get("email_configs", []):
        is_implicit = str(config.get("smarthost", "")).endswith(":465")
        if is_implicit and config.get("require_tls", True) and version < _IMPLICIT_TLS:
            yield (
                f"set `require_tls` to false. Otherwise, Alertmanager versions before {_IMPLICIT_TLS} cannot send"
                " email on port 465. Port 465 always uses TLS, so email is encrypted even without `require_tls`"
            )
