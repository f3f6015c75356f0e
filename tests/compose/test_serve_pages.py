"""The web pages of `outrider serve`, with a faked Nomad that has ACLs. No reader runs, so each test sets the state."""

import json
import re
import threading
import time
from html import unescape
from urllib.parse import unquote, urlsplit

import pytest
from msgspec.structs import replace

from compose.serve.evidence import month
from compose.serve.evidence.recorded import IncidentHistory
from compose.serve.evidence.snapshots import JobSnapshot
from compose.serve.evidence.unreachable import Reachability
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from compose.serve.web import jobs
from compose.serve.web.pages import Visit
from compose.serve.web.site import Site
from compose.serve.web.visitors import SESSIONS_MAX, VisitorSessions
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.records import AlertRecord, Ending, SharedIncident
from telemetry.alerting.stored import unpacked
from telemetry.apis.nomad_api import ApiSettings
from telemetry.changes.change import Change, ChangeKind, FoundChange, job_topic
from telemetry.cluster.quorum import Server, quorum_of
from telemetry.history import change_tables
from telemetry.history.availability import (
    AvailabilityState,
    JobAvailability,
    JobRuns,
    Outage,
    Outcome,
    StoredRun,
    Times,
)
from telemetry.jobs.budget import Budget, Verdict
from telemetry.jobs.workload import Workload
from telemetry.nomad.answers import Answer
from telemetry.scrape.endpoint import query_of
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from tests.compose.why.bodies import recorded, show
from tests.harness.waiting import wait_until
from tests.telemetry.alerting.test_stored_details import opened, through_older_peer
from tests.telemetry.watching.fake_nomad import FakeNomad

NOW, DAY = float(int(time.time())), 86_400.0
ODD = "a\"b'/<script>{{7*7}}&c"
LINK = "incident?alert=NomadJobDown&namespace=default&exported_job=bad"
DENIED = 403, {}, b"Permission denied"


def submission(namespace, name, at=NOW - 200):
    change = Change(at=at, kind=ChangeKind.VERSION, namespace=namespace, name=name, text="Version 7 changed the image")
    return FoundChange(change, str(at), frozenset({job_topic(namespace, name)}))


class AclNomad(FakeNomad):
    """The token "root" may do anything, and "serve" may read anything. Any other may read the jobs of one namespace."""

    def answer(self, path, query):
        token, namespace = self.requests[-1][1].get("X-Nomad-Token", ""), query.get("namespace", [""])[0]
        if path == "/v1/acl/token/self" and token:
            kind = "management" if token == "root" else "client"
            return 200, {}, json.dumps({"AccessorID": "a", "Type": kind}).encode()
        is_own = token == namespace != "" and path.startswith(("/v1/job", "/v1/allocations"))
        if token not in {"root", "serve"} and not is_own:
            return DENIED
        if path == "/v1/allocations":
            return 200, {}, b'[{"ID": "1", "TaskStates": {"t": {}}}]'
        if path.startswith("/v1/client/fs/logs/"):
            return 200, {}, b"the password is hunter2\n"
        is_probe = path == "/v1/acl/tokens" or (path.endswith("/allocations") and path not in self.answers)
        return (200, {}, b"[]") if is_probe else super().answer(path, query)


class Pages:
    def __init__(self, folder, nomad, history):
        file = folder / "o.yaml"
        file.write_text(
            f'cluster: c\nservers: [{{name: s1, address: "{nomad.target.address}"}}]\nserve: {{history: {history}}}'
        )
        self.service = WatchedRegions(
            read_plan(Options(file=file, api=ApiSettings(token="serve"))), folder, SystemClock()
        )
        self.watched, self.site = self.service.regions["c", "global"], Site()

    def store(self, *records, snapshots=()):
        """Store ended records. The alert store gets the open ones, and no snapshot is taken of them."""
        self.watched._snapshot_collector.stop()
        self.watched.exporter.region_state.alert_store.learn([each for each in records if not each.ended_at], NOW)
        self.watched.incident_history.take(records, NOW, snapshots, keeps_logs=True)

    def changed(self, *found):
        with self.watched.history._store.past() as database:
            change_tables.write(database, found, {})

    def answer(self, link, visitor="root"):
        form = {"cluster": "c", "token": visitor}
        cookie = self.site.answer(self.service, Visit("/", {}, "", NOW, is_secure=True, form=form)).headers
        parts = urlsplit(unescape(link))
        request = Visit(f"/{parts.path}", query_of(parts.query), cookie["Set-Cookie"], NOW, is_secure=True)
        return self.site.answer(self.service, request)

    def get(self, link, visitor="root"):
        return self.answer(link, visitor).body.decode()

    def has(self, *found, outages=(), runs=None):
        job_history = self.watched.history
        job_history.availability = lambda *_, **__: list(found)
        job_history.outages, job_history.runs = lambda *_: list(outages), lambda *_: runs or JobRuns()


