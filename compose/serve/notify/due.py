"""What one service must get about one incident: news, a reminder, or a copy of a message that may not have arrived."""

import dataclasses
import hashlib
from dataclasses import dataclass

from alert_rules.choices.settings import Times
from compose.serve.incidents import news
from compose.serve.incidents.incident import Incident, MemberId, Told, Unconfirmed, member_id
from compose.serve.incidents.news import News
from compose.serve.incidents.table import KEY_PREFIX
from compose.serve.notify import pacing, reminders
from compose.serve.notify.audience import ServiceAudience
from compose.serve.notify.reminders import Reminder
from telemetry.alerting.records import AlertRecord, Ending
from telemetry.watching.present import Present


@dataclass(frozen=True, slots=True)
class DueMessage:
    """A message that is due. A copy waits for the pause after the last attempt."""

    news: News
    reminder: Reminder | None = None
    is_copy: bool = False

    @property
    def is_only_for_programs(self) -> bool:
        """Whether it only ends warnings about stray failures, or about jobs and clients that are gone. That is no news to a person."""
        return not self.news.down and all(not each.is_page and _ends_quietly(each.record) for each in self.news.over)


def _ends_quietly(record: AlertRecord) -> bool:
    if record.evidence.is_stray or record.definition.is_notice or record.definition.is_monthly:
        return True
    if record.has_newcomer and record.ending is Ending.REPLACED:
        return True  # Its warning has named the new client.
    is_outage = record.evidence.usual_share is not None
    is_collected = record.ending is Ending.EXPIRED and record.is_of_one_off_job and not is_outage
    return bool(record.job) and (record.ending in {Ending.STOPPED, Ending.PURGED} or is_collected)


@dataclass(frozen=True, slots=True, kw_only=True)
class Deciding:
    """One step. Nothing repeats while `serve` *is_starting*, because an outage may have ended while it was stopped."""

    audience: ServiceAudience
    present: Present
    times: Times
    is_starting: bool

    def due(self, incident: Incident, told: Told, *, is_pager: bool) -> DueMessage | None:
        """Return the message that is due, if any."""
        found = pacing.next_message(incident, told, self.audience, self.present)
        reminder = None
        if (found is None or not found.is_loud) and told.unconfirmed is None:
            reminder = self._reminder(incident, told, is_pager=is_pager)
        is_copy = found is None and reminder is None
        if is_copy and self._waits_to_see(incident, told):
            return None
        if found is None and (reminder or told.unconfirmed):
            found = pacing.present_message(incident, told, self.audience, self.present) if told.down else News()
        if found is None:
            return None
        if reminder and found.is_page:
            found = dataclasses.replace(found, is_loud=True)
        found = self._with_unconfirmed(incident, found, told)
        if told.unconfirmed:
            reminder = Reminder.__members__.get(told.unconfirmed.reminder) if is_copy else None
        return DueMessage(found, reminder if found.down else None, is_copy) if found.down or found.over else None

    def _reminder(self, incident: Incident, told: Told, *, is_pager: bool) -> Reminder | None:
        audible = [each for each in news.members_of(incident, told.down) if each.is_open and not each.is_muted]
        if not audible or told.is_late:
            return None
        urgent = reminders.urgent_reminder(incident, told, audible, self.present)
        if urgent or self.is_starting:
            return urgent
        return reminders.repeat(incident, told, audible, self.present, self.times, is_pager=is_pager)

    def _waits_to_see(self, incident: Incident, told: Told) -> bool:
        """A quiet copy would lose its news, because it can call no unseen job over. It must not hold back a repeat."""
        earlier = told.unconfirmed
        if earlier is None or earlier.is_loud or abs(self.present.now - told.sent_at) >= reminders.PAGE_GAPS[0]:
            return False
        return any(self.present.is_unseen(member.record) for member in news.members_of(incident, earlier.over))

    def _with_unconfirmed(self, incident: Incident, found: News, told: Told) -> News:
        """Add what the messages had that may not have arrived, as far as it is still true."""
        called_over = [each for each in news.members_of(incident, _unconfirmed_over(told)) if each.has_left]
        over = [each for each in called_over if news.is_good(incident, each, self.present)]
        if (over or found.over) and not found.down:
            # The end closes the incident for these too, so its title must say that they are failing again.
            over += [each for each in called_over if each not in over and self.present.is_down_again(each.record)]
        was_loud = told.unconfirmed is not None and told.unconfirmed.is_loud
        return dataclasses.replace(
            found, over=[*found.over, *over], is_loud=found.is_loud or (was_loud and found.is_page)
        )


def _unconfirmed_over(told: Told) -> tuple[MemberId, ...]:
    return (*told.owed_over, *(told.unconfirmed.over if told.unconfirmed else ()))


def keys_of(incident: Incident, told: Told, due: DueMessage) -> tuple[str, ...]:
    """A warning that becomes a page gets a second key, because a pager stays silent about a known incident."""
    keys = told.keys or (incident.key,)
    if due.news.is_first or told.is_page or not due.news.is_page:
        return keys
    return *keys, KEY_PREFIX + hashlib.sha256(keys[-1].encode()).hexdigest()[:24]


def note_sent(incident: Incident, told: Told, due: DueMessage, now: float, *, is_confirmed: bool) -> None:
    """Store that the service has, or may have, got the message."""
    sent = due.news
    told.keys = keys_of(incident, told, due)
    if told.unconfirmed and told.changed_at == told.first_at and sent.new:
        told.first_at = now  # The person may get this message first. It must not use up the early update.
    pacing.note(incident, told, sent, now)
    earlier = told.unconfirmed
    owed = _unconfirmed_over(told)
    called_over = dict.fromkeys(member_id(member.record) for member in sent.over)
    told.unconfirmed, told.owed_over = None, ()
    if is_confirmed:
        told.owed_over = tuple(name for name in owed if name in told.over and name not in called_over)
    else:
        copies = earlier.copies + 1 if earlier and due.is_copy else 1
        over = tuple(dict.fromkeys((*owed, *called_over)))
        reminder = due.reminder.name if due.reminder else ""
        told.unconfirmed = Unconfirmed(copies=copies, is_loud=sent.is_loud, over=over, reminder=reminder)
    told.sent_at = now
    if sent.is_loud or not sent.is_page:
        told.reminded_at = now
        told.is_doubted = False
        if not due.is_copy:
            told.repeats = told.repeats + 1 if due.reminder in {Reminder.NOT_ACKNOWLEDGED, Reminder.STILL_OPEN} else 0
    if due.reminder is Reminder.MAY_BE_NEW and not due.is_copy:
        incident.acknowledgement = None
    for member in sent.down:
        reminders.note_run(told, member.record.evidence)
