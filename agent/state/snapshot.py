"""Encodes and decodes the state, for snapshots on disk and for followers that lag behind.

Layout: 4 bytes of magic, 1 of version, 4 of CRC-32 of the rest (big-endian), then MessagePack. Equal states give equal
bytes. Indexes and counters are rebuilt. A job that many allocations share is written once and shared again after
loading: for a batch of a thousand, their jobs would be nine tenths of the file.

Version 2 divides the objects into compressed chunks by when they were created. Most chunks do not change between two
snapshots, and are not encoded again. Version 1 has no chunks; it is the form of a state before its `Upgrade`.
"""

import struct
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from operator import attrgetter

import msgspec

from agent.model.alloc import Allocation
from agent.model.autopilot import AutopilotConfig
from agent.model.base import Model
from agent.model.evaluation import Evaluation
from agent.model.job import Job, JobSummary
from agent.model.kinds import Packed, pack, unpack
from agent.model.node import Node
from agent.model.records import Record
from agent.state.indexes import index_allocs, index_evals, index_jobs, index_records
from agent.state.maps import Map
from agent.state.store import Staged, State, Table

MAGIC = b"ORST"
VERSION = 2
_HEADER_BYTES = len(MAGIC) + 1 + 4
_CHUNK_INDEXES = 1024
_UNPACKED_BYTES_MAX = 1 << 30
_ENCODED_AT_ONCE, _LOOKED_AT_ONCE = 16, 256
"""Items between two calls of `rest`: about 0.1 ms."""

Rest = Callable[[], None]


class _Part(Model, frozen=True):
    """Objects of the state; `job_pool` is referred to by position, -1 stands for no job."""

    nodes: list[Node]
    job_pool: list[Job]
    versions: list[list[int]]
    summaries: list[JobSummary]
    evals: list[Evaluation]
    allocs: list[Allocation]
    alloc_jobs: list[int]
    records: list[Packed] | None = None


class _Image(_Part, frozen=True, kw_only=True):
    """A state without its derived data. Each of `chunks` is a compressed `_Part`."""

    index: int
    table_indexes: dict[str, int]
    requests: list[tuple[str, bytes]]
    requests_seen: int
    autopilot: AutopilotConfig = AutopilotConfig()
    index_offset: int = 0
    restored_at: int = 0
    staged: Staged | None = None
    chunks: list[bytes] | None = None


@dataclass(slots=True)
class _Objects:
    """The objects of one chunk. Comparing two is quick, because unchanged objects are identical."""

    nodes: list[Node] = field(default_factory=list)
    versions: list[tuple[Job, ...]] = field(default_factory=list)
    summaries: list[JobSummary] = field(default_factory=list)
    evals: list[Evaluation] = field(default_factory=list)
    allocs: list[Allocation] = field(default_factory=list)
    records: list[Record] = field(default_factory=list)


Chunks = dict[int, tuple[_Objects, bytes]]
"""The cache of encoded chunks that one `dump` passes to the next."""

_ENCODER = msgspec.msgpack.Encoder(order="deterministic")
_DECODER, _PART_DECODER = msgspec.msgpack.Decoder(_Image), msgspec.msgpack.Decoder(_Part)
_ID = attrgetter("id")


def dump(state: State, rest: Rest = lambda: None, known: Chunks | None = None) -> bytes:
    """Return *state* as bytes; *rest* is called after every few items, and may sleep. Updates *known*."""
    known = {} if known is None else known
    divided = _divided(state, _CHUNK_INDEXES if state.upgraded else 1 << 64, rest)
    inline = _Objects() if state.upgraded else divided.pop(0, _Objects())
    for number in known.keys() - divided.keys():
        del known[number]
    for number, objects in divided.items():
        if number not in known or known[number][0] != objects:
            known[number] = objects, zlib.compress(_encoded(_part(objects, rest), rest), 1)
    image = _Image(
        **msgspec.structs.asdict(_part(inline, rest)),
        index=state.index,
        table_indexes={table.value: index for table, index in state.table_indexes.items()},
        requests=[(id_, state.results[id_]) for _, id_ in sorted(state.request_order.items())],
        requests_seen=state.requests_seen,
        autopilot=state.autopilot,
        index_offset=state.index_offset,
        restored_at=state.restored_at,
        staged=state.staged,
        chunks=[known[number][1] for number in sorted(divided)],
    )
    payload = _encoded(image, rest)
    return b"".join(
        (MAGIC, bytes((VERSION if state.upgraded else 1,)), zlib.crc32(payload).to_bytes(4, "big"), payload)
    )


