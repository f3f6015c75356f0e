"""The gauges of all parts are collected in turn, and what has ended is dropped although nobody scrapes."""

import asyncio

import pytest

from agent.metrics.collection import Collection, next_collection
from telemetry.catalogue import job
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock


class HourIsOver(Exception):
    pass


def test_series_do_not_pile_up_in_an_agent_that_nobody_scrapes(monkeypatch):
    """An hour of ten new jobs a second leaves those of the last minute, not 36,000."""
    clock = ManualClock()
    registry = Registry(clock)
    held = []

    def ten_new_jobs():
        for number in range(10):
            registry.set(job.SUMMARY_QUEUED, 1.0, (f"job-{clock.monotonic()}-{number}", "default", "app", "", ""))

    async def sleep(seconds):
        held.append(registry.series_count)
        clock.advance(seconds)
        if len(held) == 3600:
            raise HourIsOver

    collection = Collection(registry, clock, 1.0)
    collection.parts.append(ten_new_jobs)
    monkeypatch.setattr("agent.metrics.collection.asyncio.sleep", sleep)

    with pytest.raises(HourIsOver):
        asyncio.run(collection.run())

    assert 600 <= max(held) <= 750


@pytest.mark.parametrize(("ended", "following"), [(10.0, 11.0), (10.2, 11.0), (11.0, 14.0), (30.0, 45.0)])
def test_a_long_collection_of_metrics_is_followed_by_a_rest(ended, following):
    """Three times as long as it took, but no metric expires meanwhile; a short one is followed when it is due."""
    assert following == next_collection(11.0, began=10.0, ended=ended)
