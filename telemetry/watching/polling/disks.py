"""Reads how full the clients' disks are, for an installation without Prometheus."""

from collections import deque
from concurrent.futures import ThreadPoolExecutor

from telemetry.alerting.alerts import DISK_FILLING
from telemetry.cluster.standalone import DiskUsage, of_disks
from telemetry.nomad.host_stats import HostStats
from telemetry.watching.polling.cause_readers import Asking
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import ExporterSettings

ROUND_SECONDS = 30.0
CLIENTS_MAX = 50
"""The clients of one round. In a larger region, they take turns."""
KEPT_SECONDS = 90.0
"""How long the results of a round stay valid, if the next round hangs."""
_UNLISTED_SECONDS = 5.0
_THREADS = 5


def usages_of(stats: HostStats) -> list[DiskUsage]:
    """Return the disks of a client, each with its name in a message."""
    usages = []
    for disk in stats.disks:
        name = "The disk of the allocations" if disk is stats.own_disk else f"Disk {disk.Device} at {disk.Mountpoint}"
        usages.append(DiskUsage(name, disk.UsedPercent, disk.InodesUsedPercent))
    return usages


class DisksReader(Asking):
    """Asks each ready client, through a server."""

    def __init__(self, settings: ExporterSettings, reading: Reading) -> None:
        super().__init__(settings, reading)
        self._disks: dict[str, list[DiskUsage]] = {}
        self._waiting: deque[str] = deque()

    def step(self) -> float:
        """Read the clients whose turn it is, and evaluate all of them."""
        region_state, clock = self._reading.region_state, self._reading.clock
        clients = region_state.clients(clock.monotonic())
        if clients is None:
            self._disks = {}
            return _UNLISTED_SECONDS
        ready = {client.node_id for client in clients.values() if client.status == "ready"}
        if not self._waiting:
            self._waiting.extend(sorted(ready))
        turn = [self._waiting.popleft() for _ in range(min(CLIENTS_MAX, len(self._waiting)))]
        with ThreadPoolExecutor(_THREADS) as threads:
            read = dict(zip(turn, threads.map(self._read, turn), strict=True))
        self._disks = {node_id: disks for node_id, disks in (self._disks | read).items() if node_id in ready}
        if not self._reading.is_over:
            results = of_disks(clients, self._disks, region_state.alert_store)
            region_state.report(DISK_FILLING, results, clock.monotonic() + KEPT_SECONDS)
        return ROUND_SECONDS

    def _read(self, node_id: str) -> list[DiskUsage]:
        found = self._find("/v1/client/stats", HostStats, node_id=node_id)
        return usages_of(found) if found else []
