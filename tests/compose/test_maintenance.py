"""The alerts that a maintenance silence covers, and the notes about the others."""

import json
import re
from dataclasses import replace

import pytest
from click.testing import CliRunner

from alert_rules.alerts import monitoring
from alert_rules.rule_set import rule_set
from compose.alertmanager_api.api import Matcher
from compose.alertmanager_api.job_patterns import job_regex, matches_job
from compose.alertmanager_api.maintenance import (
    MaintenanceError,
    Where,
    plan_agent,
    plan_job,
    plan_region,
    plan_unlisted,
)
from compose.cli import outrider
from compose.settings.file import parse_settings
from tests.compose.check.fakes import Answer, serving

THREE = """\
cluster: demo
alertmanager: 127.0.0.1:1
servers:
  - {name: server-1, address: "127.0.0.1:4646"}
  - {name: server-2, address: "127.0.0.1:4656"}
  - {name: server-3, address: "127.0.0.1:4666"}
clients:
  - {name: client-1, address: "127.0.0.1:4676"}
"""
TWO_REGIONS = """\
cluster: demo
regions:
  - name: eu
    servers: [{name: a, address: "a:1"}, {name: only-eu, address: "a:2"}, {name: c, address: "a:3"}]
  - name: us
    servers: [{name: a, address: "b:1"}]
"""


def covered(plan, labels):
    """Return the subjects of the silences in *plan* that match an alert with *labels*, by Alertmanager's rules."""
    found = []
    for subject, matchers in plan.silences:
        is_match = True
        for each in matchers:
            value = labels.get(each.name, "")
            is_equal = re.fullmatch(each.value, value) is not None if each.is_regex else value == each.value
            is_match = is_match and is_equal == each.is_equal
        if is_match:
            found.append(subject)
    return found


def labels_of(alert, severity, **more):
    return {"alertname": alert, "severity": severity, "cluster": "demo", "region": "global", **more}


def test_a_server_is_silenced_and_nothing_else():
    """Its own alerts are covered; those of another server, of another cluster and of the region are not."""
    plan = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=False)

    assert ["server-2"] == covered(plan, labels_of("NomadServerDown", "warning", instance="server-2"))
    assert [] == covered(plan, labels_of("NomadServerDown", "warning", instance="server-3"))
    assert [] == covered(plan, labels_of("NomadServerDown", "warning", instance="server-2") | {"cluster": "x"})
    assert [] == covered(plan, labels_of("NomadQuorumAtRisk", "warning"))


def test_a_server_is_silenced_by_its_address_too():
    """
    An operator's own Prometheus may call its targets by their addresses, each character of which stands for itself.
    """
    plan = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=False)

    assert ["server-2"] == covered(plan, labels_of("NomadServerDown", "warning", instance="127.0.0.1:4656"))
    assert [] == covered(plan, labels_of("NomadServerDown", "warning", instance="127.0.0.1:4666"))
    assert [] == covered(plan, labels_of("NomadServerDown", "warning", instance="127x0.0.1:4656"))


def test_the_silence_of_one_of_three_servers_leaves_the_risk_warning():
    """Two of three are just the quorum: the warning is announced, with the way to silence it too."""
    plan = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=False)

    said = " ".join(plan.notes)
    assert "NomadQuorumAtRisk still arrives while server-2 is down: one more loss would stop all writes" in said
    assert "--with-risk" in said
    assert "Never silenced: NomadQuorumLost, NomadNoLeader." in said


def test_the_risk_can_be_silenced_too():
    """With --with-risk the warning of that region is covered, and that alone."""
    plan = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=True)

    assert ["the risk to the quorum of global"] == covered(plan, labels_of("NomadQuorumAtRisk", "warning"))
    assert [] == covered(plan, labels_of("NomadQuorumAtRisk", "warning") | {"region": "other"})
    assert [] == covered(plan, labels_of("NomadClusterShrunk", "warning"))


@pytest.mark.parametrize(
    ("caused_by", "is_covered"),
    [("server-2", True), ("", True), ("server-3", False), ("server-2,server-3", False), ("server-22", False)],
)
def test_the_silenced_risk_is_only_that_of_the_silenced_server(caused_by, is_covered):
    plan = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=True)

    assert is_covered == bool(covered(plan, labels_of("NomadQuorumAtRisk", "warning", caused_by=caused_by)))


