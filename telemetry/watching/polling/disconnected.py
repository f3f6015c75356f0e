"""Asks the agents of the clients that Nomad lists as disconnected. Nomad cannot tell whether their tasks still run."""

from collections import deque
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from telemetry.scrape.description import Target
from telemetry.watching.polling.probes import address_of, answering_server, probe_client
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings

ROUND_SECONDS = 2.0
CLIENTS_MAX = 32
"""The most clients in one round. The others follow in turn."""


class DisconnectedProbe:
    """Writes `ClusterEvidence.unanswering`."""

    task = "probe"

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        self._settings = settings
        self._reading = reading
        self._addresses: dict[str, str] = {}
        self._turns: deque[str] = deque()

    def close(self) -> None:
        """Do nothing: this probe keeps no connection open."""

    def step(self) -> float:
        """Probe the clients whose turn it is. One that was just disconnected comes first."""
        evidence = self._reading.region_state.evidence
        server = answering_server(self._settings, self._reading)
        if server is None or evidence.expected is None:
            return ROUND_SECONDS
        disconnected = set(evidence.disconnected)
        self._addresses = {node: address for node, address in self._addresses.items() if node in disconnected}
        waiting = [node for node in self._turns if node in disconnected]
        self._turns = deque([*sorted(disconnected.difference(waiting)), *waiting])
        unanswering = {node: since for node, since in (evidence.unanswering or {}).items() if node in disconnected}
        if self._turns:
            asked_at = self._reading.clock.wall()
            due = list(self._turns)[:CLIENTS_MAX]
            self._turns.rotate(-len(due))
            with ThreadPoolExecutor(CLIENTS_MAX) as pool:
                answers = list(pool.map(partial(self._is_running, server), due))
            for node, is_running in zip(due, answers, strict=True):
                if is_running:
                    unanswering.pop(node, None)
                elif is_running is not None:
                    unanswering.setdefault(node, asked_at)
        if not self._reading.is_over:
            evidence.unanswering = unanswering
        return ROUND_SECONDS

    def _is_running(self, server: Target, node: str) -> bool | None:
        """Return whether the client's agent answers, or None if this process could not ask."""
        address = self._addresses.get(node) or address_of(self._settings, self._reading, server, node)
        if address is None:
            return None
        if not address:
            return False
        self._addresses[node] = address
        reply = probe_client(self._settings, address)
        return reply.is_running if reply.was_asked else None
