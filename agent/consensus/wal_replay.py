"""Reads the files of a Raft log at the start, and returns what they hold.

If the last bytes of the newest segment are not a complete record, they are cut off, with a warning:

- A torn write was never acknowledged, so nothing is lost.
- A damaged last record may have been acknowledged. The file `recovering` notes that before the cut, and the server does
  not vote until it is healed (`engine/healing`). The bytes are kept in `last-record.damaged-N`.

Everything else raises a ConfigError with file and offset: damage elsewhere, a missing segment (the vote file names the
newest), a term that is too old, or a file of another cluster.
"""

import logging
import os
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from agent.consensus import wal_format as layout
from agent.consensus.codec import CodecError, CommandKind
from agent.consensus.durable_files import replace_durably, sync_file
from agent.consensus.identity import decode_identity
from agent.consensus.raft_log import REMEDY, LogEntry, mark
from agent.consensus.wal_format import Damage, Record, RecordKind, Tail, TailKind, Vote
from agent.errors import ConfigError
from telemetry.shared.damaged_files import path_to_keep

DAMAGE_FILE = "recovering"


@dataclass(slots=True)
class Segment:
    """One file of the log."""

    sequence: int
    path: Path
    begin: int  # the offset of its first record
    size_bytes: int  # up to the last sync
    last_index: int = 0  # the highest index in any of its records


@dataclass(slots=True)
class Replayed:
    """What the files hold. `entries` is empty if the log has no first record yet."""

    folder: Path
    vote: Vote
    damage: Damage | None
    segments: list[Segment] = field(default_factory=list)
    entries: list[LogEntry] = field(default_factory=list)
    appended_ms: list[int] = field(default_factory=list)
    identities: dict[int, tuple[str, str]] = field(default_factory=dict)  # place and cluster id, by the entry's index


def segment_path(folder: Path, sequence: int) -> Path:
    """Return the file of a segment."""
    return folder / f"log-{sequence:020d}.wal"


def replay(folder: Path, logger: logging.Logger) -> Replayed:
    """Read the log in *folder*; raises ConfigError."""
    log = Replayed(folder, read_vote(folder), _read_damage(folder))
    for leftover in [*folder.glob("*.wal.tmp"), *folder.glob(f"{DAMAGE_FILE}.tmp")]:
        leftover.unlink()
    paths, named = sorted(folder.glob("log-*.wal")), segment_path(folder, log.vote.newest_segment)
    if log.vote.newest_segment and (not paths or paths[-1].name < named.name):
        raise _refusal(named, 0, "the newest segment of the Raft log is missing")
    last = len(paths) - 1  # the segment with the last record: an empty one is begun as soon as one is full
    while last > 0 and layout.holds_nothing(paths[last].read_bytes()):
        last -= 1
    for number, path in enumerate(paths):
        data = path.read_bytes()
        offset = _read_segment(log, path, data)
        if offset < len(data):
            if number < last or layout.find_record(data, offset + 1):
                raise _refusal(path, offset, "a record of the Raft log is damaged and others follow it")
            tail = layout.judge_tail(data, offset)
            if tail.kind is TailKind.SEVERAL or (tail.kind is TailKind.TORN and number < len(paths) - 1):
                raise _refusal(path, offset, "a record of the Raft log is damaged that was whole once")
            _cut(log, tail, len(data) - offset, logger)
    _check(log)
    return log


def _read_segment(log: Replayed, path: Path, data: bytes) -> int:
    """Add a segment's whole records to *log*, and return where they end."""
    head = layout.read_segment_header(data)
    if head is None:
        raise _refusal(path, 0, "not the header of a Raft log segment")
    if log.segments and head.sequence != log.segments[-1].sequence + 1:
        raise _refusal(path, 0, f"segment {head.sequence} follows {log.segments[-1].sequence}: one is missing")
    if head.cluster_id:
        _require_same((f"{path}: offset {layout.CLUSTER_AT}", head.cluster_id), _identity_of_vote(log))
    segment = Segment(head.sequence, path, head.size_bytes, head.size_bytes)
    log.segments.append(segment)
    while (record := layout.read_record(data, segment.size_bytes)) is not None:
        _take(log, record, path, segment.size_bytes)
        segment.last_index, segment.size_bytes = max(segment.last_index, record.index), record.end
    return segment.size_bytes


def _take(log: Replayed, record: Record, path: Path, offset: int) -> None:
    entries, index = log.entries, record.index
    # Compaction deletes old segments, so the first record can have any index, and a truncation can reach before it.
    if record.kind == RecordKind.ENTRY and (not entries or index == entries[-1][1] + 1):
        entries.append((record.payload, index, record.term))
        log.appended_ms.append(record.wall_ms)
        if record.payload[:1] == bytes([CommandKind.IDENTITY]):
            try:
                log.identities[index] = (f"{path}: offset {offset}", decode_identity(record.payload))
            except CodecError as error:
                raise _refusal(path, offset, f"the Raft log holds damage: {error}") from error
    elif record.kind == RecordKind.TRUNCATE and (not entries or index <= entries[-1][1]):
        keep = max(0, index - entries[0][1]) if entries else 0
        del entries[keep:], log.appended_ms[keep:]
        log.identities = {at: recorded for at, recorded in log.identities.items() if at < index}
    elif record.kind == RecordKind.RESET:
        log.entries, log.appended_ms, log.identities = [mark(index, record.term)], [record.wall_ms], {}
    else:
        last = entries[-1][1] if entries else 0
        raise _refusal(path, offset, f"record kind={record.kind} index={index} does not follow index {last}")


