"""What a judge can say about a subject, and the record of an alert.

A `Finding` says that the subject is bad, and `Clear` says that it is good or was removed on purpose. About a subject
that the judge does not mention, nothing is known, and its record stays open.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

import msgspec

from telemetry.catalogue.verdicts import SUBJECTS
from telemetry.judging.advice import advice
from telemetry.judging.alerts import BY_NAME
from telemetry.judging.causes import Cause, CauseKind
from telemetry.judging.definition import Alert
from telemetry.shared.commands import Place

NAMES_MAX = 9
"""Maximum names in one sentence. VictoriaMetrics and Mimir limit the length of a label."""
CAUSE_LETTERS_MAX = 500
_TITLE_LETTERS_MAX = 350
FLAPPING = "The job is flapping."
EXPIRED = "Expired without a recovery."
CULPRIT = "Cause: "
"""These texts begin a cause. The notification templates look for them."""
LABEL_BYTES_MAX = 2_048
"""Mimir refuses a series with a longer label."""

Subject = tuple[str, ...]
"""The values of an alert's `subject` labels."""


class RecordKey(NamedTuple):
    """At most one record with this key is open."""

    alert: str
    subject: Subject


class Ending(Enum):
    """Why a record ended. The value is stored, and shown to people."""

    RECOVERED = "recovered"
    STOPPED = "stopped"
    PURGED = "purged"
    SCALED_TO_ZERO = "scaled to zero"
    TURNED_OFF = "turned off"
    REMOVED = "removed"
    REPLACED = "replaced"
    EXPIRED = "expired"


