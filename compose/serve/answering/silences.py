"""A silence by its subject, as the web pages show it and `--notify` stores it. Pure. Times are Unix seconds."""

import secrets
from enum import Enum

import msgspec

from compose.alertmanager_api.job_patterns import matches_job
from compose.serve.incidents.incident import Incident, Member
from telemetry.alerting.alerts import AT_RISK, OUTAGE
from telemetry.alerting.records import AlertRecord, Subject

_AGENT_LABELS = frozenset({"agent", "client", "server"})
_CLOCK_SECONDS = 60.0


class SilenceKind(Enum):
    """What a silence is about. The value is stored."""

    JOB = "job"
    """A job, and the outages that it causes while it is down."""
    AGENT = "agent"
    REGION = "region"
    """Only the warnings."""
    INCIDENT = "incident"
    OTHER = "other"
    """Any other silence in Alertmanager. Its subject is a description."""


class LocalSilence(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """*subject* is a job's namespace and ID, an agent's name, or the number of a shared incident."""

    id: str
    kind: SilenceKind
    subject: Subject = ()
    starts_at: float
    ends_at: float
    created_by: str = ""
    comment: str = ""
    with_risk: bool = False
    """Whether a server's silence covers the warning about the quorum too, while only this server is missing."""
    faults: tuple[Subject, ...] = ()
    """The `fault_of` each alert of the incident, so that a relapse stays quiet too."""
    covers_pages: bool = True
    """False for the silence of an incident that is only a warning."""
    is_pattern: bool = False
    """Whether the job's ID is a pattern. Otherwise `*` is a letter of the ID."""

    def is_active(self, now: float) -> bool:
        """Return whether it applies *now*. A clock that is set back must not make it longer."""
        return self.starts_at - _CLOCK_SECONDS <= now < self.ends_at

    def is_about(self, subject: Subject) -> bool:
        """Return whether it names the job or the agent, or has a pattern that matches the job."""
        if self.is_pattern and len(subject) == len(self.subject):
            return subject[0] == self.subject[0] and matches_job(self.subject[1], subject[1])
        return subject == self.subject

    def covers(self, incident: Incident, member: Member, *, is_notified: bool) -> bool:
        """Return whether it keeps *member* quiet. Nothing hides the first page about a lost quorum or leader."""
        record = member.record
        if record.alert in OUTAGE and not is_notified:
            return False
        match self.kind:
            case SilenceKind.JOB:
                return bool(record.job) and (self.is_about(record.job) or self.is_about(member.caused_by))
            case SilenceKind.AGENT:
                is_its_risk = self.with_risk and record.definition is AT_RISK and self.subject == member.caused_by
                return is_its_risk or self.subject == _agent_of(record)
            case SilenceKind.REGION:
                return not member.is_page and not record.alert.startswith("Outrider")
            case SilenceKind.INCIDENT:
                is_member = (bool(incident.shared) and self.subject == (incident.group,)) or fault_of(
                    record
                ) in self.faults
                return is_member and (self.covers_pages or not member.is_page)
        return False


def new_silence(kind: SilenceKind, subject: Subject, now: float, seconds: float, person: str) -> LocalSilence:
    """Return a silence that begins *now*. It has no effect until it is added."""
    return LocalSilence(
        id=secrets.token_hex(6), kind=kind, subject=subject, starts_at=now, ends_at=now + seconds, created_by=person
    )


def fault_of(record: AlertRecord) -> Subject:
    """Return the alert's name, followed by its job or its other subject."""
    return (record.alert, *(record.job or record.subject))


def _agent_of(record: AlertRecord) -> Subject:
    labels = record.definition.subject
    return record.subject[:1] if labels and labels[0] in _AGENT_LABELS else ()
