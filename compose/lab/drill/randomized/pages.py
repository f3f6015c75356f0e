"""Reads the notifications as a person would: which job or alert is reported, from when until when."""

import html
import math
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from urllib.parse import unquote

from compose.lab.drill.randomized.record import OPERATORS, Job, Message
from compose.lab.drill.randomized.typed_messages import TypedMessage, groups_named, job_pattern, typed_message

JOB_DOWN = "NomadJobDown"
UPDATE = 300.0
"""The interval in seconds between two messages of a shared incident."""
_TITLE = re.compile(r"(\w+): (?:(?!Nomad).* \((?=Nomad\w+ in ))?(\w+)")
"""The state and the alert. An alert about servers has its name in brackets, after its own title."""
_LINK = re.compile(r"<(https?://[^|>]*)[^>]*>")
_MATCHER = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')
_ADVICE = re.compile(r"\W*What to do")
_INCIDENT = re.compile(r"[?&]incident=([0-9a-f]{8})\b")
_NOT_THE_LAST = "A later outage has its own notification."
_OF_INCIDENTS = ("Open the incident", "An update can take", "Every alert of this incident")
_BARE_LINK = re.compile(r"^Incident: http.*", re.MULTILINE)
_OVER = re.compile(r"\W*Over\b")
_STILL_OPEN = ("CRITICAL", "WARNING", "EXPIRED", "HEARTBEAT")
_DOWN_AGAIN = "earlier alert only"


Key = tuple[str, str, str]
"""An alert, a job and a group. The last two are empty for alerts other than NomadJobDown."""


@dataclass(frozen=True, slots=True)
class Page:
    """A firing alert as a receiver sees it, from its first message until it is reported as resolved."""

    alert: str
    job: str
    group: str
    first: Message
    is_listed: bool = False
    """Whether its first message is a list of jobs."""
    closed: float = math.inf
    was_left_out: bool = False
    """Whether it ended because an update did not name the job, not even as over."""
    was_only_announced: bool = False
    """Whether only an incident's first message named the job, and the update did not say that it is over."""

    @property
    def opened(self) -> float:
        """When its first message arrived."""
        return self.first.at

    @property
    def subject(self) -> Key:
        """Its alert, job and group."""
        return self.alert, self.job, self.group


@dataclass(slots=True)
class Thread:
    """The messages of a shared incident. *named* maps each job to the time of its first mention as down or affected."""

    first: Message
    named: dict[str, float] = field(default_factory=dict)
    pages: dict[Key, Page] = field(default_factory=dict)
    closed: float = math.inf
    last: Message | None = None

    @property
    def first_join(self) -> float:
        """When an update first named a further job."""
        return min((at for at in self.named.values() if at > self.first.at), default=math.inf)


def incident_of(message: Message) -> str:
    """Return the incident number if the message is about a whole shared incident; otherwise ""."""
    found = _INCIDENT.search(message.text)
    if typed(message):
        is_whole = message.receiver == OPERATORS
    else:
        is_whole = any(sentence in message.text for sentence in _OF_INCIDENTS)
    return found[1] if found and is_whole else ""


def typed(message: Message) -> TypedMessage | None:
    """Return the parts of a message that `serve` has written itself; None for one of Prometheus's rules."""
    return typed_message(words(message.title), words(message.text))


def is_end(message: Message) -> bool:
    """Return whether the message says that its alerts are over. An expiry does not."""
    return not message.title.startswith(_STILL_OPEN)


def is_about(message: Message, job: str, *, in_title: bool = False) -> bool:
    """Return whether the message names the job with the key *job*, in its title or elsewhere."""
    if parts := typed(message):
        return bool(re.search(job_pattern(job), parts.title if in_title else f"{parts.subjects}\n{parts.over}"))
    return names(words(message.title if in_title else f"{message.title} {message.text}"), job)


