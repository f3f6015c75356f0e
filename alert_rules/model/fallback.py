"""The plain rule on Nomad's metrics for an alert that `outrider serve` decides."""

from collections.abc import Callable
from dataclasses import dataclass

from alert_rules.model import budget
from alert_rules.model.budget import Context, Onset
from telemetry.alerting.definition import AlertDefinition

_USUAL_SCRAPE_SECONDS = 10.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Fallback:
    """One condition with `for`. The full installation adds one `unless` for `serve`, and the mixin has the rule as it is."""

    expr: str
    why: str
    onset: Onset
    """The longest time from the fault until *expr* is true."""
    wait: float | Callable[[Context], float] = 0.0
    """Seconds that the rule adds to the alert's `for`, because `serve` has a wait of its own before that."""
    scrapes: float = 2.0
    """The shortest `for`, in scrapes. One failed scrape keeps a condition true for a whole interval."""
    keep_seconds: float = 0.0
    """The `keep_firing_for`, for scrapes up to every 10 s. It is longer than that of the rules that this one inhibits."""
    inhibited_by: tuple[AlertDefinition, ...] = ()
    """The pages that report the same outage better. They inhibit this rule, but not the page of `serve`."""
    same_outage_as: AlertDefinition | None = None
    """The other name under which `serve` may report the outage."""
    names_subject: bool = True
    """False if the metrics show the fault only for the whole region."""

    def for_seconds(self, hold_seconds: float, context: Context) -> float:
        """Return the rule's `for`, if that of the alert is *hold_seconds*."""
        wait = self.wait(context) if callable(self.wait) else self.wait
        least = budget.rounded(self.scrapes * context.times.scrape_interval_seconds)
        return max(hold_seconds + wait, least)

    def keep_firing_seconds(self, context: Context) -> float:
        """Return the rule's `keep_firing_for`."""
        slowness = max(1.0, context.times.scrape_interval_seconds / _USUAL_SCRAPE_SECONDS)
        return budget.rounded(self.keep_seconds * slowness)
