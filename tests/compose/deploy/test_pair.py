"""Two copies: their links, their warning, their size and their TLS, and what --destroy leaves."""

import json
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from alert_rules.alerts import BY_NAME
from alert_rules.choices.settings import SHIPPED
from alert_rules.notifications.routes import PEER_WAIT_SECONDS
from alert_rules.rule_set import NOMAD_FILE, computed_seconds, rule_files, rule_set
from compose.commands import deploy as command
from compose.commands.report import report_command
from compose.commands.why import history_source
from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from compose.inspection.check.facts import AlertmanagerFacts, Facts, JobFacts, PrometheusFacts, ScrapeTarget
from compose.inspection.check.installation import without_stopped_copy
from compose.inspection.why.history import noted
from compose.install.builder import carried
from compose.install.deploy import deployment
from compose.install.deploy.prepare import configuration
from compose.install.deploy.remains import open_alerts
from compose.install.deploy.status import rules_of_copies
from compose.install.deploy.steps import OWN_VARIABLE, gossips_in_clear
from compose.runbooks import filled_page
from compose.settings.deploy import PROGRAMS
from compose.settings.file import parse_settings
from compose.settings.yaml_loader import load_values
from telemetry.apis.nomad_api import ApiSettings
from tests.compose.check.fakes import Answer, serving
from tests.compose.deploy.test_plan import PLAIN, applied, destroyed, planned, three_clients
from tests.harness.ports import free_port

PAIR = PLAIN + "serve: {}\ndeploy:\n  client: c1\n  second_client: c2\n  addresses: [127.0.7.1, 127.0.7.2]\n"
SECOND = {each.name: f"127.0.7.2:{each.port}" for each in PROGRAMS}


@pytest.fixture(autouse=True)
def _without_generated_files(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(deployment, "artefacts", lambda settings: {})


def second_copy(text):
    return configuration(carried.for_monitoring(parse_settings(text)).text, SECOND)


def placed(text):
    return parse_settings(deployment.with_addresses(parse_settings(text), SECOND))


@pytest.mark.parametrize("alert", ["NomadQuorumLost", "NomadNoLeader", "NomadZoneDown", "NomadJobDown"])
def test_an_outage_that_takes_the_first_copy_pages_in_time(alert):
    """The second Alertmanager still waits for the first."""
    rules = replace(SHIPPED, has_serve=True)

    assert (
        BY_NAME[alert].promise.seconds
        >= computed_seconds(rule_set(rules).alert(alert), rules.times) + PEER_WAIT_SECONDS
    )


def test_each_copy_links_to_itself():
    """`check` expects that. A warning about one `serve` links to the other, and a runbook says how to sign in."""
    text = PAIR + "  cert_file: /c\n  key_file: /k\n  password_file: /p\n"

    files = second_copy(text)

    inside = parse_settings(files["outrider.yaml"])
    notes, expected = (
        {rule["alert"]: rule["annotations"] for group in each["groups"] for rule in group["rules"] if "alert" in rule}
        for each in (load_values(files[NOMAD_FILE]), rule_files(rules_of_copies(placed(text))["127.0.7.2"])[NOMAD_FILE])
    )
    assert expected == notes
    assert all(
        "https://127.0.7.2:" in notes["NomadQuorumLost"][each] for each in ("incident_url", "runbook_url", "dashboard")
    )
    assert '"serve-1" }}https://127.0.7.2:4650/runbooks{{ else' in notes["OutriderExporterDown"]["runbook_url"]
    assert (("/alloc/secrets/c", "/alloc/secrets/k"), "https://127.0.7.2:9093") == (
        inside.serve.tls,
        inside.rules.links.alertmanager_url,
    )
    assert 'PROMETHEUS=https://outrider:"$PASSWORD"@127.0.7.2:9090\n' in filled_page(inside, "NomadJobDown", {})


def test_the_operators_links_stay():
    """They may lead to a proxy in front of both copies."""
    text = PAIR.replace(
        "serve: {}", "serve: {url: 'http://s'}\nlinks: {dashboard: 'http://d', alertmanager: 'http://a'}"
    )

    assert [placed(text).rules] * 2 == list(rules_of_copies(placed(text)).values())


def test_why_and_report_ask_the_second_copy():
    """The first refuses connections."""
    paths = {"/history": Answer(msgspec.json.encode(noted("second")).decode()), "/report": Answer("second", 403)}
    with serving(paths) as url:
        text = f"{PLAIN}serve: {{address: ['127.0.0.1:{free_port()}', '{url[7:]}']}}"
        Path("outrider.yaml").write_text(text)

        history = history_source("", parse_settings(text), is_named=True).read(
            ApiSettings(address=url), "global", "default", "a"
        )
        report = CliRunner().invoke(report_command, "-f outrider.yaml")

    assert ["second"] == history.notes
    assert "second (403)" in report.output


@pytest.mark.parametrize("error", ["", "refused"])
def test_check_gives_one_warning_only_while_the_other_copy_pages(error):
    """*error* is that of the other copy's Alertmanager."""
    dead = ScrapeTarget(
        url="http://127.0.7.1:4650/metrics",
        pool="p",
        labels={"role": "exporter"},
        health="down",
        error="refused",
        interval_seconds=5,
    )
    facts = Facts(
        agents=(),
        job=JobFacts(copies=2, missing={"c1": None}, deploy=parse_settings(PAIR).deploy),
        prometheus=(
            PrometheusFacts(url="http://127.0.7.1:9090", error="refused"),
            PrometheusFacts(url="http://127.0.7.2:9090", targets=(dead,), head_series=100_001),
        ),
        alertmanagers=(
            AlertmanagerFacts(url="http://127.0.7.1:9093", error="refused"),
            AlertmanagerFacts(url="http://127.0.7.2:9093", error=error),
        ),
    )

    first, *others = looked_at(CHECKS, without_stopped_copy(facts))[0]

    assert ("error" if error else "warning", not error) == (first.weight.value, "the other copy pages" in first.seen)
    assert (4 if error else 0) == sum("refused" in each.seen for each in others)
    assert {"gossip-tls", "monitoring-size"} <= {each.check for each in others}


def test_a_new_pair_has_mutual_tls_and_keeps_its_certificate_in_a_move():
    """The old and the new copy must accept each other."""
    nomad = three_clients()
    text = applied(nomad).source
    items = nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]

    applied(nomad, text.replace("client: c1", "client: c3"))

    assert not gossips_in_clear(nomad.stored["/v1/job/outrider"])
    assert "PRIVATE KEY" in items[carried.GOSSIP_ITEM]
    assert items == nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]


