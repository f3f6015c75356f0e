"""`check` reports what keeps the installation itself from paging, and only while it does."""

import re
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from compose.alertmanager_api.api import Alertmanagers
from compose.alertmanager_api.notified import Routing
from compose.inspection.check import report
from compose.inspection.check.check import Seen, looked_at
from compose.inspection.check.checks import CHECKS
from compose.inspection.check.counters import last_requests
from compose.inspection.check.facts import AgentFacts, AlertmanagerFacts, Facts, JobFacts, PrometheusFacts, ScrapeTarget
from compose.inspection.check.gather import ask_prometheus
from compose.inspection.check.installation import open_serve
from compose.inspection.check.remedies import in_a_job
from telemetry.apis.certificate import Validity
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue.workload import BLIND
from telemetry.nomad.bodies import Node, typed
from telemetry.shared.finding import Finding, Weight
from tests.compose.check.fakes import Answer, serving
from tests.compose.deploy.world import node
from tests.harness.monitoring import run_alertmanager, run_prometheus
from tests.harness.waiting import wait_until
from tests.tools import find


def reported(**facts):
    dead = AgentFacts(place="c9", address="http://c9", self_error="refused", scrape_error="refused")
    return list(report.lines(looked_at(CHECKS, Facts(agents=(dead,), **facts))[0], 1, 1))


@pytest.mark.parametrize(("has_acl", "is_open"), [(True, True), (True, False), (False, True)])
def test_a_serve_without_a_password_gets_its_step_only_with_acls(has_acl, is_open):
    agent = AgentFacts(place="s1", address="http://s1", body={"config": {"ACL": {"Enabled": has_acl}}})

    notes = "".join(open_serve(Facts(agents=(agent,), is_serve_open=is_open)))

    assert (has_acl and is_open) == ("serve.password_file" in notes)


def test_a_drained_job_comes_first_and_every_remedy_fits_a_job():
    """The dead Prometheus is its consequence, and worse than one dead agent."""
    drained = typed(node("c1") | {"SchedulingEligibility": "ineligible"}, Node)

    lines = reported(job=JobFacts(missing={"c1": drained}), prometheus=(PrometheusFacts(url="p", error="dead"),))

    assert lines[0].endswith("on client c1, which is drained")
    assert ("ERROR    p: dead", True) == (lines[3], "outrider deploy" in lines[5])
    assert [] == [each.name for each in CHECKS if re.search("outrider build|SIGHUP|generated/", in_a_job(each.remedy))]


def test_a_remedy_with_a_build_also_fits_a_merged_installation():
    """A plain `outrider build` leaves the merged rules outdated."""
    failing = {"subjects": lambda _facts: ["x"], "look": lambda *_: [Seen(Weight.ERROR, "x", "wrong")]}

    findings = [each for check in CHECKS for each in replace(check, **failing).findings(Facts(agents=()))]

    assert {True} == {"`build --apply`" in each.remedy for each in findings if "`outrider build`" in each.remedy}


def test_a_setting_that_could_lose_pages_unnoticed_is_reported():
    """A revoked webhook, a missing switch, another version, and the monitoring's own certificate."""
    target = ScrapeTarget(url="u", pool="p", labels={"role": "exporter"}, health="up", error="", interval_seconds=5)
    info = Result({"__name__": "outrider_exporter_info", "version": "0.1"}, ((0, 1),))
    lines = reported(
        prometheus=(PrometheusFacts(url="p", undelivered={"slack": 5}, targets=(target,), exporter_views=(info,)),),
        alertmanagers=(AlertmanagerFacts(url="a", routing=Routing("", {"receiver": "nobody"}, ())),),
        pages=({},),
        job=JobFacts(),
        certificates={"cli.pem": Validity(3600, 1e7)},
        version="0.2",
    )

    for text in ("by slack failed", "no dead man's switch", "has version 0.1", "expires in 1.0 hours"):
        assert text in str(lines)


@pytest.mark.parametrize(
    ("sent", "failed", "last"),
    [((5, 6, 6), (0, 1, 1), (1, True)), ((5, 6, 7), (0, 1, 1), (2, False)), ((5, 6, 1), (2, 2, 1), (2, True))],
    ids=["revoked", "repaired", "restarted"],
)
def test_only_the_last_request_counts(sent, failed, last):
    """Alertmanager's counters never forget a failure."""
    counters = [
        Result({"__name__": name, "integration": "slack"}, tuple(enumerate(values)))
        for name, values in (("a_total", sent), ("a_failed_total", failed))
    ]

    assert {"slack": last} == last_requests(counters)


@pytest.mark.proof
@pytest.mark.parametrize("program", find("prometheus"), ids=str)
def test_a_fault_that_ended_during_a_restart_is_not_reported(program, tmp_path):
    """Prometheus still returns its series for five minutes."""
    answer, config = Answer(headers={"Content-Type": "text/plain"}), tmp_path / "p.yml"
    with serving({"/metrics": answer}) as url:
        config.write_text(
            f"scrape_configs: [{{job_name: a, scrape_interval: 1s, static_configs: [{{targets: ['{url[7:]}']}}]}}]"
        )
        for reason in ("denied", "consul"):
            answer.body = f'{BLIND.name}{{reason="{reason}"}} 1\n'
            with run_prometheus(program.path, config, tmp_path / "data") as server:

                def is_alone(reason=reason):
                    return [reason] == [each.labels["reason"] for each in ask_prometheus(server.url).exporter_views]

                wait_until(is_alone, 40, f"only {reason} is reported")


@pytest.mark.proof
@pytest.mark.parametrize("program", find("alertmanager"), ids=str)
def test_a_revoked_webhook_is_reported_until_it_works_again(program, tmp_path):
    """Slack answers it with 404."""
    slack, routes, scrapes, now = Answer("ok", 404), tmp_path / "a.yml", tmp_path / "p.yml", datetime.now(UTC)
    with serving({"/": slack}) as url, ExitStack() as stack:
        routes.write_text(
            "route: {receiver: a, group_wait: 1s, group_interval: 2s}\n"
            f"receivers: [{{name: a, slack_configs: [{{api_url: '{url}/'}}]}}]"
        )
        sender = stack.enter_context(run_alertmanager(program.path, routes, tmp_path / "a")).url
        scrapes.write_text(
            f"scrape_configs: [{{job_name: a, scrape_interval: 1s, static_configs: [{{targets: ['{sender[7:]}']}}]}}]"
        )
        watcher = stack.enter_context(run_prometheus(find("prometheus")[-1].path, scrapes, tmp_path / "p")).url
        Alertmanagers([sender]).send_alert({"alertname": "A"}, {}, now, now + timedelta(hours=1))

        wait_until(lambda: ["slack"] == [*ask_prometheus(watcher).undelivered], 90, "the failure is reported")
        slack.status = 200
        wait_until(lambda: not ask_prometheus(watcher).undelivered, 90, "the repair is noticed")


def test_a_finding_that_many_agents_share_is_printed_once():
    common = {"check": "clock", "weight": Weight.WARNING, "why": "Why.", "remedy": "Do."}
    findings = [Finding(place=f"c{number}", seen=f"the clock is {number}.5 s ahead", **common) for number in range(100)]

    lines = list(report.lines([*findings, Finding(place="s", seen="the clock is 9 s behind", **common)], 101, 101))

    assert 4 + 3 + 1 == len(lines)
    assert "also: c1, c2, c3 and 96 more" in lines[1]