@pytest.mark.parametrize(
    ("more", "said"), [("serve: {}", "unless it names another server than server-2"), ("", "whichever server is down")]
)
def test_the_notes_say_whose_risk_is_silenced(more, said):
    notes = plan_agent(parse_settings(THREE + more), "server-2", Where(), with_risk=True).notes

    assert said in " ".join(notes)


NO_LABELS = 'labels: {cluster: "", region: ""}\n'


@pytest.mark.parametrize("text", [THREE, THREE + NO_LABELS])
@pytest.mark.parametrize("plan_of", [
    lambda settings: plan_region(settings, "global"),
    lambda settings: plan_agent(settings, "server-2", Where(), with_risk=True),
    lambda settings: plan_agent(settings, "client-1", Where(), with_risk=False),
    lambda settings: plan_unlisted(settings, "server-2", Where()),
])  # fmt: skip
def test_alerts_of_others_are_never_silenced(text, plan_of):
    """
    Another team's alert at the same Alertmanager comes, though it has every label that ours have, and so does a Watchdog.
    """
    plan = plan_of(parse_settings(text))

    for alert in ("HostOutOfMemory", "NomadJobFailing", "Watchdog", ""):
        for severity in ("warning", "none", ""):
            assert [] == covered(plan, labels_of(alert, severity, instance="server-2"))
            assert [] == covered(plan, {"alertname": alert, "severity": severity, "instance": "server-2"})


def test_a_silence_that_reaches_other_clusters_says_so():
    """Without the label of the cluster nothing tells our alerts about one from those about another."""
    settings = parse_settings(THREE + NO_LABELS)

    for plan in (plan_region(settings, "global"), plan_agent(settings, "server-2", Where(), with_risk=False)):
        assert "have no cluster label, so the same alerts of other clusters" in plan.notes[0]


@pytest.mark.parametrize("with_risk", [True, False])
@pytest.mark.parametrize("subject", ["server-2", "client-1", "region"])
def test_the_loss_of_quorum_or_leader_is_never_silenced(subject, with_risk):
    """No silence covers these two pages, at any severity."""
    settings = parse_settings(THREE)
    if subject == "region":
        plan = plan_region(settings, "global")
    else:
        plan = plan_agent(settings, subject, Where(), with_risk=with_risk and subject == "server-2")

    for alert in ("NomadQuorumLost", "NomadNoLeader"):
        for severity in ("critical", "warning"):
            assert [] == covered(plan, labels_of(alert, severity))


def test_the_silence_of_a_region_leaves_out_its_pages():
    """
    Every warning of the region is covered, no page, no other region, and nothing about Prometheus and Alertmanager.
    """
    settings = parse_settings(THREE)
    plan = plan_region(settings, "global")

    for rule in rule_set(settings.rules).alerts:
        labels = labels_of(rule.alert, rule.severity.value)
        is_about_a_region = rule.alert not in {"Watchdog", *(spec.alert for spec in monitoring.ALERTS)}
        expected = ["region global"] if is_about_a_region and rule.severity.value in {"warning", "info"} else []
        assert expected == covered(plan, labels), rule.alert
        assert [] == covered(plan, labels | {"region": "other"})
    assert [] == covered(plan, labels_of("AnyOtherPage", "critical"))
    assert ("Critical alerts still arrive.",) == plan.notes


@pytest.mark.parametrize(
    ("expected", "with_risk", "said"),
    [
        (5, False, ""),
        (4, False, "one more loss would stop all writes"),
        (
            2,
            False,
            "Without server-2, region global has no quorum (it needs 2, and has 1 left): Nomad cannot schedule work",
        ),
        (1, False, "Without server-2, region global has no quorum (it needs 1, and has 0 left)"),
    ],
)
def test_the_note_on_a_silenced_server_depends_on_the_expected_size(expected, with_risk, said):
    """Five have one to spare, four and three do not, two and one lose the quorum."""
    settings = parse_settings(THREE + f"expected_servers: {expected}\n")

    notes = plan_agent(settings, "server-2", Where(), with_risk=with_risk).notes

    assert said in notes[0] if said else 1 == len(notes)


