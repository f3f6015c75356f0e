"""The allocations on this client that must end before a new one starts."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from agent.client.alloc_dir import AllocDir


class Predecessor(Protocol):
    """An allocation on this client."""

    directory: AllocDir

    async def until_ended(self) -> None:
        """Return once all its tasks are dead."""


@dataclass(frozen=True, slots=True)
class Predecessors:
    """*replaced* is the chain of previous allocations, newest first. *in_the_way* hold ports or resources."""

    replaced: Sequence[Predecessor] = ()
    in_the_way: Sequence[Predecessor] = ()

    @property
    def directories(self) -> list[AllocDir]:
        """The directories of the replaced allocations."""
        return [predecessor.directory for predecessor in self.replaced]

    async def until_ended(self) -> None:
        """Return once all have ended."""
        for predecessor in (*self.replaced, *self.in_the_way):
            await predecessor.until_ended()
