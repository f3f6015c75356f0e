"""Assembles all rules into the groups of the rule files."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from alert_rules import fallbacks
from alert_rules.alerts import BY_NAME, causes_first, enabled_specs, inhibitions
from alert_rules.alerts.monitoring import DEAD_MANS_SWITCH
from alert_rules.choices.backend import Kind
from alert_rules.choices.settings import Choice, Links, RuleSettings, Severity, Times
from alert_rules.model import budget
from alert_rules.model.groups import RULES_MAX, Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import AlertRule, Part, RecordingRule, RuleError
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec
from alert_rules.queries.dialect import Dialect
from alert_rules.queries.printing import printed
from alert_rules.queries.promql import resolve
from alert_rules.queries.rewriting import has_range_below, widened
from alert_rules.recording.rules import recording_rules
from alert_rules.recording.slow import SLOW_SECONDS
from telemetry.alerting.alerts import OUTAGE
from telemetry.scrape.duration import format_duration

NOMAD_FILE = "rules/nomad.yml"
GROUP, SLOW_GROUP = "outrider-nomad", Group.USAGE.title
"""`GROUP` names the single group of a file that an older Outrider built."""

_INHIBITED = inhibitions()
_HOLD_STEP_SECONDS = 5.0
_HOLD_SCRAPES = 3
"""A warning's minimum `for`, in scrapes. Scrapes are staggered, and a counter needs two samples to show an increase."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSet:
    """Every rule that the clusters get, recording rules first."""

    recording: tuple[RecordingRule, ...]
    alerts: tuple[AlertRule, ...]
    """Every enabled alert, including those that only `outrider serve` raises."""

    @property
    def alerting_rules(self) -> tuple[AlertRule, ...]:
        """The alerts that are in the rule file."""
        return tuple(rule for rule in self.alerts if rule.has_rule)

    def alert(self, name: str) -> AlertRule:
        """Return the alert called *name*; raise KeyError when there is none."""
        for rule in self.alerts:
            if rule.alert == name:
                return rule
        raise KeyError(name)


Rule = RecordingRule | Part | AlertRule


@dataclass(frozen=True, slots=True)
class RuleGroup:
    """One group of the rule file, with its rules in the order of their evaluation."""

    name: str
    subject: Group
    rules: tuple[Rule, ...]

    def interval_seconds(self, settings: RuleSettings) -> float:
        """Return how often the group is evaluated."""
        return _interval_seconds(self.subject, settings)


def _interval_seconds(group: Group, settings: RuleSettings) -> float:
    return SLOW_SECONDS if group is Group.USAGE else settings.times.evaluation_interval_seconds


@lru_cache(maxsize=8)  # one build or check asks for the same rules up to ten times
def rule_set(settings: RuleSettings) -> RuleSet:
    """Return the rules for *settings*. Raises RuleError if a configured number or `for` is invalid."""
    return _rules(enabled_specs(settings), settings)


@lru_cache(maxsize=32)
def alerts_named(names: frozenset[str], settings: RuleSettings) -> tuple[AlertRule, ...]:
    """Return the enabled alerts among *names* as `rule_set` does, with the inhibitors that decide their `for`."""
    needed = set(names)
    while inhibitors := {cause for name in needed for cause in BY_NAME[name].silenced_by} - needed:
        needed |= inhibitors
    return _rules([spec for spec in enabled_specs(settings) if spec.alert in needed], settings).alerts


def _rules(specs: Sequence[AlertSpec], settings: RuleSettings) -> RuleSet:
    recording = _widened(recording_rules(settings), budget.range_seconds(settings.times), settings)
    alerts: dict[str, AlertRule] = {}
    on_time: dict[str, AlertRule] = {}
    for spec in causes_first(specs):
        hold = _hold_seconds(spec, alerts, on_time, settings)
        rule = rule_of(spec, settings, hold)
        rule = on_time[spec.alert] = _kept(rule, _keep_firing_seconds(spec, settings.times))
        if settings.needs_verdicts:
            alerts[spec.alert] = _slowed(spec, rule, recording, settings)
        else:
            late = _crossings(rule, recording) if spec.special.waits_for_other_groups else 0
            alerts[spec.alert] = replace(rule, onset=rule.onset.plus(evaluations=late))
    promised = (_as_served(rule, alerts, settings) for rule in alerts.values())
    return RuleSet(recording=tuple(recording), alerts=(*promised, DEAD_MANS_SWITCH.plain_rule(settings, 0.0)))


