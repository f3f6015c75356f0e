"""Finds the servers and clients that the names in a question mean. An ambiguous name means all that match."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches

from compose.inspection.servers.domains import about_unconfirmed, is_confirmed
from compose.inspection.servers.leader import Leader
from compose.inspection.servers.survey import Survey
from telemetry.alerting.records import listed
from telemetry.nomad.bodies import Node
from telemetry.shared.agent_names import AgentNames, can_mean, matching

_ID_LETTERS_MIN = 8


@dataclass(frozen=True, slots=True)
class Client:
    """A client, and the names by which a person can mean it."""

    node: Node
    names: AgentNames


@dataclass(slots=True)
class Chosen:
    """The names of the servers, and the IDs of the clients. *unknown* has a message for each word without a match."""

    servers: set[str] = field(default_factory=set)
    clients: set[str] = field(default_factory=set)
    unknown: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def read_clients(leader: Leader, nodes: Sequence[Node], words: Sequence[str]) -> list[Client]:
    """Return the clients with their names. Raises ApiFailure.

    Nomad's list has neither ports nor host names. They are read for the clients that a word matches inexactly.
    """
    clients = []
    for node in nodes:
        names = AgentNames((node.Name, node.Address))
        inexact_words = [word for word in words if word not in names.hosts]
        if any(can_mean(word, names) for word in inexact_words):
            names = names.joined(_read_host_names(leader, node))
        clients.append(Client(node, names))
    return clients


def _read_host_names(leader: Leader, node: Node) -> AgentNames:
    details = leader.details_of(node.ID)
    attributes = details.Attributes or {}
    return AgentNames((details.HTTPAddr, attributes.get("unique.hostname", "")))


def choose(words: Sequence[str], datacenters: Sequence[str], found: Survey, clients: Sequence[Client] = ()) -> Chosen:
    """Return the agents that *words* name, and those in *datacenters*. A server and a client of one name are one agent."""
    agents = _names_by_agent(found, clients)
    by_datacenter = _agents_by_datacenter(found, clients)
    chosen = Chosen()
    names: set[str] = set()
    for word in words:
        matches = [] if found.is_in_another_region(word) else matching(word, agents)
        if matches and not is_confirmed(word, [agents[name] for name in matches]):
            chosen.unknown.append(about_unconfirmed(word, matches[0]))
            continue
        meant = _with_id(word, clients).union(matches)
        if not meant:
            chosen.unknown.append(_about_unknown(word, found, agents))
        elif meant != {word}:
            chosen.notes.append(f"{word} was taken to mean {listed(meant)}")
        names |= meant
    for datacenter in datacenters:
        if datacenter in by_datacenter:
            names |= by_datacenter[datacenter]
        else:
            known = listed(by_datacenter.keys() - {""})
            chosen.unknown.append(
                f"no agent is in datacenter {datacenter!r} in region {found.region}; the datacenters are {known}"
            )
    chosen.servers = names & found.found.keys()
    chosen.clients = {client.node.ID for client in clients if client.node.Name in names}
    return chosen


def _names_by_agent(found: Survey, clients: Sequence[Client]) -> dict[str, AgentNames]:
    agents = {name: server.names for name, server in found.found.items()}
    for client in clients:
        known = agents.get(client.node.Name, AgentNames())
        agents[client.node.Name] = known.joined(client.names)
    return agents


def _agents_by_datacenter(found: Survey, clients: Sequence[Client]) -> dict[str, set[str]]:
    agents: dict[str, set[str]] = {}
    for name, server in found.found.items():
        agents.setdefault(server.member.tag("dc"), set()).add(name)
    for client in clients:
        agents.setdefault(client.node.Datacenter, set()).add(client.node.Name)
    return agents


def _with_id(word: str, clients: Sequence[Client]) -> set[str]:
    if len(word) < _ID_LETTERS_MIN:
        return set()
    return {client.node.Name for client in clients if client.node.ID.startswith(word.lower())}


def _about_unknown(word: str, found: Survey, agents: Mapping[str, AgentNames]) -> str:
    if found.is_in_another_region(word):
        return f"{word} is not in region {found.region}; give its region with --region"
    similar = get_close_matches(word, agents)
    remedy = f"did you mean {' or '.join(similar)}?" if similar else f"the servers are {listed(found.found)}"
    return f"no server or client is called {word!r} in region {found.region}; {remedy}"
