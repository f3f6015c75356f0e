"""The state of a cluster: every table is a persistent map, so that keeping a snapshot costs one reference.

A `State` never changes; `agent.state.fsm.apply` returns the next one. Lists are sorted by id unless they say otherwise.
"""

import heapq
from collections.abc import Iterable, Iterator
from enum import StrEnum
from itertools import islice
from typing import cast

import msgspec

from agent.model.alloc import Allocation
from agent.model.autopilot import AutopilotConfig
from agent.model.base import AllocID, EvalID, JobKey, NodeID
from agent.model.evaluation import Evaluation
from agent.model.job import Job, JobSummary
from agent.model.node import Node
from agent.model.records import Deployment, HostVolume, JobSource, Record, SchedulerConfig, scoped
from agent.state.maps import Map
from agent.state.usage import NOTHING, Usage

JOB_VERSIONS_MAX = 6
"""As many versions of a job as Nomad keeps. Source: Nomad, `job_tracked_versions`."""

REQUESTS_MAX = 4096
"""The most results that are kept for repeated requests: minutes of writes at some hundred a second, well above any
deadline."""

_SORTED_AT_ONCE = 5_000
"""No other thread runs during a sort; so many keys take about 3 ms."""

Ids = Map[str, bool]
"""A persistent set of ids."""

NO_IDS: Ids = Map()
NO_RECORDS: Map[str, Record] = Map()


_DEFAULT_SCHEDULER = SchedulerConfig()


class Table(StrEnum):
    """What a blocking query may wait for; each table has the index of its last change."""

    NODES = "nodes"
    JOBS = "jobs"
    JOB_SUMMARIES = "job_summary"
    EVALS = "evals"
    ALLOCS = "allocs"
    DEPLOYMENTS = "deployment"
    SERVICES = "service_registrations"
    HOST_VOLUMES = "host_volumes"
    LAUNCHES = "periodic_launch"
    JOB_SOURCES = "job_submission"
    NAMESPACES = "namespaces"
    NODE_POOLS = "node_pools"
    VARIABLES = "variables"
    ROOT_KEYS = "root_keys"
    SCHEDULER_CONFIG = "scheduler_config"
    POLICIES = "acl_policy"
    ROLES = "acl_roles"
    TOKENS = "acl_token"
    AUTH_METHODS = "acl_auth_methods"
    BINDING_RULES = "acl_binding_rules"
    ACL_BOOTSTRAP = "acl_bootstrap"
    SERVER_SECRET = "server_secret"  # noqa: S105 - a table's name


class Staged(msgspec.Struct, frozen=True, gc=False):
    """The chunks of a snapshot received so far for a restore. `at` is when the last one was proposed.

    All pieces together will be `packed_bytes`, and unpack to `state_bytes`.
    """

    restore_id: str
    at: int
    packed_bytes: int
    state_bytes: int
    size_bytes: int = 0
    pieces: tuple[bytes, ...] = ()

    @property
    def complete(self) -> bool:
        """Whether all pieces are there."""
        return self.size_bytes == self.packed_bytes


class NodeTable:
    """The nodes of a state, as a key for caches: equal for later states until a node changes."""

    def __init__(self, by_id: Map[str, Node]) -> None:
        self._by_id = by_id

    def __eq__(self, other: object) -> bool:
        return isinstance(other, NodeTable) and other._by_id is self._by_id

    def __hash__(self) -> int:
        return id(self._by_id)

    def nodes(self) -> list[Node]:
        """Return all nodes."""
        return _sorted(self._by_id, "")


