"""Faults of a cluster with a thousand simulated clients."""

from dataclasses import dataclass

from tests.drill.fault import Action, Fault, Setup, Stage, on, one
from tests.drill.local_stage import local


@dataclass(frozen=True, slots=True)
class KillFleet(Action):
    """Kills *percent* of the simulated clients at once."""

    percent: int

    def inject(self, stage: Stage) -> None:
        """Kill the clients, and wait until the servers have marked exactly those as down."""
        here = local(stage)
        here.fleet.kill(self.percent)
        here.wait_for_fleet()

    def heal(self, stage: Stage) -> None:
        """Start them again."""
        local(stage).fleet.start()


FLEET_FAULTS = (
    Fault(
        name="kill-tenth-of-fleet",
        what="100 of 1,000 simulated clients die at once.",
        action=KillFleet(10),
        # Too few clients to page. Their scrapes fail over five seconds, which may span two evaluations.
        arrives=on((3,), one("NomadClientDown", at_most=2)),
        setup=Setup.FLEET,
    ),
    Fault(
        name="kill-half-of-fleet",
        what="500 of 1,000 simulated clients die at once.",
        action=KillFleet(50),
        # The leader waits twice as long for the heartbeats of so many clients.
        arrives=on((3,), one("NomadManyClientsDown", needs_seconds=20.0)),
        setup=Setup.FLEET,
    ),
)
