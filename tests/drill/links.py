"""TCP relays between the processes of a local cluster, so that the network can be cut while they keep running.

`Relays` is the base class: a thread, listeners, and links that can be cut. Its subclasses for a cluster's ports are in
`network`.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Self

LOOPBACK = "127.0.0.1"
PORTS_PER_SERVER = 3
"""The RPC, serf and Raft ports, which are consecutive."""
_CHUNK_BYTES = 64 * 1024
_CALL_TIMEOUT_SECONDS = 10.0

Pair = tuple[str, str]
"""The source and the destination of a link's connections."""


class Cut(Enum):
    """How a cut link looks to the side that uses it."""

    REFUSE = "refuse"
    """Like a rejecting firewall: existing connections break at once, and new connections are closed immediately."""
    BLACKHOLE = "blackhole"
    """Like an unplugged cable: no data and no errors. Data sent during the cut is delivered afterwards."""


@dataclass(frozen=True, slots=True)
class PortBlock:
    """A server's serf port, with the adjacent RPC and Raft ports."""

    serf: int

    @property
    def ports(self) -> tuple[int, int, int]:
        """RPC, serf and Raft port."""
        return (self.serf - 1, self.serf, self.serf + 1)


@dataclass(slots=True)
class Link:
    """The state of one ordered pair; touched only in the relays' loop."""

    cut: Cut | None = None
    flowing: asyncio.Event = field(default_factory=asyncio.Event)
    connections: set[Connection] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.flowing.set()

    def set(self, how: Cut | None) -> None:
        """Cut the link, or restore it if *how* is None."""
        self.cut = how
        if how is Cut.BLACKHOLE:
            self.flowing.clear()
        else:
            self.flowing.set()
        if how is Cut.REFUSE:
            for connection in self.connections:
                connection.end()


class Connection:
    """A relayed connection from the loopback source *port*. It belongs to one link at a time."""

    def __init__(self, port: int, link: Link) -> None:
        self.port = port
        self.link = link
        self._task: asyncio.Task[None] | None = None

    def carry(self, work: Coroutine[Any, Any, None]) -> None:
        """Start *work*, which relays the connection until it closes."""
        self._task = asyncio.ensure_future(work)
        self.link.connections.add(self)
        self._task.add_done_callback(lambda _task: self.link.connections.discard(self))

    def move(self, link: Link) -> None:
        """Move the connection to another link."""
        self.link.connections.discard(self)
        self.link = link
        link.connections.add(self)

    def end(self) -> None:
        """Abort the connection."""
        if self._task is not None:
            self._task.cancel()

    async def ended(self) -> None:
        """Wait until it has ended."""
        if self._task is not None:
            await asyncio.gather(self._task, return_exceptions=True)


