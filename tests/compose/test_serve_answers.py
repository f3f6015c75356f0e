"""Who may silence in a `serve --notify` whose Nomad has no ACLs, and the pages of its agents and its week."""

import json
import re
import threading
import time
from contextlib import ExitStack

import pytest
import requests
from click.testing import CliRunner

from compose.commands.silence import silence_group
from compose.inspection.silence_requests import PROOF_SECONDS, proof_of
from compose.serve.http.server import ServePort
from compose.serve.notify.region import Standalone
from compose.serve.running.plan import Options, plan_of
from compose.serve.running.service import WatchedRegions
from compose.settings.file import parse_settings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from telemetry.watching.exporter import RegionExporter
from tests.compose.notify.world import World
from tests.telemetry.watching.fake_nomad import FakeNomad

JOB = "/job?namespace=default&job=db"
LOGIN = ("outrider", "open sesame")
FORM = {"action": "silence-job", "cluster": "c", "region": "global", "namespace": "default", "job": "db", "hours": "1"}


class Serve:
    def __init__(self, stack, folder, *, has_password=False, is_standalone=True, other_region="", **more):
        nomad = FakeNomad("s1", leads=True)
        nomad.answer = lambda *_: (400, {}, b"ACL support disabled")
        stack.callback(nomad.close)
        (folder / "password").write_text(LOGIN[1])
        serve = {"password_file": str(folder / "password")} if has_password else {}
        servers = [{"name": "s1", "address": nomad.target.address}]
        topology = {"servers": servers}
        if other_region:
            other = {"name": other_region, "servers": [{"name": "s2", "address": "127.0.0.2:1"}]}
            topology = {"regions": [{"name": "global", **topology}, other]}
        settings = parse_settings(json.dumps({"cluster": "c", **topology, "serve": serve, **more}))
        plan = plan_of(
            settings, Options(file=folder / "o.yaml", api=ApiSettings()), Standalone() if is_standalone else None
        )
        server = stack.enter_context(ServePort(("127.0.0.1", 0)))
        self.server = server
        self.service = server.service = WatchedRegions(plan, folder, SystemClock())
        stack.callback(self.service.stop)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_address[1]}"
        self.watched = self.service.regions["c", "global"]

    def silenced(self):
        return [silence.subject for silence in self.watched.answers.silences()]

    def run(self, *arguments):
        return CliRunner().invoke(silence_group, [*arguments, "--history", self.url])


