"""What the rules receive, on recorded facts: one finding for each cause, and what each alert lacks."""

from dataclasses import replace

import pytest

from alert_rules.queries.dialect import SHIPPED_SELECTORS
from compose.alertmanager_api.relabelling import rules_in
from compose.inspection.check.alerts import verdicts
from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from telemetry.shared.finding import Weight
from tests.compose.check.test_checks import slower
from tests.compose.check.world import healthy, with_prometheus, with_samples, with_target
from tests.facts_in_text import Says

URL = "http://prometheus:9090"
JOBS = "nomad-client, nomad-server"


@pytest.fixture
def facts():
    """A healthy region of a real Nomad whose disk is fast."""
    world = healthy()
    for place in ("s1", "s2", "s3"):
        for name in ("commitTime", "leader_dispatchLog", "replication_heartbeat", "boltdb_storeLogs"):
            world = with_samples(world, place, slower(f"nomad_raft_{name}", 2.0))
    return world


def found(facts):
    """Return check, weight, place and what was seen of every finding."""
    return [(each.check, each.weight, each.place, each.seen) for each in looked_at(CHECKS, facts)[0]]


def selecting(facts, servers, clients):
    """Return *facts* with these selectors, and the rules that they give left out."""
    selectors = {**SHIPPED_SELECTORS, "server": servers, "client": clients}
    return replace(facts, settings=replace(facts.settings, selectors=selectors))


def without_rules(findings):
    """Return *findings* but for those about the rules, which other selectors change."""
    return [each for each in findings if each[0] != "rules"]


def test_selectors_that_match_nothing_are_one_error(facts):
    """It names the setting, its value, the Prometheus and the jobs that it has."""
    lost = selecting(facts, 'job="nomad"', 'job="nomad"')

    assert [
        (
            "selectors",
            Weight.ERROR,
            URL,
            Says("no alert can fire", 'selectors.servers (job="nomad")', 'selectors.clients (job="nomad")', JOBS),
        )
    ] == without_rules(found(lost))


def test_a_selector_of_clients_that_matches_nothing_is_an_error_where_there_are_clients(facts):
    """If the targets have other values for a label, the finding lists them."""
    lost = selecting(facts, 'role="server"', 'role="worker"')

    [(check, weight, _, seen)] = without_rules(found(lost))

    assert ("selectors", Weight.ERROR) == (check, weight)
    assert Says("no alert about clients", JOBS, "role", "`client`, `server`") == seen


def test_clients_without_a_discovery_get_the_advice_to_start_serve(facts):
    """If Prometheus gets no clients from `outrider discovery serve`, that process is not running."""
    targets = tuple(each for each in facts.prometheus[0].targets if each.labels.get("role") == "server")
    lost = replace(with_prometheus(facts, targets=targets), has_http_discovery=True)

    remedies = [each.remedy for each in looked_at(CHECKS, lost)[0] if each.check == "selectors"]

    assert [Says("`outrider serve`", "`http.url`")] == remedies


def test_selectors_that_match_the_same_targets_are_an_error(facts):
    """Once for all agents, and not again for each."""
    same = selecting(facts, 'cluster="demo"', 'region="global"')

    [(check, _, _, seen)] = without_rules(found(same))

    assert "selectors" == check
    assert seen.endswith(": s1, s2, s3 and 2 more")


def test_a_label_that_targets_lack_is_an_error_for_its_job(facts):
    """Without its region a server is never compared with how many there should be."""
    bare = with_prometheus(
        facts,
        targets=tuple(
            replace(each, labels={name: value for name, value in each.labels.items() if name != "region"})
            for each in facts.prometheus[0].targets
        ),
    )

    assert [
        ("labels", f"{URL}, job nomad-server", Says("s1, s2, s3", "no `region` label", 'region="global"')),
        ("labels", f"{URL}, job nomad-client", Says("c1, c2", "no `region` label", 'region="global"')),
    ] == [(check, place, seen) for check, _, place, seen in found(bare)]  # fmt: skip


def test_targets_of_another_cluster_are_named_by_their_label(facts):
    """They are known by their addresses: that they are scraped, and that selectors match them, is not in doubt."""
    targets = facts.prometheus[0].targets
    other = with_prometheus(
        facts, targets=tuple(replace(each, labels={**each.labels, "cluster": "prod"}) for each in targets)
    )

    assert [
        Says("s1, s2, s3", 'cluster="prod"', 'cluster="demo"'),
        Says("c1, c2", 'cluster="prod"', 'cluster="demo"'),
    ] == [seen for *_, seen in found(other)]


