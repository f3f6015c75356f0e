"""The interface between the HTTP API and the agent behind it."""

import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from agent.acl.rights import Rights
from agent.client.alloc_files import AllocFiles
from agent.client.drivers.base import Command
from agent.model.alloc import Allocation
from agent.model.base import AllocID
from agent.rpc.caller import Caller


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """Whether server or client is healthy, and why: "ok", "No cluster leader"."""

    ok: bool
    message: str


@dataclass(frozen=True, slots=True)
class AgentHealth:
    """The health of both halves; None for the half that this agent does not run."""

    server: HealthCheck | None = None
    client: HealthCheck | None = None


class KeyringResult(Protocol):
    """The result of a keyring operation: how many servers were asked, and errors by name."""

    asked: int
    messages: dict[str, str]

    def body(self) -> dict[str, Any]:
        """Return the result in Nomad's shape."""


class GossipApi(Protocol):
    """Gossip operations for operators. Implemented by `agent.gossip.service.Gossip`, which clients never import."""

    async def join(self, texts: Sequence[str]) -> tuple[int, list[str]]:
        """Join every address; return how many succeeded and why others did not."""

    def force_leave(self, name: str, *, prune: bool) -> bool:
        """Mark the failed member *name* as left; return whether it is known."""

    async def keyring(self, operation: str, text: str = "") -> KeyringResult:
        """Carry *operation* out on all servers; raises RequestRefused."""


class AllocTasks(Protocol):
    """An allocation's tasks, as an operator can control them; `agent.client.runner.AllocRunner`."""

    @property
    def checks(self) -> Mapping[str, Any]:
        """The last result of each check."""

    @property
    def alloc(self) -> Allocation:
        """The allocation."""

    def is_isolated(self, task: str) -> bool:
        """Return whether the driver of *task* isolates it from the node."""

    async def command(self, task: str, words: Sequence[str], *, terminal: bool = False) -> Command:
        """Return the command that runs *words* inside *task*; raises OutriderError."""

    def restart(self, task: str = "") -> None:
        """Restart *task*, or every running task; raises RequestRefused if none runs."""

    def restart_all(self) -> None:
        """Run all tasks again in their order, also those that have ended; raises RequestRefused."""

    @property
    def done(self) -> bool:
        """Whether all tasks have ended for good."""

    def remove_files(self) -> None:
        """Remove the directory of an ended allocation; blocks."""

    def signal(self, name: str, task: str = "") -> None:
        """Send the signal *name* to *task*, or to every running task; raises RequestRefused."""


class AgentApi(Protocol):
    """An agent as its HTTP API sees it."""

    @property
    def caller(self) -> Caller:
        """The remote procedures: a server answers itself or forwards, a client asks its servers."""

    @property
    def acl_enabled(self) -> bool:
        """Whether the agent checks tokens."""

    async def rights(self, token: str, region: str) -> Rights:
        """Return what *token* may do in *region*; raises the errors of an RPC."""

    @property
    def is_server(self) -> bool:
        """Whether the agent runs a server."""

    @property
    def is_client(self) -> bool:
        """Whether the agent runs a client."""

    @property
    def relay_tls(self) -> ssl.SSLContext | None:
        """TLS context for requests to other agents' HTTP APIs; None if this agent's API has no TLS."""

    def alloc_files(self, alloc_id: AllocID) -> AllocFiles | None:
        """Return the files of an allocation that this agent's client has, or None."""

    def alloc_tasks(self, alloc_id: AllocID) -> AllocTasks | None:
        """Return the tasks of an allocation that this agent's client has, or None."""

    async def alloc_stats(self, alloc_id: AllocID) -> dict[str, Any] | None:
        """Return the current resource usage of an allocation's tasks, or None if it is not on this client."""

    async def collect_allocs(self, node_id: str) -> bool:
        """Remove the directories of ended allocations; return False if the request is not for this client."""

    async def host_stats(self, node_id: str) -> dict[str, Any] | None:
        """Return the host's current resource usage, if the request names this client's node or no node."""

    @property
    def allows_exec(self) -> bool:
        """Whether operators may run commands in this client's tasks."""

    @property
    def region(self) -> str:
        """The region of the agent."""

    @property
    def version(self) -> str:
        """The version of Outrider."""

    def self_info(self) -> dict[str, Any]:
        """Return the body of /v1/agent/self: config, member, stats; no secret in it."""

    async def members(self) -> dict[str, Any]:
        """Return the body of /v1/agent/members. A client asks a server, and raises as a call does."""

    async def regions(self) -> list[str]:
        """Return the regions of which servers are known, sorted. A client asks a server, and raises as a call does."""

    @property
    def gossip(self) -> GossipApi | None:
        """The gossip of the agent's server; None on a client."""

    async def health(self) -> AgentHealth:
        """Return server and client health. May wait five seconds for a leader. Never raises."""

    def known_servers(self) -> list[str]:
        """Return the gRPC host:port of each server that the client knows."""

    async def metrics_prometheus(self, *, packed: bool) -> bytes | None:
        """Return all series as text 0.0.4, *packed* with gzip or not, or None when `prometheus_metrics` is off."""

    async def metrics_json(self, *, packed: bool) -> bytes:
        """Return the last complete interval as Nomad's JSON, *packed* with gzip or not."""
