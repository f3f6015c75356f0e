"""Reads the layout of the messages that `serve` writes itself: the effect as the title, and lists of names."""

import re
from typing import NamedTuple

from compose.lab.drill.randomized.record import Job

_ALERT = re.compile(r"^\W*Alert:\W* (\w+)$", re.MULTILINE)
_LIST = re.compile(r"^\W*(New|Over|Affected|Also):\W* (.*)$", re.MULTILINE)
_ONLY_WARNED = re.compile(r"\S+ \(warning\)")


class TypedMessage(NamedTuple):
    """The parts of a message. *lists* has the lines "New", "Over", "Affected" and "Also"."""

    alert: str
    title: str
    lists: dict[str, str]

    @property
    def subjects(self) -> str:
        """What the message is about. The cause and the command can name other jobs."""
        return "\n".join([self.title, *(text for label, text in self.lists.items() if label != "Over")])

    @property
    def paged(self) -> str:
        """The subjects without the jobs that only have a warning."""
        return _ONLY_WARNED.sub("", "\n".join([self.title, self.lists.get("Affected", ""), self.lists.get("Also", "")]))

    @property
    def over(self) -> str:
        """What has ended, although other alerts still fire."""
        return self.lists.get("Over", "")


def typed_message(title: str, text: str) -> TypedMessage | None:
    """Return the parts, or None for a message that Alertmanager has built from labels."""
    alert = _ALERT.search(text)
    return alert and TypedMessage(alert[1], title.partition(": ")[2], dict(_LIST.findall(text)))


def groups_named(text: str, job: Job) -> list[str]:
    """Return the groups of *job* that *text* names. A job without a group stands for all its groups."""
    found = re.findall(rf"{job_pattern(job.key)}(?: \(group ([\w-]+)\))?", text)
    return [group.name for group in job.groups if group.name in found or "" in found]


def job_pattern(key: str) -> str:
    """Return a pattern for the job's name, which lacks the namespace `default`."""
    return rf"(?<![\w/-]){re.escape(key.removeprefix('default/'))}(?![\w/-])"
