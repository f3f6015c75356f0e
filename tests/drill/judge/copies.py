"""Repeats are counted. Each mishap allows one more copy for each incident, and every other message has news."""

import math
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from tests.drill.judge.allowances import COPY_PAUSE, COPY_PAUSE_MAX, MARGIN, RECOVERY, REPEAT
from tests.drill.judge.deadlines import Deadlines
from tests.drill.judge.mentions import Incident, Mention
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pager import Pager
from tests.drill.judge.truth import Mishap
from tests.drill.judge.violations import Breach, Violation, about


class _Copy(NamedTuple):
    """A message that repeats *original*. *number* counts the consecutive copies since the last start of `serve`."""

    original: Notification
    violation: Violation
    number: int = 1


def needless_copies(pager: Pager) -> Iterator[Violation]:
    """Yield each repeat that no mishap is left to allow."""
    owners = {id(each): number for number, incident in enumerate(pager.incidents) for each in incident.notifications}
    copies = [
        copy for incident in pager.incidents for copy in (*_of_first(pager, incident), *_of_updates(pager, incident))
    ]
    mishaps = sorted(pager.truth.mishaps, key=lambda mishap: mishap.end)
    used = set[tuple[int, int]]()
    for copy in sorted(copies, key=lambda copy: copy.violation.at):
        owner = owners[id(copy.original)]
        began = pager.incidents[owner].first.at
        fitting = [(owner, number) for number, mishap in enumerate(mishaps) if _explains(pager, mishap, copy, began)]
        if unused := [each for each in fitting if each not in used]:
            used.add(unused[0])
        else:
            yield copy.violation


def _explains(pager: Pager, mishap: Mishap, copy: _Copy, incident_began: float) -> bool:
    at = copy.violation.at
    if not mishap.incident:
        return incident_began - MARGIN <= mishap.end and mishap.start <= at
    if not copy.original.at - MARGIN <= mishap.start <= at:
        return False
    pause = min(COPY_PAUSE * 2 ** max(copy.number - 3, 0), COPY_PAUSE_MAX)
    has_paused = at - mishap.start >= pause - MARGIN or bool(pager.truth.restarts.within(mishap.start, at))
    return mishap.incident == copy.original.incident and has_paused


def _of_updates(pager: Pager, incident: Incident) -> Iterator[_Copy]:
    facts = set(incident.first.facts)
    named = set(incident.first.down | incident.first.over)
    number = 0
    for last, update in pairwise(incident.notifications):
        changes = any(update is mention.first or update is mention.end for mention in incident.mentions)
        has_news = changes or update.is_end != last.is_end or not update.over <= named or not update.facts <= facts
        facts |= update.facts
        named |= update.down | update.over
        if has_news or _has_new_outage(pager, last, update) or _is_promised_repeat(pager, last, update):
            number = 0
            continue
        number = 1 if pager.truth.restarts.within(last.at, update.at) else number + 1
        what = f"{update.title!r} adds nothing to the message of {last.at:.0f} s"
        violation = Violation(breach=Breach.NO_NEWS, since=last.at, at=update.at, what=what, notification=update)
        yield _Copy(last, violation, number)


def _has_new_outage(pager: Pager, last: Notification, update: Notification) -> bool:
    """A whole outage, or an end and a relapse, can lie between two turns of a slow route."""
    slow = (each for each in pager.known(update.down | update.over) if each.truth.terms.interval)
    outages = (outage for each in slow for outage in (*each.truth.possible, *each.truth.certain))
    return any(last.at < outage.start < update.at for outage in outages)


def _is_promised_repeat(pager: Pager, last: Notification, update: Notification) -> bool:
    """A subject that is still down at the end of its silence is news again."""
    muted = (span for each in pager.known(update.down) for span in each.truth.obstacles.muted)
    was_muted = any(last.at <= end <= update.at + RECOVERY for _, end in muted)
    says_why = update.is_reminder and not last.is_reminder
    return was_muted or says_why or update.at - last.at >= REPEAT - MARGIN


def _of_first(pager: Pager, incident: Incident) -> Iterator[_Copy]:
    """Yield the first message of *incident* as a copy, if other incidents have reported all of its outages."""
    first = incident.first
    find = _reported_already if first.is_late else _still_open
    earlier = [find(pager, deadlines, first) for deadlines in pager.known(first.down)]
    known = [mention for mention in earlier if mention is not None]
    is_copy = known and (first.is_about_unseen or len(known) == len(first.down))
    if is_copy:
        mention = min(known, key=lambda mention: mention.first.at)
        what = f"the message of {mention.first.at:.0f} s has reported that outage"
        yield _Copy(mention.first, about(first, Breach.PAGED_TWICE, mention.subject, what, since=mention.first.at))


def _still_open(pager: Pager, deadlines: Deadlines, page: Notification) -> Mention | None:
    """Return the mention with which another incident has reported the present outage."""
    since = deadlines.same_outage_since(page.at)
    mentions = pager.mentions[deadlines.truth.subject]
    others = (each for each in mentions if each.first is not page and not each.first.is_late)
    return next((each for each in others if since <= each.first.at <= page.at < each.closed), None)


def _reported_already(pager: Pager, deadlines: Deadlines, report: Notification) -> Mention | None:
    """Return the last mention before a late *report*, unless an outage is left that the report can be about."""
    earlier = [each for each in pager.mentions[deadlines.truth.subject] if each.first.at < report.at]
    if not earlier:
        return None
    last = max(earlier, key=lambda mention: mention.first.at)
    if deadlines.long_outages(last.first.at, report.at, only_unseen=report.is_about_unseen):
        return None
    # A late message can have waited, and so be about the outage before the last one.
    undelivered = deadlines.truth.obstacles.undelivered
    has_waited = last.first.is_late and any(
        undelivered.within(each.start, last.first.at) for each in deadlines.truth.possible
    )
    return (
        None if has_waited and deadlines.long_outages(-math.inf, report.at, only_unseen=False) > len(earlier) else last
    )
