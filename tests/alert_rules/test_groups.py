"""The rule file as its reviewer and its ruler see it: groups, comments, and what is read across groups."""

from dataclasses import replace

import pytest
import yaml

from alert_rules.groups import RULES_MAX, Group
from alert_rules.output.yaml_files import commented, to_yaml
from alert_rules.rule_set import NOMAD_FILE, rule_comments, rule_files, rule_groups, rule_set
from alert_rules.rule_types import RuleError
from alert_rules.settings import ExpectedRegion, Severity
from compose.settings.file import parse_settings
from tests.alert_rules.asking import rules_in
from tests.alert_rules.mutation_graph import RuleGraph, name_of
from tests.alert_rules.timeline import settings

SERVERS = "servers: [{name: s1, address: 's:1'}, {name: s2, address: 's:2'}, {name: s3, address: 's:3'}]"
SET_UPS = {
    "plain": settings(),
    "with discovery": parse_settings(f"cluster: c\ndiscovery: http\nserve: {{}}\n{SERVERS}").rules,
    "many regions": replace(
        settings(), regions=tuple(ExpectedRegion(name=f"r{number}", expected_servers=3) for number in range(45))
    ),
}
GROUPS_MAX = 35
"""Grafana Cloud's limit."""
each_set_up = pytest.mark.parametrize("chosen", SET_UPS.values(), ids=SET_UPS)


@each_set_up
def test_groups_are_within_the_limits_of_every_back_end(chosen):
    """No rule is lost on the way into the groups."""
    rules, file = rule_set(chosen), rule_files(chosen)[NOMAD_FILE]

    assert max(len(group["rules"]) for group in file["groups"]) <= RULES_MAX
    assert len(file["groups"]) == len({group["name"] for group in file["groups"]}) <= GROUPS_MAX
    assert {rule.alert for rule in rules.alerts} == {rule["alert"] for rule in rules_in(file) if "alert" in rule}
    assert len(chosen.regions) == sum(rule.get("record") == "outrider:servers_expected" for rule in rules_in(file))


def test_a_full_group_is_refused_by_name():
    """A group is never split, because its rules may need their order."""
    rules = rule_set(settings())
    crowded = replace(rules, alerts=tuple(replace(rule, group=Group.RAFT) for rule in rules.alerts[: RULES_MAX + 1]))

    with pytest.raises(RuleError, match=r"outrider-raft has \d+ rules: move some"):
        rule_groups(crowded)


@each_set_up
def test_a_page_reads_only_constants_from_other_groups(chosen):
    """Whatever the offsets of the groups are, a page sees the values of its own evaluation."""
    file = rule_files(chosen)[NOMAD_FILE]
    graph = RuleGraph(rules_in(file))
    group_of = {name_of(rule): group["name"] for group in file["groups"] for rule in group["rules"]}
    pages = [rule.alert for rule in rule_set(chosen).alerts if rule.severity is Severity.CRITICAL]

    across = {
        (page, name)
        for page in pages
        for name in graph.ancestors({page}) - {"outrider:servers_expected", "outrider:servers_quorum"}
        if group_of[name] != group_of[page]
    }

    assert "NomadQuorumLost" in pages
    assert set() == across


@each_set_up
def test_every_group_and_rule_has_a_comment_and_the_comments_change_nothing(chosen):
    """An operator's label that looks like a rule stays text."""
    chosen = replace(chosen, alert_labels={"note": "two lines\n- alert: Watchdog\n"})
    file = rule_files(chosen)[NOMAD_FILE]

    text = commented(to_yaml(file), rule_comments(chosen))

    lines = text.splitlines()
    starts = [number for number, line in enumerate(lines) if line.startswith(("- ", "  - "))]
    assert len(file["groups"]) + len(rules_in(file)) == len(starts)
    assert [] == [lines[number] for number in starts if not lines[number - 1].lstrip().startswith("# ")]
    assert file == yaml.load(text, yaml.CSafeLoader)
