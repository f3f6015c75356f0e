"""Gives Outrider's texts to the operator's own receivers, by redefining Alertmanager's default templates.

The receivers, their secrets and the operator's alerts stay as they are. Only templates whose original is one call or
nothing are redefined, because the others differ between versions. Source: Alertmanager's template/default.tmpl.
"""

from collections.abc import Collection, Container
from typing import NamedTuple

from alert_rules.alertmanager.fragment import OWN_LABEL, OWN_VALUE, own_matchers
from alert_rules.choices.settings import RuleSettings


class Default(NamedTuple):
    """A setting of a receiver, its default template, the template that this calls, and ours."""

    field: str
    name: str
    original: str
    ours: str


def _title(field: str, name: str, ours: str = "title") -> Default:
    return Default(field, name, "__subject", ours)


def _link(field: str, name: str) -> Default:
    return Default(field, name, "__alertmanagerURL", "url")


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
    "discord": (_title("title", "discord.default.title", "markdown.title"),),
    "msteams": (_title("title", "msteams.default.title", "markdown.title"),),
    "msteamsv2": (_title("title", "msteamsv2.default.title", "markdown.title"),),
    "victorops": (_title("entity_display_name", "victorops.default.entity_display_name"),),
    "pushover": (_title("title", "pushover.default.title"), _link("url", "pushover.default.url")),
}
"""By the kind of receiver."""


def default_templates(settings: RuleSettings, alerts: Collection[str], taken: Container[str]) -> str:
    """Return the templates that use our texts for *alerts*. *taken* are those that the operator has redefined."""
    tests = [f'(match "^({"|".join(sorted(alerts))})$" .Labels.alertname)']
    tests += [f'(eq .Labels.{OWN_LABEL} "{OWN_VALUE}")'] * bool(own_matchers(settings))
    lines = ["", "{{/* ---- Alertmanager's default templates, for `outrider_texts: true` ---- */}}", ""]
    for each in (each for kind in DEFAULTS.values() for each in kind if each.name not in taken):
        original = each.original and f'{{{{ else }}}}{{{{ template "{each.original}" . }}}}'
        lines.append(
            f'{{{{ define "{each.name}" }}}}{{{{ $isOurs := .Alerts }}}}'
            f"{{{{ range .Alerts }}}}{{{{ if not (and {' '.join(tests)}) }}}}{{{{ $isOurs = false }}}}{{{{ end }}}}{{{{ end }}}}"
            f'{{{{ if $isOurs }}}}{{{{ template "outrider.{each.ours}" . }}}}{original}{{{{ end }}}}{{{{ end }}}}'
        )
    return "\n".join(lines) + "\n"