def test_a_series_that_arrives_from_fewer_targets_names_the_alerts_that_it_silences(facts):
    """A missing series is only a warning if no alert depends on it alone. A series of rare events may be absent."""
    received = facts.prometheus[0].received
    silencing = with_prometheus(facts, received={**received, "nomad_nomad_heartbeat_active": 0})
    harmless = with_prometheus(facts, received={**received, "nomad_raft_rpc_processHeartbeat_count": 1})
    quiet = with_prometheus(facts, received={**received, "nomad_nomad_heartbeat_invalidate_count": 0})

    [finding] = looked_at(CHECKS, silencing)[0]
    assert (
        "the alert rules receive nomad_nomad_heartbeat_active from 0 of the 3 agents that export it"
    ) == finding.seen
    assert Says("NomadHeartbeatsStretched cannot fire") == finding.why
    assert [("series", Weight.WARNING)] == [each[:2] for each in found(harmless)]
    assert [] == found(quiet)


def test_a_dropped_series_is_reported_before_its_first_event(facts):
    """This also finds a series that appears only with its first event. The clients' scrape jobs need no series of a server."""
    events = {"source_labels": ["__name__"], "regex": "nomad_nomad_plan_node_.*", "action": "drop"}
    dropped = with_prometheus(facts, relabelling=dict.fromkeys(("nomad-server", "nomad-client"), rules_in([events])))

    place = f"{URL}, metric_relabel_configs of job nomad-server"
    assert [
        (
            "series",
            Weight.ERROR,
            place,
            "the alert rules are missing metrics, because your relabelling steps drop nomad_nomad_plan_node_rejected",
        )
    ] == found(dropped)


def test_a_series_with_unknown_target_labels_is_reported_with_them(facts):
    """`honor_labels` can leave such labels."""
    labels = {"cluster": "demo", "region": "global", "instance": "elsewhere"}
    name = "nomad_raft_appliedIndex"
    stray = with_prometheus(
        facts, received={**facts.prometheus[0].received, name: 0}, strays={name: {"__name__": name, **labels}}
    )

    seen = Says("nomad_raft_appliedIndex", 'instance="elsewhere"')
    assert [("series", f"{URL}, job nomad-server", seen)] == [(c, place, seen) for c, _, place, seen in found(stray)]


def test_rules_of_other_settings_and_another_interval_are_errors(facts):
    """An old threshold, and a group that is evaluated once a minute."""
    loaded = facts.prometheus[0].rules
    old = with_prometheus(
        facts, rules=tuple(replace(r, expr="vector(5)") if r.name == "outrider:servers_expected" else r for r in loaded)
    )
    slow = with_prometheus(facts, rules=tuple(replace(rule, interval_seconds=60.0) for rule in loaded))

    assert [Says(f"1 of {len(loaded)}", "outdated", "outrider:servers_expected")] == [e[3] for e in found(old)]
    assert [Says("1m", "outrider.yaml", "5s")] == [each[3] for each in found(slow)]


def test_a_scrape_interval_that_is_shorter_than_the_settings_say_is_a_warning(facts):
    """Once for its job."""
    fast = with_target(with_target(facts, "c1", interval_seconds=1.0), "c2", interval_seconds=1.0)

    assert [("scrape-intervals", Weight.WARNING, Says("1s", "outrider.yaml", "5s"))] == [
        (check, weight, seen) for check, weight, _, seen in found(fast)
    ]


def test_each_alert_works_or_says_why_not(facts):
    """The facts are those of a healthy Nomad without an exporter, before and after its heartbeat series are dropped."""
    lost = with_prometheus(facts, received={**facts.prometheus[0].received, "nomad_nomad_heartbeat_active": 0})

    well, ill = ({each.alert: each.reasons for each in verdicts(world, world.settings)} for world in (facts, lost))

    assert () == well["NomadQuorumLost"] == well["NomadHeartbeatsStretched"]
    assert ("needs `outrider serve`",) == well["NomadDrainStuck"]
    assert ("the rules do not receive nomad_nomad_heartbeat_active",) == ill["NomadHeartbeatsStretched"]
