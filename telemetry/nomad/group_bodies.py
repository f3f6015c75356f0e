"""Types for the task groups and tasks of a job. Pure. `job_bodies` decodes them."""

import re
import zlib
from enum import Enum
from typing import Any

import msgspec
from msgspec.structs import force_setattr

from telemetry.nomad.retries import Rescheduling, Restarting
from telemetry.nomad.sharing import share
from telemetry.nomad.templates import Template
from telemetry.nomad.upstreams import Mesh, services_in_settings

NANOSECONDS = 1e9

_NAME = re.compile(r"[\w./:-]{1,200}(?:@sha256:\w{64})?")
"""An image or a command. With credentials, arguments or an interpolation, it is more than a name."""
_VARIABLE_PATH = re.compile(r"[\w~/-]{1,128}")


class Limits(msgspec.Struct, frozen=True, gc=False):
    """A group's autoscaling limits."""

    Max: int = 0
    Enabled: bool = False


class TaskLifecycle(msgspec.Struct, frozen=True, gc=False):
    """The `lifecycle` block of a task. Main tasks have none."""

    Hook: str = ""
    Sidecar: bool = False


class Role(Enum):
    """What a task with a `lifecycle` is for."""

    SIDECAR = "sidecar"
    PRESTART = "prestart"
    OTHER = "other"


class Check(msgspec.Struct, frozen=True, gc=False):
    """A check of a service."""

    OnUpdate: str = ""


class Service(msgspec.Struct, frozen=True, gc=False):
    """A service of a group or task."""

    Name: str
    Provider: str = ""
    Checks: list[Check] | None = None
    Tags: list[str] | None = None
    CanaryTags: list[str] | None = None
    Connect: Mesh | None = None

    def __post_init__(self) -> None:
        if self.Tags is not None and not self.CanaryTags:  # Tags can take more memory than the rest of a job.
            force_setattr(self, "Tags", None)

    @property
    def provider(self) -> str:
        """The provider that runs the checks: "nomad" or "consul"."""
        return self.Provider or "consul"

    @property
    def decides_health(self) -> bool:
        """Whether a check-based deployment waits for all of this service's checks."""
        return all(check.OnUpdate != "ignore" for check in self.Checks or ())


class Strategy(msgspec.Struct, frozen=True, gc=False):
    """The `update` or `migrate` block of a group."""

    MaxParallel: int = 1
    HealthCheck: str = "checks"
    HealthyDeadline: int = 0
    ProgressDeadline: int = 0


class TaskResources(msgspec.Struct, frozen=True, gc=False):
    """The `resources` block of a task."""

    MemoryMB: int | None = None
    MemoryMaxMB: int | None = None


class _SecretConfig(msgspec.Struct, frozen=True, gc=False):
    namespace: Any = None


class Secret(msgspec.Struct, frozen=True, gc=False):
    """A `secret` block of Nomad 1.11."""

    Provider: str = ""
    Path: str = ""
    Config: _SecretConfig | None = None

    def is_variable_in(self, namespace: str) -> bool:
        """Return whether `Path` is the literal path of a Nomad variable in the job's *namespace*."""
        chosen = self.Config.namespace if self.Config else None
        is_local = not chosen or chosen == namespace
        return self.Provider == "nomad" and is_local and _VARIABLE_PATH.fullmatch(self.Path) is not None


class StatedExpectations(msgspec.Struct, frozen=True, gc=False):
    """The expectations in the `meta` of a group or task. Most have no effect there, and their owner must learn that."""

    outrider_min_serving: str | None = None
    outrider_succeeds_within: str | None = None
    outrider_each: str | None = None
    outrider_target: str | None = None


