"""Reads the events of the clients that have changed. A client can be down and back between two node lists."""

import logging
from datetime import datetime
from urllib.parse import quote

import msgspec

from telemetry.alerting.alerts import CLIENT_FLAPPING
from telemetry.apis.nomad_api import ApiFailure
from telemetry.cluster.flapping import FlappingEvaluator
from telemetry.nomad.bodies import ListedClient
from telemetry.nomad.job_bodies import seconds_of
from telemetry.nomad.reader import Reader
from telemetry.watching.polling.probes import answering_server
from telemetry.watching.polling.readers import Reading
from telemetry.watching.polling.rota import Rota
from telemetry.watching.state.settings import ExporterSettings

log = logging.getLogger(__name__)

ROUND_SECONDS = 5.0
READS_MAX = 2
"""The most requests in a round. Clients that do not change cost none."""
_MISSED = "Node heartbeat missed"


class _Event(msgspec.Struct, frozen=True):
    Message: str = ""
    Timestamp: datetime | None = None


class _Node(msgspec.Struct, frozen=True):
    ModifyIndex: int = 0
    Events: list[_Event] | None = None


class ClientEventsReader:
    """Feeds the evaluator of flapping clients."""

    task = "conditions"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._flapping = FlappingEvaluator(reading.region_state.alert_store, settings.elastic_pools)
        self._rota: Rota[tuple[str, str]] = Rota()

    def close(self) -> None:
        """Do nothing: this reader keeps no connection open."""

    def step(self) -> float:
        """Read a few clients, and evaluate all."""
        region_state, clock = self._reading.region_state, self._reading.clock
        clients = region_state.clients(clock.monotonic())
        server = answering_server(self._settings, self._reading)
        if clients is None or server is None or not self._reading.region_clock.is_set:
            self._flapping.unlisted(clock.wall())
            return ROUND_SECONDS
        self._flapping.listed(clients, clock.wall())
        unread = {(client.pool, client.node_id): client for client in self._flapping.unread()}
        for key in list(self._rota.due(unread, (), 0.0, clock.monotonic()))[:READS_MAX]:
            self._rota.read_at[key] = clock.monotonic()
            self._read(Reader(self._settings.api_of(server, self._settings.timeout_seconds)), unread[key])
        region_state.report(
            CLIENT_FLAPPING, self._flapping.evaluate(clock.wall()), clock.monotonic() + 3 * ROUND_SECONDS
        )
        return ROUND_SECONDS

    def _read(self, reader: Reader, client: ListedClient) -> None:
        try:
            node = reader.get(f"/v1/node/{quote(client.node_id, safe='')}", _Node)
        except ApiFailure as error:
            log.debug("cannot read the events of a client client=%r error=%r", client.name, str(error))
            return
        # With another index, the server lags or the client may be down again.
        if node.ModifyIndex == client.modified_index:
            missed = (event for event in node.Events or () if event.Message == _MISSED)
            self._flapping.read(client, [seconds_of(event.Timestamp) for event in missed])
