"""What a message about an incident has, and what it may say of each member. Pure."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from compose.serve.incidents.incident import Incident, Member, MemberId
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.health import BAD, UNKNOWN, Good, Health
from telemetry.alerting.records import Ending, Subject
from telemetry.watching.present import Present


@dataclass(frozen=True, slots=True, kw_only=True)
class News:
    """A message. It is the end of the incident if nothing is *down*."""

    down: Sequence[Member] = ()
    new: Sequence[Member] = ()
    """The part of *down* that no message has named."""
    over: Sequence[Member] = ()
    dropped: Sequence[Member] = ()
    """The ended members that an end leaves out: a warning that is inhibited or in doubt, or a job in a deployment."""
    moved: Sequence[Member] = ()
    """The members that an end leaves to their own pages."""
    is_first: bool = False
    is_late: bool = False
    """Whether all that is *down* is over already."""
    is_loud: bool = False

    @property
    def is_page(self) -> bool:
        """Whether it is critical."""
        return has_page(self.down)


def health_in(incident: Incident, member: Member, present: Present) -> Health:
    """Return the health of *member*. A message that lists jobs calls none over while a group of it is down."""
    health, job = present.health(member.record), member.record.job
    if member.record.definition.is_notice:
        return health
    if incident.shared and isinstance(health, Good) and health.ending is Ending.RECOVERED:
        return UNKNOWN if job and present.has_outage(job) and not is_named_by_group(incident, member) else health
    return health


def is_named_by_group(incident: Incident, member: Member) -> bool:
    """Return whether the messages of *incident* are about only this group of a job that has several."""
    record = member.record
    return len(incident.members) == 1 and record.alert == JOB_DOWN.name and not record.brief.is_only_group


def is_down(incident: Incident, member: Member, present: Present) -> bool:
    """Return whether a message may call *member* down: it is bad, or no recovery has ended its record."""
    return member.is_open or health_in(incident, member, present) is BAD


def has_failed_again(incident: Incident, member: Member, present: Present) -> bool:
    """Return whether the end of *member* is outdated. A message that lists jobs speaks for all groups of a job."""
    record = member.record
    if present.is_down_again(record):
        return True
    lists_job = incident.shared is not None and bool(record.job) and not is_named_by_group(incident, member)
    if not lists_job or record.ending is not Ending.RECOVERED or record.definition.is_notice:
        return False
    return present.has_page(record.job) or bool(present.failing(JOB_DOWN.name, record.job))


def is_good(incident: Incident, member: Member, present: Present) -> bool:
    """Return whether a message may call *member* over."""
    return bool(member.record.ended_at) and isinstance(health_in(incident, member, present), Good)


def good_seconds_of(member: Member, present: Present) -> float:
    """Return for how long the record of *member* has been ended. An expiry waits for nothing."""
    record = member.record
    return math.inf if record.ending is Ending.EXPIRED else abs(present.now - record.ended_at)


def has_page(members: Iterable[Member]) -> bool:
    """Return whether one of *members* is critical."""
    return any(member.is_page for member in members)


def members_of(incident: Incident, names: Iterable[MemberId]) -> list[Member]:
    """Return the members with these IDs."""
    return [incident.members[name] for name in names if name in incident.members]


def implied_by(incident: Incident, down: Iterable[Member]) -> set[Subject]:
    """Return the jobs that are *down*, and the clients that are their cause. A warning about these adds nothing."""
    jobs = {member.record.job for member in down if member.record.alert == JOB_DOWN.name}
    details = incident.shared.details if incident.shared and jobs else None
    return jobs | {(name,) for name in (details.names if details else ())}


def is_implied(member: Member, implied: set[Subject]) -> bool:
    """Return whether *member* is a warning about one of the subjects of `implied_by`."""
    record = member.record
    return not member.is_page and record.alert != JOB_DOWN.name and (record.job or record.subject[:1]) in implied
