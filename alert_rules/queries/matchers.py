"""Builds Alertmanager matchers that mean the same to the classic parser and to the parser of 0.27."""

from collections.abc import Iterable

from telemetry.scrape.lookup import escape_regex

OUR_ALERTS = 'alertname=~"(Nomad|Outrider).+"'
"""Matches all our alerts except the Watchdog. It is also valid in PromQL."""


def equal(label: str, value: str) -> str:
    """Return the matcher of alerts whose *label* is *value*."""
    return f'{label}="{quoted(value)}"'


def one_of(label: str, values: Iterable[str]) -> str:
    """Return a matcher for alerts whose *label* is one of *values*, which must not be empty."""
    given = list(values)
    if len(given) == 1:
        return equal(label, given[0])
    return f'{label}=~"{quoted(alternatives(given))}"'


def alternatives(values: Iterable[str]) -> str:
    """Return the regular expression that matches each of *values* and nothing else."""
    return "|".join(map(escape_regex, values))


def quoted(value: str) -> str:
    """Return *value* escaped for a double-quoted string in a matcher or in PromQL."""
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
