"""Checks the four promises to a person, without knowing how they are kept.

1. An outage that must page does so in time, unless a person's silence covers exactly that outage.
   If Outrider could not see it, and task events show it, it is reported once afterwards.
2. What a message calls down was down when it was sent. What it calls over was working, or was stopped on purpose.
3. Every subject that a message named as down gets an end.
4. Normal work pages nobody, and an update has news.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from tests.drill.judge import news
from tests.drill.judge.allowances import MARGIN
from tests.drill.judge.deadlines import Deadlines
from tests.drill.judge.mentions import Incident, Mention, incidents_of
from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Outage, Subject, Truth
from tests.drill.judge.violations import Breach, Violation


class Duty(NamedTuple):
    """An outage that had to be reported by *deadline*. *reported_at* is before its start if a page was still open."""

    subject: Subject
    outage: Outage
    deadline: float
    reported_at: float


class Judge:
    """Judges the *notifications* of one receiver."""

    def __init__(self, truth: Truth, notifications: Iterable[Notification]) -> None:
        self._truth = truth
        self.deadlines = {each.subject: Deadlines(each, truth.restarts) for each in truth.subjects}
        self._groups = defaultdict[Subject, list[Subject]](list)
        for subject in self.deadlines:
            self._groups[subject._replace(group="")].append(subject)
        self.incidents = incidents_of(notifications, self._groups_of)
        self._mentions = defaultdict[Subject, list[Mention]](list)
        for incident in self.incidents:
            for mention in incident.mentions:
                self._mentions[mention.subject].append(mention)

    def violations(self) -> list[Violation]:
        """Return the broken promises, oldest first."""
        found = [violation for duty in self.duties() for violation in self._missed(duty)]
        for incident in self.incidents:
            found += self._false_claims(incident)
            found += self._without_end(incident)
            found += self._second_page(incident)
            found += self._needless_report(incident)
            found += news.updates_without_news(incident, self._truth)
        return sorted(found, key=lambda violation: violation.at)

    def duties(self) -> Iterator[Duty]:
        """Yield each outage whose deadline has passed."""
        for subject, deadlines in self.deadlines.items():
            for outage in deadlines.truth.certain:
                deadline = deadlines.of_page(outage)
                if deadline is not None and deadline <= self._truth.end:
                    yield Duty(subject, outage, deadline, self._reported_at(subject, outage, deadline))

    def _groups_of(self, subject: Subject, at: float) -> Sequence[Subject]:
        groups = [] if subject.group else self._groups.get(subject, [])
        paging = [group for group in groups if self.deadlines[group].pageable.has(at)]
        failing = [group for group in groups if self.deadlines[group].callable_down.has(at)]
        likely = paging or failing
        certain = [group for group in likely if self.deadlines[group].certainly_down.has(at)]
        recent = sorted(groups, key=lambda group: -self.deadlines[group].callable_down.within(-math.inf, at).end)
        return certain or likely or recent[:1] or [subject]

    # Promise 1.

    def _reported_at(self, subject: Subject, outage: Outage, deadline: float) -> float:
        """An earlier page counts if it is still open, and its end was not overdue when the outage began."""
        times = [math.inf]
        for mention in self._mentions[subject]:
            last = next((each for each in reversed(mention.notifications) if each.at < outage.stopped), None)
            if last is None or last.is_late or mention.closed < min(deadline, outage.end):
                continue
            if self.deadlines[subject].of_end(last.at, self._update(mention)) >= outage.start:
                times.append(mention.first.at)
        is_over = deadline > outage.end
        was_unseen = bool(self.deadlines[subject].truth.obstacles.blind.within(outage.stopped, outage.end))
        for incident in self.incidents:
            for each in incident.notifications:
                is_about_it = each.at > outage.end or is_over or (subject in each.down and not each.is_late)
                is_about_it &= was_unseen or not each.is_about_unseen
                if each.at >= outage.stopped and each.names(subject) and is_about_it:
                    times.append(each.at)
        return min(times)

    def _missed(self, duty: Duty) -> Iterator[Violation]:
        deadline = max([duty.deadline, *(self._update_deadline(duty, incident) for incident in self.incidents)])
        if duty.reported_at > deadline and deadline <= self._truth.end:
            came = f"it came at {duty.reported_at:.0f} s" if duty.reported_at < math.inf else "none came"
            what = f"down from {duty.outage.start:.0f} s; a message was due by {deadline:.0f} s, and {came}"
            yield Violation(
                breach=Breach.MISSED, since=duty.outage.stopped, at=deadline, what=what, subject=duty.subject
            )

    def _update_deadline(self, duty: Duty, incident: Incident) -> float:
        """Return until when an update may report the outage, if *incident* has paged in time and may be the outage's."""
        before = [each for each in incident.notifications if each.at <= duty.deadline]
        is_open = incident.closed >= duty.deadline and any(each.is_page and each.is_shared for each in before)
        deadlines = self.deadlines[duty.subject]
        terms = deadlines.truth.terms
        stopped = deadlines.waiting | deadlines.truth.obstacles.silenced
        latest = stopped.after(duty.deadline, terms.update)
        obstacles = deadlines.truth.obstacles
        if not is_open:
            return duty.deadline
        if (obstacles.dropping | obstacles.silenced).within(duty.deadline, latest):
            return math.inf if duty.outage.end < latest else latest
        early = stopped.after(duty.deadline, terms.early_update - terms.delivery)
        is_early = _gets_early_update(duty, incident) and early <= duty.outage.end - terms.steady
        # Limit 1: a failing receiver of Alertmanager may have merged the early update into the first message.
        is_early &= not obstacles.held.within(incident.first.at - terms.delivery, incident.first.at)
        due = early if is_early else latest
        # An update in time is enough, so another message just before it does no harm.
        naming = (each.at for each in incident.notifications if each.names(duty.subject))
        is_named = any(duty.reported_at <= at <= max(due, duty.reported_at) for at in naming)
        may_come = latest > self._truth.end and incident.closed == math.inf
        return due if is_named or may_come else duty.deadline

    # Promises 2 and 4.

    def _false_claims(self, incident: Incident) -> Iterator[Violation]:
        page = next((each for each in incident.notifications if each.is_page), None)
        wrong = set[Subject]()
        is_about_subjects = page is not None and page.down and not page.has_other_reason
        if page is not None and is_about_subjects and not any(self._may_page(subject, page) for subject in page.down):
            wrong |= page.down
            yield _about(page, Breach.FALSE_PAGE, min(page.down), "no outage justifies it")
        for notification in incident.notifications:
            for subject in sorted(notification.down - wrong):
                if not notification.is_late and not self._may_be_down(subject, notification, incident):
                    wrong.add(subject)
                    yield _about(notification, Breach.FALSE_DOWN, subject, "it was working")
            yield from self._false_ends(incident, notification)

    def _may_page(self, subject: Subject, page: Notification) -> bool:
        if subject not in self.deadlines:
            return False
        pageable = self.deadlines[subject].pageable
        return bool(pageable.within(-math.inf, page.at)) if page.is_late else pageable.has(page.at)

    def _may_be_down(self, subject: Subject, notification: Notification, incident: Incident) -> bool:
        if subject not in self.deadlines:
            return False
        is_news = any(each.subject == subject and each.first is notification for each in incident.mentions)
        deadlines = self.deadlines[subject]
        return (deadlines.callable_down if is_news else deadlines.unsteady).has(notification.at)

    def _false_ends(self, incident: Incident, notification: Notification) -> Iterator[Violation]:
        if notification.is_end and (notification.is_late or notification.at > incident.closed):
            return
        claimed = notification.down if notification.is_late else notification.over
        named_at = dict.fromkeys(claimed, -math.inf)
        ended = (each for each in incident.mentions if each.end is notification and each.subject in self.deadlines)
        for mention in ended:
            # Limit 8: Alertmanager leaves a silenced alert out, so the end of the others does not speak for it.
            if mention.subject in claimed or not self._may_lose_end(mention, notification.at):
                named_at[mention.subject] = mention.last.at
        for subject in sorted(named_at.keys() & self.deadlines.keys()):
            deadlines = self.deadlines[subject]
            outage = deadlines.outage_that_goes_on(named_at[subject], notification.at)
            was_stopped = deadlines.truth.released.within(incident.first.at, notification.at)
            if outage is None or was_stopped:
                continue
            # An end may leave out a relapse that has its own open page.
            is_relapse = subject not in claimed and outage.stopped > named_at[subject]
            if is_relapse and self._has_other_page(subject, outage.stopped, incident, notification.at):
                continue
            # Limit 7: so may the end of a second page about one outage, while the first is open.
            is_copy = subject not in claimed and self._truth.repeating.has(incident.first.at)
            if not (is_copy and self._has_other_page(subject, -math.inf, incident, notification.at)):
                what = f"it has been down from {outage.stopped:.0f} s"
                yield _about(notification, Breach.FALSE_OVER, subject, what, since=outage.stopped)

    def _has_other_page(self, subject: Subject, since: float, incident: Incident, at: float) -> bool:
        others = (each for each in self._mentions[subject] if all(each is not own for own in incident.mentions))
        return any(since <= each.first.at <= at < each.closed and not each.first.is_late for each in others)

    def _second_page(self, incident: Incident) -> Iterator[Violation]:
        page = incident.first
        earlier = [self._open_page(subject, page) for subject in sorted(page.down)]
        known = [mention for mention in earlier if mention is not None]
        if page.is_late or not known or len(known) < len(earlier):
            return
        since = min(mention.first.at for mention in known)
        if not self._truth.repeating.within(since - MARGIN, page.at):
            what = f"the message of {since:.0f} s has reported that outage"
            yield _about(page, Breach.PAGED_TWICE, known[0].subject, what, since=since)

    def _needless_report(self, incident: Incident) -> Iterator[Violation]:
        report = incident.first
        for subject in sorted(report.down & self.deadlines.keys()) if report.is_about_unseen else ():
            earlier = [each.first for each in self._mentions[subject] if each.first.at < report.at]
            told_at = max((each.at for each in earlier), default=-math.inf)
            if self._truth.repeating & self.deadlines[subject].pageable.within(-math.inf, report.at):
                continue  # Limit 12: the sender has forgotten that it has seen this outage.
            may_repeat = bool(self._truth.repeating.within(told_at - MARGIN, report.at))
            if [each.at for each in earlier if each.is_late] == [told_at]:
                may_repeat |= self.deadlines[subject].may_have_waited_for_another(told_at)
            if not self.deadlines[subject].may_report_unseen(-math.inf, report.at):
                yield _about(report, Breach.FALSE_DOWN, subject, "it has had no long outage that was not seen")
            elif not may_repeat and not self.deadlines[subject].may_report_unseen(told_at, report.at):
                what = f"the message of {told_at:.0f} s has reported that outage"
                yield _about(report, Breach.PAGED_TWICE, subject, what, since=told_at)

    def _open_page(self, subject: Subject, page: Notification) -> Mention | None:
        """Return the mention with which another incident has reported the present outage of *subject*."""
        if subject not in self.deadlines:
            return None
        deadlines = self.deadlines[subject]
        since = deadlines.same_outage_since(page.at)
        others = (each for each in self._mentions[subject] if each.first is not page and not each.first.is_late)
        return next((each for each in others if since <= each.first.at <= page.at < each.closed), None)

    # Promise 3.

    def _without_end(self, incident: Incident) -> Iterator[Violation]:
        mentions = [mention for mention in incident.mentions if mention.subject in self.deadlines]
        ends = [self.deadlines[mention.subject].of_end(mention.last.at) for mention in mentions]
        has_others = any(notification.others for notification in incident.notifications)
        joined = (
            self.deadlines[subject].of_end(notification.at - self.deadlines[subject].truth.terms.steady)
            for notification in incident.notifications
            for subject in (notification.over & self.deadlines.keys()) - {each.subject for each in mentions}
        )
        all_over = math.inf if has_others else self._without_relapse(mentions, max([*ends, *joined], default=math.inf))
        for mention in mentions:
            deadline = min(self.deadlines[mention.subject].of_end(mention.last.at, self._update(mention)), all_over)
            if deadline < min(mention.closed, self._truth.end) and not self._may_lose_end(mention, deadline):
                came = f"it came at {mention.closed:.0f} s" if mention.end else "none came"
                yield Violation(
                    breach=Breach.NO_END,
                    since=mention.first.at,
                    at=deadline,
                    what=f"the end of {mention.last.title!r} was due, and {came}",
                    subject=mention.subject,
                    notification=mention.last,
                )

    def _without_relapse(self, mentions: Sequence[Mention], all_over: float) -> float:
        """Postpone *all_over* while a subject is down again that the paced updates have not yet called over."""
        while True:
            relapses = (
                self.deadlines[each.subject].of_relapse(all_over) for each in mentions if each.closed > all_over
            )
            later = max(relapses, default=all_over)
            if later <= all_over:
                return all_over
            all_over = later

    def _update(self, mention: Mention) -> float:
        return self.deadlines[mention.subject].truth.terms.update if mention.first.is_shared else 0.0

    def _may_lose_end(self, mention: Mention, until: float) -> bool:
        return bool(self.deadlines[mention.subject].truth.obstacles.losing_ends.within(mention.last.at, until))


def _gets_early_update(duty: Duty, incident: Incident) -> bool:
    """Return whether the subject is the first to join *incident*, or fails again after an update has called it over."""
    earlier = (mention for mention in incident.mentions if mention.first.at < duty.reported_at)
    has_had_join = any(mention.first is not incident.first for mention in earlier)
    is_relapse = any(each.at <= duty.deadline and duty.subject in each.over for each in incident.notifications)
    return is_relapse or not has_had_join


def _about(
    notification: Notification, breach: Breach, subject: Subject, what: str, since: float | None = None
) -> Violation:
    return Violation(
        breach=breach,
        since=notification.at if since is None else since,
        at=notification.at,
        what=f"{notification.title!r} came, but {what}",
        subject=subject,
        notification=notification,
    )
