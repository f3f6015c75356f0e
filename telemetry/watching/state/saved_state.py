"""What an exporter keeps across a restart, and its formats. Format 3 has more fields than format 2."""

from collections import defaultdict
from typing import Literal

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
from telemetry.nomad.masking import without_logins
from telemetry.shared.formats import PEER_NUMBER, Format, stamp_in, stamped
from telemetry.watching.state.peer_views import Standing

BYTES_MAX = 64 * 1024 * 1024


class SavedState(msgspec.Struct, frozen=True):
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


class _Version1(msgspec.Struct, frozen=True):
    """Version 1 of the state file.

    Each entry begins with namespace, job and group. An entry of *served* ends with the Raft index of a job version that
    has served.
    """

    version: Literal[1]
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


_DECODER = msgspec.json.Decoder(SavedState)
_FORMER_DECODER = msgspec.json.Decoder(_Version1)


def encoded(saved_state: SavedState) -> bytes:
    """Return the content of the state file."""
    return Format.CHECKS.encoded(_packed(saved_state))


def encoded_for_peer(saved_state: SavedState) -> bytes:
    """Return a body of `/state`."""
    return stamped(_packed(saved_state), PEER_NUMBER)


def _packed(saved_state: SavedState) -> SavedState:
    return replace(saved_state, records=packed(saved_state.records))


def decoded(content: bytes) -> SavedState:
    """Return the state in *content*. Raises ValueError."""
    try:
        number = stamp_in(content).number
        if number == 1:
            return _FORMER_DECODER.decode(content).migrated()
        found = _DECODER.decode(without_logins(content) if number == 2 else content)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ValueError(str(error)) from None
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
