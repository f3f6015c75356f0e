"""Finds nodes for allocations on one snapshot, taking into account what the same plan has placed and stopped so far.

Nodes are searched in random order, and only a few are compared: about log2 of all for a service, two for a batch job.
The best of a few random nodes is nearly as good as the best of all, and much faster to find.

Source: Nomad, scheduler/stack.go.
"""

import math
import random
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property
from operator import attrgetter, itemgetter

import msgspec

from agent.model import blocks
from agent.model.alloc import Allocation, AllocMetric, NodeScore, PortMapping
from agent.model.job import Job, JobType, Resources, TaskGroup
from agent.model.node import Node
from agent.scheduler import ports
from agent.scheduler.candidates import candidates
from agent.scheduler.feasible import DISTINCT_HOSTS, GroupNeeds, resolve
from agent.scheduler.preferences import Deck, Preferences
from agent.scheduler.rank import RESCHEDULE_PENALTY, anti_affinity, bin_pack, normalized
from agent.state.store import State
from agent.state.usage import Usage, alloc_usage, node_capacity

BATCH_CHOICES = 2
SERVICE_CHOICES_MIN = 2
SKIPPED_MAX = 3
"""How many bad nodes (score 0 or below) are skipped in the hope of a better one."""

PREEMPTION_GAP = 10
"""A job evicts only allocations whose priority is lower by this much or more, as in Nomad."""

SCORES_KEPT = 5
"""How many ranked nodes are shown with an allocation, as in Nomad."""


