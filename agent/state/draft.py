"""The next state while one command is applied: the only mutable object in `agent.state`.

A draft keeps all indexes, counters and summaries in step with the tables, so that commands only insert and remove. It
lives for one command: `finish()` returns the new state and the changes, and a refused command drops it.
"""

from typing import Any, cast

import msgspec

from agent.model.alloc import Allocation, ClientStatus
from agent.model.base import AllocID, EvalID, JobKey, NodeID
from agent.model.command import Command
from agent.model.evaluation import Evaluation
from agent.model.job import ChildSummary, GroupSummary, Job, JobStatus, JobSummary, JobType
from agent.model.node import Node
from agent.model.records import Record, ServiceRegistration
from agent.state.indexes import wants_every_node
from agent.state.maps import Map, MapMutation
from agent.state.store import JOB_VERSIONS_MAX, NO_IDS, NO_RECORDS, REQUESTS_MAX, Changes, Ids, State, Table
from agent.state.usage import NOTHING, alloc_usage

_SUMMARY_FIELD: dict[str, str] = {
    ClientStatus.PENDING: "starting",
    ClientStatus.RUNNING: "running",
    ClientStatus.COMPLETE: "complete",
    ClientStatus.FAILED: "failed",
    ClientStatus.LOST: "lost",
    ClientStatus.UNKNOWN: "unknown",
}
LIVE_FIELDS = frozenset({"starting", "running", "unknown"})
"""Counts that fall when an allocation is removed. The others also count collected allocations, as in Nomad."""


def summary_field(client_status: str) -> str:
    """Return the name of the count in a GroupSummary for a client status; an unrecognized status counts as unknown."""
    return _SUMMARY_FIELD.get(client_status, "unknown")


