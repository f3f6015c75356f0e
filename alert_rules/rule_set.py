"""All rules in their groups, as they stand in the rule files."""

import math
from dataclasses import dataclass
from typing import Any

from alert_rules import budget
from alert_rules.alerts import BY_NAME, causes_first
from alert_rules.alerts.monitoring import DEAD_MANS_SWITCH
from alert_rules.groups import RULES_MAX, Group
from alert_rules.incidents import WHY, incident_number
from alert_rules.portable import portable, recording_for, slowed, specs_for
from alert_rules.recording.rules import recording_rules
from alert_rules.recording.series import INCIDENT_NUMBER
from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.rule_types import AlertRule, RecordingRule, RuleError
from alert_rules.settings import Choice, RuleSettings, Severity
from alert_rules.sight import outlasting, outlasting_targets
from alert_rules.spec import AlertSpec, yielding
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


def rule_set(settings: RuleSettings) -> RuleSet:
    """Return the rules that *settings* give; raise RuleError when a chosen number or hold cannot be."""
    incident = RecordingRule(record=INCIDENT_NUMBER, group=Group.INCIDENTS, expr=incident_number(settings), why=WHY)
    recording = recording_for([*recording_rules(settings), *([] if settings.is_portable else [incident])], settings)
    alerts: dict[str, AlertRule] = {}
    for spec in causes_first(
        spec for spec in specs_for(settings) if settings.choices.get(spec.alert, Choice()).enabled
    ):
        rule = spec.rule(settings, _hold_seconds(spec, alerts, settings))
        rule = slowed(rule, settings) if settings.needs_verdicts else rule
        alerts[spec.alert] = (
            portable(spec, rule, recording, settings)
            if settings.is_portable
            else _stateful(spec, rule, alerts, settings)
        )
    alerts[DEAD_MANS_SWITCH.alert] = DEAD_MANS_SWITCH.rule(settings, 0.0)
    return RuleSet(recording=tuple(recording), alerts=tuple(alerts.values()))


def _stateful(spec: AlertSpec, rule: AlertRule, earlier: dict[str, AlertRule], settings: RuleSettings) -> AlertRule:
    """Return *rule* with the clauses that read `ALERTS`: it yields to its causes, and outlasts blindness."""
    causes = tuple(cause for cause in spec.silenced_by if cause in earlier)
    fresh = budget.window_seconds(settings.times) if rule.severity is Severity.CRITICAL else 0.0
    rule = yielding(rule, causes, settings.windows.events_seconds if spec.counts_events else 0.0, fresh)
    if spec.needs_client_targets and settings.has_discovery:
        rule = outlasting_targets(rule, budget.window_seconds(settings.times))
    return outlasting(rule) if spec.is_owned and not spec.is_portable else rule


def rule_groups(rules: RuleSet) -> dict[str, list[RecordingRule | AlertRule]]:
    """Return the rules of each group in the order of their evaluation, by the group's name.

    Raises RuleError for a group with too many rules. The constants fill as many groups as the regions need.
    """
    groups: dict[str, list[RecordingRule | AlertRule]] = {}
    for group in Group:
        members: list[RecordingRule | AlertRule] = [rule for rule in rules.recording if rule.group is group]
        members += [rule for rule in rules.alerts if rule.group is group]
        if len(members) > RULES_MAX and group is not Group.EXPECTED:
            raise RuleError(f"{group.title} has {len(members)} rules: move some to another group, to have {RULES_MAX}")
        for number, first in enumerate(range(0, len(members), RULES_MAX), start=1):
            groups[f"{group.title}-{number}" if first else group.title] = members[first : first + RULES_MAX]
    return groups


def rule_files(settings: RuleSettings) -> dict[str, dict[str, Any]]:
    """Return the rule files: name relative to prometheus.yml, to content."""
    groups = [
        {
            "name": name,
            # Without its own interval, a group is evaluated once a minute by default.
            "interval": format_duration(
                SLOW_SECONDS if rules[0].group is Group.USAGE else settings.times.evaluation_interval_seconds
            ),
            "rules": [
                rule.document(settings.links, settings.dialect)
                if isinstance(rule, AlertRule)
                else rule.document(settings.dialect)
                for rule in rules
            ],
        }
        for name, rules in rule_groups(rule_set(settings)).items()
    ]
    return {NOMAD_FILE: {"groups": groups}}


def rule_comments(settings: RuleSettings) -> dict[str, str]:
    """Return the comment above each group, recorded series and alert of the rule files, by its name."""
    comments = {}
    for name, rules in rule_groups(rule_set(settings)).items():
        comments[name] = rules[0].group.value
        for rule in rules:
            if isinstance(rule, AlertRule):
                comments[rule.alert] = rule.why
            else:
                comments[rule.record.name] = f"{rule.record.meaning} {rule.why}"
    return comments


def _hold_seconds(spec: AlertSpec, causes: dict[str, AlertRule], settings: RuleSettings) -> float:
    """Return how long an alert is held: as shipped or chosen, and no shorter than its causes need to be notified first.

    A consequence that fires before its cause is notified unless its cause fires within group_wait.
    """
    least, because = _least_hold(spec, causes, settings)
    chosen = settings.choices.get(spec.alert, Choice()).hold_seconds
    if chosen is None:
        return max(spec.hold_seconds, least)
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