class Relays:
    """Listeners in one thread with its own event loop; each connection runs over a link that can be cut.

    Subclasses open their listeners in `_open`. Usable as a context manager. `start` raises OSError if a port is in use.
    """

    def __init__(self, pairs: Iterable[Pair], name: str) -> None:
        self._name = name
        self._pairs = tuple(pairs)
        self._links: dict[Pair, Link] = {}
        self._listeners: list[asyncio.Server] = []
        self._datagrams: list[asyncio.DatagramTransport] = []
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        """Listen on every port, with no link cut."""
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name=self._name, daemon=True)
        self._thread.start()
        try:
            self._call(self._listen())
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Close every connection and listener and end the thread; idempotent."""
        if self._thread is None or self._loop is None:
            return
        self._call(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(timeout=_CALL_TIMEOUT_SECONDS)
        self._loop.close()
        self._thread = self._loop = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def cut(self, sender: str, receiver: str, how: Cut = Cut.REFUSE) -> None:
        """Cut the link from *sender* to *receiver*. The reverse direction is a separate link."""
        self.cut_pairs([(sender, receiver)], how)

    def cut_pairs(self, pairs: Iterable[Pair], how: Cut = Cut.REFUSE) -> None:
        """Cut the links of *pairs* simultaneously; raises KeyError for a pair without a link."""
        self._call(self._set(tuple(pairs), how))

    def heal(self) -> None:
        """Restore every link."""
        self._call(self._set(self._pairs, None))

    async def _open(self) -> None:
        """Open this subclass's listeners with `_relay_port`."""

    async def _relay_port(self, port: int, target_port: int, link_of: LinkOf) -> None:
        """Listen on *port* and carry each connection to *target_port*, over the link that *link_of* gives."""
        self._listeners.append(await asyncio.start_server(_accepting(link_of, target_port), LOOPBACK, port))

    def _call(self, work: Coroutine[Any, Any, None]) -> None:
        """Run *work* in the relays' loop and wait for it."""
        assert self._loop is not None, "the relays are not started"
        future: Future[None] = asyncio.run_coroutine_threadsafe(work, self._loop)
        future.result(timeout=_CALL_TIMEOUT_SECONDS)

    async def _listen(self) -> None:
        self._links = {pair: Link() for pair in self._pairs}
        await self._open()

    async def _set(self, pairs: tuple[Pair, ...], how: Cut | None) -> None:
        for pair in pairs:
            self._links[pair].set(how)

    async def _close(self) -> None:
        # asyncio needs the listener to finish a connection that it has just accepted, so only the accepting stops here.
        for each in (each for listener in self._listeners for each in listener.sockets):
            asyncio.get_running_loop().remove_reader(each.fileno())
        for transport in self._datagrams:
            transport.close()
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            for link in self._links.values():
                link.set(Cut.REFUSE)
            await asyncio.wait(tasks, timeout=0.1)
        for listener in self._listeners:
            listener.close()
        self._listeners.clear()
        self._datagrams.clear()
        # A UDP socket closes on the event loop's next iteration.
        await asyncio.sleep(0)


LinkOf = Callable[[int], Awaitable[Link]]
"""Returns the link for a new connection, given its loopback source port."""


def _accepting(link_of: LinkOf, target_port: int) -> Any:
    """Return the asyncio connection callback for one port."""

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        port = int(writer.get_extra_info("peername")[1])
        link = await link_of(port)
        if link.cut is Cut.REFUSE:
            writer.transport.abort()
            return
        connection = Connection(port, link)
        connection.carry(_relay(connection, target_port, reader, writer))
        await connection.ended()
        writer.close()  # A relay that is cancelled before its first step has closed nothing.

    return accept


async def _relay(
    connection: Connection, target_port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Relay one connection until either side closes it or its link is cut with `Cut.REFUSE`."""
    far: asyncio.StreamWriter | None = None
    is_whole = False
    try:
        buffered = await _held_back(connection.link, reader)
        if buffered is None:
            return
        far_reader, far = await asyncio.open_connection(LOOPBACK, target_port)
        far.write(buffered)
        async with asyncio.TaskGroup() as both:
            both.create_task(_pump(connection, reader, far))
            both.create_task(_pump(connection, far_reader, writer))
        is_whole = True
    except* OSError:
        # The target is down or the connection broke. The caller should only see its connection close.
        pass
    finally:
        for side in (writer, far):
            if side is not None and is_whole:
                side.close()
            elif side is not None:
                side.transport.abort()


async def _held_back(link: Link, reader: asyncio.StreamReader) -> bytes | None:
    """Buffer the caller's data until *link* is restored, and return it; None if the caller disconnects first.

    Callers retry when they get no response, so keeping their abandoned connections would exhaust the file descriptors.
    """
    buffered = b""
    flows = asyncio.ensure_future(link.flowing.wait())
    try:
        while not link.flowing.is_set():
            more = asyncio.ensure_future(reader.read(_CHUNK_BYTES))
            try:
                await asyncio.wait({flows, more}, return_when=asyncio.FIRST_COMPLETED)
            finally:
                if not more.done():
                    more.cancel()
            if more.done() and not more.cancelled():
                if not more.result():
                    return None
                buffered += more.result()
        return buffered
    finally:
        flows.cancel()


async def _pump(connection: Connection, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy one direction until EOF. Hold data back while the link is blackholed."""
    while data := await reader.read(_CHUNK_BYTES):
        await connection.link.flowing.wait()
        writer.write(data)
        await writer.drain()
    await connection.link.flowing.wait()
    if writer.can_write_eof():
        writer.write_eof()
