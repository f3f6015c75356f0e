"""The servers and the settings of a `serve` that has only NOMAD_ADDR."""

import re
from pathlib import Path

import pytest

from compose.install.builder.serve_files import policy_text
from compose.install.standalone.following import ServerFinder
from compose.install.standalone.moving import carry_state
from compose.install.standalone.planning import StandalonePlans
from compose.install.standalone.roster import GROWN_SECONDS, FoundServer, Roster, merged, save_roster
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, plan_of
from compose.settings.file import parse_settings
from compose.settings.yaml_reader import SettingsError
from telemetry.alerting.alerts import AT_MAXIMUM, QUORUM_LOST
from telemetry.alerting.store import AlertStore
from telemetry.alerting.thresholds import Thresholds
from telemetry.apis.nomad_api import ApiSettings
from telemetry.cluster.servers import ServerEvaluator, ServerEvidence
from telemetry.nomad.answers import Answer
from telemetry.shared.clock import SystemClock

MANUAL = (Path(__file__).parents[3] / "docs/start/standalone.md").read_text("utf-8")
ID = "11111111-2222-3333-4444-555555555555"
OPTIONS = Options(file=Path("outrider.yaml"), api=ApiSettings())


def roster(names):
    servers = tuple(FoundServer(name=name, address=f"{name}.invalid:4646", raft_id=name) for name in names)
    return Roster(
        nomad_addr="http://a.invalid:4646",
        region="global",
        servers=servers,
        expected=len(names),
        server_ids=(ID, *names),
        cluster="nomad",
    )


@pytest.mark.parametrize(
    ("lists", "seconds", "configured", "watched"),
    [
        (["ab", "ab"], GROWN_SECONDS, None, "abc"),
        (["ab", "abd"], 60, None, "abd"),
        (["abcdef", "abcdef", "def"], 3600, None, "def"),
        (["abcde", "abcde", "abcd"], GROWN_SECONDS, None, "abcde"),
        (["a"], 60, 1, "a"),
    ],
    ids=["dead", "replaced", "upgraded", "grown", "shrunk on purpose"],
)
def test_a_server_that_nomad_forgets_is_watched_until_it_is_replaced(lists, seconds, configured, watched):
    known = roster("abc")
    for number, names in enumerate(lists, start=1):
        known = merged(known, roster(names), number * seconds, configured)

    assert roster(watched) == known


@pytest.fixture
def plan_with(tmp_path, monkeypatch):
    monkeypatch.setenv("NOMAD_ADDR", "http://a.invalid:4646/")
    monkeypatch.setattr(ServerFinder, "start", lambda _: None)
    save_roster(tmp_path, roster("abc"))

    def read(text):
        (tmp_path / "own.yaml").write_text(text)
        plans = StandalonePlans(tmp_path / "own.yaml", tmp_path, "127.0.0.1", 4650, SystemClock())
        return plans.read(OPTIONS, Standalone())

    return read


def test_the_manuals_settings_apply_to_the_remembered_servers(plan_with):
    exporter = plan_with(re.search(r"```yaml\n(.*?)```", MANUAL, re.DOTALL)[1]).regions["home", "global"].exporter

    assert ["a", "b", "c"] == [server.name for server in exporter.servers]
    assert ("127.0.0.1:8500", None) == (exporter.consul.server, exporter.prometheus)
    assert not exporter.thresholds.is_enabled(AT_MAXIMUM)


@pytest.mark.parametrize(
    "text",
    [
        "# nothing yet\n",
        "---\n",
        "\ufeffrules: {}\r\n",
        "  rules: {}",
        "{rules: {}}",
        "---\nrules: {}\n...\n",
        "serve: null\ncluster: ~\n",
    ],
)
def test_an_unusually_formatted_settings_file_is_accepted(plan_with, text):
    assert [("nomad", "global")] == list(plan_with(text).regions)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("alertmanager: a:9093", "own.yaml:1.* would get no alerts"),
        ("serve: {address: [a:1, b:1]}", "each copy would notify"),
        ("\n\nrule: {}", "own.yaml:3"),
    ],
)
def test_settings_that_would_be_ignored_are_refused(plan_with, text, error):
    with pytest.raises(SettingsError, match=error):
        plan_with(text)


@pytest.mark.parametrize(("server_id", "name"), [(ID, "production"), (ID.replace("1", "9"), "nomad")])
def test_the_history_follows_its_own_cluster_into_the_full_installation(tmp_path, server_id, name):
    files = ("checks@{}@global.json", "history@{}@global.sqlite", "history@{}@global.sqlite-wal")
    save_roster(tmp_path, roster("a"))
    for file in files:
        (tmp_path / file.format("nomad")).touch()
    settings = parse_settings(f"cluster: production\nservers: [{{name: s, address: '10.0.0.1:4646', id: {server_id}}}]")

    carry_state(tmp_path, plan_of(settings, OPTIONS))

    assert {file.format(name) for file in files} == {path.name for path in tmp_path.glob("*@*")}


@pytest.mark.parametrize(
    ("has_second_opinion", "first", "clients", "paged_at"),
    [
        (False, Answer.LEADER, Answer.SILENT, 26),
        (False, Answer.REFUSED, Answer.UNCLEAR, 120),
        (False, Answer.LEADER, Answer.LEADER, None),
        (True, Answer.LEADER, Answer.SILENT, None),
    ],
)
def test_unresponsive_servers_page_only_without_prometheus(has_second_opinion, first, clients, paged_at):
    alert_store = AlertStore(())
    alert_store.thresholds = Thresholds(has_second_opinion=has_second_opinion)
    evaluator = ServerEvaluator(alert_store)
    for now in range(200):
        evaluator.evaluate(
            ServerEvidence(servers=dict.fromkeys("abc", Answer.SILENT if now else first), clients=clients), now
        )

    assert paged_at == next((record.opened_at for record in alert_store.open(QUORUM_LOST).values()), None)


def test_the_manual_has_the_shipped_policy():
    assert re.sub("#.*", "", policy_text()).split() == re.search(r"<<'END'(.*?)END", MANUAL, re.DOTALL)[1].split()
