"""The rules for back ends other than one Prometheus that scrapes every agent itself, and often.

Both forms are derived from the one definition of each alert. In the form `verdicts`, an alert rests on what
`outrider serve` concludes, and no range is shorter than four scrapes and a gap in remote write. So a gap freezes every
expression at its last value. The form `portable` also does without the order of evaluation, `ALERTS` and `query`.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from alert_rules import budget
from alert_rules.alerts import SPECS, jobs
from alert_rules.backend import Kind
from alert_rules.owners import without_details
from alert_rules.promql import resolve
from alert_rules.recording.rules import own
from alert_rules.recording.series import SERVER_UP
from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.rewriting import has_range_below, inlined, widened, without
from alert_rules.rule_types import AlertRule, Part, RecordingRule
from alert_rules.settings import Choice, RuleSettings, Severity
from alert_rules.spec import AlertSpec, Carried
from telemetry.catalogue import verdicts
from telemetry.scrape.duration import format_duration

LEFT_OUT = {
    "NomadZoneDown": "NomadManyClientsDown and the alerts about servers report a lost zone.",
    "NomadHeartbeatsMissed": "NomadClientDown reports every client that the servers mark down.",
}
"""Alerts that need a prompt `up == 0` of each agent and have no verdict, each with what takes its place."""

_EXPECT_FAILED_SCRAPES = ("NomadMetricsMissing", "OutriderJobsUnwatched", "OutriderDiscoveryStale")
"""They stay silent in an outage because the servers' scrapes fail. A scraper that dies with its host reports no failure."""

_WHY = (
    "This form of the rule uses the series of `outrider serve`, so that it works with slow scrapes and with remote "
    "write."
)

_HOLD_SCRAPES = 3
"""The least hold of a warning. Targets are scraped at different moments, and a counter needs two samples to show growth."""

_WHY_CARRIED = (
    "The outer lines put `{label}` into `__name__` for the description. The ruler drops `__name__` from the alert, so a"
    " new value does not start a new alert."
)

_VERDICT = re.compile(r"outrider_verdict_\w+")


def left_out(settings: RuleSettings) -> dict[str, str]:
    """Return the alerts that the form and the back end of *settings* do not have, each with its replacement."""
    kind = settings.backend.kind
    found = dict(LEFT_OUT) if settings.needs_verdicts else {}
    if kind is not Kind.PROMETHEUS:
        found["OutriderRulesFailing"] = (
            f"It reads the metrics of Prometheus. Use the alerts that come with {kind.title}."
        )
    return found


def specs_for(settings: RuleSettings) -> tuple[AlertSpec, ...]:
    """Return the alerts that the form of *settings* has, as that form defines them."""
    if not settings.needs_verdicts:
        return SPECS
    return tuple(_adapted(spec, settings) for spec in SPECS if spec.alert not in left_out(settings))


def _adapted(spec: AlertSpec, settings: RuleSettings) -> AlertSpec:
    # A verdict does not depend on the servers' metrics, so missing ones do not explain it.
    ignored = (*LEFT_OUT, "NomadMetricsMissing") if spec.verdict else LEFT_OUT
    causes = [cause for cause in spec.silenced_by if cause not in ignored]
    if settings.backend.remote_write and spec.alert in _EXPECT_FAILED_SCRAPES:
        causes.append("NomadQuorumLost")
    spec = replace(spec.on_verdicts(), silenced_by=tuple(causes), why=_WHY if spec.verdict else spec.why)
    # Grafana is not known to drop `__name__`.
    if spec.carried and settings.is_portable and settings.backend.kind is not Kind.GRAFANA:
        spec = _carrying(spec, spec.carried)
    if not spec.hold_seconds or spec.severity is Severity.CRITICAL or _VERDICT.search(spec.expr):
        return spec
    times = settings.times
    # A window is empty until the first samples are older than the delay.
    start = times.delay_seconds if spec.onset is budget.WINDOW else 0.0
    return replace(spec, hold_seconds=max(spec.hold_seconds, _HOLD_SCRAPES * times.scrape_interval_seconds + start))


def _carrying(spec: AlertSpec, detail: Carried) -> AlertSpec:
    """Return *spec* with *detail* in `__name__`, the one label that a template sees and that is no part of the alert."""
    newest = f"topk by ({detail.on}) (1, timestamp({detail.series}) or 0 * ({detail.always}))"
    joined = f"({spec.expr}) * on ({detail.on}) group_left ({detail.label}) ({newest} >= bool 0)"
    template = f'{{{{ with index $labels "__name__" }}}}{detail.said}{{{{ end }}}}'
    return replace(
        spec,
        expr=f'max by (__name__, {detail.by}) (label_replace({joined}, "__name__", "$1", "{detail.label}", "(.+)"))',
        description=spec.description.replace(detail.word, template),
        why=f"{spec.why} {_WHY_CARRIED.format(label=detail.label)}",
    )


def recording_for(rules: Sequence[RecordingRule], settings: RuleSettings) -> list[RecordingRule]:
    """Return the recording *rules* in the form of *settings*."""
    if not settings.needs_verdicts:
        return list(rules)
    found = []
    for rule in rules:
        expr = widened(rule.expr, budget.window_seconds(settings.times))
        if rule.record is SERVER_UP and settings.backend.remote_write:
            # The last `up` of a host that died with its scraper is 1.
            expr = f"0 * ({own(verdicts.SERVER_DOWN.name)} == 1) or ({expr})"
        if expr := without(expr, ["ALERTS"]) if settings.is_portable else expr:
            found.append(replace(rule, expr=expr))
    return found


