"""Runs the benchmarks, all or one: `python -m tests.bench.run [NAME]`; what each printed as figures comes last."""

import contextlib
import queue
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

ROOT = Path(__file__).parents[2]
BENCHES = {
    "failover": "tests.bench.failover_bench",
    "startup": "tests.bench.startup_bench",
    "memory": "tests.bench.memory_bench",
    "scrape": "tests.bench.scrape_bench",
    "record": "tests.bench.record_bench",
    "raft": "tests.bench.raft_bench",
    "register": "tests.bench.register_bench",
    "acl": "tests.bench.acl_bench",
    "scheduler": "tests.bench.scheduler_bench",
    "batch": "tests.bench.batch_bench",
    "dispatch": "tests.bench.dispatch_bench",
    "rules": "tests.bench.rules_bench",
    "dashboards": "tests.bench.dashboards_bench",
    "exporter": "tests.bench.exporter_bench",
    "workload": "tests.bench.workload_bench",
    "outage": "tests.bench.outage_bench",
    "clients": "tests.bench.clients_bench",
    "jobs": "tests.bench.jobs_bench",
    "features": "tests.bench.features_bench",
}
TIMEOUT_SECONDS = 3_600
SILENT_SECONDS_MAX = 30
_FIGURE = re.compile(r"\w\S* [-+0-9.einfa]+ \S+( [-+0-9.einfa]+ [-+0-9.einfa]+)?\Z")


def run(name: str, timeout: float = TIMEOUT_SECONDS) -> tuple[bool, list[str]]:
    """Run one benchmark, and print its output as it comes. Return whether it succeeded, and its figures."""
    process = subprocess.Popen([sys.executable, "-u", "-m", BENCHES[name]], cwd=ROOT, text=True, stdout=subprocess.PIPE)
    lines, figures, step, began = queue.SimpleQueue(), [], "# starting", time.monotonic()

    def read() -> None:
        with process.stdout:
            for line in process.stdout:
                lines.put(line.rstrip())
        lines.put(None)

    threading.Thread(target=read, daemon=True).start()
    try:
        while time.monotonic() - began < timeout:
            try:
                line = lines.get(timeout=SILENT_SECONDS_MAX)
            except queue.Empty:
                print(f"{step} ({name} has run for {time.monotonic() - began:.0f} s)", flush=True)
                continue
            if line is None:
                return process.wait() == 0, figures
            print(line, flush=True)
            if line.startswith("#"):
                step = line
            elif _FIGURE.match(line):
                figures.append(line)
        print(f"{name} timed out after {timeout} s", file=sys.stderr)
        process.send_signal(signal.SIGINT)
        return False, figures
    finally:
        # An interrupted benchmark needs time to stop its servers.
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(30)
        process.kill()


def main() -> int:
    """Run what was asked for; the exit code says whether all went well."""
    wanted = sys.argv[1:] or list(BENCHES)
    unknown = [name for name in wanted if name not in BENCHES]
    if unknown:
        print(f"no benchmark called {', '.join(unknown)}: choose from {', '.join(BENCHES)}", file=sys.stderr)
        return 2
    figures: list[str] = []
    failed = False
    for name in wanted:
        print(f"== {name}", flush=True)
        succeeded, found = run(name)
        failed |= not succeeded
        figures += found
    print("\n# name value unit [baseline ratio]")
    print("\n".join(figures))
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
