"""Finds nodes for allocations on one snapshot, taking into account what the same plan has placed and stopped so far.

Nodes are searched in random order, and only a few are compared: about log2 of all for a service, two for a batch job.
The best of a few random nodes is nearly as good as the best of all, and much faster to find.

Source: Nomad, scheduler/stack.go.
"""

import math
import random
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from operator import itemgetter

from agent.model import blocks
from agent.model.alloc import Allocation, AllocMetric, NodeScore, PortMapping
from agent.model.job import Job, JobType, Resources, TaskGroup
from agent.model.node import Node
from agent.scheduler import ports
from agent.scheduler.feasible import DISTINCT_HOSTS, GroupNeeds, in_datacenters, nodes_in_pool, resolve
from agent.scheduler.preferences import Deck, Preferences
from agent.scheduler.rank import RESCHEDULE_PENALTY, anti_affinity, bin_pack, normalized
from agent.state.store import State
from agent.state.usage import Usage, alloc_usage, node_capacity

BATCH_CHOICES = 2
SERVICE_CHOICES_MIN = 2
SKIPPED_MAX = 3
"""How many bad nodes (score 0 or below) are skipped in the hope of a better one."""

SCORES_KEPT = 5
"""How many ranked nodes are shown with an allocation, as in Nomad."""


@dataclass(frozen=True, slots=True)
class GroupAsk:
    """A group with its requirements, and the resources of one allocation."""

    group: TaskGroup
    needs: GroupNeeds
    usage: Usage
    task_resources: dict[str, Resources]
    shared: Resources
    total: Resources

    @classmethod
    def of(cls, job: Job, group: TaskGroup) -> "GroupAsk":
        """Return what one allocation of *group* in *job* needs."""
        tasks = {task.name: task.resources or Resources() for task in group.tasks}
        disk_mb = group.ephemeral_disk.size_mb if group.ephemeral_disk else 0
        phases = _phases(group)
        cpu = max(sum(tasks[name].cpu for name in phase) for phase in phases)
        memory = max(sum(tasks[name].memory_mb for name in phase) for phase in phases)
        memory_max = sum(max(part.memory_mb, part.memory_max_mb) for part in tasks.values())
        return cls(
            group=group,
            needs=GroupNeeds.of(job, group),
            usage=Usage(cpu, memory, disk_mb),
            task_resources=tasks,
            shared=Resources(cpu=0, memory_mb=0, disk_mb=disk_mb),
            total=Resources(cpu=cpu, memory_mb=memory, memory_max_mb=memory_max, disk_mb=disk_mb),
        )


def _phases(group: TaskGroup) -> list[list[str]]:
    """Return the tasks that may run together: before the main tasks, with them, and after them."""
    cycles = {task.name: blocks.read(blocks.Lifecycle, task.lifecycle) for task in group.tasks}
    return [
        [name for name, cycle in cycles.items() if cycle.sidecar or cycle.hook in hooks]
        for hooks in (("prestart",), ("", "poststart"), ("poststop",))
    ]


@dataclass(frozen=True, slots=True)
class Found:
    """A node, or None, and the metrics of the search."""

    node: Node | None
    metric: AllocMetric


@dataclass(slots=True)
class _Seen:
    """Counts of one search."""

    evaluated: int = 0
    filtered: int = 0
    exhausted: int = 0
    obstacles: Counter[str] = field(default_factory=Counter)
    dimensions: Counter[str] = field(default_factory=Counter)
    classes_filtered: Counter[str] = field(default_factory=Counter)
    classes_exhausted: Counter[str] = field(default_factory=Counter)


Option = tuple[float, Node, float, float, float, float, float]
"""Normalized score, node, and the scores for fit, neighbours, earlier failures, affinity and spread."""


