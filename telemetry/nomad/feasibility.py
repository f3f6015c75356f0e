"""The order of the scheduler's checks, and which of them a client passes as far as Nomad's answers show. Pure.

Source: scheduler/feasible/stack.go and feasible.go of Nomad. The scheduler counts a client only for its first failed check.
"""

from collections.abc import Iterable, Iterator
from enum import IntEnum, auto
from fnmatch import fnmatchcase
from typing import NamedTuple

from telemetry.nomad.capacity import ClientRoom, Constraint, Demand, PlacementSurvey
from telemetry.nomad.job_bodies import PlacementFailure

CONSUL_VERSION = "${attr.consul.version}"
DISTINCT_HOSTS = "distinct_hosts"
_NEARLY_ALWAYS_MET = ("${attr.nomad.", "${attr.os.signals}")
_MET_IF_PRESENT = {(CONSUL_VERSION, ">= 1.8.0"), ("${attr.vault.version}", ">= 0.6.1")}
"""Nomad adds these constraints to a group itself."""
_EQUAL = frozenset({"=", "==", "is"})
_UNEQUAL = frozenset({"!=", "not"})


class FilterStage(IntEnum):
    """A client that fails at a later stage has come closer."""

    JOB_CONSTRAINT = auto()
    DRIVER = auto()
    GROUP_CONSTRAINT = auto()
    DEVICE = auto()
    NETWORK = auto()
    SECRETS = auto()
    HOST_VOLUME = auto()
    CSI_VOLUME = auto()
    DISTINCT_HOSTS = auto()
    DISTINCT_PROPERTY = auto()
    ROOM = auto()


_STAGES = {
    "missing drivers": FilterStage.DRIVER,
    "missing devices": FilterStage.DEVICE,
    "missing network": FilterStage.NETWORK,
    "missing host network": FilterStage.NETWORK,
    "invalid host network": FilterStage.NETWORK,
    "missing secrets provider": FilterStage.SECRETS,
    "missing compatible host volumes": FilterStage.HOST_VOLUME,
    "CSI ": FilterStage.CSI_VOLUME,
    "missing CSI ": FilterStage.CSI_VOLUME,
    "did not meet topology": FilterStage.CSI_VOLUME,
    DISTINCT_HOSTS: FilterStage.DISTINCT_HOSTS,
    "distinct_property": FilterStage.DISTINCT_PROPERTY,
    "missing property": FilterStage.DISTINCT_PROPERTY,
}
"""By the start of the scheduler's words. All other words are a constraint of the job file."""


class SchedulerCheck(NamedTuple):
    """One check of the scheduler. Checks sort in the order in which it makes them."""

    stage: FilterStage
    position: int = 0


def is_constraint(reason: str) -> bool:
    """Return whether the scheduler's *reason* is the text of a `constraint` block."""
    return not reason.startswith(tuple(_STAGES))


def check_of(reason: str, demand: Demand | None) -> SchedulerCheck | None:
    """Return the check that gave *reason*; None for a constraint whose place in the job is unknown."""
    for start, stage in _STAGES.items():
        if reason.startswith(start):
            return SchedulerCheck(stage)
    for check, constraint in _constraints(demand) if demand else ():
        if constraint.text == reason:
            return check
    return SchedulerCheck(FilterStage.GROUP_CONSTRAINT) if reason == f"{CONSUL_VERSION} semver >= 1.8.0" else None


def nearest_reasons(failure: PlacementFailure, demand: Demand | None) -> list[str]:
    """Return the filter that stopped the closest clients, or all that may have."""
    checks = {reason: check_of(reason, demand) for reason in failure.constraints}
    last = max(filter(None, checks.values()), default=None)
    is_past_constraints = last is not None and last.stage > FilterStage.GROUP_CONSTRAINT
    return [reason for reason, check in checks.items() if check == last or not (check or is_past_constraints)]


def in_reach(survey: PlacementSurvey) -> list[ClientRoom]:
    """Return the clients of the job's datacenters and node pool, by name."""
    demand = survey.demand
    found = (
        room
        for room in survey.rooms or ()
        if demand.pool in {"all", room.node.NodePool}
        and any(fnmatchcase(room.node.Datacenter, pattern) for pattern in demand.datacenters)
    )
    return sorted(found, key=lambda room: room.node.Name)


