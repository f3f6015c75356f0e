"""The fall-back in a file for the relay, or for no `serve`.

It may be the only detector of its fault. So it has recorded steps, which outlast a restart of Prometheus.
"""

from collections.abc import Callable
from dataclasses import dataclass

from alert_rules.choices.settings import Choice, RuleSettings
from alert_rules.model.budget import Context, Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries.series import BY_METRICS, FALLBACK, labels_of
from telemetry.alerting.definition import AlertDefinition
from telemetry.scrape.duration import format_duration

TAKEOVER_SECONDS = 90.0
"""How long most fall-backs wait for `serve` to restart. Those about an outage do not wait: `serve` may die in it."""
_LOOKBACK_SECONDS = 300.0
"""For how long a restarted Prometheus returns the last sample of a series that nothing renews."""


@dataclass(frozen=True, slots=True)
class Yield:
    """Another alert that reports the same outage, so that a fall-back must not notify too."""

    alert: AlertDefinition
    regions: str = ""
    """PromQL for the regions in which the other alert's fall-back reports the outage."""
    to_serve: bool = True
    """Whether the fall-back also yields if `serve` raises the other alert."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedFallback:
    """An alert's fall-back on Nomad's metrics. It fires when *condition* has lasted for `for` plus *wait_seconds*."""

    condition: str
    why: str
    onset: Onset | Callable[[Context], Onset]
    steps: tuple[Recorded, ...] = ()
    """Series that only this fall-back needs. They may use the alert's numbers."""
    wait_seconds: float = 0.0
    rests_on: str = ""
    """A recorded series whose last value keeps the condition true after a restart of Prometheus, until it is renewed."""
    opens: str = ""
    """Extra `and` or `unless` clauses that apply only when the alert starts to fire."""
    yields_to: Yield | None = None
    stays: str = ""
    """PromQL that keeps the alert firing after the condition becomes false."""
    can_be_dismissed: bool = False
    """Whether it stays silent, while `serve` restarts, about a fault that `serve` had seen and not reported."""
    names_subject: bool = True
    """False if the metrics show the fault only for the whole region."""

    def yielding(self, settings: RuleSettings) -> Yield | None:
        """Return *yields_to*, unless the other alert is disabled."""
        if self.yields_to and settings.choices.get(self.yields_to.alert.name, Choice()).enabled:
            return self.yields_to
        return None

    def held(self, alert: AlertDefinition, hold_seconds: float) -> str:
        """Return PromQL for the subjects whose recorded condition has lasted long enough."""
        name = BY_METRICS[alert].name
        seconds = hold_seconds + self.wait_seconds
        if not seconds:
            return f"{name} == 1"
        hold = format_duration(seconds)
        lasted = f"{name} == 1 and {name} offset {hold} == 1 unless min_over_time({name}[{hold}]) == 0"
        if not self.rests_on:
            return lasted
        # An old value keeps an alert firing. It does not prove that a brief fault lasted while Prometheus was down.
        is_old = f"{self.rests_on} unless present_over_time({self.rests_on}[$window])"
        seen_seconds = f"sum_over_time({name}[{format_duration(seconds + _LOOKBACK_SECONDS)}]) * $evaluation_seconds"
        return f"{lasted} unless ({is_old} and {seen_seconds} < {seconds:.15g})"

    def condition_rule(self, alert: AlertDefinition, group: Group) -> Recorded:
        """Return the rule that records the condition."""
        series = BY_METRICS[alert]
        return Recorded(series, group, flag(alert, self.condition, series.name), self.why)

    def state_rule(self, alert: AlertDefinition, group: Group, *, begins: str, overruled: str) -> Recorded:
        """Return the rule that records whether the fall-back fires. It is 0 in the regions that are *overruled*."""
        state = FALLBACK[alert]
        subject = ", ".join(labels_of(alert))
        lasts = f"{BY_METRICS[alert].name} == 1"
        if self.stays:
            lasts += f" or {self.stays}"
        expr = f"""
        (
          ({begins})
          or (
            last_over_time({state.name}[1h]) == 1
            unless (present_over_time({state.name}[$overlap]) unless on ({subject}) ({lasts}))
          )
        )
        unless on (cluster, region) {overruled}
        """
        why = "After a restart of Prometheus it stays 1 for one evaluation, so that its end is notified."
        return Recorded(state, group, flag(alert, expr, state.name), why)


def flag(alert: AlertDefinition, expr: str, name: str) -> str:
    """Return PromQL for the series *name*: 1 while *expr* holds, and then 0, because a staleness marker can get lost."""
    zero = f"({name} == 1)" if alert.subject or alert.is_own else "outrider:servers_expected"
    return f"group by ({', '.join(labels_of(alert))}) ({expr}) or 0 * {zero}"


def judgement(alert: AlertDefinition) -> str:
    """Return the selector of the series that a process exports while it judges *alert*."""
    return f'outrider_alert_judged_seconds{{alert="{alert.name}"}}'


def judged(alert: AlertDefinition, within: str) -> str:
    """Return PromQL for the processes that have judged *alert* *within* a range."""
    return f"present_over_time({judgement(alert)}[{within}])"


def judging(alert: AlertDefinition) -> str:
    """Return PromQL for the processes that judge *alert* now. It bridges one failed scrape."""
    series = judgement(alert)
    # While remote write stalls, the series has neither new samples nor a staleness marker.
    return f"(count_over_time({series}[$bridge]) or ({series} and {judged(alert, '$bridge')}))"


def seen_by_serve(alert: AlertDefinition) -> str:
    """Return PromQL for the faults that are so old that a `serve`, which judged lately, has decided on them."""
    return f"{BY_METRICS[alert].name} offset 50s == 1 and on (cluster, region) {judged(alert, '$recent')}"
