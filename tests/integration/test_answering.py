"""A person answers a page of `serve --notify` on a real Nomad: from the phone, in a browser, and in a terminal."""

import asyncio
import json
import os
import re
import shutil
import subprocess
import time
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from html import unescape
from pathlib import Path

import pytest
import requests

from compose.lab.local.settings import default_agent_command
from tests.dashboards import chromium
from tests.drill.randomized.phone import Phone, serve_options
from tests.harness.agents import ROOT
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.one_nomad import OneNomad, assert_forgeries_fail
from tests.tools import newest_nomad

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(400),
    pytest.mark.skipif(not newest_nomad(), reason="needs Nomad: run `make nomad`"),
]

LOADED = 'document.readyState === "complete"'
HIDDEN_PIXELS_OF_ERROR = "(box => box.scrollHeight - box.clientHeight)(document.querySelector('.card .error'))"
COPIED_COMMAND = """{
    getSelection().selectAllChildren(document.querySelector('.command'));
    const text = getSelection().toString();
    getSelection().empty();
    text;
}"""
BROKEN_FLAGS = """[...document.querySelectorAll('.command .word')]
    .filter(word => word.offsetHeight > 1.5 * parseFloat(getComputedStyle(word).lineHeight)).length"""


class Scene:
    """With ACLs. The jobs db, shop and importer are down, and importer was silenced before."""

    def __init__(self, stack, folder):
        self.folder = folder
        self.nomad = OneNomad(stack, folder)
        port, phone_port, ntfy_port = free_ports(3)
        self.url = f"http://127.0.0.1:{port}"
        self.phone = Phone(phone_port, time.monotonic)
        stack.enter_context(self.phone.running())
        options = [f"--listen=127.0.0.1:{port}", f"--state-dir={folder}/state", *serve_options(phone_port)]
        self.ntfy = f"http://127.0.0.1:{ntfy_port}" if shutil.which("ntfy") else ""
        if self.ntfy:
            (folder / "ntfy.yml").write_text("")
            self.nomad.start(["ntfy", "serve", "-c", "ntfy.yml", f"--listen-http=127.0.0.1:{ntfy_port}"])
            options.append(f"--notify=ntfy://127.0.0.1:{ntfy_port}/ops")
        (folder / "password").write_text("open sesame")
        serve = {"address": f"127.0.0.1:{port}", "password_file": str(folder / "password")}
        (folder / "o.yaml").write_text(json.dumps({"serve": serve}))
        self.nomad.start([*default_agent_command(), "serve", "-f", "o.yaml", *options], NOMAD_TOKEN=ROOT)
        self._break()

    def _break(self):
        once = {
            "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False},
        }
        for name in ("db", "shop", "importer"):
            self.nomad.run(name, **once)
        time.sleep(45)  # A job that has never served does not page.
        self.silenced = self.silence("--job", "importer", "--for", "1h", "--comment", "a <new> disk")
        for name in ("importer", "db"):
            self.nomad.fail(name)
        time.sleep(35)  # Three jobs that fail together would share an incident.
        self.nomad.fail("shop")
        wait_until(lambda: len(self.phone.messages) >= 2, 120, "both pages arrive")

    def silence(self, *arguments):
        command = [*default_agent_command(), "silence", *arguments, "--history", self.url]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False, timeout=60)

    def link(self, job):
        """Return where a tap on the job's page leads."""
        if self.ntfy:
            pushed = map(json.loads, requests.get(f"{self.ntfy}/ops/json?poll=1", timeout=10).text.splitlines())
            return next(message["click"] for message in pushed if message["title"] == f"CRITICAL: {job} is down")
        page = next(message for message in self.phone.messages if message.title == f"CRITICAL: {job} is down")
        return re.search(r"Incident: (\S+)", page.text)[1]

    def visitor(self, name, rules):
        """Return a browser that is signed in with a token that has these *rules*."""
        self.nomad.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        token = self.nomad.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": [name]})["SecretID"]
        visitor = requests.Session()
        assert visitor.post(self.url, {"cluster": "nomad", "token": token}, timeout=30).ok
        return visitor

    def page(self, path=""):
        return unescape(requests.get(self.url + path, headers={"X-Nomad-Token": ROOT}, timeout=30).text)


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    with ExitStack() as stack:
        yield Scene(stack, tmp_path_factory.mktemp("scene"))


def fields(page):
    """Return the hidden fields of the first form that has an action."""
    form = next(form for form in re.findall(r"(?s)<form.*?</form>", page.text) if "form_token" in form)
    return {name: unescape(value) for name, value in re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form)}


def test_the_user_of_serve_silences_a_job_without_a_token(scene):
    assert (0, "") == (scene.silenced.returncode, scene.silenced.stderr)
    assert ["CRITICAL: db is down", "CRITICAL: shop is down"] == [message.title for message in scene.phone.messages]
    assert "job default/importer" in scene.silence("list").stdout
    assert "3 of 3 jobs are down" in scene.page()
    assert "Its alerts are silenced" in scene.page("/job?namespace=default&job=importer")


def test_a_silence_of_a_mistyped_agent_is_refused_and_another_one_ends(scene):
    assert "Did you mean nuc" in scene.silence("nux", "--for", "1h").stderr

    [silence_id] = re.findall(r"id (\w+);", scene.silence("--region", "global", "--for", "1h").stdout)

    assert f"Ended {silence_id}." in scene.silence("end", silence_id).stdout
    assert silence_id not in scene.silence("list").stdout


def test_a_link_shows_only_its_message_and_a_get_changes_nothing(scene):
    page = requests.get(f"{scene.link('shop')}&action=acknowledge", timeout=30).text

    assert [True, True] == [each in page for each in ("shop is down", "Exit code 7")]
    assert not re.search("No space left|importer|db is down|Acknowledged", page)


