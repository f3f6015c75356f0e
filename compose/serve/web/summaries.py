"""Sums up an incident for a web page, with the code that writes its messages. It checks no rights."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from compose.serve.evidence.recorded import RecordedIncident
from compose.serve.evidence.tallies import RecordId, record_id
from compose.serve.incidents.describing import Describer
from compose.serve.messages.fields import Message, headline, job_name, name_of
from compose.serve.messages.shared import Mentioned, SharedWriter, lead_of, listed
from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.causes import counted
from telemetry.alerting.health import BAD
from telemetry.alerting.records import AlertRecord, RecordKey, SharedIncident

_PRESENT = re.compile(r" (is|are) (?=down\b|unreachable\b)|(?<= that )needs?(?= it\b)")
_PAST = {" is ": " was ", " are ": " were ", "need": "needed", "needs": "needed"}


class Summary(NamedTuple):
    """What is down now in an open incident, or what happened in an ended one."""

    records: Sequence[AlertRecord]
    """The records that *message* is about."""
    lead: AlertRecord
    """The record whose cause comes first. While the incident is open, it has its present cause."""
    message: Message


@dataclass(frozen=True, slots=True, kw_only=True)
class SummaryWriter:
    """Build one for each request."""

    describer: Describer
    is_page: Callable[[AlertRecord], bool]
    works_again: Callable[[Sequence[AlertRecord]], bool]
    _restated: dict[RecordKey, AlertRecord] = field(default_factory=dict)
    _summaries: dict[tuple[RecordId, ...], Summary] = field(default_factory=dict)

    def of(self, incident: RecordedIncident) -> Summary:
        """Return the summary of the records in *incident*. It is written once, for the title, the link and the text."""
        key = tuple(map(record_id, incident.records))
        if key not in self._summaries:
            self._summaries[key] = self._of_ended(incident) if incident.ended_at else self._of_open(incident)
        return self._summaries[key]

    def restated(self, record: AlertRecord) -> AlertRecord:
        """Return an open *record* with its present cause.

        That is read once, so that a page shows the cause for which it has checked the visitor's rights.
        """
        if record.ended_at:
            return record
        if record.key not in self._restated:
            self._restated[record.key] = self.describer.restated(record)
        return self._restated[record.key]

    def _of_open(self, incident: RecordedIncident) -> Summary:
        open_records = [record for record in incident.records if not record.ended_at]
        down = [record for record in open_records if not self.works_again([record])]
        records = down or open_records
        health = self.describer.present.health
        chosen = lead_of(Mentioned(record, self.is_page(record), health(record) is BAD) for record in records)
        lead = self.restated(chosen.record)
        message = self._message(incident, lead, records)
        return Summary(records, lead, message if down else replace(message, effect=steadying_title(records)))

    def _of_ended(self, incident: RecordedIncident) -> Summary:
        lead = lead_of(Mentioned(record, self.is_page(record)) for record in incident.records).record
        message = self._message(incident, lead, incident.records)
        effect = self._ended_title(incident, lead, message)
        return Summary(incident.records, incident.main, replace(message, effect=effect))

    def _ended_title(self, incident: RecordedIncident, lead: AlertRecord, message: Message) -> str:
        """Return a title that cannot be taken for the present."""
        past = in_the_past(message.effect)
        if past != message.effect or lead.definition.is_notice:
            return past
        shared = incident.first.shared_incident
        end = self._writer(shared).end(lead, incident.records).end if shared else message.end
        return end.outcome if end and end.is_recovery else f"Ended: {message.effect}"

    def _message(self, incident: RecordedIncident, lead: AlertRecord, records: Sequence[AlertRecord]) -> Message:
        shared = incident.first.shared_incident
        if shared is None:
            return self._message_of(lead)
        return self._writer(shared).about(lead, records)

    def _writer(self, shared: SharedIncident) -> SharedWriter:
        return SharedWriter(shared=shared, message_of=self._message_of, restated=self.restated)

    def _message_of(self, record: AlertRecord) -> Message:
        return self.describer.messages.message(record, self.describer.place, self.describer.instance)


def in_the_past(title: str) -> str:
    """Return "db was down" for "db is down". A title about another fault stays as it is."""
    return _PRESENT.sub(lambda verb: _PAST[verb[0]], title)


def steadying_title(records: Sequence[AlertRecord]) -> str:
    """Return the heading for *records* whose jobs work, and which are open only because they have been flapping."""
    jobs = {record.job for record in records}
    if len(jobs) == 1:
        return f"{name_of(records[0])} works again (flapping)"
    return f"{counted(len(jobs), 'job')} work again (flapping)"


def recovering_title(records: Sequence[AlertRecord]) -> str:
    """Return the heading for pages whose jobs serve again, but too briefly for their end."""
    jobs = sorted({job_name(record.job) for record in records})
    return f"{listed(jobs)} {'is' if len(jobs) == 1 else 'are'} recovering"


def partial_title(records: Sequence[AlertRecord]) -> str:
    """Return the title for the *records* of a shared incident that a visitor may see. It names no cause."""
    lead = min(records, key=lambda record: (record.definition is not JOB_DOWN, not record.job))
    alike = (record for record in records if record.alert == lead.alert)
    names = sorted({job_name(record.job) if record.job else name_of(record) for record in alike})
    effect = headline(lead.definition.titles.effect, lead, listed(names), is_plural=len(names) > 1)
    return f"{effect}, in a larger incident"
