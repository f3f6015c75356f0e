"""`outrider build` with several clusters: who is notified, and which installation may be replaced."""

import shutil
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from compose.alertmanager_api.notified import routing_in
from compose.commands import build
from compose.inspection.check.facts import AlertmanagerFacts, Facts
from compose.inspection.check.recipients import notified
from compose.install.builder import effect, generate
from compose.install.builder.apply import NotApplied
from compose.install.builder.merge_prometheus import merged_prometheus
from compose.install.builder.merged import faithful
from compose.install.builder.records import with_records
from compose.settings.file import parse_settings

pytestmark = pytest.mark.slow

PRODUCTION = """
- name: production
  regions:
  - {name: eu, servers: [{name: s, address: "127.0.1.1:4646"}]}
  - {name: us, servers: [{name: s, address: "127.0.1.2:4646"}]}
"""
STAGING = '\n- {name: staging, region: eu, servers: [{name: s, address: "127.0.2.1:4646"}]}\n'
BOTH = f"clusters:{PRODUCTION}{STAGING}"
RECEIVERS = """receivers:
- {name: pager, existing: {receiver: pager}, severities: [critical]}
- {name: chat, existing: {receiver: chat}}
"""
USUAL = "critical to pager, chat; warning to chat"
QUIET = "critical to quiet; warning to quiet"
ALERTMANAGER = Path("alertmanager.yml")
PROMETHEUS = Path("prometheus.yml")


