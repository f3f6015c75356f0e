"""Writes layout.tmpl, the body of every notification, in the mark-up of one format.

In that file, a line `Label: value` is a field. Line breaks and indentation are only for the reader: the mark-up has
all white space of the output. Alertmanager 0.25 cannot pass a format to a template together with the alerts, so each
format that is used gets its own definition.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

_FIELD = re.compile(r"([A-Z][a-z ]+): (.*)")


@dataclass(frozen=True, slots=True)
class _Markup:
    """How a format writes a *field*, with LABEL and VALUE as placeholders. *by_label* has the exceptions."""

    field: str
    by_label: Mapping[str, str]
    gap: str = ""
    """Replaces GAP, which stands between two fields even if one of them is left out."""
    until: str = " until"
    """Replaces UNTIL."""


_MARKUP = {
    "plain": _Markup(
        "LABEL: VALUE\n", {"Summary": '{{ template "outrider.summary" . }}\n\n', "What to do": "\nLABEL: VALUE\n"}
    ),
    "slack": _Markup("*LABEL:* VALUE\n", {"Summary": "VALUE\n", "Severity": ""}),
    "markdown": _Markup("**LABEL:** VALUE\n\n", {"Summary": "VALUE\n\n", "Severity": ""}),
    "telegram": _Markup("<b>LABEL:</b> VALUE\n", {"Summary": "VALUE\n\n", "Severity": ""}),
    "ntfy": _Markup("LABEL: VALUE\n", {"Summary": "VALUE\n", "Severity": ""}),
    "html": _Markup(
        '<p style="margin:0 0 8px"><b>LABEL</b><br>VALUE</p>',
        {"Summary": '<p style="margin:0 0 12px">VALUE</p>\n', "Severity": ""},
        gap="\n",
        until="<br>until",
    ),
}


def in_markup(layout: str, format_name: str) -> str:
    """Return *layout* as a Go template. The placeholders of `templates.py` are still in it."""
    markup = _MARKUP[format_name]
    text = "".join(_marked_up(line.strip(), markup) for line in layout.splitlines())
    return text.replace("GAP", markup.gap).replace("UNTIL", markup.until)


def _marked_up(line: str, markup: _Markup) -> str:
    field = _FIELD.fullmatch(line)
    if field is None:
        return line
    label, value = field.groups()
    return markup.by_label.get(label, markup.field).replace("LABEL", label).replace("VALUE", value)
