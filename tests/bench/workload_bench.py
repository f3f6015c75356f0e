"""What `outrider serve` costs with 5,000 clients, 20,000 jobs, 80,000 allocations and 2,000 groups with Nomad checks.

The baseline is a tenth of that size. CPU is measured from the end of one comparison with the lists to the end of the next,
with a scrape every 5 s. Run: `python -m tests.bench.workload_bench [nomad|consul]`.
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

from compose.lab.local.settings import default_agent_command
from telemetry.history.store import Store
from tests.bench.figures import figure
from tests.bench.large_cluster import ALLOCATIONS_EACH, CHECKS, FAILS, LISTS, serve
from tests.harness.ports import free_ports

JOBS = 20_000
SCRAPE_SECONDS = 5.0
WAIT_SECONDS_MAX = 900.0


def measure(jobs: int, process: subprocess.Popen, port: int, counts) -> dict[tuple[str, str], float]:
    """Let the exporter read everything; return the figures of one cycle by name and unit."""
    began = time.monotonic()
    while "outrider_job_running{" not in _scraped(port)[0]:
        assert time.monotonic() - began < WAIT_SECONDS_MAX, "the exporter does not read the jobs"
        time.sleep(1.0)
    start = time.monotonic() - began
    # The pause after a comparison grows with its duration, and the first one also reads every job. Start with a second.
    process.send_signal(signal.SIGHUP)
    _until_compared(port, counts)
    watched = psutil.Process(process.pid)
    used, since, checks = sum(watched.cpu_times()[:2]), time.monotonic(), counts[CHECKS]
    body, scrapes = _until_compared(port, counts)
    seconds = time.monotonic() - since
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    assert [ALLOCATIONS_EACH] * jobs == _values(body, "outrider_job_running")
    assert counts[CHECKS] > checks, "no check was read"
    for trouble in ("jobs_blind", "jobs_partial", "jobs_skipped", "services_unwatched", "job_down", "job_missing"):
        assert [] == _values(body, f"outrider_{trouble}"), trouble
    return {
        ("start", "s"): start,
        ("cpu", "%"): 100 * (sum(watched.cpu_times()[:2]) - used) / seconds,
        ("checks_read", "/s"): (counts[CHECKS] - checks) / seconds,
        ("scrape_median", "ms"): sorted(scrapes)[len(scrapes) // 2] * 1e3,
        ("scrape_worst", "ms"): max(scrapes) * 1e3,
        ("resident_peak", "MB"): int(peak[1]) * 1024 / 1e6,
    }


def _seconds_to_alert(port: int, counts) -> float:
    """Let a check fail on all allocations of a job. Scrape, evaluation and `group_wait` come on top."""
    began, counts[FAILS] = time.monotonic(), 1
    while 'outrider_alert{alert="NomadJobDown"' not in _scraped(port)[0]:
        assert time.monotonic() - began < WAIT_SECONDS_MAX, "the failing check raises no alert"
        time.sleep(1.0)
    return time.monotonic() - began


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


def run(provider: str, jobs: int, folder: Path) -> dict[tuple[str, str], float]:
    """Return the figures of a cluster whose checks *provider* runs."""
    context = multiprocessing.get_context("spawn")
    addresses, counts = context.Queue(), context.Array("q", 3)
    with contextlib.ExitStack() as stack:
        cluster = context.Process(target=serve, args=(provider, jobs, addresses, counts), daemon=True)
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
        found = measure(jobs, process, port, counts)
        assert Store(folder / "history@bench@global.sqlite").read("default", "purged-1", time.time()).allocations
        return found | ({("check_to_alert", "s"): _seconds_to_alert(port, counts)} if provider == "nomad" else {})


def main() -> None:
    """Print the figures."""
    for provider in sys.argv[1:] or ("nomad", "consul"):
        with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
            tenth = run(provider, JOBS // 10, Path(first))
            for (name, unit), value in run(provider, JOBS, Path(second)).items():
                print(figure(f"workload.{provider}.{name}", value, unit, tenth[name, unit]))


if __name__ == "__main__":
    main()
