"""The conditions in which the mixin's alerts differ from the suite's, because no settings list its agents."""

from dataclasses import replace

from alert_rules.alerts import agents, quorum
from alert_rules.model.rule_types import AlertRule, RuleError
from alert_rules.queries.parsing import parse
from alert_rules.queries.tree import Node, operands, walk, with_operands


def with_own_condition(rule: AlertRule, memory: str) -> AlertRule:
    """Return *rule* with the mixin's condition. *memory* is how long the rules remember an agent."""
    if rule.alert == quorum.AT_RISK.alert:
        return _at_risk(rule, memory)
    if rule.alert == agents.MISSING.alert:
        return _metrics_missing(rule)
    return rule


def _at_risk(rule: AlertRule, memory: str) -> AlertRule:
    has_several = f"max_over_time(outrider:servers_steady[{memory}]) > 1"
    return replace(
        rule,
        expr=_replaced(rule, {"outrider:servers_expected > 2": has_several}),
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


def _replaced(rule: AlertRule, replacements: dict[str, str]) -> str:
    """Return the expression of *rule* with other parts. Raises RuleError if it lacks one of the parts."""
    tree = parse(rule.expr)
    new = {parse(part): parse(other) for part, other in replacements.items()}
    if missing := new.keys() - set(walk(tree)):
        raise RuleError(f"{rule.alert} no longer has {missing.pop()}; adapt alert_rules/mixin/conditions.py")

    def rewritten(node: Node) -> Node:
        if node in new:
            return new[node]
        return with_operands(node, tuple(map(rewritten, operands(node))))

    return str(rewritten(tree))
