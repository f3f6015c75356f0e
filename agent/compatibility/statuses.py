"""The statuses that a query parameter or a field can have."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property


class Status(Enum):
    """What happens to a request that sets a parameter or a field."""

    WORKS = "works"
    INERT = "inert"
    """Nothing, as in Nomad: the path repeats it, it is obsolete, or it belongs to the commercial edition."""
    SERVERS = "set by the servers"
    """The caller's value is never used. It gets no warning, because callers send back what they have read."""
    WARNED = "warning"
    REFUSED = "refused"


SILENT = frozenset({Status.WORKS, Status.INERT, Status.SERVERS})
"""The statuses without a warning or a refusal."""


@dataclass(frozen=True)
class Names:
    """The parameters of a route or the fields of an object, by status and separated by spaces.

    `Field:Type` has an object of that type or a list of them, and `Field:Type{}` has them by name. The HTTP server acts on
    `warned` and `refused`. For `checked`, other code does; each has the status and the values to which it applies.
    """

    works: str = ""
    inert: str = ""
    warned: str = ""
    refused: str = ""
    checked: Mapping[str, tuple[Status, str]] = field(default_factory=dict)
    body: str = ""
    """Of a route: the type of its body."""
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
        """Each name by its lower case."""
        return {name.lower(): name for name in self.by_name}

    @cached_property
    def plain(self) -> frozenset[str]:
        """The names that need no look at their values."""
        return frozenset(name for name, (status, kind) in self.by_name.items() if not kind and status in SILENT)


def warned(values: str = "") -> tuple[Status, str]:
    """Return the entry of `checked` for a warning about *values*, or about all."""
    return Status.WARNED, values


def refused(values: str = "") -> tuple[Status, str]:
    """Return the entry of `checked` for a refusal of *values*, or of all."""
    return Status.REFUSED, values
