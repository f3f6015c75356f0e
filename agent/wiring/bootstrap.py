"""Waits until gossip has found the expected servers, or an existing cluster, and then starts Raft.

The choice of the first voters is written to disk before the others see it, and again once the cluster has begun. A
restart uses that file and ignores the list in the configuration, which may have changed: servers with different lists
would need different majorities, and could elect two leaders.
"""

import asyncio
import logging
from pathlib import Path

import msgspec

from agent.config.addresses import expected_servers, lists_all_servers, server_addresses
from agent.config.schema import AgentConfig
from agent.consensus.replicator import Peer, Replicator
from agent.errors import ConfigError
from agent.gossip.bootstrap import TAG, Choice, Waiting, agreed, choose, joinable
from agent.gossip.service import Gossip
from agent.shared.files import write_atomically
from telemetry.shared.compiled import compiled

LOOK_SECONDS = 0.2

FILE = "bootstrap.json"
"""The file in the server's directory with the servers that it chose."""


class Bootstrap:
    """Forms the cluster of *region* from *expect* servers, of which *own_id* is this one.

    With *path* None the choice stays in memory. Raises ConfigError if the file is damaged.
    """

    def __init__(self, own_id: str, region: str, expect: int, path: Path | None) -> None:
        self._own_id = own_id
        self._region = region
        self._expect = expect
        self._path = path
        self._choice = _read(path) if path is not None else None
        self._logger = logging.getLogger("nomad")
        self._logged_reason = ""

    @property
    def has_begun(self) -> bool:
        """Whether this server already belongs to a cluster, so that Raft can start at once."""
        return self._choice is not None and self._choice.formed

    @property
    def peers(self) -> dict[str, str] | None:
        """The other first voters, ids by Raft address, "" if unknown; None if this server waits to be added."""
        if self._choice is None or not self._choice.peers:
            return None
        others = sorted(pair for pair in self._choice.peers.items() if pair[0] != self._own_id)
        return {address: "" if peer == address else peer for peer, address in others}

    def begin_with(self, own_address: str, others: tuple[str, ...]) -> None:
        """Record that the cluster began with this server and *others*, of which only the Raft addresses are known."""
        self._choice = Choice({self._own_id: own_address, **{address: address for address in others}}, formed=True)
        if self._path is not None:
            write_atomically(self._path, _encode(self._choice), durable=True)

    def tell(self, gossip: Gossip) -> None:
        """Announce this server's choice through gossip."""
        if self._choice is not None and self._choice.peers:
            gossip.add_tags({TAG: self._choice.tag})

    async def run(self, gossip: Gossip, replicator: Replicator) -> None:
        """Return once Raft has started; raises ConfigError if it cannot."""
        self.tell(gossip)
        while self._choice is None or not self._choice.formed:
            views = gossip.members()
            chosen = self._choice
            if joinable(chosen, self._own_id, self._region, views):
                await self._keep(Choice({}, formed=True))
                gossip.add_tags({TAG: ""})
                break
            found = choose(views, self._region, self._expect) if chosen is None else agreed(chosen, self._own_id, views)
            if isinstance(found, Choice):
                await self._keep(found)
                gossip.add_tags({TAG: found.tag})
            else:
                self._log_waiting(found)
                await asyncio.sleep(LOOK_SECONDS)
        if self.peers is None:
            self._logger.info("bootstrap: there is a group: waiting for its leader to take this server in")
        else:
            self._logger.info("bootstrap: the servers are found: peers=%s", ",".join(self.peers))
        await asyncio.to_thread(replicator.form, self.peers)

    async def _keep(self, choice: Choice) -> None:
        if self._path is not None:
            await asyncio.to_thread(write_atomically, self._path, _encode(choice), durable=True)
        self._choice = choice

    def _log_waiting(self, waiting: Waiting) -> None:
        if waiting.reason != self._logged_reason:
            self._logged_reason = waiting.reason
            self._logger.info("bootstrap: waiting: %s", waiting.reason)


def bootstrap_of(config: AgentConfig, own: Peer, folder: Path | None) -> Bootstrap:
    """Return the bootstrap of the server *own*, which keeps its state in *folder*.

    Raises ConfigError if the choice is damaged, or if there is a log and nothing says who the first voters were.
    """
    expect = expected_servers(config)
    bootstrap = Bootstrap(own.server_id, config.region, expect, folder and folder / FILE)
    if bootstrap.has_begun:
        return bootstrap
    if expect == 1:
        bootstrap.begin_with(own.raft_address, ())
    elif folder is not None and (folder / "raft" / "vote").exists():
        # This cluster began from a configured list, before the choice was written to disk. Take the list one last time.
        if not lists_all_servers(config):
            raise ConfigError(
                f"{folder / FILE} is missing, though this server has a Raft log: restore it, or name all servers that the "
                "group began with in retry_join for one start; later ones need no list"
            )
        others = tuple(address.raft for address in server_addresses(config) if not address.is_self)
        bootstrap.begin_with(own.raft_address, others)
    return bootstrap


class _File(msgspec.Struct):
    peers: dict[str, str]
    formed: bool


def _encode(choice: Choice) -> bytes:
    return msgspec.json.encode({"peers": dict(choice.peers), "formed": choice.formed})


def _read(path: Path) -> Choice | None:
    try:
        kept = msgspec.json.decode(path.read_bytes(), type=compiled(_File))
    except FileNotFoundError:
        return None
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise ConfigError(
            f"{path} cannot be read: {error}; restore it: without it this server cannot know its group"
        ) from error
    return Choice(kept.peers, kept.formed)
