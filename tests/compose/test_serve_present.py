"""The web pages and `outrider why` describe an open incident by what is down now. A simulated region feeds them."""

import json
import math
import re
from dataclasses import replace
from html import unescape
from urllib.parse import urlencode, urlsplit

import pytest

from compose.serve.http import runbooks
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, plan_of
from compose.serve.running.service import WatchedRegions
from compose.serve.web.open_alerts import open_alerts_answer
from compose.serve.web.pages import Visit
from compose.serve.web.site import Site
from compose.settings.file import parse_settings
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import Brief
from telemetry.apis.nomad_api import ApiSettings
from telemetry.scrape.endpoint import query_of
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from tests.compose.test_serve_pages import AclNomad, names, section
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.world import Delivery, World

STRANGER = ""
IN_OTHER_NAMESPACE = {"namespace": "default", "meta": {"outrider_depends_on": "shop/db"}}
DB_IS_DOWN = re.compile(r"\b(db|api)\b[^.;]*\b(is|are) down|[Ff]ix (job )?(shop/)?db")


class Outage:
    """The jobs api and worker need db. The pages of a real `serve` show the state of the simulated one."""

    def __init__(self, folder, nomad, delivery):
        self.world, self.broken, self.site = World(1, delivery), set(), Site()
        self.jobs = {}
        servers = [{"name": "server-1", "address": nomad.target.address}]
        settings = parse_settings(json.dumps({"cluster": "prod", "servers": servers, "alertmanager": "127.0.0.1:1"}))
        options = Options(file=folder / "o.yaml", api=ApiSettings(token="serve"))
        plan = plan_of(settings, options, Standalone() if delivery is Delivery.NOTIFY else None)
        self.service = WatchedRegions(plan, folder, SystemClock())
        self.watched = self.service.regions["prod", "global"]

    def begin(self, **of_worker):
        for name, more in (("db", {}), ("api", {"needs": "db"}), ("worker", {"needs": "db"} | of_worker)):
            job = Job(self.world.region, name, provider="nomad", restarts=math.inf, restart_seconds=12.0, **more)
            job.crashes = lambda _, name=name: name in self.broken
            self.jobs[name] = job.submit()
        self.world.region.advance(600.0)
        with self.world.network.installed():
            self.world.first.start()
        self._connect()
        return self.run(60).fail("db").run(5).fail("api", "worker").run(70)

    def _connect(self):
        process, watched = self.world.first, self.watched
        watched._snapshot_collector.stop()
        watched._log_collector.stop()
        watched.exporter.region_state, watched.exporter.clock = process.region_state, process.clock
        if self.world.delivery is Delivery.NOTIFY:
            watched.delivery.notifier.answers = process.delivery.notifier.answers
            watched.delivery._feed = process.delivery.notifier.memory.feed
        else:
            watched.delivery._feed = process.delivery.feed

    def fail(self, *jobs):
        self.broken.update(jobs)
        for name in jobs:
            for allocation in self.jobs[name].live():
                allocation.crash()
        return self

    def repair(self, *jobs):
        self.broken.difference_update(jobs)
        return self

    def run(self, seconds):
        with self.world.network.installed(), self.world.webhook.installed():
            self.world.run(seconds)
        return self

    @property
    def now(self):
        return self.world.first.clock.wall()

    @property
    def link(self):
        """The signed link of the first message."""
        return "incident?" + re.search(r"/incident\?(\S+)", self.world.webhook.attempts[0].text)[1]

    def answer(self, link, visitor, form=None):
        cookie = ""
        if visitor:
            sign_in = Visit("/", {}, "", self.now, is_secure=True, form={"cluster": "prod", "token": visitor})
            cookie = self.site.answer(self.service, sign_in).headers["Set-Cookie"]
        parts = urlsplit(link.replace("&amp;", "&"))
        visit = Visit(f"/{parts.path}", query_of(parts.query), cookie, self.now, is_secure=True)
        page = self.site.answer(self.service, visit)
        if form is None:
            return page
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.body.decode()))
        return self.site.answer(self.service, replace(visit, form=fields | form))

    def get(self, link, visitor="root"):
        return self.answer(link, visitor).body.decode()

    def first_link(self):
        """The link of the first row of the home page."""
        return re.search(r'<a class="card[^>]*href="(incident[^"]*)', self.get(""))[1]

    def open_pages(self, visitor="root"):
        """What `outrider why` gets about the jobs that are down."""
        body = open_alerts_answer(self.service, {}, visitor, self.now, needs_token=False).body
        return [alert for alert in json.loads(body)["alerts"] if alert["name"] == "NomadJobDown"]


