"""What a person or a program reads of findings: lines of text, or JSON."""

import json
from collections.abc import Iterator, Sequence
from typing import Any

from compose.check.check import counted
from telemetry.shared.finding import Finding, Weight

FOUND_NOTHING, FOUND, COULD_NOT_LOOK = 0, 1, 2
"""Exit codes."""

_ORDER = (Weight.ERROR, Weight.WARNING)
_WORST = (
    "monitoring-job",
    "prometheus",
    "alertmanagers",
    "receivers",
    "delivery",
    "own-certificate",
    "rules",
    "exporter",
)
"""The checks whose findings cost all pages, or most of them. A cause comes before its consequences."""


def lines(findings: Sequence[Finding], checked: int, agents: int) -> Iterator[str]:
    """Yield the report: errors first, then a line that counts."""
    for finding in _sorted(findings):
        yield f"{finding.weight.value.upper():<8} {finding.place}: {finding.seen}"
        yield f"{'':<8} why: {finding.why}"
        yield f"{'':<8} do:  {finding.remedy}"
    summary = _totals(findings) if findings else "no problems found" if checked else "nothing could be checked"
    yield f"checked {counted(checked, 'thing')} on {counted(agents, 'agent')}: {summary}"


def first_change(findings: Sequence[Finding]) -> list[str]:
    """Return the line that names the most urgent finding, if there is one."""
    return [f"Change first ({each.check}, {each.place}): {each.remedy}" for each in _sorted(findings)[:1]]


def as_json(findings: Sequence[Finding], checked: int, agents: int, **further: Any) -> str:
    """Return the same as JSON."""
    body = {"findings": [each.as_json() for each in _sorted(findings)], "checked": checked, "agents": agents, **further}
    return json.dumps(body, indent=2)


def _sorted(findings: Sequence[Finding]) -> list[Finding]:
    return sorted(findings, key=lambda each: (_ORDER.index(each.weight), (*_WORST, each.check).index(each.check)))


def _totals(findings: Sequence[Finding]) -> str:
    counts = [(sum(each.weight is weight for each in findings), weight.value) for weight in _ORDER]
    return ", ".join(counted(many, word) for many, word in counts if many)
