"""Actions that break jobs while the cluster is healthy. See `actions`."""

from collections.abc import Callable
from dataclasses import dataclass

from compose.lab.local.cluster import LocalError
from telemetry.jobs.runs import USUAL_MIN
from tests.drill.fault import Action, Stage
from tests.drill.host import DISK_MB
from tests.drill.jobs import SLEEP, Body, batch_job, job
from tests.drill.local_stage import local

_DEPLOYED_SECONDS = 60.0
RUN_SECONDS = 50.0
"""Time for a short run to finish on a busy machine, and for the exporter to notice.

The exporter would count runs that start closer together as one run.
"""


@dataclass(frozen=True, slots=True)
class Register(Action):
    """Registers a faulty job. *body* builds the job from the cluster's client names."""

    body: Callable[[tuple[str, ...]], Body]
    purge: bool = False

    def inject(self, stage: Stage) -> None:
        """Register the job."""
        local(stage).jobs.register(self.body(stage.clients))

    def heal(self, stage: Stage) -> None:
        """Stop the job."""
        local(stage).jobs.stop(self.body(stage.clients)["Job"]["ID"], purge=self.purge)


@dataclass(frozen=True, slots=True)
class Deploy(Action):
    """A job that runs gets a bad version."""

    good: Body
    bad: Body

    def inject(self, stage: Stage) -> None:
        """Register the good version, and the bad one once that is deployed."""
        _deploy(stage, self.good)
        local(stage).jobs.register(self.bad)

    def heal(self, stage: Stage) -> None:
        """Stop the job."""
        local(stage).jobs.stop(self.good["Job"]["ID"])


@dataclass(frozen=True, slots=True)
class PauseClientOf(Action):
    """Freezes the client that runs a job. The job's tasks keep running."""

    body: Body

    def inject(self, stage: Stage) -> None:
        """Deploy the job, and pause its client."""
        _deploy(stage, self.body)
        stage.pause(*local(stage).jobs.clients_of(self.body["Job"]["ID"]))

    def heal(self, stage: Stage) -> None:
        """Resume the client, and stop the job."""
        stage.resume()
        local(stage).jobs.stop(self.body["Job"]["ID"])


def _deploy(stage: Stage, body: Body) -> None:
    """Register a job, and wait until it is deployed; raise LocalError when that takes too long."""
    here, name = local(stage), body["Job"]["ID"]
    here.jobs.register(body)
    if not here.until(lambda: here.jobs.is_deployed(name), _DEPLOYED_SECONDS):
        raise LocalError(f"{name} is not deployed after {_DEPLOYED_SECONDS:.0f} s: see {here.directory}/logs")


class CollectGarbage(Action):
    """Makes Nomad forget its finished allocations and deployments."""

    def inject(self, stage: Stage) -> None:
        """Run the garbage collection."""
        local(stage).jobs.collect_garbage()

    def heal(self, stage: Stage) -> None:
        """Do nothing."""


class BreakWork(Action):
    """Makes every task of the baseline job fail, including after each restart."""

    def inject(self, stage: Stage) -> None:
        """Delete the file that the tasks need."""
        local(stage).break_work()

    def heal(self, stage: Stage) -> None:
        """Restore the file."""
        local(stage).mend_work()


class HangBatch(Action):
    """A batch job has some short runs, and then one that never ends."""

    def inject(self, stage: Stage) -> None:
        """Start one run after the other. Nomad runs a batch job again only if it changed."""
        jobs = local(stage).jobs
        for number in range(USUAL_MIN):
            jobs.register(batch_job("export", ("/bin/sleep", f"3.{number}")))
            stage.wait(RUN_SECONDS)
        jobs.register(batch_job("export", SLEEP))

    def heal(self, stage: Stage) -> None:
        """Stop the job."""
        local(stage).jobs.stop("export")


@dataclass(frozen=True, slots=True)
class WriteToDisk(Action):
    """A task runs the shell's *script* on the small disk of a client."""

    script: str

    def inject(self, stage: Stage) -> None:
        """Register a job that runs the script."""
        here = local(stage)
        command = ("/bin/sh", "-c", f'cd "$1" || exit; {self.script}', "sh", str(here.small_disk.path))
        # Files on a tmpfs count as the memory of the task that wrote them.
        here.jobs.register(job("writer", command=command, memory_mb=4 * DISK_MB))

    def heal(self, stage: Stage) -> None:
        """Stop the job, and delete what it wrote."""
        here = local(stage)
        here.jobs.stop("writer")
        here.small_disk.empty()