@pytest.fixture
def start(tmp_path, monkeypatch):
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    nomad = AclNomad("server-1", leads=True)
    started = []

    def outage(delivery=Delivery.NOTIFY, **of_worker):
        started.append(Outage(tmp_path, nomad, delivery))
        return started[-1].begin(**of_worker)

    yield outage
    for each in started:
        each.service.stop()
    nomad.close()


def heading(page):
    return unescape(re.search(r"<h1>(.*?)</h1>", page)[1])


def card(page):
    """Return the part of an incident's page that is about the present."""
    return unescape(re.search(r"(?s)<h1>.*?</div>", page)[0])


def unsigned(link):
    return link.partition("&signature=")[0]


@pytest.mark.parametrize("delivery", [Delivery.NOTIFY, Delivery.DIRECT])
def test_an_open_incident_is_about_the_job_that_stays_down(start, delivery):
    outage = start(delivery)
    earlier_link = outage.first_link()
    assert "shop/db is down, and 2 jobs that need it" == heading(outage.get(earlier_link))

    outage.repair("db", "api").run(120)

    assert "shop/worker is down" == names(outage.get(""))[0]
    assert "exported_job=worker" in outage.first_link()
    for page in map(outage.get, (earlier_link, outage.first_link(), re.sub(r"&amp;at=\d+", "", earlier_link))):
        assert ("shop/worker is down", None) == (heading(page), DB_IS_DOWN.search(card(page)))
        assert "code 1" in card(page)
        assert re.search(r"(?s)worker</a><td>is down.*db</a><td>resolved.*api</a><td>resolved", section(page, "jobs"))
        assert 'job=worker">Job<' in page
    [alert] = outage.open_pages()
    assert ("shop/worker is down", None) == (alert["incident"][1], DB_IS_DOWN.search(alert["cause"]))


def test_each_job_that_stays_down_has_its_own_error(start):
    outage = start()
    assert "code 1" not in section(outage.get(outage.first_link()), "jobs")

    page = outage.repair("db").run(120).get(outage.first_link())

    assert "shop/api and shop/worker are down" == heading(page)
    assert "Each has its own error now" in card(page)
    assert re.search(r"worker</a><td>is down<br>.*code 1", section(page, "jobs"))


def test_an_ended_incident_and_the_week_say_what_happened(start):
    outage = start()
    link = outage.first_link()

    outage.repair("db", "api").run(120).repair("worker").run(120)

    assert "shop/db was down, and 2 jobs that needed it" == heading(outage.get(link)) == names(outage.get(""))[0]
    assert "Job shop/db was down, and 2 jobs" in outage.get("week")
    assert "shop/api, shop/db and shop/worker work again" == heading(outage.get(outage.link, STRANGER))


def test_the_link_of_an_ended_incident_names_the_jobs_that_an_update_has_called_over(start):
    outage = start().repair("db", "api").run(320).repair("worker").run(120)
    assert outage.world.webhook.attempts[-1].text.startswith("RESOLVED: shop/worker works again")

    page = outage.get(outage.link, STRANGER)

    assert "shop/api, shop/db and shop/worker work again" == heading(page)
    assert "Affected: shop/api, shop/db, shop/worker" in page


def test_the_signed_link_shows_the_present_and_says_so(start):
    outage = start().repair("db", "api").run(120)

    page = outage.get(outage.link, STRANGER)

    assert ("shop/worker is down", None) == (heading(page), DB_IS_DOWN.search(card(page)))
    assert (True, False) == ("This is the state at" in page, "last message" in page)


