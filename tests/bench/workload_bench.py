"""What following jobs costs the exporter: 5,000 jobs and 20,000 allocations of a faked server, whose stream is idle.

Baselines are what is promised: 5 % of a core with a scrape every 5 s, and 200 ms for a scrape.
Run: `python -m tests.bench.workload_bench`.
"""

import contextlib
import json
import multiprocessing
import subprocess
import time

import psutil
import requests

from compose.local.settings import default_agent_command
from tests.bench.figures import figure
from tests.integration.watch import free_ports
from tests.telemetry.exporting.fake_nomad import LISTS, FakeNomad

JOBS, ALLOCATIONS_EACH = 5_000, 4
AIM_PERCENT, AIM_SCRAPE_MS = 5.0, 200.0
SCRAPE_SECONDS = 5.0
MEASURED_SECONDS = 30.0


def serve(addresses) -> None:
    """Be the server, until the process is ended."""
    server = FakeNomad("s1", leads=True)
    [job] = [item for item in LISTS["/v1/jobs"] if item["Type"] == "service"][:1]
    task = {"State": "running", "StartedAt": "2026-01-02T03:04:05Z", "Events": []}
    names = [f"job-{number}" for number in range(JOBS)]
    server.jobs = {
        name: job
        | {"ID": name, "Stop": False, "Periodic": None, "TaskGroups": [{"Name": "web", "Count": ALLOCATIONS_EACH}]}
        for name in names
    }
    server.lists["/v1/jobs"] = [job | {"ID": name, "Name": name, "Stop": False} for name in names]
    server.lists["/v1/deployments"] = []
    server.lists["/v1/allocations"] = [
        {
            "ID": f"{name}-{slot}",
            "Namespace": job.get("Namespace", "default"),
            "JobID": name,
            "TaskGroup": "web",
            "Name": f"{name}.web[{slot}]",
            "ClientStatus": "running",
            "DesiredStatus": "run",
            "TaskStates": {"web": task},
        }
        for name in names
        for slot in range(ALLOCATIONS_EACH)
    ]
    server.events = []
    addresses.put(f"{server.name}={server.target.address}")
    while True:
        time.sleep(1.0)
        server.seen.clear()


def measure(server: str) -> None:
    """Start the exporter, let it read everything, and look at its process."""
    [port] = free_ports(1)
    command = [*default_agent_command(), "exporter", "-server", server, "-listen", f"127.0.0.1:{port}"]
    began = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        body = ""
        while "outrider_job_running" not in body:
            time.sleep(0.5)
            with contextlib.suppress(requests.ConnectionError):
                body = _scraped(port)[0]
        print(figure("workload.start", time.monotonic() - began, "s"))
        watched, scrapes = psutil.Process(process.pid), []
        used, since = sum(watched.cpu_times()[:2]), time.monotonic()
        while time.monotonic() - since < MEASURED_SECONDS:
            body, seconds = _scraped(port)
            scrapes.append(seconds)
            time.sleep(SCRAPE_SECONDS)
        percent = 100 * (sum(watched.cpu_times()[:2]) - used) / (time.monotonic() - since)
        resident = watched.memory_info().rss / 1e6
    finally:
        process.terminate()
        process.wait(10)
    assert 'job="job-4999",task_group="web"} 4\n' in body, json.dumps(body[-300:])
    print(figure("workload.cpu", percent, "%", AIM_PERCENT))
    print(figure("workload.scrape_worst", max(scrapes) * 1e3, "ms", AIM_SCRAPE_MS))
    print(figure("workload.resident", resident, "MB"))
    print(figure("workload.series", sum(line.startswith("outrider_job") for line in body.splitlines()), "series"))


def _scraped(port: int) -> tuple[str, float]:
    began = time.perf_counter()
    body = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=10).text
    return body, time.perf_counter() - began


def main() -> None:
    """Print the figures."""
    context = multiprocessing.get_context("spawn")
    addresses = context.Queue()
    cluster = context.Process(target=serve, args=(addresses,), daemon=True)
    cluster.start()
    try:
        measure(addresses.get(timeout=60))
    finally:
        cluster.terminate()
        cluster.join(10)


if __name__ == "__main__":
    main()
