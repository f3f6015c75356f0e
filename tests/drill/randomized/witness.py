"""Knows which tasks run, without asking Nomad, and receives the notifications.

Each task holds a TCP connection to the witness for as long as it lives, and exits with the code that it reads there.
The witness also answers the tasks' service checks, and stands in for Slack.
"""

import json
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import cast

from msgspec.structs import replace

from compose.lab.local.settings import LOOPBACK
from tests.drill.randomized.jobspec import Ports
from tests.drill.randomized.record import PRESTART, PRIMARY, REPLICA, SIDECAR, Job, Life, Message

_BAD_RELEASE_SECONDS = 2.0
_PRESTART_SECONDS = 0.2
_RUN_SECONDS = 2.0
_CRASH, _SUCCESS = b"3\n", b"0\n"
_BACKLOG = 128
"""The listen backlog. It is large because all tasks connect at once when they start."""

Part = tuple[str, str, str]
"""A job's key, a group, and a task or a service."""
Results = Iterator[bool | None]
"""Whether each coming run of a periodic job succeeds. None makes a run hang."""


@dataclass(frozen=True, slots=True)
class _Fault:
    part: Part
    runs: float
    client: str
    """Empty for all clients."""


@dataclass(slots=True)
class _Task:
    life: Life
    connection: socket.socket

    @property
    def part(self) -> Part:
        return self.life.job, self.life.group, self.life.task

    def exit(self, code: bytes) -> None:
        self.life = replace(self.life, crashed=code == _CRASH, succeeded=code == _SUCCESS)
        with suppress(OSError):
            self.connection.sendall(code)