class Reader:
    """Reads the messages of one receiver in order.

    A message that lists several jobs does not name their groups. It counts as a page for the groups that `down(job,
    time)` returns, which are the groups that may page at that time.
    """

    def __init__(
        self,
        jobs: Sequence[Job],
        down: Callable[[Job, float], list[str]],
        *,
        is_careful: bool,
        is_removed: Callable[[str, str, float], bool] = lambda _job, _group, _time: False,
    ) -> None:
        self._is_removed = is_removed
        self._is_careful = is_careful
        """Whether the reader notices that a "resolved" is about an earlier incident."""
        self._jobs = jobs
        self._down = down
        self._firing: dict[Key, Page] = {}
        self._shared: dict[Key, list[str]] = {}
        """The shared incident that the last page linked to, if any."""
        self.threads: dict[str, Thread] = {}
        self._closed: list[Page] = []
        self.nameless: list[Message] = []
        """Pages about jobs that name no job."""

    @property
    def pages(self) -> list[Page]:
        """All pages so far, oldest first."""
        listed = (page for each in self.threads.values() for page in each.pages.values())
        return sorted((*self._closed, *listed, *self._firing.values()), key=lambda page: page.opened)

    def read(self, message: Message) -> None:
        """Open and close the pages that a message reports."""
        if parts := typed(message):
            self._read_typed(message, parts)
            return
        title = _TITLE.match(message.title)
        if title is None:
            return
        is_firing, alert = title[1] not in {"RESOLVED", "ENDED"}, title[2]
        if incident := incident_of(message):
            self._read_list(self.threads.setdefault(incident, Thread(message)), message, is_firing=is_firing)
        elif alert != JOB_DOWN:
            self._set([(alert, "", "")], message, is_firing=is_firing)
        else:
            self._read_job_page(message, is_firing=is_firing)

    def _read_job_page(self, message: Message, *, is_firing: bool) -> None:
        """Close the pages of the jobs under "Over", and then open or close those of the other named jobs."""
        lines = [line for line in words(message.text).splitlines() if not _ADVICE.match(line)]
        over = "\n".join(line for line in lines if _OVER.match(line))
        rest = [line for line in lines if not _OVER.match(line)]
        for job in self._named(over):
            self._set(self._open(job), message, is_firing=False)
        titled = self._named(words(message.title))
        # If the title names no job, look for jobs in the text, as a reader would.
        in_words = [job for job in self._jobs if names("\n".join(rest), job.name, job.namespace)]
        for job in titled or in_words:
            self._set(_groups(job, over.split(",")), message, is_firing=False)
            keys = _groups(job, rest) or [(JOB_DOWN, job.key, group.name) for group in job.groups]
            self._set(keys, message, is_firing=is_firing)
        if is_firing and not (titled or in_words):
            self.nameless.append(message)

    def _read_typed(self, message: Message, parts: TypedMessage) -> None:
        is_firing = not is_end(message)
        if incident := incident_of(message):
            self._read_typed_list(self.threads.setdefault(incident, Thread(message)), message, parts)
        elif _DOWN_AGAIN in parts.title:
            return
        elif parts.alert != JOB_DOWN:
            self._set([(parts.alert, "", "")], message, is_firing=is_firing)
        else:
            self._set(self._keys(parts.over), message, is_firing=False)
            keys = self._keys(parts.subjects)
            if is_firing:
                keys = [key for key in keys if self._is_meant(key, parts.subjects, message.at)]
            self._set(keys, message, is_firing=is_firing)
            if is_firing and not keys:
                self.nameless.append(message)

    def _is_meant(self, key: Key, text: str, time: float) -> bool:
        """A job's name alone does not stand for a group that has been removed from the job."""
        _, job, group = key
        return names(text, group) or not self._is_removed(job, group, time)

    def _keys(self, text: str) -> list[Key]:
        return [(JOB_DOWN, job.key, group) for job in self._jobs for group in groups_named(text, job)]

    def _read_typed_list(self, thread: Thread, message: Message, parts: TypedMessage) -> None:
        """A first message also names jobs that have only just failed. They count as announced, but not as paged."""
        is_about_warnings = parts.alert != JOB_DOWN and self._keys(parts.title)
        down = [job for job in self._jobs if groups_named(parts.paged, job)]
        if is_end(message) or is_about_warnings:
            down = []
        elif message is thread.first:
            down = [job for job in down if self._down(job, message.at)] or down[: parts.alert == JOB_DOWN]
        announced = [job for job in self._jobs if groups_named(parts.subjects, job)]
        self._update(thread, message, down, announced, is_firing=not is_end(message))
        # A zone or a client can be reported before any of its jobs has failed.
        if parts.alert == JOB_DOWN and not thread.named:
            self.nameless.append(message)

    def _named(self, text: str) -> list[Job]:
        return [job for job in self._jobs if names(text, job.key)]

    def _open(self, job: Job) -> list[Key]:
        return [key for key in self._firing if key[1] == job.key]

    def _read_list(self, thread: Thread, message: Message, *, is_firing: bool) -> None:
        """Update *thread* from a message that lists jobs. A job that is missing from the "Down" line has recovered."""
        text = words(message.text)
        down = self._named(
            "".join(line for line in text.splitlines() if line.lstrip("*").startswith(("Down:", "Confirmed down:")))
        )
        # "Affected", "Down" and "New" announce a job. A job that only "Over" names was never announced.
        announced = "\n".join(line for line in text.splitlines() if not line.lstrip("*").startswith("Over:"))
        self._update(thread, message, down, self._named(announced), is_firing=is_firing)
        if not thread.named:
            self.nameless.append(message)

    def _update(
        self, thread: Thread, message: Message, down: Sequence[Job], announced: Sequence[Job], *, is_firing: bool
    ) -> None:
        thread.named = {job.key: message.at for job in announced} | thread.named
        thread.closed = math.inf if is_firing else min(thread.closed, message.at)
        for key in [key for key in thread.pages if all(key[1] != job.key for job in down)]:
            page = thread.pages.pop(key)
            is_left_out = is_firing and typed(message) is not None and not is_about(message, page.job)
            was_only_announced = is_left_out and page.first is thread.first and thread.last is thread.first
            self._closed.append(
                replace(page, closed=message.at, was_left_out=is_left_out, was_only_announced=was_only_announced)
            )
        thread.last = message
        for job in (job for job in down if all(key[1] != job.key for key in thread.pages)):
            groups = [group for group in self._down(job, message.at) if (JOB_DOWN, job.key, group) not in self._firing]
            for group in groups or self._down(job, message.at) or [job.groups[0].name]:
                thread.pages[JOB_DOWN, job.key, group] = Page(JOB_DOWN, job.key, group, message, is_listed=True)

    def _set(self, keys: Iterable[Key], message: Message, *, is_firing: bool) -> None:
        """Open or close the pages for *keys*. Keep a page open if *message* resolves only an earlier incident."""
        shared = _INCIDENT.findall(message.text)[:1]
        says_which = _NOT_THE_LAST in message.text or typed(message) is not None  # A typed end says when it began.
        may_be_earlier = self._is_careful and says_which
        for key in keys:
            if is_firing:
                self._firing.setdefault(key, Page(*key, message))
                self._shared[key] = shared
            elif key in self._firing and (self._shared[key] == shared or not may_be_earlier):
                self._closed.append(replace(self._firing.pop(key), closed=message.at))


def _groups(job: Job, lines: Iterable[str]) -> list[Key]:
    """Return the first group that each line names."""
    pattern = re.compile("|".join(rf"\b{re.escape(group.name)}\b" for group in job.groups))
    return [(JOB_DOWN, job.key, found[0]) for line in lines if (found := pattern.search(line))]


def words(text: str) -> str:
    """Return Slack's mark-up as it is shown, without links."""
    return html.unescape(_BARE_LINK.sub("", _LINK.sub("", text)))


def names(text: str, *wanted: str) -> bool:
    """Return whether *text* has each of *wanted* as a whole name."""
    return all(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) for name in wanted)


def silenced_labels(message: Message) -> dict[str, str]:
    """Return the labels that the message's silence link matches; none if it has no such link."""
    link = next((link for link in _LINK.findall(message.text) if "/silences/new" in link), "")
    return {name: re.sub(r"\\(.)", r"\1", value) for name, value in _MATCHER.findall(unquote(link))}
