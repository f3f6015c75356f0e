"""Planned changes of a whole cluster: an upgrade of every agent, and new machines for every server."""

from dataclasses import dataclass

from compose.lab.drill.actions import Momentary, leader_last
from compose.lab.drill.fault import Stage
from compose.lab.drill.local_stage import LocalStage, local
from compose.lab.local.cluster import LocalError

_WELL_SECONDS = 90.0
"""For a server that comes back to have a vote: autopilot watches a new one for ten seconds first."""
_SEEN_SECONDS = 20.0
"""Until autopilot has counted a new vote and a scrape has seen it; who is quicker leaves the quorum at risk all the time."""


@dataclass(frozen=True, slots=True)
class RollingUpgrade(Momentary):
    """Every agent is started again as the newer version: servers first, the leader last of them, then the clients."""

    def inject(self, stage: Stage) -> None:
        """Upgrade one after the other; the next one waits until all are well."""
        here = local(stage)
        for name in (*leader_last(stage), *stage.clients):
            here.upgrade(name)
            wait_well(here)


@dataclass(frozen=True, slots=True)
class ReplaceServers(Momentary):
    """Each server in turn leaves, and a new machine with a new name and no data takes its place, the leader last."""

    def inject(self, stage: Stage) -> None:
        """Replace one after the other; the next one waits until all are well."""
        here = local(stage)
        for name in leader_last(stage):
            here.replace_machine(name)
            wait_well(here)
            stage.wait(_SEEN_SECONDS)


def wait_well(stage: LocalStage) -> None:
    """Return once *stage* works, is watched, and every server has a vote, as an operator waits before the next step."""
    stage.wait_well()
    if not stage.until(lambda: stage.autopilot.is_well(len(stage.servers)), _WELL_SECONDS):
        raise LocalError(
            f"not every server is healthy and has a vote after {_WELL_SECONDS:.0f} s: see {stage.directory}"
        )