@pytest.fixture
def start(tmp_path, monkeypatch):
    monkeypatch.setattr(RegionExporter, "watch", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:
        yield lambda **how: Serve(stack, tmp_path, **how)


def test_a_silence_without_a_region_is_for_that_of_nomad_addr(start):
    serve = start(other_region="asia")

    result = serve.run("--job", "db", "--for", "1h")

    assert (0, [("default", "db")]) == (result.exit_code, serve.silenced())
    assert [] == serve.service.regions["c", "asia"].answers.silences()
    assert "add --region" in result.output


def test_the_user_of_serve_silences_and_is_warned_of_an_unknown_job(start):
    serve = start()

    result = serve.run("--job", "db", "--for", "1h")

    assert (0, [("default", "db")]) == (result.exit_code, serve.silenced())
    assert result.output.startswith("WARNING: Outrider knows no such job")
    assert 0o600 == serve.service.local_key.file.stat().st_mode & 0o777


def test_a_pattern_is_silenced_and_the_silence_of_a_member_names_its_family(start):
    serve = start()

    member = serve.run("--job", "ci/build-3fa91c07", "--for", "1h")
    pattern = serve.run("--job", "d*", "--for", "2h")
    refused = serve.run("--job", "*/db", "--for", "1h")

    assert "its family build-* has the alert" in member.output
    assert "--job 'ci/build-*'" in member.output
    assert "Silenced jobs default/d* until" in pattern.output
    assert (1, True) == (refused.exit_code, "name one namespace" in refused.output)
    assert [False, True] == [silence.is_pattern for silence in serve.watched.answers.silences()]


def test_without_the_key_neither_the_loopback_nor_any_token_may_silence(start, monkeypatch):
    """A proxy on the same machine makes every visitor local, and a Nomad without ACLs accepts every token."""
    serve = start()
    serve.service.local_key.file.unlink()
    monkeypatch.setenv("NOMAD_TOKEN", "anything")

    result = serve.run("--job", "db", "--for", "1h")
    posted = requests.post(serve.url + JOB, FORM | {"form_token": ""}, timeout=10)

    assert (1, 403, []) == (result.exit_code, posted.status_code, serve.silenced())
    assert "needs a Nomad token that may change the jobs of namespace default, or the password" in result.output
    assert "Silence for" not in requests.get(serve.url + JOB, timeout=10).text


def test_a_proof_is_valid_only_for_its_own_request_and_not_for_long(start):
    serve = start()

    def status(sent, signed):
        body = {"action": "add", "at": time.time(), "job": ["default", "db"], "seconds": 60}
        proof = proof_of(json.dumps(body | signed).encode(), serve.service.local_key.key)
        return requests.post(f"{serve.url}/silences?proof={proof}", json.dumps(body | sent), timeout=10).status_code

    old = {"at": time.time() - 2 * PROOF_SECONDS}
    endless = {"seconds": 1e12}

    assert [403, 403, 400, []] == [
        status({"seconds": 600}, {}),
        status(old, old),
        status(endless, endless),
        serve.silenced(),
    ]
    assert 200 == status({}, {})


def test_the_password_silences_only_through_a_form_of_our_own_page(start):
    serve = start(has_password=True)
    assert 401 == requests.get(f"{serve.url}{JOB}&login=yes", timeout=10).status_code
    page = requests.get(serve.url + JOB, auth=LOGIN, timeout=10).text
    form = FORM | {"form_token": re.search(r'name="form_token" value="(\w+)"', page)[1]}

    refused = [
        requests.post(serve.url + JOB, FORM, auth=LOGIN, timeout=10),
        requests.post(serve.url + JOB, form, timeout=10),
        requests.post(serve.url + JOB, form, auth=LOGIN, headers={"Sec-Fetch-Site": "cross-site"}, timeout=10),
    ]
    requests.get(serve.url + JOB, form, auth=LOGIN, timeout=10)
    assert ([403] * 3, []) == ([answer.status_code for answer in refused], serve.silenced())

    assert "Its alerts are silenced" in requests.post(serve.url + JOB, form, auth=LOGIN, timeout=10).text
    assert "Silenced: job db" in requests.get(serve.url, timeout=10).text
    requests.post(serve.url + JOB, form, auth=LOGIN, timeout=10)
    assert [("default", "db")] == serve.silenced()
    requests.post(serve.url + JOB, form | {"hours": "4"}, auth=LOGIN, timeout=10)
    assert 2 == len(serve.silenced())


def test_every_visitor_of_the_demo_adds_and_ends_a_silence(start):
    serve = start(demo="processes")
    serve.server.trusts_visitors = True
    assert "To silence, run" not in requests.get(f"{serve.url}/agents", timeout=10).text
    page = requests.get(serve.url + JOB, timeout=10).text
    form = FORM | {"form_token": re.search(r'name="form_token" value="(\w+)"', page)[1]}

    assert 403 == requests.post(serve.url + JOB, FORM, timeout=10).status_code
    page = requests.post(serve.url + JOB, form, timeout=10).text
    assert [("default", "db")] == serve.silenced()

    end = {"action": "end-silence", "id": re.search(r'name="id" value="([^"]+)"', page)[1]}
    requests.post(serve.url + JOB, form | end, timeout=10)
    assert [] == serve.silenced()


@pytest.mark.parametrize(
    ("how", "has_option", "headers"),
    [
        ({"demo": "containers"}, False, {}),
        ({}, True, {}),
        ({"demo": "containers", "has_password": True}, True, {}),
        ({"demo": "containers"}, True, {"Host": "demo.example.com:4650"}),
        ({"demo": "containers"}, True, {"X-Forwarded-For": "192.0.2.7"}),
    ],
    ids=["copied settings", "no demo", "password", "another name", "proxy"],
)
def test_only_the_demo_on_loopback_trusts_its_visitors(start, how, has_option, headers):
    serve = start(**how)
    serve.server.trusts_visitors = has_option

    assert "Silence for" not in requests.get(serve.url + JOB, headers=headers, timeout=10).text


def test_a_local_demo_that_listens_beyond_loopback_trusts_nobody(start):
    serve = start(demo="processes")
    serve.server.trusts_visitors = True
    serve.server.server_address = ("192.0.2.7", 4650)

    assert "Silence for" not in requests.get(serve.url + JOB, timeout=10).text


@pytest.mark.parametrize(("link", "has_button"), [("http://am.example.com", True), ("none", False)])
def test_an_incident_links_to_alertmanager_only_if_that_has_a_web_page(start, link, has_button):
    serve = start(is_standalone=False, alertmanager="127.0.0.1:1", links={"alertmanager": link})

    page = requests.get(f"{serve.url}/incident?alert=NomadCommitSlow", timeout=10).text

    assert has_button == ("/#/silences/new" in page)


@pytest.mark.parametrize("has_relapse", [False, True])
def test_a_link_does_not_end_with_its_recovery_if_the_job_has_failed_again(start, monkeypatch, has_relapse):
    serve = start()
    world = World().down("db").wait(10).up("db").wait(60)
    if has_relapse:
        world.down("db").wait(10)
    monkeypatch.setattr(serve.watched.delivery.notifier, "answers", world.notifier.answers)
    query = world.phone.got[0].link.partition("?")[2].replace("cluster=demo", "cluster=c")

    page = requests.get(f"{serve.url}/incident?{query}", timeout=10).text

    assert "db works again" in page
    assert (has_relapse, not has_relapse) == ("It has failed again" in page, "card resolved" in page)


def test_with_alertmanager_the_command_asks_for_the_settings(start):
    result = start(is_standalone=False).run("--job", "db", "--for", "1h")

    assert 1 == result.exit_code
    assert "sends to Alertmanager" in result.output
    assert "give the settings file with -f" in result.output


def test_the_agents_page_lists_each_change_of_leader_once(start):
    serve = start()
    for seconds, leader in enumerate(("s1", "s1", None, "", "s2", "s2")):
        serve.watched.incident_history.take([], time.time() + seconds, leader=leader)

    page = requests.get(f"{serve.url}/agents", timeout=10).text

    assert ["s2 became the leader", "No leader", "s1 was the first leader that Outrider saw"] == re.findall(
        r"</time><td>([\w ]+)", page
    )


def test_the_week_has_the_tables_of_the_report(start):
    page = requests.get(f"{start().url}/week", timeout=10).text

    assert ["Incidents", "Availability by team", "Availability by job"] == re.findall(">([^<]*): none<", page)[:3]
