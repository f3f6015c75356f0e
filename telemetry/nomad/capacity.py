"""Reads what each client has free, and what a task group asks for."""

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiFailure
from telemetry.nomad.bodies import Node
from telemetry.nomad.reader import Reader
from telemetry.nomad.source import ANY_NAMESPACE

CLIENTS_MAX = 200
ALLOCATIONS_MAX = 5_000
"""Nomad has no cheaper way to show the free room than a list of all allocations. A larger region gets no figures."""
DETAILS_MAX = 20
"""The attributes of a client cost one request. With more clients, constraints on attributes stay unknown."""


class Resource(Enum):
    """The value follows a number in a sentence."""

    CPU = "MHz of CPU"
    MEMORY = "MB of memory"
    DISK = "MB of disk"

    @property
    def unit(self) -> str:
        """The unit without the resource."""
        return self.value.split()[0]


class _Port(msgspec.Struct, frozen=True):
    Value: int = 0
    HostNetwork: str = ""


class _Network(msgspec.Struct, frozen=True):
    ReservedPorts: list[_Port] | None = None
    DynamicPorts: list[_Port] | None = None
    Mode: str = ""

    @property
    def is_on_every_client(self) -> bool:
        ports = (*(self.ReservedPorts or ()), *(self.DynamicPorts or ()))
        return self.Mode in {"", "host"} and all(port.HostNetwork in {"", "default"} for port in ports)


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


class _ReservedPorts(msgspec.Struct, frozen=True):
    ReservedHostPorts: str = ""
    """Ports and ranges, such as "22,8000-8999"."""


class _Reserved(_Amounts, frozen=True):
    Networks: _ReservedPorts | None = None


class _Lifecycle(msgspec.Struct, frozen=True):
    Hook: str = ""
    Sidecar: bool = False


class _HostVolume(msgspec.Struct, frozen=True):
    ID: str = ""
    ReadOnly: bool = False


class _Claim(msgspec.Struct, frozen=True):
    JobID: str = ""
    TaskGroupName: str = ""
    VolumeID: str = ""


class _Details(msgspec.Struct, frozen=True):
    """What constraints can ask about a client. No value is ever shown."""

    Attributes: dict[str, str] | None = None
    Meta: dict[str, str] | None = None

    def value_of(self, target: str) -> str | None:
        kind, _, name = target.removeprefix("${").removesuffix("}").partition(".")
        return ((self.Meta if kind == "meta" else self.Attributes) or {}).get(name)


class SizedNode(Node, frozen=True):
    """A client in the node list with `resources=true`."""

    NodeClass: str = ""
    NodeResources: _Amounts | None = None
    ReservedResources: _Reserved | None = None
    HostVolumes: dict[str, _HostVolume] | None = None
    """None if the list does not show them, as in older versions of Nomad."""

    def reserves(self, port: int) -> bool:
        """Return whether *port* is in the client's `reserved_ports`."""
        networks = self.ReservedResources.Networks if self.ReservedResources else None
        ranges = re.findall(r"(\d{1,5})(?: *- *(\d{1,5}))?", networks.ReservedHostPorts if networks else "")
        return any(int(first) <= port <= int(last or first) for first, last in ranges)


class _Allocated(msgspec.Struct, frozen=True):
    Shared: _Amount = _Amount()
    Tasks: dict[str, _Amounts] | None = None
    TaskLifecycles: dict[str, _Lifecycle | None] | None = None


class _Allocation(msgspec.Struct, frozen=True):
    Namespace: str = ""
    JobID: str = ""
    TaskGroup: str = ""
    NodeID: str = ""
    ClientStatus: str = ""
    AllocatedResources: _Allocated | None = None


class Constraint(msgspec.Struct, frozen=True):
    """A `constraint` block."""

    LTarget: str = ""
    Operand: str = ""
    RTarget: str = ""

    @property
    def text(self) -> str:
        """The scheduler's words for it."""
        return f"{self.LTarget} {self.Operand} {self.RTarget}"

    @property
    def needs_details(self) -> bool:
        """Whether it asks for a value that the node list does not have."""
        return self.LTarget.startswith(("${attr.", "${meta.")) and not self.LTarget.startswith("${attr.nomad.")


class Volume(msgspec.Struct, frozen=True):
    """A `volume` block."""

    Type: str = ""
    Source: str = ""
    Sticky: bool = False
    PerAlloc: bool = False
    ReadOnly: bool = False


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
    Volumes: dict[str, Volume] | None = None


class _Job(msgspec.Struct, frozen=True):
    TaskGroups: list[_Group] | None = None
    Constraints: list[Constraint] | None = None
    Datacenters: list[str] | None = None
    NodePool: str = ""