def reaches(survey: PlacementSurvey, room: ClientRoom, check: SchedulerCheck) -> bool | None:
    """Return whether the client passes all checks before *check*; None if the answers do not show it."""
    earlier = {passes for each, passes in verdicts(survey, room).items() if each < check}
    if False in earlier:
        return False
    return None if None in earlier else True


def verdicts(survey: PlacementSurvey, room: ClientRoom) -> dict[SchedulerCheck, bool | None]:
    """Return whether the client passes each check that the group needs, apart from its room."""
    demand = survey.demand
    listed = room.node.listed
    found = {check: _meets(room, constraint) for check, constraint in _constraints(demand)}
    found[SchedulerCheck(FilterStage.DRIVER)] = demand.drivers <= set(listed.detected) - set(listed.unhealthy)
    if demand.has_devices:
        found[SchedulerCheck(FilterStage.DEVICE)] = None
    if demand.has_host_network:
        found[SchedulerCheck(FilterStage.NETWORK)] = None
    if demand.host_volumes:
        found[SchedulerCheck(FilterStage.HOST_VOLUME)] = False if missing_volumes(demand, room) else None
    if demand.has_csi_volume:
        found[SchedulerCheck(FilterStage.CSI_VOLUME)] = None
    operands = {constraint.Operand for constraint in (*demand.job_constraints, *demand.group_constraints)}
    if _wants_distinct_hosts(demand.job_constraints) or _wants_distinct_hosts(demand.group_constraints):
        runs_other_group = any(group[:2] == survey.group[:2] for group in room.groups)
        found[SchedulerCheck(FilterStage.DISTINCT_HOSTS)] = (
            False if survey.group in room.groups else None if runs_other_group else True
        )
    if "distinct_property" in operands:
        found[SchedulerCheck(FilterStage.DISTINCT_PROPERTY)] = None
    return found


def _wants_distinct_hosts(constraints: Iterable[Constraint]) -> bool:
    """The first such constraint decides. Nomad reads its value as Go reads a boolean."""
    values = (constraint.RTarget for constraint in constraints if constraint.Operand == DISTINCT_HOSTS)
    return next(values, "false") not in {"0", "f", "F", "false", "False", "FALSE"}


def missing_volumes(demand: Demand, room: ClientRoom) -> list[str]:
    """Return the host volumes that the client is known to lack."""
    present = room.node.HostVolumes
    if present is None:
        return []
    return [volume.Source for volume in demand.host_volumes if not volume.PerAlloc and volume.Source not in present]


def _constraints(demand: Demand) -> Iterator[tuple[SchedulerCheck, Constraint]]:
    for stage, constraints in (
        (FilterStage.JOB_CONSTRAINT, demand.job_constraints),
        (FilterStage.GROUP_CONSTRAINT, demand.group_constraints),
    ):
        for position, constraint in enumerate(constraints):
            if not constraint.Operand.startswith("distinct_"):
                yield SchedulerCheck(stage, position), constraint


def _meets(room: ClientRoom, constraint: Constraint) -> bool | None:
    target = constraint.LTarget
    if target.startswith(_NEARLY_ALWAYS_MET):
        return True
    node = room.node
    values = {
        "${node.unique.name}": node.Name,
        "${node.unique.id}": node.ID,
        "${node.class}": node.NodeClass,
        "${node.datacenter}": node.Datacenter,
        "${node.pool}": node.NodePool,
    }
    value = values.get(target)
    if "${" in constraint.RTarget:
        return None
    if value is None:
        if room.details is None or not constraint.needs_details:
            return None
        value = room.details.value_of(target)
    if value is None:
        return constraint.Operand in _UNEQUAL | {"is_not_set"}
    if constraint.Operand in _EQUAL | _UNEQUAL:
        return (value == constraint.RTarget) == (constraint.Operand in _EQUAL)
    return True if constraint.Operand == "is_set" or (target, constraint.RTarget) in _MET_IF_PRESENT else None
