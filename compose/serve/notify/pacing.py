"""Gives the next message of an incident, from what a service was told, the present health and the time. Pure.

Nothing is queued. A message that has to wait is derived again later, and so it is true when it is sent.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from compose.serve.incidents.incident import Incident, Member, Told, member_id
from compose.serve.incidents.news import (
    News,
    good_seconds_of,
    has_page,
    health_in,
    implied_by,
    is_down,
    is_good,
    is_implied,
    members_of,
)
from compose.serve.incidents.table import awaits_company
from compose.serve.notify.audience import ServiceAudience
from compose.serve.notify.inhibitions import inhibitors_of
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.health import BAD, UNKNOWN
from telemetry.watching.present import Present

EARLY_UPDATE_SECONDS = 30.0
"""The wait of an update about a new failure. It arrives within a minute."""
UPDATE_SECONDS = 300.0
"""The time between all other updates of a shared incident."""
UNSENT_SECONDS = 5.0
"""A change this soon after the last one belongs to the same news."""


@dataclass(slots=True)
class Standings:
    """The members of an incident that one service must be notified of, by their health."""

    still: list[Member] = field(default_factory=list)
    """They were called down, and are."""
    over: list[Member] = field(default_factory=list)
    """They were called down, and are good."""
    unknown: list[Member] = field(default_factory=list)
    """They were called down. No message names them until more is known."""
    moved: list[Member] = field(default_factory=list)
    """They were called down, and have their own page now. They hold back no end."""
    new: list[Member] = field(default_factory=list)
    missed: list[Member] = field(default_factory=list)
    """They have failed and are good again, and no message has named them."""
    awaited: list[Member] = field(default_factory=list)
    """No message has named them, and they are no news yet."""


def next_message(incident: Incident, told: Told, audience: ServiceAudience, present: Present) -> News | None:
    """Return the message that is due now, if any."""
    standings = standings_of(incident, told, audience, present)
    if told.is_late:
        return News(over=standings.over) if standings.over and not standings.unknown else None
    if not (standings.new or standings.missed or standings.over or (has_page(standings.still) and not told.is_page)):
        return None
    if (told.down and _waits_to_see(told, standings, present)) or awaits_company(incident, present):
        return None
    if (news := _news(incident, told, standings, present)) is None:
        return None
    wait = _wait_seconds(incident, told, audience, standings, news, present)
    if wait is None or abs(present.now - told.changed_at) < wait:
        return None
    joins = (*standings.new, *standings.missed)
    has_gathered = any(abs(present.now - each.joined_at) >= audience.gather_seconds(incident, each) for each in joins)
    return news if has_gathered or not joins else None


def present_message(incident: Incident, told: Told, audience: ServiceAudience, present: Present) -> News | None:
    """Return what a message would say now, even if nothing has changed. None if nothing can be said."""
    standings = standings_of(incident, told, audience, present)
    if incident.shared:
        _leave_out_recovering(standings, present)
    return _news(incident, told, standings, present)


def note(incident: Incident, told: Told, news: News, now: float) -> None:
    """Store that the service has got *news*."""
    release(incident, news)
    if news.is_first:
        told.first_at = now
    for member in (*news.over, *news.dropped, *news.moved):
        name = member_id(member.record)
        told.down.pop(name, None)
        if incident.members.get(name) is member:  # A relapse during a slow request takes its place.
            told.over.setdefault(name, now)
    told.down |= {member_id(member.record): now for member in news.new}
    told.left_out = frozenset(told.down.keys() - {member_id(member.record) for member in news.down})
    told.is_page, told.is_late = news.is_page, news.is_late


def release(incident: Incident, news: News) -> None:
    """Let the members leave that *news* calls over. Call it before a message that may arrive without a confirmation."""
    incident.was_attempted = True
    for member in (*news.over, *news.dropped, *(news.down if news.is_late else ())):
        member.has_left |= incident.members.get(member_id(member.record)) is member


def unheard(incident: Incident, audience: ServiceAudience, present: Present) -> list[Member]:
    """Return the good members that no message has named or is going to name. They leave without one."""
    return [
        member
        for name, member in incident.members.items()
        if member.is_muted
        and not member.has_left
        and not any(name in told.down for told in incident.told.values())
        and _is_over(incident, member, audience, present)
    ]


def standings_of(incident: Incident, told: Told, audience: ServiceAudience, present: Present) -> Standings:
    """Sort the members of *incident* for one service."""
    standings = Standings()
    for name, member in incident.members.items():
        if name in told.down:
            _list_of_told(standings, incident, told, member, audience, present).append(member)
        elif name in told.over or member.is_muted:
            continue
        elif is_down(incident, member, present) and not member.has_left:
            standings.new.append(member)
        elif _is_over(incident, member, audience, present):
            standings.missed.append(member)
        else:
            standings.awaited.append(member)
    if incident.shared and (standings.over or standings.new or standings.missed):
        _leave_out_recovering(standings, present)
    return standings


def _leave_out_recovering(standings: Standings, present: Present) -> None:
    """An update does not call a job down that serves steadily, as long as another page can stand in its title."""

    def is_left_out(member: Member) -> bool:
        # If the message at the end of its silence left it out, none would report its next failure.
        return present.seems_to_work(member.record) and abs(present.now - member.unmuted_at) >= UNSENT_SECONDS

    failing = [member for member in standings.still if not is_left_out(member)]
    if any(member.is_page for member in (*failing, *standings.new)):
        standings.unknown += filter(is_left_out, standings.still)
        standings.still = failing


def _list_of_told(
    standings: Standings, incident: Incident, told: Told, member: Member, audience: ServiceAudience, present: Present
) -> list[Member]:
    if told.is_late:
        may_end = audience.may_end(incident, member, good_seconds_of(member, present))
        # Its end can say that it has failed again, but only if that is known.
        is_known = (
            not present.is_unseen(member.record) if member.record.job else present.health(member.record) is not UNKNOWN
        )
        return standings.over if may_end and is_known else standings.unknown
    if audience.has_later_page(incident, member):
        return standings.moved
    if is_down(incident, member, present):
        return standings.still
    return standings.over if _is_over(incident, member, audience, present) else standings.unknown


def _is_over(incident: Incident, member: Member, audience: ServiceAudience, present: Present) -> bool:
    return is_good(incident, member, present) and audience.may_end(incident, member, good_seconds_of(member, present))


def _news(incident: Incident, told: Told, standings: Standings, present: Present) -> News | None:
    new = standings.new
    over = [*standings.over, *standings.missed]
    is_first = not told.down
    if is_first and not new:
        return _late_news(incident, standings, present)
    if is_first:
        new = [*new, *(each for each in standings.awaited if health_in(incident, each, present) is BAD)]
    down = [*standings.still, *new]
    if not down:
        is_end = bool(standings.over) and not any(_holds_the_end(each, present) for each in standings.unknown)
        return News(over=over, dropped=standings.unknown, moved=standings.moved) if is_end else None
    # A message begins with the most severe member.
    is_page = has_page((*down, *standings.unknown))
    if not any(member.is_page == is_page for member in down):
        return None
    is_loud = is_page and (is_first or not told.is_page or any(_wakes(incident, member) for member in new))
    return News(down=down, new=new, over=over, is_first=is_first, is_loud=is_loud)


def _late_news(incident: Incident, standings: Standings, present: Present) -> News | None:
    """Return the first message about outages that are all over.

    It waits for no member that has left with a message that failed, and for no ended warning that is inhibited.
    """
    awaited = [member for member in standings.awaited if not member.has_left]
    if not standings.missed or any(each.is_page or not is_good(incident, each, present) for each in awaited):
        return None
    if awaited and not has_page(standings.missed):
        return None
    return News(down=standings.missed, new=standings.missed, dropped=awaited, is_first=True, is_late=True)


def _holds_the_end(member: Member, present: Present) -> bool:
    record = member.record
    if record.ended_at and present.is_being_replaced(record):
        return False  # Its outage is over. If the replacement fails, that is a new one.
    return member.is_page or not record.ended_at or not (record.job or member.is_muted) or record.alert == JOB_DOWN.name


def _wakes(incident: Incident, member: Member) -> bool:
    """The first page of a shared incident has woken somebody for its cause, and for the jobs that it counts."""
    if not member.is_page or member.is_relapse or member.unmuted_at or incident.shared is None:
        return member.is_page
    return bool(member.record.job) and not incident.shared.names(member.record.job)


def _waits_to_see(told: Told, standings: Standings, present: Present) -> bool:
    """While the jobs cannot be seen, an update might call one down that works. Only a sure new failure is worth that."""
    has_sure_failure = not all(present.is_unseen(member.record) for member in standings.new)
    if has_sure_failure or (has_page((*standings.new, *standings.still)) and not told.is_page):
        return False
    return any(present.is_unseen(member.record) for member in (*standings.new, *standings.still, *standings.unknown))


def _wait_seconds(
    incident: Incident, told: Told, audience: ServiceAudience, standings: Standings, news: News, present: Present
) -> float | None:
    """Return the time from the last message to *news*, or None if it has nothing new or is about to change."""
    if news.is_first or not news.down or news.is_page != told.is_page:
        return 0.0
    implied = implied_by(incident, standings.still)
    if not news.over and all(is_implied(member, implied) for member in standings.new):
        return None
    if not standings.new and _awaits_the_end(news, incident, present):
        return None
    if (seconds := audience.update_seconds(incident)) is not None:
        return 0.0 if news.is_loud else seconds
    if _notifies_anyway(told, standings, present.now):
        return 0.0
    awaits_proof = not standings.new and any(present.may_have_recovered_unseen(each.record) for each in standings.still)
    if awaits_proof and told.is_doubted:
        return None  # After an end, this update would be a new page.
    if _is_early(incident, told, standings, present):
        return EARLY_UPDATE_SECONDS
    return None if awaits_proof else UPDATE_SECONDS


def _notifies_anyway(told: Told, standings: Standings, now: float) -> bool:
    """The end of a silence or an inhibition brings a message. That must not call down what is over."""
    changed_at = told.changed_at
    is_unsent = abs(now - changed_at) < UNSENT_SECONDS
    if is_unsent and any(member.unmuted_at == changed_at for member in (*standings.still, *standings.unknown)):
        return bool(standings.over)
    return any(_was_inhibited(member, changed_at) for member in standings.over)


def _is_early(incident: Incident, told: Told, standings: Standings, present: Present) -> bool:
    if _has_early_join([*standings.new, *standings.missed], incident, told):
        return True
    # No update calls a group over while another one of its job is down. Only this message can report its outage.
    if any(present.is_second_outage(member.record) for member in standings.new):
        return True
    if any(member.record.ended_at < told.changed_at for member in (*standings.over, *standings.missed)):
        return True  # The last message has left it out, because its health was unknown.
    # When a silence ends, a message is due. It must have news, also if the job recovers before it is sent.
    return any(member.unmuted_at for member in standings.over)


def _was_inhibited(member: Member, since: float) -> bool:
    return bool(inhibitors_of(member)) and (member.is_muted or member.unmuted_at > since)


def _awaits_the_end(news: News, incident: Incident, present: Present) -> bool:
    """A client's return is no news while all its jobs are recovering. It would call them down just before their end."""
    has_only_causes = not any(member.is_page or member.record.job for member in news.over)
    is_recovering = (member.record.job and health_in(incident, member, present) is not BAD for member in news.down)
    return has_only_causes and all(is_recovering)


def _has_early_join(joins: Sequence[Member], incident: Incident, told: Told) -> bool:
    """A relapse, the end of a silence, and the first job that joins after the first message do not wait for long."""
    if any(member.is_relapse or member.unmuted_at for member in joins):
        return True
    if not any(member.record.alert == JOB_DOWN.name for member in joins):
        return bool(joins) and told.changed_at == told.first_at
    earlier = members_of(incident, (name for name, at in told.down.items() if at > told.first_at))
    return not any(each.record.alert == JOB_DOWN.name and each.joined_at > told.first_at for each in earlier)
