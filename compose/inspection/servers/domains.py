"""Confirms a name whose domain the cluster does not know. Another cluster's agent can have the same short name."""

import socket
from collections.abc import Collection

from telemetry.shared.agent_names import AgentNames, adds_domain, can_mean, host_in


def is_confirmed(word: str, matches: Collection[AgentNames]) -> bool:
    """Return whether *word* is a known name of one of its *matches*, or resolves to the address of one."""
    if not all(adds_domain(word, agent) for agent in matches):
        return True
    return any(can_mean(address, agent) for address in _addresses_of(host_in(word)) for agent in matches)


def about_unconfirmed(word: str, name: str) -> str:
    """Return why *word* is not taken to mean the agent *name*."""
    return (
        f"{word} may belong to another cluster: it is no known name of {name}, and does not resolve to that agent's"
        f" address. If you mean that agent, write {name}"
    )


def _addresses_of(host: str) -> set[str]:
    try:
        return {str(address[0]) for *_, address in socket.getaddrinfo(host, None)}
    except OSError, UnicodeError:
        return set()