class Task(msgspec.Struct, frozen=True, gc=False):
    """A task of a group."""

    Name: str
    Lifecycle: TaskLifecycle | None = None
    Services: list[Service] | None = None
    Driver: str = ""
    Templates: list[Template] | None = None
    Env: dict[str, Any] | None = None
    Config: dict[str, Any] | None = None
    """Both are dropped at once, because they can hold secrets."""
    named: tuple[tuple[str, str], ...] = ()
    """Not from Nomad: the provider and the name of each service in its environment and arguments."""
    User: str = ""
    Resources: TaskResources | None = None
    Secrets: list[Secret] | None = None
    Meta: StatedExpectations | None = None
    image: str = ""
    command: str = ""
    ports: tuple[str, ...] = ()
    checksum: int = 0
    """These four are not from Nomad. They are what remains of `Env` and `Config`."""

    def __post_init__(self) -> None:
        share(self, "Driver", "Lifecycle", "Resources")
        if self.Env is None and self.Config is None:
            return
        env = self.Env or {}
        config = self.Config or {}
        force_setattr(self, "named", services_in_settings(env, config))
        force_setattr(self, "checksum", zlib.crc32(msgspec.json.encode((env, config), order="sorted")))
        for setting in ("image", "command"):
            value = config.get(setting)
            if isinstance(value, str) and _NAME.fullmatch(value):
                force_setattr(self, setting, value)
        if isinstance(ports := config.get("ports"), list):
            labels = (label for label in ports if isinstance(label, str) and _NAME.fullmatch(label))
            force_setattr(self, "ports", tuple(labels))
        force_setattr(self, "Env", None)
        force_setattr(self, "Config", None)

    @property
    def names(self) -> set[str]:
        """Its own name, and those of what it runs and reads."""
        found = {self.Name, self.Driver, self.User, self.command, *self.ports, *_spellings_of(self.image)}
        found.update(secret.Path for secret in self.Secrets or ())
        for template in self.Templates or ():
            found.update((template.DestPath, *template.paths))
        return found


def _spellings_of(image: str) -> set[str]:
    """Return the names under which Docker reports an image, its repository and its registry."""
    image = image.rpartition("://")[2]
    repository = re.sub(r"(?::[\w.-]+)?(?:@.*)?$", "", image)
    registry = repository.partition("/")[0]
    local = {image, repository, f"{repository}:latest"}
    prefixes = ("", "docker.io/", "docker.io/library/")
    return {registry, registry.partition(":")[0], *(prefix + name for prefix in prefixes for name in local)}


class _Disconnection(msgspec.Struct, frozen=True, gc=False):
    LostAfter: int = 0
    Replace: bool | None = None


class _VolumeRequest(msgspec.Struct, frozen=True, gc=False):
    Source: str = ""


class _LabelledPort(msgspec.Struct, frozen=True, gc=False):
    Label: str = ""


class _GroupNetwork(msgspec.Struct, frozen=True, gc=False):
    ReservedPorts: list[_LabelledPort] | None = None
    DynamicPorts: list[_LabelledPort] | None = None


class _Disk(msgspec.Struct, frozen=True, gc=False):
    Migrate: bool = False


