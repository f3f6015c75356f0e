"""Ids like Nomad's: 16 random bytes in the groups of a UUID. Source: Nomad, helper/uuid.

An agent creates several for each request, so they do not use Python's slower UUID class.
"""

import hashlib
import os

_DIGITS = 32
"""The hex digits in an id of 16 bytes."""

_IDS_AT_ONCE = 128
"""Ids are generated in batches, because each system call releases the GIL to another thread."""

_drawn: list[str] = []


def random_id() -> str:
    """Return a new random id; thread-safe."""
    while True:
        try:
            return _drawn.pop()
        except IndexError:
            digits = os.urandom(_IDS_AT_ONCE * _DIGITS // 2).hex()
            _drawn.extend(_grouped(digits[at:]) for at in range(0, len(digits), _DIGITS))


def derived_id(text: str) -> str:
    """Return the id that belongs to *text*; the same text always gives the same id."""
    return _grouped(hashlib.sha256(text.encode()).hexdigest())


def _grouped(digits: str) -> str:
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:32]}"
