"""The jobs of the demonstration: a database, two dependants and two other services. Containers run the same files."""

import threading
from pathlib import Path

import compose
from compose.lab.local.settings import LocalSettings
from compose.lab.local.tls import api_of
from telemetry.apis.nomad_api import NomadApi
from telemetry.shared.clock import SystemClock

JOBS = ("db", "shop", "billing", "clock", "worker")
FILES = tuple(Path(compose.__file__).parent / "agents" / f"{name}.nomad.hcl" for name in JOBS)
_BROKEN_BY_THE_READER = frozenset({"db", "shop", "billing"})
_ASK_SECONDS = 10.0
_POLL_SECONDS = 0.2
DEPLOYED_SECONDS = 60.0


def run_demo_jobs(settings: LocalSettings) -> None:
    """Register the jobs of `FILES`; raises ApiFailure when the first server does not take them."""
    # Import late, because the other commands do not need the parser.
    from agent.jobspec.parser import parse_job  # noqa: PLC0415

    with NomadApi(api_of(settings, settings.server_agents[0], _ASK_SECONDS)) as api:
        for file in FILES:
            api.put("/v1/jobs", {"Job": dict(parse_job(file.read_text("utf-8"), file.name, {}))})


def undeployed_demo_jobs(settings: LocalSettings, seconds: float = DEPLOYED_SECONDS) -> list[str]:
    """Wait until the database and its dependants have worked, and return those that have not. Raises ApiFailure.

    A job that has never worked does not page, so a fault before that would not bring the page that the guide promises.
    """
    clock, pause = SystemClock(), threading.Event().wait
    deadline = clock.monotonic() + seconds
    with NomadApi(api_of(settings, settings.server_agents[0], _ASK_SECONDS)) as api:
        while True:
            deployed = {each["JobID"] for each in api.get("/v1/deployments").value if each["Status"] == "successful"}
            waiting = sorted(_BROKEN_BY_THE_READER - deployed)
            if not waiting or clock.monotonic() >= deadline:
                return waiting
            pause(_POLL_SECONDS)
