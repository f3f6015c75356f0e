"""Where a group does not serve although Nomad shows no failed allocation there. Pure."""

from collections.abc import Container, Iterable

from telemetry.jobs.members import Barrier, Member
from telemetry.jobs.spans import OPEN
from telemetry.judging.causes import Signs
from telemetry.nomad.job_bodies import TaskGroup


def barrier_of(
    member: Member, spec: TaskGroup, unregistered: tuple[float, float] | None, signs: Signs, *, is_promoted: bool
) -> tuple[Barrier | None, float]:
    """Return what keeps users from an allocation, and since when.

    *unregistered* has the times of the first and the last read in which Nomad's catalog lacked the allocation.
    """
    if member.is_canary and not is_promoted and _hides_canaries(spec):
        return Barrier.CANARY, -OPEN
    if member.node in signs.unreachable:
        return Barrier.DISCONNECTED if spec.may_disconnect else Barrier.CLIENT, signs.unreachable[member.node]
    # A single read can come from a server that lags.
    first, last = unregistered or (0.0, 0.0)
    return Barrier.CATALOG if first < last else None, first


def failed_clients(
    before: frozenset[str], members: Iterable[Member], index: int, expected: Container[str] | None
) -> frozenset[str]:
    """Return the *expected* clients on which the version *index* of a system job has failed, and does not serve again."""
    newest = {each.node: each for each in sorted(members, key=lambda each: each.created_index)}
    failed = {
        node
        for node, each in newest.items()
        if each.client_status == "failed" and each.desired == "run" and each.standing.modified >= index
    }
    failed |= before - {node for node, each in newest.items() if each.serves}
    return frozenset(node for node in failed if expected is None or node in expected)


def _hides_canaries(spec: TaskGroup) -> bool:
    """Return whether a canary lacks a tag by which users may find a service."""
    return any(each.CanaryTags and set(each.Tags or ()) - set(each.CanaryTags) for each in spec.main_services)