def test_an_existing_pair_gets_mutual_tls_and_keeps_its_memory():
    """Only the settings can refuse TLS. The memory also stays for data that outlives --destroy."""
    nomad = three_clients()
    applied(nomad, PLAIN + "deploy: {gossip_tls: false, size: 1}")

    refusing = planned(nomad, PLAIN + "deploy: {gossip_tls: false}")

    assert ([], True) == (refusing.steps, "--gossip-tls" in str(refusing.warnings))
    assert "can arrive twice" in str(planned(nomad).warnings)
    applied(nomad)
    assert not gossips_in_clear(nomad.stored["/v1/job/outrider"])
    destroyed(nomad, "outrider", deletes_data=False)
    assert 1 == planned(nomad).settings.deploy.size


def test_a_copy_for_a_small_cluster_reserves_1_gb_and_grows():
    """Nomad reserves nothing more for the tasks that run before and after the programs."""
    nomad = three_clients()
    text = applied(nomad).source
    tasks = nomad.stored["/v1/job/outrider"]["TaskGroups"][0]["Tasks"]
    nomad.fixed["/v1/jobs"] = [{"JobSummary": {"Summary": {"g": {"Running": 2}}}}] * 100

    assert 1024 == sum(each["Resources"]["MemoryMB"] for each in tasks if each["Name"] not in {"wait", "forget"})
    assert 1 == planned(nomad, text).settings.deploy.size


def test_destroy_names_open_pages_and_the_secrets_of_a_lost_client(monkeypatch):
    """Only c2 has run the task that deletes them. Pages that cannot be listed get a warning too."""
    nomad = three_clients()
    text = applied(nomad).source
    ended = {"TaskGroup": "monitoring", "CreateIndex": 1, "ClientStatus": "complete", "NodeID": "id-c2"}
    nomad.fixed["/v1/job/outrider/allocations"] = [
        ended | {"TaskStates": {"forget": {"Events": [{"Type": "Terminated"}]}}}
    ]
    monkeypatch.setattr(command, "_connected", lambda *_, **__: nullcontext(nomad))
    page = {
        "labels": {"alertname": "NomadJobDown", "severity": "critical"},
        "annotations": {"summary": "Shop is down."},
    }
    with serving({"/api/v2/alerts": Answer(json.dumps([page]))}) as url:
        Path("outrider.yaml").write_text(f"{text}alertmanager: ['127.0.0.1:{free_port()}', '{url[7:]}']\n")

        plan, _, after = CliRunner().invoke(command.deploy_group, "--destroy -y").output.partition("Applied.")

    assert "close it by hand. NomadJobDown: Shop is down." in plan
    assert (True, False) == ("Client c1 may still have the job's secrets" in after, "Client c2" in after)
    assert "cannot be listed" in next(open_alerts(parse_settings(text)))
