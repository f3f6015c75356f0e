"""The statuses that a query parameter or a field can have."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property


class Status(Enum):
    """What happens to a request that sets a parameter or a field."""

    WORKS = "works"
    INERT = "inert"
    """No effect, as in Nomad: the path repeats it, it is obsolete, or it belongs to the commercial edition."""
    SERVERS = "set by the servers"
    """The caller's value is never used. It gets no warning, because callers send back what they have read."""
    WARNED = "warning"
    REFUSED = "refused"


SILENT = frozenset({Status.WORKS, Status.INERT, Status.SERVERS})
"""The statuses without a warning or a refusal."""


@dataclass(frozen=True)
class Names:
    """The parameters of a route or the fields of an object, by status and separated by spaces.

    `Field:Type` holds an object of that type or a list of them, and `Field:Type{}` a map of them. The HTTP server
    enforces `warned` and `refused`. Other code enforces `checked`, whose entries give a status and the values that it
    applies to.
    """

    works: str = ""
    inert: str = ""
    warned: str = ""
    refused: str = ""
    checked: Mapping[str, tuple[Status, str]] = field(default_factory=dict)
    body: str = ""
    """The type of the request body; only for routes."""
    servers: str = ""

    @cached_property
    def by_name(self) -> dict[str, tuple[Status, str]]:
        """What the HTTP server does with each name, and the type of its value."""
        lists = (
            (Status.WORKS, f"{self.works} {' '.join(self.checked)}"),
            (Status.INERT, self.inert),
            (Status.SERVERS, self.servers),
            (Status.WARNED, self.warned),
            (Status.REFUSED, self.refused),
        )
        words = ((status, *word.partition(":")) for status, text in lists for word in text.split())
        return {name: (status, kind) for status, name, _, kind in words}

    @cached_property
    def spellings(self) -> dict[str, str]:
        """Maps each lowercased name to its canonical spelling."""
        return {name.lower(): name for name in self.by_name}

    @cached_property
    def plain(self) -> frozenset[str]:
        """The names whose values need no check."""
        return frozenset(name for name, (status, kind) in self.by_name.items() if not kind and status in SILENT)


def warned(values: str = "") -> tuple[Status, str]:
    """Return a `checked` entry that warns about *values*, by default about any value."""
    return Status.WARNED, values


def refused(values: str = "") -> tuple[Status, str]:
    """Return a `checked` entry that refuses *values*, by default any value."""
    return Status.REFUSED, values