@pytest.fixture
def nomad():
    fake = AclNomad("s1", leads=True)
    show(fake, "bad")
    yield fake
    fake.close()


@pytest.fixture
def serve(tmp_path, nomad, monkeypatch):
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    monkeypatch.setattr("compose.serve.evidence.collector.PAUSE_SECONDS", 0.02)
    monkeypatch.setattr(month, "REUSE", 0)
    monkeypatch.setattr(month, "TIMEOUT_SECONDS", 60.0)
    started = []

    def start(history="{}"):
        started.append(Pages(tmp_path, nomad, history))
        return started[-1]

    yield start
    for each in started:
        each.service.stop()


def down(job="bad", ago=100.0, lasted=0.0, namespace="default", shared_incident=None, **more):
    more = {
        "about": shared_incident.title if shared_incident else f"Job {namespace}/{job} is down.",
        "shared_incident": shared_incident,
    } | more
    ended_at, incident = lasted and NOW - ago + lasted, shared_incident.incident if shared_incident else ""
    return unpacked(
        [AlertRecord("NomadJobDown", (namespace, job, "g"), NOW - ago, 1, incident, ended_at=ended_at, **more)]
    )[0]


def entry(job, state=AvailabilityState.UP, share=1.0, namespace="default", days=(), **more):
    slices = (*days, *(Times(DAY),) * (30 - len(days)))
    fields = {"team": "", "type": "service", "up_seconds": DAY, "down_seconds": 0.0, "unknown_seconds": 0.0} | more
    return JobAvailability(
        namespace=namespace, job=job, state=state, off_seconds=0.0, availability=share, slices=slices, **fields
    )


def section(page, name):
    return unescape(re.search(rf'(?s)<section id="{name}">.*?</section>', page)[0])


def without_tags(html):
    return unescape(re.sub(r"<[^>]*>", "", html))


def names(page):
    return [unescape(each) for each in re.findall(r'<a class="card[^>]*><b>([^<]*)', page)]


def take_snapshot(pages, record):
    pages.watched.exporter.region_state.alert_store.learn([record], NOW)
    wait_until(lambda: pages.service.tend() or pages.watched.incident_history.snapshots, 30, "the evidence is stored")


@pytest.mark.parametrize("keeps_logs", [True, False])
def test_an_incident_keeps_its_evidence_when_the_job_changes(serve, nomad, tmp_path, keeps_logs):
    """Logs are read only if they may be stored, and shown only to a token that may read them."""
    pages = serve(f"{{logs: {keeps_logs}}}")
    [failed] = [each["ID"][:8] for each in recorded()["bad"]["allocations"] if each["ClientStatus"] == "failed"]
    take_snapshot(pages, down())
    show(nomad, "room", "bad")

    page = pages.get(LINK)

    for words in ("exited with code 3", "Terminated", f"{failed} failed", "Version 1 was submitted", "job revert"):
        assert (True, False) == (words in section(page, "evidence"), words in section(page, "now")), words
    assert "No client fits: memory exhausted" in section(page, "now")
    assert keeps_logs == ("hunter2" in page) == ("hunter2" in (tmp_path / "incidents@c@global.json").read_text())
    assert keeps_logs == any("/logs/" in each for each in nomad.asked_with("serve"))
    without_logs = section(pages.get(LINK, "default"), "evidence")
    assert (True, False, keeps_logs) == tuple(each in without_logs for each in (failed, "hunter2", "read-logs"))
    assert not any("exited" in pages.get(LINK, each) for each in ("other", ""))


