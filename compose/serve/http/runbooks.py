"""The runbook pages of `outrider serve`."""

import re
from collections.abc import Mapping

from markupsafe import Markup

from alert_rules.runbooks.pages import runbook_names
from compose.runbooks import as_html, filled_page, standalone_page
from compose.serve.web.markup import unbroken
from compose.serve.web.templates import TEMPLATES
from compose.serve.web.via import via_in, with_via
from compose.settings.file import Settings
from telemetry.shared.commands import Place

POLICY = "default-src 'none'; style-src 'self'"
"""The pages' Content-Security-Policy. It is strict because pages show labels from the URL, which anybody can craft."""
HEADERS = {"Content-Security-Policy": POLICY, "Referrer-Policy": "same-origin"}
"""The URL can have a signed link, which no other site may get."""
_ROOT = "../"
_COMMAND = re.compile(r'(<code(?: class="language-sh")?>)([^<]*)')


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
    via = via_in(labels)
    html = as_html(alert, text, labels, lambda address: with_via(address, via))
    html = _COMMAND.sub(lambda code: code[1] + unbroken(code[2]), html)
    body = Markup(html)  # noqa: S704 - `as_html` escapes the page
    document = TEMPLATES.get_template("runbook.html").render(alert=alert, body=body, root=_ROOT, via=via)
    return document, "text/html; charset=utf-8"


def index(query: Mapping[str, str]) -> str:
    """Return the list of all runbooks as HTML. Its links are relative, so that they work behind a proxy."""
    return TEMPLATES.get_template("runbooks.html").render(names=runbook_names(), root=_ROOT, via=via_in(query))
