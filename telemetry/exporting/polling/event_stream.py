"""Nomad's stream of events, read by a thread of its own: a server ends a stream whose reader is slow."""

import contextlib
import queue
import threading
from collections.abc import Iterator

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiUnreachable, NomadApi
from telemetry.nomad.source import Source

TOPICS = "topic=Job&topic=Allocation&topic=Deployment&topic=Evaluation"
SILENCE_SECONDS = 65.0
"""A server sends a heartbeat every 10 or 30 s, by its version; the probes notice sooner that it is gone."""
OPEN_SECONDS = 3.0
"""A stream starts with a heartbeat at once. From 1.11.2 on, a refused one answers 200 and then sends nothing."""
LINES_MAX = 100_000
"""Events that may wait while the lists are read."""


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
        """Return once something came, or after *seconds*."""
        with contextlib.suppress(queue.Empty):
            self._first = self._first or self._lines.get(timeout=seconds)

    def take(self) -> Iterator[bytes]:
        """Yield the lines that have come; raises what the stream ended with."""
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
