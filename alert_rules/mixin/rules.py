"""Assembles the rules of the mixin.

They are the rules of the suite, without the operands that read Outrider's own metrics. Their ranges and waits
are those for the slowest scrapes, so one file works at every interval.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from alert_rules.alerts import clients, quorum, raft, scheduler, starting
from alert_rules.alerts.agents import MISSING
from alert_rules.choices.backend import SLOWEST_SECONDS
from alert_rules.choices.settings import ExpectedRegion, Links, RuleSettings, Times
from alert_rules.fallbacks import WHY_OVERRULED
from alert_rules.mixin.targets import EXPECTED_SERVERS, role_rules, with_recorded_roles
from alert_rules.mixin.texts import with_optional_places, with_own_texts
from alert_rules.model import budget
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import AlertRule, RecordingRule
from alert_rules.model.spec import windows
from alert_rules.queries import series
from alert_rules.queries.matchers import equal, one_of
from alert_rules.queries.parsing import parse
from alert_rules.queries.promql import resolve
from alert_rules.queries.rewriting import without
from alert_rules.queries.tree import Node, Selector, selectors, transformed
from alert_rules.recording.rules import filled
from alert_rules.rule_set import RuleGroup, RuleSet, comments_of, group_documents, rule_groups, rule_set
from telemetry.scrape.duration import format_duration

_SPECS = (
    *(spec for spec in quorum.ALERTS if spec.fallback),
    *raft.ALERTS,
    *(clients.MANY_DOWN, clients.CLIENT_DOWN, clients.HEARTBEATS_MISSED, clients.HEARTBEATS_STRETCHED),
    starting.NO_WORKERS,
    *scheduler.ALERTS,
    MISSING,
)
ALERTS = frozenset(spec.alert for spec in _SPECS)

_OF_DASHBOARDS = (
    series.SERVER_VANISHED,
    series.VOTERS_QUORUM,
    series.COMMIT_MILLISECONDS,
    series.RAFT_BUSY_RATIO,
    series.EVALUATIONS_READY,
    series.EVALUATIONS_UNACKED,
    series.PLAN_QUEUE,
    series.SCHEDULING_MILLISECONDS,
    series.CONTACT_MILLISECONDS,
    series.HEARTBEATS_MISSED,
)

# A restarted Prometheus returns the last value of a series that has ended for five minutes. That is longer than the
# `for` of a warning about a mean, and would delay a page about the leader.
_MEANS = (series.RAFT_BUSY_RATIO, series.SCHEDULING_MILLISECONDS)
_OF_LEADERS = (series.LEADER, series.LEADER_HEARD)

_TIMES = Times(scrape_interval_seconds=SLOWEST_SECONDS, evaluation_interval_seconds=15.0)


def mixin_settings(chosen: RuleSettings) -> RuleSettings:
    """Return the settings of the mixin. It has the labels and thresholds of *chosen*, and its own waits."""
    least = budget.range_seconds(_TIMES)
    return RuleSettings(
        cluster=chosen.cluster,
        regions=(ExpectedRegion(name=chosen.regions[0].name, expected_servers=3),),
        times=_TIMES,
        windows=replace(
            chosen.windows,
            mean_seconds=max(chosen.windows.mean_seconds, least),
            recent_seconds=max(chosen.windows.recent_seconds, least),
            events_seconds=max(chosen.windows.events_seconds, least),
        ),
        links=Links(dashboard_url=""),
        choices={alert: replace(choice, hold_seconds=None) for alert, choice in chosen.choices.items()},
        alert_labels=chosen.alert_labels,
        label_names=chosen.label_names,
        selectors=chosen.mixin_selectors or chosen.selectors,
        has_serve=True,
    )


def mixin_file(chosen: RuleSettings) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the content of the rule file, and the comment above each group and rule by its name."""
    settings = mixin_settings(chosen)
    groups = _groups(settings)
    content = group_documents(groups, settings, replace(settings.dialect, clusters=()))
    for rule in (rule for group in content["groups"] for rule in group["rules"] if "alert" in rule):
        del rule["annotations"]["runbook_url"]
        rule["annotations"] = {name: with_optional_places(text) for name, text in rule["annotations"].items()}
    comments = comments_of(groups)
    for name, duration in windows(settings).items():
        comments = {rule: text.replace(f"`windows.{name}`", duration) for rule, text in comments.items()}
    return content, comments


