"""The answer of `ok-to-stop`."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum


class Code(IntEnum):
    """The exit code."""

    YES = 0
    NO = 1
    UNKNOWN = 2


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer, with its reason as one sentence. *notes* say what was not checked, or did not count."""

    code: Code
    reason: str
    notes: Sequence[str] = ()
