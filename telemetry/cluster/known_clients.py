"""What is remembered about a client between two node lists. Nomad's list has no timestamps and no past."""

from typing import NamedTuple

import msgspec

OUTAGE_SECONDS = 600.0
"""Losses that are at most this far apart are one outage. After an election, Nomad needs five minutes to notice a loss."""


class Machine(NamedTuple):
    """The name and the address under which Nomad has listed a node ID."""

    name: str
    host: str


class KnownClient(msgspec.Struct, frozen=True, omit_defaults=True):
    """A client's saved state."""

    joined_at: float
    lost_at: float | None = None
    """0 for a client that was down when it was first seen."""
    replaced_by: str = ""
    """The ID of the new client that makes up for it. It then does not count towards NomadManyClientsDown."""
    is_unreachable: bool = False
    """Whether it counts as lost although Nomad lists it as ready."""
    is_cordoned: bool = False
    """Whether it was lost while it was ineligible, but still ran allocations."""
    doubted_at: float | None = None
    """The election after which it has not answered yet. Set only in stored data."""
    needs_warning: bool = False
    """Whether *replaced_by* shares only its node pool, and no page has reported the loss."""
    machines: tuple[Machine, ...] = ()
    """The machines that have lately had its ID, the first one first. Usually there is one."""
    shared_at: float = 0.0
    """When the last of several *machines* appeared."""
