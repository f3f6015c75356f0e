"""What `outrider serve` costs while 2,500 of 20,000 jobs are down, with `--notify` and with Alertmanager.

A release watches the same faked Nomad at the same time, as the baseline. CPU is measured from the failure on, with a scrape
every 5 s. Run: `python -m tests.bench.outage_bench [notify|alertmanager] [--against COMMIT]`.
"""

import argparse
import multiprocessing
import re
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import psutil

from compose.install.builder import generate
from compose.settings.file import parse_settings
from tests.bench.figures import figure, progress, sized
from tests.bench.large_cluster import DOWN, NUMBERS, serve
from tests.bench.workload_bench import SCRAPE_SECONDS, WAIT_SECONDS_MAX, scrape, serving
from tests.harness.monitoring import run_alertmanager
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.integration.notification_fakes import fakes
from tests.tools import find_or_explain
from tests.unpacking import LAST_RELEASE

JOBS, DOWN_JOBS, SECONDS = sized(20_000, 8), sized(2_500, 3), sized(600.0, 1.0)
"""The time includes a read of all lists, which is when `serve` needs the most memory."""
SETTINGS = """\
cluster: bench
servers: [{{name: s1, address: "{nomad}"}}]
jobs: [{{down_after: {down_after}s}}]
"""
# Nothing listens on the port of Prometheus. One at the default address would get requests, and change the figures.
WITH_ALERTMANAGER = """\
alertmanager: 127.0.0.1:{port}
prometheus: 127.0.0.1:{prometheus_port}
serve: {{address: "127.0.0.1:4650"}}
receivers: [{{name: operators, webhook: {{url: "{url}"}}}}]
"""


class Watcher(NamedTuple):
    """A running `serve`. Its notifications go to *path*."""

    process: psutil.Process
    port: int
    path: str

    @property
    def cpu_seconds(self):
        return sum(self.process.cpu_times()[:2])

    @property
    def peak_megabytes(self):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]) * 1024 / 1e6


def start(stack, way, commit, nomad, receiver):
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    path, file = f"/{folder.name}", folder / "outrider.yaml"
    text = SETTINGS.format(nomad=nomad, down_after=sized(30, 1))
    options = ("--notify", receiver.url(path).replace("http://", "json://"))
    if way == "alertmanager":
        port, options = free_port(), ()
        text += WITH_ALERTMANAGER.format(port=port, prometheus_port=free_port(), url=receiver.url(path))
        generate.build(parse_settings(text), folder / "out")
        program = find_or_explain("alertmanager")[0][-1]
        stack.enter_context(run_alertmanager(program.path, folder / "out/alertmanager.yml", folder / "data", port))
        text += "delivery: direct\n" if commit else ""  # Without it, 0.7.0 posts no alerts.
    file.write_text(text)
    process, port = stack.enter_context(serving(commit, folder, "-f", file, *options))
    return Watcher(psutil.Process(process.pid), port, path)


def run(way, commits):
    """Return the figures of each of *commits*."""
    progress(f"reading {JOBS} jobs, for {way}")
    context = multiprocessing.get_context("spawn")
    addresses, numbers = context.Queue(), context.Array("q", NUMBERS)
    with ExitStack() as stack:
        cluster = context.Process(target=serve, args=("nomad", JOBS, addresses, numbers), daemon=True)
        cluster.start()
        stack.callback(cluster.terminate)
        nomad, _ = addresses.get(timeout=60)
        receiver = stack.enter_context(fakes())
        watchers = [start(stack, way, commit, nomad, receiver) for commit in commits]
        wait_until(
            lambda: all("outrider_job_running{" in scrape(each.port)[0] for each in watchers),
            WAIT_SECONDS_MAX,
            "`serve` reads the jobs",
        )
        time.sleep(sized(60.0, 1.0))
        progress(f"measuring with {DOWN_JOBS} jobs down")
        used, began, numbers[DOWN] = [each.cpu_seconds for each in watchers], time.monotonic(), DOWN_JOBS
        while {has_paged(each, receiver) for each in watchers} != {True} or time.monotonic() - began < SECONDS:
            assert time.monotonic() - began < WAIT_SECONDS_MAX, "the jobs do not page"
            time.sleep(SCRAPE_SECONDS)
        seconds = time.monotonic() - began
        return [
            {
                ("cpu", "%"): 100 * (each.cpu_seconds - before) / seconds,
                ("resident_peak", "MB"): each.peak_megabytes,
                ("notifications", "messages"): len(receiver.to(each.path)),
            }
            for each, before in zip(watchers, used, strict=True)
        ]


def has_paged(watcher, receiver):
    """Scrape, as Prometheus would."""
    down = re.findall(r"^outrider_job_down\{.*\} [1-9]", scrape(watcher.port)[0], re.MULTILINE)
    return len(down) == DOWN_JOBS and bool(receiver.to(watcher.path))


def main():
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("way", nargs="*")
    parser.add_argument("--against", metavar="COMMIT", default=sized(LAST_RELEASE, ""))
    given = parser.parse_args()
    has_alertmanager = bool(find_or_explain("alertmanager")[0])
    for way in given.way or ["notify", *["alertmanager"] * has_alertmanager]:
        runs = run(way, [given.against, ""] if given.against else [""])
        for (name, unit), value in runs[-1].items():
            print(figure(f"outage.{way}.{name}", value, unit, runs[0][name, unit]))


if __name__ == "__main__":
    main()
