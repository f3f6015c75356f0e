"""The last drain of a client, as the node list has it. Pure."""

import math
from datetime import datetime

import msgspec


class _DrainMeta(msgspec.Struct, frozen=True, gc=False):
    message: str = ""


class DrainDetails(msgspec.Struct, frozen=True, gc=False):
    """Nomad gives its times in whole seconds."""

    StartedAt: str = ""
    UpdatedAt: str = ""
    Status: str = ""
    Meta: _DrainMeta | None = None

    @property
    def start(self) -> float:
        """When it began, in Unix seconds."""
        return _seconds(self.StartedAt)

    @property
    def end(self) -> float:
        """When it ended, in Unix seconds; infinity while it lasts."""
        return math.inf if self.Status == "draining" else _seconds(self.UpdatedAt)

    @property
    def message(self) -> str:
        """The text of `nomad node drain -m`."""
        return self.Meta.message if self.Meta else ""


def _seconds(text: str) -> float:
    """Return 0 for a time that is missing. One client's drain must not make the whole list unreadable."""
    try:
        return max(0.0, datetime.fromisoformat(text).timestamp())
    except ValueError:
        return 0.0
