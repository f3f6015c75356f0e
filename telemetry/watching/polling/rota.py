"""Decides what is read next. Namespaces take turns, so a large one delays only its own reads. Pure."""

from collections import deque
from collections.abc import Container, Iterable
from itertools import zip_longest


class Rota[K: tuple[str, ...]]:
    """Keys begin with their namespace. The caller notes each read in `read_at`."""

    def __init__(self) -> None:
        self.read_at: dict[K, float] = {}

    def due(self, keys: Iterable[K], urgent: Container[K], period: float, now: float) -> deque[K]:
        """Return the *keys* that are *urgent*, new, or were last read *period* seconds ago."""
        self.read_at = {key: self.read_at.get(key, now - period - 1) for key in keys}
        waiting: dict[str, list[tuple[float, K]]] = {}
        for key, at in self.read_at.items():
            if (due_at := at if key in urgent else at + period) <= now:
                waiting.setdefault(key[0], []).append((due_at, key))
        return deque(each[1] for turn in zip_longest(*map(sorted, waiting.values())) for each in turn if each)