def inhibit_rules(chosen: RuleSettings) -> list[dict[str, Any]]:
    """Return the `inhibit_rules` that leave one notification for one fault."""
    inhibited: dict[str, list[str]] = {}
    for spec in _SPECS:
        pages = (page.name for page in spec.fallback.inhibited_by) if spec.fallback else ()
        for cause in ALERTS.intersection((*spec.silenced_by, *pages)):
            inhibited.setdefault(cause, []).append(spec.alert)
    return [
        {
            "source_matchers": [equal("alertname", spec.alert)],
            "target_matchers": [one_of("alertname", inhibited[spec.alert])],
            "equal": chosen.dialect.grouping(("cluster", "region")),
        }
        for spec in _SPECS
        if spec.alert in inhibited
    ]


def _groups(settings: RuleSettings) -> list[RuleGroup]:
    full = rule_set(settings)
    recording = filled(role_rules(settings.dialect), settings)
    for rule in _with_expected_servers(full.recording, settings):
        if expr := _on_nomad(rule.expr, recording):
            recording.append(replace(rule, expr=expr))
    memory = windows(settings)["servers"]
    alerts = [_alone(with_own_texts(rule, memory), recording) for rule in full.alerts if rule.alert in ALERTS]
    return rule_groups(RuleSet(recording=tuple(_needed(recording, alerts))[::-1], alerts=tuple(alerts)))


def _with_expected_servers(recording: Sequence[RecordingRule], settings: RuleSettings) -> list[RecordingRule]:
    """Return *recording* with a measured number of expected servers. Each rule follows those that it reads."""
    rules = {rule.record: rule for rule in recording if rule.record is not series.SERVERS_EXPECTED}
    server_up = rules.pop(series.SERVER_UP)
    majority = replace(rules.pop(series.SERVERS_QUORUM), group=Group.QUORUM)
    return [server_up, *filled(EXPECTED_SERVERS, settings), majority, *rules.values()]


def _on_nomad(expr: str, recording: Sequence[RecordingRule]) -> str:
    """Return what is left of *expr* with only Nomad's metrics and those in *recording*; "" if it is always empty."""
    recorded = {rule.record.name for rule in recording}
    tree = without(with_recorded_roles(parse(expr)), lambda name: name.startswith("outrider") and name not in recorded)
    return str(_shortened(tree, recording)) if tree else ""


def _shortened(tree: Node, recording: Sequence[RecordingRule]) -> Node:
    """Return *tree* with a recorded series in place of each expression that *recording* has.

    The full installation repeats these expressions, because some of its back ends never mark a recorded series stale.
    """
    names: dict[Node, Node] = {}
    for rule in recording:
        name = rule.record.name
        if rule.record in _MEANS:
            fresh = format_duration(budget.range_seconds(_TIMES))
            names[parse(rule.expr)] = parse(f"{name} and present_over_time({name}[{fresh}])")
        elif rule.record not in _OF_LEADERS:
            names[parse(rule.expr)] = Selector(name)
    return transformed(tree, lambda node: names.get(node, node))


def _alone(rule: AlertRule, recording: Sequence[RecordingRule]) -> AlertRule:
    """Return *rule* as an ordinary alert that no `serve` decides or overrules."""
    expr = _on_nomad(rule.expr, recording)
    parts = (replace(part, expr=_on_nomad(part.expr, recording)) for part in rule.parts)
    rule = replace(
        rule,
        expr=expr,
        parts=tuple(part for part in parts if part.expr),
        why=rule.why.removesuffix(WHY_OVERRULED).strip(),
        hold_seconds=budget.rounded(rule.fallback_hold_seconds if rule.is_judged else rule.hold_seconds),
        keep_firing_seconds=budget.rounded(rule.fallback_keep_seconds if rule.is_judged else rule.keep_firing_seconds),
        unit=resolve(expr).shape.unit or rule.unit,
        is_judged=False,
        is_timed_by_serve=False,
    )
    if rule.alert != MISSING.alert:
        return rule
    # Without any target, no series has the labels of a cluster.
    return replace(
        rule,
        expr=f"{expr} or absent(outrider:servers_expected)",
        summary="Prometheus is missing metrics of Nomad.",
        why=f"{rule.why} Or no target is a server.",
    )


def _needed(recording: Sequence[RecordingRule], alerts: Sequence[AlertRule]) -> Iterator[RecordingRule]:
    """Yield the rules that *alerts* or the dashboards read, the last one first."""
    read = {each.name for each in _OF_DASHBOARDS}
    read.update(each.name for rule in alerts for each in selectors(parse(rule.expr)))
    for rule in reversed(recording):
        if rule.record.name in read:
            read.update(each.name for each in selectors(parse(rule.expr)))
            yield rule
