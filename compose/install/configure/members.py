"""Chooses the servers of a region from its gossip members. Pure."""

from collections.abc import Mapping
from typing import Any

from telemetry.nomad.bodies import ListedMember, typed

ALIVE, LEFT = "alive", "left"


def servers_among[Given: (ListedMember, Mapping[str, Any])](members: list[Given], region: str) -> list[Given]:
    """Return the servers of *region* by name, including failed servers but not those that left."""
    found: dict[str, Given] = {}
    for given, member in zip(members, typed(members, list[ListedMember]), strict=True):
        if member.serves(region) and member.Status != LEFT and (member.agent not in found or member.Status == ALIVE):
            found[member.agent] = given
    return [found[name] for name in sorted(found)]


def name_of(member: ListedMember | Mapping[str, Any]) -> str:
    """Return the agent's name without the region suffix of the member name."""
    return typed(member, ListedMember).agent
