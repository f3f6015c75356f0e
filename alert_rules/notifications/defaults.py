"""Gives Outrider's texts to the operator's own receivers, by redefining Alertmanager's default templates.

The receivers, their secrets and the operator's alerts stay as they are. A redefinition cannot call its original, so only
templates that are short and equal in all versions are redefined. Source: Alertmanager's template/default.tmpl.
"""

from collections.abc import Collection, Container
from typing import NamedTuple

from alert_rules.choices.settings import RuleSettings
from alert_rules.notifications.fragment import OWN_LABEL, OWN_VALUE, own_matchers


class Default(NamedTuple):
    """A setting of a receiver, its default template, what that prints for other alerts, and our template."""

    field: str
    name: str
    original: str
    ours: str
    letters_max: int = 0
    """The service's limit, if the original lists every alert and so can exceed it."""


def _title(field: str, name: str, ours: str = "title") -> Default:
    return Default(field, name, '{{ template "__subject" . }}', ours)


def _link(field: str, name: str) -> Default:
    return Default(field, name, '{{ template "__alertmanagerURL" . }}', "url")


def _lists(heading: str = "", entries: str = "__text_alert_list") -> str:
    """Return the template of a default message, which has all labels and annotations of each alert."""
    parts = (
        f'{{{{ with .Alerts.{state} }}}}\n{heading}Alerts {state}:\n{{{{ template "{entries}" . }}}}\n{{{{ end }}}}\n'
        for state in ("Firing", "Resolved")
    )
    return "\n" + "".join(parts)


def _teams(kind: str) -> tuple[Default, ...]:
    text = Default("text", f"{kind}.default.text", _lists("# ", "__text_alert_list_markdown"), "markdown", 28_000)
    return _title("title", f"{kind}.default.title", "markdown.title"), text


_COMMON_TEXTS = '{{ .CommonAnnotations.SortedPairs.Values | join " " }}'

DEFAULTS = {
    "slack": (
        _title("title", "slack.default.title", "slack.title"),
        _link("title_link", "slack.default.titlelink"),
        Default("text", "slack.default.text", "", "slack.text"),
    ),
    "pagerduty": (
        _title("description", "pagerduty.default.description"),
        _link("client_url", "pagerduty.default.clientURL"),
    ),
    "opsgenie": (_title("message", "opsgenie.default.message"),),
    "email": (_title("headers.Subject", "email.default.subject"),),
    "discord": (
        _title("title", "discord.default.title", "markdown.title"),
        Default("message", "discord.default.message", _lists(), "markdown", 4_096),
    ),
    "telegram": (Default("message", "telegram.default.message", _lists(), "telegram", 4_096),),
    "msteams": _teams("msteams"),
    "msteamsv2": _teams("msteamsv2"),
    "victorops": (_title("entity_display_name", "victorops.default.entity_display_name"),),
    "pushover": (
        _title("title", "pushover.default.title"),
        _link("url", "pushover.default.url"),
        Default("message", "pushover.default.message", _COMMON_TEXTS + _lists(), "summary", 1_024),
    ),
}
"""By the kind of receiver."""


def default_templates(settings: RuleSettings, alerts: Collection[str], taken: Container[str]) -> str:
    """Return the templates that use our texts for *alerts*. *taken* are those that the operator has redefined."""
    tests = [f'(match "^({"|".join(sorted(alerts))})$" .Labels.alertname)']
    tests += [f'(eq .Labels.{OWN_LABEL} "{OWN_VALUE}")'] * bool(own_matchers(settings))
    lines = ["", "{{/* ---- Alertmanager's default templates, for `outrider_texts: true` ---- */}}", ""]
    for each in (each for kind in DEFAULTS.values() for each in kind if each.name not in taken):
        original = each.original and "{{ else }}" + each.original
        lines.append(
            f'{{{{ define "{each.name}" }}}}{{{{ $isOurs := .Alerts }}}}'
            f"{{{{ range .Alerts }}}}{{{{ if not (and {' '.join(tests)}) }}}}{{{{ $isOurs = false }}}}{{{{ end }}}}{{{{ end }}}}"
            f'{{{{ if $isOurs }}}}{{{{ template "outrider.{each.ours}" . }}}}{original}{{{{ end }}}}{{{{ end }}}}'
        )
    return "\n".join(lines) + "\n"
