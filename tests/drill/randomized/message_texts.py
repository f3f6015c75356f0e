"""Finds names and links in a message of Slack or ntfy.

`serve` writes its own layout. Alertmanager builds the label layout for the alerts of Prometheus.
"""

import html
import re
from urllib.parse import unquote

from tests.drill.judge.reading import alert_of, job_pattern, lists_of
from tests.drill.randomized.record import OPERATORS, Message

_LINK = re.compile(r"<(https?://[^|>]*)[^>]*>")
_BARE_LINK = re.compile(r"^Incident: http.*", re.MULTILINE)
_MATCHER = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_INCIDENT = re.compile(r"[?&]incident=([0-9a-f]{8})\b")
_STILL_OPEN = ("CRITICAL", "WARNING", "EXPIRED", "HEARTBEAT")


def words(text: str) -> str:
    """Return Slack's mark-up as it is shown, without links."""
    return html.unescape(_BARE_LINK.sub("", _LINK.sub("", text)))


def names(text: str, *wanted: str) -> bool:
    """Return whether *text* has each of *wanted* as a whole name."""
    return all(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) for name in wanted)


def serves_alert(message: Message) -> str:
    """Return the alert of a message that `serve` has written itself; "" for the label layout."""
    return alert_of(words(message.text))


def linked_incident(message: Message) -> str:
    """Return the number of the shared incident that the message links to; "" if there is none."""
    found = _INCIDENT.search(message.text)
    return found[1] if found else ""


def incident_of(message: Message) -> str:
    """Return the incident number if the message is about a whole shared incident; otherwise ""."""
    is_whole = bool(serves_alert(message)) and message.receiver == OPERATORS
    return linked_incident(message) if is_whole else ""


def is_end(message: Message) -> bool:
    """Return whether the message says that its alerts are over. An expiry does not."""
    return not message.title.startswith(_STILL_OPEN)


def title_and_lists(message: Message) -> str:
    """Return what a message of `serve` is about. Its cause and its command can name other jobs."""
    listed = (name for entries in lists_of(words(message.text)).values() for name in entries)
    return "\n".join([words(message.title), *listed])


def is_about(message: Message, job: str, *, in_title: bool = False) -> bool:
    """Return whether the message names the job with the key *job*, in its title or elsewhere."""
    if serves_alert(message):
        return bool(re.search(job_pattern(job), words(message.title) if in_title else title_and_lists(message)))
    return names(words(message.title if in_title else f"{message.title} {message.text}"), job)


def silenced_labels(message: Message) -> dict[str, str]:
    """Return the labels that the message's silence link matches; none if it has no such link."""
    link = next((link for link in _LINK.findall(message.text) if "/silences/new" in link), "")
    return {name: re.sub(r"\\(.)", r"\1", value) for name, value in _MATCHER.findall(unquote(link))}
