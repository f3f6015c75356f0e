"""The version of Nomad that each alert needs, held against the series that its expression selects."""

import promql_parser as pp
import pytest

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import SHIPPED
from alert_rules.queries.series import KNOWN
from alert_rules.rule_set import rule_set
from telemetry.catalogue import Role
from telemetry.shared.nomad_version import is_older

RULES = rule_set(SHIPPED)
RECORDED = {rule.record.name: pp.parse(rule.expr) for rule in RULES.recording}
VERSIONS = ("1.3", "1.4.2", "1.4.3", "1.7.7", "1.8", "1.11.2", "1.11.3", "2.0.5")


def can_yield(tree, has):
    """Say whether an expression can have a result where only the series exist that *has* accepts."""
    match tree:
        case pp.NumberLiteral() | pp.StringLiteral():
            return True
        case pp.VectorSelector():
            return can_yield(RECORDED[tree.name], has) if tree.name in RECORDED else has(tree.name)
        case pp.MatrixSelector():
            return can_yield(tree.vector_selector, has)
        case pp.Call():
            return tree.func.name.startswith("absent") or all(can_yield(each, has) for each in tree.args)
        case pp.BinaryExpr():
            sides = [can_yield(side, has) for side in (tree.lhs, tree.rhs)]
            if str(tree.op) == "unless":
                return sides[0]
            # A zero that stands for what nobody exports makes no alert fire.
            is_zero = str(tree.op) == "*" and isinstance(tree.lhs, pp.NumberLiteral) and tree.lhs.val == 0
            return any(sides) if str(tree.op) == "or" else all(sides) and not is_zero
        case _:
            return can_yield(tree.expr, has)


@pytest.mark.parametrize("has_exporter", [False, True], ids=["alone", "with an exporter"])
@pytest.mark.parametrize("spec", SPECS, ids=lambda spec: spec.alert)
def test_an_alert_states_what_it_needs(spec, has_exporter):
    """On each version an alert can fire exactly if its series are exported, by Nomad or by the exporter beside it."""
    tree = pp.parse(RULES.alert(spec.alert).expr)

    def exported(name, version):
        metric = KNOWN.find(name).metric
        if name.startswith("outrider_"):
            return has_exporter and Role.EXPORTER in metric.exporter
        return not is_older(version, metric.oldest_nomad)

    found = {version: can_yield(tree, lambda name, version=version: exported(name, version)) for version in VERSIONS}

    assert found == {version: spec.can_fire(version, has_exporter=has_exporter) for version in VERSIONS}