def test_evidence_has_nothing_from_outside_the_namespace(serve, nomad):
    """`why` would suggest jobs of a similar name in any namespace."""
    pages = serve()

    take_snapshot(pages, down("purged"))

    assert {"default"} == {query_of(urlsplit(each).query).get("namespace") for each in nomad.seen if "/job" in each}
    assert "Outrider could not read the job" in pages.get(LINK.replace("bad", "purged"))


def test_a_refused_token_of_serve_is_named_in_place_of_the_evidence(serve, nomad):
    nomad.answers["/v1/job/bad/versions"] = DENIED
    pages = serve()

    take_snapshot(pages, down())

    assert "Nomad refused the token of <code>outrider serve</code>" in section(pages.get(LINK), "evidence")


def test_an_old_link_opens_its_own_outage(serve):
    """All three outages have the same incident number. A link without a time offers the earlier ones."""
    pages = serve()
    records = [
        down(ago=9 * DAY, lasted=60, cause="first"),
        down(ago=200, lasted=60, cause="second"),
        down(cause="third"),
    ]
    pages.store(*records)

    def cause(more):
        return re.findall(r'id="cause">(\w+)', pages.get(LINK + more))

    for each in records:
        assert [each.cause] == cause(f"&fired={each.opened_at + 8:.0f}") == cause(f"&at={each.opened_at:.0f}")
    assert ["third"] == cause("") == cause("&fired=soon")
    assert [] == cause(f"&fired={NOW - 5 * DAY:.0f}")
    assert f"at={records[0].opened_at:.0f}" in pages.get(LINK)


def test_an_incident_begins_with_its_culprit_and_lists_only_its_own_changes(serve):
    pages, shared_incident = (
        serve(),
        SharedIncident("1f", "Job db is down, and 1 job", "JOB data/db", NOW - 130, NOW - 100, is_page=True),
    )
    records = (
        down(shared_incident=shared_incident, cause="It needs data/db."),
        down("db", 99, 0, "data", shared_incident, cause="Disk error."),
    )
    pages.changed(*(submission(*job) for job in (("default", "bad"), ("data", "db"), ("default", "unrelated"))))
    snapshots = [
        JobSnapshot(each.job, (each.opened_at,), NOW, f"State of {each.job[1]}", each.cause) for each in records
    ]
    pages.store(*records, snapshots=snapshots)

    page, partly = (pages.get(f"{LINK}&incident=1f", each) for each in ("root", "default"))

    assert re.search(r"(?s)Disk error.*>data/db<.*>bad<.*Next command.*Runbook<.*<details.*State of db", page)
    assert ["data/db", "bad"] == re.findall(r">([^<>]+)</a>: Version 7 changed", page)
    assert (True, None) == ("State of bad" in partly, re.search(r"\bdb\b|Disk error", partly))


@pytest.mark.parametrize(("visitor", "more"), [("root", ""), ("default", ',namespace=~"default"')])
def test_the_silence_of_a_shared_incident_covers_only_what_the_visitor_sees(serve, visitor, more):
    pages, shared_incident = (
        serve(),
        SharedIncident("1f", "2 jobs failed", "NomadJobDown", NOW - 130, NOW - 100, is_page=True),
    )
    pages.store(down(shared_incident=shared_incident), down("payroll", 99, 0, "hr", shared_incident))

    [link] = re.findall(r'silences/new\?filter=([^"]*)', pages.get(f"{LINK}&incident=1f", visitor))

    assert f'{{cluster="c",region="global",incident="1f"{more}}}' == unquote(link)


def test_a_token_that_cannot_be_verified_is_not_reported_as_invalid(serve, nomad):
    pages, form = serve(), {"cluster": "c", "token": "root"}
    nomad.close()

    answer = pages.site.answer(pages.service, Visit("/", {}, "", NOW, is_secure=True, form=form))

    assert (503, True, False) == (
        answer.status,
        "cannot be verified" in answer.body.decode(),
        "did not accept" in answer.body.decode(),
    )


