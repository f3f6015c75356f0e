"""What `outrider serve` costs with 5,000 clients, 20,000 jobs, 80,000 allocations and 2,000 groups with Nomad checks.

The baseline is a tenth of that size. CPU is measured from the end of one comparison with the lists to the end of the next,
with a scrape every 5 s. Run: `python -m tests.bench.workload_bench [nomad|consul|rest] [--against COMMIT]`.
With `--against`, the baseline is that release at the full size, which runs at the same time.
`rest` measures an idle real Nomad with three servers and three clients. It needs root, and runs only if it is named.
"""

import argparse
import contextlib
import multiprocessing
import re
import signal
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import requests

from compose.lab.local.settings import default_agent_command
from compose.tools import TOOLS_FOLDER
from telemetry.history.store import HistoryStore
from telemetry.shared.clock import SystemClock
from tests.bench.figures import figure, progress, sized
from tests.bench.large_cluster import ALLOCATIONS_EACH, CHECKS, FAILS, LISTS, NUMBERS, REQUESTS, serve
from tests.bench.servers import real_nomad
from tests.drill.jobs import job, with_job
from tests.drill.pause import Pause
from tests.drill.ports import BLOCK
from tests.drill.randomized.stage import Stage, StageSettings
from tests.harness.ports import free_port, free_ports
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of

JOBS = sized((2_000, 20_000), (8,))
"""The first size is the baseline of the last."""
SCRAPE_SECONDS = sized(5.0, 0.5)
WAIT_SECONDS_MAX = 900.0
REST_SCRAPES = sized(18, 2)


def measure(jobs: int, process: subprocess.Popen, port: int, counts) -> dict[tuple[str, str], float]:
    """Let the exporter read everything; return the figures of one cycle by name and unit."""
    began = time.monotonic()
    while "outrider_job_running{" not in scrape(port)[0]:
        assert process.poll() is None, "the exporter exited"
        assert time.monotonic() - began < WAIT_SECONDS_MAX, "the exporter does not read the jobs"
        time.sleep(1.0)
    start = time.monotonic() - began
    watched = psutil.Process(process.pid)
    start_cpu = sum(watched.cpu_times()[:2])
    progress("waiting for a comparison with the lists")
    # The pause after a comparison grows with its duration, and the first one also reads every job. Start with a second.
    process.send_signal(signal.SIGHUP)
    _until_compared(port, counts)
    progress("measuring until the next comparison, for up to ten minutes")
    used, since, checks = sum(watched.cpu_times()[:2]), time.monotonic(), counts[CHECKS]
    asked = counts[REQUESTS]
    if sized(full=False, tiny=True):
        process.send_signal(signal.SIGHUP)  # Otherwise the next comparison is at least 30 s away.
    body, scrapes = _until_compared(port, counts)
    wait_until(lambda: counts[CHECKS] > checks, WAIT_SECONDS_MAX, "a check is read")
    seconds = time.monotonic() - since
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    # A tiny run has just reloaded, and may still be reading the jobs.
    deadline = time.monotonic() + sized(0, 120)
    while troubles := _troubles(body, jobs):
        assert time.monotonic() < deadline, troubles
        time.sleep(SCRAPE_SECONDS)
        body, _ = scrape(port)
    return {
        ("start", "s"): start,
        ("start_cpu", "s"): start_cpu,
        ("cpu", "%"): 100 * (sum(watched.cpu_times()[:2]) - used) / seconds,
        ("checks_read", "/s"): (counts[CHECKS] - checks) / seconds,
        ("requests", "/s"): (counts[REQUESTS] - asked) / seconds,
        ("scrape_median", "ms"): sorted(scrapes)[len(scrapes) // 2] * 1e3,
        ("scrape_worst", "ms"): max(scrapes) * 1e3,
        ("resident_peak", "MB"): int(peak[1]) * 1024 / 1e6,
    }


def _seconds_to_alert(port: int, counts) -> float:
    """Let a check fail on all allocations of a job. Scrape, evaluation and `group_wait` come on top."""
    progress("waiting for the alert of a failing check")
    began, counts[FAILS] = time.monotonic(), 1
    while 'outrider_alert_firing{alertname="NomadJobDown"' not in scrape(port)[0]:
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
        body, seconds = scrape(port)
        scrapes.append(seconds)
    return body, scrapes


def _troubles(body: str, jobs: int) -> list[str]:
    """Return the metrics that differ from those of a healthy cluster."""
    absent = ("jobs_blind", "jobs_partial", "jobs_skipped", "services_unwatched", "job_down", "job_missing")
    healthy = {"job_running": [ALLOCATIONS_EACH] * jobs} | {name: [] for name in absent}
    return [name for name, values in healthy.items() if values != _values(body, f"outrider_{name}")]


def _values(body: str, name: str) -> list[float]:
    return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", body, re.MULTILINE)]


def scrape(port: int) -> tuple[str, float]:
    """Return the metrics, which are empty until the port is open, and the seconds that the scrape took."""
    began, body = time.perf_counter(), ""
    with contextlib.suppress(requests.ConnectionError):
        body = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=30).text
    return body, time.perf_counter() - began