def _divided(state: State, indexes: int, rest: Rest) -> dict[int, _Objects]:
    found: dict[int, _Objects] = defaultdict(_Objects)

    def each[T](items: Iterable[T]) -> Iterator[T]:
        return _with_pauses(items, rest, _LOOKED_AT_ONCE)

    for node in each(state.nodes_by_id.values()):
        found[node.create_index // indexes].nodes.append(node)
    for versions in each(state.versions_by_key.values()):
        found[versions[0].create_index // indexes].versions.append(versions)
    for summary in each(state.summaries_by_key.values()):
        found[summary.create_index // indexes].summaries.append(summary)
    for evaluation in each(state.evals_by_id.values()):
        found[evaluation.create_index // indexes].evals.append(evaluation)
    for alloc in each(state.allocs_by_id.values()):
        found[alloc.create_index // indexes].allocs.append(alloc)
    for record in each(record for table in state.records.values() for record in table.values()):
        found[record.create_index // indexes].records.append(record)
    return found


def _part(objects: _Objects, rest: Rest) -> _Part:
    pool = _Pool()
    versions = sorted(objects.versions, key=lambda kept: kept[0].key)
    allocs = sorted(objects.allocs, key=_ID)
    return _Part(
        nodes=sorted(objects.nodes, key=_ID),
        versions=[[pool.place(job) for job in kept] for kept in _with_pauses(versions, rest)],
        summaries=sorted(objects.summaries, key=attrgetter("namespace", "job_id")),
        evals=sorted(objects.evals, key=_ID),
        allocs=[msgspec.structs.replace(alloc, job=None) for alloc in _with_pauses(allocs, rest)],
        alloc_jobs=[-1 if alloc.job is None else pool.place(alloc.job) for alloc in _with_pauses(allocs, rest)],
        job_pool=pool.jobs,
        records=sorted(map(pack, _with_pauses(objects.records, rest))),
    )


def _encoded(part: _Part, rest: Rest) -> bytes:
    """Return *part* as MessagePack. Each item is encoded by itself: no other thread runs during a call of the encoder."""
    out = [_head(len(part.__struct_fields__), 0x80, 0xDE)]
    for name, value in zip(part.__struct_encode_fields__, msgspec.structs.astuple(part), strict=True):
        out.append(_ENCODER.encode(name))
        if isinstance(value, list):
            out.append(_head(len(value), 0x90, 0xDC))
            out += map(_ENCODER.encode, _with_pauses(value, rest))
        else:
            out.append(_ENCODER.encode(value))
    return b"".join(out)


def _with_pauses[T](items: Iterable[T], rest: Rest, steps: int = _ENCODED_AT_ONCE) -> Iterator[T]:
    for number, item in enumerate(items, start=1):
        if number % steps == 0:
            rest()
        yield item


def _head(count: int, short: int, long: int) -> bytes:
    """Return the MessagePack header of a list or map of *count* items.

    *short* and *long* are the type's first two codes.
    """
    if count < 16:
        return bytes((short | count,))
    return struct.pack(">BH", long, count) if count < 1 << 16 else struct.pack(">BI", long + 1, count)


def load(data: bytes) -> State:
    """Return the state in *data*; raises ValueError that says what is wrong when it is not one, or damaged."""
    if len(data) < _HEADER_BYTES or data[:4] != MAGIC:
        raise ValueError(f"not a snapshot of the state: it begins with {data[:4].hex() or 'nothing'}")
    if not 1 <= data[4] <= VERSION:
        raise ValueError(f"snapshot version {data[4]}, this server knows {VERSION}")
    payload = memoryview(data)[_HEADER_BYTES:]
    if zlib.crc32(payload) != int.from_bytes(data[5:_HEADER_BYTES], "big"):
        raise ValueError(f"damaged snapshot: the checksum of its {len(payload)} bytes does not match")
    try:
        image = _DECODER.decode(payload)
        return _rebuild(image, _joined(_parts(image)), upgraded=data[4] > 1)
    except (msgspec.MsgspecError, zlib.error, LookupError, UnicodeDecodeError) as error:
        raise ValueError(f"damaged snapshot: {error}") from error


def _parts(image: _Image) -> Iterator[_Part]:
    yield image
    left = _UNPACKED_BYTES_MAX
    for chunk in image.chunks or ():
        unpacked = zlib.decompressobj().decompress(chunk, left + 1)
        left -= len(unpacked)
        if left < 0:
            raise ValueError(f"the snapshot unpacks to more than {_UNPACKED_BYTES_MAX} bytes")
        yield _PART_DECODER.decode(unpacked)


def _joined(parts: Iterable[_Part]) -> _Objects:
    found, shared = _Objects(), _Pool()
    for part in parts:
        pool = part.job_pool
        for place in set(part.alloc_jobs) - {-1}:
            pool[place] = shared.jobs[shared.place(pool[place])]
        found.nodes += part.nodes
        found.versions += [tuple(map(pool.__getitem__, kept)) for kept in part.versions]
        found.summaries += part.summaries
        found.evals += part.evals
        found.records += map(unpack, part.records or ())
        found.allocs += [
            msgspec.structs.replace(alloc, job=pool[place] if place >= 0 else None)
            for alloc, place in zip(part.allocs, part.alloc_jobs, strict=True)
        ]
    return found


def _rebuild(image: _Image, objects: _Objects, *, upgraded: bool) -> State:
    versions = {kept[0].key: kept for kept in objects.versions}
    by_node, by_job, by_eval, live, usage = index_allocs(objects.allocs)
    job_evals, open_evals = index_evals(objects.evals)
    statuses, system_keys = index_jobs([kept[0] for kept in objects.versions])
    records, owners = index_records(objects.records)
    first = image.requests_seen - len(image.requests)
    return State(
        index=image.index,
        table_indexes=Map({Table(name): index for name, index in image.table_indexes.items()}),
        nodes_by_id=Map((node.id, node) for node in objects.nodes),
        jobs_by_key=Map({key: kept[0] for key, kept in versions.items()}),
        versions_by_key=Map(versions),
        summaries_by_key=Map(((summary.namespace, summary.job_id), summary) for summary in objects.summaries),
        evals_by_id=Map((evaluation.id, evaluation) for evaluation in objects.evals),
        allocs_by_id=Map((alloc.id, alloc) for alloc in objects.allocs),
        node_allocs=by_node,
        job_allocs=by_job,
        eval_allocs=by_eval,
        job_evals=job_evals,
        live_allocs=live,
        open_evals=open_evals,
        node_usage=usage,
        job_statuses=statuses,
        system_keys=system_keys,
        records=records,
        owners=owners,
        upgraded=upgraded,
        results=Map(dict(image.requests)),
        request_order=Map({first + place: id_ for place, (id_, _) in enumerate(image.requests)}),
        requests_seen=image.requests_seen,
        autopilot=image.autopilot,
        index_offset=image.index_offset,
        restored_at=image.restored_at,
        staged=image.staged,
    )


class _Pool:
    """Jobs by their first position."""

    def __init__(self) -> None:
        self.jobs: list[Job] = []
        self._places: dict[tuple[str, str, int], tuple[int, ...]] = {}

    def place(self, job: Job) -> int:
        """Return the position of *job*, adding it if an equal one is not there."""
        key = (job.namespace, job.id, job.modify_index)
        alike = self._places.get(key, ())
        for place in alike:
            if self.jobs[place] is job or self.jobs[place] == job:
                return place
        self._places[key] = (*alike, len(self.jobs))
        self.jobs.append(job)
        return len(self.jobs) - 1