def test_a_script_that_keeps_signing_in_signs_nobody_else_out():
    sessions = VisitorSessions()
    mine = sessions.replace("", {"c": "operator"}, NOW)
    first, *_ = (sessions.replace("", {"c": "script"}, NOW) for _ in range(SESSIONS_MAX + 5))

    assert ({"c": "operator"}, {}) == (sessions.tokens(mine, NOW), sessions.tokens(first, NOW))


@pytest.mark.parametrize(("ending", "word"), [(Ending.TURNED_OFF, "Alerts off"), (Ending.STOPPED, "Stopped")])
def test_the_home_page_does_not_call_an_end_without_a_recovery_resolved(serve, ending, word):
    pages = serve()
    pages.store(down("muted", 900, 60, ending=ending))

    page = pages.get("")

    assert (True, False) == (f"{word} ·" in page, "Resolved" in page)


def test_the_home_page_lists_open_incidents_first(serve):
    pages, warning = serve(), {"alert": "NomadJobCrashLooping", "about": "Job x keeps failing."}
    pages.store(down("old", 900, 60), down(), replace(down(), **warning), replace(down("x", 10), **warning))

    page = pages.get("")

    assert ["bad (group g) is down", "x (group g) keeps failing", "old (group g) was down"] == names(page)
    assert page.index("1 of 1 job is down") < page.index("2 alerts") < page.index("Delivery")
    assert "Other alerts of this outage" in pages.get(LINK)
    assert "No incident" not in pages.get("", "")


def test_jobs_are_listed_worst_first_with_pagination_and_search(serve, monkeypatch):
    monkeypatch.setattr(jobs, "PAGE_JOBS", 4)
    pages = serve()
    pages.store(replace(down("warned"), alert="NomadJobCrashLooping"))
    pages.has(
        entry("calm", team="Shop"),
        entry("gone", AvailabilityState.GONE),
        entry("shaky", share=0.99999),
        entry("unseen", AvailabilityState.UNKNOWN, None),
        entry("warned"),
        entry("web", AvailabilityState.DOWN, namespace="prod", team="shop"),
    )

    assert ["prod/web", "warned", "unseen", "shaky"] == names(pages.get("jobs?page=x"))
    assert ["calm", "gone"] == names(pages.get("jobs?page=2")) == names(pages.get("jobs?page=" + "9" * 5_000))
    assert ["prod/web", "calm"] == names(pages.get("jobs?q=SHOP"))
    assert ["prod/web"] == names(pages.get("jobs?q=shop+down")) == names(pages.get("jobs", "prod"))
    assert "1 job, worst first" in pages.get("jobs", "prod")
    assert all(each in pages.get("jobs?q=default") for each in ("99.99 %", 'href="jobs?q=default&amp;page=2"'))
    assert ([], True) == (names(pages.get("jobs", "")), "Sign in" in pages.get("jobs", ""))


def test_visitors_share_one_read_but_a_new_alert_shows_at_once(serve, monkeypatch):
    monkeypatch.setattr(month, "REUSE", 10**9)
    pages = serve()
    pages.has(entry("a"), entry("web"))
    pages.get("jobs")
    pages.has()

    pages.store(down("web"))

    assert ["web", "a"] == names(pages.get("jobs"))


def test_a_slow_read_runs_in_the_background_and_delays_no_visitor(serve, monkeypatch):
    monkeypatch.setattr(month, "TIMEOUT_SECONDS", 0.0)
    pages, began, may_end = serve(), threading.Event(), threading.Event()
    pages.has(entry("old"))
    pages.get("jobs")
    pages.watched.history.availability = lambda *_, **__: (began.set(), may_end.wait(60)) and [entry("new")]
    pages.watched.month._renew_at = 0.0

    pages.service.tend()

    assert (True, ["old"]) == (began.wait(60), names(pages.get("jobs")))
    may_end.set()
    wait_until(lambda: names(pages.get("jobs")) == ["new"], 30, "the new read is shown")


