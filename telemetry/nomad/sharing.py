"""Lets equal parts of decoded bodies share their memory. Nomad fills in the same defaults for thousands of jobs."""

from collections.abc import Hashable
from functools import lru_cache

import msgspec
from msgspec.structs import force_setattr


def share(body: msgspec.Struct, *fields: str) -> None:
    """Replace the immutable *fields* of *body* with equal values that are already in memory."""
    for field in fields:
        force_setattr(body, field, _known(getattr(body, field)))


@lru_cache(maxsize=1_024, typed=True)
def _known(value: Hashable) -> Hashable:
    return value
