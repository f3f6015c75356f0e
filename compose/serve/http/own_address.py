"""Listens at `serve.address`, and nowhere else. Paging does not wait for that: the address may be late, or behind NAT."""

import asyncio
import errno
import logging
import socket
from collections.abc import Callable, Sequence

from compose.settings.serve import is_loopback
from telemetry.shared.address import join_host_port, split_address
from telemetry.shared.http_server import Accept, listening_socket

ROUND_SECONDS = 5.0
"""A machine can get its address, or its DNS, after `serve` has started. A reload can change the setting."""

_Address = tuple[str, int]

log = logging.getLogger("outrider.serve")


class OwnAddress:
    """Holds a socket for each of the *configured* addresses that is this machine's."""

    def __init__(self, configured: Callable[[], Sequence[str]]) -> None:
        self.configured = configured
        self.problem: str | None = None
        """Why none of them is open; "" if one is, and None before the first try."""
        self._accepting: dict[_Address, asyncio.Task[None]] = {}
        self._resolved: dict[str, list[_Address]] = {}

    async def follow(self, accept: Accept) -> None:
        """Open and close sockets until this is cancelled."""
        try:
            while True:
                await self._round(accept)
                await asyncio.sleep(ROUND_SECONDS)
        finally:
            self._close_all_but(())

    async def _round(self, accept: Accept) -> None:
        configured = self.configured()
        reasons = [await self._open(address, accept) for address in configured]
        self._close_all_but([found for address in configured for found in self._resolved.get(address, ())])
        problem = "; ".join(reasons) if all(reasons) else ""
        if problem and problem != self.problem:
            log.warning(
                "listening only on loopback; correct serve.address, or add --listen HOST:PORT error=%r", problem
            )
        self.problem = problem

    async def _open(self, address: str, accept: Accept) -> str:
        """Listen at *address*. Return why that is impossible, or ""."""
        host, port = split_address(address)
        try:
            answers = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
            self._resolved[address] = [(str(answer[4][0]), port) for answer in answers]
        except (OSError, UnicodeError) as error:
            # While DNS is down, the last answer holds.
            if address not in self._resolved:
                return f"{address} cannot be resolved: {error.args[-1]}"
        # Debian's /etc/hosts gives a machine's own name the address 127.0.1.1.
        reachable = [found for found in self._resolved[address] if not is_loopback(found[0])]
        errors = {found: self._listen(found, accept) for found in self._resolved[address]}
        if not reachable:
            return f"{address} resolves only to loopback here, which no other machine reaches"
        if all(errors[found] for found in reachable):
            return f"{address} {errors[reachable[0]]}"
        return ""

    def _listen(self, address: _Address, accept: Accept) -> str:
        if address in self._accepting:
            return ""
        try:
            sock = listening_socket(address)
        except OSError as error:
            is_foreign = error.errno == errno.EADDRNOTAVAIL
            return "is no address of this machine" if is_foreign else f"cannot be opened: {error.strerror}"
        self._accepting[address] = asyncio.create_task(accept(sock))
        self._accepting[address].add_done_callback(lambda _task: sock.close())
        log.info("also listening at %s", join_host_port(*address))
        return ""

    def _close_all_but(self, kept: Sequence[_Address]) -> None:
        for address in self._accepting.keys() - kept:
            self._accepting.pop(address).cancel()
