"""The mixin on targets without labels, its texts, and its manual. test_plain_worlds.py has the faults of servers."""

import json
import re
from dataclasses import replace

import pytest
import yaml

from alert_rules.choices.settings import SHIPPED, Windows
from alert_rules.mixin.rules import inhibit_rules, mixin_file
from alert_rules.mixin.texts import DASHBOARDS
from alert_rules.output.mixin_files import PROMETHEUS_FILE, RULES_FILE, TEST_FILE, mixin_files
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.mutation_graph import RuleGraph, name_of
from tests.tools import ROOT, find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
needs_promtool = pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)
GENERATED = ROOT / "compose/generated"
ALERTS = {rule["alert"]: rule for rule in rules_in(mixin_file(SHIPPED)[0]) if "alert" in rule}
OF_SERVER, OF_CLIENT = "nomad_raft_appliedIndex", "nomad_client_allocations_running"
ALWAYS, FAILS, VANISHES = "1x30", "1x9 0x20", "1x9 stale"
DRAINED = ',node_scheduling_eligibility="ineligible"'


def target(name, up, *metrics, job="nomad", labels=""):
    """Return the series of a target, one sample a minute. It exports *metrics* while *up* is 1."""
    place = f'job="{job}",instance="{name}"'
    values = re.sub(r" 0x\d+( stale)?", " stale", up)
    return {f"up{{{place}}}": up} | {f"{metric}{{{place}{labels}}}": values for metric in metrics}


def servers(up, *names):
    return {selector: values for name in names for selector, values in target(name, up, OF_SERVER).items()}


def cluster(job, *ups, index=7):
    """Return the series of a server for each of *ups*. The first is the leader for as long as it is up."""
    series = {}
    for number, up in enumerate(ups, start=1):
        series |= target(f"s{number}", up, OF_SERVER, job=job)
    leader = f'{{job="{job}",instance="s1"}}'
    while_leading = series[OF_SERVER + leader]
    series[f"nomad_raft_leader_lastContact_count{leader}"] = while_leading.replace("1x", "0+250x")
    for number in range(2, len(ups) + 1):
        answers = series[f'{OF_SERVER}{{job="{job}",instance="s{number}"}}']
        if ups[0] == ALWAYS:
            peer = f'{{job="{job}",instance="s1",peer_id="s{number}"}}'
            series[f"nomad_raft_replication_heartbeat_count{peer}"] = answers.replace("1x", "0+250x")
    series[f"nomad_raft_lastIndex{leader}"] = while_leading
    series[f"nomad_nomad_heartbeat_active{leader}"] = while_leading.replace("1x", "2x")
    indexes = [selector for selector in series if "Index{" in selector]
    return series | {selector: series[selector].replace("1x", f"{index}x") for selector in indexes}


def clients(job, *ups, labels=""):
    """Return the series of a client for each of *ups*."""
    series = {}
    for number, up in enumerate(ups, start=1):
        series |= target(f"{job}-c{number}", up, OF_CLIENT, job=job, labels=labels)
    return series


TWO_LEADERS = cluster("prod", ALWAYS, ALWAYS) | {
    'nomad_raft_leader_lastContact_count{job="prod",instance="s2"}': "0+250x30"
}


def firing(series, *minutes):
    """Return the name and the scrape job of each alert that fires at each of *minutes*."""
    questions = [Question('ALERTS{alertstate="firing"}', 60 * at) for at in minutes]
    answers = ask(PROMTOOLS[-1], [mixin_file(SHIPPED)[0]], series, 60, questions, 15)
    return [{(each.labels["alertname"], each.labels.get("scrape_job", "")) for each in samples} for samples in answers]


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
def test_two_healthy_clusters_without_labels_raise_nothing():
    series = cluster("prod", ALWAYS, ALWAYS, ALWAYS, index=90_000) | cluster("staging", ALWAYS, ALWAYS, ALWAYS)
    series |= clients("prod", ALWAYS, ALWAYS) | clients("staging", ALWAYS, ALWAYS)

    assert [set()] == firing(series, 25)