def _widened(rules: list[RecordingRule], seconds: float, settings: RuleSettings) -> list[RecordingRule]:
    if not settings.needs_verdicts:
        return rules
    return [replace(each, expr=widened(each.expr, seconds)) for each in rules]


def rule_of(spec: AlertSpec, settings: RuleSettings, hold_seconds: float) -> AlertRule:
    """Return the alert of *spec*, whether `serve` or a rule decides it."""
    if spec.judged:
        return fallbacks.rule_of(spec, settings, hold_seconds)
    return spec.plain_rule(settings, hold_seconds)


def computed_seconds(rule: AlertRule, times: Times) -> float:
    """Return the longest time that *rule* can take, including its `for`."""
    return rule.promised_seconds(times) + rule.stated_seconds


def deadline_seconds(rule: AlertRule, settings: RuleSettings, promise: Promise) -> float:
    """Return the time of *promise* for *rule*, plus the time that *settings* add to the defaults."""
    has_serve = _has_serve(settings)
    defaults = RuleSettings(cluster=settings.cluster, regions=settings.regions, has_serve=has_serve)
    by_default = computed_seconds(rule_set(defaults).alert(rule.alert), defaults.times)
    servers = max(region.expected_servers for region in settings.regions)
    promised = promise.of(servers=servers, has_serve=has_serve)
    return promised + computed_seconds(rule, settings.times) - by_default


def reliable_seconds(rule: AlertRule, settings: RuleSettings) -> float:
    """Return the time to show an operator: the deadline, or the computed time if the rule can miss the deadline."""
    return max(deadline_seconds(rule, settings, BY_NAME[rule.alert].promise), computed_seconds(rule, settings.times))


def _has_serve(settings: RuleSettings) -> bool:
    return settings.has_serve or settings.needs_verdicts


def _as_served(rule: AlertRule, alerts: dict[str, AlertRule], settings: RuleSettings) -> AlertRule:
    """If `outrider serve` decides *rule*, replace the fall-back's onset and `for` with those of `serve`."""
    if not rule.is_judged or (rule.has_rule and not _has_serve(settings)):
        return rule
    spec, chosen = BY_NAME[rule.alert], settings.choices.get(rule.alert, Choice()).hold_seconds
    hold = spec.hold_seconds if chosen is None else chosen
    if chosen is None:
        hold = max(hold, _least_hold_of_serve(spec, alerts, settings))
    skips = spec.judged is not None and spec.judged.skips_group_wait
    # Other rulers may show a recorded series only to the next evaluation.
    onset = spec.onset_in(settings).plus(evaluations=settings.backend.kind is not Kind.PROMETHEUS)
    return replace(rule, onset=onset, hold_seconds=hold, skips_group_wait=skips, is_timed_by_serve=True)


def _least_hold_of_serve(spec: AlertSpec, alerts: dict[str, AlertRule], settings: RuleSettings) -> float:
    """Return the `for` that `serve` needs, so that an inhibiting alert from Prometheus reaches Alertmanager in time."""
    of_prometheus = {name: rule for name, rule in alerts.items() if not rule.is_judged}
    least, cause = _least_hold(spec, of_prometheus, settings)
    return least + settings.times.delay_seconds if cause else 0.0


def _outlasting_seconds(spec: AlertSpec) -> float:
    """Return the `keep_firing_for` of an inhibiting alert. If it resolved first, the inhibited alerts would notify."""
    if spec.alert not in _INHIBITED or spec.alert in OUTAGE:
        return 0.0
    return KEPT_SECONDS * (3 if _INHIBITED.keys() & _INHIBITED[spec.alert] else 2)


