"""Prepares records for a file or a peer, and completes the records that come from there. Pure.

Releases up to 0.4.0 stored only sentences. This is the only module that derives details from them. Its patterns describe
what those releases wrote, so they must not follow changes of today's wording.
"""

import re
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from telemetry.alerting.alerts import AT_RISK, JOB_DOWN, JOB_WAS_DOWN, SERVER_UNHEALTHY
from telemetry.alerting.causes import CauseKind
from telemetry.alerting.records import AlertRecord, CauseDetails, IncidentDetails, RecordKey, SharedIncident

_NEVER_RAN = re.compile("does not exist|driver failure|waits for the (old|download)")
_GOOD_VERSION = re.compile(r" To go back, revert to version ([0-9]{1,18})\.\Z")
_SERVER = re.compile(r"(?:^|\. )Server (\S+) ")
_SOURCES = frozenset({"autopilot", "raft"})
_CLIENTS = re.compile(r"Clients? (?:(?P<names>.*) )?(?:is|are) (?:lost|(?P<cut>cut off from the servers)):")


def packed(records: Iterable[AlertRecord]) -> list[AlertRecord]:
    """Return *records* with the details of each incident only once. An incident can have thousands of records."""
    seen = set()
    result = []
    for record in records:
        if record.shared_incident is None:
            result.append(record)
        elif record.shared_incident.identity in seen:
            result.append(replace(record, shared_incident=replace(record.shared_incident, details=None)))
        else:
            seen.add(record.shared_incident.identity)
            result.append(record)
    return result


def unpacked(records: Sequence[AlertRecord]) -> list[AlertRecord]:
    """Return *records* with all their details, whichever release wrote them."""
    incidents = {
        each.shared_incident.identity: each.shared_incident.details
        for each in records
        if each.shared_incident and each.shared_incident.details
    }
    result = []
    for record in records:
        shared = record.shared_incident
        if shared is not None:
            if shared.identity not in incidents:
                incidents[shared.identity] = _former_incident(shared)
            shared = replace(shared, details=incidents[shared.identity])
        details = record.details or former_details(record.cause)
        result.append(_with_servers(replace(renamed(record), shared_incident=shared, details=details)))
    return result


def renamed_key(key: RecordKey) -> RecordKey:
    """Return today's form of a stored *key*. Release 0.7.0 stored NomadJobWasDown as NomadJobDown with an empty group."""
    if key.alert == JOB_DOWN.name and key.subject[2:] == ("",):
        return RecordKey(JOB_WAS_DOWN.name, key.subject[:2])
    return key


def renamed(record: AlertRecord) -> AlertRecord:
    """Return a stored *record* with its `renamed_key`."""
    key = renamed_key(record.key)
    return record if key == record.key else replace(record, alert=key.alert, subject=key.subject)


def _with_servers(record: AlertRecord) -> AlertRecord:
    """Complete a warning about the servers. Up to 0.6.0, `names` had its sources, and only its text had the servers."""
    evidence = record.evidence
    if record.alert not in {AT_RISK.name, SERVER_UNHEALTHY.name} or evidence.reported is not None:
        return record
    if evidence.names and _SOURCES.issuperset(evidence.names):
        evidence = replace(evidence, names=(), sources=evidence.names)
    if record.alert == AT_RISK.name:
        servers = tuple(_SERVER.findall(record.cause))
        evidence = replace(evidence, names=evidence.names or servers, reported=servers)
    return replace(record, evidence=evidence)


def former_details(cause: str) -> CauseDetails:
    """Return the details of a cause that was stored without them.

    Only a dependency leads into another namespace. The sentence may have truncated that name, so it counts as unknown.
    """
    version = _GOOD_VERSION.search(cause)
    return CauseDetails(
        has_unknown_namespaces="This job depends on " in cause,
        revert_to=int(version[1]) if version else None,
        has_logs=_NEVER_RAN.search(cause) is None,
        unmarked=cause.replace("Cause: ", "", 1) if "Cause: " in cause else "",
    )


def _former_incident(shared: SharedIncident) -> IncidentDetails:
    """Return the details of an incident that was stored without them. Its key was never truncated."""
    kind, _, name = shared.key.partition(" ")
    namespace = ""
    if kind not in CauseKind.__members__:
        kind = ""
    elif kind == CauseKind.JOB.name:
        namespace, _, name = name.partition("/")
    elif kind == CauseKind.VARIABLE.name:
        name, _, namespace = name.rpartition(" in namespace ")
    elif kind == CauseKind.CLIENTS.name and (clients := _CLIENTS.match(shared.title)):
        name = clients["names"] or ""
        if clients["cut"]:
            kind = CauseKind.CUT.name
    jobs = []
    for entry in shared.jobs.removesuffix(" and more").split(", "):
        job_namespace, _, job = entry.partition("/")
        if job:
            jobs.append((job_namespace, job))
    return IncidentDetails(
        kind=kind, name=name, namespace=namespace, jobs=tuple(jobs), has_more_jobs=shared.jobs.endswith(" and more")
    )
