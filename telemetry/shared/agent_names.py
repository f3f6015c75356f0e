"""Matches the name that a person or an inventory gives an agent: a host name in any case, an FQDN, or an address. Pure."""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from telemetry.shared.address import is_host_port, split_address

_NAMES_MAX = 20_000
"""How many parsed names are kept. Each word is compared with the name and the address of every client."""


@dataclass(frozen=True, slots=True)
class AgentNames:
    """The known names of one agent. Empty texts are ignored."""

    hosts: tuple[str, ...] = ()
    """Agent names, host names and IP addresses, each with or without a port."""
    ids: tuple[str, ...] = ()
    """Names that match only in full, such as a Raft ID, or a gossip name that ends in the region."""

    def joined(self, other: AgentNames) -> AgentNames:
        """Return the names of both, for an agent that is known from two sources."""
        return AgentNames(self.hosts + other.hosts, self.ids + other.ids)


class _Host(NamedTuple):
    labels: tuple[str, ...]
    """The parts between the dots. An IP address is one label, so that it cannot be shortened."""
    port: int | None


def matching(word: str, agents: Mapping[str, AgentNames]) -> list[str]:
    """Return the keys of all *agents* that *word* can mean. The caller must refuse several, or act on them all."""
    return [key for key, names in agents.items() if can_mean(word, names)]


def can_mean(word: str, agent: AgentNames) -> bool:
    """Return whether *word* can mean *agent*. A port or a domain must not contradict those that are known."""
    if not word:
        return False
    if word.casefold() in map(str.casefold, agent.ids):
        return True
    asked = _parsed(word)
    hosts = [_parsed(host) for host in agent.hosts if host]
    ports = {host.port for host in hosts if host.port is not None}
    if asked.port is not None and ports and asked.port not in ports:
        return False
    namesakes = [host for host in hosts if host.labels[0] == asked.labels[0]]
    if not namesakes:
        return False
    if any(_begins_with(host, asked) for host in namesakes):
        return True
    return all(_begins_with(asked, host) for host in namesakes)


def adds_domain(word: str, agent: AgentNames) -> bool:
    """Return whether *word*, which can mean *agent*, ends in a domain that no known name of the agent has."""
    if word.casefold() in map(str.casefold, agent.ids):
        return False
    asked = _parsed(word)
    return not any(_begins_with(_parsed(host), asked) for host in agent.hosts if host)


def host_in(word: str) -> str:
    """Return *word* without its port."""
    return split_address(word)[0] if is_host_port(word) else word


def _begins_with(longer: _Host, shorter: _Host) -> bool:
    return longer.labels[: len(shorter.labels)] == shorter.labels


@lru_cache(maxsize=_NAMES_MAX)
def _parsed(text: str) -> _Host:
    host = text
    port = None
    if is_host_port(text):
        host, port = split_address(text)
    try:
        address = ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        labels = host.casefold().removesuffix(".").split(".")
        return _Host(tuple(labels), port)
    return _Host((str(address),), port)
