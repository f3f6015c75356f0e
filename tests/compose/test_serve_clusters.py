"""One `serve` for production and staging: the pages, the report, and where tokens go. No reader runs."""

import csv
import json
import re
import threading
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest
import requests
import yaml
from click.testing import CliRunner

from compose.commands.report import report_command
from compose.inspection.why.history import HistorySource
from compose.serve.evidence.snapshots import JobSnapshot
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from telemetry.apis.nomad_api import ApiSettings
from telemetry.cluster import quorum
from telemetry.nomad.answers import Answer
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from tests.compose.locating.fleet import REGIONS, Address, Fleet
from tests.compose.test_serve_pages import LINK, NOW, down, entry, names, section, without_tags

EU, US, STAGING = REGIONS
ALL = ["/".join(key) for key in REGIONS]


class Company:
    """Each region has a leader and a job web."""

    def __init__(self, folder, stack):
        self._folder, self._stack = folder, stack
        self.fleet = Fleet()
        stack.callback(self.fleet.close)
        self.browser = stack.enter_context(requests.Session())
        self.url, self.service = self.serve("both.yaml", "production", "staging")
        for key in REGIONS:
            self.set_answer(key, Answer.LEADER)

    def serve(self, name, *clusters):
        server = self._stack.enter_context(ServePort(("127.0.0.1", 0)))
        address = f"127.0.0.1:{server.server_address[1]}"
        file = self.fleet.write(name, *clusters)
        file.write_text(f"{file.read_text()}serve: {{address: '{address}'}}")
        state = self._folder / file.stem
        state.mkdir()
        server.service = WatchedRegions(read_plan(Options(file=file, api=ApiSettings())), state, SystemClock())
        self._stack.callback(server.service.stop)
        for watched in server.service.regions.values():
            watched._snapshot_collector.stop()
            watched.history.availability = lambda *_, **__: [entry("web")]
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self._stack.callback(server.shutdown)
        return f"http://{address}", server.service

    def set_answer(self, key, answer):
        exporter = self.service.regions[key].exporter
        tolerated = 0 if answer is Answer.LEADER else None
        servers = quorum.Quorum({"nomad-1": quorum.Server("nomad-1", answer)}, tolerated=tolerated)
        status = exporter.status()._replace(quorum=servers)
        exporter.status = lambda: status

    def sign_in(self, *clusters):
        for cluster in clusters:
            self.browser.post(self.url, {"cluster": cluster, "token": f"{cluster}-operator"}).raise_for_status()

    def get(self, link="", **headers):
        return self.browser.get(f"{self.url}/{link}", headers=headers).text

    def tones(self):
        return re.findall(r'class="card (\w+)', section(self.get(), "regions"))

    def report(self, *words, **variables):
        """Run the command in a shell that points at staging."""
        shell = {"NOMAD_ADDR": self.fleet.balancers[STAGING].url, "NOMAD_TOKEN": "staging-operator"}
        return CliRunner().invoke(report_command, words, env=shell | variables, catch_exceptions=False)


@pytest.fixture
def company(tmp_path, monkeypatch):
    """Every test also checks that no token has reached another cluster."""
    of_fleet = Address.answer

    def answer(address, path, region, token):
        if token.startswith(address.cluster) and not address.is_down:
            if path == "/v1/acl/token/self":
                return 200, {"AccessorID": "a", "Type": "management"}
            if path.endswith(("/allocations", "/nodes", "/tokens")):
                return 200, []
        return of_fleet(address, path, region, token)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Address, "answer", answer)
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    monkeypatch.setattr(RegionExporter, "problems", lambda _: [])
    with ExitStack() as stack:
        found = Company(tmp_path, stack)
        yield found
        assert set() == found.fleet.leaks()


def places(done):
    return [f"{row['cluster']}/{row['region']}" for row in csv.DictReader(done.stdout.splitlines())]


def test_the_home_page_lists_all_open_incidents_and_a_row_for_each_region(company):
    company.service.regions[STAGING].exporter.region_state.alert_store.learn([down("web")], NOW)
    assert "web" not in company.get()
    company.sign_in("production", "staging")

    page = company.get()

    assert ["web (group g) is down", *ALL] == names(page)
    assert "staging/eu" in section(page, "open")
    assert ["resolved", "resolved", "critical"] == company.tones()
    link = re.findall(r'href="([^"]*)', section(page, "regions"))[-1]
    assert '<p class="dim">staging/eu</p>' in company.get(link)


def test_an_unreachable_region_is_not_asked_and_does_not_look_healthy(company):
    company.set_answer(US, Answer.SILENT)
    company.sign_in("production")

    assert ["resolved", "critical", "expired"] == company.tones()
    assert "may lack incidents of production/us, staging/eu" in company.get()
    assert "production/us: No Nomad server" in company.get("jobs")
    assert "staging/eu: Sign in" in company.get("jobs")
    assert "production-operator" not in company.fleet.servers[US].tokens


@pytest.mark.parametrize("link", ["", "jobs", "report"])
def test_regions_are_asked_at_the_same_time(company, monkeypatch, link):
    """Each region answers only when all have been asked. Asked in turn, the first ones would time out."""
    everyone = threading.Barrier(len(REGIONS), timeout=20)
    asked = set()
    # With a login for Nomad, `serve` verifies the token before anything else.
    plans = company.service.plan.regions
    with_login = replace(plans[EU].exporter, api=ApiSettings(http_auth="serve:secret"))
    plans[EU] = replace(plans[EU], exporter=with_login)

    def answer(address, *_):
        if address not in asked:
            asked.add(address)
            everyone.wait()
        return 403, "Permission denied"

    monkeypatch.setattr(Address, "answer", answer)

    assert "No Nomad server can verify" not in company.get(link)
    assert len(REGIONS) == len(asked)


