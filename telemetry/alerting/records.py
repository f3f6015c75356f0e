"""The record of an alert, as it is stored and sent to peers. The encoded names of its fields never change. Pure."""

import re
from collections.abc import Iterable
from enum import Enum
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from telemetry.alerting.advice import Advice, advice_of, description_of, fields_of
from telemetry.alerting.alerts import BY_NAME, CLIENT_DOWN, RUN_FAILED, RUN_MISSED
from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.definition import AlertDefinition, Titles
from telemetry.catalogue.verdicts import SUBJECTS
from telemetry.shared.commands import Place

NAMES_MAX = 9
"""Maximum names in one sentence."""
ALL_SPENT = 2
"""The `spent` of a warning that the whole error budget is spent."""
CAUSE_LETTERS_MAX = 500
_TITLE_LETTERS_MAX = 350
FLAPPING = "The job is flapping."
EXPIRED = "Expired without a recovery."
CAUSE_MARK = "Cause: "
"""These texts begin a cause."""
TEXT_BYTES_MAX = 2_048
"""Limits the cause and the advice in a description."""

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

    @property
    def word(self) -> str:
        """The first word of the title of the last message."""
        match self:
            case Ending.RECOVERED:
                return "RESOLVED"
            case Ending.TURNED_OFF:
                return "ALERTS OFF"
        return str(self.value).upper()

    @property
    def explanation(self) -> str:
        """The first line of that message, unless it reports a recovery."""
        match self:
            case Ending.EXPIRED:
                return "This is no recovery. The alert expired, because Outrider cannot find out whether the problem is over."
            case Ending.TURNED_OFF:
                return "This is no recovery. The alert was turned off."
            case Ending.REPLACED:
                return "This is no recovery. A newer client, job version or alert has taken its place."
        return f"This is no recovery. It was {self.value}, so its alert has ended."