@pytest.mark.parametrize(("is_down", "words"), [(True, ">Down<"), (False, ">Up</b>, is flapping")])
def test_a_flapping_job_that_serves_is_not_listed_as_down(serve, is_down, words):
    pages = serve()
    pages.has(entry("bad"))
    pages.watched.exporter.region_state.workload = workload = Workload()
    workload.is_down = lambda _: is_down
    pages.store(down(is_flapping=True))

    assert words in pages.get("jobs")


def test_the_job_that_holds_back_a_resolved_is_shown_in_its_new_incident(serve):
    pages = serve()
    old, new = (
        SharedIncident(name, "2 jobs failed", "NomadJobDown", at, at, is_page=True)
        for name, at in (("1f", NOW - 250), ("2f", NOW - 100))
    )
    held = replace(down("held", 99, shared_incident=new), incident="1f")
    pages.store(down(ago=250, lasted=60, shared_incident=old), down(shared_incident=new), held)

    found = pages.watched.incident_history.incidents(pages.watched.exporter.region_state.alert_store.records())

    assert [(2, 0), (1, NOW - 190)] == [(len(each.records), each.ended_at) for each in found]


def test_a_day_that_was_not_seen_is_not_drawn_as_up(serve):
    pages = serve()
    pages.has(entry("web", days=(Times(0, 0, DAY), Times(9, 0, 900), Times(DAY, 0.2), Times(), Times(DAY, 0, 20))))

    days = re.findall(r'<i class="(\w+)" title="From [^"]* UTC: ([^"]*)', pages.get("job?namespace=default&job=web"))

    assert ["unknown", "partly", "down", "off", *["up"] * 26] == [style for style, _ in days]
    assert ("unknown 1d 0h", "up 1d 0h, down 1s") == (days[0][1], days[2][1])


def test_the_page_of_a_job_links_each_outage_to_its_incident(serve, nomad):
    pages = serve()
    pages.store(down(ago=900, lasted=90, cause="first"), down(cause="second"))
    outages = Outage(NOW - 130, None, 130), Outage(NOW - 500, NOW - 495, 5), Outage(NOW - 930, NOW - 840, 90)
    pages.has(entry("bad", AvailabilityState.DOWN), outages=outages)

    page = pages.get("job?namespace=default&job=bad", "default")

    links = re.findall(r'href="([^"]*)">Incident', page)
    assert ["second", "first"] == [re.search(r'id="cause">(\w+)', pages.get(each))[1] for each in links]
    for words in (
        "Down for 5s",
        "No incident",
        "Version 1, current",
        "sleep 300",
        f"{nomad.url}/ui/jobs/bad@default?region=global",
    ):
        assert words in page
    assert "Version" not in pages.get("job?namespace=default&job=bad", "other")
    assert 404 == pages.answer("job?namespace=default").status


def test_the_page_of_a_job_with_a_target_has_its_budget(serve, monkeypatch):
    pages = serve()
    pages.has(entry("bad"))
    times = {"budget_seconds": 600, "left_seconds": -60, "down_seconds": 660, "unknown_seconds": 0}
    budget = Budget(
        namespace="default", job="bad", month="", target_percent=99.9, verdict=Verdict.MISSED, availability=0.9, **times
    )
    monkeypatch.setattr(pages.watched.history, "monthly_budgets", lambda _, months: dict.fromkeys(months, budget))

    assert "1m 0s over" in pages.get("job?namespace=default&job=bad", "default")
    assert "budget" not in without_tags(pages.get("job?namespace=default&job=bad", "other").partition("<main")[2])


def test_the_page_of_a_periodic_job_has_its_runs(serve):
    pages = serve()
    runs = StoredRun(NOW - 60, NOW - 55, Outcome.FAILED, "exit code 7"), StoredRun(NOW - 120, None, Outcome.MISSED)
    pages.has(entry("backup", AvailabilityState.FAILED, None, type="periodic"), runs=JobRuns(runs, NOW - 170, NOW + 30))

    page = pages.get("job?namespace=default&job=backup")

    assert re.search(
        r"(?s)Last success.*2m 50s ago.*Next launch.*in 30s.*Failed</b> after 5s.*exit code 7.*Missed", page
    )


