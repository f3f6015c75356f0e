"""What an exporter keeps across a restart, and its formats. Version 2 is written; version 1 is read too."""

from collections import defaultdict

import msgspec
from msgspec.structs import replace

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.records import NO_EVIDENCE, AlertEvidence, AlertRecord, Subject
from telemetry.alerting.stored import packed, unpacked
from telemetry.alerting.table import StoredPending
from telemetry.cluster.known_clients import KnownClient
from telemetry.cluster.servers import KnownServer
from telemetry.jobs.groups import GroupKey
from telemetry.jobs.policies.page import GroupState, GroupStatus
from telemetry.jobs.runs import StoredRuns
from telemetry.jobs.stored_groups import FailingService, StoredGroup
from telemetry.jobs.vanished import VanishedGroup
from telemetry.watching.state.peer_views import Standing

BYTES_MAX = 64 * 1024 * 1024


class SavedState(msgspec.Struct, frozen=True, tag_field="version", tag=2):
    """The alert records, and the evaluators' state that cannot be recovered from Nomad."""

    records: list[AlertRecord] = []
    groups: list[StoredGroup] = []
    servers: dict[str, KnownServer] = {}
    clients: dict[str, KnownClient] = {}
    client_addresses: dict[str, str] = {}
    started_at: float = 0.0
    """When the process started. This field is sent to peers, but is not saved in the state file."""
    vanished: list[VanishedGroup] = []
    drivers: dict[str, tuple[str, ...]] = {}
    runs: list[StoredRuns] = []
    consul_clients: list[str] = []
    term: int = 0
    pending: list[StoredPending] = msgspec.field(default_factory=list, name="waits")
    standing: Standing | None = None
    """Like `started_at`, it is only sent to peers."""
    signing_keys: list[str] = []
    """The IDs of the cluster's public keys."""


class _Version1(msgspec.Struct, frozen=True, tag_field="version", tag=1):
    """Version 1 of the state file.

    Each entry begins with namespace, job and group. An entry of *served* ends with the Raft index of a job version that
    has served.
    """

    passed: list[tuple[str, str, str, str]] = []
    served: list[tuple[str, str, str, int]] = []
    failing: list[tuple[str, str, str, str, str, float]] = []

    def migrated(self) -> SavedState:
        passed, failing = (
            defaultdict[GroupKey, list[str]](list),
            defaultdict[GroupKey, list[FailingService]](list),
        )
        for service in self.passed:
            passed[service[:3]].append(service[3])
        for failure in self.failing:
            failing[failure[:3]].append(FailingService(*failure[3:]))
        served, serving = {each[:3]: each[3] for each in self.served}, GroupStatus(GroupState.SERVING)
        return SavedState(
            groups=[StoredGroup(key, at, serving, (*passed[key],), (*failing[key],)) for key, at in served.items()]
        )


_DECODER = msgspec.json.Decoder(SavedState | _Version1)


def encoded(saved_state: SavedState) -> bytes:
    """Return *saved_state* as JSON."""
    return msgspec.json.encode(replace(saved_state, records=packed(saved_state.records)))


def decoded(content: bytes) -> SavedState:
    """Return the state in *content*. Raises ValueError."""
    try:
        found: SavedState | _Version1 = _DECODER.decode(content)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ValueError(str(error)) from None
    if isinstance(found, _Version1):
        return found.migrated()
    return _with_indexes(replace(found, records=unpacked(found.records)))


def _with_indexes(saved_state: SavedState) -> SavedState:
    """Give the pages of release 0.3.0 the Raft index of their group, so that a stop after it can be recognised."""
    paged = (each for each in saved_state.groups if each.status.state.is_paged)
    indexes: dict[Subject, int] = {each.key: max(each.index, each.floor) for each in paged}
    records = [
        replace(each, evidence=AlertEvidence(index=indexes[each.subject]))
        if each.alert == JOB_DOWN.name and each.subject in indexes and each.evidence == NO_EVIDENCE
        else each
        for each in saved_state.records
    ]
    return replace(saved_state, records=records)
