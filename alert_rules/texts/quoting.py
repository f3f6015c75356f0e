"""Quotes label values in the descriptions of alerts on Nomad's metrics.

These alerts fire without `serve`, so Prometheus must do what `telemetry.alerting.advice` does for the other alerts.
"""

import re
from collections.abc import Collection

_VALUE = re.compile(r"(-namespace |-task )?\{\{ ((?:\$labels|\.Labels)\.(\w+)|\.) \}\}")
"""A value that a template prints, with the option before it if that option takes a value."""

_WORD = (
    r"""{{ define "word" }}{{ if not (match "[^\\w./-]" .) }}{{ . }}"""
    r"""{{ else if match "[`\\pC\\pZ]" . }}$'{{ printf "%x" . | reReplaceAll ".." "\\x$0" }}'"""
    r"""{{ else }}{{ reReplaceAll "[^\\w./-]" "\\$0" . }}{{ end }}{{ end }}"""
)
"""Writes the same word as `shell_word`.

Plain names skip the pattern with Unicode classes. It is slow to compile, and Prometheus compiles it for each alert.
"""


def with_quoted_values(description: str, trusted: Collection[str]) -> str:
    """Return the template *description* so that each value is one word in a command, and plain text elsewhere.

    *trusted* are the labels whose values come from the operator's settings.
    """

    def as_text(found: re.Match[str]) -> str:
        option, value, label = found.groups("")
        replaced = rf'{{{{ {value} | reReplaceAll "[`\\pC]" "?" }}}}'
        text = f'{{{{ if match "[^ -_a-~]" {value} }}}}{replaced}{{{{ else }}}}{{{{ {value} }}}}{{{{ end }}}}'
        return found[0] if label in trusted else option + text

    parts = description.split("`")
    parts[::2] = [_VALUE.sub(as_text, text) for text in parts[::2]]
    parts[1::2] = [_VALUE.sub(_as_word, command) for command in parts[1::2]]
    quoted = "`".join(parts)
    return quoted + _WORD if '{{ template "word"' in quoted else quoted


def _as_word(found: re.Match[str]) -> str:
    option, value, _ = found.groups("")
    end_of_options = f'{{{{ if match "^-" {value} }}}}-- {{{{ end }}}}'
    return f'{option or end_of_options}{{{{ template "word" {value} }}}}'