@dataclass(slots=True, eq=False)
class ClientRoom:
    """What a client has free, at most: a token may not see every allocation."""

    node: SizedNode
    free: Counter[Resource]
    ports: dict[int, tuple[str, str]] = field(default_factory=dict)
    """The namespace and the job that hold each port."""
    groups: set[tuple[str, str, str]] = field(default_factory=set)
    """The namespace, job and group of each allocation that has not ended."""
    details: _Details | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """What one allocation of a group needs."""

    amounts: Counter[Resource]
    ports: tuple[int, ...]
    drivers: frozenset[str]
    datacenters: tuple[str, ...]
    pool: str
    job_constraints: tuple[Constraint, ...]
    group_constraints: tuple[Constraint, ...]
    """Those of the group, and then those of its tasks."""
    host_volumes: tuple[Volume, ...]
    has_csi_volume: bool
    has_host_network: bool
    """Whether it needs a network that a client may lack."""
    has_devices: bool
    has_cores: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class PlacementSurvey:
    """What one group needs, and what the clients have."""

    group: tuple[str, str, str]
    """Namespace, job and group."""
    demand: Demand
    rooms: Sequence[ClientRoom] | None
    claimed: frozenset[str] = frozenset()
    """The IDs of the volumes on which the group is known to have a sticky claim."""
    is_partial: bool = False
    """Whether the token may miss the allocations of some namespaces."""
    names_any_job: bool = False
    """Whether a text may name a job of another namespace."""
    explained: dict[str, tuple[str, str, str]] = field(default_factory=dict, compare=False)
    """The cache of `nearest_miss`."""

    @property
    def name(self) -> str:
        """The job's name in a sentence."""
        return f"{self.group[1]:.60}"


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
        room.groups.add((allocation.Namespace, allocation.JobID, allocation.TaskGroup))
        room.ports |= {port.Value: (allocation.Namespace, allocation.JobID) for port in taken.Shared.Ports or ()}
    return list(rooms.values())


def read_demands(reader: Reader, namespace: str, name: str) -> dict[str, Demand]:
    """Return the demand of each group of a job. Raises ApiFailure."""
    job = reader.find(f"/v1/job/{quote(name, safe='')}", _Job, {"namespace": namespace}) or _Job()
    return {group.Name: _demand(job, group) for group in job.TaskGroups or ()}


def read_surveys(
    reader: Reader,
    namespace: str,
    name: str,
    rooms: Sequence[ClientRoom] | None,
    demands: dict[str, Demand] | None = None,
) -> dict[str, PlacementSurvey]:
    """Return the survey of each group of a job. Raises ApiFailure if its *demands* must be read, and cannot be."""
    if demands is None:
        demands = read_demands(reader, namespace, name)
    constraints = (each for demand in demands.values() for each in (*demand.job_constraints, *demand.group_constraints))
    if rooms and len(rooms) <= DETAILS_MAX and any(constraint.needs_details for constraint in constraints):
        _add_details(reader, rooms)
    claims: list[_Claim] = []
    if any(volume.Sticky for demand in demands.values() for volume in demand.host_volumes):
        with suppress(ApiFailure):
            claims = reader.get("/v1/volumes/claims", list[_Claim], {"namespace": namespace, "job_id": name})
    is_partial = bool(rooms) and not _sees_all_namespaces(reader)
    return {
        group: PlacementSurvey(
            group=(namespace, name, group),
            demand=demand,
            rooms=rooms,
            claimed=frozenset(
                claim.VolumeID for claim in claims if (claim.JobID, claim.TaskGroupName) == (name, group)
            ),
            is_partial=is_partial,
        )
        for group, demand in demands.items()
    }


def _add_details(reader: Reader, rooms: Sequence[ClientRoom]) -> None:
    with suppress(ApiFailure):
        for room in rooms:
            if room.details is None:
                room.details = reader.find(f"/v1/node/{quote(room.node.ID, safe='')}", _Details, {})


def _sees_all_namespaces(reader: Reader) -> bool:
    try:
        reader.get("/v1/jobs", list[object], {"namespace": ANY_NAMESPACE, "per_page": "1"})
    except ApiFailure:
        return False
    return True


def _demand(job: _Job, group: _Group) -> Demand:
    tasks = group.Tasks or []
    networks = group.Networks or []
    volumes = (group.Volumes or {}).values()
    resources = [task.Resources for task in tasks if task.Resources]
    peak_of_tasks = _peak([(task.Lifecycle, _counts(task.Resources)) for task in tasks])
    reserved_ports = [port.Value for network in networks for port in network.ReservedPorts or ()]
    constraints = list(group.Constraints or ())
    for task in tasks:
        constraints += task.Constraints or ()
    return Demand(
        amounts=peak_of_tasks + _counts(group.EphemeralDisk),
        ports=tuple(reserved_ports),
        drivers=frozenset(task.Driver for task in tasks),
        datacenters=tuple(job.Datacenters or ("*",)),
        pool=job.NodePool or "default",
        job_constraints=tuple(job.Constraints or ()),
        group_constraints=tuple(constraints),
        host_volumes=tuple(volume for volume in volumes if volume.Type == "host"),
        has_csi_volume=any(volume.Type != "host" for volume in volumes),
        has_host_network=not all(network.is_on_every_client for network in networks),
        has_devices=any(resource.Devices for resource in resources),
        has_cores=any(resource.Cores for resource in resources),
    )


def _counts(amounts: _Amount | _Amounts | None) -> Counter[Resource]:
    return amounts.counts if amounts else Counter()


def _peak(tasks: list[tuple[_Lifecycle | None, Counter[Resource]]]) -> Counter[Resource]:
    """Return what the largest phase needs. Source: AllocatedResources.Comparable in Nomad's structs."""
    phases = {name: Counter[Resource]() for name in ("prestart", "main", "poststop")}
    for lifecycle, counts in tasks:
        phase = lifecycle.Hook if lifecycle and lifecycle.Hook in phases else "main"
        phases[phase] += counts
        if phase == "prestart" and lifecycle and lifecycle.Sidecar:
            phases["main"] += counts
    return phases["prestart"] | phases["main"] | phases["poststop"]
