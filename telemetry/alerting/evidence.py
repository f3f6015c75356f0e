"""Evidence about clients, variables and versions, in which the evaluators of jobs look for causes."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from telemetry.alerting.causes import Cause, JobKey
from telemetry.alerting.results import Finding
from telemetry.nomad.capacity import PlacementSurvey
from telemetry.nomad.host_stats import HostStats
from telemetry.nomad.probe_failures import ProbeFailure

BOOT_TIMES_SECONDS = 10.0
"""The longest wait of a page for the first read of the boot times. A machine that has just booted answers slowly."""


class Measurement(NamedTuple):
    """The figures of a client's machine, and when they were asked for."""

    at: float
    stats: HostStats


class ChangedSettings(NamedTuple):
    """What a job version changed, in fixed words such as "the image". It has no value from the job."""

    names: tuple[str, ...] = ()
    has_unnamed: bool = False
    """Whether the version also changed a setting that has no such name."""


class BadVersion(NamedTuple):
    """A job version that has never worked, and the one to revert to. *modified* is the job's Raft index."""

    number: int
    good: int
    modified: int
    changed: ChangedSettings = ChangedSettings()


class LossReport(NamedTuple):
    """The result of investigating a lost client. *of* is the time of the loss. *answers* is None without a probe."""

    of: float
    jobs: frozenset[JobKey] = frozenset()
    """The jobs on this client and on the clients that were lost with it."""
    answers: bool | None = None
    """Whether its agent runs. A TLS error shows that, too."""
    failure: ProbeFailure | None = None


class TaskLog(NamedTuple):
    """The log of one task, by the ID of its allocation."""

    allocation: str
    task: str


class Stderr(NamedTuple):
    """The filtered *line* of a log that explains a failure, or else the *problem* with reading it. Both may be empty."""

    line: str = ""
    problem: str = ""


class Variable(NamedTuple):
    """A Nomad variable."""

    namespace: str
    path: str


class RequiredVariables(NamedTuple):
    """The variables that jobs need to start. One that is neither *existing* nor *missing* is unknown."""

    existing: Collection[Variable] = ()
    missing: Collection[Variable] = ()
    jobs: Collection[JobKey] = ()
    """The jobs that need a missing one."""
    listed_at: float = 0.0


@dataclass(slots=True)
class ClusterEvidence:
    """Evidence from outside a job's allocations, keyed by node ID or by job.

    Each field is written by one thread, which replaces the whole value.
    """

    names: Mapping[str, str] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)
    """The Nomad version of each client."""
    ready: tuple[str, ...] = ()
    lost: Mapping[str, Cause] = field(default_factory=dict)
    """Recently lost clients, including those that have returned."""
    visits: Mapping[str, LossReport] | None = None
    """The results of `LossReader`, or None until it has run."""
    drivers: Collection[tuple[str, str]] = ()
    """Each client with an unhealthy driver, and that driver."""
    full_disks: Collection[str] = ()
    hosts: Mapping[str, Measurement] = field(default_factory=dict)
    """The last figures of each client on which a task has failed."""
    booted: Mapping[str, float] = field(default_factory=dict)
    """When the machine of each client last booted, if that was read."""
    boots_asked_at: float | None = None
    """Set while a process that has just started reads `booted` for the first time."""
    docker_stopped: Mapping[str, float] = field(default_factory=dict)
    """When all containers of each client last ended together."""
    variables: Mapping[JobKey, Cause] = field(default_factory=dict)
    """For each job, the Nomad variable that changed just before the job failed and that its templates read."""
    required_variables: RequiredVariables = field(default_factory=RequiredVariables)
    room: Mapping[JobKey, Mapping[str, PlacementSurvey]] = field(default_factory=dict)
    """What each group of a job without a client needs, and what the clients have."""
    check_errors: Mapping[tuple[str, str, str], Mapping[str, str]] = field(default_factory=dict)
    """The last error of Nomad's own checks, filtered. By namespace, job and group, and then by service."""
    stderr: Mapping[TaskLog, Stderr] = field(default_factory=dict)
    """Only of the jobs whose messages may quote it."""
    bad_versions: Mapping[JobKey, Mapping[str, BadVersion]] = field(default_factory=dict)
    """By job and group."""
    expected: Collection[str] | None = None
    """The eligible clients, except lost ones that have been replaced. None until the node list has been read."""
    missing: Collection[str] = ()
    """The lost clients that an alert about clients can report."""
    many_lost: Finding | None = None
    """What NomadManyClientsDown says about the clients that are lost now."""
    unreachable: Mapping[str, float] = field(default_factory=dict)
    """The clients that Nomad lists as ready but that nobody reaches after an election, each with the time of its loss."""
    gone: Mapping[str, float] = field(default_factory=dict)
    """The clients that are down, disconnected or unreachable now, each with the time when that was noticed, or 0."""
    disconnected: Collection[str] = ()
    unanswering: Mapping[str, float] | None = None
    """The `disconnected` clients that do not answer this process either, each with the time. None before the probes."""
    with_new_id: Collection[str] = ()
    """The old IDs of the clients that are back under a new one."""
    silent: Collection[str] = ()
    """The clients of recovering groups that did not answer the last probe."""
    probed: Collection[str] | None = None
    """The clients of recovering groups at the last probe. None if this process makes no probes."""
    confirmed: Collection[str] | None = None
    """The allocations of recovering groups whose clients confirm that they keep running. None without probes."""
    cordoned: Mapping[str, float] = field(default_factory=dict)
    """The ineligible clients that have just been lost, each with the time. `LossReader` looks for their allocations."""
    occupied: Collection[str] = ()
    """The clients of `cordoned` that still ran allocations."""

    def awaits_boot_times(self, now: float) -> bool:
        """Return whether a new page should wait, because this process may have rebooted with a client."""
        return self.boots_asked_at is not None and abs(now - self.boots_asked_at) < BOOT_TIMES_SECONDS
