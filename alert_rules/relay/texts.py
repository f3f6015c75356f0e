"""The templates that print the texts of a record of `outrider serve`."""

from alert_rules.texts.causes import with_cause
from telemetry.alerting.definition import AlertDefinition

WHY = "`serve` decides this alert."
WHY_WITH_FALLBACK = "`serve` reports the fault, or else Nomad's metrics do."

_TEXT = '(index $labels "__name__")'
"""The label `text` of a record. Only `__name__` reaches the templates and is then dropped by Prometheus and vmalert."""
_SENTENCES = f'reReplaceAll "(?s)\\t.*" "" {_TEXT}'
_TAIL = f'reReplaceAll "^[^\\t]*\\t?" "" {_TEXT}'

CAUSE = f"{{{{ {_SENTENCES} }}}}"
"""Prints the record's cause and commands, which `telemetry.alerting.advice` has written."""
CAUSE_OR = f"{{{{ with $text := {_SENTENCES} }}}}{{{{ $text }}}}{{{{ else }}}}"
AFFECTED = f"{{{{ {_TAIL} }}}}"
"""Prints the jobs that a shared incident affected at its start."""


def title_or(otherwise: str) -> str:
    """Return a template that prints the record's title, or *otherwise* without one."""
    return f"{{{{ with {_TAIL} }}}}{{{{ . }}}}{{{{ else }}}}{otherwise}{{{{ end }}}}"


def fitted(template: str, alert: AlertDefinition | None) -> str:
    """Return *template* so that it prints the record's sentences, without the title or jobs that can follow them."""
    template = with_cause(template, lambda otherwise: CAUSE_OR + otherwise + "{{ end }}" if otherwise else CAUSE)
    if alert is None or alert.has_title or alert.can_share:
        return template
    return template.replace(_SENTENCES, _TEXT.strip("()"))
