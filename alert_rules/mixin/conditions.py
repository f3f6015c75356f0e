"""The conditions in which the mixin's alerts differ from the suite's, because no settings list its agents."""

from dataclasses import replace

from alert_rules.alerts import agents, clients, quorum
from alert_rules.choices.settings import RuleSettings
from alert_rules.model import budget
from alert_rules.model.rule_types import AlertRule, RecordingRule, RuleError
from alert_rules.model.spec import windows
from alert_rules.queries import series
from alert_rules.queries.parsing import parse
from alert_rules.queries.tree import Node, operands, walk, with_operands

_HANDOVER_SECONDS = 30.0
"""Two rules hand a dead client over when it leaves service discovery. An evaluation between them sees neither."""


def remembers_clients(settings: RuleSettings) -> bool:
    """Return whether a client that leaves service discovery counts as down. A very short memory turns that off."""
    return settings.windows.servers_seconds > budget.range_seconds(settings.times)


def with_own_condition(rule: AlertRule, settings: RuleSettings) -> AlertRule:
    """Return *rule* with the mixin's condition."""
    if rule.alert == quorum.AT_RISK.alert:
        return _at_risk(rule, windows(settings)["servers"])
    if rule.alert == agents.MISSING.alert:
        return _metrics_missing(rule)
    if rule.alert == clients.CLIENT_DOWN.alert and remembers_clients(settings):
        return _client_down(rule)
    if rule.alert == clients.MANY_DOWN.alert and remembers_clients(settings):
        return _many_clients_down(rule)
    return rule


def with_own_recording(rule: RecordingRule) -> RecordingRule:
    """Return *rule* with the mixin's expression.

    A server can vanish only from a cluster that these rules know. The clients of a scrape job count even without servers.
    """
    if rule.record is series.SERVER_VANISHED:
        return replace(rule, expr=f"({rule.expr}) and on (cluster, region) outrider:servers_expected")
    if rule.record not in (series.CLIENTS_TARGETED, series.CLIENTS_DOWN):
        return rule
    places = "group by (cluster, region) (outrider:client_job)"
    return replace(rule, expr=_replaced(rule.expr, {"outrider:servers_expected": places}), why="")


def _client_down(rule: AlertRule) -> AlertRule:
    vanished = "outrider:client_vanished unless on (cluster, region, instance) outrider:server_vanished"
    return replace(
        rule,
        expr=f"({rule.expr}) or ({vanished})",
        why="A client does not answer Prometheus, or has left service discovery. One that was drained before is left"
        " out, and an agent that is also a server is reported as a server.",
        keep_firing_seconds=_HANDOVER_SECONDS,
    )


def _many_clients_down(rule: AlertRule) -> AlertRule:
    counts = (series.CLIENTS_DOWN.name, series.CLIENTS_TARGETED.name)
    with_vanished = {count: f"{count} + outrider:clients_vanished" for count in counts}
    return replace(rule, expr=_replaced(rule.expr, with_vanished))


def _at_risk(rule: AlertRule, memory: str) -> AlertRule:
    has_several = f"max_over_time(outrider:servers_steady[{memory}]) > 1"
    return replace(
        rule,
        expr=_replaced(rule.expr, {"outrider:servers_expected > 2": has_several}),
        why=rule.why.replace(
            "One or two servers never tolerate a failure.",
            "Two servers count too, because they may be left of three. A single server never tolerates a failure.",
        ),
    )


def _metrics_missing(rule: AlertRule) -> AlertRule:
    # Without any target, no series has the labels of a cluster.
    return replace(
        rule,
        expr=f"{rule.expr} or absent(outrider:servers_expected)",
        summary="Prometheus is missing metrics of Nomad.",
        why=f"{rule.why} Or no target is a server.",
    )


def _replaced(expr: str, replacements: dict[str, str]) -> str:
    """Return *expr* with other parts. Raises RuleError if it lacks one of the parts."""
    tree = parse(expr)
    new = {parse(part): parse(other) for part, other in replacements.items()}
    if missing := new.keys() - set(walk(tree)):
        raise RuleError(f"{expr} no longer has {missing.pop()}; adapt alert_rules/mixin/conditions.py")

    def rewritten(node: Node) -> Node:
        if node in new:
            return new[node]
        return with_operands(node, tuple(map(rewritten, operands(node))))

    return str(rewritten(tree))