def _cut(log: Replayed, tail: Tail, cut_bytes: int, logger: logging.Logger) -> None:
    """Cut off what follows the last whole record."""
    segment, torn = log.segments[-1], tail.kind is TailKind.TORN
    if not torn:
        _note_damage(log, tail, cut_bytes)
        record = segment.path.read_bytes()[segment.size_bytes :]
        replace_durably(path_to_keep(log.folder / "last-record", record), record)
    os.truncate(segment.path, segment.size_bytes)
    sync_file(segment.path)  # else a crash during the next write could bring the old bytes back
    logger.warning(
        "raft: cut %s off the log file=%s offset=%d bytes=%d last_index=%d",
        "a torn write, which was never acknowledged," if torn else "its damaged last record",
        *(segment.path, segment.size_bytes, cut_bytes, log.entries[-1][1] if log.entries else 1),
    )


def _note_damage(log: Replayed, tail: Tail, cut_bytes: int) -> None:
    """Write down durably what the damaged record may have held, together with what was lost earlier."""
    segment, kept, single = log.segments[-1], 0, tail.records_max == 1
    if log.entries:
        kept = log.entries[-1][1]
        _require_term(log, max(1, log.entries[-1][2]))
    elif len(log.segments) > 1 or segment.size_bytes != segment.begin or not single:
        raise _no_record(segment)  # a log's only record must be its initial record
    elif segment.sequence == 1 and log.vote.term == 0:
        return  # the very first start: nothing was acknowledged
    place, lost, term = (str(segment.path), segment.size_bytes), kept + tail.records_max, log.vote.term
    if (before := log.damage) is not None:
        lost, term = max(lost, before.lost_index), max(term, before.term)
        single = single and before.single and (before.file, before.offset) == place
    log.damage = Damage(*place, cut_bytes, kept, lost, term, single)
    replace_durably(log.folder / DAMAGE_FILE, replace(log.damage, file=segment.path.name).encode())


def _check(log: Replayed) -> None:
    emptied = log.damage is not None and log.damage.kept_index == 0
    if log.segments and not log.entries and not emptied and (log.segments[-1].sequence > 1 or log.vote.term > 0):
        raise _no_record(log.segments[0])
    given = list(log.identities.values())
    for identity in given:
        _require_same(identity, _identity_of_vote(log) if log.vote.cluster_id else given[0])
    _require_term(log, log.entries[-1][2] if log.entries else 0)


def _identity_of_vote(log: Replayed) -> tuple[str, str]:
    return f"{log.folder / 'vote'}: offset 0", log.vote.cluster_id


def _require_same(found: tuple[str, str], known: tuple[str, str]) -> None:
    """Compare two (location, cluster id) pairs."""
    if found[1] != known[1]:
        raise ConfigError(
            f"{found[0]}: the Raft log is of cluster {found[1]} here, and of {known[1] or 'a cluster without an id'} by "
            f"{known[0]}: one of the two was copied from another cluster; {REMEDY}"
        )


def _require_term(log: Replayed, seen: int) -> None:
    """Refuse an old vote file. Withholding votes up to *seen* would not do: the server may have voted in later terms."""
    if log.vote.term < seen:
        says = f"says term {log.vote.term}" if log.vote.term else "is missing"
        why = f"but the Raft log has seen term {seen}, and a vote since could be given twice"
        raise _refusal(log.folder / "vote", 0, f"the file of term and vote {says}, {why}")


def read_vote(folder: Path) -> Vote:
    """Return term, vote and cluster id of the log in *folder*; raises ConfigError."""
    try:
        return Vote.decode((folder / "vote").read_bytes())
    except FileNotFoundError:
        return Vote(0, None)
    except ValueError as error:
        raise _refusal(folder / "vote", 0, f"the file of term and vote is damaged ({error})") from error


def _read_damage(folder: Path) -> Damage | None:
    try:
        damage = Damage.decode((folder / DAMAGE_FILE).read_bytes())
    except FileNotFoundError:
        return None
    except ValueError as error:
        raise _refusal(folder / DAMAGE_FILE, 0, f"the note of what the Raft log lost is damaged ({error})") from error
    return replace(damage, file=str(folder / damage.file))


def _no_record(segment: Segment) -> ConfigError:
    return _refusal(segment.path, segment.begin, "the Raft log holds no record to begin with")


def _refusal(path: Path, offset: int, what: str) -> ConfigError:
    return ConfigError(f"{path}: offset {offset}: {what}; {REMEDY}")