def test_the_reader_of_a_link_ends_a_quiet_hour_and_the_timeline_has_each_answer_once(start):
    outage = start()
    assert "End the quiet hour" not in outage.get(outage.link, STRANGER)
    for _ in range(2):
        outage.run(1).answer(outage.link, STRANGER, {"action": "quiet"})
    assert re.search(r"(?s)Quiet</b> until.*End the quiet hour", outage.get(outage.link, STRANGER))

    for _ in range(2):
        outage.run(1).answer(outage.link, STRANGER, {"action": "end-quiet"})

    assert [] == outage.watched.answers.silences()
    answers = re.findall(r"<td>(Quiet[^<,]*?)(?:,| by)", section(outage.get(outage.link), "timeline"))
    assert ["Quiet for 1 hour", "Quiet hour ended"] == answers


def test_a_job_that_runs_again_is_recovering_until_its_page_ends(start):
    outage = start()
    link = outage.first_link()

    outage.repair("db", "api", "worker").run(25)

    title = "shop/api, shop/db and shop/worker are recovering"
    assert [title] * 2 == [heading(outage.get(link)), heading(outage.get(outage.link, STRANGER))]
    assert "db</a><td>is recovering" in section(outage.get(link), "jobs")
    assert "down" not in heading(outage.get(""))


def test_an_outage_has_one_duration_on_its_card_its_page_the_report_and_in_its_end(start):
    outage = start()
    link = outage.first_link()

    outage.repair("db", "api", "worker").run(120)

    [seconds] = set(re.findall(r"outage lasted (\dm \d+s)", outage.world.webhook.attempts[-1].text))
    assert all(f"lasted {seconds}" in outage.get(page) for page in ("", link))
    assert f'"Duration">{seconds}<' in outage.get("week")


def test_signing_in_on_a_link_keeps_its_buttons(start):
    outage = start()
    assert 'name="token"' in outage.get(outage.link, STRANGER)

    answer = outage.answer(outage.link, STRANGER, {"cluster": "prod", "token": "shop"})

    page = outage.get(answer.headers["Location"].removeprefix("./"), "shop")
    assert ('value="acknowledge"' in page, 'id="timeline"' in page) == (True, True)


def links_in(page):
    """Return the addresses of our own pages in *page*."""
    found = map(unescape, re.findall(r'<a [^>]*href="([^"#]*)', page))
    return [address for address in found if not address.startswith("http")]


def test_every_link_from_a_signed_page_leads_back_to_its_buttons(start):
    outage = start()
    signed = outage.link

    for address in links_in(outage.get(signed, "shop")):
        if address.startswith("runbooks/"):
            page = runbook_at(outage, address)
        else:
            page = outage.get(address.removeprefix("./"), "shop")
        assert [] == [each for each in links_in(page) if "signature" not in each], address
        back = unescape(re.search(r'href="(?:\.\./)?([^"]*)">Back to the incident', page)[1])
        assert query_of(signed.partition("?")[2]) == query_of(back.partition("?")[2])


def runbook_at(outage, address):
    parts = urlsplit(address)
    alert, query = parts.path.removeprefix("runbooks/").removesuffix(".md"), query_of(parts.query)
    return runbooks.page(outage.service.plan.settings, alert, query)[0] if alert else runbooks.index(query)


@pytest.mark.parametrize("path", ["incident?", "job?"])
def test_the_pages_of_its_jobs_have_the_buttons_of_a_signed_link(start, path):
    outage = start()
    address = next(each for each in links_in(outage.get(outage.link, "shop")) if each.startswith(path))

    page = outage.get(address, "shop")

    action = re.search(r'<form method="post" action="([^"]*)" class="buttons"', page)[1]
    outage.answer(action, STRANGER, {"action": "acknowledge"})
    assert 'id="acknowledged"' in outage.get(address, "shop")
    forged = outage.get(address.replace("signature%3D", "signature%3D0"), "shop")
    assert (False, False) == ("undo-acknowledgement" in forged, "Back to the incident" in forged)