@pytest.mark.parametrize(
    ("history", "words"), [("{enabled: false}", "serve.history.enabled"), ("{}", "cannot be read")]
)
def test_a_disabled_or_unreadable_history_is_not_shown_as_empty(serve, tmp_path, history, words):
    (tmp_path / "history@c@global.sqlite").mkdir()
    pages = serve(history)

    for page in (pages.get("jobs"), pages.get("job?namespace=default&job=bad")):
        assert (True, None) == (words in page, re.search("knows of no job|has seen no|has not seen", page))


def test_rights_that_cannot_be_verified_hide_the_jobs_and_say_so(serve, nomad):
    pages = serve()
    pages.has(entry("web"))
    nomad.answers["/v1/job/-/allocations"] = 500, b"broken"

    page = pages.get("jobs", "default")

    assert ([], True, False) == (names(page), "can verify your rights" in page, "knows of no job" in page)


def test_odd_names_are_escaped_and_their_links_work(serve):
    pages, record = serve(), down(ODD, cause=ODD)
    pages.store(record, snapshots=[JobSnapshot(record.job, (record.opened_at,), NOW, ODD, ODD, events=(ODD,))])
    pages.has(entry(ODD, team=ODD), outages=[Outage(NOW - 130, None, 130)])

    for start in ("", "jobs?q=<script>"):
        [link] = re.findall(r'<a class="card[^>]*href="([^"]*)', pages.get(start))
        for page in (pages.get(start), pages.get(link)):
            assert (True, False) == (ODD in unescape(page), "<script>" in page)
        assert re.search('id="cause"|>Incident<', pages.get(link))


@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize("letters", [61, 100])
@pytest.mark.parametrize(("namespace", "is_shown"), [("payments", True), ("hr", False)])
def test_a_long_variable_path_is_shown_only_to_its_namespace(serve, namespace, is_shown, letters, is_older):
    through = None if namespace == "payments" else ("payments", "db")
    records = opened(Cause(CauseKind.VARIABLE, "v" * letters, namespace=namespace, through=through))
    pages = serve()
    pages.store(*(through_older_peer(records) if is_older else records))
    link = f"incident?alert=NomadJobDown&namespace=payments&exported_job=a&incident={records[0].incident}"

    page = pages.get(link, "payments")

    assert "payments/b" in page
    assert (is_shown, is_shown) == ("vvvv" in page, "was changed at" in page)
    assert "was changed at" in pages.get(link, "root")


def test_an_older_cause_that_names_another_job_needs_a_management_token(serve):
    pages = serve()
    pages.store(down(cause="Cause: Variable secret in namespace default was changed. This job depends on default/db."))

    assert [False, True] == ["Variable secret" in pages.get(LINK, each) for each in ("default", "root")]


def test_an_unreachable_region_has_a_record_with_its_last_jobs(serve, tmp_path):
    pages = serve()
    silent, back = (quorum_of([Server("s1", answer)]) for answer in (Answer.SILENT, Answer.LEADER))
    region = Reachability("global", lambda: [("default", ODD)], None)
    assert [] == region.follow(silent, NOW - 100, has_paged=False) == region.follow(silent, NOW - 90, has_paged=False)
    pages.watched.incident_history.take(region.follow(silent, NOW - 80, has_paged=False), NOW)

    restarted = Reachability("global", list, IncidentHistory(tmp_path / "incidents@c@global.json").unreachable)
    pages.watched.incident_history.take(restarted.follow(back, NOW, has_paged=False), NOW)
    link = f"incident?alert=NomadQuorumLost&fired={NOW - 70:.0f}"

    assert re.search(
        r"Resolved.*Region global was unreachable.*Last known jobs.*&lt;script", pages.get(link), re.DOTALL
    )
    assert "Last known jobs" not in pages.get(link, "other")
    assert [] == pages.watched.exporter.region_state.alert_store.records()


def test_the_link_to_the_runbook_names_the_group(serve):
    pages = serve()
    record = down()
    pages.store(record)

    link = re.search(r'href="(runbooks/NomadJobDown[^"]*)"', pages.get(LINK))[1]

    assert record.subject[2] == query_of(urlsplit(unescape(link)).query)["task_group"]
