"""Finds the `outrider serve` that runs on this machine, in the kernel's table of listening sockets.

Any user can listen on its port. So the kernel says whose socket it is, and `serve` says whether it holds that socket
itself, which a tunnel or a proxy does not. No secret is sent to find that out.
"""

import ipaddress
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec

from compose.locating.fingerprint import fingerprint_of
from compose.locating.identity import Agents, Match, spelling
from compose.settings.serve import DEFAULT_ADDRESS, DEFAULT_PORT
from telemetry.apis.nomad_api import ApiFailure, ApiSettings, NomadApi
from telemetry.shared.address import join_host_port

SOCKET_PARAMETER = "socket"
"""Makes /history answer with an `Introduction`. Its value is the inode of the listening socket."""
TIMEOUT_SECONDS = 3.0
"""`serve` may first wait two seconds for a server that hangs."""

_SOCKET_TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
_LISTENING = "0A"
_ROOT = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class ListeningSocket:
    """A TCP socket of this machine, and the ID of the user who has opened it."""

    url: str
    user_id: int
    inode: str


class Introduction(msgspec.Struct, frozen=True, kw_only=True):
    """What `serve` tells a command that has found its socket."""

    holds_socket: bool
    match: Match
    """Whether it watches the caller's cluster."""
    notifies: bool
    """Whether it runs with --notify."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalServe:
    """A `serve` on this machine. *match* says whether it watches the caller's cluster."""

    url: str
    match: Match
    notifies: bool
    is_own: bool
    """Whether it runs as this user or as root."""

    @property
    def may_get_token(self) -> bool:
        """Whether the caller's token may go there, although the caller has not named the address."""
        return self.is_own and self.match is Match.SAME


def local_serve() -> str:
    """Return the URL at which it would answer."""
    return next((socket.url for socket in listening_sockets(DEFAULT_PORT)), f"http://{DEFAULT_ADDRESS}")


def find_local_serve(regions: Sequence[Agents], port: int | None = None) -> LocalServe | None:
    """Return the `serve` at *port*, unless it watches another cluster than that of *regions*.

    If nothing listens there, no request is made.
    """
    sockets = listening_sockets(port or DEFAULT_PORT)
    if not sockets:
        return None
    addresses = [spelling(way.address) for region in regions for way in region.ways]
    query = fingerprint_of(regions).as_query() | {"agents": ",".join(addresses)}
    found = []
    for socket in sockets:
        answer = _introduction(socket, query)
        if answer and answer.match is not Match.DIFFERENT:
            is_own = answer.holds_socket and socket.user_id in {os.geteuid(), _ROOT}
            found.append(LocalServe(url=socket.url, match=answer.match, notifies=answer.notifies, is_own=is_own))
    return max(found, key=lambda serve: (serve.may_get_token, serve.match is Match.SAME), default=None)


def listening_sockets(port: int) -> list[ListeningSocket]:
    """Return the sockets that listen on *port*, those on loopback first. Only Linux lists them."""
    sockets = [socket for table in _SOCKET_TABLES for socket in _sockets_in(table, port)]
    return sorted(sockets, key=lambda socket: socket.url != f"http://127.0.0.1:{port}")


def holds_socket(inode: str) -> bool:
    """Return whether this process has the socket with *inode* open."""
    for descriptor in Path("/proc/self/fd").glob("*"):
        with suppress(OSError):
            if str(descriptor.readlink()) == f"socket:[{inode}]":
                return True
    return False


def _sockets_in(table: Path, port: int) -> Iterator[ListeningSocket]:
    with suppress(OSError), table.open() as lines:
        next(lines, None)
        for line in lines:
            _, address, _, state, _, _, _, user_id, _, inode, *_ = line.split()
            if state != _LISTENING:
                return  # The listening sockets come first, and a busy machine has very many others.
            host, _, own_port = address.partition(":")
            if int(own_port, 16) == port:
                url = f"http://{join_host_port(_reachable_host(host), port)}"
                yield ListeningSocket(url=url, user_id=int(user_id), inode=inode)


def _reachable_host(digits: str) -> str:
    """Return the host at which a socket answers. The kernel prints its address as words of 32 bits."""
    words = (int(digits[start : start + 8], 16) for start in range(0, len(digits), 8))
    address = ipaddress.ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
    if address.is_unspecified:
        return "127.0.0.1" if address.version == 4 else "::1"
    return str(address)


def _introduction(socket: ListeningSocket, query: dict[str, str]) -> Introduction | None:
    """Return None if another program answers."""
    settings = ApiSettings(address=socket.url, timeout_seconds=TIMEOUT_SECONDS)
    with suppress(ApiFailure, msgspec.ValidationError), NomadApi(settings) as api:
        return msgspec.convert(api.get("/history", query | {SOCKET_PARAMETER: socket.inode}).value, Introduction)
    return None
