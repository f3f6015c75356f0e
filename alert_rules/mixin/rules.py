"""Assembles the rules of the mixin.

They are the rules of the suite, without the operands that read Outrider's own metrics. Their ranges and waits
are those for the slowest scrapes, so one file works at every interval.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any

from alert_rules.alerts import clients, quorum, raft, scheduler, starting
from alert_rules.alerts.agents import MISSING
from alert_rules.choices.backend import SLOWEST_SECONDS
from alert_rules.choices.settings import ExpectedRegion, Links, RuleSettings, Times
from alert_rules.fallbacks import WHY_OVERRULED
from alert_rules.mixin.conditions import with_own_condition, with_own_recording
from alert_rules.mixin.scrape_jobs import cluster_label_of, for_each_cluster
from alert_rules.mixin.targets import (
    EXPECTED_SERVERS,
    VANISHED_CLIENTS,
    client_rules,
    server_rules,
    with_recorded_roles,
)
from alert_rules.mixin.texts import with_local_commands, with_optional_places, with_own_texts, with_servers
from alert_rules.model import budget
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import AlertRule, RecordingRule
from alert_rules.model.spec import AlertSpec, windows
from alert_rules.queries import series
from alert_rules.queries.dialect import CLUSTER, REGION, Dialect
from alert_rules.queries.matchers import equal, one_of
from alert_rules.queries.parsing import parse
from alert_rules.queries.printing import printed
from alert_rules.queries.promql import resolve
from alert_rules.queries.rewriting import without
from alert_rules.queries.tree import Node, Selector, selectors, transformed
from alert_rules.recording.rules import filled
from alert_rules.rule_set import Rule, RuleGroup, RuleSet, comments_of, group_documents, rule_groups, rule_set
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

_HAVE_SCRAPE_JOBS = (
    series.SCRAPE_JOB,
    series.SERVER_TARGET_UP,
    series.CLIENT_JOB,
    series.CLIENT_RETIRED,
    series.CLIENT_TARGET_UP,
    series.CLIENT_VANISHED,
)
"""Their rules are written for each scrape job already."""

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
        links=_links(chosen.links),
        choices={alert: replace(choice, hold_seconds=None) for alert, choice in chosen.choices.items()},
        alert_labels=chosen.alert_labels,
        label_names=chosen.label_names,
        selectors=chosen.mixin_selectors or chosen.selectors,
        has_serve=True,
    )


def _links(chosen: Links) -> Links:
    """Return the links of the mixin. It keeps the address of the runbooks, unless those are the pages of `serve`."""
    if chosen.runbook_takes_labels:
        return Links(dashboard_url="")
    return Links(dashboard_url="", runbook_base_url=chosen.runbook_base_url)


def mixin_alerts(chosen: RuleSettings) -> list[AlertRule]:
    """Return the enabled alerts of the mixin."""
    groups = _groups(mixin_settings(chosen))
    return [rule for group in groups for rule in group.rules if isinstance(rule, AlertRule)]


def mixin_file(chosen: RuleSettings) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the content of the rule file, and the comment above each group and rule by its name."""
    settings = mixin_settings(chosen)
    groups = _groups(settings)
    dialect = replace(settings.dialect, clusters=())
    content = group_documents(groups, settings, dialect)
    for group, written in zip(groups, content["groups"], strict=True):
        for rule, document in zip(group.rules, written["rules"], strict=True):
            document.update(_for_any_cluster(rule, group.subject, document, dialect))
    comments = comments_of(groups)
    for name, duration in windows(settings).items():
        comments = {rule: text.replace(f"`windows.{name}`", duration) for rule, text in comments.items()}
    return content, comments


def inhibit_rules(chosen: RuleSettings) -> list[dict[str, Any]]:
    """Return the `inhibit_rules` that leave one notification for one fault."""
    rules = []
    for cause in _SPECS:
        inhibited = [spec for spec in _SPECS if cause.alert in _causes_of(spec)]
        if not inhibited:
            continue
        shared = {cluster_label_of(spec.group) for spec in (cause, *inhibited)}
        place = (CLUSTER, REGION, *shared) if len(shared) == 1 else (CLUSTER, REGION)
        rules.append(
            {
                "source_matchers": [equal("alertname", cause.alert)],
                "target_matchers": [one_of("alertname", [spec.alert for spec in inhibited])],
                "equal": chosen.dialect.grouping(place),
            }
        )
    return rules


def _causes_of(spec: AlertSpec) -> set[str]:
    """Return the alerts that inhibit the alert of *spec*."""
    pages = spec.fallback.inhibited_by if spec.fallback else ()
    return {*spec.silenced_by, *(page.name for page in pages)}


def _for_any_cluster(rule: Rule, group: Group, document: dict[str, Any], dialect: Dialect) -> dict[str, Any]:
    """Return the entries of the *document* of *rule* that differ, because no settings name the clusters and servers."""
    if isinstance(rule, RecordingRule) and rule.record in _HAVE_SCRAPE_JOBS:
        return {}
    tree = rule.named()[1] if isinstance(rule, AlertRule) else parse(rule.expr)
    changed: dict[str, Any] = {"expr": printed(dialect.translated(for_each_cluster(tree, group)))}
    if isinstance(rule, AlertRule):
        texts = document["annotations"]
        texts["description"] = with_servers(with_local_commands(texts["description"]), rule.alert, dialect)
        changed["annotations"] = {name: with_optional_places(text, group) for name, text in texts.items()}
    return changed


@lru_cache(maxsize=1)  # the rule file and the runbooks ask for the same groups
def _groups(settings: RuleSettings) -> list[RuleGroup]:
    full = rule_set(settings)
    recording: list[RecordingRule] = []
    for rule in _with_targets(full.recording, settings):
        if rule.record in _HAVE_SCRAPE_JOBS:
            recording.append(rule)
        elif expr := _on_nomad(rule.expr, recording):
            recording.append(with_own_recording(replace(rule, expr=expr)))
    memory = windows(settings)["servers"]
    alerts = [_alone(with_own_texts(rule, memory), recording) for rule in full.alerts if rule.alert in ALERTS]
    alerts = [with_own_condition(rule, settings) for rule in alerts]
    return rule_groups(RuleSet(recording=tuple(_needed(recording, alerts))[::-1], alerts=tuple(alerts)))


def _with_targets(recording: Sequence[RecordingRule], settings: RuleSettings) -> list[RecordingRule]:
    """Return *recording* with the mixin's rules about its targets. Each rule follows those that it reads."""
    replaced = (series.SERVERS_EXPECTED, series.CLIENT_STOPPED_DRAINED)
    rules = {rule.record: rule for rule in recording if rule.record not in replaced}
    server_up = rules.pop(series.SERVER_UP)
    majority = replace(rules.pop(series.SERVERS_QUORUM), group=Group.QUORUM)
    return [
        *filled(server_rules(settings.dialect), settings),
        server_up,
        *filled(EXPECTED_SERVERS, settings),
        majority,
        *filled(client_rules(settings.dialect), settings),
        *rules.values(),
        *filled(VANISHED_CLIENTS, settings),
    ]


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
    return replace(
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


def _needed(recording: Sequence[RecordingRule], alerts: Sequence[AlertRule]) -> Iterator[RecordingRule]:
    """Yield the rules that *alerts* or the dashboards read, the last one first."""
    read = {each.name for each in _OF_DASHBOARDS}
    read.update(each.name for rule in alerts for each in selectors(parse(rule.expr)))
    for rule in reversed(recording):
        if rule.record.name in read:
            read.update(each.name for each in selectors(parse(rule.expr)))
            yield rule