def _keep_firing_seconds(spec: AlertSpec, times: Times) -> float:
    """Return the least `keep_firing_for` of an alert. It outlasts both a worse fault and the alerts that it inhibits."""
    outlasting = _outlasting_seconds(spec)
    if hidden := spec.hidden_by.keep_firing_seconds(times) if spec.hidden_by else 0.0:
        return hidden + outlasting
    return outlasting


def _kept(rule: AlertRule, seconds: float) -> AlertRule:
    return replace(rule, keep_firing_seconds=max(rule.keep_firing_seconds, seconds))


def _slowed(spec: AlertSpec, rule: AlertRule, recording: Sequence[RecordingRule], settings: RuleSettings) -> AlertRule:
    """Return *rule* with ranges and waits that allow for slow scrapes, a gap in remote write, and rules in any order."""
    times = settings.times
    interval = times.evaluation_interval_seconds
    window = budget.range_seconds(times)
    rule = _kept(rule, _outlasting_seconds(spec) / KEPT_SECONDS * interval)
    if spec.judged:
        return rule
    parts = tuple(replace(part, expr=widened(part.expr, window)) for part in rule.parts)
    rule = replace(rule, expr=widened(rule.expr, window), parts=parts)
    if has_range_below(rule.expr, window):
        rule = _kept(rule, times.gap_seconds)
    hold = spec.hold_seconds
    if hold and spec.severity is not Severity.CRITICAL:
        # A window is empty until the first samples are older than the delay.
        start = times.delay_seconds if spec.onset in {budget.WINDOW, budget.RANGE} else 0.0
        hold = max(hold, _HOLD_SCRAPES * times.scrape_interval_seconds + start)
    if "[$mean]" in spec.expr:
        hold = max(
            hold, max(window, settings.windows.mean_seconds) + 2 * interval
        )  # One slow event stays in the widened mean for the whole window.
    if settings.backend.is_plain_prometheus:
        lag = interval * _crossings(rule, recording) * spec.special.waits_for_other_groups
    else:
        lag = _lag_seconds(rule.expr, recording, interval)
        hold += lag  # Inputs can disagree until the slowest input has caught up.
        lag += interval * bool(parts)
    is_fixed = spec.special.hold_is_stated or settings.choices.get(spec.alert, Choice()).hold_seconds is not None
    hold = rule.hold_seconds if is_fixed else max(rule.hold_seconds, hold)
    return replace(rule, onset=rule.onset.plus(seconds=lag), hold_seconds=hold)


def _lag_seconds(expr: str, recording: Sequence[RecordingRule], interval_seconds: float) -> float:
    """Return how much later than its scraped inputs *expr* can change: one evaluation for each link of a chain."""
    lags: dict[str, float] = {}
    for rule in recording:
        inputs = max((lags.get(name, 0.0) for name in resolve(rule.expr).metrics), default=None)
        own_lag = SLOW_SECONDS if rule.is_slow else interval_seconds
        lags[rule.record.name] = 0.0 if inputs is None else inputs + own_lag
    return max((lags.get(name, 0.0) for name in resolve(expr).metrics), default=0.0)


def rule_groups(rules: RuleSet) -> list[RuleGroup]:
    """Return the non-empty groups. The per-region constants are split over as many groups as needed.

    Raises RuleError if any other group has too many rules.
    """
    groups = []
    for group in Group:
        members: list[Rule] = [rule for rule in rules.recording if rule.group is group]
        for alert in (rule for rule in rules.alerting_rules if rule.group is group):
            members += [*(part for part in alert.named()[0] if part not in members), alert]
        if len(members) > RULES_MAX and group is not Group.EXPECTED:
            raise RuleError(f"{group.title} has {len(members)} rules: move some to another group, to have {RULES_MAX}")
        for number, first in enumerate(range(0, len(members), RULES_MAX), start=1):
            name = f"{group.title}-{number}" if first else group.title
            groups.append(RuleGroup(name, group, tuple(members[first : first + RULES_MAX])))
    return groups


def rule_files(settings: RuleSettings) -> dict[str, dict[str, Any]]:
    """Return the content of each rule file, keyed by its path relative to prometheus.yml."""
    return {NOMAD_FILE: group_documents(rule_groups(rule_set(settings)), settings, settings.dialect)}


