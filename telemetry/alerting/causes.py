"""The causes that can break several jobs at once, and those of them that Nomad itself states. Pure."""

import re
from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum
from typing import NamedTuple

from telemetry.nomad.diagnosis import NO_CONSUL, NO_IMAGE, NOT_FOUND, Fault, Kind, is_about_vault, missing_variable
from telemetry.nomad.host_stats import Shortage, suspected_in
from telemetry.nomad.quoting import plain_words

JobKey = tuple[str, str]
"""Namespace and ID."""

DOCKER = "docker"
"""The name of Docker's task driver."""

_LOST_CLIENTS = "CLIENTS "
_DEFAULT_REGISTRY = "the default registry"
_NAME_LETTERS_MAX = 80
_CLIENT_LETTERS_MAX = 45
_CLIENTS_NAMED = 2
_NO_DOCKER = re.compile(r"connect to the docker (daemon|API)|dial unix \S*docker\.sock", re.IGNORECASE)
_IMAGE = re.compile(
    r"(?:Failed to pull `|docker auth for repo \"|failed to create image: )(?:\w+://)?(?:(localhost|[\w-]+[.:][\w.:-]+)/)?"
)
"""Only the registry is taken from the driver's message, which can hold secrets."""
_REGISTRY_FAILS = re.compile(
    r"(?<![\w/`-])(?:timeout|timed out|deadline exceeded|connection (?:refused|reset)|unreachable|no route to host|x509|tls"
    r"|EOF|toomanyrequests|rate limit|service unavailable|bad gateway|internal server error|error parsing HTTP|docker auth)"
    r"(?![\w/-])",
    re.IGNORECASE,
)
"""Errors that no mistake in an image's name explains."""


@dataclass(frozen=True, slots=True)
class CauseDefinition:
    """All that differs between the kinds of causes, apart from how they are found."""

    title: str
    """The start of the incident's title. `{}` stands for the name of the cause."""
    is_outside_the_job: bool = False
    """Whether the job's own events cannot show it. `outrider why` then takes it from `serve`."""
    has_own_alert: bool = False
    """Whether `serve` has an alert for the cause itself. If so, one affected job is enough for a shared incident."""
    names_job: bool = False
    """Whether its name is that of a job."""
    state_of_clients: str = ""
    """Set if its name lists clients. These words follow "Client c1 is"."""
    same_as: str = ""
    """The `Cause.key` of causes that look the same at first, and so share an incident with this one."""
    states_time: bool = False
    """Whether its sentence says when it happened."""
    restates_error: bool = False
    """Whether it says no more than Nomad's own words about the failure. A message then begins with those."""
    step: str = ""
    """What to do. `{}` stands for the name of the cause."""


class CauseKind(Enum):
    """A kind of shared cause. The name of a member is stored, so it never changes."""

    ZONE = CauseDefinition(
        "Zone {} is down", is_outside_the_job=True, has_own_alert=True, step="Check the power and network of zone {}."
    )
    CLIENTS = CauseDefinition(
        "Clients are lost",
        has_own_alert=True,
        state_of_clients="lost",
        same_as=_LOST_CLIENTS,
        step="Check the machine and the Nomad agent of each lost client.",
    )
    CUT = CauseDefinition(
        "Clients are cut off from the servers",
        is_outside_the_job=True,
        has_own_alert=True,
        state_of_clients="cut off from the servers",
        same_as=_LOST_CLIENTS,  # Only a probe of the clients tells the two apart.
        step="Check the network and the certificates between clients and servers.",
    )
    NEW_ID = CauseDefinition(
        "Client {} is back under a new ID",
        is_outside_the_job=True,
        step="Its old tasks may still run, unknown to Nomad. Look for them on {}, and stop them.",
    )
    DISK = CauseDefinition(
        "The disk of client {} is full",
        is_outside_the_job=True,
        step="Free disk space on {}. If df shows free space, check the inodes with df -i.",
    )
    INODES = CauseDefinition(
        "Client {} has run out of inodes",
        is_outside_the_job=True,
        step="Find the folders with the most files on {} (du --inodes), and remove those that nothing needs.",
    )
    DRIVER = CauseDefinition(
        "Driver {} is unhealthy", is_outside_the_job=True, has_own_alert=True, step="Check {} on the job's clients."
    )
    REGISTRY = CauseDefinition(
        "Images cannot be pulled from {}", restates_error=True, step="Check that the clients can pull from {}."
    )
    VAULT = CauseDefinition(
        "Tasks get no secrets from Vault",
        restates_error=True,
        step="Check Vault's status, then the task's role, policy and secret path.",
    )
    PREEMPTION = CauseDefinition(
        "Allocations were preempted", restates_error=True, step="Add capacity, or review the priorities of the jobs."
    )
    VARIABLE = CauseDefinition(
        "Variable {} was changed", is_outside_the_job=True, states_time=True, step="Check the new value of {}."
    )
    DATA = CauseDefinition("Nomad has lost its data", step="If you need the job, run it again.")
    JOB = CauseDefinition("Job {} is down", names_job=True, step="Fix job {} first.")
    STOPPED = CauseDefinition("Job {} was stopped", names_job=True, step="If that was a mistake, run job {} again.")
    CONSUL = CauseDefinition(
        "Nomad cannot read from Consul", restates_error=True, step="Check the client's Consul agent and its token."
    )
    NO_VARIABLE = CauseDefinition(
        "Tasks cannot read the variable {}",
        restates_error=True,
        step="Check that {} exists, and that the job may read it.",
    )
    UNPLACED = CauseDefinition("Nomad cannot place allocations ({})", restates_error=True)
    MESSAGE = CauseDefinition('Nomad reports "{}"', restates_error=True)
    DRAIN = CauseDefinition("Client {} was drained", step="Make {} eligible when it is ready.")
    REBOOT = CauseDefinition("Client {} was rebooted", is_outside_the_job=True)
    DOCKER_RESTART = CauseDefinition(
        "Docker was stopped or restarted on client {}",
        is_outside_the_job=True,
        has_own_alert=True,
        same_as=f"DRIVER {DOCKER}",  # Only a task that starts before Docker is back notices the unhealthy driver.
        step="Check that Docker runs on {}.",
    )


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
    def definition(self) -> CauseDefinition:
        """The definition of its kind."""
        return self.kind.value

    @property
    def job(self) -> JobKey | None:
        """The job that is down or was stopped, if that is the cause."""
        return (self.namespace, self.name) if self.definition.names_job else None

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
        """The identity of the cause. Findings with the same key can share an incident. It is stored."""
        return self.definition.same_as or f"{self.kind.name} {self._qualified(self.name)}"

    @property
    def text(self) -> str:
        """The cause as a sentence, without the full stop."""
        if self.name and self.definition.state_of_clients:
            subject = f"Clients {self.name} are" if self.clients > 1 else f"Client {self.name} is"
            return f"{subject} {self.definition.state_of_clients}"
        name = self.name if self.kind is CauseKind.MESSAGE else self.name[:_NAME_LETTERS_MAX]
        return self.definition.title.format(self._qualified(name))

    @property
    def step(self) -> str:
        """What to do about it, or ""."""
        return self.definition.step.format(self.name[:_NAME_LETTERS_MAX])


