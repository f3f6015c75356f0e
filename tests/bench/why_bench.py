"""How long `outrider why` takes, from its start to its exit, on a real Nomad with ACLs and 5,000 jobs. The aim is 2 s.

One job crashes. No client has room for the others, so each has a blocked evaluation and a record in the history.
Run: `python -m tests.bench.why_bench [NOMAD]`.
"""

import os
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from compose.lab.local.settings import default_agent_command
from compose.tools import TOOLS_FOLDER
from telemetry.apis.nomad_api import NomadApi
from telemetry.shared.clock import SystemClock
from tests.bench.figures import figure, progress, sized
from tests.bench.servers import real_nomad
from tests.bench.workload_bench import scrape
from tests.compose.why.proof import OneServer
from tests.drill.jobs import job, with_job
from tests.drill.pause import Pause
from tests.drill.ports import BLOCK
from tests.drill.randomized.stage import StageSettings
from tests.harness.ports import free_ports

JOBS, RUNS, AIM_SECONDS = sized(5_000, 4), sized(9, 1), 2.0
PORTS = free_ports(BLOCK)[0]
CRASHES = ("/bin/sh", "-c", "echo no database >&2; sleep 2; exit 3")


class OneClient(OneServer):
    """One client is enough, because only one job runs."""

    def _local_settings(self):
        return replace(super()._local_settings(), clients=1)


def measure(name, server, words, expected):
    """Print the median and the longest time of the command, and the median of its CPU time."""
    environment = {"NOMAD_ADDR": server.address, "NOMAD_TOKEN": server.token, "PATH": os.environ["PATH"]}
    command = [*default_agent_command(), "why", "--history", f"http://127.0.0.1:{PORTS + 7}", *words]
    progress(f"timing `outrider why`: {name}")
    seconds, cpu = [], []
    for _ in range(RUNS):
        began, used = time.perf_counter(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=120)
        seconds.append(time.perf_counter() - began)
        cpu.append(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - used)
        assert expected in done.stdout, done.stdout + done.stderr
        assert "was not read" not in done.stdout, done.stdout
    print(figure(f"why.{name}.median", statistics.median(seconds), "s", AIM_SECONDS))
    print(figure(f"why.{name}.worst", max(seconds), "s", AIM_SECONDS))
    print(figure(f"why.{name}.cpu", statistics.median(cpu), "s"))


def main():
    """Print the figures."""
    nomad = Path(sys.argv[1] if sys.argv[1:] else real_nomad()).absolute()
    with tempfile.TemporaryDirectory(prefix="why-") as folder:
        settings = StageSettings(directory=Path(folder), ports=PORTS, tools=TOOLS_FOLDER.absolute(), nomad=nomad)
        pause = Pause(SystemClock())
        stage = OneClient(settings, pause, SystemClock())
        try:
            progress("starting the cluster")
            stage.open()
            for name in ("prometheus", "alertmanager", "receiver"):
                stage.send(name, signal.SIGINT)
            [server] = stage.servers.values()
            progress(f"registering and scheduling {JOBS} jobs")
            with NomadApi(server) as api:
                for number in range(JOBS - 1):
                    api.put("/v1/jobs", with_job(job(f"job-{number}", memory_mb=4_000_000), Datacenters=["*"]))
                api.put("/v1/jobs", with_job(job("crashes", command=CRASHES), Datacenters=["*"]))
                pending = {"status": "pending", "per_page": 1}
                assert pause.until(lambda: not api.get("/v1/evaluations", pending).value, 600)
                assert pause.until(lambda: "Restarting" in api.get_text("/v1/job/crashes/allocations"), 600)
            assert pause.until(lambda: 'job="crashes"' in scrape(PORTS + 7)[0], 600)
            pause(sized(10, 0))
            measure("crash", server, ["crashes"], "no database")
            measure("no_room", server, [f"job-{JOBS // 2}"], "No room")
            measure("cluster", server, [], "no room")
        finally:
            stage.close()


if __name__ == "__main__":
    main()