@dataclass(frozen=True)
class GroupAsk:
    """A group with its requirements, and the resources of one allocation."""

    group: TaskGroup
    needs: GroupNeeds
    usage: Usage
    task_resources: dict[str, Resources]
    shared: Resources
    total: Resources
    by_core_mhz: dict[int, GroupAsk] | None = field(default=None, compare=False)
    """The results of `on`; None if no task asks for cores."""

    def on(self, node: Node) -> GroupAsk:
        """Return an allocation's needs on *node*, with reserved cores converted to that node's MHz."""
        if self.by_core_mhz is None:
            return self
        cpu = node.node_resources.cpu
        mhz = max(1, cpu.cpu_shares // max(1, cpu.total_cpu_cores))
        if mhz not in self.by_core_mhz:
            tasks = {
                name: msgspec.structs.replace(part, cpu=part.cores * mhz or part.cpu)
                for name, part in self.task_resources.items()
            }
            self.by_core_mhz[mhz] = self._summed(self.group, self.needs, tasks)
        return self.by_core_mhz[mhz]

    @cached_property
    def shape(self) -> Hashable:
        """A cache key that is equal for groups that fit on the same nodes."""
        needs = self.needs if self.needs.distinct_group else replace(self.needs, group="")
        tasks = tuple((name, part.cpu, part.cores, part.memory_mb) for name, part in self.task_resources.items())
        return needs, tasks, self.total.cpu, self.total.memory_mb, self.total.disk_mb

    @classmethod
    def of(cls, job: Job, group: TaskGroup) -> GroupAsk:
        """Return what one allocation of *group* in *job* needs."""
        tasks = {task.name: task.resources or Resources() for task in group.tasks}
        return cls._summed(group, GroupNeeds.of(job, group), tasks)

    @classmethod
    def _summed(cls, group: TaskGroup, needs: GroupNeeds, tasks: dict[str, Resources]) -> GroupAsk:
        disk_mb = group.ephemeral_disk.size_mb if group.ephemeral_disk else 0
        phases = _phases(group)
        cpu = max(sum(tasks[name].cpu for name in phase) for phase in phases)
        memory = max(sum(tasks[name].memory_mb for name in phase) for phase in phases)
        memory_max = sum(max(part.memory_mb, part.memory_max_mb) for part in tasks.values())
        return cls(
            group=group,
            needs=needs,
            by_core_mhz={} if any(part.cores for part in tasks.values()) else None,
            usage=Usage(cpu, memory, disk_mb),
            task_resources=tasks,
            shared=Resources(cpu=0, memory_mb=0, disk_mb=disk_mb),
            total=Resources(cpu=cpu, memory_mb=memory, memory_max_mb=memory_max, disk_mb=disk_mb),
        )


def _phases(group: TaskGroup) -> list[list[str]]:
    """Return the tasks that may run together: before the main tasks, with them, and after them."""
    cycles = {task.name: task.lifecycle or blocks.Lifecycle() for task in group.tasks}
    return [
        [name for name, cycle in cycles.items() if cycle.sidecar or cycle.hook in hooks]
        for hooks in (("prestart",), ("", "poststart"), ("poststop",))
    ]


class Found(msgspec.Struct, frozen=True):
    """A node, or None, and the metrics of the search."""

    node: Node | None
    metric: AllocMetric


class _Refusal(msgspec.Struct, frozen=True):
    """Why a node cannot take an allocation: it lacks room, or else it is not suitable."""

    reason: str
    node_class: str
    is_exhausted: bool


class _Search(msgspec.Struct):
    """The state of one node search: the request, the number of nodes evaluated, and the rejected nodes."""

    ask: GroupAsk
    wanted: int
    penalty: frozenset[str]
    checks_ports: bool
    evaluated: int = 0
    refused: list[_Refusal] = []


Option = tuple[float, Node, float, float, float, float, float]
"""Normalized score, node, and the scores for fit, neighbours, earlier failures, affinity and spread."""


class Placer:
    """Finds nodes for the allocations of one job. It keeps track of what the plan places and stops."""

    def __init__(self, state: State, job: Job, rng: random.Random) -> None:
        self._state = state
        self._prefers_empty = state.scheduler_config.scheduler_algorithm == "spread"
        self._job = job
        self._rng = rng
        self._pool = job.node_pool or "default"
        self._candidates = candidates(state, self._pool, tuple(job.datacenters or ("*",)))
        self.nodes = self._candidates.nodes
        self._deck = Deck(self.nodes, rng)
        self._preferences: dict[str, Preferences | None] = {}
        self._ports: dict[str, ports.Taken] = {}
        self._properties: dict[str, dict[str, Counter[str | None]]] = {}
        """By group, or "" for the job, and by property."""
        self._usage: dict[str, Usage] = {}
        self._verdicts: dict[str, Option | _Refusal] = {}
        """Cached results by node for `_asked`, valid until the plan changes the node's allocations."""
        self._asked: object = None
        self._hopeless: dict[Hashable, Found] = {}
        """Failed searches by shape, until the plan frees something. Each has read every node."""
        self._ports_ran_out = False
        self._evicted: set[str] = set()
        self._obstacles: dict[tuple[str, int], str] = {}
        self._group = ""
        """The group of the last search. Groups are placed one after the other, and the caches hold only one."""
        self._neighbours: dict[str, Counter[str]] = defaultdict(Counter)
        """Live allocations by group and node."""
        self._on_node: Counter[str] = Counter()
        for alloc in state.allocs_by_job(job.namespace, job.id):
            if not alloc.terminal:
                self._count(alloc.node_id, alloc.task_group, 1)
        choices = max(SERVICE_CHOICES_MIN, math.ceil(math.log2(max(1, len(self.nodes)))))
        self._choices = BATCH_CHOICES if job.type == JobType.BATCH else choices

    def free(self, alloc: Allocation) -> None:
        """Count an allocation that the plan stops as free capacity."""
        self._hopeless.clear()
        self._hold(alloc, held=False)
        self._count(alloc.node_id, alloc.task_group, -1)

    def restore(self, alloc: Allocation) -> None:
        """Undo `free`."""
        self._hold(alloc, held=True)
        self._count(alloc.node_id, alloc.task_group, 1)

    def take(self, node: Node, ask: GroupAsk) -> tuple[PortMapping, ...]:
        """Count an allocation that the plan places on a node that was found, and return its ports."""
        self._usage[node.id] = self._used(node.id).plus(ask.usage)
        self._count(node.id, ask.group.name, 1)
        if not ask.needs.ports:
            return ()
        given = ports.assign(node, ask.needs.ports, self._taken(node.id), self._rng)
        assert not isinstance(given, str), given
        self._taken(node.id).update(ports.held_by(given))
        return given

    def find(self, ask: GroupAsk, wanted: int, penalty: frozenset[str]) -> Found:
        """Return the best of a few nodes for *ask*. *wanted* is the group's count, *penalty* has nodes to avoid."""
        if self._hopeless and ask.shape in self._hopeless:
            return self._hopeless[ask.shape]
        # Dynamic ports hardly ever run out, and counting them reads all allocations of a node, so check only the best
        # node.
        needed = ask.needs.ports
        checks_ports = bool(needed) and (self._ports_ran_out or bool(needed[0].value))
        found = self._search(_Search(ask, wanted, penalty, checks_ports))
        if needed and not checks_ports and found.node is not None and self._lacks_ports(found.node, needed):
            self._ports_ran_out = True
            return self.find(ask, wanted, penalty)
        if found.node is None:
            self._hopeless[ask.shape] = found
        return found

    def candidate(self, node_id: str) -> Node | None:
        """Return the node if it is ready, and in the job's pool and datacenters."""
        position = bisect_left(self.nodes, node_id, key=attrgetter("id"))
        return next((node for node in self.nodes[position : position + 1] if node.id == node_id), None)

    def find_on(self, node: Node, ask: GroupAsk) -> Found:
        """Return *node* as a candidate if it has room for *ask*."""
        search = _Search(ask, 1, frozenset(), bool(ask.needs.ports))
        self._obstacles = {}
        return self._chosen(search, self._some([node], search))

    def evict_for(self, node: Node, ask: GroupAsk) -> list[Allocation]:
        """Free and return just enough low-priority allocations to fit *ask* on *node*; none if that is impossible."""
        evictable = [
            (alloc.job.priority, alloc)
            for alloc in self._state.allocs_by_node(node.id)
            if not alloc.terminal and alloc.id not in self._evicted and (alloc.namespace, alloc.job_id) != self._job.key
            if alloc.job is not None and alloc.job.priority <= self._job.priority - PREEMPTION_GAP
        ]
        # Evict all, then spare each one that still fits: the most important first, and of those the smallest.
        evictable.sort(key=lambda each: (-each[0], alloc_usage(each[1]).memory_mb, each[1].create_index, each[1].id))
        for _, alloc in evictable:
            self._hold(alloc, held=False)
        fits, evicted = self.find_on(node, ask).node is not None, []
        for _, alloc in evictable:
            self._hold(alloc, held=True)
            if fits and self.find_on(node, ask).node is None:
                self._hold(alloc, held=False)
                evicted.append(alloc)
        self._evicted.update(alloc.id for alloc in evicted)
        return evicted

    def _hold(self, alloc: Allocation, *, held: bool) -> None:
        """Count the resources and ports of *alloc* as used, or as free."""
        used, usage = self._used(alloc.node_id), alloc_usage(alloc)
        self._usage[alloc.node_id] = used.plus(usage) if held else used.minus(usage)
        self._verdicts.pop(alloc.node_id, None)
        if alloc.ports:
            taken = self._taken(alloc.node_id)
            (taken.update if held else taken.difference_update)(ports.held_by(alloc.ports))

    def _search(self, search: _Search) -> Found:
        if search.ask.group.name != self._group:
            self._group, self._preferences, self._obstacles = search.ask.group.name, {}, {}
        preferences = self._preferences_of(search.ask.group)
        if preferences is None:
            return self._chosen(search, self._some(self._deck, search))
        options: list[Option] = []
        for liked, spread, deck in preferences.ranked():
            for _, node, fit, apart, poor, _, _ in self._some(deck, search):
                options.append((normalized(fit, apart, poor, liked, spread), node, fit, apart, poor, liked, spread))
            if any(option[1].id not in search.penalty for option in options):
                break
        return self._chosen(search, options)

    def _some(self, nodes: Iterable[Node], search: _Search) -> list[Option]:
        asked = (search.ask, search.wanted, search.penalty, search.checks_ports)
        # With distinct_property, a placement on one node also rules out others.
        if asked != self._asked or search.ask.needs.distinct_properties:
            self._asked, self._verdicts = asked, {}
        options: list[Option] = []
        skipped: list[Option] = []
        for node in nodes:
            search.evaluated += 1
            verdict = self._verdicts.get(node.id)
            if verdict is None:
                verdict = self._verdicts[node.id] = self._judge(node, search)
            if not isinstance(verdict, tuple):
                search.refused.append(verdict)
            elif verdict[0] <= 0 and len(skipped) < SKIPPED_MAX:
                skipped.append(verdict)
            else:
                options.append(verdict)
                if len(options) == self._choices:
                    break
        return options + skipped[: self._choices - len(options)]

    def _preferences_of(self, group: TaskGroup) -> Preferences | None:
        if group.name not in self._preferences:
            given = (self._job.affinities, group.affinities, *(task.affinities for task in group.tasks))
            affinities = [each for some in given for each in some]
            spreads = [*self._job.spreads, *group.spreads]
            found = (
                Preferences(affinities, spreads, group.count, self.nodes, self._rng) if affinities or spreads else None
            )
            if found is not None:
                for node, count in self._occupied(group.name):
                    found.count(node, count)
            self._preferences[group.name] = found
        return self._preferences[group.name]

    def _occupied(self, group: str) -> list[tuple[Node, int]]:
        """Return the nodes with allocations of *group*, or with "" of the job, and how many each has."""
        counts = self._neighbours[group] if group else self._on_node
        counted = ((self._state.node(id_), count) for id_, count in counts.items())
        return [(node, count) for node, count in counted if node is not None]

    def _judge(self, node: Node, search: _Search) -> Option | _Refusal:
        needs = search.ask.needs
        if obstacle := self._obstacle(node, needs):
            return _Refusal(obstacle, node.node_class, is_exhausted=False)
        capacity, used = node_capacity(node), self._used(node.id).plus(search.ask.on(node).usage)
        dimension = used.exceeded(capacity) or (self._lacks_ports(node, needs.ports) if search.checks_ports else "")
        if dimension:
            return _Refusal(dimension, node.node_class, is_exhausted=True)
        fit = 1.0 - bin_pack(used, capacity) if self._prefers_empty else bin_pack(used, capacity)
        if node.id not in self._on_node and node.id not in search.penalty:
            return fit, node, fit, 0.0, 0.0, 0.0, 0.0
        apart = anti_affinity(self._neighbours[needs.group][node.id], search.wanted)
        poor = RESCHEDULE_PENALTY if node.id in search.penalty else 0.0
        return normalized(fit, apart, poor), node, fit, apart, poor, 0.0, 0.0

    def _obstacle(self, node: Node, needs: GroupNeeds) -> str:
        if needs.distinct_job and self._on_node[node.id]:
            return DISTINCT_HOSTS
        if needs.distinct_group and self._neighbours[needs.group][node.id]:
            return DISTINCT_HOSTS
        for group, constraint in needs.distinct_properties:
            value, most = resolve(constraint.l_target, node), constraint.r_target
            if value is None:
                return f'missing property "{constraint.l_target}"'
            if (count := self._property_counts(group, constraint.l_target)[value]) >= (
                int(most) if most.isdecimal() else 1
            ):
                return f"distinct_property: {constraint.l_target}={value} used by {count} allocs"
        if not needs.constraints:
            return needs.obstacle(node, self._state)
        # Constraints are slow to check, so cache the result. Key by identity, because an older version of the group has
        # other needs.
        key = (node.id, id(needs))
        if key not in self._obstacles:
            self._obstacles[key] = needs.obstacle(node, self._state)
        return self._obstacles[key]

    def _chosen(self, search: _Search, options: list[Option]) -> Found:
        # The first of equal nodes wins. Sorting is stable, and the order of the nodes is random.
        ranked = sorted(options, key=itemgetter(0), reverse=True)
        metric = AllocMetric(
            nodes_evaluated=search.evaluated,
            nodes_in_pool=self._candidates.in_pool,
            nodes_available=self._candidates.by_datacenter,
            score_meta_data=[_shown(option) for option in ranked[:SCORES_KEPT]] or None,
            node_pool=self._pool,
        )
        return Found(ranked[0][1] if ranked else None, _with_refusals(metric, search) if search.refused else metric)

    def _lacks_ports(self, node: Node, wanted: tuple[blocks.Port, ...]) -> str:
        taken = self._taken(node.id)
        if not wanted[0].value and ports.has_plenty(node, len(taken) + len(wanted)):
            return ""
        given = ports.assign(node, wanted, taken, self._rng)
        return given if isinstance(given, str) else ""

    def _taken(self, node_id: str) -> ports.Taken:
        if node_id not in self._ports:
            self._ports[node_id] = ports.taken_by(self._state.allocs_by_node(node_id))
        return self._ports[node_id]

    def _property_counts(self, group: str, target: str) -> Counter[str | None]:
        known = self._properties.setdefault(group, {})
        if target not in known:
            counts = known[target] = Counter()
            for node, count in self._occupied(group):
                counts[resolve(target, node)] += count
        return known[target]

    def _used(self, node_id: str) -> Usage:
        known = self._usage.get(node_id)
        return self._state.usage(node_id) if known is None else known

    def _count(self, node_id: str, group: str, by: int) -> None:
        self._verdicts.pop(node_id, None)
        self._neighbours[group][node_id] += by
        self._on_node[node_id] += by
        preferences = self._preferences.get(group)
        if (preferences or self._properties) and (node := self._state.node(node_id)) is not None:
            if preferences:
                preferences.count(node, by)
            for scope in ("", group):
                for target, counts in self._properties.get(scope, {}).items():
                    counts[resolve(target, node)] += by


def _with_refusals(metric: AllocMetric, search: _Search) -> AllocMetric:
    filtered = [each for each in search.refused if not each.is_exhausted]
    exhausted = [each for each in search.refused if each.is_exhausted]
    dimensions = _counted(each.reason for each in exhausted)
    return msgspec.structs.replace(
        metric,
        nodes_filtered=len(filtered),
        nodes_exhausted=len(exhausted),
        class_filtered=_counted(each.node_class for each in filtered),
        class_exhausted=_counted(each.node_class for each in exhausted),
        constraint_filtered=_counted(each.reason for each in filtered),
        dimension_exhausted=dimensions,
        resources_exhausted=_exhausted(search.ask, dimensions) if dimensions and not metric.score_meta_data else None,
    )


def _counted(names: Iterable[str]) -> dict[str, int] | None:
    return dict(Counter(filter(None, names))) or None


def _exhausted(ask: GroupAsk, dimensions: dict[str, int]) -> dict[str, Resources]:
    """Return how much each task asked of the resources that had run out."""
    return {
        name: Resources(
            cpu=part.cpu if "cpu" in dimensions else 0,
            cores=part.cores if "cpu" in dimensions else 0,
            memory_mb=part.memory_mb if "memory" in dimensions else 0,
        )
        for name, part in ask.task_resources.items()
    }


def _shown(option: Option) -> NodeScore:
    score, node, fit, apart, poor, liked, spread = option
    scores = {"binpack": fit, "job-anti-affinity": apart, "node-reschedule-penalty": poor}
    if liked or spread:
        scores |= {"node-affinity": liked, "allocation-spread": spread}
    return NodeScore(node.id, score, scores)
