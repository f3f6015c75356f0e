"""Converts a receiver to its entry in alertmanager.yml. The message texts come from outrider.tmpl."""

from typing import Any, assert_never

from alert_rules.choices.receivers import (
    Discord,
    Email,
    Existing,
    MsTeams,
    MsTeamsV2,
    Ntfy,
    Opsgenie,
    OwnChannel,
    PagerDuty,
    Raw,
    Slack,
    Telegram,
    Webhook,
)
from alert_rules.choices.settings import Receiver

_NTFY_HEADERS = {
    "X-Template": "yes",
    "X-Title": "{{ .title | trim }}",
    # ntfy refuses a message of more than 4,096 bytes.
    "X-Message": "{{ .message | trim | trunc 4000 }}",
    "X-Priority": "{{ .priority }}",
}
"""Templates that ntfy fills in from the payload. Its own JSON format would put the secret topic into alertmanager.yml."""
PUSHOVER_PRIORITY = (
    '{{ if ne .Status "firing" }}0{{ else if eq .CommonLabels.severity "warning" }}-1{{ else }}2{{ end }}'
)
"""By default, Alertmanager sends every firing alert as an emergency, which rings until somebody confirms it."""
_RAW_DEFAULTS = {"pushover_configs": {"priority": PUSHOVER_PRIORITY}}


def receiver_entry(receiver: Receiver, prefix: str = "") -> dict[str, Any]:
    """Return the `receivers` entry for *receiver*, with *prefix* before its name."""
    resolved = {"send_resolved": receiver.send_resolved}
    entry: dict[str, Any] = {"name": prefix + receiver.name}
    channel = receiver.channel
    assert not isinstance(channel, Existing), "that one is the operator's"
    if isinstance(channel, Raw):
        # The operator's settings come last, so they take precedence.
        for kind, configs in channel.configs.items():
            defaults = resolved | _RAW_DEFAULTS.get(kind, {})
            entry[kind] = [defaults | config for config in configs]
        return entry
    kind = Webhook.kind if isinstance(channel, Ntfy) else channel.kind
    return entry | {f"{kind}_configs": [_config(channel) | resolved]}


def _config(channel: OwnChannel) -> dict[str, Any]:
    match channel:
        case Webhook():
            return _webhook(channel)
        case Email():
            return _email(channel)
        case Slack():
            return _slack(channel)
        case PagerDuty():
            return _pagerduty(channel)
        case Opsgenie():
            return _opsgenie(channel)
        case MsTeams():
            return {
                "webhook_url_file": channel.webhook_url_file,
                "title": _text("markdown.title"),
                "summary": _text("title"),
                "text": _text("markdown"),
            }
        case MsTeamsV2():
            return {
                "webhook_url_file": channel.webhook_url_file,
                "title": _text("markdown.title"),
                "text": _text("markdown"),
            }
        case Discord():
            return {
                "webhook_url_file": channel.webhook_url_file,
                "title": _text("markdown.title"),
                "message": _text("markdown"),
            }
        case Telegram():
            return _telegram(channel)
        case Ntfy():
            return _ntfy(channel)
        case _:
            assert_never(channel)


def _text(name: str) -> str:
    """Return a call to the template *name* in outrider.tmpl."""
    return f'{{{{ template "outrider.{name}" . }}}}'


def _given(**settings: Any) -> dict[str, Any]:
    """Return the *settings* that are not None."""
    return {name: value for name, value in settings.items() if value is not None}


def _webhook(channel: Webhook) -> dict[str, Any]:
    config = _given(url=channel.url, url_file=channel.url_file)
    if channel.token_file is not None:
        config["http_config"] = {"authorization": {"type": "Bearer", "credentials_file": channel.token_file}}
    elif channel.username is not None:
        config["http_config"] = {"basic_auth": {"username": channel.username, "password_file": channel.password_file}}
    return config


def _email(channel: Email) -> dict[str, Any]:
    return {
        "to": channel.to,
        "from": channel.sender,
        "smarthost": channel.smarthost,
        **_given(auth_username=channel.username, auth_password_file=channel.password_file),
        # Port 465 uses implicit TLS. Alertmanager up to 0.30 would still expect STARTTLS there, and fail.
        "require_tls": channel.require_tls and not channel.smarthost.endswith(":465"),
        "headers": {"Subject": _text("title")},
        "html": _text("html"),
        "text": _text("text"),
    }


def _slack(channel: Slack) -> dict[str, Any]:
    return {
        "api_url_file": channel.api_url_file,
        **_given(channel=channel.channel),
        "color": _text("slack.color"),
        "title": _text("slack.title"),
        "title_link": _text("url"),
        "fallback": _text("slack.title"),
        "text": _text("slack.text"),
        "mrkdwn_in": ["text"],
    }


def _pagerduty(channel: PagerDuty) -> dict[str, Any]:
    return {
        "routing_key_file": channel.routing_key_file,
        **_given(url=channel.url),
        "description": f"{_text('title')}: {_text('summary')}",
        "severity": _text("pagerduty.severity"),
        "class": _text("alertname"),
        "component": _text("instance"),
        "group": _text("place"),
        "client": "Outrider",
        "client_url": _text("url"),
        # `firing` and `resolved` override Alertmanager's defaults, which list every label of every alert.
        "details": {
            "firing": _text("firing"),
            "resolved": _text("resolved"),
            "what_to_do": _text("what_to_do"),
            "runbook": _text("runbook"),
            "dashboard": _text("dashboard"),
            "silence": _text("silence_url"),
        },
        "links": [
            {"href": _text("incident_url"), "text": "Incident"},
            {"href": _text("runbook_url"), "text": "Runbook"},
            {"href": _text("dashboard_url"), "text": "Dashboard"},
            {"href": _text("silence_url"), "text": "Silence"},
        ],
    }


def _opsgenie(channel: Opsgenie) -> dict[str, Any]:
    config: dict[str, Any] = {
        "api_key_file": channel.api_key_file,
        **_given(api_url=channel.api_url),
        "message": _text("title"),
        "description": _text("text"),
        # Otherwise Opsgenie keeps the first text, and never names a group or a job that goes down later.
        "update_alerts": True,
        "priority": _text("opsgenie.priority"),
        "source": '{{ printf "%.100s" .ExternalURL }}',
        "entity": _text("instance"),
        "tags": _text("opsgenie.tags"),
        "details": {
            "runbook": _text("runbook"),
            "dashboard": _text("dashboard"),
            "silence": _text("silence_url"),
        },
    }
    if channel.responders:
        config["responders"] = [{"name": team, "type": "team"} for team in channel.responders]
    return config


def _telegram(channel: Telegram) -> dict[str, Any]:
    return {
        "bot_token_file": channel.bot_token_file,
        "chat_id": channel.chat_id,
        **_given(message_thread_id=channel.message_thread_id, api_url=channel.api_url),
        "parse_mode": "HTML",
        "message": _text("telegram"),
    }


def _ntfy(channel: Ntfy) -> dict[str, Any]:
    config = _webhook(Webhook(url_file=channel.url_file, token_file=channel.token_file))
    http_config = config.setdefault("http_config", {})
    http_config["http_headers"] = {name: {"values": [value]} for name, value in _NTFY_HEADERS.items()}
    # Alertmanager reads each text as YAML if it can, and runs the values as templates. A leading tab is never YAML.
    config["payload"] = {
        "title": "\t" + _text("ntfy.title"),
        "message": "\t" + _text("ntfy"),
        "priority": _text("ntfy.priority"),
    }
    return config
