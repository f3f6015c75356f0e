"""What is true of a job now, for the messages that follow its first page. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.health import BAD, UNKNOWN, Good, Health
from telemetry.alerting.records import AlertRecord, Ending, Subject
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import GroupCase, JobCase, Moment
from telemetry.jobs.alerts.causes import last_break
from telemetry.jobs.alerts.pages import new_page
from telemetry.jobs.alerts.warnings import finding_for
from telemetry.jobs.groups import Group
from telemetry.jobs.jobs import JobKey, JobState
from telemetry.jobs.policies.page import GroupState


def health_of(group: Group | None, now: float) -> Health | None:
    """Return the health of a group of a job that runs. None means that it has never served."""
    if group is None:
        return Good(now, Ending.REMOVED)
    if not group.spec.Count:
        return Good(now, Ending.SCALED_TO_ZERO)
    status = group.status
    if status.state is GroupState.STARTING:
        return None
    if status.state is GroupState.SERVING:
        return Good(status.served_from or now)
    return BAD if group.is_failing else UNKNOWN


def present_page(subject: Subject, jobs: Mapping[JobKey, JobState], moment: Moment) -> Finding | None:
    """Return the page that a group would get now, or None if it has no outage."""
    case = _present_case(subject, jobs, moment)
    if not isinstance(case, GroupCase) or not case.group.status.state.is_outage:
        return None
    return new_page(case, case.cause().cause)


def present_warning(record: AlertRecord, jobs: Mapping[JobKey, JobState], moment: Moment) -> Finding | None:
    """Return the warning that the subject of *record* would get now, or None if its fault does not show."""
    case = _present_case(record.subject, jobs, moment)
    return None if case is None else finding_for(record, case)


def _present_case(subject: Subject, jobs: Mapping[JobKey, JobState], moment: Moment) -> JobCase | None:
    """Return the case of a service or system job. A client that is back is no longer its cause."""
    key = subject[0], subject[1]
    job = jobs.get(key)
    if job is None or job.runs is not None:
        return None
    moment = replace(moment, is_over=partial(_is_back, jobs, moment))
    if len(subject) == len(key):
        return JobCase(key, job, moment)
    group = job.groups.get(subject[2])
    return None if group is None else GroupCase(key, job, moment, subject[2], group)


def _is_back(jobs: Mapping[JobKey, JobState], moment: Moment, cause: Cause, group: Group) -> bool:
    """Return whether *cause* is about clients, and the group that they broke first has all of them back."""
    if not cause.definition.state_of_clients and cause.kind is not CauseKind.ZONE:
        return False
    first = list(_roots(cause, jobs, moment)) if cause.through else [group]
    breaks = [broken for broken in map(last_break, first) if broken is not None]
    nodes = {allocation.node for broken in breaks for allocation in broken.allocations}
    evidence = moment.evidence
    return bool(breaks) and all(node in evidence.names and node not in evidence.gone for node in nodes)


def _roots(cause: Cause, jobs: Mapping[JobKey, JobState], moment: Moment) -> Iterator[Group]:
    """Yield the groups through which *cause* has reached other jobs."""
    direct = cause._replace(through=None)
    for (namespace, job, name), own in moment.upstream.items():
        known = jobs.get((namespace, job))
        if own == direct and known is not None and name in known.groups:
            yield known.groups[name]