class Draft:
    """The tables under change. Reads include earlier changes."""

    def __init__(self, state: State, index: int, at: int) -> None:
        self.state = state
        self.index = index
        self.at = at
        self.nodes = state.nodes_by_id  # no mutation: an unchanged table must stay the same object, see `NodeTable`
        self.jobs = state.jobs_by_key.mutate()
        self.versions = state.versions_by_key.mutate()
        self.summaries = state.summaries_by_key.mutate()
        self.evals = state.evals_by_id.mutate()
        self.allocs = state.allocs_by_id.mutate()
        self.node_allocs = state.node_allocs.mutate()
        self.job_allocs = state.job_allocs.mutate()
        self.eval_allocs = state.eval_allocs.mutate()
        self.job_evals = state.job_evals.mutate()
        self.live_allocs = state.live_allocs.mutate()
        self.open_evals = state.open_evals.mutate()
        self.usage = state.node_usage.mutate()
        self.autopilot = state.autopilot
        self.upgraded = state.upgraded
        self._records = state.records
        self._owners = state.owners.mutate()
        self._changed_records: dict[tuple[str, str], Record] = {}
        self._tables: set[Table] = set()
        # Dicts, because they preserve the order of the changes.
        self._nodes: dict[NodeID, None] = {}
        self._jobs: dict[JobKey, None] = {}
        self._evals: dict[EvalID, None] = {}
        self._allocs: dict[AllocID, None] = {}
        self._to_settle: dict[JobKey, bool] = {}

    # --- records

    def get[R: Record](self, kind: type[R], key: str) -> R | None:
        """Return one record, or None."""
        return cast("R | None", self._records.get(kind.table, NO_RECORDS).get(key))

    def put(self, record: Record) -> None:
        """Insert or replace a record, and set its indexes."""
        old = self.get(type(record), record.key)
        new = msgspec.structs.replace(
            record, create_index=old.create_index if old else self.index, modify_index=self.index
        )
        _move(self._owners, (old.table, old.owner) if old else None, (new.table, new.owner), new.key)
        self._set_table(new, self._records.get(new.table, NO_RECORDS).set(new.key, new))

    def remove(self, record: Record) -> None:
        """Remove a record if it is there."""
        old = self.get(type(record), record.key)
        if old is not None:
            _move(self._owners, (old.table, old.owner), None, old.key)
            self._set_table(old, self._records[old.table].delete(old.key))

    def _set_table(self, changed: Record, table: Map[str, Record]) -> None:
        self._records = self._records.set(changed.table, table) if table else self._records.delete(changed.table)
        self._changed_records[changed.table, changed.key] = changed
        self._tables.add(Table(changed.table))

    # --- nodes

    def put_node(self, node: Node) -> None:
        """Insert or replace a node; its modify index is this command's."""
        self.nodes = self.nodes.set(node.id, msgspec.structs.replace(node, modify_index=self.index))
        self._nodes[node.id] = None
        self._tables.add(Table.NODES)

    def remove_node(self, node_id: NodeID) -> None:
        """Remove a node; its allocations stay until they are collected."""
        self.nodes = self.nodes.delete(node_id)
        self._nodes[node_id] = None
        self._tables.add(Table.NODES)

    # --- jobs

    def put_job(self, job: Job, *, new_version: bool) -> None:
        """Insert or replace a job; remember it if it is a new version, and create its summary if there is none."""
        key = job.key
        kept = self.versions.get(key, ())
        self.jobs[key] = job
        self.versions[key] = (job, *(_still_kept(kept) if new_version else kept[1:]))
        self._jobs[key] = None
        self._tables.add(Table.JOBS)
        self._settle(key)
        self._see_summary(job)

    def set_stable(self, key: JobKey, version: int, *, stable: bool) -> None:
        """Set the stable flag of a retained job version."""
        self.versions[key] = kept = tuple(
            msgspec.structs.replace(job, stable=stable, modify_index=self.index) if job.version == version else job
            for job in self.versions[key]
        )
        self.jobs[key] = kept[0]
        self._jobs[key] = None
        self._tables.add(Table.JOBS)

    def remove_job(self, key: JobKey) -> None:
        """Remove a job with its versions and summary; evaluations and allocations stay until they are collected."""
        del self.jobs[key]
        del self.versions[key]
        del self.summaries[key]
        self._jobs[key] = None
        self._tables.update((Table.JOBS, Table.JOB_SUMMARIES))

    # --- evaluations

    def put_eval(self, evaluation: Evaluation) -> None:
        """Insert or replace an evaluation; update queued counts, and cancel unnecessary blocked evaluations."""
        old = self.evals.get(evaluation.id)
        new = msgspec.structs.replace(
            evaluation, create_index=old.create_index if old else self.index, modify_index=self.index
        )
        self._store_eval(old, new)
        if new.queued_allocations:
            self._set_queued(new.job_key, new.queued_allocations)
        if new.status == "complete" and not new.failed_tg_allocs:
            self._cancel_blocked(new)

    def touch_eval(self, eval_id: str) -> None:
        """Update the modify index of an evaluation whose plan was committed, so that its next reader waits for it.

        It is not listed as a change, because nobody needs to act on it.
        """
        old = self.evals.get(eval_id)
        if old is not None:
            self.evals[eval_id] = msgspec.structs.replace(old, modify_index=self.index)
            self._tables.add(Table.EVALS)

    def remove_eval(self, eval_id: str) -> None:
        """Remove an evaluation if it is there."""
        old = self.evals.get(eval_id)
        if old is not None:
            self._store_eval(old, None)

    # --- allocations

    def put_alloc(self, alloc: Allocation) -> None:
        """Insert or replace an allocation as it is given."""
        self._store_alloc(self.allocs.get(alloc.id), alloc)

    def remove_alloc(self, alloc_id: str) -> None:
        """Remove an allocation if it is there."""
        old = self.allocs.get(alloc_id)
        if old is not None:
            self._store_alloc(old, None)

    # --- the end

    def finish(self, command: Command, result: bytes) -> tuple[State, Changes]:
        """Update the affected jobs' statuses; return the new state and the changes. Do not reuse the draft.

        *result* is the encoded answer to *command*, kept in case the request is repeated.
        """
        for key, collected in self._to_settle.items():
            self._settle_status(key, collected=collected)
        state = self.state
        for key in self._jobs if self.upgraded else ():
            self._count_child(state.jobs_by_key.get(key), self.jobs.get(key))
        written = (
            *map(self.jobs.get, self._jobs), *map(self.evals.get, self._evals), *map(self.allocs.get, self._allocs),
            *map(self.nodes.get, self._nodes),
        )  # fmt: skip
        removed = (
            *[state.job(*key) for key in self._jobs if self.jobs.get(key) is None],
            *[state.node(key) for key in self._nodes if key not in self.nodes],
        )
        changes = Changes(
            self.index, frozenset(self._tables),
            tuple(self._nodes), tuple(self._jobs), tuple(self._evals), tuple(self._allocs), command.kind,
            records=tuple(self._changed_records.values()),
            written=tuple(filter(None, written)), removed=tuple(filter(None, removed)),
        )  # fmt: skip
        indexes = state.table_indexes.update(dict.fromkeys(self._tables, self.index))
        statuses, system_keys = self._job_indexes()
        results, order, seen = remember(state, command.request_id, result)
        return State(
            index=self.index, table_indexes=indexes, nodes_by_id=self.nodes, jobs_by_key=self.jobs.finish(),
            versions_by_key=self.versions.finish(), summaries_by_key=self.summaries.finish(),
            evals_by_id=self.evals.finish(), allocs_by_id=self.allocs.finish(), node_allocs=self.node_allocs.finish(),
            job_allocs=self.job_allocs.finish(), eval_allocs=self.eval_allocs.finish(),
            job_evals=self.job_evals.finish(), live_allocs=self.live_allocs.finish(),
            open_evals=self.open_evals.finish(), node_usage=self.usage.finish(),
            job_statuses=statuses, system_keys=system_keys, autopilot=self.autopilot, results=results,
            request_order=order, requests_seen=seen, index_offset=state.index_offset,
            restored_at=state.restored_at, staged=state.staged, records=self._records,
            owners=self._owners.finish(), upgraded=self.upgraded,
        ), changes  # fmt: skip

    # --- The code below keeps the indexes and counters up to date.

    def _count_child(self, old: Job | None, new: Job | None) -> None:
        """Move a job between the counts of its parent; one that was removed, or has lost its parent, counts as dead."""
        if old is not None and new is not None and old.parent_id and not new.parent_id:
            new = None
        either = new or old
        if either is None or not either.parent_id:
            return
        key = (either.namespace, either.parent_id)
        summary, before, after = self.summaries.get(key), old and old.status, new.status if new else "dead"
        if summary is not None and before != after:
            counts = msgspec.structs.asdict(summary.children)
            moved = {name: max(0, count + (name == after) - (name == before)) for name, count in counts.items()}
            self._put_summary(key, msgspec.structs.replace(summary, children=ChildSummary(**moved)), summary.summary)

    def _register_services(self, old: Allocation | None, new: Allocation | None) -> None:
        before, after = _offered(old), _offered(new)
        for service in before:
            if all(service.id != each.id for each in after):
                self.remove(service)
        for service in after:
            if service not in before:
                self.put(service)

    def _job_indexes(self) -> tuple[Map[str, int], Map[JobKey, int]]:
        state = self.state
        if not self._jobs:
            return state.job_statuses, state.system_keys
        statuses, system_keys = state.job_statuses.mutate(), state.system_keys.mutate()
        for key in self._jobs:
            for job, sign in ((state.jobs_by_key.get(key), -1), (self.jobs.get(key), 1)):
                if job is not None:
                    _add(statuses, job.status, sign)
                    if wants_every_node(job):
                        _add(system_keys, key, sign)
        return statuses.finish(), system_keys.finish()

    def _store_eval(self, old: Evaluation | None, new: Evaluation | None) -> None:
        either = new or old
        assert either is not None
        old_key, new_key = old.job_key if old else None, new.job_key if new else None
        _move(self.job_evals, old_key, new_key, either.id)
        if old is not None and not old.terminal:
            _add(self.open_evals, old.job_key, -1)
        if new is not None and not new.terminal:
            _add(self.open_evals, new.job_key, 1)
        if new is not None:
            self.evals[new.id] = new
        else:
            del self.evals[either.id]
        self._evals[either.id] = None
        self._tables.add(Table.EVALS)
        self._settle(either.job_key, collected=new is None)
        if old_key is not None and new_key is not None and old_key != new_key:
            self._settle(old_key)

    def _store_alloc(self, old: Allocation | None, new: Allocation | None) -> None:
        either = new or old
        assert either is not None
        old_job, new_job = _job_key(old), _job_key(new)
        _move(self.node_allocs, str(old.node_id) if old else None, str(new.node_id) if new else None, either.id)
        _move(self.job_allocs, old_job, new_job, either.id)
        _move(self.eval_allocs, str(old.eval_id) if old else None, str(new.eval_id) if new else None, either.id)
        if old is not None and not old.terminal:
            self._take(old, -1)
        if new is not None and not new.terminal:
            self._take(new, 1)
        self._count(old, new)
        self._register_services(old, new)
        if new is not None:
            self.allocs[new.id] = new
        else:
            del self.allocs[either.id]
        self._allocs[either.id] = None
        self._tables.add(Table.ALLOCS)
        for key in (old_job, new_job):
            if key is not None:
                self._settle(key, collected=new is None)

    def _take(self, alloc: Allocation, sign: int) -> None:
        """Add (1) or remove (-1) a live allocation from the counters of its node and job."""
        _add(self.live_allocs, (alloc.namespace, alloc.job_id), sign)
        before, share = self.usage.get(alloc.node_id, NOTHING), alloc_usage(alloc)
        after = before.plus(share) if sign > 0 else before.minus(share)
        if after == NOTHING:
            self.usage.pop(alloc.node_id, None)
        else:
            self.usage[alloc.node_id] = after

    def _count(self, old: Allocation | None, new: Allocation | None) -> None:
        """Move an allocation from one count of its group's summary to another."""
        was = (old.namespace, old.job_id, old.task_group, summary_field(old.client_status)) if old else None
        now = (new.namespace, new.job_id, new.task_group, summary_field(new.client_status)) if new else None
        if was == now:
            return
        if was is not None and (now is not None or was[3] in LIVE_FIELDS):
            self._bump((was[0], was[1]), was[2], was[3], -1)
        if now is not None:
            self._bump((now[0], now[1]), now[2], now[3], 1)
            if was is None:
                self._bump((now[0], now[1]), now[2], "queued", -1)

    def _bump(self, key: JobKey, group: str, count: str, by: int) -> None:
        summary = self.summaries.get(key)
        if summary is None:
            return
        counts = summary.summary.get(group, GroupSummary())
        changes: Any = {count: max(0, getattr(counts, count) + by)}
        after = msgspec.structs.replace(counts, **changes)
        if after != counts or group not in summary.summary:
            self._put_summary(key, summary, {**summary.summary, group: after})

    def _set_queued(self, key: JobKey, queued: dict[str, int]) -> None:
        summary = self.summaries.get(key)
        if summary is None:
            return
        groups = dict(summary.summary)
        for group, waiting in queued.items():
            groups[group] = msgspec.structs.replace(groups.get(group, GroupSummary()), queued=waiting)
        if groups != summary.summary:
            self._put_summary(key, summary, groups)

    def _see_summary(self, job: Job) -> None:
        """Create a new job's summary, counting a purged predecessor's live allocations; add any new groups."""
        summary = self.summaries.get(job.key)
        if summary is None:
            blank = JobSummary(job_id=job.id, namespace=job.namespace, create_index=self.index)
            self._put_summary(job.key, blank, {group.name: GroupSummary() for group in job.task_groups})
            for alloc_id in self.job_allocs.get(job.key, ()):
                alloc = self.allocs[alloc_id]
                if not (self.upgraded and alloc.client_terminal):
                    self._bump(job.key, alloc.task_group, summary_field(alloc.client_status), 1)
            return
        groups = {group.name: GroupSummary() for group in job.task_groups} | summary.summary
        if groups.keys() != summary.summary.keys():
            self._put_summary(job.key, summary, groups)

    def _put_summary(self, key: JobKey, summary: JobSummary, groups: dict[str, GroupSummary]) -> None:
        self.summaries[key] = msgspec.structs.replace(summary, summary=groups, modify_index=self.index)
        self._tables.add(Table.JOB_SUMMARIES)

    def _cancel_blocked(self, done: Evaluation) -> None:
        """Cancel the blocked evaluations of a job that has just been placed completely. Source: Nomad, state store."""
        for eval_id in sorted(self.job_evals.get(done.job_key, ())):
            blocked = self.evals[eval_id]
            if blocked.status == "blocked" and blocked.id != done.id:
                self._store_eval(
                    blocked,
                    msgspec.structs.replace(
                        blocked,
                        status="canceled",
                        status_description=f'evaluation "{done.id}" successful',
                        modify_index=self.index,
                        modify_time=self.at,
                    ),
                )

    def _settle(self, key: JobKey, *, collected: bool = False) -> None:
        self._to_settle[key] = self._to_settle.get(key, False) or collected

    def _settle_status(self, key: JobKey, *, collected: bool) -> None:
        job = self.jobs.get(key)
        if job is None:
            return
        status = self._status(job, collected=collected)
        if status != job.status:
            self.jobs[key] = after = msgspec.structs.replace(job, status=status, modify_index=self.index)
            self.versions[key] = (after, *self.versions[key][1:])
            self._jobs[key] = None
            self._tables.add(Table.JOBS)

    def _status(self, job: Job, *, collected: bool) -> str:
        """Return a job's status.

        With a live allocation it is running. Without one it is pending while an evaluation is open, and dead after that.
        System, periodic and parameterized jobs, and services that want no allocation, are running until they are stopped.
        """
        if job.type == JobType.SYSTEM or job.is_template:
            return JobStatus.DEAD if job.stop else JobStatus.RUNNING
        if self.live_allocs.get(job.key, 0):
            return JobStatus.RUNNING
        waiting, known = self.open_evals.get(job.key, 0), len(self.job_evals.get(job.key, ()))
        looked_at = collected or known > waiting or job.key in self.job_allocs
        is_idle = not self.upgraded or not any(group.count for group in job.task_groups)
        if job.type == JobType.SERVICE and not job.stop and is_idle:
            return JobStatus.RUNNING if looked_at else JobStatus.PENDING
        if waiting or not looked_at:
            return JobStatus.PENDING
        return JobStatus.DEAD


