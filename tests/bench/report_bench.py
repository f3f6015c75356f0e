"""How long the past takes to read, with 20,000 jobs and 30 days. The aim is 5 s for a report, and 1 s for the strips.

Each job has had three outages on average, and `serve` has restarted every day. Nomad is a mock without jobs.
Run: `python -m tests.bench.report_bench`.
"""

import os
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

import msgspec

from compose.lab.local.settings import default_agent_command
from compose.serve.evidence.recorded import KEPT_MAX, IncidentHistory
from compose.serve.storage.state import RegionFiles
from telemetry.alerting.records import AlertRecord
from telemetry.history import tables
from telemetry.history.availability import KEPT_SECONDS, AvailabilityState, IntervalKind, Outcome, StoredRun
from telemetry.history.buffer import HistoryWrite, JobRow
from telemetry.history.job_history import JobHistory
from telemetry.history.store import HistoryStore
from telemetry.shared.clock import ManualClock, SystemClock
from tests.bench.figures import figure, progress, sized
from tests.compose.why.test_history import Serving

JOBS, OUTAGES, DAY = sized(20_000, 20), sized(60_000, 60), 86_400.0
NOW = time.time()


def month(random):
    """Return the changes of a month, and its alerts."""
    began = NOW - KEPT_SECONDS
    keys = [(f"namespace-{number % 20}", f"job-{number}") for number in range(JOBS)]
    changes, records = HistoryWrite(is_whole=True), []
    changes.seen = {("*", began + day * DAY + 60): began + (day + 1) * DAY for day in range(30)}
    for number, key in enumerate(keys):
        changes.jobs[key] = (
            JobRow(f"team-{number % 50}", "service" if number % 10 else "periodic", AvailabilityState.UP),
            began,
            began,
        )
        for at in (NOW - DAY * day - 100 for day in range(0 if number % 10 else tables.RUNS_EACH)):
            changes.runs[key, at] = StoredRun(
                at, at + 50, Outcome.FAILED if random.random() < 0.1 else Outcome.SUCCEEDED
            )
    for number in range(OUTAGES):
        key, start = random.choice(keys), began + random.random() * (KEPT_SECONDS - 1_000)
        changes.intervals[key, "g", IntervalKind.DOWN, start] = end = start + random.uniform(2, 900)
        if number < KEPT_MAX:
            records.append(AlertRecord("NomadJobDown", (*key, "g"), start, 1, cause="Exit code 1.", ended_at=end))
    return changes, records


def timed(name, work, aim=None):
    progress(f"timing {name}")
    began, used = time.perf_counter(), sum(os.times()[:4])
    result = work()
    print(figure(f"report.{name}", time.perf_counter() - began, "s", aim))
    print(figure(f"report.{name}.cpu", sum(os.times()[:4]) - used, "s"))
    return result


def main():
    """Print the figures."""
    with tempfile.TemporaryDirectory(prefix="report-") as folder, ExitStack() as stack:
        state, (changes, records) = RegionFiles(Path(folder), "c", "global"), month(Random(1))
        store = HistoryStore(state.history_file)
        with store.past() as database:
            timed("write", partial(tables.write, database, changes, "", "mark"))
            timed("prune", lambda: tables.prune(database, NOW))
        changes = None
        IncidentHistory(state.incidents_file).take(records, NOW)
        print(figure("report.file", store.path.stat().st_size / 1e6, "MB"))
        job_history = JobHistory(store, ManualClock(NOW))
        assert JOBS == len(timed("strips", lambda: job_history.availability(NOW - KEPT_SECONDS, NOW, slices=30), 1.0))

        serving = Serving(Path(folder), stack)
        serving.nomad.answers["/v1/job/-/allocations"] = 200, b"[]"
        serving.clock = SystemClock()
        serving.start()
        url, scrapes, is_over = f"http://127.0.0.1:{serving.server.server_address[1]}", [], threading.Event()

        def scrape():
            while not is_over.wait(0.1):
                began = time.perf_counter()
                serving.get("/metrics").raise_for_status()
                scrapes.append(time.perf_counter() - began)

        scraper = threading.Thread(target=scrape)
        scraper.start()
        stack.callback(scraper.join)
        stack.callback(is_over.set)
        for form in ("text", "markdown", "csv", "json"):
            command = [*default_agent_command(), "report", "--since", "30d", "--history", url, "--format", form]
            options = {"env": {"PATH": os.environ["PATH"]}, "capture_output": True, "check": True, "timeout": 120}
            done = timed(form, lambda: subprocess.run(command, **options), 5.0)  # noqa: B023, PLW1510
            assert done.stdout.count(b"\n") > 0.8 * JOBS
        assert JOBS == len(msgspec.json.decode(done.stdout)["jobs"])
        print(figure("report.scrape.worst", max(scrapes), "s"))


if __name__ == "__main__":
    main()