class TaskGroup(msgspec.Struct, frozen=True, gc=False):
    """A group of a job."""

    Name: str
    Count: int = 1
    Scaling: Limits | None = None
    Tasks: list[Task] | None = None
    Services: list[Service] | None = None
    Update: Strategy | None = None
    Migrate: Strategy | None = None
    Disconnect: _Disconnection | None = None
    MaxClientDisconnect: int | None = None
    EphemeralDisk: _Disk | None = None
    RestartPolicy: Restarting | None = None
    ReschedulePolicy: Rescheduling | None = None
    PreventRescheduleOnLost: bool | None = None
    Volumes: dict[str, _VolumeRequest] | None = None
    Networks: list[_GroupNetwork] | None = None
    Meta: StatedExpectations | None = None

    def __post_init__(self) -> None:
        share(self, "Update", "Migrate", "EphemeralDisk", "RestartPolicy", "ReschedulePolicy")

    def task(self, name: str) -> Task | None:
        """Return the task with this name, if the group has one."""
        return next((task for task in self.Tasks or () if task.Name == name), None)

    @property
    def names(self) -> set[str]:
        """The names that the job file gives to the parts of the group. A message may show them."""
        found = {self.Name, *(service.Name for service in self.main_services)}
        for name, volume in (self.Volumes or {}).items():
            found.update((name, volume.Source))
        for network in self.Networks or ():
            found.update(port.Label for port in (*(network.ReservedPorts or ()), *(network.DynamicPorts or ())))
        return found.union(*(task.names for task in self.Tasks or ()))

    @property
    def checksums(self) -> dict[str, int]:
        """The checksum of each task. They are equal in a job version and in a revert to it."""
        return {task.Name: task.checksum for task in self.Tasks or ()}

    @property
    def migrates_data(self) -> bool:
        """Whether a replacement fetches the data of the previous allocation from that allocation's client."""
        return self.EphemeralDisk is not None and self.EphemeralDisk.Migrate

    @property
    def lost_after_seconds(self) -> float:
        """How long the allocations of a silent client stay unknown before they are lost; 0 without such a setting."""
        lost_after = self.Disconnect.LostAfter if self.Disconnect is not None else 0
        return (lost_after or self.MaxClientDisconnect or 0) / NANOSECONDS

    @property
    def may_disconnect(self) -> bool:
        """Whether Nomad marks the allocations of a silent client as unknown, not as lost."""
        return bool(self.lost_after_seconds)

    @property
    def main_services(self) -> tuple[Service, ...]:
        """The services that are registered while the main tasks run."""
        of_tasks = [each for task in self.Tasks or () if task.Lifecycle is None for each in task.Services or ()]
        return (*(self.Services or ()), *of_tasks)

    @property
    def upstreams(self) -> set[tuple[str, str]]:
        """The provider and the name of each local service that a task reads or names, or that a Connect proxy forwards to."""
        found = {each for task in self.Tasks or () for template in task.Templates or () for each in template.services}
        found.update(each for task in self.Tasks or () for each in task.named)
        return found.union(*(each.Connect.services for each in self.Services or () if each.Connect))

    @property
    def templates(self) -> list[Template]:
        """The templates of the tasks without which the group cannot serve."""
        return [template for task in self._needed_tasks for template in task.Templates or ()]

    @property
    def _needed_tasks(self) -> list[Task]:
        return [task for task in self.Tasks or () if task.Lifecycle is None or task.Lifecycle.Hook == "prestart"]

    def required_variables(self, namespace: str) -> dict[str, str]:
        """Return the paths of the variables without which the group cannot start, each with the block that reads it."""
        if not any(task.Secrets or task.Templates for task in self.Tasks or ()):
            return {}
        secrets = (secret for task in self._needed_tasks for secret in task.Secrets or ())
        of_secrets = {secret.Path: "secret block" for secret in secrets if secret.is_variable_in(namespace)}
        return of_secrets | {path: "template" for template in self.templates for path in template.variables}

    @property
    def roles(self) -> dict[str, Role]:
        """The tasks with a `lifecycle`."""
        return {
            task.Name: Role.SIDECAR if cycle.Sidecar else Role.PRESTART if cycle.Hook == "prestart" else Role.OTHER
            for task in self.Tasks or ()
            if (cycle := task.Lifecycle) is not None
        }

    @property
    def checked_services(self) -> tuple[Service, ...]:
        """The services of the group and its tasks that have checks."""
        owners: tuple[TaskGroup | Task, ...] = (self, *(self.Tasks or ()))
        checked = [service for owner in owners for service in owner.Services or () if service.Checks]
        return tuple(checked)

    @property
    def registrations(self) -> int:
        """The minimum number of Nomad catalog entries per allocation while its main tasks run."""
        return len({each.Name for each in self.main_services if each.provider == "nomad"})

    @property
    def is_deployed(self) -> bool:
        """Whether a new version gets a deployment."""
        return self.Update is not None and self.Update.MaxParallel > 0

    @property
    def is_decided_by_checks(self) -> bool:
        """Whether Nomad looks at the checks before it calls an allocation healthy."""
        return ((self.Update if self.is_deployed else self.Migrate) or Strategy()).HealthCheck == "checks"

    @property
    def main_tasks(self) -> frozenset[str]:
        """The names of the tasks without `lifecycle`."""
        return frozenset(task.Name for task in self.Tasks or () if task.Lifecycle is None)

    @property
    def is_at_maximum(self) -> bool:
        """Whether the group has reached its autoscaling maximum."""
        return self.Scaling is not None and self.Scaling.Enabled and 0 < self.Scaling.Max <= self.Count
