"""The former arguments and attributes of `AlertSpec`. `counts_events` has no effect, and the others are in `Special`."""

from dataclasses import fields, replace
from inspect import unwrap
from operator import attrgetter
from typing import Any

from alert_rules.choices.settings import RuleSettings
from alert_rules.model.rule_types import AlertRule
from alert_rules.model.spec import AlertSpec, Special
from alert_rules.rule_set import rules_of


def initialize(spec: AlertSpec, **given: Any) -> None:
    """Initialize *spec* from arguments in the former form."""
    given.pop("counts_events", None)
    moved = {each.name: given.pop(each.name) for each in fields(Special) if each.name in given}
    given["special"] = replace(given.get("special", Special()), **moved)
    unwrap(AlertSpec.__init__)(spec, **given)


def rule(self: AlertSpec, settings: RuleSettings, hold_seconds: float) -> AlertRule:
    """Return the complete rule of the alert."""
    _, alert = rules_of(self, settings, hold_seconds)
    return alert


counts_events = property(lambda _: False)
hold_is_stated = property(attrgetter("special.hold_is_stated"))
same_onset_as = property(attrgetter("special.same_onset_as"))
lengthens_holds = property(attrgetter("special.lengthens_holds"))
is_owned = property(attrgetter("special.is_owned"))
expr_with_both = property(attrgetter("special.expr_with_both"))