def test_a_forged_link_shows_and_changes_nothing(scene):
    assert_forgeries_fail(scene.link("shop"), scene.link("db"))


def test_only_a_token_that_may_change_the_job_silences_it(scene):
    page = f"{scene.url}/job?namespace=default&job=shop"
    reader = scene.visitor("reader", 'namespace "default" {\n policy = "read"\n}')
    owner = scene.visitor("owner", 'namespace "def*" {\n policy = "write"\n}')
    form = fields(owner.get(page, timeout=30)) | {"hours": "1"}
    own_token = fields(reader.get(scene.link("shop"), timeout=30))["form_token"]

    assert "Silence for" not in reader.get(page, timeout=30).text
    assert 403 == reader.post(page, form | {"form_token": own_token}, timeout=30).status_code
    assert 403 == owner.post(page, form | {"form_token": own_token}, timeout=30).status_code
    assert 403 == owner.post(page, form | {"action": "silence-agent", "name": "nuc"}, timeout=30).status_code
    assert "default/shop" not in scene.silence("list").stdout

    silenced = owner.post(page, form, timeout=30)

    assert "(owner)" in scene.silence("list").stdout
    assert (
        "Its alerts are silenced" not in owner.post(page, fields(silenced) | {"action": "end-silence"}, timeout=30).text
    )


def test_a_request_needs_the_password_or_a_proof_and_must_not_come_from_a_browser(scene):
    def status(**how):
        body = {"action": "add", "at": time.time(), "job": ["default", "other"], "seconds": 1}
        return requests.post(f"{scene.url}/silences?proof=00", json=body, timeout=30, **how).status_code

    login = ("outrider", "open sesame")

    assert [403, 403] == [status(), status(auth=("outrider", "guess"))]
    assert [403, 200] == [status(auth=login, headers={"Origin": "https://evil.invalid"}), status(auth=login)]


async def has_one_clock(browser):
    """Every time on an incident's page is in Tokyo's zone, also in its stored sentences and its task's events."""
    await browser.value("document.getElementById('why').open = true")
    text = await browser.value("document.body.innerText")
    now = datetime.now(timezone(timedelta(hours=9)))
    assert "Terminated" in text
    assert "UTC" not in text
    assert set(map(int, re.findall(r"\b(\d\d):\d\d:\d\d\b", text))) <= {(now.hour + hours) % 24 for hours in (-1, 0, 1)}


def test_two_taps_acknowledge_a_page_and_every_page_fits_a_phone(scene, tmp_path):
    """Set SHOTS to a folder to keep the pictures."""
    folder = Path(os.environ.get("SHOTS", tmp_path))
    button = "document.querySelector('button[value=acknowledge]')"
    pages = {
        "incident": scene.link("shop"),
        "home": f"{scene.url}/",
        "job": f"{scene.url}/job?namespace=default&job=db",
    }
    pages |= {name: f"{scene.url}/{name}" for name in ("agents", "week", "jobs")}

    async def visit():
        async with chromium.browser() as browser:
            await browser.use_time_zone("Asia/Tokyo")
            await browser.open(scene.link("db"), width=390, is_dark=True, until=LOADED)
            await browser.shot(folder / "link.png", width=390, height=700)
            assert await browser.value(f"{button}.getBoundingClientRect().bottom") < 600
            await browser.value(f"setTimeout(() => {button}.click())")
            await browser.wait("document.getElementById('acknowledged') !== null")

            await browser.open(pages["home"], width=390, is_dark=False, until=LOADED)
            fill = f"document.forms[0].token.value = {json.dumps(ROOT)}"
            await browser.value(f"{fill}; setTimeout(() => document.querySelector('form button').click())")
            await browser.wait("document.body?.innerText.includes('3 of 3 jobs are down')")
            for name, url in pages.items():
                for is_dark in (False, True):
                    await browser.open(url, width=390, is_dark=is_dark, until=LOADED)
                    await browser.shot(folder / f"{name}{'-dark' * is_dark}.png", width=390, height=870)
                    assert 390 == await browser.value("document.documentElement.scrollWidth"), name
                    assert not re.search("UTC|`|default/|nomad/global", await browser.value("document.body.innerText"))

            await browser.open(scene.link("shop"), width=390, is_dark=False, until=LOADED)
            assert "No space left on device" in await browser.value("document.querySelector('.card .error').innerText")
            assert await browser.value(f"{button}.getBoundingClientRect().bottom") < 600
            assert [0, 0] == [await browser.value(each) for each in (HIDDEN_PIXELS_OF_ERROR, BROKEN_FLAGS)]
            assert re.fullmatch(r"nomad alloc logs -address \S+( [\w-]+)+", await browser.value(COPIED_COMMAND))
            requests.post(scene.link("shop"), {"action": "quiet"}, timeout=30)  # noqa: ASYNC210
            await browser.value("update()")
            await browser.wait("document.getElementById('quiet') !== null")
            timeline = await browser.value("document.getElementById('timeline').innerText")
            assert re.search("(?s)fired for shop.*Critical notification sent.*Quiet for 1 hour", timeline)
            await has_one_clock(browser)
            await browser.open(scene.link("shop"), width=1280, is_dark=False, until=LOADED)
            assert await browser.value("document.getElementById('timeline').getBoundingClientRect().left") > 640

    try:
        chromium.fetch()
    except chromium.NoChromium as error:
        pytest.skip(str(error))
    asyncio.run(visit())

    assert 1 == len(re.findall("badge acknowledged", scene.page()))
