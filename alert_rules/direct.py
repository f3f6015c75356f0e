"""The rules for `delivery: direct`. An alert that `outrider serve` sends has a rule only if it has a fall-back.

An open record of `serve` never suppresses a fall-back here, because `serve` may be unable to deliver it. Alertmanager
inhibits the fall-back once it has the alert of `serve`.
"""

from dataclasses import dataclass, replace

from alert_rules.choices.settings import RuleSettings
from alert_rules.model import budget
from alert_rules.model.fallback import TAKEOVER_SECONDS, Fallback, flag, judged, judgement, judging, seen_by_serve
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import AlertRule, Recorded, RecordingRule
from alert_rules.model.spec import AlertSpec
from alert_rules.queries.matchers import one_of
from alert_rules.queries.series import BY_METRICS, FALLBACK, OVERRULED, judges_of, labels_of, subject_of
from alert_rules.recording.evidence import current
from alert_rules.texts.causes import with_cause
from telemetry.alerting.definition import AlertDefinition
from telemetry.scrape.duration import format_duration

_PROCESS = "cluster, region, instance"
_FAILING = "outrider_delivery_failing_seconds"


def rules_of(spec: AlertSpec, settings: RuleSettings, hold_seconds: float) -> tuple[list[RecordingRule], AlertRule]:
    """Return the recording rules and the alert for *spec*, which `serve` decides."""
    alert = spec.judged
    assert alert is not None
    rule = spec.plain_rule(settings, hold_seconds)
    rule = replace(rule, is_direct=True, description=with_cause(rule.description, lambda otherwise: otherwise))
    if spec.fallback is None:
        return [], replace(rule, has_rule=False)
    form = _Writer(alert, spec.fallback, spec.group, settings, hold_seconds, is_inhibited=bool(spec.silenced_by)).form()
    expr = spec.filled(form.expr, settings)
    rule = replace(
        rule,
        expr=expr,
        condition=f"{rule.expr} or on ({', '.join(subject_of(alert))}) ({expr})",
        why=form.why,
        fallback_hold_seconds=form.for_seconds,
    )
    return spec.recording_rules((*spec.fallback.steps, *form.steps), settings), rule


@dataclass(frozen=True, slots=True, kw_only=True)
class _Form:
    """The alerting rule of a fall-back, and the recording rules that it reads."""

    expr: str
    why: str
    for_seconds: float = 0.0
    steps: tuple[Recorded, ...] = ()


