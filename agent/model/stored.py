"""Provides typed access to a job's blocks without changing their stored data.

Release 0.1.0 stored whatever was posted. Every server decides whether a job has a new version by comparing that data,
so all servers of all releases must hold the same data. A field of type `One`, `Many` or `ByName` therefore has two forms:

- Its attribute has the typed blocks. They are converted at the first access, and then cached.
- Constructors, `replace`, `==` and all encoders work on the plain data, which `stored` returns. It includes unknown keys.

An empty value counts as no block. A block that does not fit its type has its defaults, and a list or map of blocks with
the wrong shape is empty. Registration refuses such data, so only old jobs have it.
"""

from types import NoneType, UnionType
from typing import Any, TypeAlias, TypeVar, get_args, get_origin

import msgspec

from agent.model.base import Model
from agent.model.blocks import read, read_all

T = TypeVar("T")
# msgspec decodes a union with Any as plain data, so no stored value stops a decoder. mypy still checks each use of T.
# A `type` statement would hide the union at run time.
One: TypeAlias = T | Any | None  # noqa: UP040
Many: TypeAlias = list[T] | Any  # noqa: UP040
ByName: TypeAlias = dict[str, T] | Any  # noqa: UP040


class _Typed:
    """The attribute of one field, whose type is *shape*. msgspec reads and writes the field's slot without it."""

    def __init__(self, slot: Any, shape: Any) -> None:
        self._data_of, self._name = slot.__get__, slot.__name__
        self._container: Any = get_origin(shape) or NoneType
        *_, self._kind = shape, *get_args(shape)

    def __get__(self, owner: Model | None, _class: type | None = None) -> Any:
        if owner is None:
            return self
        data = self._data_of(owner)
        value = owner.__dict__[self._name] = self._converted(data) if data else self._container()
        return value

    def _converted(self, data: Any) -> Any:
        if self._container is dict:
            return {name: read(self._kind, each) for name, each in data.items()} if isinstance(data, dict) else {}
        return read_all(self._kind, data) if self._container is list else read(self._kind, data)


def typed_blocks[M: Model](kind: type[M]) -> type[M]:
    """Give the `One`, `Many` and `ByName` fields of *kind* their typed attributes. The cache needs `dict=True`."""
    for name, annotation in kind.__annotations__.items():
        if isinstance(annotation, UnionType) and Any in get_args(annotation):
            setattr(kind, name, _Typed(vars(kind)[name], get_args(annotation)[0]))
    return kind


def stored(owner: Model) -> dict[str, Any]:
    """Return the fields of *owner* by name, each block as its plain data."""
    return msgspec.structs.asdict(owner)