def remember(state: State, request_id: str, result: bytes) -> tuple[Map[str, bytes], Map[int, str], int]:
    """Add a result to the request cache, evicting the oldest if full; return the results, their order and count."""
    results, order, seen = state.results, state.request_order, state.requests_seen
    if not request_id:
        return results, order, seen
    results, order = results.set(request_id, result), order.set(seen, request_id)
    oldest = seen - REQUESTS_MAX
    if oldest >= 0:
        results, order = results.delete(order[oldest]), order.delete(oldest)
    return results, order, seen + 1


def _offered(alloc: Allocation | None) -> tuple[ServiceRegistration, ...]:
    return () if alloc is None or alloc.client_terminal else alloc.services


def _still_kept(versions: tuple[Job, ...]) -> tuple[Job, ...]:
    """Return the versions that stay beside a new one: the newest, and always the last stable one."""
    newest = versions[: JOB_VERSIONS_MAX - 1]
    if versions[len(newest) :] and versions[-1].stable and not any(job.stable for job in newest):
        return (*newest[:-1], versions[-1])
    return newest


def _job_key(alloc: Allocation | None) -> JobKey | None:
    return (alloc.namespace, alloc.job_id) if alloc else None


def _move[K](index: MapMutation[K, Ids], old: K | None, new: K | None, id_: str) -> None:
    """Move *id_* from the entry *old* of an index to the entry *new*; None means no entry."""
    if old == new:
        return
    if old is not None:
        rest = index[old].delete(id_)
        if rest:
            index[old] = rest
        else:
            del index[old]
    if new is not None:
        index[new] = index.get(new, NO_IDS).set(id_, True)


def _add[K](counters: MapMutation[K, int], key: K, by: int) -> None:
    value = counters.get(key, 0) + by
    if value:
        counters[key] = value
    else:
        del counters[key]