def run(provider: str, jobs: int, commit: str = "") -> dict[tuple[str, str], float]:
    """Return the figures of a cluster whose checks *provider* runs, with the code of *commit* or today's."""
    progress(f"reading {jobs} jobs with checks in {provider}")
    context = multiprocessing.get_context("spawn")
    addresses, counts = context.Queue(), context.Array("q", NUMBERS)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster = context.Process(target=serve, args=(provider, jobs, addresses, counts), daemon=True)
        cluster.start()
        stack.callback(cluster.terminate)
        nomad, consul = addresses.get(timeout=60)
        file = folder / "outrider.yaml"
        lines = ["cluster: bench", f'servers: [{{name: s1, address: "{nomad}"}}]']
        # Without these two, 0.7.0 relays its alerts, and exports them under another name.
        lines += ["delivery: direct", f'serve: {{address: "127.0.0.1:{free_port()}"}}']
        # Nothing listens on these ports. A Prometheus at the default address would get requests, and change the figures.
        lines += [f"{watcher}: 127.0.0.1:{free_port()}" for watcher in ("alertmanager", "prometheus")]
        lines += sized([], ["jobs: [{down_after: 1s}]"])
        file.write_text("\n".join(lines + [f'consul_checks: {{server: "{consul}"}}'] * (provider == "consul")))
        process, port = stack.enter_context(serving(commit, folder, "-f", file))
        found = measure(jobs, process, port, counts)
        history = HistoryStore(folder / "history@bench@global.sqlite")
        wait_until(lambda: history.read("default", "purged-1", time.time()).allocations, 120, "a failure is saved")
        return found | ({("check_to_alert", "s"): _seconds_to_alert(port, counts)} if provider == "nomad" else {})


@contextlib.contextmanager
def serving(commit: str, folder: Path, *options):
    """Run the `serve` of *commit*, or today's, with its state in *folder*. Yield its process and port."""
    [port] = free_ports(1)
    command = code_of(commit, folder / "code") if commit else default_agent_command()
    options += ("-listen", f"127.0.0.1:{port}", "-log-level", "WARNING", "-state-dir", folder)
    with subprocess.Popen([*command, "serve", *options]) as process:
        try:
            yield process, port
        finally:
            process.terminate()


def at_rest(commits: list[str]) -> list[dict[tuple[str, str], float]]:
    """Return the figures of each of *commits*, which watch one idle cluster at the same time."""
    progress("starting the cluster")
    with tempfile.TemporaryDirectory() as name, ThreadPoolExecutor() as pool:
        folder, nomad, clock = Path(name), Path(real_nomad()).absolute(), SystemClock()
        settings = StageSettings(
            directory=folder, ports=free_ports(BLOCK)[0], tools=TOOLS_FOLDER.absolute(), nomad=nomad
        )
        with contextlib.closing(Stage(settings, Pause(clock), clock)) as stage:
            stage.open()
            stage.send("exporter", signal.SIGINT)
            stage.ask(lambda api: api.put("/v1/jobs", with_job(job("idle"), Datacenters=["*"])))
            progress("measuring at rest")
            return list(pool.map(_rest, commits, [folder] * len(commits)))


def _rest(commit: str, cluster: Path) -> dict[tuple[str, str], float]:
    options = "-f", cluster / "outrider.yaml", "-token-file", cluster / "secrets" / "token"
    with serving(commit, Path(tempfile.mkdtemp(dir=cluster)), *options) as (process, port):
        wait_until(lambda: "outrider_job_running{" in scrape(port)[0], 120, "`serve` reads the jobs")
        time.sleep(3 * SCRAPE_SECONDS)  # The job's deployment takes 10 s.
        watched = psutil.Process(process.pid)
        used, since = sum(watched.cpu_times()[:2]), time.monotonic()
        for _ in range(REST_SCRAPES):
            time.sleep(max(0.0, SCRAPE_SECONDS - scrape(port)[1]))
        return {("cpu", "%"): 100 * (sum(watched.cpu_times()[:2]) - used) / (time.monotonic() - since)}


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("provider", nargs="*")
    parser.add_argument("--against", metavar="COMMIT")
    given = parser.parse_args()
    for provider in given.provider or ("nomad", "consul"):
        if provider == "rest":
            runs = at_rest([given.against, ""] if given.against else [""])
        elif given.against:
            with ThreadPoolExecutor() as pool:
                runs = list(pool.map(run, [provider] * 2, JOBS[-1:] * 2, (given.against, "")))
        else:
            runs = [run(provider, jobs) for jobs in JOBS]
        for (name, unit), value in runs[-1].items():
            print(figure(f"workload.{provider}.{name}", value, unit, runs[0][name, unit]))


if __name__ == "__main__":
    main()
