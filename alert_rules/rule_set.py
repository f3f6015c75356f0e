"""All rules in their groups, as they stand in the rule files."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from alert_rules import budget
from alert_rules.alerts import BY_NAME, causes_first
from alert_rules.alerts.monitoring import DEAD_MANS_SWITCH
from alert_rules.groups import RULES_MAX, Group
from alert_rules.incidents import WHY, incident_number
from alert_rules.portable import portable, recording_for, slowed, specs_for
from alert_rules.printing import printed
from alert_rules.promql import resolve
from alert_rules.recording.rules import recording_rules
from alert_rules.recording.series import INCIDENT_NUMBER
from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.rule_types import AlertRule, Part, RecordingRule, RuleError
from alert_rules.settings import Choice, RuleSettings, Severity
from alert_rules.sight import outlasting, outlasting_targets
from alert_rules.spec import AlertSpec, with_inhibition
from telemetry.scrape.duration import format_duration

NOMAD_FILE = "rules/nomad.yml"
GROUP, SLOW_GROUP = "outrider-nomad", Group.USAGE.title
"""`GROUP` names the single group of a file that an older Outrider built."""

_HOLD_STEP_SECONDS = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSet:
    """Every rule that the clusters get, recording rules first."""

    recording: tuple[RecordingRule, ...]
    alerts: tuple[AlertRule, ...]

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
        return SLOW_SECONDS if self.subject is Group.USAGE else settings.times.evaluation_interval_seconds


@lru_cache(maxsize=8)  # one build or check asks for the same rules up to ten times
def rule_set(settings: RuleSettings) -> RuleSet:
    """Return the rules that *settings* give; raise RuleError when a chosen number or hold cannot be."""
    incident = RecordingRule(record=INCIDENT_NUMBER, group=Group.INCIDENTS, expr=incident_number(settings), why=WHY)
    recording = recording_for([*recording_rules(settings), *([] if settings.is_portable else [incident])], settings)
    alerts: dict[str, AlertRule] = {}
    on_time: dict[str, AlertRule] = {}
    for spec in causes_first(
        spec for spec in specs_for(settings) if settings.choices.get(spec.alert, Choice()).enabled
    ):
        rule = spec.rule(settings, _hold_seconds(spec, alerts, alerts | on_time, settings))
        rule = slowed(rule, settings) if settings.needs_verdicts else rule
        if settings.is_portable:  # that form counts every link of a chain
            alerts[spec.alert] = portable(spec, rule, recording, settings)
        else:
            rule = on_time[spec.alert] = _stateful(spec, rule, alerts, settings)
            late = _crossings(rule, recording) if spec.waits_for_other_groups else 0
            alerts[spec.alert] = replace(rule, onset=rule.onset.plus(evaluations=late))
    alerts[DEAD_MANS_SWITCH.alert] = DEAD_MANS_SWITCH.rule(settings, 0.0)
    return RuleSet(recording=tuple(recording), alerts=tuple(alerts.values()))


def _stateful(spec: AlertSpec, rule: AlertRule, earlier: dict[str, AlertRule], settings: RuleSettings) -> AlertRule:
    """Return *rule* with the clauses that read `ALERTS`: it yields to its causes, and outlasts blindness."""
    causes = tuple(cause for cause in spec.silenced_by if cause in earlier)
    fresh = budget.window_seconds(settings.times) if rule.severity is Severity.CRITICAL else 0.0
    rule = with_inhibition(rule, causes, settings.windows.events_seconds if spec.counts_events else 0.0, fresh)
    if spec.needs_client_targets and settings.has_discovery:
        rule = outlasting_targets(rule, budget.window_seconds(settings.times))
    return outlasting(rule) if spec.is_owned and not spec.is_portable else rule


def rule_groups(rules: RuleSet) -> list[RuleGroup]:
    """Return the groups that have rules. The constants fill as many groups as the regions need.

    Raises RuleError for any other group with too many rules.
    """
    groups = []
    for group in Group:
        members: list[Rule] = [rule for rule in rules.recording if rule.group is group]
        for alert in (rule for rule in rules.alerts if rule.group is group):
            members += [*(part for part in alert.named()[0] if part not in members), alert]
        if len(members) > RULES_MAX and group is not Group.EXPECTED:
            raise RuleError(f"{group.title} has {len(members)} rules: move some to another group, to have {RULES_MAX}")
        for number, first in enumerate(range(0, len(members), RULES_MAX), start=1):
            name = f"{group.title}-{number}" if first else group.title
            groups.append(RuleGroup(name, group, tuple(members[first : first + RULES_MAX])))
    return groups


def rule_files(settings: RuleSettings) -> dict[str, dict[str, Any]]:
    """Return the rule files: name relative to prometheus.yml, to content."""
    groups = [
        {
            "name": group.name,
            # Without its own interval, a group is evaluated once a minute by default.
            "interval": format_duration(group.interval_seconds(settings)),
            "rules": [_document(rule, settings) for rule in group.rules],
        }
        for group in rule_groups(rule_set(settings))
    ]
    return {NOMAD_FILE: {"groups": groups}}


def _document(rule: Rule, settings: RuleSettings) -> dict[str, Any]:
    dialect = settings.dialect
    if isinstance(rule, AlertRule):
        return rule.document(settings.links, dialect) | {"expr": printed(dialect.expression(rule.named()[1]))}
    return rule.document(dialect)


def rule_comments(settings: RuleSettings) -> dict[str, str]:
    """Return the comment above each group, recorded series and alert of the rule files, by its name."""
    comments = {}
    for group in rule_groups(rule_set(settings)):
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
    """Return by how many evaluations *rule* can be late: one for each step from a group to another one.

    Constants are never late, and the onsets include the interval of the slow group.
    """
    read = resolve(rule.expr).metrics
    return max(
        (
            _crossings(each, recording) + (each.group is not rule.group)
            for each in recording
            if each.record.name in read and each is not rule and each.group not in {Group.EXPECTED, Group.USAGE}
        ),
        default=0,
    )


def _hold_seconds(
    spec: AlertSpec, causes: dict[str, AlertRule], on_time: dict[str, AlertRule], settings: RuleSettings
) -> float:
    """Return how long an alert is held: as shipped or chosen, and no shorter than its causes need to be notified first.

    A consequence that fires before its cause is notified unless its cause fires within group_wait. A chosen hold
    is checked against the causes *on_time*, without the lag between groups, so that regrouping rules refuses no settings.
    """
    chosen = settings.choices.get(spec.alert, Choice()).hold_seconds
    if chosen is None:
        return max(spec.hold_seconds, _least_hold(spec, causes, settings)[0])
    least, because = _least_hold(spec, on_time, settings)
    if chosen < least:
        raise RuleError(
            f"{spec.alert}: `for` is {chosen:g}s, but {because} inhibits this alert and may take longer to fire: set "
            f"`for` to {least:g}s or more"
        )
    return chosen


def _least_hold(spec: AlertSpec, causes: dict[str, AlertRule], settings: RuleSettings) -> tuple[float, str]:
    """Return the least hold of *spec*, and the one of *causes* that demands it."""
    least, because, times = 0.0, "", settings.times
    for cause in (causes[name] for name in spec.silenced_by if name in causes and BY_NAME[name].lengthens_holds):
        fires = budget.firing_seconds(cause.onset, cause.hold_seconds, times)
        if cause.alert == spec.same_onset_as:
            fires -= budget.onset_seconds(cause.onset, times) + times.evaluation_interval_seconds
        elif settings.needs_verdicts and spec.verdict and BY_NAME[cause.alert].verdict:
            # One target has both verdicts, so only the difference between their waits counts.
            fires -= budget.firing_seconds(spec.rule(settings, 0.0).onset, 0.0, times)
        needed = math.ceil((fires - times.group_wait_seconds) / _HOLD_STEP_SECONDS) * _HOLD_STEP_SECONDS
        if needed > least:
            least, because = needed, cause.alert
    return least, because