class State(msgspec.Struct, frozen=True, gc=False):
    """Everything that the servers agree on, as of `index`.

    Only `agent.state` uses the fields; everyone else uses the methods.
    """

    index: int = 0
    """The last applied index: the log's, plus `index_offset`."""
    table_indexes: Map[Table, int] = msgspec.field(default_factory=Map)
    nodes_by_id: Map[str, Node] = msgspec.field(default_factory=Map)
    jobs_by_key: Map[JobKey, Job] = msgspec.field(default_factory=Map)
    versions_by_key: Map[JobKey, tuple[Job, ...]] = msgspec.field(default_factory=Map)
    """Newest first, at most JOB_VERSIONS_MAX; the first is the current specification."""
    summaries_by_key: Map[JobKey, JobSummary] = msgspec.field(default_factory=Map)
    evals_by_id: Map[str, Evaluation] = msgspec.field(default_factory=Map)
    allocs_by_id: Map[str, Allocation] = msgspec.field(default_factory=Map)
    node_allocs: Map[str, Ids] = msgspec.field(default_factory=Map)
    job_allocs: Map[JobKey, Ids] = msgspec.field(default_factory=Map)
    eval_allocs: Map[str, Ids] = msgspec.field(default_factory=Map)
    job_evals: Map[JobKey, Ids] = msgspec.field(default_factory=Map)
    live_allocs: Map[JobKey, int] = msgspec.field(default_factory=Map)
    """How many allocations of a job are not terminal; absent for none. Keeps the status of a job O(1)."""
    open_evals: Map[JobKey, int] = msgspec.field(default_factory=Map)
    """How many evaluations of a job are not terminal; absent for none."""
    node_usage: Map[str, Usage] = msgspec.field(default_factory=Map)
    """The resources of each node's non-terminal allocations; absent if zero. Keeps a fit check O(1)."""
    job_statuses: Map[str, int] = msgspec.field(default_factory=Map)
    """How many jobs have each status; absent for none."""
    system_keys: Map[JobKey, int] = msgspec.field(default_factory=Map)
    """1 for each job that wants to run on every node."""
    autopilot: AutopilotConfig = msgspec.field(default_factory=AutopilotConfig)
    results: Map[str, bytes] = msgspec.field(default_factory=Map)
    """The encoded result of each of the last REQUESTS_MAX requests."""
    request_order: Map[int, str] = msgspec.field(default_factory=Map)
    requests_seen: int = 0
    index_offset: int = 0
    """How far indexes are ahead of the log's, because a restored state may come from a cluster with higher ones."""
    restored_at: int = 0
    """The index at which an operator's snapshot replaced the state; 0 if none did."""
    staged: Staged | None = None
    records: Map[str, Map[str, Record]] = msgspec.field(default_factory=Map)
    """By table and key; absent for an empty table."""
    owners: Map[tuple[str, str], Ids] = msgspec.field(default_factory=Map)
    """The keys of records, by table and owner."""
    upgraded: bool = False
    """Whether `Upgrade` was applied. Until then, every command has the effect that it has in release 0.1.0."""

    def get[R: Record](self, kind: type[R], key: str) -> R | None:
        """Return one record, or None."""
        return cast("R | None", self.records.get(kind.table, NO_RECORDS).get(key))

    def all[R: Record](self, kind: type[R], prefix: str = "") -> list[R]:
        """Return the records of a kind whose key begins with *prefix*."""
        return cast("list[R]", _sorted(self.records.get(kind.table, NO_RECORDS), prefix))

    def owned[R: Record](self, kind: type[R], owner: str) -> list[R]:
        """Return the records of a kind that belong to *owner*."""
        keys = sorted(self.owners.get((kind.table, owner), NO_IDS))
        return cast("list[R]", [self.records[kind.table][key] for key in keys])

    @property
    def scheduler_config(self) -> SchedulerConfig:
        """What operators have set, or the defaults."""
        return self.get(SchedulerConfig, "") or _DEFAULT_SCHEDULER

    def deployments_of(self, job: Job) -> list[Deployment]:
        """Return the deployments of *job*, newest first, without those of a purged job of its name."""
        found = [each for each in self.owned(Deployment, scoped(*job.key)) if each.job_create_index == job.create_index]
        return sorted(found, key=lambda each: -each.create_index)

    def source_of(self, namespace: str, job_id: str, version: int) -> JobSource | None:
        """Return the job file of one version of a job, if it is kept."""
        return self.get(JobSource, JobSource(namespace=namespace, job_id=job_id, version=version).key)

    def deployment_of(self, job: Job) -> Deployment | None:
        """Return the deployment of this version of *job*, or None."""
        return next((each for each in self.deployments_of(job) if each.job_version == job.version), None)

    def is_healthy(self, alloc: Allocation) -> bool:
        """Return whether *alloc* runs and became healthy."""
        return alloc.serves and bool(alloc.healthy)

    def table_index(self, *tables: Table) -> int:
        """Return the index of the last change of any of *tables*, 0 when there was none."""
        return max((self.table_indexes.get(table, 0) for table in tables), default=0)

    @property
    def size(self) -> int:
        """How many nodes, jobs, evaluations and allocations there are."""
        return len(self.nodes_by_id) + len(self.jobs_by_key) + len(self.evals_by_id) + len(self.allocs_by_id)

    def node(self, node_id: str) -> Node | None:
        """Return one node, or None."""
        return self.nodes_by_id.get(node_id)

    def nodes(self, prefix: str = "") -> list[Node]:
        """Return the nodes whose id begins with *prefix*."""
        return _sorted(self.nodes_by_id, prefix)

    def node_table(self) -> NodeTable:
        """Return the nodes as a key for caches."""
        return NodeTable(self.nodes_by_id)

    def usage(self, node_id: str) -> Usage:
        """Return what the non-terminal allocations of a node take."""
        return self.node_usage.get(node_id, NOTHING)

    def job(self, namespace: str, job_id: str) -> Job | None:
        """Return the current version of a job, stopped or not, or None."""
        return self.jobs_by_key.get((namespace, job_id))

    def jobs(self, namespace: str | None = None) -> list[Job]:
        """Return the jobs of *namespace*, or of all with None, sorted by namespace and id."""
        jobs = self.jobs_by_key
        return [jobs[key] for key in in_order(key for key in jobs if namespace is None or key[0] == namespace)]

    def system_jobs(self) -> list[Job]:
        """Return the system and sysbatch jobs that are not stopped, in no order."""
        return [self.jobs_by_key[key] for key in self.system_keys]

    def periodic_jobs(self) -> list[Job]:
        """Return the periodic jobs, in no order."""
        return [job for job in self.jobs_by_key.values() if job.periodic is not None]

    def children_of(self, parent: Job) -> list[Job]:
        """Return the jobs that *parent* started, in no order; reads all jobs."""
        return [
            job
            for job in self.jobs_by_key.values()
            if job.started_by == parent.id and job.namespace == parent.namespace
        ]

    def count_jobs(self, status: str) -> int:
        """Return how many jobs have *status*."""
        return self.job_statuses.get(status, 0)

    def job_versions(self, namespace: str, job_id: str) -> tuple[Job, ...]:
        """Return the kept versions of a job as they were registered, newest first."""
        return self.versions_by_key.get((namespace, job_id), ())

    def job_version(self, namespace: str, job_id: str, version: int) -> Job | None:
        """Return one version of a job, or None when it is not kept."""
        return next((job for job in self.job_versions(namespace, job_id) if job.version == version), None)

    def job_summary(self, namespace: str, job_id: str) -> JobSummary | None:
        """Return the counts of a job's allocations, or None when there is no such job."""
        return self.summaries_by_key.get((namespace, job_id))

    def job_summaries(self) -> Map[JobKey, JobSummary]:
        """Return the counts of the allocations of all jobs, in no order."""
        return self.summaries_by_key

    def alloc(self, alloc_id: str) -> Allocation | None:
        """Return one allocation, or None."""
        return self.allocs_by_id.get(alloc_id)

    def allocs(self, prefix: str = "") -> list[Allocation]:
        """Return the allocations whose id begins with *prefix*."""
        return _sorted(self.allocs_by_id, prefix)

    def allocs_by_node(self, node_id: str) -> list[Allocation]:
        """Return all allocations of a node, terminal ones too."""
        return self._allocs_of(self.node_allocs.get(node_id, NO_IDS))

    def work_index(self, node_id: str) -> int:
        """Return the index at which the servers last changed an allocation or volume of a node; a client's reports do not count."""
        by_id = self.allocs_by_id
        allocs = [by_id[id_].alloc_modify_index for id_ in self.node_allocs.get(node_id, NO_IDS)]
        return max([0, *allocs, *(volume.modify_index for volume in self.owned(HostVolume, node_id))])

    def allocs_by_job(self, namespace: str, job_id: str) -> list[Allocation]:
        """Return all allocations of a job, of every version and status."""
        return self._allocs_of(self.job_allocs.get((namespace, job_id), NO_IDS))

    def allocs_by_eval(self, eval_id: str) -> list[Allocation]:
        """Return the allocations last placed or updated by an evaluation."""
        return self._allocs_of(self.eval_allocs.get(eval_id, NO_IDS))

    def eval(self, eval_id: str) -> Evaluation | None:
        """Return one evaluation, or None."""
        return self.evals_by_id.get(eval_id)

    def evals(self, prefix: str = "") -> list[Evaluation]:
        """Return the evaluations whose id begins with *prefix*."""
        return _sorted(self.evals_by_id, prefix)

    def unfinished_evals(self) -> list[Evaluation]:
        """Return the evaluations that are not terminal, oldest first."""
        found = [each for key in self.open_evals for each in self.evals_by_job(*key) if not each.terminal]
        return sorted(found, key=lambda each: (each.create_index, each.id))

    def evals_by_job(self, namespace: str, job_id: str) -> list[Evaluation]:
        """Return all evaluations of a job."""
        return [self.evals_by_id[id_] for id_ in sorted(self.job_evals.get((namespace, job_id), NO_IDS))]

    def result_of(self, request_id: str) -> bytes | None:
        """Return the encoded result of a request that was applied lately, or None."""
        return self.results.get(request_id) if request_id else None

    def _allocs_of(self, ids: Ids) -> list[Allocation]:
        by_id = self.allocs_by_id
        return [by_id[id_] for id_ in sorted(ids)]


