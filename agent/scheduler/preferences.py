"""Scores for `affinity` and `spread`. Source: Nomad, scheduler/rank.go and spread.go.

Nodes that no preference tells apart form one class. A placement compares the classes, and then a few nodes of the best.
"""

import random
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from agent.model.blocks import Affinity, Spread
from agent.model.node import Node
from agent.scheduler.feasible import meets, resolve

CLASSES_COMPARED = 24
"""With more classes, as in a spread over hosts, each placement compares the next few."""

Values = tuple[str | None, ...]


class Deck:
    """Nodes in random order. Shuffled only as far as it is read: ordering 5,000 would take longer than placing."""

    def __init__(self, nodes: Iterable[Node], rng: random.Random) -> None:
        self._order = list(nodes)
        self._rng = rng
        self._shuffled = self._next = 0

    def __iter__(self) -> Iterator[Node]:
        """Yield each node once, beginning where the last search ended."""
        order = self._order
        for _ in order:
            place = self._next
            if place == self._shuffled:
                other = place + int(self._rng.random() * (len(order) - place))
                order[place], order[other] = order[other], order[place]
                self._shuffled += 1
            self._next = (place + 1) % len(order)
            yield order[place]


class _Targets:
    """The percentages of a spread, and how many allocations are on nodes with other values."""

    def __init__(self, spread: Spread) -> None:
        self.shares: dict[str | None, int] = {target.value: target.percent for target in spread.spread_target or ()}
        self.rest = self.shares.get("*", 100 - sum(self.shares.values()))
        self.elsewhere = 0


class Preferences:
    """The preferences of one group of *wanted* allocations, and how its allocations are spread so far."""

    def __init__(
        self,
        affinities: Sequence[Affinity],
        spreads: Sequence[Spread],
        wanted: int,
        nodes: Iterable[Node],
        rng: random.Random,
    ) -> None:
        self._spreads = spreads
        self._wanted = max(wanted, 1)
        self._weight = sum(spread.weight for spread in spreads) or 1
        self._counts: list[Counter[str | None]] = [Counter() for _ in spreads]
        self._targets = [_Targets(spread) if spread.spread_target else None for spread in spreads]
        total = sum(abs(each.weight) for each in affinities)
        classes: dict[tuple[float, Values], list[Node]] = defaultdict(list)
        for node in nodes:
            liked = sum(each.weight for each in affinities if meets(each, node)) / total if total else 0.0
            classes[liked, self._values(node)].append(node)
        order = sorted(classes, key=lambda key: (-key[0], rng.random()))
        self._classes = deque((*key, Deck(classes[key], rng)) for key in order)

    def count(self, node: Node, by: int) -> None:
        """Count allocations of the group on *node*."""
        for counts, targets, value in zip(self._counts, self._targets, self._values(node), strict=True):
            counts[value] += by
            if targets is not None and value not in targets.shares:
                targets.elsewhere += by

    def ranked(self) -> Iterator[tuple[float, float, Deck]]:
        """Yield every class with its scores for affinity and spread, the best first."""
        for _ in range(0, len(self._classes), CLASSES_COMPARED):
            some = list(islice(self._classes, CLASSES_COMPARED))
            self._classes.rotate(-len(some))
            least = [min(counts[values[at]] for _, values, _ in some) for at, counts in enumerate(self._counts)]
            scored = [(liked, self._spread(values, least), deck) for liked, values, deck in some]
            yield from sorted(scored, key=lambda each: -each[0] - each[1])

    def _values(self, node: Node) -> Values:
        return tuple([resolve(spread.attribute, node) for spread in self._spreads])

    def _spread(self, values: Values, least: list[int]) -> float:
        score = 0.0
        for spread, counts, targets, value, fewest in zip(
            self._spreads, self._counts, self._targets, values, least, strict=True
        ):
            if value is None:
                part = -1.0
            elif targets is not None:
                part = self._toward_target(targets, counts, value)
            else:
                part = 2.0 / (1 + counts[value] - fewest) - 1.0
            score += part * spread.weight / self._weight
        return score

    def _toward_target(self, targets: _Targets, counts: Counter[str | None], value: str) -> float:
        percent, has = (
            (targets.shares[value], counts[value]) if value in targets.shares else (targets.rest, targets.elsewhere)
        )
        desired = self._wanted * percent / 100
        return (desired - has - 1) / desired if desired else -float(self._wanted)
