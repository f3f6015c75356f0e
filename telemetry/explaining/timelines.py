"""Evaluates a task group from one read of its job, with the same timeline and policies as `outrider serve`. Pure."""

from telemetry.explaining.evidence import JobEvidence
from telemetry.jobs.deployments import Progress, rollout_of, versions_as_intended
from telemetry.jobs.expectations import MinServing
from telemetry.jobs.groups import Group
from telemetry.jobs.owner import owner_of
from telemetry.jobs.stored_groups import restore_group
from telemetry.nomad.check_results import passes_of
from telemetry.nomad.job_bodies import NANOSECONDS, TaskGroup


def group_of(evidence: JobEvidence, spec: TaskGroup) -> Group:
    """Return the group *spec* of the job's current version. A group of a batch job gets no status."""
    now = evidence.now
    versions = versions_as_intended(evidence.versions)
    job = versions[-1]
    group = Group.first_seen(job, spec, floor=job.CreateIndex)
    group.apply(owner_of(job.Namespace, job.ID, job.Meta or {}, evidence.defaults))
    for stored in evidence.remembered:
        if stored.key == (job.Namespace, job.ID, spec.Name):
            restore_group(group, stored)
            if stored.index == job.JobModifyIndex:  # `serve` may have other settings than this command.
                group.min_serving = MinServing(stored.minimum.number)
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
    observed.specify_checks()
    if evidence.catalog is not None:
        observed.record_catalog(evidence.catalog, now, is_only_read=True)
    in_nomad = {allocation: _unless_pending(passes_of(results)) for allocation, results in evidence.checks.items()}
    group.record_checks("nomad", {**in_nomad, **dict.fromkeys(evidence.unread_checks)}, now)
    if evidence.is_consul_unread:
        remembered = {name: _failures_seen_by_serve(group, name) or None for name in observed.allocations}
        group.record_checks("consul", remembered, now)
    elif evidence.consul is not None:
        in_consul = {
            name: evidence.consul.get(name) or _failures_seen_by_serve(group, name) for name in observed.allocations
        }
        group.record_checks("consul", in_consul, now)

    if job.Type in {"service", "system"}:
        group.evaluate(now)
    return group


def _unless_pending(passes: dict[str, bool | None]) -> dict[str, bool | None] | None:
    """A pending check keeps its last result, and a single read has none."""
    return None if None in passes.values() else passes


def _failures_seen_by_serve(group: Group, allocation: str) -> dict[str, bool]:
    """They replace a missing result, because one read cannot tell a lost instance from one in another Consul."""
    failures = group.observed.checks.saved_failures
    return {instance.service: False for instance in failures if instance.allocation == allocation}
