"""A person acknowledges a real Alertmanager's e-mail on a phone, on a real Nomad with ACLs, and without a token.

CI runs two copies of the newest Alertmanager and of `serve`. The other combinations are proofs.
"""

import asyncio
import json
import re
import time
from contextlib import ExitStack
from html import unescape

import pytest
import requests

from alert_rules.notifications.routes import PEER_WAIT_SECONDS
from compose.alertmanager_api.api import Alertmanagers
from compose.install.builder import generate
from compose.lab.local.settings import default_agent_command
from compose.serve.alertmanager.acknowledging import VALID_SECONDS
from compose.settings.file import load_settings
from tests.dashboards import chromium
from tests.harness.agents import ROOT
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.integration.one_nomad import OneNomad, assert_forgeries_fail
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.timeout(800),
    pytest.mark.skipif(not newest_nomad(), reason="needs Nomad: run `make nomad`"),
]

REPEAT_SECONDS = 45
RESTARTED = {"RestartPolicy": {"Attempts": 1_000, "Mode": "delay", "Delay": 2 * 10**9, "Interval": 3_600 * 10**9}}
LOADED = 'document.readyState === "complete"'
PROGRAMS = find("alertmanager")
CASES = [
    pytest.param(
        program,
        copies,
        marks=pytest.mark.slow if (program, copies) == (PROGRAMS[-1], 2) else pytest.mark.proof,
        id=f"{program}-{copies}",
    )
    for program in PROGRAMS
    for copies in (1, 2)
]


class Installation:
    """The jobs db and shop serve. There are *copies* of Alertmanager and of `serve`."""

    def __init__(self, stack, folder, program, copies):
        self.nomad = OneNomad(stack, folder)
        self.found = stack.enter_context(fakes())
        ports = free_ports(3 * copies + 1)
        serves, alertmanagers, gossip = (ports[number : 3 * copies : 3] for number in range(3))
        self.urls = [f"http://127.0.0.1:{port}" for port in serves]
        self.api = Alertmanagers([f"127.0.0.1:{port}" for port in alertmanagers])
        email = {"to": "a@example.org", "from": "b@example.org", "require_tls": False}
        settings = {
            "cluster": "demo",
            "group_interval": "15s",
            "repeat_interval": f"{REPEAT_SECONDS}s",
            "servers": [{"name": "nuc", "address": self.nomad.address}],
            "prometheus": f"127.0.0.1:{ports[-1]}",
            "alertmanager": [f"127.0.0.1:{port}" for port in alertmanagers],
            "serve": {"address": [f"127.0.0.1:{port}" for port in serves], "signed_links": True},
            "receivers": [{"name": "mail", "email": email | {"smarthost": f"127.0.0.1:{self.found.smtp_port}"}}],
        }
        (folder / "o.yaml").write_text(json.dumps(settings))
        generate.build(load_settings(folder / "o.yaml"), folder / "out")
        for port, own in zip(alertmanagers, gossip, strict=True):
            cluster = {"gossip": own, "peers": gossip, "peer_seconds": PEER_WAIT_SECONDS} if copies > 1 else {}
            config = folder / "out/alertmanager.yml"
            stack.enter_context(run_alertmanager(program.path, config, folder / str(port), port, **cluster))
        command = [*default_agent_command(), "serve", "-f", "o.yaml"]
        self.serves = [
            self.nomad.start([*command, f"--listen=127.0.0.1:{port}", f"--state-dir=s{port}"], NOMAD_TOKEN=ROOT)
            for port in serves
        ]
        for name in ("db", "shop"):
            self.nomad.run(name, **RESTARTED)
        time.sleep(45)  # A job that has never served does not page.

    def mails(self, job):
        return [mail for mail in list(self.found.messages) if re.search(rf": {job} (is down|works)", mail["Subject"])]

    def states(self, job):
        return [mail["Subject"].partition(":")[0] for mail in self.mails(job)]

    def page(self, job):
        """Let *job* fail, and return the HTML of its e-mail."""
        self.nomad.fail(job)
        wait_until(lambda: self.mails(job), 90, f"{job} pages")
        return self.mails(job)[0].get_body(("html",)).get_content()


