"""Agents that are server and client at once, one scrape job for all agents, and regions that no label tells apart."""

import pytest
import yaml

from alert_rules.queries.promql import is_selector
from compose.alertmanager_api.maintenance import Where, plan_agent
from compose.commands.build import notes
from compose.install.builder.generate import artefacts
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from tests.alert_rules.asking import group_order
from tests.tools import find_or_explain

PROMTOOLS, PROMTOOL_ABSENT = find_or_explain("promtool")

BOTH = """\
cluster: home
servers:
  - {name: n1, address: "127.0.0.81:4646"}
  - {name: n2, address: "127.0.0.82:4646"}
  - {name: n3, address: "127.0.0.83:4646"}
clients:
  - {name: n1, address: "127.0.0.81:4646"}
  - {name: n2-as-client, address: "127.0.0.82:4646"}
  - {name: n3, address: "127.0.0.83:4646"}
"""
APART = """\
cluster: c1
servers:
  - {name: a, address: "127.0.0.81:4646"}
  - {name: b, address: "127.0.0.82:4646"}
  - {name: c, address: "127.0.0.83:4646"}
clients:
  - {name: w1, address: "127.0.0.84:4646"}
  - {name: w2, address: "127.0.0.85:4646"}
"""
ONE_JOB = """\
labels: {cluster: env, region: ""}
selectors: {servers: 'job="nomad"', clients: 'job="nomad"'}
"""
STEPS = 140
"""Scrapes, one every 5 s."""
REGIONS = """\
cluster: c1
regions:
  - {name: eu, servers: [{name: eu-1, address: "127.0.0.81:4646"}]}
  - {name: us, servers: [{name: us-1, address: "127.0.0.84:4646"}]}
"""
CLUSTERS = """\
clusters:
  - {name: eu, servers: [{name: eu-1, address: "127.0.0.81:4646"}]}
  - {name: us, servers: [{name: us-1, address: "127.0.0.84:4646"}]}
"""


def targets_of(text: str) -> list[tuple[str, str, str]]:
    """Return job, role and instance of every agent that the generated configuration scrapes."""
    scrapes = yaml.safe_load(artefacts(parse_settings(text))["prometheus.yml"])["scrape_configs"]
    return [
        (scrape["job_name"], group["labels"]["role"], group["labels"]["instance"])
        for scrape in scrapes
        if scrape.get("metrics_path")
        for group in scrape["static_configs"]
    ]


def selectors_of(text: str) -> dict[str, str]:
    return dict(parse_settings(text).rules.selectors)


def test_an_agent_in_both_lists_is_one_target():
    """The address tells that it is one agent; it has the name that stands among the servers."""
    assert [("nomad-server", "server-client", name) for name in ("n1", "n2", "n3")] == targets_of(BOTH)


def test_a_client_that_is_no_server_keeps_its_role():
    """Beside agents that are both there may be clients alone."""
    text = BOTH + '  - {name: w1, address: "127.0.0.84:4646"}\n'

    assert ("nomad-client", "client", "w1") == targets_of(text)[-1]


def test_one_name_for_two_addresses_is_refused():
    """Two agents of one name would be one in every alert."""
    with pytest.raises(SettingsError, match="the name 'n1' is listed twice"):
        parse_settings(BOTH + '  - {name: n1, address: "127.0.0.84:4646"}\n')


def test_the_rules_are_unchanged_if_no_agent_is_server_and_client():
    """The third value of the label `role` is asked for only where an agent has it."""
    files = {name: text for name, text in artefacts(parse_settings(APART)).items() if "runbooks/" not in name}

    assert not [name for name, text in files.items() if "server-client" in text or "only client" in text]


def test_dashboards_show_an_agent_that_is_both_as_server_and_as_client():
    """Their selectors are widened as those of the rules are."""
    board = artefacts(parse_settings(BOTH))["dashboards/outrider-clients.json"]

    assert 'role=~\\"client|server-client\\"' in board


def test_an_agent_that_is_both_is_silenced_as_a_server():
    """It is one agent in one region, and the quorum rests on it."""
    plan = plan_agent(parse_settings(BOTH), "n1", Where(), with_risk=False)

    assert "NomadQuorumAtRisk still arrives while n1 is down" in plan.notes[0]


