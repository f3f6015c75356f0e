"""The service `demo` of compose.yaml. It prints the guide, and stops the demo's jobs when its container stops.

`docker compose down` stops this service first. Tasks that died with their clients would count as crashed at the next start.
"""

import signal
import sys
import threading
from collections.abc import Iterable
from http import HTTPStatus
from pathlib import Path

from compose.lab.local.demo import JOBS
from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi
from telemetry.shared.clock import SystemClock

_SERVERS = tuple(f"http://server-{number}:4646" for number in (1, 2, 3))
_ASK_SECONDS = 2.0
"""Without a quorum, all three servers time out within the container's `stop_grace_period`."""
_TASKS_SECONDS = 3.0
_POLL_SECONDS = 0.1


def stop_jobs(servers: Iterable[str]) -> bool:
    """Stop the jobs through the first of *servers* that can, and return whether one could."""
    for server in servers:
        try:
            with NomadApi(ApiSettings(address=server, timeout_seconds=_ASK_SECONDS)) as api:
                for job in JOBS:
                    _stop(api, job)
                _await_tasks(api)
        except ApiFailure:
            continue
        return True
    return False


def _stop(api: NomadApi, job: str) -> None:
    try:
        api.delete(f"/v1/job/{job}")
    except ApiError as error:
        if error.status != HTTPStatus.NOT_FOUND:  # The reader may have purged it.
            raise


def _await_tasks(api: NomadApi) -> None:
    clock, pause = SystemClock(), threading.Event().wait
    deadline = clock.monotonic() + _TASKS_SECONDS
    while clock.monotonic() < deadline:
        allocations = api.get("/v1/allocations").value
        if not any(each["JobID"] in JOBS and each["ClientStatus"] == "running" for each in allocations):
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