class Placer:
    """Finds nodes for the allocations of one job. It keeps track of what the plan places and stops."""

    def __init__(self, state: State, job: Job, rng: random.Random) -> None:
        self._state = state
        self._prefers_empty = state.scheduler_config.scheduler_algorithm == "spread"
        self._job = job
        self._rng = rng
        self._datacenters = tuple(job.datacenters or ("*",))
        self._pool = job.node_pool or "default"
        in_pool = nodes_in_pool(state.nodes(), self._pool)
        covered = {name for name in {node.datacenter for node in in_pool} if in_datacenters(name, self._datacenters)}
        self.nodes = [node for node in in_pool if node.datacenter in covered]
        """The ready nodes in the job's pool and datacenters, by id."""
        self._in_pool = len(in_pool)
        self._available = dict(sorted(Counter(node.datacenter for node in self.nodes).items()))
        self._deck = Deck(self.nodes, rng)
        self._preferences: dict[str, Preferences | None] = {}
        self._ports: dict[str, ports.Taken] = {}
        self._properties: dict[tuple[str, str], Counter[str | None]] = {}
        self._usage: dict[str, Usage] = {}
        self._capacities: dict[str, Usage] = {}
        self._obstacles: dict[tuple[str, int], str] = {}
        self._neighbours: Counter[tuple[str, str]] = Counter()
        self._on_node: Counter[str] = Counter()
        for alloc in state.allocs_by_job(job.namespace, job.id):
            if not alloc.terminal:
                self._count(alloc.node_id, alloc.task_group, 1)
        choices = max(SERVICE_CHOICES_MIN, math.ceil(math.log2(max(1, len(self.nodes)))))
        self._choices = BATCH_CHOICES if job.type == JobType.BATCH else choices

    def free(self, alloc: Allocation) -> None:
        """Count an allocation that the plan stops as free capacity."""
        self._usage[alloc.node_id] = self._used(alloc.node_id).minus(alloc_usage(alloc))
        self._count(alloc.node_id, alloc.task_group, -1)
        if alloc.ports:
            self._taken(alloc.node_id).difference_update(ports.held_by(alloc.ports))

    def restore(self, alloc: Allocation) -> None:
        """Undo `free`."""
        self._usage[alloc.node_id] = self._used(alloc.node_id).plus(alloc_usage(alloc))
        self._count(alloc.node_id, alloc.task_group, 1)
        if alloc.ports:
            self._taken(alloc.node_id).update(ports.held_by(alloc.ports))

    def take(self, node: Node, ask: GroupAsk) -> tuple[PortMapping, ...]:
        """Count an allocation that the plan places on a node that was found, and return its ports."""
        self._usage[node.id] = self._used(node.id).plus(ask.usage)
        self._count(node.id, ask.group.name, 1)
        if not ask.needs.ports or not self._state.upgraded:
            return ()
        given = ports.assign(node, ask.needs.ports, self._taken(node.id), self._rng)
        assert not isinstance(given, str), given
        self._taken(node.id).update(ports.held_by(given))
        return given

    def find(self, ask: GroupAsk, wanted: int, penalty: frozenset[str]) -> Found:
        """Return the best of a few nodes for *ask*. *wanted* is the group's count, *penalty* has nodes to avoid."""
        seen = _Seen()
        preferences = self._preferences_of(ask.group)
        if preferences is None:
            return self._chosen(ask, self._some(self._deck, ask, wanted, penalty, seen), seen)
        options: list[Option] = []
        for liked, spread, deck in preferences.ranked():
            for _, node, fit, apart, poor, _, _ in self._some(deck, ask, wanted, penalty, seen):
                parts = [fit, *filter(None, (apart, poor, liked, spread))]
                options.append((sum(parts) / len(parts), node, fit, apart, poor, liked, spread))
            if any(option[1].id not in penalty for option in options):
                break
        return self._chosen(ask, options, seen)

    def _some(
        self, nodes: Iterable[Node], ask: GroupAsk, wanted: int, penalty: frozenset[str], seen: _Seen
    ) -> list[Option]:
        options: list[Option] = []
        skipped: list[Option] = []
        for node in nodes:
            option = self._judge(node, ask, wanted, penalty, seen)
            if option is None:
                continue
            if option[0] <= 0 and len(skipped) < SKIPPED_MAX:
                skipped.append(option)
                continue
            options.append(option)
            if len(options) == self._choices:
                break
        return options + skipped[: self._choices - len(options)]

    def find_on(self, node: Node, ask: GroupAsk) -> Found:
        """Return *node* as a candidate if it has room for *ask*."""
        seen = _Seen()
        option = self._judge(node, ask, 1, frozenset(), seen)
        return self._chosen(ask, [] if option is None else [option], seen)

    def _preferences_of(self, group: TaskGroup) -> Preferences | None:
        if group.name not in self._preferences:
            given = (self._job.affinities, group.affinities, *(task.affinities for task in group.tasks))
            affinities = [each for some in given for each in blocks.read_all(blocks.Affinity, some)]
            spreads = [
                each for some in (self._job.spreads, group.spreads) for each in blocks.read_all(blocks.Spread, some)
            ]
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
        counted = (
            (self._state.node(id_), count) for (id_, name), count in self._neighbours.items() if group in {"", name}
        )
        return [(node, count) for node, count in counted if node is not None]

    def _judge(self, node: Node, ask: GroupAsk, wanted: int, penalty: frozenset[str], seen: _Seen) -> Option | None:
        seen.evaluated += 1
        obstacle = self._obstacle(node, ask.needs)
        if obstacle:
            seen.filtered += 1
            seen.obstacles[obstacle] += 1
            if node.node_class:
                seen.classes_filtered[node.node_class] += 1
            return None
        capacity = self._capacities.get(node.id)
        if capacity is None:
            capacity = self._capacities[node.id] = node_capacity(node)
        used = self._used(node.id).plus(ask.usage)
        dimension = used.exceeded(capacity) or (self._lacks_ports(node, ask.needs.ports) if ask.needs.ports else "")
        if dimension:
            seen.exhausted += 1
            seen.dimensions[dimension] += 1
            if node.node_class:
                seen.classes_exhausted[node.node_class] += 1
            return None
        fit = 1.0 - bin_pack(used, capacity) if self._prefers_empty else bin_pack(used, capacity)
        apart = anti_affinity(self._neighbours.get((node.id, ask.group.name), 0), wanted)
        poor = RESCHEDULE_PENALTY if node.id in penalty else 0.0
        return normalized(fit, apart, poor), node, fit, apart, poor, 0.0, 0.0

    def _obstacle(self, node: Node, needs: GroupNeeds) -> str:
        if needs.distinct_job and self._on_node[node.id]:
            return DISTINCT_HOSTS
        if needs.distinct_group and self._neighbours[node.id, needs.group]:
            return DISTINCT_HOSTS
        for group, constraint in needs.distinct_properties:
            value, most = resolve(constraint.l_target, node), constraint.r_target
            if value is None:
                return f'missing property "{constraint.l_target}"'
            if (count := self._property_counts(group, constraint.l_target)[value]) >= (
                int(most) if most.isdecimal() else 1
            ):
                return f"distinct_property: {constraint.l_target}={value} used by {count} allocs"
        # By identity, because an older version of the group has other needs.
        key = (node.id, id(needs))
        known = self._obstacles.get(key)
        if known is None:
            known = self._obstacles[key] = needs.obstacle(node, self._state)
        return known

    def _chosen(self, ask: GroupAsk, options: list[Option], seen: _Seen) -> Found:
        # Of equal nodes the first wins: sorting is stable, and the order of the nodes is random.
        ranked = sorted(options, key=itemgetter(0), reverse=True)
        metric = AllocMetric(
            nodes_evaluated=seen.evaluated,
            nodes_filtered=seen.filtered,
            nodes_exhausted=seen.exhausted,
            nodes_in_pool=self._in_pool,
            nodes_available=self._available,
            class_filtered=dict(seen.classes_filtered) or None,
            class_exhausted=dict(seen.classes_exhausted) or None,
            constraint_filtered=dict(seen.obstacles) or None,
            dimension_exhausted=dict(seen.dimensions) or None,
            resources_exhausted=None if options else _exhausted(ask, seen),
            score_meta_data=[_shown(option) for option in ranked[:SCORES_KEPT]] or None,
            node_pool=self._pool,
        )
        return Found(ranked[0][1] if ranked else None, metric)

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
        if (group, target) not in self._properties:
            counts = self._properties[group, target] = Counter()
            for node, count in self._occupied(group):
                counts[resolve(target, node)] += count
        return self._properties[group, target]

    def _used(self, node_id: str) -> Usage:
        known = self._usage.get(node_id)
        return self._state.usage(node_id) if known is None else known

    def _count(self, node_id: str, group: str, by: int) -> None:
        self._neighbours[node_id, group] += by
        self._on_node[node_id] += by
        preferences = self._preferences.get(group)
        if (preferences or self._properties) and (node := self._state.node(node_id)) is not None:
            if preferences:
                preferences.count(node, by)
            for (scope, target), counts in self._properties.items():
                counts[resolve(target, node)] += by * (scope in {"", group})


def _exhausted(ask: GroupAsk, seen: _Seen) -> dict[str, Resources] | None:
    """Return how much each task asked of the resources that had run out."""
    if not seen.dimensions:
        return None
    return {
        name: Resources(
            cpu=part.cpu if "cpu" in seen.dimensions else 0,
            memory_mb=part.memory_mb if "memory" in seen.dimensions else 0,
        )
        for name, part in ask.task_resources.items()
    }


def _shown(option: Option) -> NodeScore:
    score, node, fit, apart, poor, liked, spread = option
    scores = {"binpack": fit, "job-anti-affinity": apart, "node-reschedule-penalty": poor}
    if liked or spread:
        scores |= {"node-affinity": liked, "allocation-spread": spread}
    return NodeScore(node_id=node.id, norm_score=score, scores=scores)
