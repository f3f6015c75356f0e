"""Puts the messages of one receiver before the judge."""

from collections.abc import Iterator, Sequence
from enum import Enum

from tests.drill.judge.allowances import MARGIN, STEADY
from tests.drill.judge.mentions import Mention
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pages import Duty
from tests.drill.judge.promises import Judge
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import Mishap, SubjectTruth, Truth
from tests.drill.randomized.findings import Finding
from tests.drill.randomized.message_reader import read_messages
from tests.drill.randomized.message_texts import words
from tests.drill.randomized.record import Kind, Message, Record
from tests.drill.randomized.truth import GroupTruth, Sight, during

_REQUEST = 1.0
"""A kill this soon after a message may have come before its answer."""


class Fate(Enum):
    """How an outage was judged. The value is its line in the summary."""

    STRICT = "had to page within the limit"
    DELAYED = "had to page after blindness or a grace"
    EXCUSED = "ended during blindness or a grace"
    MARGIN = "within the margin"
    SHORT = "too short to page"
    CUT_OFF = "cut off by the end of the drill"


def unconfirmed(record: Record) -> Spans:
    """Return when `serve --notify` may have been killed between a message and its answer."""
    return during(record, Kind.EXPORTER_KILLED).moved(-_REQUEST, 0) if record.is_standalone else Spans()


class MessageJudging:
    """Judges the pages about the *groups* for which *receiver* is responsible, and all its updates."""

    def __init__(self, record: Record, sight: Sight, receiver: str, groups: Sequence[SubjectTruth]) -> None:
        self.receiver = receiver
        self._record = record
        notifications, unanswered = list(read_messages(record, receiver)), unconfirmed(record)
        truth = Truth(
            subjects=groups,
            end=record.seconds,
            restarts=sight.serve_restarts,
            mishaps=[Mishap(each.at, each.at, each.incident) for each in notifications if unanswered.has(each.at)],
            has_paced_updates=record.is_standalone,
        )
        self.judge = Judge(truth, notifications)
        self._messages = {(each.at, words(each.title)): each for each in record.messages if each.receiver == receiver}
        self._duties = self.judge.duties()

    @property
    def mentions(self) -> list[Mention]:
        """Each time that an incident has called a group down."""
        return [mention for incident in self.judge.incidents for mention in incident.mentions]

    def message_of(self, notification: Notification) -> Message:
        """Return the message from which *notification* was read."""
        return self._messages[notification.at, notification.title]

    def findings(self) -> Iterator[Finding]:
        """Yield the broken promises."""
        for violation in self.judge.violations():
            yield Finding.of(violation, self.receiver)

    def fates(self, truth: GroupTruth) -> Iterator[Fate]:
        """Yield the fate of each outage of a group."""
        duties = [duty for duty in self._duties if duty.subject == truth.subject]
        yield from (Fate.STRICT if self._is_strict(duty) else Fate.DELAYED for duty in duties)
        for outage in truth.possible:
            is_counted = any(duty.outage.start < outage.end and outage.start < duty.outage.end for duty in duties)
            if is_counted or not outage.down - truth.serving:
                continue
            if outage.end >= self._record.seconds:
                yield Fate.CUT_OFF
            elif self.judge.deadlines[truth.subject].may_page(outage) is None:
                yield Fate.SHORT
            else:
                is_graced = truth.most_grace(outage.stopped) > outage.stopped
                yield Fate.EXCUSED if is_graced or truth.blind & outage.down else Fate.MARGIN

    def seconds_to_page(self) -> Iterator[float]:
        """Yield the latency of each strictly judged outage that the first message of an incident has reported."""
        firsts = {incident.first.at for incident in self.judge.incidents if not incident.first.is_end}
        for duty in filter(self._is_strict, self._duties):
            seconds = duty.reported_at - duty.outage.start
            # An earlier message was about another job, or about an earlier outage.
            if duty.reported_at in firsts and seconds > STEADY - MARGIN and duty.reported_at <= duty.outage.end:
                yield seconds

    def _is_strict(self, duty: Duty) -> bool:
        waiting = self.judge.deadlines[duty.subject].waiting
        return duty.outage.start == duty.outage.stopped and not waiting.within(duty.outage.start, duty.deadline)
