"""The runbook pages of `outrider serve`."""

from collections.abc import Mapping

from alert_rules.runbooks.pages import runbook_names
from compose.runbooks import as_html, filled_page, standalone_page
from compose.settings.file import Settings
from telemetry.shared.commands import Place

POLICY = "default-src 'none'; style-src 'unsafe-inline'"
"""The pages' Content-Security-Policy. It is strict because pages show labels from the URL, which anybody can craft."""


def page(
    settings: Settings,
    alert: str,
    labels: Mapping[str, str],
    place: Place | None = None,
    *,
    is_standalone: bool = False,
) -> tuple[str, str] | None:
    """Return the runbook of *alert* and its content type, or None if there is none. *labels* come from the link."""
    if alert not in runbook_names():
        return None
    if is_standalone:
        text = standalone_page(settings.rules, alert, labels, place)
    else:
        text = filled_page(settings, alert, labels, place=place)
    return as_html(alert, text, labels), "text/html; charset=utf-8"


def index() -> str:
    """Return the list of all runbooks as HTML. Its links are relative, so that they work behind a proxy."""
    links = "".join(f'<li><a href="{name}.md">{name}</a>\n' for name in runbook_names())
    return (
        '<!doctype html>\n<meta charset="utf-8"><meta name="viewport" content="width=device-width">\n'
        "<title>Outrider runbooks</title>\n<style>body { font: 16px/1.8 sans-serif; margin: 2em }</style>\n"
        f"<h1>Runbooks</h1><ul>\n{links}</ul>\n"
    )