def link_in(html):
    return unescape(re.search(r'href="([^"]*signature=[^"]*)"', html)[1])


async def tap_twice(html):
    """Both targets must be on the first screen of a phone."""
    link, button = "document.querySelector('a[href*=signature]')", "document.querySelector('button[value=acknowledge]')"
    async with chromium.browser() as browser:
        await browser.show(html, width=390)
        assert await browser.value(f"{link}.getBoundingClientRect().bottom") < 700
        await browser.value(f"setTimeout(() => {link}.click())")
        await browser.wait(f"{LOADED} && {button} !== null")
        assert await browser.value(f"{button}.getBoundingClientRect().bottom") < 700
        assert await browser.value("document.documentElement.scrollWidth") == 390
        await browser.value(f"setTimeout(() => {button}.click())")
        await browser.wait("document.getElementById('acknowledged') !== null")


def assert_maintenance_works(running):
    """The buttons need a token and the form of our own page. The home page lists the silence, and can end it."""
    home = running.urls[0]
    visitor = requests.Session()
    assert visitor.post(home, {"cluster": "demo", "token": ROOT}, timeout=30).ok
    form_token = re.search(r'name="form_token" value="(\w+)"', visitor.get(f"{home}/agents", timeout=30).text)[1]
    own = {"cluster": "demo", "region": "global", "form_token": form_token}
    form = own | {"action": "silence-job", "namespace": "default", "job": "other", "hours": "1"}
    refused = [
        requests.post(home, form, timeout=30),
        visitor.post(home, form | {"form_token": ""}, timeout=30),
        visitor.post(home, form, headers={"Sec-Fetch-Site": "cross-site"}, timeout=30),
    ]
    assert ([403] * 3, 2) == ([answer.status_code for answer in refused], len(running.api.silences()))

    listed = visitor.post(home, form, timeout=30).text
    assert "Silenced: job other" in listed
    assert "Silenced" not in requests.get(home, timeout=30).text
    silence_id = re.search(r'name="id" value="([\w-]+)"', listed)[1]
    assert "Silenced:" not in visitor.post(home, own | {"action": "end-silence", "id": silence_id}, timeout=30).text
    assert len(running.api.silences()) == 2


@pytest.mark.parametrize(("program", "copies"), CASES)
def test_two_taps_stop_the_repeats_until_the_end_or_the_death_of_serve(program, copies, tmp_path):
    try:
        chromium.fetch()
    except chromium.NoChromium as error:
        pytest.skip(str(error))
    with ExitStack() as stack:
        running = Installation(stack, tmp_path, program, copies)
        first = running.page("db")
        asyncio.run(tap_twice(first))
        [silence] = running.api.silences()
        assert silence.comment.startswith("Acknowledged by a reader of the message at ")

        own = link_in(running.page("shop"))
        assert_forgeries_fail(own, link_in(first))
        at_last_serve = own.replace(running.urls[0], running.urls[-1])
        assert 'id="acknowledged"' in requests.post(at_last_serve, {"action": "acknowledge"}, timeout=30).text
        time.sleep(REPEAT_SECONDS + 20)
        assert (running.states("db"), running.states("shop")) == (["CRITICAL"], ["CRITICAL"])
        for url in running.urls:
            assert 'id="acknowledged"' in requests.get(link_in(first).replace(running.urls[0], url), timeout=30).text

        assert_maintenance_works(running)

        running.nomad.repair("db")
        wait_until(lambda: len(running.mails("db")) > 1, 120, "the end arrives")
        wait_until(lambda: len(running.api.silences()) == 1, 30, "only the silence of shop is left")
        assert running.states("shop") == ["CRITICAL"]

        # The first Alertmanager can send the e-mail before the second one has the end.
        for api in running.api.singly():
            wait_until(lambda api=api: len(api.alerts_named("NomadJobDown")) == 1, 30, "only shop's alert is left")
        for serve in running.serves:
            serve.kill()
        wait_until(lambda: len(running.mails("shop")) > 1, VALID_SECONDS + 30, "the repeats resume")
        assert (running.states("db"), running.states("shop")) == (["CRITICAL", "RESOLVED"], ["CRITICAL", "CRITICAL"])
