"""Takes over the files of a running task from a release that rendered templates by other rules.

A text may then change although its data has not. That must not restart the task.
"""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from agent.client.environment import Words

RULES = b"1"
"""Increment this whenever a change makes the same template and data render differently."""


@dataclass(frozen=True, slots=True)
class Takeover:
    """`mark` records the rules version of a task's files. `former_words` leaves references in `meta` unexpanded."""

    mark: Path
    former_words: Callable[[], Words]

    def is_due(self) -> bool:
        """Return whether the task's files, if it has any, follow other rules."""
        with contextlib.suppress(OSError):
            return self.mark.read_bytes() != RULES
        return True

    def finish(self) -> None:
        """Record that the files follow the current rules."""
        with contextlib.suppress(OSError):  # The next agent then takes over again.
            self.mark.write_bytes(RULES)