def group_documents(groups: Sequence[RuleGroup], settings: RuleSettings, dialect: Dialect) -> dict[str, Any]:
    """Return the content of a rule file with *groups*."""
    documents = [
        {
            "name": group.name,
            # Without its own interval, a group is evaluated once a minute by default.
            "interval": format_duration(group.interval_seconds(settings)),
            "rules": [_document(rule, settings.links, dialect) for rule in group.rules],
        }
        for group in groups
    ]
    return {"groups": documents}


def _document(rule: Rule, links: Links, dialect: Dialect) -> dict[str, Any]:
    if isinstance(rule, AlertRule):
        return rule.document(links, dialect) | {"expr": printed(dialect.translated(rule.named()[1]))}
    return rule.document(dialect)


def rule_comments(settings: RuleSettings) -> dict[str, str]:
    """Return the comment above each group, recorded series and alert of the rule files, by its name."""
    return comments_of(rule_groups(rule_set(settings)))


def comments_of(groups: Sequence[RuleGroup]) -> dict[str, str]:
    """Return the comment above each of *groups* and each of their rules, by its name."""
    comments = {}
    for group in groups:
        comments[group.name] = group.subject.value
        for rule in group.rules:
            match rule:
                case AlertRule():
                    comments[rule.alert] = rule.why
                case Part():
                    comments[rule.series] = rule.why
                case RecordingRule():
                    comments[rule.record.name] = f"{rule.record.meaning} {rule.why}"
    return comments


def _crossings(rule: AlertRule | RecordingRule, recording: Sequence[RecordingRule]) -> int:
    """Return how many evaluations *rule* can lag: one for each group boundary in its chain of inputs.

    Two groups do not count. Constants never lag, and the onsets already include the slow group's interval.
    """
    read = resolve(rule.expr).metrics
    return max(
        (
            _crossings(each, recording[:place]) + (each.group is not rule.group)
            for place, each in enumerate(recording)
            if each.record.name in read and each.group not in {Group.EXPECTED, Group.USAGE}
        ),
        default=0,
    )


def _hold_seconds(
    spec: AlertSpec, causes: dict[str, AlertRule], on_time: dict[str, AlertRule], settings: RuleSettings
) -> float:
    """Return an alert's `for`: the default or configured value, but long enough for its inhibitors to fire first.

    If an alert fires more than `group_wait` before its inhibitor, Alertmanager sends it. *on_time* holds the inhibitors
    without the lag between rule groups. A configured `for` is checked against *on_time*, so that regrouping rules
    cannot invalidate settings.
    """
    chosen = settings.choices.get(spec.alert, Choice()).hold_seconds
    if chosen is None:
        return max(spec.hold_seconds, _least_hold(spec, causes, settings)[0])
    least, because = _least_hold(spec, on_time, settings)
    if chosen < least and not (spec.judged and (settings.needs_verdicts or chosen >= spec.hold_seconds)):
        raise RuleError(
            f"{spec.alert}: `for` is {chosen:g}s, but {because} inhibits this alert and may take longer to fire: set "
            f"`for` to {least:g}s or more"
        )
    return chosen


def _least_hold(spec: AlertSpec, causes: dict[str, AlertRule], settings: RuleSettings) -> tuple[float, str]:
    """Return the minimum `for` of *spec*, and the alert in *causes* that requires it."""
    least, because, times = 0.0, "", settings.times
    if not spec.special.waits_for_inhibitors:
        return least, because
    for cause in (
        causes[name] for name in spec.silenced_by if name in causes and BY_NAME[name].special.lengthens_holds
    ):
        fires = budget.firing_seconds(cause.onset, cause.hold_seconds, times)
        if cause.alert == spec.special.same_onset_as:
            fires -= budget.onset_seconds(cause.onset, times) + times.evaluation_interval_seconds
        needed = math.ceil((fires - times.group_wait_seconds) / _HOLD_STEP_SECONDS) * _HOLD_STEP_SECONDS
        if needed > least:
            least, because = needed, cause.alert
    return least, because
