"""The persistent map of all tables: a change returns a new map, which shares most of its memory with the old one.

It wraps `rpds.HashTrieMap`, which takes no type arguments at run time, iterates slowly, and reports `!=` only if all
values differ. Any thread may read a map. The order of its keys differs between processes, so sort them wherever the order
reaches the state. The garbage collector cannot see into a map, so a value must never refer back to its map.
"""

from collections.abc import ItemsView, Iterable, Iterator, Mapping, MutableMapping, ValuesView
from operator import itemgetter
from typing import Any, cast, overload

from rpds import HashTrieMap

_EMPTY: HashTrieMap[Any, Any] = HashTrieMap()
"""Each new trie draws a random order. All maps derive from this trie, so equal maps of one process have the same order."""

_LISTED_AT_ONCE = 20_000
"""No other thread runs while a trie is copied to a list; so many items take about 3 ms."""

_KEY = itemgetter(0)
_VALUE = itemgetter(1)


class Map[K, V](Mapping[K, V]):
    """An immutable mapping."""

    __slots__ = ("_trie",)

    def __init__(self, items: Mapping[K, V] | Iterable[tuple[K, V]] = _EMPTY) -> None:
        self._trie: HashTrieMap[K, V] = items if type(items) is HashTrieMap else _EMPTY.update(items)

    def __getitem__(self, key: K) -> V:
        return self._trie[key]

    def __contains__(self, key: object) -> bool:
        return key in self._trie

    def __len__(self) -> int:
        return len(self._trie)

    def __iter__(self) -> Iterator[K]:
        return map(_KEY, self.pairs())

    def __eq__(self, other: object) -> bool:
        return self is other or super().__eq__(other)

    def __hash__(self) -> int:
        return hash(frozenset(self.pairs()))

    def __repr__(self) -> str:
        return f"Map({dict(self.pairs())})"

    @overload
    def get(self, key: K, /) -> V | None: ...
    @overload
    def get[T](self, key: K, /, default: V | T) -> V | T: ...
    def get(self, key: K, /, default: object = None) -> object:
        return self._trie.get(key, default)

    def values(self) -> ValuesView[V]:
        return _Values(self)

    def items(self) -> ItemsView[K, V]:
        return _Items(self)

    def pairs(self) -> Iterator[tuple[K, V]]:
        """Return an iterator over the keys with their values."""
        if len(self._trie) > _LISTED_AT_ONCE:
            return iter(self._trie.items())
        # The trie's iterator removes each item from a copy. Its list for pickling is about ten times as fast.
        _, (listed,) = cast("tuple[type, tuple[list[tuple[K, V]]]]", self._trie.__reduce__())
        return iter(listed)

    def set(self, key: K, value: V) -> Map[K, V]:
        """Return a map in which *key* has *value*."""
        return Map(self._trie.insert(key, value))

    def delete(self, key: K) -> Map[K, V]:
        """Return a map without *key*; raises KeyError if it is missing."""
        return Map(self._trie.remove(key))

    def update(self, items: Mapping[K, V] | Iterable[tuple[K, V]]) -> Map[K, V]:
        """Return a map that also has *items*."""
        return Map(self._trie.update(items))

    def mutate(self) -> MapMutation[K, V]:
        """Return a mutable copy, in constant time."""
        return MapMutation(self, self._trie)


class MapMutation[K, V](MutableMapping[K, V]):
    """A mutable copy of a `Map`, for one thread.

    Each insert into a trie copies a path of it. So writes wait in a dict, and only a key's last value is inserted.
    """

    __slots__ = ("_trie", "_unchanged", "_written")

    def __init__(self, original: Map[K, V], trie: HashTrieMap[K, V]) -> None:
        self._unchanged: Map[K, V] | None = original
        self._trie = trie
        self._written: dict[K, V] = {}

    def __getitem__(self, key: K) -> V:
        return self._written[key] if key in self._written else self._trie[key]

    def __setitem__(self, key: K, value: V) -> None:
        self._written[key] = value
        self._unchanged = None

    def __delitem__(self, key: K) -> None:
        if key in self._written:
            del self._written[key]
            self._trie = self._trie.discard(key)
        else:
            self._trie = self._trie.remove(key)
        self._unchanged = None

    def __contains__(self, key: object) -> bool:
        return key in self._written or key in self._trie

    def __len__(self) -> int:
        return len(self.finish())

    def __iter__(self) -> Iterator[K]:
        return iter(self.finish())

    @overload
    def get(self, key: K, /) -> V | None: ...
    @overload
    def get[T](self, key: K, /, default: V | T) -> V | T: ...
    def get(self, key: K, /, default: object = None) -> object:
        return self._written[key] if key in self._written else self._trie.get(key, default)

    def finish(self) -> Map[K, V]:
        """Return the present content as a `Map`."""
        if self._unchanged is not None:
            return self._unchanged
        trie = self._trie
        for key, value in self._written.items():
            trie = trie.insert(key, value)
        return Map(trie)


class _Values[V](ValuesView[V]):
    """Unlike the inherited view, this one looks up no key."""

    _mapping: Map[Any, V]

    def __iter__(self) -> Iterator[V]:
        return map(_VALUE, self._mapping.pairs())


class _Items[K, V](ItemsView[K, V]):
    """Unlike the inherited view, this one looks up no key."""

    _mapping: Map[K, V]

    def __iter__(self) -> Iterator[tuple[K, V]]:
        return self._mapping.pairs()
