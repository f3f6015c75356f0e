"""Every incident ends in time. After the calm period, the open incidents are exactly the outages that go on."""

import math
from collections.abc import Iterable, Iterator
from itertools import zip_longest
from typing import NamedTuple

from tests.drill.judge.mentions import Incident
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pager import Pager
from tests.drill.judge.pages import Duty
from tests.drill.judge.spans import union
from tests.drill.judge.truth import Subject
from tests.drill.judge.violations import Breach, Violation


class OwedEnd(NamedTuple):
    """After *message*, another one about *subject* was due by *deadline*, and came at *came_at*."""

    subject: Subject
    message: Notification
    deadline: float
    came_at: float


def late_ends(pager: Pager, incident: Incident) -> Iterator[Violation]:
    """Yield the ends that came late or never, one for each subject at most."""
    late: dict[Subject, OwedEnd] = {}
    members = _of_members(pager, incident) if pager.truth.has_paced_updates else ()
    for owed in (*_of_incident(pager, incident), *members):
        if owed.deadline < min(owed.came_at, pager.truth.end) and not _is_forgotten(pager, incident, owed):
            late.setdefault(owed.subject, owed)
    for owed in late.values():
        came = f"it came at {owed.came_at:.0f} s" if owed.came_at < math.inf else "none came"
        yield _unresolved(incident, owed, f"the end of {owed.message.title!r} was due, and {came}")


def is_due_to_end(pager: Pager, incident: Incident) -> bool:
    """Return whether *incident* or one of its members is open without an outage, and its end is still in time."""
    end = pager.truth.end
    members = (each for each in _of_members(pager, incident) if not pager.deadlines[each.subject].is_in_outage(end))
    whole = _of_incident(pager, incident) if _left_open(pager, incident) else ()
    return any(each.came_at == math.inf and each.deadline >= end for each in (*whole, *members))


def left_open(pager: Pager, incident: Incident) -> Iterator[Violation]:
    """Yield the violation if *incident* is open after the calm period, and none of its outages goes on."""
    if owed := _left_open(pager, incident):
        yield _unresolved(incident, owed, f"{owed.message.title!r} is still open after the calm period")


def not_open(pager: Pager, duty: Duty) -> Iterator[Violation]:
    """Yield the violation if an outage that was reported goes on after the calm period, and no open incident has it."""
    end = pager.truth.end
    goes_on = duty.outage.end >= end and duty.outage.down.within(
        end - pager.deadlines[duty.subject].truth.terms.within, end
    )
    if goes_on and duty.reported_at < math.inf and all(each.end for each in pager.mentions[duty.subject]):
        what = f"down from {duty.outage.start:.0f} s, and no incident about it is open after the calm period"
        yield Violation(breach=Breach.NOT_OPEN, since=duty.outage.stopped, at=end, what=what, subject=duty.subject)


def _of_incident(pager: Pager, incident: Incident) -> Iterator[OwedEnd]:
    """After each message, the next one is due when everything that keeps the incident open has recovered."""
    firing = [each for each in incident.notifications if not each.is_end]
    for message, following in zip_longest(firing, incident.notifications[1 : len(firing) + 1]):
        reasons = _reasons(incident, message)
        if not reasons or not reasons <= pager.deadlines.keys():
            continue
        # A job may have joined, and be named only by the next message.
        joined = following.down | following.over | following.others if following else frozenset()
        if not joined <= pager.deadlines.keys():
            continue
        deadline = max(each.of_end(message.at) for each in pager.known(reasons))
        deadline = union(each.may_be_open for each in pager.known(reasons | joined)).after(deadline, 1e-9)
        subject = min(message.down & reasons or reasons)
        yield OwedEnd(subject, message, deadline, following.at if following else math.inf)


def _of_members(pager: Pager, incident: Incident) -> Iterator[OwedEnd]:
    for mention in incident.mentions:
        if deadlines := pager.deadlines.get(mention.subject):
            wait = deadlines.truth.terms.update if mention.first.is_shared else 0.0
            yield OwedEnd(mention.subject, mention.last, deadlines.of_end(mention.last.at, wait), mention.closed)


def _reasons(incident: Incident, message: Notification) -> frozenset[Subject]:
    """Return what may keep *incident* open after *message*. A later message need not name its cause or its warnings."""
    before = [each for each in incident.notifications if each.at <= message.at]
    named = (each.subject for each in incident.mentions if each.first.at <= message.at < each.closed)
    return message.down.union(named, *(each.others | each.causes for each in before))


def _left_open(pager: Pager, incident: Incident) -> OwedEnd | None:
    last, end = incident.notifications[-1], pager.truth.end
    reasons = _reasons(incident, last)
    if last.is_end or not reasons or not reasons <= pager.deadlines.keys():
        return None
    owed = OwedEnd(min(last.down or reasons), last, end, math.inf)
    if any(each.is_in_outage(end) for each in pager.known(_present(incident))) or _is_forgotten(pager, incident, owed):
        return None
    return owed


def _present(incident: Incident) -> Iterable[Subject]:
    last = incident.notifications[-1]
    return {*incident.open_mentions(), *last.others, *last.causes}


def _is_forgotten(pager: Pager, incident: Incident, owed: OwedEnd) -> bool:
    """Return whether every copy of the state that knew of the subject's outage was lost before its end was due."""
    mentions = (each for each in reversed(incident.mentions) if each.subject == owed.subject)
    named_at = next((each.first.at for each in mentions), incident.first.at)
    losses = pager.deadlines[owed.subject].truth.obstacles.losses
    return any(loss.since <= named_at <= loss.end and loss.start <= owed.deadline for loss in losses)


def _unresolved(incident: Incident, owed: OwedEnd, what: str) -> Violation:
    return Violation(
        breach=Breach.NO_END,
        since=incident.first.at,
        at=owed.deadline,
        what=what,
        subject=owed.subject,
        notification=owed.message,
    )
