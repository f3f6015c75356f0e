import asyncio
import contextlib
import threading
import time

import pytest
import requests

from dashboards.preview.model import read_folder
from dashboards.render import DASHBOARDS
from tests.conftest import ROOT
from tests.dashboards import shots
from tests.dashboards.asking import Asker, report
from tests.drill.jobs import job, unplaceable_job
from tests.harness.cluster import local_settings, watched

pytestmark = pytest.mark.slow

SETTLE_SECONDS = 15.0
LEAST_SURE = 60
"""How many queries a healthy cluster must answer, at least: fewer would say that the test lost its subject."""


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    """The address of a Prometheus that watches a healthy cluster of real agents with two jobs, long enough for rates."""
    intervals = {"scrape_interval_seconds": 1.0, "evaluation_interval_seconds": 1.0}
    with watched(local_settings(tmp_path_factory.mktemp("cluster"), **intervals)) as cluster:
        server = f"http://127.0.0.1:{cluster.settings.server_agents[0].http}"
        # Twice, so that counts of what is done for them grow: at the first time they are only born.
        for body in (job("web"), unplaceable_job("huge"), job("web", count=2)):
            requests.put(f"{server}/v1/jobs", json=body, timeout=10).raise_for_status()
            threading.Event().wait(SETTLE_SECONDS / 3)
        yield f"http://127.0.0.1:{cluster.settings.prometheus_port}"


@pytest.fixture(scope="module")
def asked(prometheus):
    """Its answer to every query."""
    asker = Asker(prometheus, 1.0)
    with contextlib.closing(asker):
        for dashboard in DASHBOARDS:
            asker.ask(dashboard, "local", "global", time.time())
    return asker.found


def test_every_query_is_valid(asked):
    """Prometheus takes every query of every panel, variable and mark as Grafana asks it, without a warning."""
    print("\n".join(report(asked)))

    assert len(asked) > 200
    assert {} == {each.place: each.errors for each in asked.values() if each.errors}


def test_queries_on_permanent_series_have_an_answer(asked):
    """If the catalogue says that the series always exist, a healthy cluster fills the panel with numbers."""
    sure = [each for each in asked.values() if each.is_sure]

    assert len(sure) > LEAST_SURE
    assert [] == [each.place for each in sure if not each.values]


def test_every_stat_shows_one_of_its_tiles(asked):
    stats = {each.tile_of for each in asked.values() if each.tile_of}
    answered = {each.place.removesuffix(f": {each.expr}") for each in asked.values() if each.values}

    assert stats
    assert set() == stats - answered


def test_most_queries_return_more_than_zero(asked):
    """A value other than 0 comes from most of what answers: no query is true of an empty cluster only."""
    answered = [each for each in asked.values() if each.values]

    assert sum(each.moving for each in answered) > 0.6 * len(answered)


@pytest.mark.timeout(400)
@pytest.mark.usefixtures("chromium")
@pytest.mark.parametrize(
    "part", [slice(1), pytest.param(slice(1, None), marks=pytest.mark.proof)], ids=["the first", "the others"]
)
def test_a_browser_draws_every_dashboard(prometheus, part):
    """No query fails, no page is wider than its window; the pictures stay in .outrider/shots."""
    boards = read_folder(ROOT / "compose/generated/dashboards")
    uids = [board.uid for board in boards]
    # A phone's width is what pages may not fit; a wide window, in the other theme, is one page's alone.
    light, _, phone = shots.LOOKS
    taken = [(uids[part], phone), (uids[part][:1], light)]
    pictures = [shots.OUT / f"{uid}-{look[0]}.png" for some, look in taken for uid in some]
    shots.OUT.mkdir(parents=True, exist_ok=True)
    for picture in pictures:
        picture.unlink(missing_ok=True)

    with shots.serving(boards, prometheus, "now-2m") as url:
        problems = [each for some, look in taken for each in asyncio.run(shots.take(url, some, shots.OUT, [look]))]

    assert {dashboard.uid for dashboard in DASHBOARDS} == set(uids)
    assert [] == problems
    assert all(picture.read_bytes().startswith(b"\x89PNG") for picture in pictures)
