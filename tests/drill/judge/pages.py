"""Every outage that must page has a deadline, and is reported by then."""

import math
from collections.abc import Iterator
from typing import NamedTuple

from tests.drill.judge.deadlines import Deadlines
from tests.drill.judge.mentions import Incident
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pager import Pager
from tests.drill.judge.truth import Outage, Subject
from tests.drill.judge.violations import Breach, Violation


class Duty(NamedTuple):
    """An outage that had to be reported by *deadline*. *reported_at* is before its start if a page was still open."""

    subject: Subject
    outage: Outage
    deadline: float
    reported_at: float


def duties_of(pager: Pager) -> Iterator[Duty]:
    """Yield each outage that must be reported, even if its deadline is after the end of the run."""
    for deadlines in pager.deadlines.values():
        next_due = math.inf
        # The message about the next outage reports this one too, so no relapse postpones a deadline beyond its own.
        for outage in reversed(deadlines.truth.certain):
            if duty := _duty(pager, deadlines, outage):
                next_due = min(next_due, duty.deadline)
                yield duty._replace(deadline=next_due)


def _duty(pager: Pager, deadlines: Deadlines, outage: Outage) -> Duty | None:
    deadline = deadlines.of_page(outage)
    if deadline is None:
        return None
    duty = Duty(deadlines.truth.subject, outage, deadline, _reported_at(pager, deadlines, outage, deadline))
    if duty.reported_at > deadline:
        wait = max((_wait_for(incident, duty, pager) for incident in pager.incidents), default=0.0)
        deadline = deadlines.of_page(outage, wait)
    return None if deadline is None else duty._replace(deadline=deadline)


def missed(duty: Duty) -> Iterator[Violation]:
    """Yield the violation if the message came late, or never."""
    if duty.reported_at > duty.deadline:
        came = f"it came at {duty.reported_at:.0f} s" if duty.reported_at < math.inf else "none came"
        what = f"down from {duty.outage.start:.0f} s; a message was due by {duty.deadline:.0f} s, and {came}"
        yield Violation(
            breach=Breach.MISSED, since=duty.outage.stopped, at=duty.deadline, what=what, subject=duty.subject
        )


def _reported_at(pager: Pager, deadlines: Deadlines, outage: Outage, deadline: float) -> float:
    """An earlier page counts if it is still open, and its end was not overdue when the outage began."""
    terms = deadlines.truth.terms
    times = [math.inf]
    for mention in pager.mentions[deadlines.truth.subject]:
        last = next((each for each in reversed(mention.notifications) if each.at < outage.stopped), None)
        if last is None or last.is_late or mention.closed < min(deadline, outage.end):
            continue
        if deadlines.of_end(last.at, terms.update if mention.first.is_shared else 0.0) >= outage.start:
            times.append(mention.first.at)
    for incident in pager.incidents:
        times += (each.at for each in incident.notifications if _reports(each, deadlines, outage, deadline))
    return min(times)


def _reports(notification: Notification, deadlines: Deadlines, outage: Outage, deadline: float) -> bool:
    truth = deadlines.truth
    if notification.at < outage.stopped or not notification.names(truth.subject):
        return False
    if notification.is_about_unseen and not truth.obstacles.blind.within(outage.stopped, outage.end):
        return False
    if max(notification.at, deadline) > outage.end:
        return True
    is_urgent_enough = notification.is_page or not truth.terms.is_page
    return truth.subject in notification.down and not notification.is_late and is_urgent_enough


def _wait_for(incident: Incident, duty: Duty, pager: Pager) -> float:
    """Return how much later an update of *incident* may report the outage. An unrelated incident allows no delay."""
    before = (each for each in incident.notifications if each.at <= duty.deadline)
    if duty.deadline > incident.closed or not any(each.is_page and each.is_shared for each in before):
        return 0.0
    deadlines = pager.deadlines[duty.subject]
    terms = deadlines.truth.terms
    latest = deadlines.of_page(duty.outage, terms.update) or math.inf
    is_named = any(duty.deadline < each.at <= latest and each.names(duty.subject) for each in incident.notifications)
    may_come = incident.closed == math.inf and deadlines.waiting.after(duty.deadline, terms.update) > pager.truth.end
    if not (is_named or may_come or deadlines.truth.joined.has(duty.deadline)):
        return 0.0
    early = terms.early_update - terms.delivery
    is_still_down = deadlines.waiting_for_page.after(duty.deadline, early) <= duty.outage.end - terms.steady
    return early if is_still_down and _gets_early_update(duty, incident) else terms.update


def _gets_early_update(duty: Duty, incident: Incident) -> bool:
    """Return whether the subject is the first to join *incident*, or fails again after an update has called it over."""
    earlier = (mention for mention in incident.mentions if mention.first.at < duty.reported_at)
    has_had_join = any(mention.first is not incident.first for mention in earlier)
    is_relapse = any(each.at <= duty.deadline and duty.subject in each.over for each in incident.notifications)
    return is_relapse or not has_had_join
