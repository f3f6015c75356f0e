"""Says what stopped the clients that came closest to a group, and what to do. Alerts and `why` share it. Pure.

The scheduler's tally decides the reason. A survey only adds names and figures, and only if they agree with the tally.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from telemetry.nomad.capacity import ClientRoom, PlacementSurvey, Resource, SizedNode
from telemetry.nomad.feasibility import (
    CONSUL_VERSION,
    FilterStage,
    SchedulerCheck,
    check_of,
    in_reach,
    is_constraint,
    missing_volumes,
    nearest_reasons,
    reaches,
    verdicts,
)
from telemetry.nomad.job_bodies import UNMET_CONSTRAINTS, Evaluation, PlacementFailure
from telemetry.nomad.quoting import quote

CHECK_CONSTRAINTS = "Check the job's constraints, and that a matching client is ready and eligible."

_CLIENTS_NAMED = 3
_LETTERS_MAX = 200
_ROOM = SchedulerCheck(FilterStage.ROOM)
_RESOURCES = {"memory": Resource.MEMORY, "cpu": Resource.CPU, "disk": Resource.DISK}
_NEEDS_CONSUL = f"{CONSUL_VERSION} semver >= 1.8.0"
_HOST_NETWORK = re.compile(r'missing (host network "[^"]{1,60}")')
_FIXED_WORDS = re.compile(r"(maximum attempts reached|evaluation reached delivery limit) \(\d{1,4}\)")
_STEPS = {
    FilterStage.DRIVER: "Check that the task's driver is installed, enabled and healthy on {}.",
    FilterStage.DEVICE: "Check the job's device blocks, and the device plugin on {}.",
    FilterStage.NETWORK: "Check the job's network block, and the networks and CNI plugins on {}.",
    FilterStage.SECRETS: "Check the provider of the job's secret block, and its plugin on {}.",
    FilterStage.HOST_VOLUME: "Check that the volume exists and is ready on {}. Check its access mode and sticky claims too.",
    FilterStage.CSI_VOLUME: "Check the CSI volume's status, its claims and its plugin.",
    FilterStage.DISTINCT_PROPERTY: "Lower the count, or review the job's distinct_property constraint.",
}
_ANY_CLIENT = "the job's clients"


class Miss(NamedTuple):
    """Why a group has no client. Each text is whole sentences."""

    cause: str
    step: str = ""
    evidence: str = ""


def nearest_miss(failure: PlacementFailure, survey: PlacementSurvey | None, *, is_system: bool) -> Miss:
    """Return the explanation of *failure*. Without a *survey*, it names no client."""
    if survey is None:
        return _explained(failure, None, is_system=is_system)
    # An alert asks every second, and a survey can have hundreds of clients.
    key = repr((failure, is_system))
    if key not in survey.explained:
        survey.explained[key] = _explained(failure, survey, is_system=is_system)
    return Miss(*survey.explained[key])


def failed_evaluation(evaluation: Evaluation) -> Miss:
    """Return the words of an evaluation with the status `failed`."""
    words = evaluation.StatusDescription
    if not _FIXED_WORDS.fullmatch(words):
        words = quote(words, {evaluation.JobID})
    step = f"Search the servers' logs for evaluation {evaluation.ID[:8]}." if evaluation.ID else ""
    return Miss(f"The scheduler failed: {words}." if words else "The scheduler failed.", step)


def _explained(failure: PlacementFailure, survey: PlacementSurvey | None, *, is_system: bool) -> Miss:
    nearest: list[str] = []
    if failure.DimensionExhausted:
        miss = _without_room(failure, survey, is_system=is_system)
    elif failure.QuotaExhausted:
        limits = ", ".join(failure.QuotaExhausted)
        miss = Miss(f"The namespace has reached its quota: {limits:.{_LETTERS_MAX}}.", "Raise the quota, or use less.")
    elif failure.constraints:
        nearest = nearest_reasons(failure, survey.demand if survey else None)
        miss = _filtered(failure, nearest, survey, is_system=is_system)
    elif failure.hides_constraints:
        miss = Miss(f"{UNMET_CONSTRAINTS.capitalize()}.", CHECK_CONSTRAINTS)
    else:
        miss = Miss(_no_client_fits([failure.reason or "Nomad gives no reason"]), CHECK_CONSTRAINTS)
    others = "; ".join(reason for reason in failure.constraints if reason not in nearest)
    evidence = (
        miss.evidence,
        _spare(survey) if survey and not is_system else "",
        others and f"Other clients were ruled out by: {others:.{_LETTERS_MAX}}.",
    )
    return miss._replace(evidence=" ".join(filter(None, evidence)))


def _no_client_fits(reasons: Sequence[str]) -> str:
    return f"No client fits: {'; '.join(reasons):.{_LETTERS_MAX}}."


# The clients pass all filters, but are full.


def _without_room(failure: PlacementFailure, survey: PlacementSurvey | None, *, is_system: bool) -> Miss:
    dimensions = failure.DimensionExhausted or {}
    resources = [resource for name, resource in _RESOURCES.items() if name in dimensions]
    is_about_ports = any("port collision" in name for name in dimensions)
    closest = _closest_to_room(failure, survey, is_system=is_system) if survey else []
    if survey and (miss := _short_clients(survey, closest, resources, is_system=is_system)):
        return miss
    if survey and is_about_ports and (miss := _held_port(survey, closest) or _reserved_port(survey, closest)):
        return miss
    where = "the clients where it is missing" if is_system else "a client that suits the job"
    step = _make_room(where, "" if is_system else "add one")
    if is_about_ports and not resources:
        step = "Use another port, or free this one. Another job holds it, or it is in the client's reserved_ports."
    needs = [f"{survey.demand.amounts[each]} {each.value}" for each in resources] if survey else []
    cause = _no_client_fits([f"{name} exhausted" for name in sorted(dimensions)])
    if is_system:
        cause = cause.replace("No client fits", "A client has no room", 1)
    return Miss(cause, step, f"It needs {' and '.join(needs)}." if needs else "")


def _closest_to_room(failure: PlacementFailure, survey: PlacementSurvey, *, is_system: bool) -> list[ClientRoom]:
    rooms = [room for room in in_reach(survey) if room.node.takes_work]
    if is_system:
        rooms = [room for room in rooms if survey.group not in room.groups]
    reached = [(room, reaches(survey, room, _ROOM)) for room in rooms]
    possible = [room for room, passes in reached if passes is not False]
    if len(possible) == sum((failure.DimensionExhausted or {}).values()):
        return possible
    return [room for room, passes in reached if passes]


def _short_clients(
    survey: PlacementSurvey, closest: Sequence[ClientRoom], resources: Sequence[Resource], *, is_system: bool
) -> Miss | None:
    needed = survey.demand.amounts
    shortages = []
    for room in closest:
        shares = {resource: room.free[resource] / needed[resource] for resource in resources if needed[resource]}
        scarcest = min(shares, key=shares.__getitem__, default=None)
        if scarcest is not None and shares[scarcest] < 1:
            shortages.append((room, scarcest))
    if not shortages:
        return None
    shortages.sort(key=lambda shortage: -shortage[0].free[shortage[1]] / needed[shortage[1]])
    bound = "at most " if survey.is_partial else ""
    figures = [
        f"{room.node.Name:.45} has {bound}{room.free[resource]} {resource.value} free"
        for room, resource in shortages[:_CLIENTS_NAMED]
    ]
    best, resource = shortages[0]
    cause = f"Client {figures[0]}, and {survey.name} needs {needed[resource]} {resource.unit}."
    evidence = [f"Client {figure}." for figure in figures[1:]]
    if len(shortages) > _CLIENTS_NAMED:
        evidence.append(f"In all, {len(shortages)} clients lack room.")
    if is_system:
        step = _make_room(_names([room for room, _ in shortages]), "")
    else:
        step = _make_room(_names([best]), "add a client like it")
    return Miss(cause, step, " ".join(evidence))


def _make_room(where: str, alternative: str) -> str:
    options = ", ".join(filter(None, (f"Make room on {where}", alternative)))
    return f"{options}, or lower the job's resources if it needs less."


def _held_port(survey: PlacementSurvey, closest: Sequence[ClientRoom]) -> Miss | None:
    for room in closest:
        for port in _taken_ports(survey, room):
            namespace, job = room.ports[port]
            where = f"port {port} on {room.node.Name:.45}"
            if (namespace, job) == survey.group[:2]:
                step = "Only one allocation on a client can have a static port. Use a dynamic port, or lower the count."
                return Miss(f"Another allocation of {survey.name} holds {where}.", step)
            may_name = survey.names_any_job or namespace == survey.group[0]
            holder = f"Job {namespace}/{job:.60}" if may_name else "A job in another namespace"
            return Miss(f"{holder} holds {where}.", "Move that job, or give one of the two another port.")
    return None


def _reserved_port(survey: PlacementSurvey, closest: Sequence[ClientRoom]) -> Miss | None:
    for port in survey.demand.ports:
        if reserving := [room for room in closest if room.node.reserves(port)]:
            cause = _has_but(reserving, "", f"port {port} in reserved_ports, so no job can use it")
            return Miss(
                cause,
                "Give the job another port. Remove this one from reserved_ports only if the host does not need it.",
            )
    return None


def _taken_ports(survey: PlacementSurvey, room: ClientRoom) -> list[int]:
    return [port for port in survey.demand.ports if port in room.ports]


# A filter stops every client.


def _filtered(
    failure: PlacementFailure, nearest: Sequence[str], survey: PlacementSurvey | None, *, is_system: bool
) -> Miss:
    cause = _no_client_fits([f"constraint {reason}" if is_constraint(reason) else reason for reason in nearest])
    reason = nearest[0]
    check = check_of(reason, survey.demand if survey else None)
    if check is None or (len(nearest) > 1 and check.stage <= FilterStage.GROUP_CONSTRAINT):
        return Miss(cause, CHECK_CONSTRAINTS)
    if check.stage is FilterStage.DISTINCT_HOSTS:
        return _without_distinct_host(survey, is_system=is_system)
    count = (failure.ConstraintFiltered or {})[reason]
    closest = _stopped_at(check, count, survey) if survey and len(nearest) == 1 else []
    if survey and check.stage is FilterStage.HOST_VOLUME and (miss := _without_volume(survey, closest)):
        return miss
    lack, step = _lack_and_step(reason, check, survey, closest)
    if reason == _NEEDS_CONSUL:
        cause = _no_client_fits(["those that came closest have no Consul"])
    if survey is None or not closest:
        return Miss(cause, step)
    if lack:
        return Miss(_has_but(closest, _merit(survey, check), lack), step)
    # If the first check stops every client, none has come closer than another.
    has_come_closer = len(failure.constraints) > 1
    where = _names(closest) or _ANY_CLIENT
    return Miss(cause, step, f"That stops {where}, which came closest." if has_come_closer else "")


def _without_distinct_host(survey: PlacementSurvey | None, *, is_system: bool) -> Miss:
    name = survey.name if survey else "the job"
    step = "Remove that constraint." if is_system else "Add a client, or lower the count."
    return Miss(f"Each suitable client already runs {name}, and it sets distinct_hosts.", step)


def _lack_and_step(
    reason: str, check: SchedulerCheck, survey: PlacementSurvey | None, closest: Sequence[ClientRoom]
) -> tuple[str, str]:
    """Return what the *closest* clients are missing, which is empty if *reason* does not say it, and what to do."""
    where = _names(closest) or _ANY_CLIENT
    if reason == _NEEDS_CONSUL:
        return "no Consul", (
            f"Check that Consul runs on {where}, in version 1.8 or later, and that Nomad reaches it."
            ' If the job does not need Consul, set provider = "nomad" in its services.'
        )
    step = _STEPS.get(check.stage, CHECK_CONSTRAINTS).format(where)
    if network := _HOST_NETWORK.match(reason):
        if closest:
            step = f"Define that host network on {where}, or correct its name in the job."
        return f"no {network[1]}", step
    if survey and closest and check.stage is FilterStage.DRIVER:
        return _lacking_driver(survey, closest), step
    return "", step


def _stopped_at(check: SchedulerCheck, count: int, survey: PlacementSurvey) -> list[ClientRoom]:
    """Return the clients that are known to be among the *count* that the scheduler stopped at *check*."""
    possible = []
    certain = []
    for room in in_reach(survey):
        has_reached = room.node.takes_work and reaches(survey, room, check)
        passes = verdicts(survey, room).get(check)
        if has_reached is not False and not passes:
            possible.append(room)
        if has_reached and passes is False:
            certain.append(room)
    return possible if len(possible) == count else certain


def _lacking_driver(survey: PlacementSurvey, closest: Sequence[ClientRoom]) -> str:
    lacking: set[str] = set()
    for room in closest:
        listed = room.node.listed
        lacking |= survey.demand.drivers - (set(listed.detected) - set(listed.unhealthy))
    return f"no healthy driver {min(lacking):.40}" if len(lacking) == 1 else ""


def _merit(survey: PlacementSurvey, check: SchedulerCheck) -> str:
    """Return what sets the clients that reach *check* apart from the others, or ""."""
    demand = survey.demand
    for constraint in (*demand.job_constraints, *demand.group_constraints):
        own = check_of(constraint.text, demand)
        if (constraint.LTarget, constraint.Operand) == ("${node.class}", "=") and own and own < check:
            return f"the class {constraint.RTarget:.40}"
    is_rare = any(not verdicts(survey, room)[SchedulerCheck(FilterStage.DRIVER)] for room in in_reach(survey))
    if is_rare and check.stage > FilterStage.DRIVER and len(demand.drivers) == 1:
        return f"the driver {min(demand.drivers):.40}"
    return ""


def _without_volume(survey: PlacementSurvey, closest: Sequence[ClientRoom]) -> Miss | None:
    demand = survey.demand
    if any(volume.PerAlloc for volume in demand.host_volumes):
        return None
    if any(room.node.HostVolumes is None for room in closest):
        return None
    equipped = [room for room in closest if not missing_volumes(demand, room)]
    if equipped:
        return _with_unusable_volume(survey, equipped)
    for room in in_reach(survey):
        has_volumes = room.node.HostVolumes and not missing_volumes(demand, room)
        if (
            has_volumes
            and not room.node.takes_work
            and reaches(survey, room, SchedulerCheck(FilterStage.HOST_VOLUME)) is not False
        ):
            source = demand.host_volumes[0].Source
            cause = f"The host volume {source:.60} is on {room.node.Name:.45}, which is {_state(room.node)}."
            return Miss(cause, _bring_back(room.node))
    lacking = [set(missing_volumes(demand, room)) for room in closest]
    if not lacking or not (everywhere := set.intersection(*lacking)):
        return None
    cause = _has_but(
        closest, _merit(survey, SchedulerCheck(FilterStage.HOST_VOLUME)), f"no host volume {min(everywhere):.60}"
    )
    return Miss(cause, "Check the volume's source in the job, and which client has its data.")


def _with_unusable_volume(survey: PlacementSurvey, equipped: Sequence[ClientRoom]) -> Miss:
    volumes = survey.demand.host_volumes
    for source in (volume.Source for volume in volumes if volume.Sticky):
        for room in survey.rooms or ():
            volume = (room.node.HostVolumes or {}).get(source)
            is_claimed = volume is not None and volume.ID in survey.claimed
            if not is_claimed or room in equipped or (room.node.takes_work and survey.group in room.groups):
                continue
            node = room.node
            tie = f"a sticky claim ties {survey.name} to {node.Name:.45}"
            first = f"Let the job run on {node.Name:.45} again."
            if not node.takes_work:
                tie += f", which is {_state(node)}"
                first = _bring_back(node)
            step = f"{first} Delete the claim only if {survey.name} may start without the data on {node.Name:.45}."
            return Miss(_has_but(equipped, f"the volume {source:.60}", tie), step)
    for source in (volume.Source for volume in volumes if not volume.ReadOnly):
        if read_only := [room for room in equipped if (room.node.HostVolumes or {})[source].ReadOnly]:
            cause = _has_but(read_only, f"the volume {source:.60}", f"it is read-only, and {survey.name} asks to write")
            step = f"Set read_only = true in the job's volume block. If the job must write, allow that on {_names(read_only)}."
            return Miss(cause, step)
    merit, them = (f"the volume {volumes[0].Source:.60}", "it") if len(volumes) == 1 else ("the volumes", "them")
    step = f"Check the volume's state and access mode on {_names(equipped)}, and the job's sticky claims."
    return Miss(_has_but(equipped, merit, f"Nomad cannot use {them} for {survey.name}"), step)


# Clients that the scheduler does not consider.


def _spare(survey: PlacementSurvey) -> str:
    fitting = {
        room.node.ID: (room.node, reaches(survey, room, _ROOM))
        for room in in_reach(survey)
        if not room.node.takes_work and survey.demand.amounts <= room.free and not _taken_ports(survey, room)
    }
    unused = [node for node, passes in fitting.values() if passes is not False]
    if not unused or survey.demand.host_volumes:
        return ""
    node = min(unused, key=lambda node: (node.Status != "ready", node.Drain, node.Name))
    is_sure = fitting[node.ID][1] and not survey.is_partial and not survey.demand.has_cores
    return f"Client {node.Name:.45} {'would' if is_sure else 'may'} fit, but is {_state(node)}."


def _state(node: SizedNode) -> str:
    if node.Status != "ready":
        return node.Status
    return "draining" if node.Drain else "ineligible"


def _bring_back(node: SizedNode) -> str:
    if node.Status != "ready":
        return f"Bring {node.Name:.45} back."
    return f"Make {node.Name:.45} eligible when it is ready."


def _has_but(rooms: Sequence[ClientRoom], merit: str, lack: str) -> str:
    subject = f"Client {_names(rooms)} has" if len(rooms) == 1 else f"Clients {_names(rooms)} have"
    return f"{subject} {merit}, but {lack}." if merit else f"{subject} {lack}."


def _names(rooms: Sequence[ClientRoom]) -> str:
    names = [f"{room.node.Name:.45}" for room in rooms]
    if len(names) > _CLIENTS_NAMED:
        names[_CLIENTS_NAMED - 1 :] = [f"{len(names) - _CLIENTS_NAMED + 1} more"]
    return f"{', '.join(names[:-1])} and {names[-1]}" if len(names) > 1 else "".join(names)
