"""The runbook pages of `outrider serve`."""

from collections.abc import Mapping

from alert_rules.runbooks import runbook_pages
from compose.settings.file import Settings
from telemetry.bounded_http import PLAIN

POLICY = "default-src 'none'; style-src 'unsafe-inline'"
"""The Content-Security-Policy of the pages. Anybody can put labels into a link."""


def page(settings: Settings, alert: str, labels: Mapping[str, str]) -> tuple[str, str] | None:
    """Return the runbook of *alert* and its content type, or None if there is none. *labels* come from the link."""
    del labels
    text = runbook_pages(settings.rules).get(alert)
    return None if text is None else (text, PLAIN)


def index(settings: Settings) -> str:
    """Return the list of all runbooks as HTML. Its links are relative, so that they work behind a proxy."""
    links = "".join(f'<li><a href="{name}.md">{name}</a>\n' for name in runbook_pages(settings.rules))
    return (
        '<!doctype html>\n<meta charset="utf-8"><meta name="viewport" content="width=device-width">\n'
        "<title>Outrider runbooks</title>\n<style>body { font: 16px/1.8 sans-serif; margin: 2em }</style>\n"
        f"<h1>Runbooks</h1><ul>\n{links}</ul>\n"
    )