@needs_promtool
def test_what_the_last_release_has_recorded_neither_raises_nor_hides_an_alert():
    """Its series lack `scrape_job`. After a restart, Prometheus shows them for five more minutes."""
    series = cluster("nomad", ALWAYS, ALWAYS, ALWAYS) | clients("nomad", FAILS, ALWAYS)
    series['outrider:client_stopped{job="nomad",instance="nomad-c1",datacenter="old"}'] = "1"
    for name in ("s1", "s2", "s3"):
        series[f'outrider:server_target_up{{job="nomad",instance="{name}"}}'] = "1"
        series[f'outrider:server_listed_seconds{{instance="{name}"}}'] = "_x7 1"

    assert [set(), {("NomadClientDown", "nomad")}] == firing(series, 9, 25)


@needs_promtool
@pytest.mark.parametrize("up", [FAILS, VANISHES])
def test_a_lost_quorum_pages_beside_a_healthy_cluster_with_the_same_server_names(up):
    series = cluster("prod", up, up, ALWAYS) | cluster("staging", ALWAYS, ALWAYS, ALWAYS)

    [alerts] = firing(series, 15)

    assert ("NomadQuorumLost", "prod") in alerts
    assert {"prod"} == {scrape_job for _, scrape_job in alerts}


@needs_promtool
def test_a_cluster_with_a_label_may_have_a_scrape_job_for_each_server():
    series = cluster("nomad", ALWAYS, ALWAYS, FAILS)
    split = {
        re.sub(r'job="nomad",instance="(\w+)"', r'cluster="prod",job="\1",instance="\1"', selector): values
        for selector, values in series.items()
    }

    assert [{("NomadQuorumAtRisk", ""), ("NomadServerDown", "")}] == firing(split, 20)


@needs_promtool
def test_clients_in_their_own_scrape_jobs_belong_to_the_only_cluster():
    series = cluster("servers", ALWAYS, ALWAYS, ALWAYS) | clients("east", FAILS) | clients("west", FAILS)

    assert [{("NomadManyClientsDown", "servers"), ("NomadClientDown", "servers")}] == firing(series, 15)


@needs_promtool
def test_beside_several_clusters_each_scrape_job_of_clients_counts_alone():
    series = cluster("prod", ALWAYS, ALWAYS, ALWAYS) | cluster("staging", ALWAYS, ALWAYS, ALWAYS)
    series |= clients("large", *[ALWAYS] * 20) | clients("small", FAILS, FAILS)

    assert [{("NomadManyClientsDown", "small"), ("NomadClientDown", "small")}] == firing(series, 15)


@needs_promtool
def test_the_leader_of_a_cluster_without_labels_has_one_uptime():
    dashboard = json.loads((GENERATED / "mixin/dashboards-by-hand/outrider-cluster.json").read_text())
    [panel] = [panel for panel in dashboard["panels"] if panel["title"] == "Leader uptime"]
    query = re.sub(r"\$(cluster|region)", "", panel["targets"][0]["expr"])
    series = cluster("nomad", ALWAYS, ALWAYS, ALWAYS) | {
        'nomad_raft_state_leader{job="nomad",instance="s1"}': "_x4 1x1"
    }

    [uptimes] = ask(PROMTOOLS[-1], [mixin_file(SHIPPED)[0]], series, 60, [Question(query, 600)], 15)

    assert 1 == len(uptimes)


def test_a_page_inhibits_only_the_alerts_of_its_own_scrape_job():
    of_pages = [
        rule
        for rule in inhibit_rules(SHIPPED)
        for name, alert in ALERTS.items()
        if alert["labels"]["severity"] == "critical" and rule["source_matchers"] == [f'alertname="{name}"']
    ]

    assert {("cluster", "region", "scrape_job")} == {tuple(rule["equal"]) for rule in of_pages}


@needs_promtool
def test_a_dead_client_is_reported_unless_it_was_drained():
    series = target("dead", FAILS, OF_CLIENT)
    series |= target("drained", FAILS, OF_CLIENT, labels=DRAINED)

    assert [{"dead": 1}] == results("NomadClientDown", series, 25)


@needs_promtool
def test_a_client_that_leaves_discovery_is_reported_until_it_returns_unless_it_was_drained():
    series = target("gone", VANISHES, OF_CLIENT)
    series |= target("dead and dropped", "1x9 0x4 stale", OF_CLIENT)
    series |= target("back", "1x9 stale _x9 1x10", OF_CLIENT)
    series |= target("drained", VANISHES, OF_CLIENT, labels=DRAINED)

    still_gone = {"gone": 1, "dead and dropped": 1}
    assert [{}, still_gone | {"back": 1}, still_gone] == results("NomadClientDown", series, 12, 18, 25)


