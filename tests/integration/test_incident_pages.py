"""The pages of `outrider serve` for an incident on a live agent with ACLs: who sees what, and on a phone."""

import asyncio
import json
import os
import re
import threading
from contextlib import ExitStack
from html import escape, unescape
from pathlib import Path

import pytest
import requests

from compose.install.builder.serve_files import policy_text
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from tests.dashboards import chromium
from tests.drill.jobs import NOT_DEPLOYED, job, with_group, with_job, with_task
from tests.harness.agents import ROOT, dev_agent
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

JOBS = ("checkout", "search", "q&a")
TITLE = "checkout, q&a and search are down"
SCRIPT = "grep -q good local/db && exec sleep 600; echo 'cannot connect to the database' >&2; exit 1"
TEMPLATE = {"EmbeddedTmpl": '{{ with nomadVar "nomad/jobs" }}{{ .db }}{{ end }}', "DestPath": "local/db", "Splay": 0}


class Scene:
    """A changed variable has broken three jobs."""

    def __init__(self, stack, folder):
        (self.agent,) = stack.enter_context(running(dev_agent(folder, "acl {\n enabled = true\n}")))
        self.agent.bootstrap()
        address = self.agent.url("").removeprefix("http://")
        links = 'links: {dashboard: "http://127.0.0.1:3000/d/outrider-cluster"}'
        (folder / "o.yaml").write_text(
            f'cluster: prod\nservers: [{{name: nomad-1, address: "{address}"}}]\nserve: {{}}\n{links}'
        )
        server = stack.enter_context(ServePort(("127.0.0.1", 0)))
        plan = read_plan(Options(file=folder / "o.yaml", api=ApiSettings(token=self.token("serve", policy_text()))))
        server.service = WatchedRegions(plan, folder / "state", SystemClock())
        stack.callback(server.service.stop)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_address[1]}/"
        self._break(server.service.regions["prod", "global"].exporter.region_state)
        server.service.tend()

    def _break(self, region_state):
        self.agent.put("/v1/var/nomad/jobs", {"Items": {"db": "good"}})
        once = {
            "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False},
        }
        for name in JOBS:
            body = with_group(
                with_task(job(name, command=("/bin/sh", "-c", SCRIPT)), Name="app", Templates=[TEMPLATE]), **once
            )
            assert self.agent.put("/v1/jobs", with_job(body, Datacenters=["*"], Update=NOT_DEPLOYED)).ok
        wait_until(
            lambda: ["serving"] * 3 == [each.status.state.value for each in region_state.saved_state().groups],
            150,
            "they serve",
        )
        self.agent.put("/v1/var/nomad/jobs", {"Items": {"db": "hunter2"}})
        wait_until(lambda: len(region_state.alert_store.open(JOB_DOWN)) == 3, 150, "they are down")
        [incident] = {each.incident for each in region_state.alert_store.open(JOB_DOWN).values()}
        self.link = f"{self.url}incident?alert=NomadJobDown&namespace=default&exported_job=checkout&incident={incident}"

    def token(self, name, rules):
        assert self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules}).ok
        self.last = self.agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]}).json()
        return self.last["SecretID"]

    def seen(self, visitor):
        """Return which of the title, another job, the log and the server are on the pages."""
        text = "".join(visitor.get(url, timeout=60).text for url in (self.url, self.link, f"{self.url}agents"))
        assert not re.search("hunter2|q&a(?!mp)", text)
        return [each in text for each in (escape(TITLE), ">search<", "cannot connect", "nomad-1")]


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    with ExitStack() as stack:
        yield Scene(stack, tmp_path_factory.mktemp("scene"))


@pytest.mark.parametrize(
    ("rules", "seen"),
    [
        ('namespace "other" {\n policy = "write"\n}', [False, False, False, False]),
        ('node {\n policy = "read"\n}', [False, False, False, True]),
        ('namespace "default" {\n policy = "read"\n}', [True, True, False, False]),
        ('namespace "default" {\n policy = "write"\n}', [True, True, True, False]),
    ],
)
def test_a_visitor_sees_what_the_token_may_read_until_it_is_revoked(scene, rules, seen, caplog):
    """The token is in no answer, cookie, address or log."""
    token = scene.token("visitor", rules)
    with requests.Session() as visitor:
        assert not any(scene.seen(visitor))

        page = visitor.post(scene.link, {"cluster": "prod", "token": f" {token}\n"})

        assert (scene.link, seen) == (page.url, scene.seen(visitor))
        assert token not in f"{page.text} {page.history[0].headers} {caplog.text}"
        scene.agent.ask(ROOT, "DELETE", f"/v1/acl/token/{scene.last['AccessorID']}")
        assert not any(scene.seen(visitor))


def test_a_wrong_token_is_refused_and_signing_out_ends_the_session(scene):
    with requests.Session() as visitor:
        assert [403, 403] == [
            visitor.post(scene.url, {"cluster": "prod", "token": each}).status_code for each in ("no", "ü\0")
        ]
        [link] = re.findall(r'href="(incident[^"]*)', visitor.post(scene.url, {"cluster": "prod", "token": ROOT}).text)
        submitted = "search</a>: Version 0 was submitted"
        wait_until(lambda: submitted in visitor.get(scene.url + unescape(link)).text, 30, "the page has the changes")
        cookies = visitor.cookies.copy()
        visitor.post(scene.url)
        visitor.cookies = cookies

        assert not any(scene.seen(visitor))


def test_a_phone_signs_in_and_nothing_is_wider_than_its_screen(scene, tmp_path):
    """Set SHOTS to a folder to keep the pictures. The manual has incident-screen.png."""
    folder, loaded = Path(os.environ.get("SHOTS", tmp_path)), 'document.readyState === "complete"'

    async def visit():
        async with chromium.browser() as browser:
            await browser.open(scene.link, width=390, is_dark=False, until=loaded)
            await browser.shot(folder / "sign-in.png")
            fill = f"document.forms[0].token.value = {json.dumps(ROOT)}"
            await browser.value(f"{fill}; setTimeout(() => document.querySelector('form button').click())")
            await browser.wait(f"document.title === {json.dumps(TITLE)}")
            for name, url, is_dark in (
                ("incident", scene.link, False),
                ("dark", scene.link, True),
                ("home", scene.url, True),
            ):
                await browser.open(url, width=390, is_dark=is_dark, until=loaded)
                await browser.shot(folder / f"{name}.png")
                await browser.shot(folder / f"{name}-screen.png", width=390, height=870)
                assert 390 == await browser.value("document.documentElement.scrollWidth")
                assert is_dark == (
                    "rgb(17, 20, 24)" == await browser.value("getComputedStyle(document.body).backgroundColor")
                )

    try:
        chromium.fetch()
    except chromium.NoChromium as error:
        pytest.skip(str(error))
    asyncio.run(visit())


def test_without_any_server_a_visitor_sees_the_servers_and_no_job(scene):
    scene.agent.kill()

    wait_until(
        lambda: "refuses connections" in requests.get(f"{scene.url}agents").text, 60, "the page shows the dead server"
    )

    assert [False, False, False, True] == scene.seen(requests)
