"""Reads the clients' certificates, for an installation without Prometheus."""

from collections import deque
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from telemetry.nomad.bodies import NodeDetails
from telemetry.shared.address import is_host_port
from telemetry.watching.polling.cause_readers import Asking
from telemetry.watching.polling.probes import client_settings
from telemetry.watching.polling.readers import CERTIFICATE_SECONDS, Reading, expiry_of
from telemetry.watching.state.series import Expiry
from telemetry.watching.state.settings import ExporterSettings

CLIENTS_MAX = 50
"""The clients of one round. In a larger region, they take turns."""
_UNLISTED_SECONDS = 5.0
_THREADS = 5


class ClientCertificatesReader(Asking):
    """Makes a TLS handshake with each ready client. Another machine may have the address of one that is down."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._waiting: deque[str] = deque()

    def step(self) -> float:
        """Read the clients whose turn it is."""
        region_state = self._reading.region_state
        clients = region_state.clients(self._reading.clock.monotonic())
        if clients is None:
            return _UNLISTED_SECONDS
        ready = {client.node_id for client in clients.values() if client.status == "ready"}
        if not self._waiting:
            self._waiting.extend(sorted(ready))
        turn = [self._waiting.popleft() for _ in range(min(CLIENTS_MAX, len(self._waiting)))]
        with ThreadPoolExecutor(_THREADS) as threads:
            read = dict(zip(turn, threads.map(self._read, turn), strict=True))
        known = {**region_state.client_expiries, **read}
        region_state.client_expiries = {node: expiry for node, expiry in known.items() if expiry and node in ready}
        return CERTIFICATE_SECONDS

    def _read(self, node_id: str) -> Expiry | None:
        node = self._find(f"/v1/node/{quote(node_id, safe='')}", NodeDetails)
        if node is None or not is_host_port(node.HTTPAddr):
            return None
        if any(server.address == node.HTTPAddr for server in self._settings.servers):
            return None  # The server's alert covers this agent, even under another name.
        return expiry_of(client_settings(self._settings, node.HTTPAddr), self._reading.clock)
