"""An automatic revert is no person's decision, so it ends no page and spares none. Pure.

It can go back to a version that lacks a group, scales it to zero or has its alerts off. Only such a revert gives a job a
higher Raft index and an earlier `SubmitTime`. `deployments.as_intended` handles a revert to a stopped version.
"""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.jobs.groups import GroupKey
from telemetry.jobs.jobs import JobState, settings_in
from telemetry.jobs.owner import Default, Owner, owner_of
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.stored_groups import StoredGroup
from telemetry.jobs.vanished import VanishedGroup
from telemetry.nomad.job_bodies import Job


def groups_before(job: Job, known: JobState | None, stored: Mapping[GroupKey, StoredGroup]) -> list[StoredGroup]:
    """Return the groups as they were last seen, unless a person has submitted *job* after that."""
    key = job.Namespace, job.ID
    if known is not None:
        is_revert = known.created == job.CreateIndex and _is_revert(job, known.modified, known.submitted)
        return known.stored(key) if is_revert else []
    own = (stored.get((*key, spec.Name)) for spec in job.TaskGroups or ())
    group = next((each for each in own if each is not None and each.submitted), None)
    if group is None or group.index < job.CreateIndex:
        return []
    if _is_revert(job, group.index, group.submitted):
        return [each for each in stored.values() if each.key[:2] == key]
    return [group] if group.index == job.JobModifyIndex else []


def with_alerts_kept(job: Job, before: Sequence[StoredGroup], defaults: tuple[Default, ...]) -> Job:
    """Return *job* with the settings from *before*, if it would no longer notify without them."""
    if not before:
        return job
    settings = before[0].settings
    was_on = _notifies(owner_of(job.Namespace, job.ID, settings, defaults))
    is_on = _notifies(owner_of(job.Namespace, job.ID, settings_in(job), defaults))
    return replace(job, Meta=settings) if was_on and not is_on else job


def ended_groups(job: JobState, before: Sequence[StoredGroup], now: float) -> Iterator[VanishedGroup]:
    """Yield the groups that had served *before* the revert to *job*, and whose place no other group has taken."""
    took_over_at = {group.key[2]: group.took_over_at for group in before}
    wanted = {name: group for name, group in job.groups.items() if group.spec.Count}
    has_heir = any(group.observed.took_over_at > took_over_at.get(name, 0.0) for name, group in wanted.items())
    if has_heir or not job.owner.has_alert(JOB_DOWN):
        return
    for group in before:
        status = group.status
        if group.key[2] not in wanted and status.state is not GroupState.STARTING:
            yield VanishedGroup(
                key=group.key,
                since=status.since if status.state.is_outage else now,
                owner=job.owner.labels,
                restored_index=job.modified,
                is_opted_in=job.owner.is_opted_in,
                is_reverted=True,
            )


def _is_revert(job: Job, index_before: int, submitted_before: int) -> bool:
    """A restored snapshot also brings back an earlier time, but with an earlier index."""
    return job.JobModifyIndex > index_before and 0 < job.SubmitTime < submitted_before


def _notifies(owner: Owner) -> bool:
    return owner.notifies and owner.has_alert(JOB_DOWN)
