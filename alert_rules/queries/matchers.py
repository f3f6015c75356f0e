"""Alertmanager's matchers, as its configuration writes them; read alike by the old parser and that of 0.27."""

from collections.abc import Iterable

from telemetry.scrape.lookup import escape_regex

OUR_ALERTS = 'alertname=~"(Nomad|Outrider).+"'
"""The matcher of every alert of ours but the Watchdog, in PromQL too."""


def equal(label: str, value: str) -> str:
    """Return the matcher of alerts whose *label* is *value*."""
    return f'{label}="{quoted(value)}"'


def one_of(label: str, values: Iterable[str]) -> str:
    """Return the matcher of alerts whose *label* is one of *values*, at least one."""
    given = list(values)
    if len(given) == 1:
        return equal(label, given[0])
    return f'{label}=~"{quoted(alternatives(given))}"'


def alternatives(values: Iterable[str]) -> str:
    """Return the regular expression that matches each of *values* and nothing else."""
    return "|".join(map(escape_regex, values))


def quoted(value: str) -> str:
    """Return *value* escaped for quotes, also those of PromQL."""
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
