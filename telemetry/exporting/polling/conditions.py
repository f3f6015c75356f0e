"""Reads the keyring, the drains, and the figures of `telemetry/judging/figures.py`.

Source: each condition was reproduced on Nomad 1.11.3.
"""

from collections.abc import Callable, Iterator
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

from telemetry.apis.nomad_api import ApiError, NomadApi
from telemetry.catalogue import conditions
from telemetry.exporting.polling.readers import Reading, Sessions
from telemetry.exporting.state.settings import LEADERLESS_POLL_SECONDS, LIST_TIMEOUT_SECONDS, ExporterSettings
from telemetry.judging.figures import FIGURES, ROUND_SECONDS, Figure
from telemetry.judging.records import Finding
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Client
from telemetry.nomad.job_bodies import Allocation
from telemetry.nomad.reader import read
from telemetry.nomad.source import Source

KEPT_SECONDS = 60.0
"""How long a result stays valid when reads fail, so that one failed read does not resolve an alert."""
DRAINS_MAX = 10
"""Each drain costs a read. The oldest drains are the ones that can be stuck."""
NAMES_MAX = 5
LETTERS_MAX = 100
"""Maximum length of an allocation's name."""

_Ask = Callable[[], Iterator[Sampled]]


class ConditionsReader:
    """Asks each server about its keyring, and one server about the figures and the drains."""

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
        for figure in FIGURES:
            self._read_figure(names[0], figure)
        for name in names:
            self._read(name, Source.KEYRING, f"keyring {name}", partial(_keyring, name, self._apis[name]))
        if (now := self._reading.clock.monotonic()) >= self._drains_due:
            self._drains_due = now + self._settings.list_seconds
            ask = partial(_drains, board.draining()[:DRAINS_MAX], self._list_apis[names[0]])
            self._read(names[0], Source.DRAINS, "drains", ask, self._settings.list_seconds)
        return ROUND_SECONDS

    def _read_figure(self, server: str, figure: Figure[Any]) -> None:
        alert, reading = figure.alert, self._reading
        body = reading.read(server, figure.source, lambda: read(self._apis[server], figure.source.path, figure.body))
        if isinstance(body, Exception) or reading.is_over:
            return
        faults = figure.faults(body, {name: self._settings.thresholds.number(alert, name) for name in alert.numbers})
        until = reading.clock.monotonic() + KEPT_SECONDS
        reading.board.report(alert, [Finding(*each) for each in faults.items()], until)
        if alert.series is not None:
            reading.board.show(alert.name, [Sampled(alert.series, float(len(faults)))], until)

    def _read(self, server: str, source: Source, topic: str, ask: _Ask, pause: float = 0.0) -> None:
        found = self._reading.read(server, source, lambda: list(ask()))
        if not isinstance(found, Exception) and not self._reading.is_over:
            self._reading.board.show(topic, found, until=self._reading.clock.monotonic() + pause + KEPT_SECONDS)


def _keyring(server: str, api: NomadApi) -> Iterator[Sampled]:
    """Check the keyring. A server answers a stale read locally, and needs decrypted root keys to derive public keys."""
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
