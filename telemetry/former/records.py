"""Former parameters and fields of the exporter's classes. The fields are derived, so they are read-only."""

import threading
from collections.abc import Iterable, Mapping

from telemetry.jobs.attempts import FailedRun, Run, RunAttempt, Stage
from telemetry.jobs.intervals import OPEN
from telemetry.shared.clock import Clock
from telemetry.watching.poller import Poller
from telemetry.watching.polling.readers import Reading
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.journal import Journal


def make_run(
    self: Run, started_at: float, changed_at: float, alive: Iterable[str] = (), failed: Mapping[str, FailedRun] = {}
) -> None:
    """Fill *self* with one attempt for each allocation that is *alive* or has *failed*."""
    Run.__init__(self, min(failed.values(), default=FailedRun()).job, started_at, was_placed=True)
    ended = RunAttempt(0, "", Stage.ENDED, started_at, changed_at, changed_at, "", "", {})
    self.attempts = {name: ended._replace(group=each.group, failure=each.reason) for name, each in failed.items()}
    for name in alive:
        stage = Stage.AWAITS_REPLACEMENT if name in failed else Stage.LIVE
        self.attempts[name] = self.attempts.get(name, ended._replace(ended_at=OPEN))._replace(stage=stage)
    self.attempts = self.attempts or {"": ended}


def make_poller(self: Poller, board: RegionState, clock: Clock) -> None:
    """Initialise *self* with the former name of `region_state`."""
    Poller.__init__(self, board, clock)


def make_reading(
    self: Reading, board: RegionState, journal: Journal, clock: Clock, stop: threading.Event | None = None
) -> None:
    """Initialise *self* with the former name of `region_state`."""
    Reading.__init__(self, board, journal, clock, stop)


def _failed(self: Run) -> dict[str, FailedRun]:
    return {name: FailedRun(self.job, each.group, each.failure) for name, each in self.attempts.items() if each.failure}


alive = property(lambda self: {name for name, each in self.attempts.items() if each.stage is not Stage.ENDED})
board = property(lambda self: self.region_state)
changed_at = property(lambda self: max([self.started_at, *(each.reported_at for each in self.attempts.values())]))
failed = property(_failed)
