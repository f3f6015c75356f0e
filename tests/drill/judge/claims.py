"""A page rings and is justified. What a message calls down, gives as the cause, or calls over is true."""

import math
from collections.abc import Iterator

from tests.drill.judge.deadlines import Deadlines
from tests.drill.judge.mentions import Incident, Mention
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pager import Pager
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import Outage, Subject
from tests.drill.judge.violations import Breach, Violation, about


def false_claims(pager: Pager, incident: Incident) -> Iterator[Violation]:
    """Yield what is wrong with the messages of *incident*. A subject that is falsely called down counts once."""
    wrong = set[Subject]()
    page = next((each for each in incident.notifications if each.is_page), None)
    if page is not None and page.is_silent and not page.is_late:
        yield about(page, Breach.SILENT_PAGE, min(page.down, default=None), "it did not ring")
    if page is not None and _is_unjustified(pager, page):
        wrong |= page.down
        yield about(page, Breach.FALSE_PAGE, min(page.down), "no outage justifies it")
    blamed = set[Subject]()
    for notification in incident.notifications:
        if notification.is_about_unseen:
            yield from _false_reports(pager, notification)
        if not notification.is_late:
            for subject in sorted(notification.down - wrong):
                if not _may_be_down(pager, subject, notification, incident):
                    wrong.add(subject)
                    yield about(notification, Breach.FALSE_DOWN, subject, "it was working")
            for cause in pager.known(notification.causes - blamed):
                if not _was_true(cause.unsteady, notification, incident):
                    blamed.add(cause.truth.subject)
                    yield about(notification, Breach.FALSE_CAUSE, cause.truth.subject, "that cause was working")
        if notification.at <= incident.closed:
            yield from _false_ends(pager, incident, notification)


def _is_unjustified(pager: Pager, page: Notification) -> bool:
    if not page.down or page.has_other_reason:
        return False
    pageable = (each.pageable for each in pager.known(page.down))
    return not any(spans.within(-math.inf, page.at) if page.is_late else spans.has(page.at) for spans in pageable)


def _false_reports(pager: Pager, report: Notification) -> Iterator[Violation]:
    for deadlines in pager.known(report.down):
        if not deadlines.long_outages(-math.inf, report.at, only_unseen=True):
            yield about(
                report, Breach.FALSE_DOWN, deadlines.truth.subject, "it has had no long outage that was not seen"
            )


def _may_be_down(pager: Pager, subject: Subject, notification: Notification, incident: Incident) -> bool:
    if subject not in pager.deadlines:
        return False
    is_news = any(each.subject == subject and each.first is notification for each in incident.mentions)
    deadlines = pager.deadlines[subject]
    return _was_true(deadlines.callable_down if is_news else deadlines.unsteady, notification, incident)


def _was_true(spans: Spans, notification: Notification, incident: Incident) -> bool:
    """A first message must be true when it arrives, and an update when it was written."""
    if spans.has(notification.at):
        return True
    return notification is not incident.first and bool(spans.within(notification.written_at, notification.at))


def _false_ends(pager: Pager, incident: Incident, notification: Notification) -> Iterator[Violation]:
    claimed = notification.called_over
    closed = {mention.subject: mention for mention in incident.mentions if mention.end is notification}
    for deadlines in pager.known(claimed | closed.keys()):
        truth = deadlines.truth
        mention = closed.get(truth.subject)
        outage = _reported_outage(deadlines, mention, notification) or _relapse(
            pager, deadlines, incident, notification
        )
        named_at = (mention.last if mention else incident.first).written_at - truth.terms.delivery
        if outage is None or truth.released.within(named_at, notification.at):
            continue
        # Alertmanager leaves a silenced alert out, so the end of the others does not speak for it.
        is_silenced = truth.obstacles.silenced.within(notification.at - truth.terms.delivery, notification.at)
        if truth.subject in claimed or not is_silenced:
            what = f"it has been down from {outage.stopped:.0f} s"
            yield about(notification, Breach.FALSE_OVER, truth.subject, what, since=outage.stopped)


def _reported_outage(deadlines: Deadlines, mention: Mention | None, end: Notification) -> Outage | None:
    """Return the outage of *mention* if it goes on. No wording of *end* excuses that, because the pager reads none."""
    if mention is None or mention.last.is_late:
        return None
    return deadlines.outage_that_goes_on(mention.last.at, end.at)


def _relapse(pager: Pager, deadlines: Deadlines, incident: Incident, end: Notification) -> Outage | None:
    """Return a later outage that *end* hides. It may say that it is outdated, or leave the outage to another page."""
    subject = deadlines.truth.subject
    outage = deadlines.known_outage(end.written_at, end.at)
    if outage is None or (end.is_late and end.at >= outage.down.end):
        return None
    if subject in end.called_over:
        return outage
    others = (each for each in pager.mentions[subject] if all(each is not own for own in incident.mentions))
    has_own_page = any(
        outage.stopped <= each.first.at <= end.at < each.closed and not each.first.is_late for each in others
    )
    return None if end.is_late or has_own_page else outage
