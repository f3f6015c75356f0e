"""What is true of a job now, for the messages that follow its first page. Pure."""

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.health import BAD, UNKNOWN, Good, Health
from telemetry.alerting.records import Ending
from telemetry.alerting.results import Finding
from telemetry.jobs.alerts.cases import GroupCase, GroupCause
from telemetry.jobs.alerts.causes import last_break
from telemetry.jobs.alerts.pages import new_page
from telemetry.jobs.groups import Group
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


def present_page(case: GroupCase) -> Finding:
    """Return the page that the group would get now. A client that is back is no longer its cause."""
    cause = case.cause().cause
    if cause is None or not _is_back(cause, case):
        return new_page(case, cause)
    return new_page(_WithoutCause(case.key, case.job, case.moment, case.name, case.group), None)


class _WithoutCause(GroupCase):
    def cause(self) -> GroupCause:
        return GroupCause()


def _is_back(cause: Cause, case: GroupCase) -> bool:
    is_about_clients = bool(cause.definition.state_of_clients) or cause.kind is CauseKind.ZONE
    broken = last_break(case.group)
    if not is_about_clients or cause.through or broken is None:
        return False
    evidence = case.moment.evidence
    return all(each.node in evidence.names and each.node not in evidence.gone for each in broken.allocations)
