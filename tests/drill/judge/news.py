"""Finds the updates that tell a person nothing new."""

from collections.abc import Iterator
from itertools import pairwise

from tests.drill.judge.allowances import COPY_PAUSE, COPY_PAUSE_MAX, MARGIN, REPEAT
from tests.drill.judge.mentions import Incident
from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject, Truth
from tests.drill.judge.violations import Breach, Violation


def updates_without_news(incident: Incident, truth: Truth) -> Iterator[Violation]:
    """Yield each message of *incident* that has no news, and is no promised repeat."""
    facts = set(incident.first.facts)
    named = set(incident.first.down | incident.first.over)
    doubted = set[Subject]()
    copies = 0
    for last, update in pairwise(incident.notifications):
        changes = any(update is mention.first or update is mention.end for mention in incident.mentions)
        has_news = changes or update.is_end != last.is_end or not update.over <= named or not update.facts <= facts
        may_be_news = bool(update.over & doubted)
        doubted -= update.over
        if truth.doubted.has(update.at):
            doubted |= update.over
        facts |= update.facts
        named |= update.down | update.over
        is_copy = not has_news and not truth.restarts.within(last.at, update.at)
        copies = copies + 1 if is_copy else 0
        if not (has_news or may_be_news) and not _may_repeat(last, update, truth, copies):
            what = f"{update.title!r} adds nothing to the message of {last.at:.0f} s"
            yield Violation(breach=Breach.NO_NEWS, since=last.at, at=update.at, what=what, notification=update)


def _may_repeat(last: Notification, update: Notification, truth: Truth, copies: int) -> bool:
    if truth.repeating.within(last.at - MARGIN, update.at):
        return True
    if truth.unconfirmed.has(last.at):
        pause = min(COPY_PAUSE * 2 ** max(copies - 3, 0), COPY_PAUSE_MAX)
        is_copy = update.at - last.at >= pause - MARGIN or bool(truth.restarts.within(last.at, update.at))
        return is_copy or update.is_reminder != last.is_reminder
    # The end of a silence is news. Alertmanager also sends it if the silence only matched the alert.
    obstacles = (each.obstacles for each in truth.subjects if each.subject in update.down)
    silenced = (each.silenced | each.losing_ends for each in obstacles)
    was_silenced = any(spans.within(last.at, update.at) for spans in silenced)
    return update.is_reminder or was_silenced or update.at - last.at >= REPEAT - MARGIN