@pytest.mark.parametrize(
    ("text", "name", "region", "with_risk", "error"),
    [
        (THREE, "server-4", None, False, "there is no server or client 'server-4'; did you mean server-3? the known ones are server-1, server-2, server-3, client-1"),
        (THREE, "x", None, False, "there is no server or client 'x'; the known ones are server-1"),
        (THREE, "server-2", "eu", False, "there is no region 'eu'; the known ones are global"),
        (THREE, "client-1", None, True, "client-1 is a client, so it does not affect the quorum: leave --with-risk out"),
        (THREE + "expected_servers: 5\n", "server-2", None, True, "the quorum is not at risk: leave --with-risk out, because it would hide"),
        (THREE + "expected_servers: 2\n", "server-2", None, True, "NomadQuorumLost is never silenced: leave --with-risk out"),
        (TWO_REGIONS, "a", None, False, "'a' is in the regions eu, us; say which with --region"),
        (TWO_REGIONS, "only-eu", "us", False, "there is no server or client 'only-eu'; the known ones are a"),
    ],
)  # fmt: skip
def test_an_invalid_silence_is_refused(text, name, region, with_risk, error):
    """One sentence with the name and what is known."""
    with pytest.raises(MaintenanceError) as said:
        plan_agent(parse_settings(text), name, Where(region=region), with_risk=with_risk)

    assert error in str(said.value)


def test_a_name_in_two_regions_is_silenced_in_the_one_that_is_named():
    """The region is one of the matchers."""
    plan = plan_agent(parse_settings(TWO_REGIONS), "a", Where(region="us"), with_risk=False)

    alert = {"alertname": "NomadServerDown", "cluster": "demo", "instance": "a"}
    assert ["a"] == covered(plan, alert | {"region": "us"})
    assert [] == covered(plan, alert | {"region": "eu"})


def test_a_name_in_two_clusters_is_silenced_in_the_one_that_is_named():
    """Without the cluster it is refused, for a region as well; with it the silence is of that cluster."""
    server = 'servers: [{name: a, address: "a:4646"}]'
    settings = parse_settings(f"clusters:\n  - {{name: eu, {server}}}\n  - {{name: us, {server}}}\n")

    plan = plan_agent(settings, "a", Where(cluster="us"), with_risk=False)

    assert ["instance=a|a:4646", "cluster=us", "region=global"] == [
        f"{matcher.name}={matcher.value}" for matcher in plan.silences[0][1][:3]
    ]
    assert "cluster=us" in [
        f"{matcher.name}={matcher.value}" for matcher in plan_region(settings, "global", "us").silences[0][1]
    ]
    with pytest.raises(MaintenanceError, match="'a' is in the clusters eu, us; say which with --cluster"):
        plan_agent(settings, "a", Where(), with_risk=False)
    with pytest.raises(MaintenanceError, match="region 'global' is in the clusters eu, us; say which with --cluster"):
        plan_region(settings, "global")
    with pytest.raises(MaintenanceError, match="there is no cluster 'ap'; the known ones are eu, us"):
        plan_region(settings, "global", "ap")


def test_a_silence_matches_renamed_labels():
    """A silence speaks of the labels that alerts have, and of none that they lack."""
    settings = parse_settings(THREE)
    settings = replace(
        settings,
        rules=replace(settings.rules, label_names={"cluster": "nomad_cluster", "region": "", "instance": "node"}),
    )

    [(_, [*matchers, _ours])] = plan_agent(settings, "server-2", Where(), with_risk=False).silences

    assert [r'node=~"server-2|127\.0\.0\.1:4656"', 'nomad_cluster="demo"'] == [str(each) for each in matchers]