def test_signing_in_or_out_keeps_the_other_clusters(company):
    other_serve, _ = company.serve("staging.yaml", "staging")
    company.sign_in("production", "staging")

    company.browser.post(other_serve, {"cluster": "staging", "token": "staging-operator"})
    company.browser.post(company.url, {"cluster": "staging"})

    assert ["resolved", "resolved", "expired"] == company.tones()
    company.browser.post(company.url)
    assert ["expired"] * 3 == company.tones()


def test_jobs_of_one_name_stay_apart_and_can_be_filtered(company):
    company.sign_in("production", "staging")

    for query, expected in (("", [EU, US, STAGING]), ("cluster=production", [EU, US]), ("region=eu", [EU, STAGING])):
        assert expected == re.findall(r'"job\?cluster=(\w+)&amp;region=(\w+)', company.get(f"jobs?{query}"))
    assert 'href="jobs?cluster=production&amp;region=us&amp;q=web"' in company.get("jobs?q=web")
    assert "Jobs in production/us" in company.get("jobs?region=us")
    assert ALL == names(company.get("job?namespace=default&job=web"))


def test_a_token_in_the_header_needs_a_named_cluster(company):
    header = {"X-Nomad-Token": "production-operator"}

    for path in ("", "jobs", "job", "report", "history"):
        for query in ("", "region=us"):
            company.get(f"{path}?namespace=default&job=web&{query}", **header)

    assert not any("production-operator" in server.tokens for server in company.fleet.servers.values())
    assert ["web"] * 2 == names(company.get("jobs?cluster=production", **header))


def test_the_report_covers_every_configured_region_and_options_override_the_environment(company):
    of_staging, _ = company.serve("staging.yaml", "staging")

    for words, expected in (((), ALL), (("--cluster", "production"), ALL[:2]), (("--region", "us"), ALL[1:2])):
        done = company.report(
            "-f", "both.yaml", "--format", "csv", *words, OUTRIDER_HISTORY=of_staging, NOMAD_REGION="eu"
        )
        assert expected == places(done), done.output
    one = json.loads(company.report("-f", "both.yaml", "--region", "us", "--format", "json").stdout)
    assert US == (one["cluster"], one["region"])
    assert "several clusters" in company.report("-f", "both.yaml", "--token", "staging-operator").stderr


def test_every_format_names_the_regions_that_were_not_read(company):
    company.set_answer(US, Answer.SILENT)
    company.set_answer(STAGING, Answer.SILENT)

    for form in ("text", "markdown", "csv"):
        output = company.report("-f", "both.yaml", "--format", form).output
        assert set(ALL[1:]) == set(re.findall(r"(\S+) was not read", output))
    found = json.loads(company.report("-f", "both.yaml", "--format", "json").stdout)
    assert [US, STAGING] == [(region["cluster"], region["region"]) for region in found["unread"]]
    assert 2 == company.report("-f", "both.yaml", "--region", "us").exit_code


@pytest.mark.parametrize("has_same_networks", [False, True])
def test_without_settings_serve_picks_the_callers_cluster_or_refuses(company, has_same_networks):
    company.fleet.has_same_networks = company.fleet.has_keys = has_same_networks
    of_production, _ = company.serve("production.yaml", "production")
    nomad = ApiSettings(address=company.fleet.balancers[STAGING].url, token="staging-operator")

    def notes(**source):
        return "".join(HistorySource(**source).read(nomad, "eu", "default", "web").notes)

    assert "" == notes(url=company.url)
    assert "is in cluster staging, not in production" in notes(url=company.url, cluster="production")
    assert "is in another cluster" in notes(url=of_production)
    assert ["staging/eu"] == places(company.report("--history", company.url, "--format", "csv"))
    assert "(409)" in company.report("--history", company.url, "--cluster", "production").stderr
    assert "(409)" in company.report("--history", of_production).stderr


def test_stored_commands_without_an_address_get_one(company):
    arguments = "-namespace default 'nomad job stop -address x' 0"
    with_place = "nomad job status -address http://a:1 -region us bad"
    record = down(lasted=10)
    stored = f"nomad job revert {arguments}", "outrider why", with_place
    snapshot = JobSnapshot(record.job, (record.opened_at,), NOW, next=stored)
    company.service.regions[US].incident_history.take([record], NOW, [snapshot])
    company.sign_in("production")

    evidence = section(company.get(f"{LINK}&at={record.opened_at:.0f}"), "evidence")

    place = f"-address {company.fleet.servers[US].url} -region us"
    expected = [f"nomad job revert {place} {arguments}", f"outrider why {place} -cluster production", with_place]
    assert expected == list(map(without_tags, re.findall(r'"command">(.*?)</pre>', evidence)))


def rename(company, **names):
    file = Path("both.yaml")
    settings = yaml.safe_load(file.read_text())
    for cluster in settings["clusters"]:
        cluster["name"] = names.get(cluster["name"], cluster["name"])
    file.write_text(yaml.safe_dump(settings))
    company.service.follow(read_plan(Options(file=file, api=ApiSettings())))


def test_a_link_with_the_former_name_of_a_cluster_still_opens(company):
    rename(company, staging="test")

    answers = (company.browser.get(f"{company.url}/{path}?cluster=staging") for path in ("jobs", "metrics"))

    assert [200, 200] == [answer.status_code for answer in answers]


def test_a_visitors_token_does_not_follow_a_name_to_another_cluster(company):
    company.sign_in("staging")

    rename(company, staging="production", production="staging")
    company.get("jobs")

    assert set() == company.fleet.leaks()
