"""Reads what each client has free, and what a task group asks for."""

from collections import Counter
from dataclasses import dataclass, field
from enum import Enum
from urllib.parse import quote

import msgspec

from telemetry.nomad.bodies import Node
from telemetry.nomad.reader import Reader

CLIENTS_MAX = 200
ALLOCATIONS_MAX = 5_000
"""Nomad has no cheaper way to show the free room than a list of all allocations. A larger region gets no figures."""


class Resource(Enum):
    """The value follows a number in a sentence."""

    CPU = "MHz of CPU"
    MEMORY = "MB of memory"
    DISK = "MB of disk"


class _Port(msgspec.Struct, frozen=True):
    Value: int = 0


class _Network(msgspec.Struct, frozen=True):
    ReservedPorts: list[_Port] | None = None


class _Amount(msgspec.Struct, frozen=True):
    """Nomad names a resource differently in a job, on a client and in an allocation."""

    CPU: int = 0
    CpuShares: int = 0
    MemoryMB: int = 0
    DiskMB: int = 0
    SizeMB: int = 0
    Ports: list[_Port] | None = None
    Cores: int = 0
    Devices: list[object] | None = None

    @property
    def counts(self) -> Counter[Resource]:
        cpu = self.CPU or self.CpuShares
        return Counter({Resource.CPU: cpu, Resource.MEMORY: self.MemoryMB, Resource.DISK: self.DiskMB or self.SizeMB})


class _Amounts(msgspec.Struct, frozen=True):
    Cpu: _Amount = _Amount()
    Memory: _Amount = _Amount()
    Disk: _Amount = _Amount()

    @property
    def counts(self) -> Counter[Resource]:
        return self.Cpu.counts + self.Memory.counts + self.Disk.counts


class _Lifecycle(msgspec.Struct, frozen=True):
    Hook: str = ""
    Sidecar: bool = False


class SizedNode(Node, frozen=True):
    """A client in the node list with `resources=true`."""

    NodeClass: str = ""
    NodeResources: _Amounts | None = None
    ReservedResources: _Amounts | None = None


class _Allocated(msgspec.Struct, frozen=True):
    Shared: _Amount = _Amount()
    Tasks: dict[str, _Amounts] | None = None
    TaskLifecycles: dict[str, _Lifecycle | None] | None = None


class _Allocation(msgspec.Struct, frozen=True):
    Namespace: str = ""
    JobID: str = ""
    NodeID: str = ""
    ClientStatus: str = ""
    AllocatedResources: _Allocated | None = None


class Constraint(msgspec.Struct, frozen=True):
    """A `constraint` block."""

    LTarget: str = ""
    Operand: str = ""
    RTarget: str = ""


class _Task(msgspec.Struct, frozen=True):
    Driver: str = ""
    Resources: _Amount | None = None
    Lifecycle: _Lifecycle | None = None
    Constraints: list[Constraint] | None = None


class _Group(msgspec.Struct, frozen=True):
    Name: str
    Tasks: list[_Task] | None = None
    Networks: list[_Network] | None = None
    EphemeralDisk: _Amount | None = None
    Constraints: list[Constraint] | None = None
    Volumes: dict[str, object] | None = None


class _Job(msgspec.Struct, frozen=True):
    TaskGroups: list[_Group] | None = None
    Constraints: list[Constraint] | None = None
    Datacenters: list[str] | None = None
    NodePool: str = ""


@dataclass(slots=True)
class ClientRoom:
    """What a client has free, at most: a token may not see every allocation."""

    node: SizedNode
    free: Counter[Resource]
    ports: dict[int, tuple[str, str]] = field(default_factory=dict)
    """The namespace and the job that hold each port."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """What one allocation of a group needs."""

    amounts: Counter[Resource]
    ports: tuple[int, ...]
    drivers: frozenset[str]
    datacenters: tuple[str, ...]
    pool: str
    constraints: tuple[Constraint, ...]
    has_other_needs: bool
    """Whether it needs a volume, a device or whole cores."""


def read_rooms(reader: Reader) -> list[ClientRoom] | None:
    """Return the room of each client; None if it is unknown, or the region is too large. Raises ApiFailure."""
    nodes = reader.find("/v1/nodes", list[SizedNode], {"resources": "true", "per_page": str(CLIENTS_MAX + 1)})
    if not nodes or len(nodes) > CLIENTS_MAX or not all(node.NodeResources for node in nodes):
        return None
    params = {"namespace": "*", "resources": "true", "task_states": "false", "per_page": str(ALLOCATIONS_MAX + 1)}
    allocations = reader.get("/v1/allocations", list[_Allocation], params)
    if len(allocations) > ALLOCATIONS_MAX:
        return None
    rooms = {node.ID: ClientRoom(node, _counts(node.NodeResources) - _counts(node.ReservedResources)) for node in nodes}
    for allocation in allocations:
        room = rooms.get(allocation.NodeID)
        taken = allocation.AllocatedResources
        if room is None or taken is None or allocation.ClientStatus in {"complete", "failed", "lost"}:
            continue
        lifecycles = taken.TaskLifecycles or {}
        tasks = [(lifecycles.get(name), amounts.counts) for name, amounts in (taken.Tasks or {}).items()]
        room.free -= _peak(tasks) + taken.Shared.counts
        room.ports |= {port.Value: (allocation.Namespace, allocation.JobID) for port in taken.Shared.Ports or ()}
    return list(rooms.values())


def read_demands(reader: Reader, namespace: str, name: str) -> dict[str, Demand]:
    """Return the demand of each group of a job. Raises ApiFailure."""
    job = reader.find(f"/v1/job/{quote(name, safe='')}", _Job, {"namespace": namespace}) or _Job()
    return {group.Name: _demand(job, group) for group in job.TaskGroups or ()}


def _demand(job: _Job, group: _Group) -> Demand:
    tasks = group.Tasks or []
    of_tasks = (constraint for task in tasks for constraint in task.Constraints or ())
    has_hardware = any(task.Resources and (task.Resources.Cores or task.Resources.Devices) for task in tasks)
    return Demand(
        amounts=_peak([(task.Lifecycle, _counts(task.Resources)) for task in tasks]) + _counts(group.EphemeralDisk),
        ports=tuple(port.Value for network in group.Networks or () for port in network.ReservedPorts or ()),
        drivers=frozenset(task.Driver for task in tasks),
        datacenters=tuple(job.Datacenters or ("*",)),
        pool=job.NodePool or "default",
        constraints=(*(job.Constraints or ()), *(group.Constraints or ()), *of_tasks),
        has_other_needs=bool(group.Volumes) or has_hardware,
    )


def _counts(amounts: _Amount | _Amounts | None) -> Counter[Resource]:
    return amounts.counts if amounts else Counter()


def _peak(tasks: list[tuple[_Lifecycle | None, Counter[Resource]]]) -> Counter[Resource]:
    """Tasks that run before or after the main tasks share their room."""
    sidecars = Counter[Resource]()
    phases = {name: Counter[Resource]() for name in ("prestart", "main", "poststop")}
    for lifecycle, counts in tasks:
        if lifecycle and lifecycle.Sidecar:
            sidecars += counts
        else:
            phases[lifecycle.Hook if lifecycle and lifecycle.Hook in phases else "main"] += counts
    return sidecars + (phases["prestart"] | phases["main"] | phases["poststop"])