@dataclass(frozen=True, slots=True)
class _Writer:
    """Writes the rules of one fall-back."""

    alert: AlertDefinition
    fallback: Fallback
    group: Group
    settings: RuleSettings
    hold_seconds: float
    is_inhibited: bool

    def form(self) -> _Form:
        """Return the plainest form that keeps the fall-back's promises."""
        if self.alert in FALLBACK:
            return self._with_state()
        # `for` begins only once `serve` is gone. A long one would upset the order of alerts that inhibit each other.
        is_long = self.hold_seconds + budget.window_seconds(self.settings.times) > TAKEOVER_SECONDS
        if self.alert in OVERRULED or (self.is_inhibited and is_long):
            return self._with_range()
        return self._with_for()

    def _with_for(self) -> _Form:
        restart_seconds = max(TAKEOVER_SECONDS - self.hold_seconds, budget.window_seconds(self.settings.times))
        condition = f"group by ({', '.join(labels_of(self.alert))}) ({self.fallback.condition})"
        expr = self._unless(condition, self._overruled(restart_seconds))
        if self.fallback.reports_delivery:
            expr += f" or group by ({_PROCESS}) (min by ({_PROCESS}) {current(_FAILING)} > 0)"
        return _Form(
            expr=expr,
            why=f"{self.fallback.why} {self._relation_to_serve()}",
            for_seconds=self.hold_seconds,
        )

    def _with_range(self) -> _Form:
        held = self.fallback.held(self.alert, self.hold_seconds)
        why = (
            f"{self._timing()} Unlike `for`, this wait does not begin again when `serve` stops or Prometheus restarts."
        )
        if series := self.fallback.rests_on:
            why += f" The time that Prometheus was down counts only once `{series}` has a new sample."
        return _Form(
            expr=self._unless(held, self._overruled()),
            why=f"{why} {self._relation_to_serve()}",
            steps=self._inputs(),
        )

    def _with_state(self) -> _Form:
        begins = f"{self.fallback.held(self.alert, self.hold_seconds)} {self.fallback.opens}"
        if self.fallback.can_be_dismissed:
            reported = f"present_over_time({self._open_records()}[$restart])"
            begins += f" unless ({seen_by_serve(self.alert)} unless on (cluster, region) {reported})"
        other = self.fallback.yielding(self.settings)
        if other and other.regions:
            begins += f" unless on (cluster, region) ({other.regions})"
        state = self.fallback.state_rule(self.alert, self.group, begins=begins, overruled=self._overruled())
        why = "The first operand of `or` starts the alert, and the second keeps it firing until the fault is over."
        expr = f"{state.record.name} == 1"
        if self.alert in OVERRULED:
            # Other rulers show the state one evaluation later, and the alert must end before that of `serve` does.
            expr = self._unless(expr, self._overruled())
        return _Form(
            expr=expr,
            why=f"{self._timing()} {self._relation_to_serve()}",
            steps=(*self._inputs(), replace(state, why=f"{why} {state.why}")),
        )

    def _inputs(self) -> tuple[Recorded, ...]:
        condition = self.fallback.condition_rule(self.alert, self.group)
        if self.alert in OVERRULED:
            return condition, self._health_rule()
        return (condition,)

    def _health_rule(self) -> Recorded:
        series = OVERRULED[self.alert]
        judges = judgement(self.alert)
        records = self._open_records()
        now = f"{judges} and {judged(self.alert, '$bridge')} unless on (cluster, region) {records}"
        lately = f"count_over_time({judges}[$bridge]) unless on (cluster, region) count_over_time({records}[$bridge])"
        expr = self._if_direct(f"(({now}) or ({lately}))", "$bridge")
        why = (
            f"The second operand of `or` bridges one failed scrape. Only a `serve` that sends alerts has `{_FAILING}`."
        )
        return Recorded(series, self.group, flag(self.alert, expr, series.name), why)

    def _overruled(self, restart_seconds: float = TAKEOVER_SECONDS) -> str:
        """Return PromQL that matches while `serve` suppresses the fall-back."""
        if self.alert in OVERRULED:
            return f"{OVERRULED[self.alert].name} == 1"
        if self.fallback.stays:
            return self._if_direct(judging(self.alert), "$bridge")
        within = format_duration(restart_seconds)
        return self._if_direct(judged(self.alert, within), within)

    def _if_direct(self, processes: str, within: str) -> str:
        """Leave out those *processes* that still run with `delivery: relay`: they judge, but send nothing."""
        return f"({processes} and on ({_PROCESS}) present_over_time({_FAILING}[{within}]))"

    def _unless(self, expr: str, overruled: str) -> str:
        return f"{expr} unless on ({', '.join(judges_of(self.alert))}) {overruled}"

    def _open_records(self) -> str:
        """Return the selector of the records with which `serve` reports this outage, under either name."""
        names = [self.alert.name]
        if other := self.fallback.yielding(self.settings):
            names.append(other.alert.name)
        return f"outrider_alert_firing{{{one_of('alertname', names)}}}"

    def _timing(self) -> str:
        wait = format_duration(self.hold_seconds + self.fallback.wait_seconds)
        return f"Fires once `{BY_METRICS[self.alert].name}` has been 1 for {wait}."

    def _relation_to_serve(self) -> str:
        if self.alert in OVERRULED:
            return "If `serve` sends the same alert, Alertmanager inhibits this one."
        return "The rule is silent while `serve` evaluates and sends this alert."
