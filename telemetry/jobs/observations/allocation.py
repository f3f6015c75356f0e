"""What is known about one allocation of a service or system job, as an immutable value. Times are Unix seconds."""

from collections.abc import Mapping, Sequence
from enum import Enum

import msgspec

from telemetry.jobs.intervals import OPEN, Interval, without
from telemetry.jobs.observations.tasks import NO_FAULTS, Faults

ENDED = frozenset({"complete", "failed", "lost"})
"""The client statuses of an allocation that will not run again."""


class Barrier(Enum):
    """Why users cannot reach an allocation whose tasks run. The value says so in an alert."""

    CANARY = "A canary runs, but lacks the tags of the service."
    CATALOG = "A service is missing from Nomad's catalog."
    CLIENT = "Its client does not answer, although Nomad still lists the client as ready."
    DISCONNECTED = "Its client is disconnected, and does not answer Outrider either."


class Reach(msgspec.Struct, frozen=True, gc=False):
    """Whether users can reach an allocation."""

    barrier: Barrier | None = None
    barred: tuple[Interval, ...] = ()
    """The periods with a barrier."""
    promoted_at: float = 0.0
    reconnected_at: float = 0.0
    """When its unreachable client was last found to be back."""
    is_client_silent: bool = False
    """Whether its client has not confirmed that it runs. Nomad can be late to notice a dead client or a failed task."""


class Tasks(msgspec.Struct, frozen=True, gc=False):
    """The state of an allocation's tasks."""

    status: str = ""
    """Nomad's client status, or "paused". It is "running" only if all main tasks run."""
    runs: Mapping[str, tuple[Interval, ...]] = {}
    """When each main task ran."""
    are_set_up: bool = False
    """Whether the client has begun to set up a task. It first fetches the data of the previous allocation."""
    have_started: bool = False
    """Whether every main task has started at least once."""
    waiting: str = ""
    """Which main task does not run, as a sentence."""
    missing: str = ""
    """Nomad's filtered words about the data for which that task waits."""
    waits_for_vault: bool = False
    blocked_at: float = OPEN
    """Since when a task has been waiting for a value that somebody must write."""
    dead_sidecars: tuple[str, ...] = ()
    forgotten_until: float = 0.0
    """Nomad dropped a main task's events before this time, and they were never read. 0 if none are missing."""
    unseen: tuple[Interval, ...] = ()
    """The parts of *runs* that are only presumed, because Nomad dropped their events before they were read."""
    unread_gaps: tuple[Interval, ...] = ()
    """The same for the gaps between *runs*."""


class End(msgspec.Struct, frozen=True, gc=False):
    """What is known about the end of an allocation."""

    stopped_at: float = OPEN
    """The earliest known time at which Nomad stopped it."""
    lost_at: float = OPEN
    """When it stopped serving, if its client was lost without confirming a stop."""
    is_loss_undated: bool = False
    """Whether the time of a loss is unknown, because the client returned before the loss was read."""
    is_by_revert: bool = False
    """Whether it ended because a revert stopped the job."""
    is_collected: bool = False
    has_vanished: bool = False
    """Whether Nomad garbage-collected it before the reason for its end was read."""


