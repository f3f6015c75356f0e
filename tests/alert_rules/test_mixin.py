"""The mixin on targets without labels, its texts, and its manual. test_plain_worlds.py has the faults of servers."""

import json
import re
from dataclasses import replace

import pytest
import yaml

from alert_rules.choices.settings import SHIPPED, Windows
from alert_rules.mixin.rules import mixin_file
from alert_rules.mixin.texts import DASHBOARDS
from alert_rules.output.mixin_files import PROMETHEUS_FILE, TEST_FILE, mixin_files
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.mutation_graph import RuleGraph, name_of
from tests.tools import ROOT, find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
needs_promtool = pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
GENERATED = ROOT / "compose/generated"
ALERTS = {rule["alert"]: rule for rule in rules_in(mixin_file(SHIPPED)[0]) if "alert" in rule}
OF_SERVER, OF_CLIENT = "nomad_raft_appliedIndex", "nomad_client_allocations_running"
ALWAYS, FAILS, VANISHES = "1x30", "1x9 0x20", "1x9 stale"


def target(name, up, *metrics, job="nomad", labels=""):
    """Return the series of a target, one sample a minute. It exports *metrics* while *up* is 1."""
    place = f'job="{job}",instance="{name}"'
    values = re.sub(r" 0x\d+", " stale", up)
    return {f"up{{{place}}}": up} | {f"{metric}{{{place}{labels}}}": values for metric in metrics}


def servers(up, *names):
    return {selector: values for name in names for selector, values in target(name, up, OF_SERVER).items()}


def results(name, series, *minutes, settings=SHIPPED, every=15):
    """Return the values of a recorded series or a firing alert at each of *minutes*, by instance."""
    rules = rules_in(mixin_file(settings)[0])
    needed = RuleGraph(rules).ancestors({name})
    file = {"groups": [{"name": "all", "rules": [rule for rule in rules if name_of(rule) in needed]}]}
    query = name if ":" in name else 'ALERTS{alertstate="firing"}'
    answers = ask(PROMTOOLS[-1], [file], series, 60, [Question(query, 60 * at) for at in minutes], every)
    return [{sample.labels.get("instance", ""): sample.value for sample in samples} for samples in answers]


@needs_promtool
@pytest.mark.parametrize("selectors", [{}, {"server": 'job="nomad"', "client": 'job="nomad"'}])
def test_the_series_of_a_target_show_its_role(selectors):
    settings = replace(SHIPPED, selectors=selectors)
    series = {
        **target("server", ALWAYS, OF_SERVER),
        **target("client", ALWAYS, OF_CLIENT),
        **target("both", ALWAYS, OF_SERVER, OF_CLIENT),
        **target("dead server", FAILS, OF_SERVER),
        **target("dead client", FAILS, OF_CLIENT),
        **target("dead server", ALWAYS, job="node"),
        **target("database", FAILS),
        **target("reused", VANISHES, OF_SERVER),
        **target("reused", "_x15 1x15", OF_CLIENT),
    }

    [found_servers] = results("outrider:server_up", series, 25, settings=settings)
    [found_clients] = results("outrider:client_target_up", series, 25, settings=settings)

    assert {"server": 1, "both": 1, "dead server": 0} == found_servers
    assert {"client": 1, "both": 1, "dead client": 0, "reused": 1} == found_clients


@needs_promtool
def test_a_label_shows_the_role_of_a_server_that_never_answered():
    series = servers(ALWAYS, "s1") | {'up{job="nomad",instance="s2",role="server"}': "0x5"}

    assert [{"s1": 1, "s2": 0}] == results("outrider:server_up", series, 1)


@needs_promtool
@pytest.mark.parametrize("role", ["server", "client"])
def test_a_label_shows_no_role_in_a_scrape_job_without_nomad(role):
    series = {f'up{{job="k3s",instance="k1",role="{role}"}}': FAILS}

    assert [{}] == results(f"outrider:{role}_target_up", series, 25)


@needs_promtool
def test_dead_servers_with_a_label_still_page_after_three_days():
    place = 'job="nomad",instance="s1",role="server"'
    series = {f"up{{{place}}}": "1x9 0x4400", f"{OF_SERVER}{{{place}}}": VANISHES}

    assert [{"": 1}] == results("NomadQuorumLost", series, 3 * 24 * 60, every=180)


