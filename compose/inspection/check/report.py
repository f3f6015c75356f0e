"""Formats findings as text or JSON."""

import json
import re
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any

from compose.inspection.check.check import counted, some
from telemetry.shared.finding import Finding, Weight

FOUND_NOTHING, FOUND, COULD_NOT_LOOK = 0, 1, 2
"""Exit codes."""

ALIKE_MAX = 3
"""Similar findings are merged if there are more than this many. They may differ in place, numbers and addresses."""
_NUMBERS = re.compile(r"[\w.:-]*\d[\w.:-]*")
_ORDER = (Weight.ERROR, Weight.WARNING)
_WORST = (
    "monitoring-job",
    "prometheus",
    "alertmanagers",
    "receivers",
    "serve-sends",
    "delivery",
    "own-certificate",
    "rules",
    "leader",
    "exporter",
)
"""The most urgent checks: their findings mean missed pages or a stopped cluster. Causes precede consequences."""


def lines(findings: Sequence[Finding], checked: int, agents: int) -> Iterator[str]:
    """Yield the report, with errors first and totals last. A finding that many places share is printed once."""
    alike: dict[object, list[Finding]] = {}
    for each in _sorted(findings):
        texts = (_NUMBERS.sub("", text) for text in (each.seen, each.why, each.remedy))
        alike.setdefault((each.check, each.weight, *texts), []).append(each)
    for finding, *others in chain.from_iterable(map(_printed, alike.values())):
        yield f"{finding.weight.value.upper():<8} {finding.place}: {finding.seen}"
        if others:
            yield f"{'':<8} also: {some([each.place for each in others])}; `--json` lists all"
        yield f"{'':<8} why: {finding.why}"
        yield f"{'':<8} do:  {finding.remedy}"
    summary = _totals(findings) if findings else "no problems found" if checked else "nothing could be checked"
    yield f"checked {counted(checked, 'thing')} on {counted(agents, 'agent')}: {summary}"


def _printed(alike: list[Finding]) -> list[list[Finding]]:
    return [alike] if len(alike) > ALIKE_MAX else [[each] for each in alike]


def first_change(findings: Sequence[Finding]) -> list[str]:
    """Return the line that names the most urgent finding, if there is one."""
    return [f"Change first ({each.check}, {each.place}): {each.remedy}" for each in _sorted(findings)[:1]]


def as_json(findings: Sequence[Finding], checked: int, agents: int, **further: Any) -> str:
    """Return the report as JSON."""
    body = {"findings": [each.as_json() for each in _sorted(findings)], "checked": checked, "agents": agents, **further}
    return json.dumps(body, indent=2)


def _sorted(findings: Sequence[Finding]) -> list[Finding]:
    return sorted(findings, key=lambda each: (_ORDER.index(each.weight), (*_WORST, each.check).index(each.check)))


def _totals(findings: Sequence[Finding]) -> str:
    counts = [(sum(each.weight is weight for each in findings), weight.value) for weight in _ORDER]
    return ", ".join(counted(many, word) for many, word in counts if many)
