"""Resident memory of a server alone, idle for a while.

Baseline: a real Nomad 2.0.5 server, idle, on a machine of the same size, 128 MB.
"""

import tempfile
import time
from pathlib import Path

import psutil

from tests.bench.figures import figure, progress, sized
from tests.harness.agents import server_agents
from tests.harness.cluster import running

NOMAD_SERVER_MB = 128.0
SETTLE_SECONDS = sized(50.0, 0.0)


def main() -> None:
    """Print the figure."""
    with tempfile.TemporaryDirectory() as folder, running(*server_agents(Path(folder), 1)) as [server]:
        progress(f"leaving the server idle for {SETTLE_SECONDS:g} s")
        time.sleep(SETTLE_SECONDS)
        resident = psutil.Process(server.process.pid).memory_info().rss / 1e6
    print(figure("memory.idle_server", resident, "MB", NOMAD_SERVER_MB))


if __name__ == "__main__":
    main()
