"""What /v1/metrics shows is made in a thread, and once for all who ask meanwhile."""

import asyncio
import gzip
import threading

import pytest

from agent.metrics.bodies import MetricsBodies


class SlowRegistry:
    """Makes a body when told to, and knows how often it was asked and which threads made one."""

    def __init__(self):
        self.asked = 0
        self.threads = set()
        self.may_end = threading.Event()

    def scrape(self):
        self.asked += 1
        return self._make

    def in_memory(self):
        return {"Gauges": [self._make().decode()]}

    def _make(self):
        self.may_end.wait(10)
        self.threads.add(threading.get_ident())
        return b"nomad_x 1\n"


@pytest.mark.parametrize("packed", [False, True])
async def test_readers_at_one_time_cost_no_more_than_one(packed):
    """All get the body, although the first of them hangs up, and the event loop makes none."""
    registry = SlowRegistry()

    bodies = MetricsBodies(registry)
    readers = [asyncio.create_task(bodies.text(packed=packed)) for _ in range(20)]
    await asyncio.sleep(0.01)
    readers[0].cancel()
    registry.may_end.set()
    answers, loop_thread = (await asyncio.gather(*readers, return_exceptions=True))[1:], threading.get_ident()

    assert [b"nomad_x 1\n"] * 19 == [gzip.decompress(body) if packed else body for body in answers]
    assert 1 == registry.asked
    assert loop_thread not in registry.threads


async def test_who_asks_later_gets_another():
    """Nothing is kept: the next reader sees what is then."""
    registry = SlowRegistry()
    registry.may_end.set()

    bodies = MetricsBodies(registry)
    await bodies.text(packed=False), await bodies.text(packed=False)

    assert 2 == registry.asked


async def test_the_json_is_packed_for_whom_takes_it():
    """Both are what the registry says."""
    registry = SlowRegistry()
    registry.may_end.set()

    bodies = MetricsBodies(registry)
    plain, unpacked = await bodies.json(packed=False), gzip.decompress(await bodies.json(packed=True))

    assert b'{"Gauges": ["nomad_x 1\\n"]}' == plain == unpacked
