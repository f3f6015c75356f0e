"""A person sets and ends a quiet hour from a page's link, in a browser, with `--notify` and with Alertmanager."""

import asyncio
import re
import time
from contextlib import ExitStack

import pytest

from tests.dashboards import chromium
from tests.integration.both_deliveries import BothDeliveries
from tests.integration.test_acknowledging import LOADED, RESTARTED, link_in
from tests.tools import find, newest_nomad

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not newest_nomad() or not find("alertmanager"), reason="needs Nomad and Alertmanager"),
]

PAGE, END = "CRITICAL: db is down", "RESOLVED: db works again"


async def press(link, action, then):
    """Press the button for *action* on a phone, and return the text of the next page, which must offer *then*."""
    button = f"document.querySelector('button[value={action}]')"
    async with chromium.browser() as browser:
        await browser.open(link, width=390, is_dark=False, until=LOADED)
        assert await browser.value(f"{button}.getBoundingClientRect().bottom") < 700
        await browser.value(f"window.isOldPage = true; setTimeout(() => {button}.click())")
        await browser.wait(f"!window.isOldPage && {LOADED}")
        assert await browser.value(f"document.querySelector('button[value={then}]') !== null")
        return await browser.value("document.body.innerText")


def kinds_of_silences(scene):
    return sorted(silence.comment.split()[0] for silence in scene.alertmanagers.silences())


def test_a_link_sets_and_ends_a_quiet_hour_on_both_ways_of_delivery(tmp_path):
    try:
        chromium.fetch()
    except chromium.NoChromium as error:
        pytest.skip(str(error))
    with ExitStack() as stack:
        scene = BothDeliveries(stack, tmp_path)
        scene.nomad.run("db", **RESTARTED)
        time.sleep(45)  # A job that has never served does not page.
        scene.nomad.fail("db")
        scene.expect(PAGE)
        mail = next(each for each in scene.found.messages if each["Subject"] == PAGE)
        links = (
            re.search(r"Incident: (\S+)", scene.phone.messages[0].text)[1],
            link_in(mail.get_body(("html",)).get_content()),
        )

        for link in links:
            assert "Quiet until" in asyncio.run(press(link, "quiet", then="end-quiet"))
        assert ["Acknowledged", "Quiet"] == kinds_of_silences(scene)

        for link in links:
            assert "Quiet until" not in asyncio.run(press(link, "end-quiet", then="quiet"))
        assert ["Acknowledged"] == kinds_of_silences(scene)

        scene.nomad.repair("db")
        scene.expect(END)
