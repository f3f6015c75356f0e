"""How long `/jobs` takes with 20,000 jobs and 30 days of history, and what that costs a scrape. The aim is 1 s.

`outrider serve` watches a faked Nomad. Every job has three outages in the history, and `serve` was away once a day.
Run: `python -m tests.bench.pages_bench`.
"""

import multiprocessing
import random
import signal
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import psutil
import requests

from compose.lab.local.settings import default_agent_command
from compose.serve.evidence.month import DAY_SECONDS, DAYS, REUSE_SECONDS_MAX
from compose.serve.storage.state import RegionFiles
from telemetry.history.availability import IntervalKind
from telemetry.history.store import HistoryStore
from telemetry.jobs.intervals import OPEN
from tests.bench.figures import figure, progress, sized, spread
from tests.bench.large_cluster import NUMBERS, serve
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until

JOBS, OUTAGES_EACH, RUNS, VISITORS, AIM_SECONDS = sized(20_000, 8), 3, sized(3, 1), 8, 1.0


def write_history(file: Path) -> None:
    now, dice = time.time(), random.Random(1)
    since = now - DAYS * DAY_SECONDS
    with HistoryStore(file).past() as database:
        database.executemany(
            "INSERT INTO jobs (id, namespace, job, team, type, state, last_success, next_launch, running_since,"
            " first_seen, last_seen) VALUES (?, 'default', ?, '', 'service', 'up', 0, 0, 0, ?, ?)",
            ((number, f"job-{number:05}", since, OPEN) for number in range(JOBS)),
        )
        starts = ((number, dice.uniform(since, now - 3_600)) for number in range(JOBS) for _ in range(OUTAGES_EACH))
        database.executemany(
            "INSERT INTO stretches (job, start, kind, task_group, stop) VALUES (?, ?, ?, 'app', ?)",
            ((number, at, IntervalKind.DOWN, at + dice.uniform(5, 900)) for number, at in starts),
        )
        days = (since + day * DAY_SECONDS for day in range(DAYS))
        database.executemany("INSERT INTO seen VALUES ('*', ?, ?)", ((at, at + DAY_SECONDS - 30) for at in days))


def text_of(url: str) -> str:
    try:
        return requests.get(url, timeout=120).text
    except requests.ConnectionError:
        return ""


def timed(url: str, expected: str, pause: float = 0.0) -> float:
    time.sleep(pause)
    began = time.monotonic()
    assert expected in text_of(url), url
    return time.monotonic() - began


def measure(url: str, process: psutil.Process) -> list[str]:
    listed, series = f"{JOBS:,} jobs, worst first", "outrider_job_running{"
    progress("waiting until serve has read the jobs")
    wait_until(lambda: text_of(f"{url}/healthz") == "ok\n", 900, "the jobs are read")
    time.sleep(sized(20, 5))  # The history is written every few seconds.
    figures = [figure("jobs_first_visit", timed(f"{url}/jobs", listed), "s", AIM_SECONDS)]
    for name, path, expected, pause in (
        ("jobs_after_a_pause", "jobs", listed, sized(REUSE_SECONDS_MAX + 10, 0)),
        ("jobs_again", "jobs?page=2", listed, 0.0),
        ("search", "jobs?q=job-00001", "job-00001</b>", 0.0),
        ("job", "job?namespace=default&job=job-00001", "Down for", 0.0),
    ):
        progress(f"requesting /{path}")
        seconds, used = [], []
        time.sleep(sized(5, 0))
        for _ in range(RUNS):
            time.sleep(pause)
            before = sum(process.cpu_times()[:2])
            seconds.append(timed(f"{url}/{path}", expected))
            used.append(sum(process.cpu_times()[:2]) - before)
        figures += [*spread(name, seconds, "s", AIM_SECONDS), figure(f"{name}.cpu", statistics.median(used), "s")]
    progress(f"scraping alone, and while {VISITORS} visitors reload /jobs every second")
    alone = [timed(f"{url}/metrics", series, 0.7) for _ in range(5 * RUNS)]
    with ThreadPoolExecutor(VISITORS + 1) as threads:
        scrapes = threads.submit(lambda: [timed(f"{url}/metrics", series, 0.7) for _ in range(5 * RUNS)])

        def visit(_: int) -> None:
            while not scrapes.done():
                timed(f"{url}/jobs", listed, 1.0)

        list(threads.map(visit, range(VISITORS)))
    return [*figures, *spread("scrape_alone", alone, "s"), *spread("scrape_with_visitors", scrapes.result(), "s")]


def main() -> None:
    with ExitStack() as stack:
        folder, port = Path(stack.enter_context(tempfile.TemporaryDirectory())), free_ports(1)[0]
        progress("writing the history")
        write_history(RegionFiles(folder, "c", "global").history_file)
        context = multiprocessing.get_context("spawn")
        addresses, counts = context.Queue(), context.Array("q", NUMBERS)
        nomad = context.Process(target=serve, args=("nomad", JOBS, addresses, counts), daemon=True)
        nomad.start()
        stack.callback(nomad.kill)
        address, _ = addresses.get(timeout=120)
        (folder / "outrider.yaml").write_text(
            f'cluster: c\nservers: [{{name: s1, address: "{address}"}}]\nserve: {{address: "127.0.0.1:{port}"}}'
            "\nalertmanager: 127.0.0.1:1"
        )
        command = [*default_agent_command(), "serve", "--state-dir", str(folder), "--log-level", "WARNING"]
        process = stack.enter_context(subprocess.Popen(command, cwd=folder))
        stack.callback(process.send_signal, signal.SIGTERM)
        print("\n".join(measure(f"http://127.0.0.1:{port}", psutil.Process(process.pid))))


if __name__ == "__main__":
    main()