def test_a_region_that_alerts_do_not_name_cannot_be_silenced_alone():
    """Without the label, a silence of one region would be one of all."""
    settings = parse_settings(TWO_REGIONS)
    settings = replace(settings, rules=replace(settings.rules, label_names={"region": ""}))

    with pytest.raises(MaintenanceError, match="have no region label, so one region cannot be silenced"):
        plan_region(settings, "eu")


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["server-2", "--for", "25h"], "--for 25h is longer than 1d. A long silence is easily forgotten"),
        (["server-2", "--for", "soon"], '--for \'soon\' is not valid; write a duration such as "30m" or "2h"'),
        (["server-2", "--for", "0s"], "--for '0s' is too short; a silence must last longer than 0s"),
        (["--for", "1h"], "give the name of a server or client, or use --region"),
        (["--region", "global", "--with-risk", "--for", "1h"], "--with-risk applies only to a single server"),
        (["server-9", "--for", "1h"], "there is no server or client 'server-9'; did you mean"),
        (["server-2", "--for", "1h"], "no Alertmanager answered (http://127.0.0.1:1: Connection refused)"),
        (["server-2", "--for", "25h", "--yes"], "no Alertmanager answered"),
        (["add", "server-2", "--for", "1h"], "no Alertmanager answered"),
        (["list"], "no Alertmanager answered (http://127.0.0.1:1: Connection refused)"),
        (["end", "x"], "no Alertmanager answered"),
        (["list", "--alertmanager", "http://127.0.0.1:2"], "no Alertmanager answered (http://127.0.0.1:2:"),
        (["list", "--alertmanager", "127.0.0.1:2"], "no Alertmanager answered (http://127.0.0.1:2:"),
    ],
)
def test_the_command_ends_with_one_sentence(arguments, error, tmp_path):
    """Mistakes are named before anything is asked of Alertmanager, and so is an Alertmanager that is not there."""
    file = tmp_path / "outrider.yaml"
    file.write_text(THREE)

    result = CliRunner().invoke(outrider, ["silence", *arguments, "-f", str(file)])

    assert 1 == result.exit_code
    assert f"Error: {error}" in result.output


def silence(tmp_path, *arguments, targets):
    """
    Return what `outrider silence` does beside a Prometheus with *targets*, by query, the queries and the silences.
    """
    asked, added = [], []

    def query(form):
        [expr] = form["query"]
        asked.append(expr)
        vector = [{"metric": {"instance": name}, "value": [7, "1"]} for name in targets.get(expr, ())]
        return Answer(json.dumps({"status": "success", "data": {"resultType": "vector", "result": vector}}))

    def add(form):
        added.append(form)
        return Answer(json.dumps({"silenceID": "x"}))

    with serving({"/api/v1/query": query, "/api/v2/silences": add}) as url:
        file = tmp_path / "outrider.yaml"
        address = url.removeprefix("http://")
        file.write_text(THREE.replace("127.0.0.1:1", address) + f"prometheus: {address}\n")
        result = CliRunner().invoke(outrider, ["silence", *arguments, "--for", "1h", "-f", str(file)])
    return result, asked, added


SERVER_2 = r'up{instance=~"server-2|127\\.0\\.0\\.1:4656",cluster="demo",region="global"}'


def test_a_silence_says_that_prometheus_has_such_a_target(tmp_path):
    """It is asked by the labels of the silence."""
    result, asked, added = silence(tmp_path, "server-2", targets={SERVER_2: ["127.0.0.1:4656"]})

    assert 0 == result.exit_code, result.output
    assert re.match(r"Silenced server server-2 until [-\d: ]+ UTC\.\n", result.output)
    assert "The silence matches 1 target of Prometheus." in result.output
    assert [SERVER_2] == asked
    assert 1 == len(added)


def test_a_silence_that_matches_no_target_warns(tmp_path):
    """The alerts still come: the targets have other labels than the settings say."""
    result, _, _ = silence(tmp_path, "server-2", targets={})

    assert result.output.startswith("WARNING: Prometheus at 127.0.0.1:")
    assert "has no target that matches this silence" in result.output
    assert f"so you will still be notified. The query {SERVER_2} returns nothing." in result.output


def test_a_target_that_is_not_listed_is_silenced_by_its_instance(tmp_path):
    """Discovery found it: Prometheus has it, the settings do not. What its loss means is not known."""
    found = {'up{instance="worker-9",cluster="demo",region="global"}': ["worker-9"]}

    result, _, added = silence(tmp_path, "worker-9", targets=found)
    refused, _, not_added = silence(tmp_path, "worker-9", "--with-risk", targets=found)

    assert 0 == result.exit_code, result.output
    assert "worker-9 is not in the settings. If it is a server, NomadQuorumAtRisk may still arrive" in result.output
    assert 1 == len(added)
    assert "worker-9 is not in the settings, so --with-risk cannot determine its region" in refused.output
    assert [] == not_added


