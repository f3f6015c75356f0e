"""Nomad's drainer. Source: nomad/drainer/watch_jobs.go.

It moves one allocation of a job at a time. It goes on once the replacement has a result, whether healthy or not.
"""

from tests.telemetry.recovery.allocations import HEALTHY_SECONDS, Allocation

DEADLINE_SECONDS = 300.0
"""The default `healthy_deadline` of the `migrate` block."""


class Drainer:
    """Moves the allocations of *job* off the draining clients. *has_failed* says whether a replacement has failed."""

    def __init__(self, job):
        self._job, self._region = job, job.region
        self.replacement = None
        """The allocation whose result it waits for."""
        self.has_failed = False

    def drain(self, client):
        self._region.change(client, is_eligible=False, draining_since=self._region.now)
        self._move_next()

    def _move_next(self):
        if self.replacement is not None:
            return
        old = next((each for each in self._job.live() if each.client.draining_since), None)
        if old is None:
            for client in [each for each in self._region.clients.values() if each.pool == self._job.pool]:
                if client.draining_since:
                    self._region.change(client, draining_since=None)
            return
        clients = (each for each in self._region.clients.values() if each.pool == self._job.pool and each.takes_work)
        old.migrate()
        self.replacement = Allocation(self._job, old.slot, next(clients))
        self.replacement.write(PreviousAllocation=old.id)
        old.write(NextAllocation=self.replacement.id)
        self._watch(self._region.now + DEADLINE_SECONDS, passing_seconds=0.0)

    def _watch(self, deadline, passing_seconds):
        new = self.replacement
        passing_seconds = passing_seconds + 1 if new.passes else 0.0
        is_healthy = passing_seconds >= HEALTHY_SECONDS
        if not is_healthy and self._region.now < deadline:
            self._region.after(1.0, lambda: self._watch(deadline, passing_seconds))
            return
        new.write(DeploymentStatus={"Healthy": is_healthy, "Timestamp": self._region.moment()})
        self.has_failed = not is_healthy
        self.replacement = None
        self._move_next()