class AlertEvidence(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a finding rests on. The record stores it, so that any process knows which evidence can end the record."""

    names: tuple[str, ...] = ()
    """The things that must be seen working again, such as services, node IDs or the servers that put the quorum at risk."""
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
    run: str = ""
    """The job's last failed run."""
    cause: str = ""
    """Why that run has failed. The record's own cause is that of the first failure."""
    is_stray: bool = False
    """Whether it is about single failed runs of a frequent job."""
    is_summary: bool = False
    """Whether it names the failed runs that had no message of their own. It is news even right after another record."""
    named_until: float | None = None
    """Its message accounts for the failed runs that were logged until then. None in the records of releases up to 0.7.0."""
    shared_trait: str = ""
    """What its failed runs have in common, and the successful ones lack."""
    usual_share: float | None = None
    """Set if a frequent job is failing: the share of its runs that had failed before."""
    began_at: float = 0.0
    """When the first of its failed runs ended."""
    sources: tuple[str, ...] = ()
    """The sources that show a server's fault which the leader probes do not show. They must be read to end the record."""
    reported: tuple[str, ...] | None = None
    """The servers that the text of NomadQuorumAtRisk names. None for every other alert."""
    each: str = ""
    """The job's `outrider_each`, if *names* are values of that key."""
    spent: int = 0
    """How much of an error budget it reports: 1 for half, and 2 for all."""

    def has_expired(self, now: float) -> bool:
        """Return whether the time to recover is over."""
        return 0 < self.expires_at <= now


NO_EVIDENCE = AlertEvidence()


class Brief(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """What a message says about one finding, in the order in which a person needs it. Each text is whole sentences."""

    title: str = ""
    """Replaces the alert's usual title where that would mislead: a client that runs is not "down"."""
    remedy: str = ""
    """A step that matters more than the cause. While the alert fires, it is the first line instead."""
    cause: str = ""
    """The first line, of which a lock screen shows 90 letters. If it is empty, the record's whole `cause` is shown."""
    step: str = ""
    """What to do, if that depends on the cause. Otherwise the alert's own step is shown."""
    evidence: str = ""
    since: float = 0.0
    """When the trouble began. That is before the record opened."""
    recovered_at: float = 0.0
    """When the subject began to work again, if that was before the record ended."""
    end_note: str = ""
    """What the message about its recovery adds: how much of the job's error budget is left."""
    is_only_group: bool = False
    """Whether the job has no other group, so that the group's name would tell the reader nothing."""
    has_only_exit_code: bool = False
    """Whether *cause* says no more than that, although the task's stderr might."""
    recovery: str = ""
    """Replaces the alert's usual title of a recovery."""


NO_BRIEF = Brief()


class CauseDetails(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """What a record's cause says. Advice and access control read this, and never the sentences."""

    namespaces: tuple[str, ...] = ()
    """A reader of the cause needs access to these namespaces, and to that of the record."""
    has_unknown_namespaces: bool = False
    """If so, only a management token may read the cause."""
    revert_to: int | None = None
    has_logs: bool = True
    has_survivor: bool = False
    is_of_family: bool = False
    """Whether Nomad has no job with the subject's name. Commands then name the record's `run`."""
    unmarked: str = ""
    """The cause without the mark `CAUSE_MARK`, for web pages and reports. Empty if the cause has no mark."""
    caused_by: Subject = ()
    """The job that was down first, if that is the cause."""
    is_indirect: bool = False
    """Whether its cause has reached the job through another job."""
    last_jobs: tuple[Subject, ...] | None = None
    """The last known jobs of an unreachable region. None for every other cause."""
    brief: Brief = NO_BRIEF


class IncidentDetails(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """The cause of a shared incident, and the jobs that its first message names."""

    kind: str = ""
    """The name of a `CauseKind`, or "" without a known cause. It is a string, because a newer peer can have more kinds."""
    name: str = ""
    namespace: str = ""
    jobs: tuple[Subject, ...] = ()
    has_more_jobs: bool = False
    first_lines: tuple[str, ...] = ()
    """Without a known cause: why each of the first few *jobs* failed, or "" if that is not known."""

    @property
    def names(self) -> set[str]:
        """The parts of a *name* that lists clients. One such as "5 more" is the name of no client."""
        return set(re.split(", | and ", self.name))

    def is_caused_by(self, cause: Cause) -> bool:
        """Return whether the incident's title names *cause*."""
        return (self.kind, self.namespace, self.name) == (cause.kind.name, cause.namespace, cause.name)


class SharedIncident(msgspec.Struct, frozen=True):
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
    is_unlisted: bool = False
    """Whether the first message lacked *jobs*, because its alerts also went to a team that may not see them."""
    details: IncidentDetails | None = msgspec.field(default=None, name="facts")
    """None only in stored data. `stored.unpacked` fills it in."""

    @property
    def identity(self) -> tuple[str, float, str]:
        """Tells incidents apart. Two processes can give one number to different lists of jobs."""
        return self.incident, self.opened_at, self.jobs

    def names(self, job: Subject) -> bool:
        """Return whether the incident's first message names *job*. A truncated list counts as naming every job."""
        return self.details is not None and (self.details.has_more_jobs or job in self.details.jobs)


class AlertRecord(msgspec.Struct, frozen=True, omit_defaults=True):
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
    shared_incident: SharedIncident | None = msgspec.field(default=None, name="shared")
    ending: Ending | None = None
    """None while it is open, and in the ended records of release 0.3.0."""
    evidence: AlertEvidence = msgspec.field(default=NO_EVIDENCE, name="basis")
    unknown_since: float = 0.0
    """When the evaluators stopped confirming it; 0 while they confirm it."""
    is_flapping: bool = False
    details: CauseDetails | None = msgspec.field(default=None, name="facts")
    """None only in the stored data of releases up to 0.4.0. `stored.unpacked` fills it in."""

    @property
    def definition(self) -> AlertDefinition:
        """The definition of its alert. That of another release has only a name, which is enough to send its end."""
        if self.is_known:
            return BY_NAME[self.alert]
        title = self.alert.replace("{", "{{").replace("}", "}}")
        return AlertDefinition(self.alert, ("unknown",) * len(self.subject), titles=Titles(title, title))

    @property
    def brief(self) -> Brief:
        """The parts of its message. They are empty in the records of releases up to 0.5.0."""
        return self.details.brief if self.details else NO_BRIEF

    def with_brief(self, brief: Brief) -> AlertRecord:
        """Return the record with another *brief*."""
        return replace(self, details=replace(self.details or CauseDetails(), brief=brief))

    def in_shared_incident(self, shared: SharedIncident) -> AlertRecord:
        """Return the record with the labels of *shared*."""
        return replace(self, incident=shared.incident, together="yes", about=shared.title, shared_incident=shared)

    @property
    def key(self) -> RecordKey:
        """Its alert and subject."""
        return RecordKey(self.alert, self.subject)

    @property
    def follows_another_job(self) -> bool:
        """Whether its job has failed only because another job has."""
        return self.details is not None and (self.details.is_indirect or self.details.caused_by not in {(), self.job})

    @property
    def culprit(self) -> Subject:
        """The job that caused its shared incident; empty if the cause is no job."""
        details = self.shared_incident.details if self.shared_incident else None
        if details is None or details.kind != CauseKind.JOB.name:
            return ()
        return details.namespace, details.name

    @property
    def job(self) -> Subject:
        """Namespace and ID; empty if it is not about a job."""
        return self.subject[:2] if self.alert in BY_NAME and BY_NAME[self.alert].is_of_job else ()

    @property
    def run(self) -> str:
        """Of a family: the job that its message is about."""
        return self.evidence.run or self.argument

    @property
    def is_of_one_off_job(self) -> bool:
        """Whether it is about a batch job that Nomad collects by itself, or about a family of them."""
        is_periodic = self.definition is RUN_MISSED  # A restore can make such a job vanish too.
        return self.definition.is_of_runs and self.evidence.may_vanish and not is_periodic

    @property
    def has_newcomer(self) -> bool:
        """Whether it is about a lost client whose node pool has a new one."""
        return self.alert == CLIENT_DOWN.name and bool(self.evidence.names)

    @property
    def was_not_repeated(self) -> bool:
        """Whether it is about failed runs that no schedule repeats, and has ended without a success of the same work."""
        return self.ending is Ending.EXPIRED and self.definition is RUN_FAILED and bool(self.evidence.expires_at)

    @property
    def is_of_unreachable_region(self) -> bool:
        """Whether it only documents that nothing answered. `serve` sends no alert for that."""
        return self.details is not None and self.details.last_jobs is not None

    @property
    def is_known(self) -> bool:
        """Whether this release has the alert. Another release may have written the record."""
        return self.alert in BY_NAME and len(self.subject) == len(BY_NAME[self.alert].subject)

    @property
    def subjects(self) -> tuple[str, ...]:
        """The value of each label in `SUBJECTS`."""
        named = {"zone": self.zone} | dict(zip(self.definition.subject, self.subject, strict=True))
        return tuple(named.get(name, "") for name in SUBJECTS)

    @property
    def title(self) -> str:
        """The title that its finding gave it; "" if it has the usual title of its alert."""
        title = self.argument if self.definition.has_title else self.brief.title
        return title[:_TITLE_LETTERS_MAX]

    @property
    def stated_cause(self) -> str:
        """The cause, with a note if the record has expired. The "resolved" notification carries it."""
        return f"{EXPIRED} {self.cause}"[:CAUSE_LETTERS_MAX] if self.ending is Ending.EXPIRED else self.cause

    @property
    def plain_cause(self) -> str:
        """The cause without `CAUSE_MARK`."""
        return (self.details.unmarked if self.details else "") or self.cause

    def text(self, place: Place) -> str:
        """Return the cause, and the commands to run at *place*."""
        return description_of(self.definition, self.stated_cause, self._fields(), place, TEXT_BYTES_MAX)

    def advice(self, place: Place) -> Advice:
        """Return the one command to run at *place*, and the other parts of the advice."""
        return advice_of(self.definition, self._fields(), place)

    def _fields(self) -> dict[str, str]:
        details = self.details or CauseDetails()
        return fields_of(
            self.definition,
            (self.subject[0], self.run) if details.is_of_family else self.subject,
            self.run if details.is_of_family else self.argument,
            revert_to=details.revert_to,
            has_logs=details.has_logs,
            has_survivor=details.has_survivor,
        )


def listed(names: Iterable[str]) -> str:
    """Return the first *names* in order, and the number of the others."""
    ordered = sorted(names)
    more = f" and {len(ordered) - NAMES_MAX} more" if len(ordered) > NAMES_MAX else ""
    return ", ".join(ordered[:NAMES_MAX]) + more