class Witness:
    """Two servers on loopback, from `start` to `stop`. Safe to use from several threads."""

    def __init__(self, jobs: Sequence[Job], ports: Ports, now: Callable[[], float]) -> None:
        self._jobs = jobs
        self._ports = ports
        self._now = now
        self._lock = threading.Lock()
        self._running: list[_Task] = []
        self._ended: list[Life] = []
        self._messages: list[Message] = []
        self._broken: list[_Fault] = []
        self._previews: set[tuple[str, int]] = set()
        self._results: dict[str, Results] = {}
        self._servers: list[socketserver.TCPServer] = []
        self.is_checked = False
        """Whether a service check of a running allocation has arrived."""

    def start(self) -> None:
        """Listen; raises OSError if a port is taken."""
        for port, handler in ((self._ports.tasks, _TaskHandler), (self._ports.http, _HttpHandler)):
            server = _Server((LOOPBACK, port), handler)
            server.witness = self
            self._servers.append(server)
            threading.Thread(target=server.serve_forever, name="witness", daemon=True).start()

    def stop(self) -> None:
        """Stop listening."""
        while self._servers:
            server = self._servers.pop()
            server.shutdown()
            server.server_close()

    def lives(self) -> tuple[Life, ...]:
        """Return every run of a task so far. Ongoing runs get the current time as their end."""
        with self._lock:
            return (*self._ended, *(replace(task.life, end=self._now()) for task in self._running))

    def messages(self) -> tuple[Message, ...]:
        """Return every notification so far."""
        with self._lock:
            return tuple(self._messages)

    def allocations(self, job: str, group: str) -> list[str]:
        """Return the allocations of a group in which a main task runs."""
        with self._lock:
            lives = [task.life for task in self._running if task.part[:2] == (job, group)]
        return sorted({life.alloc for life in lives if life.task not in {SIDECAR, PRESTART}})

    def crash(self, part: Part, client: str = "") -> None:
        """Crash a task in every allocation, or only on *client*."""
        self._exit(part, _CRASH, client)

    @contextmanager
    def broken(self, part: Part, runs: float = 0.0, client: str = "") -> Iterator[None]:
        """Break *part* in this context: a check fails, a prestart task hangs, or a task crashes after *runs* seconds."""
        fault = _Fault(part, runs, client)
        with self._lock:
            self._broken.append(fault)
        try:
            yield
        finally:
            with self._lock:
                self._broken.remove(fault)
            if part[2] == PRESTART:
                self._exit(part, _SUCCESS)

    @contextmanager
    def previewing(self, job: str, release: int) -> Iterator[None]:
        """Keep all faults away from the allocations of a release in this context."""
        self._previews.add((job, release))
        try:
            yield
        finally:
            self._previews.remove((job, release))

    @contextmanager
    def ending_runs(self, part: Part, results: Results) -> Iterator[None]:
        """Give a periodic job's runs these *results* in this context. Runs that still hang then succeed."""
        self._results[part[0]] = results
        try:
            yield
        finally:
            del self._results[part[0]]
            self._exit(part, _SUCCESS)

    def _exit(self, part: Part, code: bytes, client: str = "") -> None:
        with self._lock:
            for task in self._running:
                if task.part == part and self._is_exposed(task.life, client):
                    task.exit(code)

    def _is_exposed(self, life: Life, client: str) -> bool:
        return client in {"", life.client} and (life.job, life.release) not in self._previews

    def _fault(self, life: Life, name: str) -> _Fault | None:
        """Return the newest fault of a task or service in the allocation of *life*."""
        own = (each for each in reversed(self._broken) if each.part == (life.job, life.group, name))
        return next((each for each in own if self._is_exposed(life, each.client)), None)

    def follow(self, connection: socket.socket, greeting: str) -> None:
        """Record a task's run until its connection closes. Raises ValueError if *greeting* is malformed."""
        number, group, name, is_bad, slow, alloc, index, client, release, run = greeting.split()
        now = self._now()
        job = self._jobs[int(number)]
        life = Life(
            job=job.key, group=group, task=name, alloc=alloc, index=int(index), client=client, start=now, end=now,
            release=int(release), run=run if job.is_periodic else "",
        )  # fmt: skip
        task = _Task(life, connection)
        with self._lock:
            self._running.append(task)
            fault = self._fault(life, name)
            succeeds = next(self._results.get(job.key, iter(())), True) if job.is_periodic else name == PRESTART
        runs = fault.runs if fault else None
        if job.is_periodic:
            runs = None if succeeds is None else _RUN_SECONDS
        elif name == PRESTART:
            runs = None if runs is not None else float(slow) or _PRESTART_SECONDS
        elif is_bad == "1" and name != SIDECAR:
            runs = _BAD_RELEASE_SECONDS
        if not _closes(connection, runs):
            with self._lock:
                task.exit(_SUCCESS if succeeds else _CRASH)
            _closes(connection, None)
        with self._lock:
            self._running.remove(task)
            self._ended.append(replace(task.life, end=self._now()))

    def passes(self, number: int, group: str, service: str, alloc: str) -> bool:
        """Return whether the check of *service* passes on *alloc*, or anywhere in the group if Nomad sent no ID."""
        with self._lock:
            lives = (task.life for task in self._running if task.part[:2] == (self._jobs[number].key, group))
            lives = (life for life in lives if life.alloc == alloc or "NOMAD_ALLOC_ID" in alloc)
            life = next((life for life in lives if life.task not in {SIDECAR, PRESTART}), None)
            if life is None or self._fault(life, service):
                return False
            self.is_checked = True
        return service != (REPLICA if life.index == 0 else PRIMARY)

    def receive(self, receiver: str, body: bytes) -> None:
        """Record a message for Slack."""
        (attachment,) = json.loads(body)["attachments"]
        with self._lock:
            self._messages.append(Message(self._now(), receiver, attachment["title"], attachment["text"]))


def _closes(connection: socket.socket, seconds: float | None) -> bool:
    """Wait up to *seconds* for a connection to close, and return whether it did."""
    connection.settimeout(seconds)
    try:
        connection.recv(1)
    except TimeoutError:
        return False
    except OSError:
        pass
    return True


class _Server(ThreadingHTTPServer):
    request_queue_size = _BACKLOG
    witness: Witness

    def server_bind(self) -> None:
        # HTTPServer would look up the host's name.
        socketserver.TCPServer.server_bind(self)


class _TaskHandler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        # Ignore a task that is killed before it sends its greeting, because it never served.
        with suppress(OSError):
            if greeting := self.rfile.readline().decode():
                cast("_Server", self.server).witness.follow(self.connection, greeting)


class _HttpHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        number, group, service, alloc = self.path.removeprefix("/check/").split("/")
        passes = cast("_Server", self.server).witness.passes(int(number), group, service, alloc)
        self._answer(HTTPStatus.OK if passes else HTTPStatus.SERVICE_UNAVAILABLE)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        cast("_Server", self.server).witness.receive(self.path.removeprefix("/"), body)
        self._answer(HTTPStatus.OK)

    def _answer(self, status: HTTPStatus) -> None:
        with suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", "2")
            self.end_headers()
            self.wfile.write(b"ok")

    def log_message(self, *_: object) -> None:
        """Log nothing."""
