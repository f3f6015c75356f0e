"""Whether a node may run a group: datacenter, pool, drivers, constraints. Free capacity is checked in `placement`.

Source: Nomad, scheduler/feasible.go, and job specification, constraint.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from agent.model import block_problems, blocks
from agent.model.base import JobKey
from agent.model.groups import network_of
from agent.model.job import Constraint, Job, TaskGroup
from agent.model.node import Node
from agent.model.records import HostVolume, VolumeState
from agent.scheduler.ports import address_of
from agent.scheduler.targets import resolve as resolve  # noqa: PLC0414 - a released name
from agent.scheduler.versions import satisfies
from agent.shared.patterns import Matcher, PatternError, wildcard_matches
from agent.state.store import State

DISTINCT_HOSTS = "distinct_hosts"
DISTINCT_PROPERTY = "distinct_property"

ANY_POOL = "all"
MISSING_DRIVERS = "missing drivers"


@dataclass(frozen=True, slots=True)
class GroupNeeds:
    """What a group requires of a node, from its job, itself and its tasks."""

    job_key: JobKey
    group: str
    constraints: tuple[Constraint, ...]
    drivers: tuple[str, ...]
    distinct_job: bool
    """No two allocations of the job on one node."""
    distinct_group: bool
    """No two allocations of the group on one node."""
    distinct_properties: tuple[tuple[str, Constraint], ...] = ()
    """Each distinct_property constraint, with the group whose allocations count; "" for the whole job."""
    ports: tuple[blocks.Port, ...] = ()
    volumes: tuple[blocks.Volume, ...] = ()

    @classmethod
    def of(cls, job: Job, group: TaskGroup) -> GroupNeeds:
        """Return the requirements of *group* in *job*."""
        of_job, of_group = job.constraints or [], group.constraints or []
        of_tasks = [constraint for task in group.tasks for constraint in task.constraints or []]
        plain = [
            item for item in (*of_job, *of_group, *of_tasks) if item.operand not in {DISTINCT_HOSTS, DISTINCT_PROPERTY}
        ]
        network = network_of(group)
        if network.is_isolated:
            plain.append(Constraint("${attr.network.bridge}", "true"))
        scoped = [*(("", item) for item in of_job), *((group.name, item) for item in (*of_group, *of_tasks))]
        return cls(
            job_key=job.key,
            group=group.name,
            constraints=tuple(plain),
            drivers=tuple(sorted({task.driver for task in group.tasks})),
            distinct_job=any(map(_asks_distinct, of_job)),
            distinct_group=any(map(_asks_distinct, (*of_group, *of_tasks))),
            distinct_properties=tuple(each for each in scoped if each[1].operand == DISTINCT_PROPERTY),
            ports=tuple(network.ports),
            volumes=tuple(group.volumes.values()),
        )

    def obstacle(self, node: Node, state: State | None = None) -> str:
        """Return why *node* cannot run the group, as Nomad counts it, or "". *state* has the dynamic volumes."""
        for driver in self.drivers:
            if not has_driver(node, driver):
                return MISSING_DRIVERS
        for constraint in self.constraints:
            if not meets(constraint, node):
                return described(constraint)
        for port in self.ports:
            if not address_of(node, port.host_network):
                return f'missing host network "{port.host_network}" for port "{port.label}"'
        for volume in self.volumes:
            if not self._has_volume(node, volume, state):
                return "missing compatible host volumes"
        return ""

    @property
    def has_unusable_pattern(self) -> bool:
        """Whether a constraint has a pattern that registration refuses. A job stored by an older release may have one."""
        return any(block_problems.of_patterns(self.constraints))

    def _has_volume(self, node: Node, volume: blocks.Volume, state: State | None) -> bool:
        static = node.host_volumes.get(volume.source)
        if static is not None:
            return volume.read_only or not static.get("ReadOnly")
        wanted = (self.job_key[0], volume.source, VolumeState.READY)
        return state is not None and any(
            (each.namespace, each.name, each.state) == wanted for each in state.owned(HostVolume, node.id)
        )


def covers(job: Job, node: Node) -> bool:
    """Return whether *node*, ready or not, is in the job's pool and datacenters."""
    in_pool = (job.node_pool or "default") in {node.node_pool, ANY_POOL}
    return in_pool and in_datacenters(node.datacenter, tuple(job.datacenters or ("*",)))


def nodes_in_pool(nodes: Iterable[Node], pool: str) -> list[Node]:
    """Return the ready nodes of *pool*, in order; "all" means every pool."""
    return [node for node in nodes if pool in (node.node_pool, ANY_POOL) and node.ready]


def in_datacenters(name: str, datacenters: tuple[str, ...]) -> bool:
    """Return whether a node's datacenter matches one of *datacenters*; * matches any text."""
    return any(wildcard_matches(pattern, name) for pattern in datacenters)


def has_driver(node: Node, driver: str) -> bool:
    """Return whether *driver* is present and healthy; for nodes without a list of drivers, their attributes decide."""
    info = node.drivers.get(driver)
    if info is not None:
        return info.detected and info.healthy
    return node.attributes.get(f"driver.{driver}", "") in {"1", "true"}


def described(constraint: Constraint) -> str:
    """Return a constraint as Nomad shows it in an allocation's metrics."""
    return f"{constraint.l_target} {constraint.operand} {constraint.r_target}"


def meets(constraint: Constraint, node: Node) -> bool:
    """Return whether *node* meets *constraint*; no node meets an unknown operand."""
    left, right = resolve(constraint.l_target, node), resolve(constraint.r_target, node)
    operand = constraint.operand or "="
    if operand in {"!=", "not"}:
        return left != right
    if operand == "is_set":
        return left is not None
    if operand == "is_not_set":
        return left is None
    test = _TESTS.get(operand)
    return test is not None and left is not None and right is not None and test(left, right)


def _set_of(text: str) -> set[str]:
    return {part.strip() for part in text.split(",")}


def _matches(text: str, pattern: str) -> bool:
    try:
        return Matcher().matches(pattern, text)
    except PatternError:
        return False


def _sign(left: str, right: str) -> int:
    """Return -1, 0 or 1. Compare as integers if possible, else as numbers, else as text."""
    for kind in (int, float):
        try:
            ours, theirs = kind(left), kind(right)
        except ValueError:
            continue
        return (ours > theirs) - (ours < theirs)
    return (left > right) - (left < right)


_TESTS: dict[str, Callable[[str, str], bool]] = {
    "=": lambda left, right: left == right,
    "==": lambda left, right: left == right,
    "is": lambda left, right: left == right,
    "<": lambda left, right: _sign(left, right) < 0,
    "<=": lambda left, right: _sign(left, right) <= 0,
    ">": lambda left, right: _sign(left, right) > 0,
    ">=": lambda left, right: _sign(left, right) >= 0,
    "regexp": _matches,
    "version": satisfies,
    "semver": lambda left, right: satisfies(left, right, strict=True),
    "set_contains": lambda left, right: _set_of(right) <= _set_of(left),
    "set_contains_all": lambda left, right: _set_of(right) <= _set_of(left),
    "set_contains_any": lambda left, right: bool(_set_of(right) & _set_of(left)),
}


def _asks_distinct(constraint: Constraint) -> bool:
    return constraint.operand == DISTINCT_HOSTS and constraint.r_target.lower() in {"", "true"}
