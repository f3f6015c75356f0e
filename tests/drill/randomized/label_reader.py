"""Reads the label layout, which Alertmanager builds for the alerts of Prometheus. None of them calls a job down."""

import re

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import Subject
from tests.drill.randomized.message_texts import words
from tests.drill.randomized.record import Message

_TITLE = re.compile(r"\w+: (?:(?!Nomad).* \((?=Nomad\w+ in ))?(\w+)")
"""An alert about servers has its name in brackets, after its own title."""
_ADVICE = re.compile(r"\W*What to do")
_ENDS = ("RESOLVED", "ENDED")


def alert_in_title(message: Message) -> str:
    """Return the alert that the title names."""
    found = _TITLE.match(message.title)
    return found[1] if found else ""


def read(message: Message) -> Notification:
    """Return what *message* claims."""
    lines = [line for line in words(message.text).splitlines() if not _ADVICE.match(line)]
    alert = alert_in_title(message)
    return Notification(
        at=message.at,
        incident=alert,
        title=words(message.title),
        facts=frozenset([message.title, *lines]),
        others=frozenset([Subject(alert)]),
        is_page=message.title.startswith("CRITICAL"),
        is_end=message.title.startswith(_ENDS),
    )
