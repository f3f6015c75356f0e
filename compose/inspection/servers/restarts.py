"""Finds out whether the tasks of a client outlive a restart of its agent. Only the agent itself shows its configuration."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import NamedTuple
from urllib.parse import urlsplit

import msgspec

from compose.inspection.servers.leader import Leader
from compose.inspection.servers.replies import answering_as_agent
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.nomad.bodies import BodyError, Node
from telemetry.nomad.job_bodies import Allocation, TaskGroup
from telemetry.nomad.reader import read
from telemetry.shared.address import is_host_port

_RESTART_FAILS = "Restarting an agent that is also a server can fail its allocations that use Nomad services"


class TaskFate(Enum):
    """What a restart of the agent does to its tasks."""

    KEPT = auto()
    STOPPED = auto()
    UNKNOWN = auto()


class Restart(NamedTuple):
    """The restart of one client. *reason* is empty if it keeps the tasks."""

    fate: TaskFate
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Restarts:
    """The effect of a restart on each client, by ID. Restarting a *fragile* client can fail allocations with Nomad services."""

    of_clients: Mapping[str, Restart]
    fragile: Collection[str] = ()

    def of_group(self, spec: TaskGroup, allocations: Sequence[Allocation]) -> list[Restart]:
        """Return the restarts that may stop one of the group's *allocations*."""
        own = (allocation for allocation in allocations if allocation.TaskGroup == spec.Name and allocation.is_wanted)
        clients = {allocation.NodeID for allocation in own} & self.of_clients.keys()
        restarts = [self.of_clients[client] for client in sorted(clients)]
        if spec.registrations and not clients.isdisjoint(self.fragile):
            restarts.append(Restart(TaskFate.STOPPED, _RESTART_FAILS))
        return [restart for restart in restarts if restart.fate is not TaskFate.KEPT]


class _ClientConfig(msgspec.Struct, frozen=True):
    Drain: dict[str, object] | None = None
    """The block `drain_on_shutdown`."""


class _Config(msgspec.Struct, frozen=True):
    """No field has a default, because a missing one would count as evidence."""

    DevMode: bool
    LeaveOnInt: bool
    LeaveOnTerm: bool
    Client: _ClientConfig
    Ports: dict[str, object]


class _ClientStats(msgspec.Struct, frozen=True):
    node_id: str = ""


class _Stats(msgspec.Struct, frozen=True):
    client: _ClientStats = _ClientStats()


class _Agent(msgspec.Struct, frozen=True):
    config: _Config
    stats: _Stats


def read_restart(leader: Leader, region: str, node: Node) -> Restart:
    """Return what a restart does to the tasks of *node*. Raises ApiFailure if the leader does not answer."""
    address = leader.details_of(node.ID).HTTPAddr
    if not is_host_port(address):
        return Restart(TaskFate.UNKNOWN, f"client {node.Name} advertises no HTTP address")
    scheme = urlsplit(leader.api.address).scheme
    # The login is for a proxy in front of the servers.
    api = replace(leader.api, address=f"{scheme}://{address}", http_auth="")
    try:
        agent = _read_agent(api, region)
    except (ApiFailure, BodyError) as error:
        return Restart(TaskFate.UNKNOWN, f"the configuration of client {node.Name} cannot be read: {error}")
    if agent.stats.client.node_id != node.ID:
        return Restart(TaskFate.UNKNOWN, f"client {node.Name} advertises {address}, where another agent answers")
    if cause := _why_tasks_stop(agent.config):
        return Restart(TaskFate.STOPPED, f"client {node.Name} stops its tasks with its agent, because it {cause}")
    return Restart(TaskFate.KEPT)


def _read_agent(api: ApiSettings, region: str) -> _Agent:
    tls_names = (f"client.{region}.nomad", f"server.{region}.nomad")
    with NomadApi(answering_as_agent(api, tls_names)) as session:
        return read(session, "/v1/agent/self", _Agent)


def _why_tasks_stop(config: _Config) -> str:
    """Either signal counts: Nomad's own systemd unit sends SIGINT, and most others send SIGTERM."""
    if config.DevMode:
        return "runs with -dev"
    if not config.LeaveOnTerm and not config.LeaveOnInt:
        return ""
    if config.Client.Drain is not None:
        return "has drain_on_shutdown"
    is_outrider = "Raft" in config.Ports  # Nomad's Raft has no port of its own.
    if is_outrider:
        return "has leave_on_terminate" if config.LeaveOnTerm else "has leave_on_interrupt"
    return ""
