"""Reads conditions that keep tasks from starting: a paused broker, a missing root key, unhealthy drivers, and drains.

Source: Nomad 1.11.3, on which each condition was made.
"""

from collections.abc import Callable, Iterator
from functools import partial
from http import HTTPStatus
from urllib.parse import quote

import msgspec

from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.catalogue import conditions
from telemetry.exporting.polling.readers import Reading, Sessions
from telemetry.exporting.state.settings import LEADERLESS_POLL_SECONDS, LIST_TIMEOUT_SECONDS, ExporterSettings
from telemetry.exporting.state.source import Source
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Client
from telemetry.nomad.job_bodies import Allocation
from telemetry.nomad.reader import read

ROUND_SECONDS = 10.0
KEPT_SECONDS = 60.0
"""How long a result stands while it cannot be read again, so that one failed read ends no alert."""
DRAINS_MAX = 10
"""Each drain costs a read. The oldest drains are the ones that can be stuck."""
NAMES_MAX = 5
LETTERS_MAX = 100
"""Of one allocation's name."""

_Ask = Callable[[], Iterator[Sampled]]


class _Scheduler(msgspec.Struct, frozen=True):
    PauseEvalBroker: bool = False


class _SchedulerAnswer(msgspec.Struct, frozen=True):
    SchedulerConfig: _Scheduler | None
    """Null until a new region's first leader has written it."""


class ConditionsReader:
    """Asks each server about its keyring, and one server about the broker and the drains."""

    task = "conditions"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._apis = Sessions(settings, settings.timeout_seconds, reading.clock)
        self._list_apis = Sessions(settings, LIST_TIMEOUT_SECONDS, reading.clock)
        self._drains_due = 0.0

    def close(self) -> None:
        """Close the connections."""
        self._apis.close()
        self._list_apis.close()

    def step(self) -> float:
        """Read each condition once."""
        board = self._reading.board
        names = [name for name in board.candidates() if name in self._apis]
        # A server without a leader may have just started, with an old or empty state.
        if not names or not board.knows_leader():
            return LEADERLESS_POLL_SECONDS
        self._read(names[0], Source.SCHEDULER, "broker", partial(_broker, self._apis[names[0]]))
        for name in names:
            self._read(name, Source.KEYRING, f"keyring {name}", partial(_keyring, name, self._apis[name]))
        if (now := self._reading.clock.monotonic()) >= self._drains_due:
            self._drains_due = now + self._settings.list_seconds
            ask = partial(_drains, board.draining()[:DRAINS_MAX], self._list_apis[names[0]])
            self._read(names[0], Source.DRAINS, "drains", ask, self._settings.list_seconds)
        return ROUND_SECONDS

    def _read(self, server: str, source: Source, topic: str, ask: _Ask, pause: float = 0.0) -> None:
        found = self._reading.read(server, source, lambda: list(ask()))
        if not isinstance(found, Exception) and not self._reading.is_over:
            self._reading.board.show(topic, found, until=self._reading.clock.monotonic() + pause + KEPT_SECONDS)


def _broker(api: NomadApi) -> Iterator[Sampled]:
    config = read(api, Source.SCHEDULER.path, _SchedulerAnswer).SchedulerConfig
    yield Sampled(conditions.BROKER_PAUSED, float(config is not None and config.PauseEvalBroker))


def _keyring(server: str, api: NomadApi) -> Iterator[Sampled]:
    """A server derives its public keys from the decrypted root keys, and answers a stale read by itself."""
    try:
        api.get(Source.KEYRING.path, stale=True)
    except ApiError as error:
        if error.status != HTTPStatus.INTERNAL_SERVER_ERROR or "no such key" not in error.body:
            raise
        yield Sampled(conditions.KEYRING_BROKEN, 1.0, (server,))
    else:
        yield Sampled(conditions.KEYRING_BROKEN, 0.0, (server,))


def _drains(clients: tuple[Client, ...], api: NomadApi) -> Iterator[Sampled]:
    for client in clients:
        path = Source.DRAINS.path.replace("ID", quote(client.node_id, safe=""))
        listed = read(api, path, list[Allocation], {"namespace": "*"})
        left = sorted(
            f"{each.Name[:LETTERS_MAX]} (ID {each.ID[:8]}, namespace {each.Namespace})"
            for each in listed
            if each.ClientStatus in {"pending", "running"}
        )
        more = f" and {len(left) - NAMES_MAX} more" if len(left) > NAMES_MAX else ""
        yield Sampled(conditions.DRAIN_ALLOCATIONS, float(len(left)), (*client, ", ".join(left[:NAMES_MAX]) + more))
