"""Causes that can break several jobs at once, with their evidence and wording."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum
from typing import NamedTuple

from telemetry.nomad.diagnosis import ABOUT_IMAGE, NO_CONSUL, NO_IMAGE, Fault, Kind, is_about_vault, missing_variable
from telemetry.nomad.quoting import plain_words

JobKey = tuple[str, str]
"""Namespace and ID."""

DOCKER = "docker"
"""The name of Docker's task driver."""
BOOT_TIMES_SECONDS = 10.0
"""The longest wait of a page for the first read of the boot times. A machine that has just booted answers slowly."""

_NAME_LETTERS_MAX = 80
_CLIENT_LETTERS_MAX = 45
_CLIENTS_NAMED = 2
_NO_DOCKER = re.compile(r"connect to the docker (daemon|API)|dial unix \S*docker\.sock", re.IGNORECASE)
_IMAGE = re.compile(
    r"(?:Failed to pull `|docker auth for repo \"|failed to create image: )(?:\w+://)?(?:(localhost|[\w-]+[.:][\w.:-]+)/)?"
)
"""Only the registry is taken from the driver's message, which can hold secrets."""


class CauseKind(Enum):
    """A kind of shared cause. The value is the start of the incident's title."""

    ZONE = "Zone {} is down"
    CLIENTS = "Clients are lost"
    CUT = "Clients are cut off from the servers"
    DISK = "The disk of client {} is full"
    DRIVER = "Driver {} is unhealthy"
    REGISTRY = "Images cannot be pulled from {}"
    VAULT = "Tasks get no secrets from Vault"
    PREEMPTION = "Allocations were preempted"
    VARIABLE = "Variable {} was changed"
    DATA = "Nomad has lost its data"
    JOB = "Job {} is down"
    STOPPED = "Job {} was stopped"
    CONSUL = "Nomad cannot read from Consul"
    NO_VARIABLE = "Tasks cannot read the variable {}"
    UNPLACED = "Nomad cannot place allocations ({})"
    MESSAGE = 'Nomad reports "{}"'
    DRAIN = "Client {} was drained"
    REBOOT = "Client {} was rebooted"
    DOCKER_RESTART = "Docker was stopped or restarted on client {}"


UNSEEN_BY_THE_JOB = frozenset(
    {
        CauseKind.ZONE,
        CauseKind.CUT,
        CauseKind.DISK,
        CauseKind.DRIVER,
        CauseKind.VARIABLE,
        CauseKind.REBOOT,
        CauseKind.DOCKER_RESTART,
    }
)
"""The causes that `why` cannot find in a job's events, and takes from `serve`."""


class Cause(NamedTuple):
    """A shared cause. *since* is its start in Unix seconds (0: the finding's start). *hosts* counts the lost agents."""

    kind: CauseKind
    name: str = ""
    since: float = 0.0
    hosts: str = ""
    through: JobKey | None = None
    """The job on which the affected job depends, if the cause reaches it that way."""
    namespace: str = ""
    """The namespace of the job or variable *name*."""
    clients: int = 1
    """How many clients *name* lists."""

    @property
    def job(self) -> JobKey | None:
        """The job that is down or was stopped, if that is the cause."""
        return (self.namespace, self.name) if self.kind in {CauseKind.JOB, CauseKind.STOPPED} else None

    @property
    def namespaces(self) -> tuple[str, ...]:
        """The namespaces of the jobs and variables that its `sentence` names. Consul's services cross namespaces."""
        found = set()
        if self.namespace:
            found.add(self.namespace)
        if self.through:
            found.add(self.through[0])
        return tuple(sorted(found))

    def _qualified(self, name: str) -> str:
        if self.job:
            return f"{self.namespace}/{name}"
        if self.namespace:
            return f"{name} in namespace {self.namespace}"
        return name

    @property
    def key(self) -> str:
        """The identity of the cause.

        CUT and CLIENTS share a key, because they look the same until the lost clients have been probed. So do a
        restart of Docker and its unhealthy driver: only a task that starts before Docker is back notices the latter.
        """
        if self.kind is CauseKind.DOCKER_RESTART:
            return Cause(CauseKind.DRIVER, DOCKER).key
        is_of_clients = self.kind in {CauseKind.CLIENTS, CauseKind.CUT}
        return f"{CauseKind.CLIENTS.name} " if is_of_clients else f"{self.kind.name} {self._qualified(self.name)}"

    @property
    def text(self) -> str:
        """The cause as a sentence, without the full stop."""
        if self.name and self.kind in {CauseKind.CLIENTS, CauseKind.CUT}:
            subject = f"Clients {self.name} are" if self.clients > 1 else f"Client {self.name} is"
            state = "lost" if self.kind is CauseKind.CLIENTS else "cut off from the servers"
            return f"{subject} {state}"
        name = self.name if self.kind is CauseKind.MESSAGE else self.name[:_NAME_LETTERS_MAX]
        return self.kind.value.format(self._qualified(name))

    @property
    def has_own_alert(self) -> bool:
        """Whether `serve` has an alert for the cause itself.

        If so, one affected job is enough for a shared incident.
        """
        return self.kind in {
            CauseKind.ZONE,
            CauseKind.CLIENTS,
            CauseKind.CUT,
            CauseKind.DRIVER,
            CauseKind.DOCKER_RESTART,
        }


