"""Former names of the drill."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from alert_rules.alerts import SPECS
from compose.inspection.top.facts import Bodies
from compose.lab.drill import faults_of_jobs, job_actions
from compose.lab.drill.drill import Drill, versions_of
from compose.lab.drill.fault import Action, Stage
from compose.lab.drill.jobs import SLEEP, Body, batch_job
from compose.lab.drill.matrix import FAULTS
from compose.lab.drill.runner import Watched

MACHINE_SECONDS = 0.0
"""The drill adds nothing to a promised time."""
WITHOUT_FAULT: Mapping[str, str] = {spec.alert: spec.no_fault for spec in SPECS if spec.no_fault}


@dataclass(frozen=True, slots=True)
class Register(Action):
    """Registers the job that *body* returns."""

    body: Callable[[], Body]

    def inject(self, stage: Stage) -> None:
        """Register the job."""
        job_actions.Register(lambda _clients: self.body()).inject(stage)

    def heal(self, stage: Stage) -> None:
        """Stop the job."""
        job_actions.Register(lambda _clients: self.body()).heal(stage)


def crash_looping_job() -> Body:
    """Return a job whose task fails as soon as it starts."""
    return faults_of_jobs.crash_looping_job(())


def oversized_job() -> Body:
    """Return a job that asks for more than any client has."""
    return faults_of_jobs.oversized_job(())


def endless_batch_job(name: str) -> Body:
    """Return a batch job whose task does not end."""
    return batch_job(name, SLEEP)


def expected_alerts() -> frozenset[str]:
    """Return every alert that some fault must cause."""
    arrivals = (arrival for fault in FAULTS for each in fault.arrives.values() for arrival in each)
    return frozenset(alert for arrival in arrivals for alert in arrival.alerts)


def look_at(self: Drill, stage: Watched) -> None:
    """Record the versions of the programs on *stage*, unless they are already recorded."""
    self._versions = self._versions or versions_of(stage.prometheus_url, stage.alertmanager_url)


def needed_of(bodies: Bodies) -> int | None:
    """Return how many servers are a majority of the voters, None when the voters are not known."""
    voters = sum(each.Voter for each in (bodies.raft and bodies.raft.Servers) or ())
    voters = voters or len((bodies.autopilot and bodies.autopilot.Voters) or bodies.peers or ())
    return voters // 2 + 1 if voters else None