def test_one_scrape_job_for_all_agents_is_split_by_the_listed_servers():
    """
    `up` of a dead server must still be known as a server's, so its label `instance` decides: its name or its address.
    """
    names = r"a|b|c|127\\.0\\.0\\.81:4646|127\\.0\\.0\\.82:4646|127\\.0\\.0\\.83:4646"

    found = selectors_of(APART + ONE_JOB)

    assert f'job="nomad", instance=~"{names}"' == found["server"]
    assert f'job="nomad", instance!~"{names}"' == found["client"]


@pytest.mark.parametrize(("text", "many"), [(APART + ONE_JOB, 1), (BOTH + ONE_JOB, 0), (APART, 0)])
def test_build_says_that_servers_are_known_by_their_instance(text, many):
    """A Prometheus that names its targets otherwise would have no servers for the rules."""
    said = [
        note
        for note in notes(parse_settings(text))
        if "servers in the settings. Make sure that each server's `instance` label" in note
    ]

    assert many == len(said)


@pytest.mark.parametrize(
    ("selectors", "narrowed"),
    [
        ("""{servers: 'job="nomad"', clients: 'job="nomad", tier="worker"'}""", ["server"]),
        ("""{servers: 'job="nomad", tier="server"', clients: 'job=~"nomad.*"'}""", ["client"]),
        ("""{servers: 'job="nomad", tier="server"', clients: 'job="nomad", tier="worker"'}""", []),
        ("""{servers: 'job="nomad", instance=~"a|b|c"', clients: 'job="nomad", instance!~"a|b|c"'}""", []),
        ("""{servers: 'job="nomad"'}""", []),
    ],
)
def test_only_a_selector_that_also_matches_the_other_role_is_narrowed(selectors, narrowed):
    """A selector that already tells the roles apart stays as it was written."""
    written = yaml.safe_load(selectors)

    found = selectors_of(f"{APART}selectors: {selectors}\n")

    assert all(is_selector(each) for each in found.values())
    assert narrowed == [
        role for role in ("server", "client") if f"{role}s" in written and found[role] != written[f"{role}s"]
    ]


def test_one_scrape_job_needs_no_names_if_every_agent_has_both_roles():
    """Every target is a server and a client, so both selectors may take all of them."""
    found = selectors_of(BOTH + ONE_JOB)

    assert ['job="nomad"'] * 2 == [found["server"], found["client"]]


def test_one_scrape_job_is_refused_unless_the_servers_are_listed():
    """Nothing tells servers from clients then; the error has the selectors to write."""
    text = (
        "cluster: c1\nexpected_servers: 3\ndiscovery: http\nselectors: {servers: 'job=\"n\"', clients: 'job=\"n\"'}\n"
    )

    with pytest.raises(SettingsError) as raised:
        parse_settings(text)

    assert "outrider.yaml:4: selectors.servers also matches all clients" in str(raised.value)
    assert """clients: 'job="n", instance!~"nomad-1|nomad-2|nomad-3"'""" in str(raised.value)


def test_an_agent_with_both_roles_gets_the_labels_that_select_clients():
    """The scrape jobs of ours write them on top of those of servers."""
    selectors = """selectors: {servers: 'job="nomad", srv="yes"', clients: 'job="nomad", cl="yes"'}\n"""
    scrape = yaml.safe_load(artefacts(parse_settings(BOTH + selectors))["prometheus.yml"])["scrape_configs"][0]

    assert {
        "source_labels": ["role"],
        "regex": "server-client",
        "target_label": "cl",
        "replacement": "yes",
    } in scrape["relabel_configs"]


@pytest.mark.slow
def test_selectors_that_exclude_an_agent_with_both_roles_get_a_comment():
    """One label cannot have two values. The comment has the selector to write, and that selector removes the comment."""
    selectors = """selectors: {servers: 'job="n-server"', clients: 'job="n-client"'}\n"""
    mended = selectors.replace('job="n-client"', 'job=~"n-client|n-server"')

    said, silent = (
        artefacts(parse_settings(BOTH + each))["fragments/scrape_configs.yml"] for each in (selectors, mended)
    )

    assert """selectors: {clients: 'job=~"n-client|n-server"'}""" in said
    assert "selectors:" not in silent