def cause_in(fault: Fault) -> Cause | None:
    """Return the cause that Nomad itself states for a failure, if other jobs can share it."""
    if fault.kind is Kind.PREEMPTED:
        return Cause(CauseKind.PREEMPTION, since=fault.at)
    if suspected_in(fault) is Shortage.SPACE and fault.allocation:
        return Cause(CauseKind.DISK, fault.allocation.NodeName, fault.at)
    if fault.kind in {Kind.PULL, Kind.START} and _NO_DOCKER.search(fault.text):
        return Cause(CauseKind.DRIVER, DOCKER, fault.at)
    if fault.kind is Kind.PULL and (image := _IMAGE.search(fault.text)) and _REGISTRY_FAILS.search(fault.text):
        return Cause(CauseKind.REGISTRY, image[1] or _DEFAULT_REGISTRY, fault.at)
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
    if fault.kind is Kind.PULL and (image := _IMAGE.search(fault.message)):
        is_about_name = fault.reason.endswith(NO_IMAGE) or (fault.reason.endswith(NOT_FOUND) and not image[1])
        return None if is_about_name else Cause(CauseKind.REGISTRY, image[1] or _DEFAULT_REGISTRY, fault.at)
    words = plain_words(fault.message, (allocation.JobID, allocation.TaskGroup, fault.task))
    return Cause(CauseKind.MESSAGE, words, fault.at) if words else None


def sentence(cause: Cause | None) -> str:
    """Return the cause in one or two sentences for a job's alert, or "" without a cause."""
    if cause is None:
        return ""
    text = f"{cause.text}{_when(cause)}."
    if cause.through is None:
        return text
    if cause.through == cause.job:
        return f"{text} This job depends on it."
    needed = "/".join(cause.through)
    if cause.job:
        return f"{text} This job depends on it through {needed:.200}."
    return f"{text} This job depends on {needed:.200}."


def short_sentence(cause: Cause, namespace: str) -> str:
    """Return the cause in one sentence, for a reader who knows the *namespace* of the affected job."""
    text = cause.text
    if cause.namespace == namespace:
        text = cause.definition.title.format(cause.name[:_NAME_LETTERS_MAX])
    return f"{text}{_when(cause)}."


def _when(cause: Cause) -> str:
    return f" at {datetime.fromtimestamp(cause.since, UTC):%H:%M:%S} UTC" if cause.definition.states_time else ""


def named_clients(names: Collection[str]) -> str:
    """Return "a", "a and b", or "a, b and 5 more". The title of an incident must stay short."""
    *others, last = sorted(each[:_CLIENT_LETTERS_MAX] for each in names) or [""]
    if len(others) > _CLIENTS_NAMED:
        others, last = others[:_CLIENTS_NAMED], f"{len(names) - _CLIENTS_NAMED} more"
    return f"{', '.join(others)} and {last}" if others else last


def counted(number: int, noun: str) -> str:
    """Return "1 job" or "2 jobs"."""
    return f"{number} {noun}{'s' * (number != 1)}"
