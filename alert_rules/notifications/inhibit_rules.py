"""Builds the inhibit rules: one for each source, form of target and set of `equal` labels.

Two sources never share a rule, not even an inhibitor and its fall-back. Alertmanager 0.33 remembers one source for each
rule and set of `equal` values. When that source ends, the other inhibits nothing until it is posted again.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from typing import Any, NamedTuple

from alert_rules.alerts import BY_NAME, INHIBITING, SPECS, inhibitions
from alert_rules.choices.settings import RuleSettings
from alert_rules.notifications.routes import EQUAL_LABELS
from alert_rules.queries.alert_labels import subject_of
from alert_rules.queries.dialect import BY_PROMETHEUS, DECIDED_BY, INHIBITOR, INHIBITS_AS
from alert_rules.queries.matchers import equal, one_of


class _Form(Enum):
    """The alerts of one name that a side of a rule matches."""

    ANY = auto()
    INHIBITOR = auto()
    FALLBACK = auto()


class _Rule(NamedTuple):
    source: str
    source_form: _Form
    target_form: _Form
    same: tuple[str, ...] = EQUAL_LABELS


def inhibit_rules(settings: RuleSettings, mark: str | None = None, own: Sequence[str] = ()) -> list[dict[str, Any]]:
    """Return the `inhibit_rules` list.

    *mark* is an extra source matcher for every rule. The matchers *own* exclude the operator's alerts of the same names.
    """
    marks = [] if mark is None else [mark]
    targets: dict[_Rule, list[str]] = {}
    for rule, target in (*_consequences(), *_fallbacks()):
        targets.setdefault(rule, []).append(target)
    return [
        {
            "source_matchers": [*_matchers([rule.source], rule.source_form, own), *marks],
            "target_matchers": _matchers(names, rule.target_form, own),
            "equal": settings.dialect.grouping(rule.same),
        }
        for rule, names in targets.items()
    ]


def _consequences() -> Iterator[tuple[_Rule, str]]:
    """Yield each alert that a cause inhibits. An alert that `serve` sends outlives it, and so inhibits nothing itself."""
    for cause, inhibited in inhibitions().items():
        forms = [_Form.INHIBITOR if cause in INHIBITING else _Form.ANY]
        if BY_NAME[cause].fallback:
            forms.append(_Form.FALLBACK)
        for form in forms:
            yield from ((_Rule(cause, form, _Form.ANY), target) for target in inhibited)


def _fallbacks() -> Iterator[tuple[_Rule, str]]:
    """Yield the inhibitions that leave one page for one outage: that of a running `serve`, or else the best fall-back."""
    for spec in SPECS:
        fallback = spec.fallback
        if spec.judged is None or fallback is None:
            continue
        subject = subject_of(spec.judged) if fallback.names_subject else EQUAL_LABELS
        yield _Rule(spec.alert, _Form.INHIBITOR, _Form.FALLBACK, subject), spec.alert
        for other in dict.fromkeys(filter(None, (fallback.same_outage_as, *fallback.inhibited_by))):
            yield _Rule(other.name, _Form.INHIBITOR, _Form.FALLBACK), spec.alert
        for other in fallback.inhibited_by:
            yield _Rule(other.name, _Form.FALLBACK, _Form.FALLBACK), spec.alert


def _matchers(alerts: Sequence[str], form: _Form, own: Sequence[str]) -> list[str]:
    """No alert of the operator is an inhibitor or a fall-back, so only the third form needs *own*."""
    if form is _Form.INHIBITOR:
        return [equal("alertname", INHIBITOR), one_of(INHIBITS_AS, alerts)]
    if form is _Form.FALLBACK:
        return [one_of("alertname", alerts), equal(DECIDED_BY, BY_PROMETHEUS)]
    return [one_of("alertname", alerts), *own]