@pytest.mark.parametrize(
    ("text", "labels", "said"),
    [
        (
            REGIONS,
            '{cluster: env, region: ""}',
            "labels.region is empty, so the rules cannot tell whether a target belongs to c1/eu or",
        ),
        (
            CLUSTERS,
            '{cluster: ""}',
            "labels.cluster is empty, so the rules cannot tell whether a target belongs to eu/global or",
        ),
        (CLUSTERS, '{cluster: "", region: ""}', "labels.cluster is empty"),
    ],
)
def test_regions_without_a_distinguishing_label_are_refused(text, labels, said):
    """Their servers would count as those of one region, and all of one could die without a page."""
    with pytest.raises(SettingsError, match=said):
        parse_settings(f"{text}labels: {labels}\n")


@pytest.mark.parametrize(
    ("text", "labels"), [(REGIONS, '{cluster: ""}'), (CLUSTERS, '{region: ""}'), (APART, '{cluster: "", region: ""}')]
)
def test_one_distinguishing_label_is_enough(text, labels):
    """A label that has one value everywhere may be lacking."""
    assert parse_settings(f"{text}labels: {labels}\n")


LOST = ["NomadQuorumLost", "NomadNoLeader", "NomadQuorumAtRisk"]
"""Alertmanager sends only the first, which inhibits the others."""


def firing(promtool, folder, text, series, moments):
    """Check with promtool which alerts fire at each of *moments*, in seconds; *series* has values by series."""
    rules = folder / "nomad.yml"
    rules.write_text(artefacts(parse_settings(text))["rules/nomad.yml"])
    expr = 'group by (alertname) (ALERTS{alertstate="firing", severity=~"critical|warning"})'
    test = {
        "interval": "5s",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": expr,
                "eval_time": f"{moment}s",
                "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts],
            }
            for moment, alerts in moments.items()
        ],
    }
    path = folder / "test.yml"
    order = group_order([yaml.load(rules.read_text(), yaml.CSafeLoader)])
    document = {"rule_files": ["nomad.yml"], "evaluation_interval": "5s", "group_eval_order": order, "tests": [test]}
    path.write_text(yaml.safe_dump(document))
    said = promtool.run("test", "rules", str(path))
    assert 0 == said.returncode, said.stdout + said.stderr


def world(labels, servers, clients):
    """Return what agents export: *servers* by name, with the step of 5 s at which each dies; the first one leads at first."""
    leader = next(iter(servers))
    series = {f'up{{{labels}, instance="{name}"}}': f"1x{STEPS}" for name in clients}
    quorum_ends = sorted(step for step in servers.values() if step)[1]
    for name, dies in servers.items():
        last = (dies or quorum_ends) - 1
        after = f" 0x{STEPS - last}" if dies else f" 1x{STEPS - last}"
        frozen = "stale" if dies else f"{last * 9}x{STEPS - last}"
        own = f'{{{labels}, instance="{name}"}}'
        heard = "leader_lastContact" if name == leader else "rpc_processHeartbeat"
        series[f"up{own}"] = f"1x{last}{after}"
        series[f"nomad_raft_{heard}_count{own}"] = f"0+9x{last} {frozen}"
        series[f"nomad_raft_appliedIndex{own}"] = f"0+1x{last} {'stale' if dies else f'{last}x{STEPS - last}'}"
    return series


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=PROMTOOL_ABSENT)
def test_with_one_scrape_job_a_lost_quorum_is_not_paged_as_lost_clients(tmp_path):
    """All agents are scraped by one job: nothing fires while all is well, and two dead servers are no lost clients."""
    series = world('env="c1", job="nomad"', {"b": 60, "a": None, "c": 60}, ("w1", "w2"))

    firing(PROMTOOLS[-1], tmp_path, APART + ONE_JOB, series, {290: [], 420: LOST})


@pytest.mark.slow
@pytest.mark.skipif(not PROMTOOLS, reason=PROMTOOL_ABSENT)
def test_a_lost_agent_with_both_roles_is_one_notification(tmp_path):
    """
    With one of three the quorum is at risk, with two it is lost. Both inhibit NomadServerDown. That their clients are
    gone too is the same fault, so the lost quorum inhibits that alert as well.
    """
    labels = 'cluster="home", region="global", role="server-client"'
    series = world(labels, {"n1": 100, "n2": 60, "n3": None}, ())

    firing(
        PROMTOOLS[-1],
        tmp_path,
        BOTH,
        series,
        {
            290: [],
            490: ["NomadQuorumAtRisk", "NomadServerDown"],
            680: [*LOST, "NomadManyClientsDown", "NomadServerDown"],
        },
    )
