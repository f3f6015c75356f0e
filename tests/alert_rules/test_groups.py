"""The rule file as its reviewer and its ruler see it: groups, comments, and what is read across groups."""

from collections import Counter
from dataclasses import replace

import pytest
import yaml

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import Choice, ExpectedRegion, Severity
from alert_rules.model.groups import RULES_MAX, Group
from alert_rules.model.rule_types import RuleError
from alert_rules.output.yaml_files import rules_yaml
from alert_rules.queries.dialect import SELECTORS_WITH_BOTH
from alert_rules.queries.parsing import parse
from alert_rules.queries.series import KNOWN
from alert_rules.queries.tree import Aggregation, Selector, walk
from alert_rules.rule_set import NOMAD_FILE, rule_comments, rule_files, rule_groups, rule_set
from compose.settings.file import parse_settings
from tests.alert_rules.asking import rules_in
from tests.alert_rules.mutation_graph import RuleGraph, name_of
from tests.alert_rules.timeline import settings

SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
DISCOVERED = parse_settings(f"cluster: c\ndiscovery: http\nserve: {{}}\n{SERVERS}").rules
SET_UPS = {
    "without serve": settings(),
    "with discovery": DISCOVERED,
    "servers that are clients, and only pages": replace(
        DISCOVERED,
        selectors=SELECTORS_WITH_BOTH,
        choices={spec.alert: Choice(severity=Severity.CRITICAL) for spec in SPECS},
    ),
    "many regions": replace(
        settings(), regions=tuple(ExpectedRegion(name=f"r{number}", expected_servers=3) for number in range(45))
    ),
}
GROUPS_MAX = 35
"""Grafana Cloud's limit."""
MAY_BE_LATE = frozenset(
    f"outrider:{name}"
    for name in (
        *("servers_expected", "servers_quorum"),  # known before the fault
        *("certificate_left_seconds", "certificate_lifetime_seconds"),  # recorded once a minute, a day ahead
    )
)
each_set_up = pytest.mark.parametrize("chosen", SET_UPS.values(), ids=SET_UPS)


@each_set_up
def test_groups_are_within_the_limits_of_every_back_end(chosen):
    """No rule is lost on the way into the groups."""
    rules, file = rule_set(chosen), rule_files(chosen)[NOMAD_FILE]

    assert max(len(group["rules"]) for group in file["groups"]) <= RULES_MAX
    assert len(file["groups"]) == len({group["name"] for group in file["groups"]}) <= GROUPS_MAX
    assert {rule.alert for rule in rules.alerting_rules} == {
        rule["alert"] for rule in rules_in(file) if "alert" in rule
    }
    assert len(chosen.regions) == sum(rule.get("record") == "outrider:servers_expected" for rule in rules_in(file))


def test_a_full_group_is_refused_by_name():
    """A group is never split, because its rules may need their order."""
    rules = rule_set(settings())
    crowded = replace(rules, alerts=tuple(replace(rule, group=Group.RAFT) for rule in rules.alerts[: RULES_MAX + 1]))

    with pytest.raises(RuleError, match=r"outrider-raft has \d+ rules: move some"):
        rule_groups(crowded)


@each_set_up
def test_a_page_reads_its_fault_from_its_own_group(chosen):
    """Whatever the offsets of the groups are, a page sees the values of its own evaluation."""
    file = rule_files(chosen)[NOMAD_FILE]
    graph = RuleGraph(rules_in(file), MAY_BE_LATE)
    group_of = {name_of(rule): group["name"] for group in file["groups"] for rule in group["rules"]}
    pages = [spec.alert for spec in SPECS if spec.severity is Severity.CRITICAL and spec.alert in group_of]

    across = {
        (page, name)
        for page in pages
        for name in graph.ancestors({page}) - MAY_BE_LATE
        if group_of[name] != group_of[page]
    }

    assert "NomadQuorumLost" in pages
    assert set() == across


@each_set_up
def test_every_group_and_rule_has_a_comment_and_the_comments_change_nothing(chosen):
    """An operator's label that looks like a rule stays text."""
    chosen = replace(chosen, alert_labels={"note": "two lines\n- alert: Watchdog\n"})
    file = rule_files(chosen)[NOMAD_FILE]

    text = rules_yaml(file, rule_comments(chosen))

    lines = text.splitlines()
    starts = [number for number, line in enumerate(lines) if line.startswith(("- ", "  - "))]
    assert len(file["groups"]) + len(rules_in(file)) == len(starts)
    assert [] == [lines[number] for number in starts if not lines[number - 1].lstrip().startswith("# ")]
    assert [] == [line for line in lines if line.count("{{") != line.count("}}")]
    assert file == yaml.load(text, yaml.CSafeLoader)


@each_set_up
def test_no_rule_has_an_operand_twice(chosen):
    """A rule may select a series again, but it does not aggregate or combine the same series twice."""

    def is_compound(node):
        below = list(walk(node))
        series = {each.name for each in below if isinstance(each, Selector)}
        return len(series) > 1 or any(isinstance(each, Aggregation) for each in below)

    twice = {
        (name_of(rule), text)
        for rule in rules_in(rule_files(chosen)[NOMAD_FILE])
        for text, count in Counter(str(node) for node in walk(parse(rule["expr"])) if is_compound(node)).items()
        if count > 1
    }

    assert set() == twice


@each_set_up
def test_a_named_part_is_recorded_once_and_above_its_readers(chosen):
    """So an alert has the same result as with the part in place."""
    recorded = []
    for group in rule_files(chosen)[NOMAD_FILE]["groups"]:
        above = set()
        for rule in group["rules"]:
            read = {node.name for node in walk(parse(rule["expr"])) if isinstance(node, Selector)}
            above.add(name_of(rule))
            assert {name for name in read if KNOWN.find(name) is None} <= above, name_of(rule)
            recorded.append(name_of(rule))

    assert {"outrider:servers_expected"} >= {name for name, count in Counter(recorded).items() if count > 1}
    parts = {part.series for rule in rule_set(chosen).alerts for part in rule.parts}
    assert [] == [name for name in parts if KNOWN.find(name)]