class ObservedAllocation(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One allocation."""

    id: str
    slot: str
    """The place in the group that a replacement takes over: the allocation's name, or its client in a system job."""
    created_at: float
    created_index: int = 0
    modified_index: int = 0
    version: int = 0
    """The number of the job version that it runs."""
    node: str = ""
    client: str = ""
    """The name of its client. `node` is the ID."""
    desired: str = "run"
    client_status: str = ""
    changed_at: float = 0.0
    """When `desired` or `client_status` last changed."""
    replacement: str = ""
    is_rescheduled: bool = False
    is_migrated: bool = False
    drained_from: str = ""
    """The ID of the drained client whose allocation it replaces, directly or after failed attempts."""
    is_canary: bool = False
    healthy_at: float = OPEN
    unhealthy_at: float = OPEN
    marked_unhealthy_at: float = OPEN
    """Unlike *unhealthy_at*, it includes a mark that a stop may have caused."""
    ran: tuple[Interval, ...] = ()
    """The periods in which all main tasks ran."""
    tasks: Tasks = Tasks()
    faults: Faults = NO_FAULTS
    reach: Reach = Reach()
    end: End = End()

    @property
    def is_wanted(self) -> bool:
        """Whether Nomad wants it to run, and it has not ended."""
        return self.desired == "run" and self.client_status not in ENDED

    @property
    def is_pending(self) -> bool:
        """Whether it is wanted, and a main task waits for its start or restart."""
        return self.desired == "run" and self.tasks.status == "pending"

    @property
    def is_paused(self) -> bool:
        """Whether a main task is paused on purpose while the others run. A pause does not interrupt `ran`."""
        return self.desired == "run" and self.tasks.status == "paused"

    @property
    def runs(self) -> bool:
        """Whether it is wanted and all its main tasks run."""
        return self.desired == "run" and self.tasks.status == "running"

    @property
    def serves(self) -> bool:
        """Whether it runs and has no barrier. Checks belong to each service, and do not count here."""
        return self.runs and self.reach.barrier is None

    @property
    def served(self) -> Sequence[Interval]:
        """The periods in which it ran without a barrier."""
        return without(self.ran, self.reach.barred) if self.reach.barred else self.ran

    @property
    def started_at(self) -> float:
        """When the present run of its main tasks began, or 0 if they do not run."""
        return self.ran[-1].start if self.ran and self.tasks.status == "running" else 0.0

    @property
    def is_stopping(self) -> bool:
        """Whether Nomad has stopped it, and its client has not confirmed that."""
        return self.desired != "run" and self.client_status == "running"

    @property
    def is_lost(self) -> bool:
        """Whether its client is or was gone."""
        return (
            self.client_status in {"lost", "unknown"}
            or self.reach.barrier in {Barrier.CLIENT, Barrier.DISCONNECTED}
            or self.end.lost_at != OPEN
        )

    @property
    def disconnected_at(self) -> float:
        """When its client disconnected, if it should still run there; otherwise `OPEN`."""
        return self.changed_at if self.desired == "run" and self.client_status == "unknown" else OPEN

    @property
    def may_have_served(self) -> Sequence[Interval]:
        """The periods in which its client was disconnected, but was not known to be out of reach."""
        return without([Interval(self.disconnected_at, OPEN)], self.reach.barred) if self.is_disconnected else ()

    @property
    def is_disconnected(self) -> bool:
        """Whether it should run, but its client is disconnected."""
        return self.disconnected_at != OPEN

    @property
    def is_reported_by_client(self) -> bool:
        """Whether its status comes from its client. A collected allocation is assumed to be "complete"."""
        is_assumed = self.end.is_collected and self.client_status == "complete"
        return not self.is_lost and not is_assumed

    @property
    def was_healthy(self) -> bool:
        """Whether Nomad has ever marked it healthy."""
        return self.healthy_at != OPEN

    @property
    def failed_at(self) -> float:
        """When it first failed, or was lost or found unhealthy; `OPEN` if it never was."""
        times = [self.unhealthy_at]
        if self.faults.failures:
            times.append(self.faults.failures[0].seconds)
        if self.client_status in {"failed", "lost"}:
            times.append(self.changed_at)
        return min(times)

    @property
    def has_served_unrecorded(self) -> bool:
        """Whether it was healthy before its first known failure, and Nomad has dropped its first events."""
        return bool(self.tasks.forgotten_until) and self.healthy_at < self.failed_at

    @property
    def last_failure_at(self) -> float:
        """When one of its tasks last failed, or 0."""
        return self.faults.failures[-1].seconds if self.faults.failures else 0.0

    def ran_until(self, moment: float) -> bool:
        """Return whether it is still wanted, or was lost with its client after *moment*."""
        return self.is_wanted or (self.client_status == "lost" and self.changed_at >= moment)

    def was_stopped_at(self, moment: float) -> bool:
        """Return whether its last run ended at *moment*, and only because Nomad stopped it on purpose."""
        if self.desired != "stop" or self.end.is_by_revert:
            return False
        if self.client_status in {"failed", "lost", "unknown"} or self.end.lost_at != OPEN:
            return False
        return bool(self.ran) and self.ran[-1].end == moment and self.last_failure_at < moment

    def was_restarted_at(self, moment: float) -> bool:
        """Return whether a run ended at *moment* because of a `Restart`."""
        return any(restart.at == moment and restart.is_of_main_task for restart in self.faults.restarts)