@needs_promtool
def test_a_selector_leaves_out_the_servers_of_other_jobs():
    series = target("ours", ALWAYS, OF_SERVER) | target("theirs", ALWAYS, OF_SERVER, job="staging")
    settings = replace(SHIPPED, selectors={"server": 'job="nomad"'})

    assert [{"ours": 1}] == results("outrider:server_up", series, 1, settings=settings)


@needs_promtool
def test_a_dead_client_is_reported_unless_it_was_drained():
    series = target("dead", FAILS, OF_CLIENT)
    series |= target("drained", FAILS, OF_CLIENT, labels=',node_scheduling_eligibility="ineligible"')

    assert [{"dead": 1}] == results("NomadClientDown", series, 25)


@needs_promtool
def test_a_vanished_server_is_named_but_not_one_that_was_replaced():
    series = servers(ALWAYS, "s1", "s2") | servers(VANISHES, "old") | servers("_x8 1x22", "new")
    series |= servers("1x19 stale", "s2")

    assert [{}, {"s2": 1}] == results("NomadServerDown", series, 19, 25)


@needs_promtool
def test_a_vanished_region_pages_for_a_day():
    series = servers(VANISHES, "s1", "s2", "s3")

    assert [{"": 1}, {"": 1}, {}] == results("NomadQuorumLost", series, 18, 24 * 60 + 9, 25 * 60, every=180)


@needs_promtool
def test_the_warning_that_precedes_the_page_does_not_claim_a_quorum():
    """A new Prometheus cannot page for four minutes, so the warning is the only message until then."""
    series = servers("1 0x9", "s1", "s2", "s3")
    texts = ALERTS["NomadQuorumAtRisk"]["annotations"]

    assert [{"": 1}] == results("NomadQuorumAtRisk", series, 3.5)
    assert [{}, {"": 1}] == results("NomadQuorumLost", series, 3.5, 4.5)
    assert "If most servers are down, the quorum is already lost." in texts["description"]
    assert [] == re.findall("cannot lose another|one more server", texts["summary"] + texts["description"])


@needs_promtool
def test_a_short_memory_forgets_removed_targets_without_a_page():
    settings = replace(SHIPPED, windows=Windows(servers_seconds=30.0))

    assert not any(results("NomadQuorumLost", servers(VANISHES, "s1", "s2", "s3"), *range(20), settings=settings))


@needs_promtool
def test_a_prometheus_without_any_server_says_so():
    assert [{"": 1}] == results("NomadMetricsMissing", target("without metrics", "0x10"), 5)


@needs_promtool
def test_the_committed_test_file_passes():
    for promtool in PROMTOOLS:
        done = promtool.run("test", "rules", str(GENERATED / TEST_FILE))
        assert 0 == done.returncode, done.stdout + done.stderr


def test_no_text_has_a_gap_for_a_missing_label():
    texts = json.dumps([rule["annotations"] for rule in ALERTS.values()])

    assert [] == re.findall(r"\{\{ \$labels\.(?:cluster|region)", texts)
    assert "Nomad has lost its quorum." == re.sub(
        r"\{\{ with .*?end \}\}", "", ALERTS["NomadQuorumLost"]["annotations"]["summary"]
    )


@pytest.mark.parametrize("alert", ALERTS)
def test_an_alert_links_to_a_panel_of_the_mixin(alert):
    annotations = ALERTS[alert]["annotations"]
    uid = annotations["__dashboardUid__"]

    assert uid in {view.uid for view in DASHBOARDS}
    assert f'"id": {annotations["__panelId__"]},' in (GENERATED / f"dashboards/{uid}.json").read_text()


def test_the_manual_shows_what_is_generated():
    page = (ROOT / "docs/start/mixin.md").read_text(encoding="utf-8")
    blocks = [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)]
    [shown] = yaml.safe_load(re.findall(r"```yaml\n(- alert.*?)```", page, re.DOTALL)[0])

    assert yaml.safe_load(mixin_files(SHIPPED)[PROMETHEUS_FILE]) in blocks
    assert shown == {key: " ".join(ALERTS["NomadQuorumLost"][key].split()) for key in shown}
