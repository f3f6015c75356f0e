"""Evaluates a task group from one read of its job, with the same timeline and policies as `outrider serve`. Pure."""

from telemetry.explaining.evidence import Evidence
from telemetry.jobs.deployments import Progress, rollout_of, versions_as_intended
from telemetry.jobs.groups import Group
from telemetry.jobs.owner import owner_of
from telemetry.nomad.check_results import passes_of
from telemetry.nomad.job_bodies import NANOSECONDS, TaskGroup


def group_of(evidence: Evidence, spec: TaskGroup) -> Group:
    """Return the group *spec* of the job's current version. A group of a batch job gets no verdict."""
    now = evidence.now
    versions = versions_as_intended(evidence.versions)
    job = versions[-1]
    group = Group.first_seen(job, spec, floor=job.CreateIndex)
    group.down_after_seconds = owner_of(job.Namespace, job.ID, job.Meta or {}).down_after_seconds
    group.record_versions(versions)

    observed = group.observed
    if evidence.deployment is not None:
        observed.record_rollout(rollout_of(Progress(evidence.deployment, now), spec.Name))
    for allocation in evidence.allocations:
        if allocation.TaskGroup != spec.Name:
            continue
        observed.record_allocation(allocation, now)
        if allocation.ID in evidence.collected:
            observed.record_collection(allocation.ID, allocation.ModifyTime / NANOSECONDS)
    if evidence.catalog is not None:
        observed.record_catalog(evidence.catalog, now, is_only_read=True)
    in_nomad = {allocation: passes_of(results) for allocation, results in evidence.checks.items()}
    group.record_checks("nomad", {**in_nomad, **dict.fromkeys(evidence.unread_checks)}, now)
    if evidence.consul is not None:
        group.record_checks("consul", {name: evidence.consul.get(name) or {} for name in observed.allocations}, now)

    if job.Type in {"service", "system"}:
        group.evaluate(now)
    return group
