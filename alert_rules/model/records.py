"""The texts of the alerts that `outrider serve` decides, and their fall-back on Nomad's metrics."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from alert_rules.model.budget import Context, Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Part, Recorded
from alert_rules.queries.series import BY_METRICS, DISPROVED, FALLBACK, judges_of, labels_of, subject_of
from alert_rules.texts.causes import with_cause
from telemetry.judging.definition import Alert
from telemetry.scrape.duration import format_duration

WHY = "`serve` decides this alert."
WHY_WITH_FALLBACK = "`serve` reports the fault, or else Nomad's metrics do."

_TEXT = '(index $labels "__name__")'
"""The label `text` of a record. Only `__name__` reaches the templates and is then dropped by Prometheus and vmalert."""
_SENTENCES = f'reReplaceAll "(?s)\\t.*" "" {_TEXT}'
_TAIL = f'reReplaceAll "^[^\\t]*\\t?" "" {_TEXT}'

CAUSE = f"{{{{ {_SENTENCES} }}}}"
"""Prints the record's cause and commands, which `telemetry.judging.advice` has written."""
CAUSE_OR = f"{{{{ with $text := {_SENTENCES} }}}}{{{{ $text }}}}{{{{ else }}}}"
AFFECTED = f"{{{{ {_TAIL} }}}}"
"""Prints the jobs that a shared incident affected at its start."""


def title_or(otherwise: str) -> str:
    """Return a template that prints the record's title, or *otherwise* without one."""
    return f"{{{{ with {_TAIL} }}}}{{{{ . }}}}{{{{ else }}}}{otherwise}{{{{ end }}}}"


def fitted(template: str, alert: Alert | None) -> str:
    """Return *template* so that it prints the record's sentences, without the title or jobs that can follow them."""
    template = with_cause(template, lambda otherwise: CAUSE_OR + otherwise + "{{ end }}" if otherwise else CAUSE)
    if alert is None or alert.has_title or alert.can_share:
        return template
    return template.replace(_SENTENCES, _TEXT.strip("()"))


def judged(alert: Alert, within: str) -> str:
    """Return PromQL for the processes that have judged *alert* *within* a range."""
    return f'present_over_time(outrider_alert_judged_seconds{{alert="{alert.name}"}}[{within}])'


@dataclass(frozen=True, slots=True, kw_only=True)
class Fallback:
    """An alert's fall-back on Nomad's metrics. It fires when *condition* has lasted for `for` plus *wait_seconds*."""

    condition: str
    why: str
    onset: Onset | Callable[[Context], Onset]
    steps: tuple[Recorded, ...] = ()
    """Series that only this fall-back needs. They may use the alert's numbers."""
    wait_seconds: float = 0.0
    opens: str = ""
    """Extra `and` or `unless` clauses that apply only when the alert starts to fire."""
    yields_to: tuple[Alert, str] | None = None
    """Another alert, and PromQL for the regions whose outage that alert reports. It has no effect if that alert is off."""
    stays: str = ""
    """PromQL that keeps the alert firing after the condition becomes false."""

    def recorded(self, alert: Alert, group: Group, hold_seconds: float, *, yields: bool) -> Iterator[Recorded]:
        """Yield the fall-back's recording rules.

        They record 0 when the condition ends, because the staleness marker of a vanished series can get lost.
        """
        subject, condition = ", ".join(labels_of(alert)), BY_METRICS[alert]

        def flag(expr: str, name: str) -> str:
            zero = f"({name} == 1)" if alert.subject or alert.is_own else "outrider:servers_expected"
            return f"group by ({subject}) ({expr}) or 0 * {zero}"

        yield from self.steps
        yield Recorded(condition, group, flag(self.condition, condition.name), self.why)
        if state := FALLBACK.get(alert):
            other = f"unless on (cluster, region) ({self.yields_to[1]})" if self.yields_to and yields else ""
            stays = [f"{condition.name} == 1", *([self.stays] if self.stays else [])]
            expr = f"""
            (
              ({self._held(alert, hold_seconds)} {self.opens} {other})
              or (
                last_over_time({state.name}[1h]) == 1
                unless (present_over_time({state.name}[$overlap]) unless on ({subject}) ({" or ".join(stays)}))
              )
            )
            unless on (cluster, region) {self._judged(alert)}
            """
            why = "After a restart of Prometheus it stays 1 for one evaluation, so that its end is notified."
            yield Recorded(state, group, flag(expr, state.name), why)
        if disproved := DISPROVED.get(alert):
            expr = "timestamp(outrider:leader_signals) - $window_seconds and outrider:leader_signals > 0"
            expr += f" unless on (cluster, region) {self._judged(alert)}"
            yield Recorded(disproved, Group.ELECTIONS, f'label_replace({expr}, "alert", "{alert.name}", "", "")')

    def operand(self, alert: Alert, hold_seconds: float) -> str:
        """Return the fall-back's `or` clause. `group` drops the metric name, which would be printed as the cause."""
        subject, labels = ", ".join(subject_of(alert)), ", ".join(labels_of(alert))
        judges = ", ".join(judges_of(alert))
        if alert in FALLBACK:
            due = f"{FALLBACK[alert].name} == 1"
        else:
            part = self.part(alert, hold_seconds)
            held = f"({part.expr}) == 1" if part else self._held(alert, hold_seconds)
            due = f"{held} unless on ({judges}) {self._judged(alert)}"
        return f" or on ({subject}) group by ({labels}) ({due})"

    def part(self, alert: Alert, hold_seconds: float) -> Part | None:
        """Return the wait as a named part for an alert about `serve`, whose expression is the longest."""
        name = BY_METRICS[alert].name
        expr, why = f"({self._held(alert, hold_seconds)}) or 0 * {name}", f"1 once `{name}` has lasted; otherwise 0."
        return Part(name.removeprefix("outrider:") + "_held", expr, why) if alert.is_own else None

    def _held(self, alert: Alert, hold_seconds: float) -> str:
        name, seconds = BY_METRICS[alert].name, hold_seconds + self.wait_seconds
        if not seconds:
            return f"{name} == 1"
        hold = format_duration(seconds)
        return f"{name} == 1 and {name} offset {hold} == 1 unless min_over_time({name}[{hold}]) == 0"

    def _judged(self, alert: Alert) -> str:
        """Return PromQL that matches while `serve` evaluates *alert*.

        A fall-back with `stays` belongs to a paging alert. It takes over at once, because `serve` may die in the same
        outage. Other fall-backs allow time for `serve` to restart.
        """
        if not self.stays:
            return judged(alert, "90s")
        # While remote write stalls, the series has neither new samples nor a staleness marker.
        series = f'outrider_alert_judged_seconds{{alert="{alert.name}"}}'
        return f"(count_over_time({series}[$bridge]) or ({series} and {judged(alert, '$bridge')}))"
