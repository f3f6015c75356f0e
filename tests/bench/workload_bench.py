"""What following jobs costs `outrider serve`: 5,000 jobs and 20,000 allocations, with checks in Nomad and then in Consul.

CPU is measured from the end of one comparison with the lists to the end of the next, which takes some minutes. Baselines
are what is promised: 5 % of a core with a scrape every 5 s, and 200 ms for a scrape.
Run: `python -m tests.bench.workload_bench [nomad|consul]`.
"""

import contextlib
import multiprocessing
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psutil
import requests

from compose.local.settings import default_agent_command
from telemetry.history.store import Store
from tests.bench.figures import figure
from tests.bench.large_cluster import ALLOCATIONS_EACH, JOBS, serve
from tests.harness.ports import free_ports

AIM_PERCENT, AIM_SCRAPE_MS = 5.0, 200.0
SCRAPE_SECONDS = 5.0
WAIT_SECONDS_MAX = 900.0
CHECKS, LISTS = 0, 1
"""Places in the counts of the faked servers."""


def measure(name: str, process: subprocess.Popen, port: int, counts) -> None:
    """Let the exporter read everything, and look at its process for two cycles: the first has the work of a start."""
    began = time.monotonic()
    while "outrider_job_running{" not in _scraped(port)[0]:
        assert time.monotonic() - began < WAIT_SECONDS_MAX, "the exporter does not read the jobs"
        time.sleep(1.0)
    print(figure(f"{name}.start", time.monotonic() - began, "s"))
    # The pause after a comparison grows with its duration, and the first one also reads every job. Start with a second.
    process.send_signal(signal.SIGHUP)
    _until_compared(port, counts)
    watched = psutil.Process(process.pid)
    for cycle in ("cpu_after_start", "cpu"):
        used, since, checks = sum(watched.cpu_times()[:2]), time.monotonic(), counts[CHECKS]
        body, scrapes = _until_compared(port, counts)
        seconds = time.monotonic() - since
        print(figure(f"{name}.{cycle}", 100 * (sum(watched.cpu_times()[:2]) - used) / seconds, "%", AIM_PERCENT))
    print(figure(f"{name}.cycle", seconds, "s"))
    print(figure(f"{name}.checks_read", (counts[CHECKS] - checks) / seconds, "/s"))
    for found in _values(body, "outrider_checks_round_seconds"):
        print(figure(f"{name}.checks_round", found, "s"))
    print(figure(f"{name}.scrape_median", sorted(scrapes)[len(scrapes) // 2] * 1e3, "ms"))
    print(figure(f"{name}.scrape_worst", max(scrapes) * 1e3, "ms", AIM_SCRAPE_MS))
    print(figure(f"{name}.resident", watched.memory_info().rss / 1e6, "MB"))
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    print(figure(f"{name}.resident_peak", int(peak[1]) * 1024 / 1e6, "MB"))
    print(figure(f"{name}.series", sum(line.startswith("outrider_job") for line in body.splitlines()), "series"))
    assert [ALLOCATIONS_EACH] * JOBS == _values(body, "outrider_job_running")
    assert counts[CHECKS] > checks, "no check was read"
    for trouble in ("outrider_jobs_blind", "outrider_jobs_partial", "outrider_services_unwatched", "outrider_job_down"):
        assert [] == _values(body, trouble), trouble


def _until_compared(port: int, counts) -> tuple[str, list[float]]:
    """Scrape until one interval after the lists were read again; return the last body and how long each scrape took."""
    lists, deadline, scrapes, is_last = counts[LISTS], time.monotonic() + WAIT_SECONDS_MAX, [], False
    while not is_last:
        assert time.monotonic() < deadline, "the exporter does not compare the lists"
        is_last = counts[LISTS] > lists
        time.sleep(SCRAPE_SECONDS - min(scrapes[-1] if scrapes else 0.0, SCRAPE_SECONDS))
        body, seconds = _scraped(port)
        scrapes.append(seconds)
    return body, scrapes


def _values(body: str, name: str) -> list[float]:
    return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", body, re.MULTILINE)]


def _scraped(port: int) -> tuple[str, float]:
    began, body = time.perf_counter(), ""
    with contextlib.suppress(requests.ConnectionError):
        body = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text
    return body, time.perf_counter() - began


def run(provider: str, folder: Path) -> None:
    """Print the figures of a cluster whose checks *provider* runs."""
    context = multiprocessing.get_context("spawn")
    addresses, counts = context.Queue(), context.Array("q", 2)
    with contextlib.ExitStack() as stack:
        cluster = context.Process(target=serve, args=(provider, addresses, counts), daemon=True)
        cluster.start()
        stack.callback(cluster.terminate)
        nomad, consul = addresses.get(timeout=60)
        file, [port] = folder / "outrider.yaml", free_ports(1)
        lines = ["cluster: bench", f'servers: [{{name: s1, address: "{nomad}"}}]']
        file.write_text("\n".join(lines + [f'consul_checks: {{server: "{consul}"}}'] * (provider == "consul")))
        options = ["-f", str(file), "-listen", f"127.0.0.1:{port}", "-log-level", "WARNING"]
        options += ["-state-dir", str(folder)]
        process = stack.enter_context(subprocess.Popen([*default_agent_command(), "serve", *options]))
        stack.callback(process.terminate)
        measure("workload" if provider == "nomad" else "workload.consul", process, port, counts)
        assert Store(folder / "history@bench@global.sqlite").read("default", "purged-1", time.time()).allocations


def main() -> None:
    """Print the figures."""
    for provider in sys.argv[1:] or ("nomad", "consul"):
        with tempfile.TemporaryDirectory() as folder:
            run(provider, Path(folder))


if __name__ == "__main__":
    main()
