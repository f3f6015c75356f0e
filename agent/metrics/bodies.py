"""The two bodies of /v1/metrics. With thousands of jobs they are megabytes and take tenths of a second to build.

They are built and compressed in threads, because the event loop carries heartbeats and gossip. Requests that arrive
while a body is being built share it.
"""

import asyncio
import gzip
import json
from collections.abc import Awaitable, Callable

from telemetry.metrics.registry import Registry

_GZIP_LEVEL = 1
"""Makes a leader's scrape six times smaller. Level 6, the default, makes it eight times smaller and takes twice as
long."""


class SharedBody:
    """A response body shared by all requests that arrive while it is being built."""

    def __init__(self, make: Callable[[], Awaitable[bytes]]) -> None:
        self._make = make
        self._making: asyncio.Future[bytes] | None = None

    async def __call__(self) -> bytes:
        """Return the body; raises whatever making it raises."""
        if self._making is None or self._making.done():
            self._making = asyncio.ensure_future(self._make())
        # Shielded: others may wait for it when one client disconnects.
        return await asyncio.shield(self._making)


class MetricsBodies:
    """The series of *registry*, as text for Prometheus and as Nomad's JSON; *packed* means compressed with gzip."""

    def __init__(self, registry: Registry) -> None:
        self._text = SharedBody(lambda: asyncio.to_thread(registry.scrape()))
        self._json = SharedBody(lambda: asyncio.to_thread(lambda: json.dumps(registry.in_memory()).encode()))
        self._packed_text, self._packed_json = _packed(self._text), _packed(self._json)

    async def text(self, *, packed: bool) -> bytes:
        """Return all series in text 0.0.4."""
        return await (self._packed_text if packed else self._text)()

    async def json(self, *, packed: bool) -> bytes:
        """Return the last complete interval."""
        return await (self._packed_json if packed else self._json)()


def _packed(plain: SharedBody) -> SharedBody:
    async def make() -> bytes:
        return await asyncio.to_thread(gzip.compress, await plain(), _GZIP_LEVEL)

    return SharedBody(make)