class Basis(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a finding rests on. The record stores it, so that any process knows which evidence can end the record."""

    names: tuple[str, ...] = ()
    """The things that must be seen working again, such as services or node IDs."""
    index: int = 0
    """The Raft index of the job version that has the fault."""
    at: float = 0.0
    """When the fault last happened, if it is an event such as a failed run."""
    expires_at: float = 0.0
    """Set if the subject may be unable to recover."""
    may_vanish: bool = False
    """Whether Nomad may remove the job by itself, so that its absence proves no purge."""
    covers: tuple[str, ...] = ()
    """The other faults of the job that this record reports. They open no record of their own."""


NO_BASIS = Basis()


@dataclass(frozen=True, slots=True)
class Finding:
    """A current problem. It opens a record for its subject if it persists, and keeps that record open."""

    subject: Subject = ()
    cause: str = ""
    argument: str = ""
    owner: tuple[str, str, str] = ("", "", "")
    origin: Cause | None = None
    """The cause that it can share with other findings."""
    age_seconds: float = 0.0
    """How long the problem had existed when it was first detected."""
    wait_seconds: float = 0.0
    """How long it must last in addition to the alert's `for`."""
    may_open: bool = True
    """False for a suspicion. It runs the `for` timer and keeps a record from ending, but does not confirm the record."""
    zone: str = ""
    """The datacenter of an agent, for routes and silences."""
    jobs: Collection[Subject] = ()
    """The jobs that had allocations on the affected clients."""
    basis: Basis = NO_BASIS
    is_new_version: bool = False
    """Whether a new version of the job is to blame."""
    names_culprit: bool = False
    """Whether *cause* begins with what broke the job. Notifications put that sentence into their title."""
    revert_to: int | None = None
    """The job version to go back to."""
    has_logs: bool = True
    """False if the task never ran."""
    has_survivor: bool = False
    """Whether a server still runs from which the quorum can be recovered."""


class Clear(NamedTuple):
    """Evidence that a subject works again, or that a person ended its alert. Nothing else resolves a record."""

    subject: Subject = ()
    ending: Ending = Ending.RECOVERED


class Gone(NamedTuple):
    """Nomad does not list the subject, and no person is known to have removed it. Its record expires."""

    subject: Subject = ()


Judgement = Finding | Clear | Gone
Findings = Mapping[Alert, Sequence[Judgement] | None]
"""What one evaluation says, by alert. An alert that cannot be judged at all has None, and its fall-back takes over."""


class CauseFacts(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """What a record's cause says. Advice and access control read this, and never the sentences."""

    namespaces: tuple[str, ...] = ()
    """A reader of the cause needs access to these namespaces, and to that of the record."""
    has_unknown_namespaces: bool = False
    """If so, only a management token may read the cause."""
    revert_to: int | None = None
    has_logs: bool = True
    has_survivor: bool = False
    unmarked: str = ""
    """The cause without the mark `CULPRIT`, for web pages and reports. Empty if the cause has no mark."""
    caused_by: Subject = ()
    """The job that was down first, if that is the cause."""
    last_jobs: tuple[Subject, ...] | None = None
    """The last known jobs of an unreachable region. None for every other cause."""


class IncidentFacts(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """The cause of a shared incident, and the jobs that its first message names."""

    kind: str = ""
    """The name of a `CauseKind`, or "" without a known cause. It is a string, because a newer peer can have more kinds."""
    name: str = ""
    namespace: str = ""
    jobs: tuple[Subject, ...] = ()
    has_more_jobs: bool = False

    def is_caused_by(self, cause: Cause) -> bool:
        """Return whether the incident's title names *cause*."""
        return (self.kind, self.namespace, self.name) == (cause.kind.name, cause.namespace, cause.name)


class Shared(msgspec.Struct, frozen=True):
    """An incident that several alerts share.

    *key* and *since* identify its cause. *jobs* lists the jobs that were affected when the incident opened.
    """

    incident: str
    title: str
    key: str
    since: float
    opened_at: float
    is_page: bool
    jobs: str = ""
    sent_as: tuple[str, str] | None = None
    """The number and title of an earlier incident whose labels this one record has, to withdraw its "resolved"."""
    is_unlisted: bool = False
    """Whether the first message lacked *jobs*, because its alerts also went to a team that may not see them."""
    facts: IncidentFacts | None = None
    """None only in stored data. `stored.unpacked` fills it in."""

    @property
    def identity(self) -> tuple[str, float, str]:
        """Tells incidents apart. Two processes can give one number to different lists of jobs."""
        return self.incident, self.opened_at, self.jobs

    def names(self, job: Subject) -> bool:
        """Return whether the incident's first message names *job*. A truncated list counts as naming every job."""
        return self.facts is not None and (self.facts.has_more_jobs or job in self.facts.jobs)


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """A stored alert.

    The fields that become an alert's labels never change, because Alertmanager would report the alert as resolved.
    """

    alert: str
    subject: Subject
    opened_at: float
    number: int
    """Counts the incidents of the subject. All groups of a job share it."""
    incident: str = ""
    together: str = ""
    owner: tuple[str, str, str] = ("", "", "")
    """Team, severity and runbook."""
    cause: str = ""
    argument: str = ""
    ended_at: float = 0.0
    zone: str = ""
    about: str = ""
    """The title of its incident. Alertmanager's default templates print it, because routes group by it."""
    shared: Shared | None = None
    ending: Ending | None = None
    """None while it is open, and in the ended records of release 0.3.0."""
    basis: Basis = NO_BASIS
    unknown_since: float = 0.0
    """When the judges stopped confirming it; 0 while they confirm it."""
    is_flapping: bool = False
    published_at: float = 0.0
    """Of a job's alert: the first complete evaluation after its end, or a time in the future until there is one.

    Prometheus keeps the alert firing until then.
    """
    facts: CauseFacts | None = None
    """None only in the stored data of releases up to 0.4.0. `stored.unpacked` fills it in."""

    @property
    def key(self) -> RecordKey:
        """Its alert and subject."""
        return RecordKey(self.alert, self.subject)

    @property
    def culprit(self) -> Subject:
        """The job that caused its shared incident; empty if the cause is no job."""
        facts = self.shared.facts if self.shared else None
        if facts is None or facts.kind != CauseKind.JOB.name:
            return ()
        return facts.namespace, facts.name

    @property
    def job(self) -> Subject:
        """Namespace and ID; empty if it is not about a job."""
        return self.subject[:2] if self.alert in BY_NAME and "job" in BY_NAME[self.alert].subject else ()

    @property
    def is_of_unreachable_region(self) -> bool:
        """Whether it only documents that nothing answered. `serve` sends no alert for that."""
        return self.facts is not None and self.facts.last_jobs is not None

    @property
    def is_known(self) -> bool:
        """Whether this release has the alert. Another release may have written the record."""
        return self.alert in BY_NAME and len(self.subject) == len(BY_NAME[self.alert].subject)

    @property
    def subjects(self) -> tuple[str, ...]:
        """The value of each label in `SUBJECTS`."""
        named = {"zone": self.zone} | dict(zip(BY_NAME[self.alert].subject, self.subject, strict=True))
        return tuple(named.get(name, "") for name in SUBJECTS)

    @property
    def title(self) -> str:
        """The title of an alert about servers; otherwise ""."""
        return self.argument[:_TITLE_LETTERS_MAX] if BY_NAME[self.alert].has_title else ""

    @property
    def stated_cause(self) -> str:
        """The cause, with a note if the record has expired. The "resolved" notification carries it."""
        return f"{EXPIRED} {self.cause}"[:CAUSE_LETTERS_MAX] if self.ending is Ending.EXPIRED else self.cause

    def text(self, place: Place, bytes_max: int = LABEL_BYTES_MAX) -> str:
        """Return the cause, and the commands to run at *place*."""
        facts = self.facts or CauseFacts()
        return advice(
            BY_NAME[self.alert],
            self.subject,
            self.stated_cause,
            self.argument,
            place,
            bytes_max,
            revert_to=facts.revert_to,
            has_logs=facts.has_logs,
            has_survivor=facts.has_survivor,
        )

    def labels(self, place: Place) -> tuple[str, ...]:
        """Return the values of the labels of `outrider_alert`. The commands in its text go to *place*."""
        tail = self.shared.jobs if self.shared else self.title
        tail = tail and f"\t{tail}"
        text = self.text(place, LABEL_BYTES_MAX - len(tail.encode())) + tail
        cause = f"{self.stated_cause}\t{self.shared.jobs}" if self.shared else self.stated_cause
        return (
            self.alert,
            *self.subjects,
            self.incident,
            self.together,
            *self.owner,
            cause,
            self.argument,
            self.about,
            text,
        )


def listed(names: Iterable[str]) -> str:
    """Return the first *names* in order, and the number of the others."""
    ordered = sorted(names)
    more = f" and {len(ordered) - NAMES_MAX} more" if len(ordered) > NAMES_MAX else ""
    return ", ".join(ordered[:NAMES_MAX]) + more


def duration(seconds: float) -> str:
    """Return a duration in words, rounded down."""
    size, unit = (3_600, "hours") if seconds >= 7_200 else (60, "minutes") if seconds >= 120 else (1, "s")
    return f"{int(seconds // size)} {unit}"