class BadVersion(NamedTuple):
    """A job version that has never worked, and the one to revert to. *modified* is the job's Raft index."""

    number: int
    good: int
    modified: int


class Visit(NamedTuple):
    """The result of investigating a lost client. *of* is the time of the loss. *answers* is None without a probe."""

    of: float
    jobs: frozenset[JobKey] = frozenset()
    """The jobs on this client and on the clients that were lost with it."""
    answers: bool | None = None


class Variable(NamedTuple):
    """A Nomad variable."""

    namespace: str
    path: str


class RequiredVariables(NamedTuple):
    """The variables that templates need. One that is neither *existing* nor *missing* is unknown."""

    existing: Collection[Variable] = ()
    missing: Collection[Variable] = ()
    jobs: Collection[JobKey] = ()
    """The jobs that need a missing one."""


@dataclass(slots=True)
class Signs:
    """Evidence from outside a job's allocations, keyed by node ID or by job.

    Each field is written by one thread, which replaces the whole value.
    """

    names: Mapping[str, str] = field(default_factory=dict)
    ready: tuple[str, ...] = ()
    lost: Mapping[str, Cause] = field(default_factory=dict)
    """Recently lost clients, including those that have returned."""
    visits: Mapping[str, Visit] | None = None
    """The results of `LossReader`, or None until it has run."""
    drivers: Collection[tuple[str, str]] = ()
    """Each client with an unhealthy driver, and that driver."""
    full_disks: Collection[str] = ()
    booted: Mapping[str, float] = field(default_factory=dict)
    """When the machine of each client last booted, if that was read."""
    boots_asked_at: float | None = None
    """Set while a process that has just started reads `booted` for the first time."""
    docker_stopped: Mapping[str, float] = field(default_factory=dict)
    """When all containers of each client last ended together."""
    variables: Mapping[JobKey, Cause] = field(default_factory=dict)
    """For each job, the Nomad variable that changed just before the job failed and that its templates read."""
    required_variables: RequiredVariables = field(default_factory=RequiredVariables)
    room: Mapping[JobKey, Mapping[str, str]] = field(default_factory=dict)
    """What each group of a job without room needs, and what is free, in sentences."""
    bad_versions: Mapping[JobKey, Mapping[str, BadVersion]] = field(default_factory=dict)
    """By job and group."""
    expected: Collection[str] | None = None
    """The eligible clients, except lost ones that have been replaced. None until the node list has been read."""
    missing: Collection[str] = ()
    """The lost clients that an alert about clients can report."""
    unreachable: Mapping[str, float] = field(default_factory=dict)
    """The clients that Nomad lists as ready but that nobody reaches after an election, each with the time of its loss."""
    gone: Mapping[str, float] = field(default_factory=dict)
    """The clients that are down, disconnected or unreachable now, each with the time when that was noticed, or 0."""
    silent: Collection[str] = ()
    """The clients of recovering groups that did not answer the last probe."""
    probed: Collection[str] | None = None
    """The clients of recovering groups at the last probe. None if this process makes no probes."""
    cordoned: Mapping[str, float] = field(default_factory=dict)
    """The ineligible clients that have just been lost, each with the time. `LossReader` looks for their allocations."""
    occupied: Collection[str] = ()
    """The clients of `cordoned` that still ran allocations."""

    def awaits_boot_times(self, now: float) -> bool:
        """Return whether a new page should wait, because this process may have rebooted with a client."""
        return self.boots_asked_at is not None and abs(now - self.boots_asked_at) < BOOT_TIMES_SECONDS


