"""Reads the label layout, which Alertmanager builds for the alerts of Prometheus, and with the relay."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from tests.drill.judge.notifications import Notification
from tests.drill.judge.truth import JOB_DOWN, Subject
from tests.drill.randomized.message_texts import incident_of, linked_incident, names, words
from tests.drill.randomized.record import Job, Message

_TITLE = re.compile(r"\w+: (?:(?!Nomad).* \((?=Nomad\w+ in ))?(\w+)")
"""An alert about servers has its name in brackets, after its own title."""
_ADVICE = re.compile(r"\W*What to do")
_OVER = re.compile(r"\W*Over\b")
_DOWN = re.compile(r"\W*(Down|Confirmed down):")
_ENDS = ("RESOLVED", "ENDED")

MayBeDown = Callable[[str, float], bool]
"""Returns whether a job may be called down at a time."""


def alert_in_title(message: Message) -> str:
    """Return the alert that the title names. The title of a shared incident has its cause instead."""
    found = _TITLE.match(message.title)
    return found[1] if found else ""


class LabelReader:
    """Reads the messages of one receiver in order.

    "Affected" lists the jobs that a cause has hit, whether or not they are down, so *may_be_down* tells them apart.
    """

    def __init__(self, jobs: Sequence[Job], may_be_down: MayBeDown) -> None:
        self._jobs = jobs
        self._may_be_down = may_be_down
        self._named = defaultdict[str, set[Subject]](set)
        """For each shared incident, the jobs that its last message has called down."""
        self._confirmed = defaultdict[str, set[Subject]](set)
        """For each shared incident, the jobs that have ever been in its line "Down"."""

    def read(self, message: Message) -> Notification:
        """Return what *message* claims."""
        lines = [line for line in words(message.text).splitlines() if not _ADVICE.match(line)]
        alert = alert_in_title(message)
        notification = Notification(
            at=message.at,
            incident=alert,
            title=words(message.title),
            facts=frozenset([message.title, *lines]),
            is_page=message.title.startswith("CRITICAL"),
            is_end=message.title.startswith(_ENDS),
        )
        if incident := incident_of(message):
            return self._shared(replace(notification, incident=incident, is_shared=True), lines)
        if alert == JOB_DOWN:
            return self._of_one_job(notification, lines, linked_incident(message))
        return replace(notification, others=frozenset([alert]))

    def _shared(self, notification: Notification, lines: Sequence[str]) -> Notification:
        """A job that has left the line "Down" has recovered."""
        incident = notification.incident
        confirmed = self._jobs_in(line for line in lines if _DOWN.match(line))
        announced = self._jobs_in(line for line in lines if not _OVER.match(line)) - self._confirmed[incident]
        failing = {job for job in announced if self._may_be_down(job.name, notification.at)}
        down = set() if notification.is_end else confirmed | failing
        over = (self._jobs_in(lines) | self._named[incident]) - down
        self._named[incident] = down
        self._confirmed[incident] |= confirmed
        # A limit of the relay: the end of a shared incident waits like any update, as if another alert kept it open.
        return replace(notification, down=frozenset(down), over=frozenset(over), others=frozenset(["relay"]))

    def _of_one_job(self, notification: Notification, lines: Sequence[str], shared: str) -> Notification:
        recovered = [name for line in lines if _OVER.match(line) for name in line.split(",")]
        rest = [line for line in lines if not _OVER.match(line)]
        # If the title names no job, look for one in the text, as a person would.
        jobs = [job for job in self._jobs if names(notification.title, job.key)]
        jobs = jobs or [job for job in self._jobs if names("\n".join(rest), job.name, job.namespace)]
        named = {group for job in jobs for group in _groups(job, rest) or [Subject(JOB_DOWN, job.key)]}
        over = self._jobs_in(recovered) | {group for job in jobs for group in _groups(job, recovered)}
        return replace(
            notification,
            incident=" ".join([*(job.key for job in jobs), shared]),
            down=frozenset(() if notification.is_end else named),
            over=frozenset(over | named if notification.is_end else over),
        )

    def _jobs_in(self, lines: Iterable[str]) -> set[Subject]:
        text = "\n".join(lines)
        return {Subject(JOB_DOWN, job.key) for job in self._jobs if names(text, job.key)}


def _groups(job: Job, lines: Iterable[str]) -> list[Subject]:
    """Return the first group that each line names."""
    pattern = re.compile("|".join(rf"\b{re.escape(group.name)}\b" for group in job.groups))
    return [Subject(JOB_DOWN, job.key, found[0]) for line in lines if (found := pattern.search(line))]
