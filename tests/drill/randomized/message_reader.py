"""Reads the messages of one receiver, and finds out which of them are updates of each other."""

import re
from collections.abc import Iterator

from tests.drill.judge import reading
from tests.drill.judge.notifications import Notification
from tests.drill.randomized import label_reader
from tests.drill.randomized.message_texts import incident_of, is_end, linked_incident, serves_alert, words
from tests.drill.randomized.record import Message, Record

_SUBJECT = re.compile(r"[?&](?:namespace|exported_job|instance)=[^&|\s]*")
_INCIDENT_LINK = re.compile(r"/incident\?[^|\s]*")
_FIRED = re.compile(r"[?&]fired=(\d+)")


def read_messages(record: Record, receiver: str) -> Iterator[Notification]:
    """Yield what each message to *receiver* claims, oldest first."""
    threads = _Threads()
    jobs = [job.key for job in record.jobs]
    for message in sorted(record.messages, key=lambda message: message.at):
        if message.receiver != receiver:
            continue
        if serves_alert(message):
            shared = incident_of(message)
            incident = shared or threads.incident_of(message)
            title, text = words(message.title), words(message.text)
            yield reading.read(message.at, incident, title, text, jobs, is_shared=bool(shared))
        else:
            yield label_reader.read(message)


class _Threads:
    """Groups the messages about one alert and subject. Their link says when the alert fired."""

    def __init__(self) -> None:
        self._by_firing: dict[str, str] = {}
        self._latest: dict[str, str] = {}

    def incident_of(self, message: Message) -> str:
        """Return the incident of *message*. An update can link to another alert than the first message did."""
        link = "".join(_INCIDENT_LINK.findall(message.text)[:1])
        subject = " ".join([serves_alert(message), *_SUBJECT.findall(link), linked_incident(message)])
        firing = " ".join([subject, *_FIRED.findall(link)])
        if firing not in self._by_firing:
            is_update = is_end(message) or bool(reading.lists_of(words(message.text)))
            self._by_firing[firing] = self._latest.get(subject, firing) if is_update else firing
            self._latest[subject] = self._by_firing[firing]
        return self._by_firing[firing]
