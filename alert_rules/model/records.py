"""The rule for every alert that `outrider serve` decides: a record is open until a newer evaluation leaves it behind.

Some of these alerts fall back to Nomad's metrics while no `serve` process evaluates them.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from alert_rules.model.budget import Context, Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries.dialect import ABOUT, INCIDENT, TOGETHER
from alert_rules.queries.matchers import quoted
from alert_rules.queries.series import BY_METRICS, DISPROVED, FALLBACK, judges_of, labels_of, subject_of
from telemetry.catalogue.workload import OWNER
from telemetry.judging.definition import Alert
from telemetry.judging.records import REVERT
from telemetry.scrape.duration import format_duration

WHY = "A record of `outrider serve` is open unless a newer judgement lacks it."

_SEPARATOR = " / "
"""This cannot occur in an argument: Nomad allows no space in a job ID, and no slash in a task name."""
_NAME = '(index $labels "__name__")'

WITH_CAUSE = f'{{{{ with reReplaceAll "(?s)^.*?{_SEPARATOR}|\\t.*" "" {_NAME} | reReplaceAll "[^.]$" "$0." }}}}'
WITH_ARGUMENT = f'{{{{ with reReplaceAll "(?s){_SEPARATOR}.*" "" {_NAME} }}}}'
"""These open a template block in which `.` is the record's cause or argument.

Both values are carried in `__name__`, the only label that templates can read and that both Prometheus and vmalert drop
from the alert. A truncated cause gets a full stop, because notifications look for the first command after a full stop.
"""
CAUSE = WITH_CAUSE + "{{ . }}{{ end }}"
AFFECTED = f'{{{{ reReplaceAll "^[^\\t]*\\t?" "" {_NAME} }}}}'
"""The jobs that a shared incident affected at its start. They follow the cause after a tab."""


def cause_or(otherwise: str) -> str:
    """Return a template that prints the record's cause, or *otherwise* if the fall-back raised the alert."""
    return WITH_CAUSE + "{{ . }}{{ else }}" + otherwise + "{{ end }}"


def title_or(otherwise: str) -> str:
    """Return a template that prints the title in a record's argument, or *otherwise* without one."""
    return WITH_ARGUMENT + "{{ . }}{{ else }}" + otherwise + "{{ end }}"


def with_argument(text: str) -> str:
    """Return a template that prints *text* with the record's argument as `{{ . }}`, or nothing without an argument."""
    return WITH_ARGUMENT + text + "{{ end }}"


def with_good_version(text: str) -> str:
    """Return a template that prints *text* with the version to revert to as `{{ . }}`, if the cause names one."""
    return f'{{{{ with reReplaceAll "(?s)^.* {REVERT}([0-9]+)[.](\\t.*)?$|^.*$" "$1" {_NAME} }}}}{text}{{{{ end }}}}'


def unless_cause(pattern: str, text: str) -> str:
    """Return a template that prints *text* unless the record's cause matches *pattern*."""
    return f'{{{{ if not (match "{pattern}" {_NAME}) }}}}{text}{{{{ end }}}}'


def judged(alert: Alert, within: str) -> str:
    """Return PromQL for the processes that have judged *alert* *within* a range."""
    return f'present_over_time(outrider_alert_judged_seconds{{alert="{alert.name}"}}[{within}])'


def open_records(alert: Alert) -> str:
    """Return PromQL for the open records of *alert*, with all their labels.

    The final `or` keeps a record open while its `serve` process still updates it. Such a record can look outdated if
    remote write delays its samples, or if another process's clock is ahead.
    """
    record = f'outrider_alert{{alert="{alert.name}"}}'
    last = f'last_over_time(outrider_alert_judged_seconds{{alert="{alert.name}"}}[$memory] offset $overlap)'
    if alert in DISPROVED:
        last += f" or last_over_time({DISPROVED[alert].name}[$memory])"
    if alert.is_own:
        # Only the process itself can end such a record. It does not outlive the process's scrape target.
        same = "on (cluster, region, instance)"
        target = 'present_over_time(up{role="exporter"}[$restart])'
        return f"(last_over_time({record}[$memory]) >= {same} group_left () ({last} or {same} 0 * {target}) and {same} {target})"
    return f"""(
      last_over_time({record}[$memory])
      >= on (cluster, region) group_left () (max by (cluster, region) ({last}) or 0 * outrider:servers_expected)
      or ({record} and idelta({record}[$window]) > 0)
    )"""


def record_rule(alert: Alert, defaults: Mapping[str, str]) -> str:
    """Return PromQL with one series for each open incident of *alert*.

    The owner's labels get their *defaults* before `topk`: two series with equal final labels would fail the whole rule.
    """
    records, identity = open_records(alert), [*labels_of(alert), INCIDENT]
    if "datacenter" in identity:
        # The records of two `serve` processes may differ only in these labels. Merge them first, or overwriting the
        # labels would create duplicate series.
        records = f"max without (instance, datacenter) {records}"
    for theirs, ours in (("agent", "instance"), ("zone", "datacenter")):
        if ours in identity and not alert.is_own:
            records = f'label_replace({records}, "{ours}", "$1", "{theirs}", "(.*)")'
    identity += [TOGETHER, ABOUT] if alert.can_share else []
    if "job" in alert.subject:
        identity += OWNER
        # Two records would become duplicates if one sets a value that the other gets by default. The label `chosen`
        # keeps them distinct until `max` merges them.
        records = f'label_join({records}, "chosen", "/", "team", "severity", "runbook")'
        for name in OWNER:
            if name in defaults and "{{" not in defaults[name]:  # only the ruler can fill in a template
                value = quoted(defaults[name]).replace("$", r"\x24\x24")
                records = f'label_replace({records}, "{name}", "{value}", "{name}", "")'
    return carrying(records, ", ".join(identity), "argument", "cause")


def carrying(expr: str, identity: str, *labels: str) -> str:
    """Return PromQL that keeps the series of *expr* with the highest value for each *identity*.

    The values of *labels* are joined and stored in `__name__`.
    """
    sources = ", ".join(f'"{label}"' for label in labels)
    named = f'label_join({expr}, "__name__", "{_SEPARATOR}", {sources})'
    return f"topk without (__name__) (1, max by ({identity}, __name__) ({named}))"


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
            yield Recorded(disproved, Group.ELECTIONS, f"{expr} unless on (cluster, region) {self._judged(alert)}")

    def operand(self, alert: Alert, hold_seconds: float) -> str:
        """Return the fall-back's `or` clause. `group` drops the metric name, which would be printed as the cause."""
        subject, labels = ", ".join(subject_of(alert)), ", ".join(labels_of(alert))
        judges = ", ".join(judges_of(alert))
        due = f"{FALLBACK[alert].name} == 1" if alert in FALLBACK else self._held(alert, hold_seconds)
        return f" or on ({subject}) group by ({labels}) ({due} unless on ({judges}) {self._judged(alert)})"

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