def cause_in(fault: Fault) -> Cause | None:
    """Return the cause that Nomad itself states for a failure, if other jobs can share it."""
    if fault.kind is Kind.PREEMPTED:
        return Cause(CauseKind.PREEMPTION, since=fault.at)
    if "no space left on device" in fault.text and fault.allocation and fault.kind is not Kind.RESTART:
        return Cause(CauseKind.DISK, fault.allocation.NodeName, fault.at)
    if fault.kind in {Kind.PULL, Kind.START} and _NO_DOCKER.search(fault.text):
        return Cause(CauseKind.DRIVER, DOCKER, fault.at)
    if fault.kind is Kind.PULL and not fault.reason.endswith(ABOUT_IMAGE) and (image := _IMAGE.search(fault.text)):
        return Cause(CauseKind.REGISTRY, image[1] or "the default registry", fault.at)
    if fault.kind is Kind.MISSING and (is_about_vault(fault.text) or "the Vault secret" in fault.text):
        return Cause(CauseKind.VAULT, since=fault.at)
    return Cause(CauseKind.CONSUL, since=fault.at) if fault.reason == NO_CONSUL else None


def symptom_in(fault: Fault) -> Cause | None:
    """Return what Nomad says about a failure. That counts as a cause only if several jobs have it."""
    allocation = fault.allocation
    if allocation is None or not fault.message:
        return None
    if path := missing_variable(fault.message):
        return Cause(CauseKind.NO_VARIABLE, path, fault.at, namespace=allocation.Namespace)
    if fault.reason.endswith(ABOUT_IMAGE):
        image = None if fault.reason.endswith(NO_IMAGE) else _IMAGE.search(fault.message)
        return Cause(CauseKind.REGISTRY, image[1], fault.at) if image and image[1] else None
    words = plain_words(fault.message, (allocation.JobID, allocation.TaskGroup, fault.task))
    return Cause(CauseKind.MESSAGE, words, fault.at) if words else None


def sentence(cause: Cause | None) -> str:
    """Return the cause in one or two sentences for a job's alert, or "" without a cause."""
    if cause is None:
        return ""
    when = f" at {datetime.fromtimestamp(cause.since, UTC):%H:%M:%S} UTC" if cause.kind is CauseKind.VARIABLE else ""
    text = f"{cause.text}{when}."
    if cause.through is None:
        return text
    if cause.through == cause.job:
        return f"{text} This job depends on it."
    needed = "/".join(cause.through)
    if cause.job:
        return f"{text} This job depends on it through {needed:.200}."
    return f"{text} This job depends on {needed:.200}."


def named_clients(names: Collection[str]) -> str:
    """Return "a", "a and b", or "a, b and 5 more". The title of an incident must stay short."""
    *others, last = sorted(each[:_CLIENT_LETTERS_MAX] for each in names) or [""]
    if len(others) > _CLIENTS_NAMED:
        others, last = others[:_CLIENTS_NAMED], f"{len(names) - _CLIENTS_NAMED} more"
    return f"{', '.join(others)} and {last}" if others else last


def counted(number: int, noun: str) -> str:
    """Return "1 job" or "2 jobs"."""
    return f"{number} {noun}{'s' * (number != 1)}"
