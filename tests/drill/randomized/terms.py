"""Adapts the promises to a drill's stack. Every figure is a promised delay or a limit of the manual."""

from collections.abc import Iterable
from dataclasses import replace

from tests.drill.judge.allowances import RESOLVED_WITHIN, Terms
from tests.drill.judge.spans import Span, Spans
from tests.drill.judge.truth import Outage
from tests.drill.randomized.record import Record
from tests.drill.randomized.truth import Sight

GROUP_INTERVAL = 60.0
"""Alertmanager waits this long with a change, such as the end of a rule's alert."""
_EXPIRY = 240.0
"""Limit 2: Alertmanager keeps an alert this long, if Prometheus forgets it in a restart."""


def outages(spans: Iterable[Span]) -> list[Outage]:
    """Return each span as an outage without a grace period or a break."""
    return [Outage(start, start, end, Spans([(start, end)])) for start, end in spans]


def on_stack(terms: Terms, record: Record) -> Terms:
    """Return *terms* with the later end on a slower stack."""
    return replace(terms, ends_within=terms.ends_within + record.rules_slower)


def of_rule(terms: Terms, sight: Sight, possible: Spans) -> Terms:
    """Return *terms* for an alert of Prometheus. Its end is late if Prometheus was away during a *possible* outage."""
    if sight.prometheus_away & possible.moved(0, RESOLVED_WITHIN):
        return replace(terms, ends_within=terms.ends_within + _EXPIRY)
    return terms
