"""Chooses the jobs that `outrider why` explains for a whole cluster, from Nomad's list of jobs. Pure."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from compose.inspection.why.families import families_in, job_to_explain
from telemetry.alerting.causes import JobKey
from telemetry.nomad.job_bodies import GroupSummary, JobStub


class _Suspect(NamedTuple):
    """A job in trouble. The fields are in the order that sorts the most urgent job first."""

    is_running: bool
    is_batch: bool
    negated_modify_index: int
    negated_submit_time: int
    job: JobKey


def suspects_in(stubs: Sequence[JobStub]) -> Iterator[JobKey]:
    """Yield the jobs whose summary shows trouble. Services with nothing running come first, the last changed first."""
    names, outdated = _read_families(stubs)
    suspects = []
    for stub in stubs:
        key = (stub.Namespace, stub.ID)
        if stub.Stop or key in outdated:
            continue
        is_down = _is_down(stub)
        if not is_down and not _is_unsettled(stub):
            continue
        modify_index = stub.JobSummary.ModifyIndex if stub.JobSummary else 0
        name = stub.ParentID or names.get(key, stub.ID)
        suspect = _Suspect(
            is_running=not is_down,
            is_batch=_is_batch(stub),
            negated_modify_index=-modify_index,
            negated_submit_time=-stub.SubmitTime,
            job=(stub.Namespace, name),
        )
        suspects.append(suspect)
    yield from (suspect.job for suspect in sorted(suspects))


def _read_families(stubs: Sequence[JobStub]) -> tuple[dict[JobKey, str], set[JobKey]]:
    """Return the name to show for the job that represents each family, and the members that no longer count."""
    names = {}
    outdated = set()
    for (namespace, family), members in families_in(stubs).items():
        chosen, later_successes = job_to_explain(members)
        names[namespace, chosen.ID] = family if len(members) > 1 else chosen.ID
        for member in members:
            # A family's finished jobs never run again, so only its last one says how it is.
            if member.Status == "dead" and (member is not chosen or later_successes):
                outdated.add((namespace, member.ID))
    return names, outdated


def _is_down(stub: JobStub) -> bool:
    idle = [group for group in _groups_of(stub) if not group.Running]
    if _is_batch(stub):
        return any(group.Failed and not group.Complete for group in idle)
    if stub.Type == "system":
        return bool(idle)
    return any(group.Failed or group.Lost or group.Starting for group in idle)


def _is_unsettled(stub: JobStub) -> bool:
    return any(group.Queued or group.Starting or group.Unknown for group in _groups_of(stub))


def _is_batch(stub: JobStub) -> bool:
    return stub.Type.endswith("batch")


def _groups_of(stub: JobStub) -> list[GroupSummary]:
    if stub.JobSummary is None or stub.JobSummary.Summary is None:
        return []
    return list(stub.JobSummary.Summary.values())