def slowed(rule: AlertRule, settings: RuleSettings) -> AlertRule:
    """Return *rule* so that neither slow scrapes nor a gap in remote write leave it without samples."""
    window = budget.window_seconds(settings.times)
    parts = tuple(replace(part, expr=widened(part.expr, window)) for part in rule.parts)
    rule = replace(rule, expr=widened(rule.expr, window), parts=parts)
    return _kept(rule, settings.times.gap_seconds) if has_range_below(rule.expr, window) else rule


def portable(spec: AlertSpec, rule: AlertRule, recording: Sequence[RecordingRule], settings: RuleSettings) -> AlertRule:
    """Return *rule*, which *spec* gave, so that any ruler can evaluate it and Alertmanager alone inhibits it."""
    expr = without(rule.expr, ["ALERTS"])
    if f'or ALERTS{{alertname="{rule.alert}"' in " ".join(rule.expr.split()):
        # Without ALERTS the alert cannot keep itself open, so it remembers its event for a day.
        expr = expr.replace(f"[{format_duration(settings.windows.events_seconds)}]", "[1d]")
    if spec.severity is Severity.CRITICAL:
        expr = inlined(expr, {each.record.name: each.expr for each in recording if not each.labels})
    rule = replace(rule, expr=expr, description=without_details(rule.description), has_incidents=False)
    if spec.is_owned and rule.alert != jobs.DOWN.alert:
        rule = _kept(rule, jobs.RESTART_SECONDS)
    if any(spec.alert in other.silenced_by and not other.verdict for other in SPECS):
        # A consequence behind recorded series ends late, and would be notified if its cause ended first.
        rule = _kept(rule, max(budget.LINGER_SECONDS, 2 * settings.times.evaluation_interval_seconds))
    if spec.severity is Severity.CRITICAL:
        # On top, so that the page also outlasts the warnings that it inhibits and that are causes themselves.
        rule = _kept(rule, rule.keep_firing_seconds + budget.APART_SECONDS)
    if spec.counts_events:
        rule = _unless_explained(rule, spec.silenced_by, settings.windows.events_seconds)
    # Inputs of different age can disagree for as long as the oldest lags.
    interval = settings.times.evaluation_interval_seconds
    lag = _lag_seconds(rule.expr, recording, interval)
    # Other rulers store a recorded series one evaluation later. So a part keeps its name only if the alert waits anyway.
    parts = tuple(part for part in rule.parts if _lag_seconds(part.expr, recording, interval) + interval <= lag)
    is_fixed = spec.hold_is_stated or settings.choices.get(spec.alert, Choice()).hold_seconds is not None
    hold = rule.hold_seconds if is_fixed else max(rule.hold_seconds, spec.hold_seconds + lag)
    return replace(rule, onset=rule.onset.plus(seconds=lag), hold_seconds=hold, parts=parts)


def job_inhibitions() -> dict[str, tuple[str, ...]]:
    """Return each alert that inhibits others about the same job, with those. Without an order, two would mute each other."""
    return {
        jobs.DOWN.alert: (*jobs.PRECISE, *jobs.WARNINGS),
        **dict.fromkeys(jobs.PRECISE, jobs.WARNINGS),
        **{cause: jobs.WARNINGS[place:] for place, cause in enumerate(jobs.WARNINGS[:-1], start=1)},
    }


def _kept(rule: AlertRule, seconds: float) -> AlertRule:
    return replace(rule, keep_firing_seconds=max(rule.keep_firing_seconds, seconds))


def _unless_explained(rule: AlertRule, causes: Sequence[str], seconds: float) -> AlertRule:
    """Return *rule* so that it does not begin within *seconds* of a verdict of its *causes*, nor end because of one.

    Its expression remembers the events of an outage for that long, and Alertmanager forgets the outage at once.
    """
    forms = (spec.verdict for spec in SPECS if spec.alert in causes and spec.verdict)
    names = dict.fromkeys(found[0] for form in forms if (found := _VERDICT.search(form.expr)))
    if names:
        explained = Part(
            f"explained:{rule.alert}",
            " or ".join(f"max_over_time({name}[{format_duration(seconds)}]) == 1" for name in names),
            f"1 while {rule.alert} must not begin, because another alert's fault caused its events; otherwise 0.",
            is_condition=True,
        )
        expr = f"({rule.expr}) unless on (cluster, region) {explained.text}"
        rule = replace(rule, expr=expr, parts=(*rule.parts, explained))
    return _kept(rule, seconds)


def _lag_seconds(expr: str, recording: Sequence[RecordingRule], interval_seconds: float) -> float:
    """Return how much later than its scraped inputs *expr* can change: one evaluation for each link of a chain."""
    lags: dict[str, float] = {}
    for rule in recording:
        inputs = max((lags.get(name, 0.0) for name in resolve(rule.expr).metrics), default=None)
        own_lag = SLOW_SECONDS if rule.is_slow else interval_seconds
        lags[rule.record.name] = 0.0 if inputs is None else inputs + own_lag
    return max((lags.get(name, 0.0) for name in resolve(expr).metrics), default=0.0)
