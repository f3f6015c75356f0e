"""Finds the jobs that fail together with the same message from Nomad. That message then stands for their cause. Pure."""

from collections import defaultdict
from collections.abc import Mapping

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.alerting.shared_causes import CAUSE_SECONDS
from telemetry.jobs.alerts.causes import last_break, shared_cause_of
from telemetry.jobs.groups import Group, GroupKey
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.policies.durations import SKEW_SECONDS


def shared_symptoms(unhealthy: Mapping[JobKey, JobState], evidence: ClusterEvidence) -> dict[GroupKey, Cause]:
    """Return the symptom of each group that has no proven cause, and shares its symptom with another job."""
    symptoms = {}
    for job, known in unhealthy.items():
        for name, group in known.groups.items():
            if (symptom := symptom_of(group)) and shared_cause_of(job, group, evidence) is None:
                symptoms[*job, name] = symptom
    waves = defaultdict[str, list[list[GroupKey]]](list)
    for key, symptom in sorted(symptoms.items(), key=lambda each: each[1].since):
        same = waves[symptom.key]
        if not same or symptom.since - symptoms[same[-1][-1]].since > CAUSE_SECONDS:
            same.append([])
        same[-1].append(key)
    shared = (wave for same in waves.values() for wave in same if len({key[:2] for key in wave}) > 1)
    return {key: symptoms[key] for wave in shared for key in wave}


def symptom_of(group: Group) -> Cause | None:
    """Return what Nomad says about the group's present failure."""
    timeline = group.timeline
    reported = [allocation.faults.symptom for allocation in timeline.allocations if allocation.faults.symptom]
    blocked = timeline.blocked if group.status.state.is_outage else None
    broken = last_break(group) if reported or blocked else None
    if broken is None:
        return None
    if current := [symptom for symptom in reported if symptom.since >= broken.at - SKEW_SECONDS]:
        return max(current, key=lambda symptom: symptom.since)._replace(since=broken.at)
    if blocked and (exhausted := timeline.placement.exhausted):
        # Each job filters the clients by its own constraints, but all lack the same resource.
        return Cause(CauseKind.UNPLACED, f"{exhausted[0]} exhausted", broken.at)
    return Cause(CauseKind.UNPLACED, blocked.reason, broken.at) if blocked else None