def test_an_unknown_name_is_refused(tmp_path):
    """Neither the settings nor Prometheus have it."""
    result, _, added = silence(tmp_path, "worker-9", targets={})

    assert 1 == result.exit_code
    assert "Error: there is no server or client 'worker-9'; the known ones are server-1" in result.output
    assert [] == added


def test_a_job_is_silenced_with_the_outages_that_it_causes():
    plan = plan_job(parse_settings(THREE), "shop", "db.1", Where())

    def page(job, culprit):
        about = f"Job {culprit} is down, and 2 jobs that depend on it"
        return labels_of("NomadJobDown", "critical", namespace="shop", exported_job=job, caused_by=culprit, about=about)

    assert ["job shop/db.1"] == covered(plan, page("db.1", ""))
    assert ["the outages that shop/db.1 causes"] == covered(plan, page("web", "shop/db.1"))
    assert [] == covered(plan, page("web", "shop/db-1")) == covered(plan, labels_of("NomadQuorumLost", "critical"))


def test_a_pattern_silences_its_jobs_and_its_family_in_one_namespace():
    plan = plan_job(parse_settings(THREE), "ci", "pr.*", Where())

    def page(job, culprit="", namespace="ci"):
        about = f"Job {culprit} is down, and 2 jobs that depend on it"
        labels = {"namespace": namespace, "exported_job": job, "caused_by": culprit, "about": about}
        return covered(plan, labels_of("NomadJobDown", "critical", **labels))

    assert ["jobs ci/pr.*"] == page("pr.4711") == page("pr.*") == page("pr.* (sysbatch)")
    assert ["the outages that ci/pr.* causes"] == page("web", "ci/pr.1")
    assert [] == page("proxy") == page("pr.1", namespace="prod") == page("web", "prod/pr.1")


@pytest.mark.parametrize(
    "pattern", ["pr-*", "p?-[0-9]*", "[!p]*", "a[*]", "a[*", "[]a]*", "[z-a]*", "[^\\-]?*", "(a|b)+*"]
)
def test_alertmanager_and_serve_read_a_pattern_alike(pattern):
    jobs = [pattern, "pr-1", "pr-x", "pr-*", "a*", "a[b", "]", "a", "ab", "^x", "\\x", "-x", "(a|b)+1"]

    assert [matches_job(pattern, job) for job in jobs] == [bool(re.fullmatch(job_regex(pattern), job)) for job in jobs]


def test_the_silence_of_a_job_needs_its_region():
    with pytest.raises(MaintenanceError, match="regions eu, us; say which"):
        plan_job(parse_settings(TWO_REGIONS), "default", "db", Where())


def test_the_silence_of_a_client_says_that_stranded_jobs_page():
    plan = plan_agent(parse_settings(THREE), "client-1", Where(), with_risk=False)

    assert "still pages with NomadJobDown" in " ".join(plan.notes)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (THREE, ["server server-2", "NomadJobDown of job shop/api"]),
        (None, ["instance server-2 of cluster demo", "NomadJobDown of job shop/api of cluster demo"]),
    ],
)
def test_the_list_has_words_with_and_without_settings(tmp_path, text, expected):
    [(_, planned)] = plan_agent(parse_settings(THREE), "server-2", Where(), with_risk=False).silences
    labels = labels_of("NomadJobDown", "critical", namespace="shop", exported_job="api")
    acknowledged = [Matcher(name, value) for name, value in labels.items()]
    held = [
        {
            "id": comment,
            "status": {"state": "active"},
            "matchers": [{"name": each.name, "value": each.value, "isRegex": each.is_regex} for each in matchers],
            "startsAt": "2027-01-01T00:00:00Z",
            "endsAt": f"2027-01-01T0{hour}:00:00Z",
            "createdBy": "ann",
            "comment": comment,
        }
        for hour, matchers, comment in ((1, planned, "new disk"), (2, acknowledged, "Acknowledged by ann"))
    ]
    file = tmp_path / "outrider.yaml"
    if text:
        file.write_text(text)

    with serving({"/api/v2/silences": Answer(json.dumps(held))}) as url:
        result = CliRunner().invoke(outrider, ["silence", "list", "--alertmanager", url, "-f", str(file)])

    assert re.findall(r" UTC  (.*)", result.output) == expected
    assert "\n    Acknowledged by ann (ann)\n" in result.output