class Changes(msgspec.Struct, frozen=True, gc=False):
    """The ids that one command changed or removed, each once, in order."""

    index: int
    tables: frozenset[Table] = frozenset()
    nodes: tuple[NodeID, ...] = ()
    jobs: tuple[JobKey, ...] = ()
    evals: tuple[EvalID, ...] = ()
    allocs: tuple[AllocID, ...] = ()
    kind: str = ""
    """The `Command.kind` of the command."""
    replaced: bool = False
    """Whether the whole state was replaced. The other fields then do not list the changes."""
    restored: bool = False
    """Whether the new state is a snapshot that an operator restored."""
    records: tuple[Record, ...] = ()
    """The changed records: as written, or as they were before their removal."""
    written: tuple[Job | Evaluation | Allocation | Node, ...] | None = None
    """The jobs, evaluations, allocations and nodes that remain, as they were written; None if they are not kept."""
    removed: tuple[Job | Node, ...] = ()
    """The removed jobs and nodes, as they were before their removal."""


def in_order[K: (str, JobKey)](keys: Iterable[K]) -> Iterator[K]:
    """Yield *keys* sorted. One call of `sorted` on a large table would hold up the Raft thread."""
    left = iter(keys)
    runs = []
    while run := sorted(islice(left, _SORTED_AT_ONCE)):
        runs.append(run)
    return iter(runs[0] if len(runs) == 1 else heapq.merge(*runs))


def _sorted[T](table: Map[str, T], prefix: str) -> list[T]:
    ids: Iterable[str] = table if not prefix else (id_ for id_ in table if id_.startswith(prefix))
    return [table[id_] for id_ in in_order(ids)]