@pytest.fixture(autouse=True)
def owner(tmp_path, monkeypatch):
    """The owner's files. `--apply` copies the merged files over them, and talks to no program."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(build, "_checks", lambda *_: [])
    monkeypatch.setattr(build, "_foresee", lambda *_: None)
    monkeypatch.setattr(build, "_apply", lambda *_, **__: shutil.copytree("generated/merged", ".", dirs_exist_ok=True))
    monkeypatch.setattr(generate, "dashboard_files", lambda *_: {})
    monkeypatch.setattr(generate, "runbook_pages", lambda *_: {})
    PROMETHEUS.write_text("global: {external_labels: {site: a}}\n")
    route('cluster="staging"')


def route(matcher, receiver="quiet"):
    pages = {"receiver": "pager", "matchers": ['severity="critical"'], "continue": True}
    routes = [{"receiver": receiver, "matchers": [matcher]}, pages, {"receiver": "chat"}]
    receivers = [
        {"name": name, "webhook_configs": [{"url": "http://127.0.0.1:1"}]} for name in ("chat", "quiet", "pager", "own")
    ]
    ALERTMANAGER.write_text(
        yaml.safe_dump({"route": {"receiver": "chat", "routes": routes}, "receivers": [*receivers, {"name": "void"}]})
    )


def merged(text):
    return generate.alertmanager_merge(parse_settings(text), ALERTMANAGER)


def recipients(text):
    return [str(each).partition(": ")[2] for each in generate.recipients_in(parse_settings(text), merged(text).text)]


def run(text, *flags):
    Path("outrider.yaml").write_text(text)
    files = ["--merge-alertmanager", str(ALERTMANAGER), "--merge-prometheus", str(PROMETHEUS)]
    return CliRunner().invoke(build.build_command, ["-o", "generated", *files, *flags], catch_exceptions=False)


@pytest.mark.parametrize(
    ("matcher", "expected"),
    [
        ('cluster="staging"', [USUAL, USUAL, QUIET]),
        ('cluster!="production"', [USUAL, USUAL, QUIET]),
        (r'cluster=~"stag\w+"', [USUAL, USUAL, QUIET]),
        ('region="eu"', [QUIET, USUAL, QUIET]),
        ('{region="us", severity="warning"}', [USUAL, "critical to pager, chat; warning to quiet", USUAL]),
        ('cluster="kubernetes"', [USUAL, USUAL, USUAL]),
    ],
)
def test_the_owners_routes_choose_the_receivers(matcher, expected):
    route(matcher)

    assert expected == recipients(BOTH + RECEIVERS)


def test_receivers_that_the_owner_chose_stay():
    scoped = (
        "- {name: also, existing: {receiver: pager}, clusters: [staging]}\n- {name: own, existing: {receiver: own}}\n"
    )

    assert [USUAL] * 3 == recipients(BOTH + RECEIVERS + "follow_routes: false")
    assert recipients(BOTH + RECEIVERS + scoped)[2].startswith("critical to pager, own, quiet;")


def test_a_cluster_that_was_renamed_from_staging_gets_a_warning():
    text = f"clusters:{PRODUCTION}" + "receivers: [{name: quiet, existing: {receiver: quiet}}]"

    assert "cluster production, region eu to pager, chat, but" in merged(text).warnings[0]


def test_a_second_cluster_does_not_change_the_group_keys_of_the_first():
    texts = (f"clusters:{PRODUCTION}{RECEIVERS}", BOTH + RECEIVERS + "- {name: quiet, existing: {receiver: quiet}}")

    before, after = (yaml.safe_load(merged(text).text)["route"]["routes"][0] for text in texts)

    assert before == after


def test_build_and_check_name_a_region_that_notifies_nobody():
    route('cluster="staging", site="a"', "void")

    output = run(BOTH + RECEIVERS, "--apply").output
    loaded = AlertmanagerFacts(url="a", routing=routing_in(ALERTMANAGER.read_text(), ""))
    alertmanagers = (loaded, AlertmanagerFacts(url="b", error="down"))
    found = notified(Facts(agents=(), settings=parse_settings(BOTH + RECEIVERS).rules, alertmanagers=alertmanagers))

    assert "WARNING: nobody is notified of an outage in cluster staging, region eu" in output
    assert f"  cluster production, region us: {USUAL}" in set(output.splitlines()) & set(found.lines)
    assert {"critical": [], "warning": []} == found.body[0]["regions"][2]["receivers"]
    assert (None, True) == (found.body[1]["regions"], "cannot tell" in found.lines[-1])


def one_server(host, more=""):
    return f"cluster: nomad\nservers: [{{name: s, address: '{host}:4646'{more}}}]\n"


@pytest.mark.parametrize(
    ("has_records", "more"),
    [
        (True, ""),
        (False, ""),
        (False, "discovery: file"),
        (False, "labels: {cluster: ''}\nselectors: {servers: 'job=\"mine\"'}"),
    ],
)
def test_an_installation_with_other_servers_is_replaced_only_on_request(has_records, more):
    """Release 0.4.0 wrote no records."""
    PROMETHEUS.write_text(
        "scrape_configs:\n- {job_name: mine, metrics_path: /v1/metrics, static_configs: [{targets: ['127.0.1.1:4646']}]}\n"
    )
    run(one_server("127.0.1.1") + more, "--apply")
    for file in () if has_records else (PROMETHEUS, ALERTMANAGER):
        file.write_text(with_records(file.read_text(), ["outrider/nomad/"]))
    before = PROMETHEUS.read_text()

    for flags in (["--apply"], ["--undo", "--dry-run"]):
        done = run(one_server("127.0.2.1"), *flags)
        assert (1, True, before) == (done.exit_code, "watch 127.0.1.1:4646" in done.output, PROMETHEUS.read_text())
    assert 0 == run(one_server("127.0.2.1"), "--apply", "--replace").exit_code


def test_servers_that_moved_are_known_by_their_ids():
    same = ", id: 11111111-1111-1111-1111-111111111111"
    run(one_server("127.0.1.1", same), "--apply")

    assert 0 == run(one_server("127.0.2.1", same), "--apply").exit_code


def test_a_file_with_one_of_two_installed_clusters_does_not_drop_the_other_unnoticed():
    run(BOTH, "--apply")

    refused = run(f"clusters:{STAGING}", "--apply")

    assert (1, True) == (refused.exit_code, "also watch cluster production" in refused.output)
    assert "stop watching cluster staging" in run(f"clusters:{PRODUCTION}").output


def test_no_installed_cluster_is_dropped_without_replace():
    run(BOTH, "--apply")
    before = (PROMETHEUS.read_text(), ALERTMANAGER.read_text())

    refused = run(f"clusters:{PRODUCTION}", "--apply")

    assert (1, 1) == (refused.exit_code, refused.output.count("stop watching cluster staging"))
    assert before == (PROMETHEUS.read_text(), ALERTMANAGER.read_text())
    assert 0 == run(BOTH.replace("staging", "test").replace("127.0.1.2", "127.0.1.3"), "--apply").exit_code
    assert 0 == run(f"clusters:{PRODUCTION}", "--apply", "--replace").exit_code


def prometheus_merge(settings):
    return faithful(PROMETHEUS, lambda: merged_prometheus(settings, PROMETHEUS, {"rules/nomad.yml": "new rules"}))


def test_the_rules_of_a_new_cluster_are_not_loaded_until_it_is_scraped(monkeypatch):
    run(f"clusters:{PRODUCTION}", "--apply")
    settings = parse_settings(BOTH)
    loaded = []
    target = {"health": "up", "scrapePool": "outrider/production/nomad-server", "labels": {"cluster": "production"}}
    monkeypatch.setattr(effect, "apply", lambda merge, *_: loaded.append(merge) or ())
    monkeypatch.setattr(effect, "wait_for_scrapes", lambda *_: [target])
    monkeypatch.setattr(effect, "Handover", None)

    with pytest.raises(NotApplied, match="no Nomad server of cluster staging"):
        list(effect.load(settings, prometheus_merge(settings), print, verifies=True))

    assert "new rules" not in loaded[0].beside.values()
    assert PROMETHEUS.read_text() == loaded[-1].text


def test_a_cluster_that_the_owners_job_leaves_out_stops_the_merge():
    group = {"targets": ["127.0.1.1:4646"], "labels": {"cluster": "production", "role": "server"}}
    job = {"job_name": "mine", "metrics_path": "/v1/metrics", "scrape_interval": "5s", "static_configs": [group]}
    PROMETHEUS.write_text(yaml.safe_dump({"scrape_configs": [job]}))

    [danger] = prometheus_merge(parse_settings(BOTH)).dangers

    assert "no job scrapes cluster staging" in danger


def test_a_disabled_alert_does_not_change_who_is_notified():
    assert [USUAL] * 3 == recipients(
        BOTH + RECEIVERS + "follow_routes: false\nrules: {NomadQuorumLost: {enabled: false}}"
    )