@needs_promtool
def test_the_warning_about_a_dead_client_has_no_gap_when_discovery_drops_it():
    series = cluster("nomad", ALWAYS, ALWAYS, ALWAYS) | clients("nomad", "1x9 0x6 stale", ALWAYS, ALWAYS)

    assert [{("NomadClientDown", "nomad")}] * 16 == firing(series, *(15 + quarter / 4 for quarter in range(16)))


@needs_promtool
@pytest.mark.parametrize("up", [VANISHES, "1x9 0x4 stale"])
def test_many_clients_that_leave_discovery_page(up):
    series = cluster("prod", ALWAYS, ALWAYS, ALWAYS) | cluster("staging", ALWAYS, ALWAYS, ALWAYS)
    series |= clients("workers", up, up)

    assert [{("NomadManyClientsDown", "workers"), ("NomadClientDown", "workers")}] * 2 == firing(series, 14, 29)


@needs_promtool
def test_clients_that_were_replaced_without_a_drain_only_warn():
    series = cluster("nomad", ALWAYS, ALWAYS, ALWAYS) | clients("nomad", VANISHES, VANISHES, "_x11 1x19", "_x11 1x19")

    assert [{("NomadClientDown", "nomad")}] == firing(series, 20)


@needs_promtool
def test_a_short_memory_forgets_removed_clients():
    settings = replace(SHIPPED, windows=Windows(servers_seconds=30.0))
    series = clients("nomad", VANISHES, VANISHES)

    assert not any(results("NomadClientDown", series, *range(20), settings=settings))
    assert not any(results("NomadManyClientsDown", series, *range(20), settings=settings))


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
def test_the_quorum_stays_at_risk_after_the_missing_server_is_forgotten():
    three_days = 3 * 24 * 60
    series = cluster("nomad", ALWAYS, ALWAYS, VANISHES)
    series = {selector: values.replace("x30", f"x{three_days}") for selector, values in series.items()}

    assert [{"": 1}] * 3 == results("NomadQuorumAtRisk", series, 20, 25 * 60, three_days, every=180)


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
@pytest.mark.parametrize(
    ("alert", "series", "beginning"),
    [
        ("NomadQuorumLost", cluster("prod", FAILS, VANISHES, ALWAYS), "Missing servers: s1, s2. Start the servers"),
        ("NomadQuorumAtRisk", cluster("prod", ALWAYS, ALWAYS, FAILS), "Missing servers: s3. Bring the missing"),
        ("NomadNoLeader", servers(ALWAYS, "s1", "s2", "s3"), "Check the servers' disks"),
        ("NomadTwoLeaders", TWO_LEADERS, "Leaders: s1, s2. Run `nomad operator raft list-peers -stale` on each"),
    ],
)
def test_an_alert_about_the_quorum_names_the_servers_of_its_cluster(tmp_path, alert, series, beginning):
    other = {selector.replace("{", '{cluster="other",'): values for selector, values in servers(VANISHES, "x").items()}
    (tmp_path / "rules.yml").write_text(mixin_files(SHIPPED)[RULES_FILE])
    # promtool prints the alerts only if they are not the expected ones.
    test = {
        "interval": "1m",
        "input_series": [{"series": selector, "values": values} for selector, values in (series | other).items()],
        "alert_rule_test": [{"alertname": alert, "eval_time": "15m", "exp_alerts": []}],
    }
    (tmp_path / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [test]}))

    for promtool in PROMTOOLS:
        done = promtool.run("test", "rules", str(tmp_path / "test.yml"))
        assert f'description="{beginning}' in done.stdout + done.stderr


def test_no_description_has_a_placeholder_for_the_address():
    texts = json.dumps([rule["annotations"] for rule in ALERTS.values()])

    assert [] == re.findall("SERVER_URL|REGION", texts)


@needs_promtool
def test_the_committed_test_file_passes():
    for promtool in PROMTOOLS:
        done = promtool.run("test", "rules", str(GENERATED / TEST_FILE))
        assert 0 == done.returncode, done.stdout + done.stderr


def test_the_committed_test_file_has_both_scenarios_for_each_page():
    names = [test["name"] for test in yaml.safe_load((GENERATED / TEST_FILE).read_text())["tests"]]
    pages = [name for name, rule in ALERTS.items() if rule["labels"]["severity"] == "critical"]
    wanted = [f"{page} {outcome}" for page in pages for outcome in ("fires", "does not fire")]

    assert [] == [start for start in wanted if not any(name.startswith(start) for name in names)]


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
