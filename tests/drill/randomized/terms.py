"""Adapts the promises to a drill's delivery and stack. Every figure is a promised delay or a limit of the manual."""

from collections.abc import Iterable
from dataclasses import replace

from tests.drill.judge.allowances import RESOLVED_WITHIN, Terms
from tests.drill.judge.spans import Span, Spans
from tests.drill.judge.truth import Outage
from tests.drill.randomized.findings import Limit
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
    """Return *terms* with the delays of the relay, and those of a slower stack (docs/operate/relay.md)."""
    return replace(
        terms,
        within=terms.within + record.slower,
        delivery=terms.delivery + record.slower,
        ends_within=terms.ends_within + record.slower + record.ends_later,
        # The relay sends no early updates.
        early_update=terms.early_update if record.is_direct else terms.update + terms.delivery,
    )


def of_rule(terms: Terms, sight: Sight, possible: Spans) -> Terms:
    """Return *terms* for an alert of Prometheus. Its end is late if Prometheus was away during a *possible* outage."""
    if sight.prometheus_away & possible.moved(0, RESOLVED_WITHIN):
        return replace(terms, ends_within=terms.ends_within + _EXPIRY)
    return terms


def losing_ends(sight: Sight, certain: Spans) -> Spans:
    """Return when the relay may lose an end: Prometheus and Alertmanager both stop after the outage is over."""
    if Limit.LOST_RESOLVED not in sight.limits:
        return Spans()
    return Spans((start, end) for start, end in sight.both_stopped if not certain.has(start))
