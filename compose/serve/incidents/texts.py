"""Prints the news of an incident as one notification. `message.tmpl` does the same in Alertmanager."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from compose.serve.incidents.describing import Describer, lead_among
from compose.serve.incidents.incident import Incident, Member
from compose.serve.incidents.news import News
from compose.serve.incidents.notifications import Notification, NotificationState, NotifiedAlert
from compose.serve.messages.fields import DOWN_AGAIN, LATE_AND_OVER, Message, minute, name_of
from compose.serve.messages.shared import shortened
from telemetry.alerting.records import Ending
from telemetry.shared.durations import short_duration

ALERTS_MAX = 100
"""The most alerts in the JSON of one notification."""


@dataclass(frozen=True, slots=True)
class NotificationWriter:
    """Writes the notifications of one incident."""

    describer: Describer
    incident: Incident

    def notification(self, news: News, keys: tuple[str, ...], reminder: str = "") -> Notification:
        """Return the notification about *news*. *reminder* says why it is sent although nothing has changed."""
        shown = sorted(news.down or news.over, key=_order)
        lead = lead_among(shown, self.describer.present) if self.incident.shared else shown[0]
        others = [] if self.incident.shared else shown[1:]
        if news.down:
            message = self.describer.of_down(self.incident, lead, shown, is_first=news.is_first)
        else:
            message = self.describer.of_end(self.incident, lead, shown)
        if news.down or message.end is None:
            state = NotificationState.CRITICAL if news.is_page else NotificationState.WARNING
            word, headline = "", message.as_late().effect if news.is_late else message.effect
            lines = self._firing(message, others, news, reminder)
        else:
            state = NotificationState.EXPIRED if message.end.word == Ending.EXPIRED.word else NotificationState.RESOLVED
            word, headline = message.end.word, message.end.outcome
            if any(self.describer.present.is_down_again(member.record) for member in shown):
                headline = f"{DOWN_AGAIN} {headline}"
            lines = self._ended(message, message.end.detail, others)
        more = f", and {len(others)} more" if others else ""
        place = f" in {message.place}" if message.place else ""
        return Notification(
            keys=keys,
            at=self.describer.present.now,
            state=state,
            word="" if word == state.value else word,
            subject=_one_line(headline + more + place),
            lines=tuple(_one_line(line) for line in lines if line),
            link=f"{message.link}&fired={int(lead.record.opened_at)}" if message.link else "",
            is_loud=news.is_loud,
            is_outdated=news.is_late,
            alert=message.alert,
            alerts=self._alerts(news),
            cluster=self.describer.messages.cluster,
        )

    def _firing(self, lead: Message, others: Sequence[Member], news: News, reminder: str) -> Iterator[str]:
        if news.is_late and not news.down[0].record.definition.is_notice:
            yield f"This message is late. The alert ended at {minute(max(each.record.ended_at for each in news.down))}."
        yield lead.first_line
        yield lead.step
        yield f"`{lead.command}`" if lead.command else ""
        new = news.new if lead.is_of_incident and not news.is_first else ()
        lists = [
            _list("New", (name_of(each.record) for each in sorted(new, key=_order) if each.record.subject)),
            _list("Over", self._over(news)),
            _affected(lead),
            _list("Also", (name_of(each.record) for each in others)),
        ]
        yield from lists if any(lists) else [lead.evidence]
        yield from lead.other_causes
        age = short_duration(self.describer.present.now - lead.since)
        yield f"{reminder} The fault began {age} ago." if reminder else ""
        yield f"Since: {minute(lead.since)}"

    def _over(self, news: News) -> list[str]:
        """Return the names of what has ended, unless another alert of the incident still fires for it."""
        down = {name_of(member.record) for member in news.down}
        records = sorted((each.record for each in news.over if each.record.subject), key=lambda record: record.subject)
        return [self.describer.of_record(record).name_with_end for record in records if name_of(record) not in down]

    def _ended(self, lead: Message, detail: str, others: Sequence[Member]) -> Iterator[str]:
        yield detail
        yield f"It was: {lead.first_line}" if lead.cause else ""
        yield _affected(lead)
        yield _list("Also", (self.describer.of_record(each.record).name_with_end for each in others))

    def _alerts(self, news: News) -> tuple[NotifiedAlert, ...]:
        alerts = [("firing", each) for each in news.down] + [("resolved", each) for each in (*news.over, *news.dropped)]
        return tuple(self._alert(status, member) for status, member in alerts[:ALERTS_MAX])

    def _alert(self, status: str, member: Member) -> NotifiedAlert:
        record = self.incident.as_labelled(member.record)
        labels = self.describer.messages.labels(record, self.describer.instance, member.caused_by)
        return NotifiedAlert(status=status, labels=labels, cause=record.stated_cause)


def expiry_of(last: Notification, now: float) -> Notification:
    """Return the end of an incident whose members were lost with a damaged file."""
    lines = (Ending.EXPIRED.explanation,)
    return replace(last, at=now, state=NotificationState.EXPIRED, lines=lines, is_loud=False, alerts=())


def as_late(written: Notification) -> Notification:
    """Return a stored message about an incident that has ended. It wakes nobody."""
    if not written.state.is_firing:
        return written
    lines = (f"This message is late. It was written at {minute(written.at)}, and the alert has ended.", *written.lines)
    return replace(written, subject=f"{LATE_AND_OVER} {written.subject}", lines=lines, is_loud=False, is_outdated=True)


def _order(member: Member) -> tuple[bool, tuple[str, ...]]:
    """An end without a recovery comes first, so that the title does not hide it."""
    return member.record.ending in {None, Ending.RECOVERED}, member.record.subject


def _list(label: str, names: Iterable[str]) -> str:
    distinct = list(dict.fromkeys(names))
    return f"{label}: {', '.join(shortened(distinct))}" if distinct else ""


def _affected(message: Message) -> str:
    return f"Affected: {', '.join(message.affected)}" if message.affected else ""


def _one_line(text: str) -> str:
    """A name must not add a line, or change the direction of the text."""
    return "".join(letter if letter.isprintable() else " " for letter in text).strip()
