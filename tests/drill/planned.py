"""Planned changes of a whole cluster: an upgrade of every agent, and new machines for every server."""

from dataclasses import dataclass

from compose.lab.local.cluster import LocalError
from tests.drill.actions import Momentary, leader_last
from tests.drill.fault import Stage
from tests.drill.local_stage import LocalStage, local

_WELL_SECONDS = 90.0
"""Timeout for a returning server to become a voter. Autopilot first observes a new server for ten seconds."""
_SEEN_SECONDS = 20.0
"""Time for autopilot to count a new voter, and for Prometheus to scrape that count.

With a shorter wait between servers, the quorum would be at risk without a break.
"""


@dataclass(frozen=True, slots=True)
class RollingUpgrade(Momentary):
    """Restarts every agent with the newer version: first the followers, then the leader, then the clients."""

    def inject(self, stage: Stage) -> None:
        """Upgrade one agent at a time, and wait for a healthy cluster after each."""
        here = local(stage)
        for name in (*leader_last(stage), *stage.clients):
            here.upgrade(name)
            wait_well(here)


@dataclass(frozen=True, slots=True)
class ReplaceServers(Momentary):
    """Each server in turn leaves, and a new machine with a new name and no data takes its place, the leader last."""

    def inject(self, stage: Stage) -> None:
        """Replace one server at a time, and wait for a healthy cluster after each."""
        here = local(stage)
        for name in leader_last(stage):
            here.replace_machine(name)
            wait_well(here)
            stage.wait(_SEEN_SECONDS)


def wait_well(stage: LocalStage) -> None:
    """Wait, as an operator would between steps, until *stage* is healthy and monitored and every server is a voter."""
    stage.wait_well()
    if not stage.until(lambda: stage.autopilot.is_well(len(stage.servers)), _WELL_SECONDS):
        raise LocalError(
            f"not every server is healthy and has a vote after {_WELL_SECONDS:.0f} s: see {stage.directory}"
        )
