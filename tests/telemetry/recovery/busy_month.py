"""A month of a busy cluster: 100,000 short-lived jobs, and 2,000 clients that come and go. Nothing may keep growing.

The evaluators and the history are the real ones. They see each job twice, and not every second.
"""

import argparse
import logging
import random
import string
import tempfile
from pathlib import Path
from statistics import median
from typing import NamedTuple

from telemetry.history import tables
from telemetry.history.buffer import HistoryBuffer
from telemetry.history.store import BYTES_MAX, HistoryStore
from telemetry.watching.state.saved_state import SavedState, encoded
from tests.telemetry.cluster.region import Region
from tests.telemetry.recovery.month import deep_size
from tests.telemetry.watching.batch_life import START
from tests.telemetry.watching.busy_batches import Batches

DAY = 86_400
JOBS_A_DAY = 3_334
CLIENTS_A_DAY = 67
JOBS_BETWEEN_COLLECTIONS = 50
FILLING_DAYS = 2
"""An ended record is kept for a day."""
GROWTH_MAX = 1.2


class Day(NamedTuple):
    """The sizes at the end of a day."""

    memory_bytes: int
    series: int
    state_bytes: int
    history_bytes: int


class _Sparse(Batches):
    def wait(self, seconds):
        self.now += seconds
        self.workload.evaluate(START + self.now)


class BusyMonth:
    """Nine jobs in ten are builds. The others are previews, and one-off jobs whose names have nothing in common."""

    def __init__(self, seed, folder):
        self._dice = random.Random(seed)
        self._jobs, self._clients = _Sparse(), Region()
        self._buffer, self._store, self._mark = HistoryBuffer(), HistoryStore(folder / "history.sqlite"), ""
        self._jobs.workload.recorder = self._buffer.note
        self._spot = []

    def live_a_day(self):
        for number in range(JOBS_A_DAY):
            self._run_a_job()
            if number % JOBS_BETWEEN_COLLECTIONS == 0:
                self._collect()
            if number % (JOBS_A_DAY // CLIENTS_A_DAY + 1) == 0:
                self._replace_a_client()
        self._collect()
        workload, region, now = self._jobs.workload, self._clients, START + self._jobs.now
        with self._store.past() as database:
            tables.prune(database, now)
        records = [*workload.alert_store.records(), *region.alert_store.records()]
        state = SavedState(records, workload.stored(), {}, region.clients.stored(), runs=workload.stored_runs())
        return Day(
            memory_bytes=deep_size(workload, self._buffer, region.clients, region.series),
            series=len(workload.samples(now)) + len(region.series.samples),
            state_bytes=len(encoded(state)),
            history_bytes=self._store.path.stat().st_size,
        )

    def _run_a_job(self):
        dice, seconds = self._dice, round(DAY / JOBS_A_DAY)
        kind = dice.choices(("build", "one-off", "preview"), (90, 5, 5))[0]
        if kind == "preview":
            name = f"pr-{self._jobs.index}"
            self._jobs.submit(name, "service")
            self._jobs.wait(seconds)
            self._jobs.purge(name)
            return
        word = "".join(dice.choices(string.ascii_lowercase, k=12))
        name = word if kind == "one-off" else f"build-{dice.getrandbits(32):08x}"
        self._jobs.run(name, code=int(dice.random() < 0.1), seconds=seconds)

    def _collect(self):
        failed = [each for each in self._jobs.allocations.values() if each.ClientStatus == "failed"]
        self._store.save(failed, START + self._jobs.now)
        self._jobs.collect()
        mark = str(self._jobs.index)
        with self._store.past() as database:
            assert tables.write(database, self._buffer.take(), self._mark, mark)
        self._mark = mark

    def _replace_a_client(self):
        """A client dies without notice, and is collected. A new one joins."""
        region = self._clients
        region.now = max(region.now, 100_000 + round(self._jobs.now))
        if len(self._spot) > 20:
            lost = self._spot.pop(0)
            region.listed(lost, "down").wait(60).listed(lost, None)
            del region.nodes[lost]
        self._spot.append(f"spot-{self._dice.getrandbits(32):08x}")
        region.listed(self._spot[-1]).wait(5)


def expect_level(days):
    """Assert that the last third of *days* is hardly larger than the first, and that the history is within its limit."""
    filled = days[FILLING_DAYS:]
    third = max(1, len(filled) // 3)
    for what in ("memory_bytes", "series", "state_bytes"):
        sizes = [getattr(day, what) for day in filled]
        early, late = median(sizes[:third]), median(sizes[-third:])
        assert late <= GROWTH_MAX * early, f"{what} grows from {early:,.0f} to {late:,.0f}"
    assert days[-1].history_bytes <= BYTES_MAX


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--days", type=int, default=30)
    options = parser.parse_args()
    logging.disable(logging.WARNING)
    days = []
    with tempfile.TemporaryDirectory() as folder:
        month = BusyMonth(options.seed, Path(folder))
        for number in range(1, options.days + 1):
            days.append(month.live_a_day())
            print(f"day {number:2}:", ", ".join(f"{k} {v:,}" for k, v in days[-1]._asdict().items()), flush=True)
    expect_level(days)
    print(f"seed {options.seed}: {options.days * JOBS_A_DAY:,} jobs have run; memory, series and state levelled off")


if __name__ == "__main__":
    main()
