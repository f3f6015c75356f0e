"""One entry in the list of changes, and the marks from which the next change is found."""

from enum import Enum
from typing import NamedTuple

import msgspec

from telemetry.jobs.offers import WHOLE_JOB, Offer

OF_AGENTS = ""
"""The namespace of a change to a server or a client."""


class ChangeKind(Enum):
    """What has changed."""

    VERSION = "version"
    COUNT = "count"
    PROMOTION = "promotion"
    REVERT = "revert"
    STOP = "stop"
    PREEMPTION = "preemption"
    MIGRATION = "migration"
    """A drain, as it concerns one job."""
    VARIABLE = "variable"
    DRAIN = "drain"
    CLIENT = "client"
    SERVER = "server"


_NOUNS = {
    ChangeKind.VARIABLE: "variable ",
    ChangeKind.DRAIN: "client ",
    ChangeKind.CLIENT: "client ",
    ChangeKind.SERVER: "server ",
}


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    """Who made a change, and why. *message* comes with a scaling event or a drain."""

    commit: str = ""
    author: str = ""
    tag: str = ""
    message: str = ""

    def __str__(self) -> str:
        parts = (
            self.commit and f"commit {self.commit}",
            self.author and f"by {self.author}",
            self.tag and f"tag {self.tag}",
            self.message and f'"{self.message}"',
        )
        return ", ".join(filter(None, parts))


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """*name* is the job, the variable's path or the agent. *text* has no value from a job or a variable."""

    at: float
    kind: ChangeKind
    namespace: str
    name: str
    text: str
    version: int | None = None
    origin: Origin = Origin()

    @property
    def job(self) -> tuple[str, str] | None:
        """The namespace and the ID of the job, if a job has changed."""
        return None if self.kind in _NOUNS else (self.namespace, self.name)

    @property
    def subject(self) -> str:
        """The job, variable or agent, in words."""
        place = "" if self.namespace in {OF_AGENTS, "default"} else self.namespace
        if self.job:
            return f"{place}/{self.name}" if place else self.name
        return _NOUNS[self.kind] + self.name + (f" in {place}" if place else "")

    @property
    def description(self) -> str:
        """The text with the origin."""
        origin = str(self.origin)
        return f"{self.text} ({origin})." if origin else f"{self.text}."


class FoundChange(NamedTuple):
    """A change to store. A second one with the same subject and *identity* only updates the origin."""

    change: Change
    identity: str
    topics: frozenset[Offer]
    """The change concerns every job that has or needs one of these."""


class Subject(NamedTuple):
    """Something that can change. *name* is the ID of a client, and otherwise as in `Change`."""

    kind: ChangeKind
    namespace: str
    name: str


Marks = dict[Subject, str]
"""The last known state of each subject, such as a Raft index or an agent's version."""


def beginning_of(kind: ChangeKind) -> Subject:
    """Return the subject whose mark is the time at which *kind* was first compared. No namespace has its name."""
    return Subject(kind, "*", "began")


def job_topic(namespace: str, job: str) -> Offer:
    """Return the topic of a job's own changes."""
    return Offer(WHOLE_JOB, namespace, job)


def variable_topic(namespace: str, path: str) -> Offer:
    """Return the topic of a variable's changes."""
    return Offer("variable", namespace, path)


def client_topic(node_id: str) -> Offer:
    """Return the topic of a client's change of version."""
    return Offer("client", OF_AGENTS, node_id)