def test_a_signed_link_gives_no_buttons_to_another_incident(start):
    outage = start(meta={"outrider_down_after": "5m"})
    via = "&" + urlencode({"via": outage.link.partition("?")[2]})

    outage.repair("db", "api").run(300)

    for address in (outage.first_link(), "job?namespace=shop&job=worker"):
        page = outage.get(address + via, "shop")
        assert (True, False) == ("Back to the incident" in page, 'value="acknowledge"' in page)


def test_a_present_cause_needs_the_rights_to_its_namespaces(start):
    outage = start().repair("db").run(120)
    workload = outage.world.first.region_state.workload
    present_page, text = workload.present_page, "Variable salaries was changed."
    of_hr = {"cause": Cause(CauseKind.VARIABLE, "salaries", namespace="hr"), "text": text}
    workload.present_page = lambda subject: replace(present_page(subject), brief=Brief(cause=text, step=text), **of_hr)

    def shown(visitor):
        return ["salaries" in each for each in (outage.get(outage.link, visitor), str(outage.open_pages(visitor)))]

    assert ([True, True], [False, False]) == (shown("root"), shown("shop"))
    assert "salaries" in section(outage.get(outage.link), "jobs")


def test_a_hidden_job_keeps_the_title_hidden_only_while_it_is_down(start):
    outage = start(**IN_OTHER_NAMESPACE)
    assert "shop/api and shop/db are down, in a larger incident" == names(outage.get("", "shop"))[0]

    home = outage.repair("db", "worker").run(120).get("", "shop")

    assert ("shop/api is down", False) == (names(home)[0], "worker" in home)


def test_a_signed_link_is_not_resolved_for_a_visitor_whose_own_jobs_work_again(start):
    outage = start(**IN_OTHER_NAMESPACE).repair("db", "api").run(120)

    page = outage.get(outage.link, "shop")

    assert ("worker is down", True) == (heading(page), 'value="acknowledge"' in page)


def test_a_job_that_pages_after_the_end_of_an_incident_has_its_own(start):
    outage = start(meta={"outrider_down_after": "5m"}).repair("db", "api").run(300)

    assert "shop/db was down, and 1 job that needed it" == heading(outage.get(outage.link))
    assert "shop/worker is down" == names(outage.get(""))[0]


def test_a_flapping_job_that_works_has_no_heading_that_says_down(start):
    outage = start().repair("db", "api", "worker").run(120).fail("worker").run(70).repair("worker").run(70)
    link = "incident?" + re.search(r"/incident\?(\S+)", outage.world.webhook.attempts[-1].text)[1]

    headings = names(outage.get(""))[0], heading(outage.get(link)), heading(outage.get(link, STRANGER))

    assert {"shop/worker works again (flapping)"} == set(headings)


@pytest.mark.parametrize("visitor", [STRANGER, "root"])
def test_an_acknowledgement_can_be_undone(start, visitor):
    outage = start()
    link = unsigned(outage.link) if visitor else outage.link
    assert "covers this outage, for a day at most" in outage.get(link, visitor)
    outage.answer(link, visitor, {"action": "acknowledge"})
    assert re.search(
        r'(?s)Acknowledged.*a day at most.*class="choices".*value="undo-acknowledgement"', outage.get(link, visitor)
    )

    answer = outage.answer(link, visitor, {"action": "undo-acknowledgement"})

    page = outage.get(link, visitor)
    assert (303, True, False) == (answer.status, 'value="acknowledge"' in page, "undo-acknowledgement" in page)
    assert "Nobody has acknowledged it" in outage.run(900).world.webhook.attempts[-1].text


def test_a_token_that_may_only_read_cannot_undo_an_acknowledgement(start):
    outage = start()
    outage.answer(outage.link, STRANGER, {"action": "acknowledge"})
    key = re.search(r'name="key" value="([^"]*)', outage.get(outage.link, STRANGER))[1]
    outage.site._form_token = lambda *_, **__: "valid"
    form = {"action": "undo-acknowledgement", "cluster": "prod", "region": "global", "key": key, "form_token": "valid"}

    answer = outage.answer(unsigned(outage.link), "shop", form)

    page = answer.body.decode()
    assert (403, True) == (answer.status, "may not change its subject" in page)
    assert (True, False) == ('id="acknowledged"' in page, "undo-acknowledgement" in page)
