"""Reads the notifications as a person would: which job or alert is reported, from when until when."""

import html
import math
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from urllib.parse import unquote

from compose.drill.randomized.record import Job, Message

JOB_DOWN = "NomadJobDown"
_TITLE = re.compile(r"(\w+): (\w+)")
_LINK = re.compile(r"<(https?://[^|>]*)[^>]*>")
_MATCHER = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_ADVICE = re.compile(r"\W*What to do")
_LIST = re.compile(rf"\w+: {JOB_DOWN} (\d+ jobs?|list of jobs) ")
_OVER = re.compile(r"\W*Over\b")


Key = tuple[str, str, str]
"""An alert, a job and a group. The last two are empty for alerts other than NomadJobDown."""


@dataclass(frozen=True, slots=True)
class Page:
    """What a receiver knows to be firing, from its first message until it is reported as over."""

    alert: str
    job: str
    group: str
    first: Message
    is_listed: bool = False
    """Whether its first message is a list of jobs."""
    closed: float = math.inf

    @property
    def opened(self) -> float:
        """When its first message arrived."""
        return self.first.at


class Reader:
    """Reads the messages of one receiver in order.

    A list names jobs without their groups. *down* returns the groups of a job that may page at a time, and the list
    counts for those.
    """

    def __init__(self, jobs: Sequence[Job], down: Callable[[Job, float], list[str]]) -> None:
        self._jobs = jobs
        self._down = down
        self._firing: dict[Key, Page] = {}
        self._in_list: set[Key] = set()
        self._closed: list[Page] = []
        self.nameless: list[Message] = []
        """Pages about jobs that name no job."""

    @property
    def pages(self) -> list[Page]:
        """All pages so far, oldest first."""
        return sorted((*self._closed, *self._firing.values()), key=lambda page: page.opened)

    def read(self, message: Message) -> None:
        """Open and close the pages that a message reports."""
        title = _TITLE.match(message.title)
        if title is None:
            return
        is_firing, alert = title[1] != "RESOLVED", title[2]
        if alert != JOB_DOWN:
            self._set([(alert, "", "")], message, is_firing=is_firing)
            return
        lines = [line for line in words(message.text).splitlines() if not _ADVICE.match(line)]
        over = "\n".join(line for line in lines if _OVER.match(line))
        rest = [line for line in lines if not _OVER.match(line)]
        for job in self._named(over):
            self._set(self._open(job), message, is_firing=False)
        if _LIST.match(message.title):
            self._read_list(self._named("\n".join(rest)) if is_firing else [], message, is_firing=is_firing)
            return
        titled = self._named(words(message.title))
        # A page whose title lacks the job still reaches a person, if its text has the job.
        in_words = [job for job in self._jobs if names("\n".join(rest), job.name, job.namespace)]
        for job in titled or in_words:
            self._set(_groups(job, over.split(",")), message, is_firing=False)
            keys = _groups(job, rest) or [(JOB_DOWN, job.key, group.name) for group in job.groups]
            self._set(keys, message, is_firing=is_firing)
            self._in_list -= set(keys)
        if is_firing and not (titled or in_words):
            self.nameless.append(message)

    def _named(self, text: str) -> list[Job]:
        return [job for job in self._jobs if names(text, job.key)]

    def _open(self, job: Job) -> list[Key]:
        return [key for key in self._firing if key[1] == job.key]

    def _read_list(self, jobs: list[Job], message: Message, *, is_firing: bool) -> None:
        """A job that is missing from the list is back."""
        named = {job.key for job in jobs}
        self._set([key for key in self._in_list if key[1] not in named], message, is_firing=False)
        for job in jobs:
            self._list(job, message)
        if is_firing and not jobs:
            self.nameless.append(message)

    def _list(self, job: Job, message: Message) -> None:
        known = self._open(job)
        new = [key for group in self._down(job, message.at) if (key := (JOB_DOWN, job.key, group)) not in known]
        if not new and not known:
            new = [(JOB_DOWN, job.key, job.groups[0].name)]
        self._firing |= {key: Page(*key, message, is_listed=True) for key in new}
        self._in_list |= set(new)

    def _set(self, keys: Iterable[Key], message: Message, *, is_firing: bool) -> None:
        for key in keys:
            if is_firing:
                self._firing.setdefault(key, Page(*key, message))
            elif key in self._firing:
                self._closed.append(replace(self._firing.pop(key), closed=message.at))
                self._in_list.discard(key)


def _groups(job: Job, lines: Iterable[str]) -> list[Key]:
    """Return the group that each line is about: the first that it names."""
    pattern = re.compile("|".join(rf"\b{re.escape(group.name)}\b" for group in job.groups))
    return [(JOB_DOWN, job.key, found[0]) for line in lines if (found := pattern.search(line))]


def words(text: str) -> str:
    """Return Slack's mark-up as it is shown, without links."""
    return html.unescape(_LINK.sub("", text))


def names(text: str, *wanted: str) -> bool:
    """Tell whether *text* has each of *wanted* as a whole name."""
    return all(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) for name in wanted)


def silenced_labels(message: Message) -> dict[str, str]:
    """Return the labels that the message's silence link matches; none if it has no such link."""
    link = next((link for link in _LINK.findall(message.text) if "/silences/new" in link), "")
    return {name: re.sub(r"\\(.)", r"\1", value) for name, value in _MATCHER.findall(unquote(link))}
