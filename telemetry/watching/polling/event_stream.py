"""Reads Nomad's event stream in a dedicated thread, because a server disconnects slow readers."""

import contextlib
import queue
import threading
from collections.abc import Iterator

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiUnreachable, NomadApi
from telemetry.nomad.source import Source

TOPICS = "topic=Job&topic=Allocation&topic=Deployment&topic=Evaluation"
SILENCE_SECONDS = 65.0
"""Servers send a heartbeat every 10 or 30 s, depending on the version. The probes detect a dead server sooner."""
OPEN_SECONDS = 3.0
"""A stream starts with an immediate heartbeat. In 1.11.2 and later, a refused stream returns 200 and sends nothing."""
LINES_MAX = 100_000
"""Maximum events to buffer while the lists are read."""


class Stream:
    """The events of *namespace* after *index*."""

    def __init__(self, api: NomadApi, namespace: str, index: int) -> None:
        self._api = api
        self._params: dict[str, str | int] = {"namespace": namespace, "index": index}
        self._lines: queue.Queue[bytes | ApiFailure] = queue.Queue()
        self._first: bytes | ApiFailure | None = None
        self._has_heartbeat = False
        self._answered = threading.Event()
        self._closed = threading.Event()
        threading.Thread(target=self._run, name="events", daemon=True).start()

    def open(self) -> bool:
        """Return whether the server sends the stream. If it does not, the stream is closed."""
        self._answered.wait(OPEN_SECONDS)
        if not self._has_heartbeat:
            self.close()
        return self._has_heartbeat

    def wait(self, seconds: float) -> None:
        """Block until data or an error arrives, for at most *seconds*."""
        with contextlib.suppress(queue.Empty):
            self._first = self._first or self._lines.get(timeout=seconds)

    def take(self) -> Iterator[bytes]:
        """Yield the buffered lines. If the stream has ended, raise its error."""
        waiting = [] if self._first is None else [self._first]
        self._first = None
        for line in waiting + [self._lines.get() for _ in range(self._lines.qsize())]:
            if isinstance(line, ApiFailure):
                raise line
            yield line

    def close(self) -> None:
        """Let the thread end at the next heartbeat."""
        self._closed.set()

    def _run(self) -> None:
        failure: ApiFailure = ApiUnreachable("the stream of events ended")
        rest = bytearray()
        try:
            with self._api as api:
                for part in api.follow(
                    f"{Source.WORKLOAD.path}?{TOPICS}", self._params, silence_seconds=SILENCE_SECONDS
                ):
                    if self._closed.is_set() or self._lines.qsize() > LINES_MAX:
                        break
                    rest += part
                    if (start := rest[:100].strip()) and not start.startswith(b"{"):
                        raise ApiError(500, rest.decode(errors="replace"))  # how Nomad ends a stream with an error
                    self._has_heartbeat = True
                    self._answered.set()
                    *lines, rest = rest.split(b"\n") if b"\n" in part else [rest]
                    for line in lines:
                        if len(line) > len(b"{}"):
                            self._lines.put(bytes(line))
        except ApiFailure as error:
            failure = error
        self._lines.put(failure)
        self._answered.set()
