"""The service `demo` of compose.yaml. It prints the guide, and stops the demo's jobs when its container stops.

`docker compose down` stops this service first. Tasks that died with their clients would count as crashed at the next start.
"""

import signal
import sys
import threading
from collections.abc import Iterable
from pathlib import Path

import requests

from compose.lab.local.demo import JOBS
from telemetry.apis.answer_time import new_session
from telemetry.shared.clock import SystemClock

_SERVERS = tuple(f"http://server-{number}:4646" for number in (1, 2, 3))
_ASK_SECONDS = 2.0
"""Without a quorum, all three servers time out within the container's `stop_grace_period`."""
_TASKS_SECONDS = 3.0
_POLL_SECONDS = 0.1


def stop_jobs(servers: Iterable[str]) -> bool:
    """Stop the jobs through the first of *servers* that can, and return whether one could."""
    session = new_session()
    for server in servers:
        try:
            for job in JOBS:
                _stop(session, server, job)
            _await_tasks(session, server)
        except requests.RequestException:
            continue
        return True
    return False


def _stop(session: requests.Session, server: str, job: str) -> None:
    answer = session.delete(f"{server}/v1/job/{job}", timeout=_ASK_SECONDS)
    if answer.status_code != requests.codes.not_found:  # The reader may have purged it.
        answer.raise_for_status()


def _await_tasks(session: requests.Session, server: str) -> None:
    clock, pause = SystemClock(), threading.Event().wait
    deadline = clock.monotonic() + _TASKS_SECONDS
    while clock.monotonic() < deadline:
        answer = session.get(f"{server}/v1/allocations", timeout=_ASK_SECONDS)
        answer.raise_for_status()
        if not any(each["JobID"] in JOBS and each["ClientStatus"] == "running" for each in answer.json()):
            return
        pause(_POLL_SECONDS)


def main() -> None:
    """Print the guide, wait for SIGTERM, and stop the jobs."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    sys.stdout.write(Path("after-up.txt").read_text("utf-8"))
    sys.stdout.flush()
    signal.sigwait({signal.SIGTERM})
    if not stop_jobs(_SERVERS):
        sys.stdout.write("No server could stop the jobs, so the next start may report their tasks as crashed.\n")


if __name__ == "__main__":
    main()
