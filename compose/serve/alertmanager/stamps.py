"""The annotation from which a `serve` without state rebuilds the record of an alert. Pure.

Some receivers print every annotation, so it is short, and repeats no text that the alert has elsewhere.
"""

from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from alert_rules.queries.dialect import ABOUT, INCIDENT, TOGETHER
from compose.alertmanager_api.api import ListedAlert
from compose.serve.messages.writer import AFFECTED_JOBS
from telemetry.alerting.advice import plain_text
from telemetry.alerting.records import (
    AlertEvidence,
    AlertRecord,
    Brief,
    CauseDetails,
    Ending,
    IncidentDetails,
    SharedIncident,
    Subject,
)
from telemetry.alerting.stored import renamed
from telemetry.nomad.masking import public_url

STAMP = "__outrider__"


class Signature(NamedTuple):
    """Which process last posted an alert and when, and whether it saw the fault then."""

    instance: str
    at: float
    confirms: bool


class Stamped(NamedTuple):
    """What a stamp says."""

    record: AlertRecord
    posted_at: float
    signature: Signature


class _Incident(NamedTuple):
    key: str
    since: float
    opened_at: float
    is_page: bool
    details: IncidentDetails


class _Stamp(msgspec.Struct, array_like=True, kw_only=True, tag=1):
    """The tag is the format's version. A later release may add fields at the end."""

    place: tuple[str, str]
    signature: Signature
    posted_at: float
    alert: str
    subject: Subject
    opened_at: float
    number: int
    cause: tuple[int, int]
    """Where the cause stands in the description."""
    argument: str
    evidence: AlertEvidence
    details: CauseDetails
    is_flapping: bool
    ended_at: float
    ending: Ending | None
    incident: _Incident | None


_DECODER = msgspec.json.Decoder(_Stamp)


def stamp_of(stamped: Stamped, description: str, place: tuple[str, str]) -> str:
    """Return the annotation. *place* is the cluster and the region."""
    record = stamped.record
    incident = None
    if shared := record.shared_incident:
        details = replace(shared.details or IncidentDetails(), jobs=(), has_more_jobs=False, first_lines=())
        incident = _Incident(shared.key, round(shared.since), shared.opened_at, shared.is_page, details)
    start = description.find(plain_text(record.cause))
    stamp = _Stamp(
        place=place,
        signature=stamped.signature,
        posted_at=round(stamped.posted_at, 1),
        alert=record.alert,
        subject=record.subject,
        opened_at=record.opened_at,
        number=record.number,
        cause=(start, start + len(record.cause)) if start >= 0 else (0, 0),
        argument=record.argument,
        evidence=record.evidence,
        details=replace(record.details or CauseDetails(), unmarked="", brief=_without_texts(record.brief)),
        is_flapping=record.is_flapping,
        ended_at=record.ended_at,
        ending=record.ending,
        incident=incident,
    )
    return msgspec.json.encode(stamp).decode()


def read_stamp(alert: ListedAlert, place: tuple[str, str]) -> Stamped | None:
    """Return what the stamp of *alert* says, or None if it is from another place. Raises msgspec.MsgspecError."""
    stamp = _DECODER.decode(alert.annotations[STAMP])
    if stamp.place != place:
        return None
    labels = alert.labels
    record = AlertRecord(
        alert=stamp.alert,
        subject=stamp.subject,
        opened_at=stamp.opened_at,
        number=stamp.number,
        incident=labels.get(INCIDENT, ""),
        together=labels.get(TOGETHER, ""),
        about=labels.get(ABOUT, ""),
        owner=(labels.get("team", ""), labels.get("severity", ""), public_url(labels.get("runbook", ""))),
        zone=labels.get("datacenter", ""),
        cause=alert.annotations.get("description", "")[slice(*stamp.cause)],
        argument=stamp.argument,
        evidence=stamp.evidence,
        details=replace(stamp.details, brief=replace(stamp.details.brief, cause=alert.annotations.get("cause", ""))),
        is_flapping=stamp.is_flapping,
        ended_at=stamp.ended_at,
        ending=stamp.ending,
    )
    if stamp.incident and record.together:
        shared = SharedIncident(
            record.incident, record.about, jobs=alert.annotations.get(AFFECTED_JOBS, ""), **stamp.incident._asdict()
        )
        record = replace(record, shared_incident=shared)
    return Stamped(renamed(record), stamp.posted_at, stamp.signature)


def _without_texts(brief: Brief) -> Brief:
    """Keep the stamp small. The other annotations have the texts."""
    return replace(brief, remedy="", cause="", step="", evidence="")
