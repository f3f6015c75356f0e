"""Waits until the job runs and watches the cluster, and says why if it does not."""

import re
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus

import requests

from compose.install.builder.job import JOB, PREPARE
from compose.install.deploy.cluster import Body, Cluster
from compose.install.deploy.errors import DeployError
from compose.settings.deploy import ALERTMANAGER, GRAFANA, PROMETHEUS, SERVE, DeploySettings
from telemetry.apis.answer_time import cause_of
from telemetry.nomad.bodies import typed
from telemetry.nomad.diagnosis import faults_of
from telemetry.nomad.job_bodies import Allocation
from telemetry.shared.address import join_host_port
from telemetry.shared.clock import Clock, SystemClock

LOADED, NOT_LOADED = "loaded update", "cannot load update"
"""Log messages of the first task. Nomad serves the log even if a firewall blocks the job's ports."""
RELOAD_SECONDS = 120.0
"""An Alertmanager that has just started reloads after its delay of 70 s."""
_POLL_SECONDS = 1.0
_START_SECONDS = 2 * 660.0
"""The job's progress deadline for each copy; images may have to be pulled."""
_LISTEN_SECONDS, _READY_SECONDS = 60.0, 180.0
_ANSWER_SECONDS = 3.0
_READY_PATHS = {
    SERVE.name: "/healthz",
    PROMETHEUS.name: "/-/ready",
    ALERTMANAGER.name: "/-/ready",
    GRAFANA.name: "/api/health",
}


@dataclass(frozen=True, slots=True)
class Waiting:
    """Polls a condition."""

    clock: Clock = field(default_factory=SystemClock)
    pause: Callable[[float], object] = field(default_factory=lambda: threading.Event().wait)

    def until(self, complaint: Callable[[], str], seconds: float) -> None:
        """Return once *complaint* returns nothing; after *seconds*, raise DeployError with its last text."""
        deadline = self.clock.monotonic() + seconds
        while text := complaint():
            if self.clock.monotonic() >= deadline:
                raise DeployError(f"after {seconds:.0f} s, {text}")
            self.pause(_POLL_SECONDS)


def restarts_of(allocations: list[Body]) -> dict[tuple[str, str], int]:
    """Return how often each task of each allocation has restarted."""
    return {
        (each["ID"], task): state["Restarts"]
        for each in allocations
        for task, state in (each.get("TaskStates") or {}).items()
    }


def crashed_task(allocation: Body, earlier: Mapping[tuple[str, str], int]) -> tuple[str, str] | None:
    """Return a task that failed, or restarted twice since the counts in *earlier*, with the cause."""
    for task, state in (allocation.get("TaskStates") or {}).items():
        if state["Failed"] or state["Restarts"] >= earlier.get((allocation["ID"], task), 0) + 2:
            causes = [each.text for each in faults_of(typed(allocation, Allocation)) if each.task == task]
            return task, causes[-1] if causes else "it failed"
    return None


def started(cluster: Cluster, earlier: Mapping[tuple[str, str], int], waiting: Waiting) -> dict[str, str]:
    """Return host:port of each program once Nomad finds the job healthy. Raises DeployError."""
    version, known = cluster.get(f"/v1/job/{JOB}")["Version"], {allocation for allocation, _ in earlier}
    running: list[Body] = []

    def complaint() -> str:
        current = [each for each in cluster.allocations() if each["JobVersion"] == version]
        for each in current:
            is_history = each["ID"] in known and each["ClientStatus"] not in {"pending", "running"}
            if not is_history and (crash := crashed_task(each, earlier)):
                raise DeployError(_failure(cluster, each["ID"], *crash, version=version))
        # Old deployments are garbage collected, so a healthy job may have none.
        status = cluster.deployment(version).get("Status", "successful")
        if status in {"failed", "cancelled"}:
            raise DeployError(f"the deployment ended with status `{status}`; see `nomad job status {JOB}`")
        running[:] = [each for each in current if each["ClientStatus"] == "running"]
        return "" if running and status == "successful" else f"the job is not healthy; see `nomad job status {JOB}`"

    waiting.until(complaint, _START_SECONDS)
    return addresses_of(cluster, running[0])


def running_copies(cluster: Cluster) -> list[Body]:
    """Return the running allocations whose desired status is `run`."""
    return [
        each for each in cluster.allocations() if (each["ClientStatus"], each["DesiredStatus"]) == ("running", "run")
    ]


def addresses_of(cluster: Cluster, allocation: Body) -> dict[str, str]:
    """Return host:port of each program of *allocation*."""
    ports = cluster.get(f"/v1/allocation/{allocation['ID']}")["AllocatedResources"]["Shared"]["Ports"]
    return {
        each["Label"]: join_host_port(each["HostIP"], each["Value"]) for each in ports if each["Label"] in _READY_PATHS
    }


def reloaded(cluster: Cluster, name: str, waiting: Waiting) -> None:
    """Return once each running copy has loaded the update *name*. Raises DeployError."""

    def complaint() -> str:
        for each in running_copies(cluster):
            log = cluster.log_end(each["ID"], PREPARE)
            if refusal := re.search(f"{NOT_LOADED} {name}: (.*)", log):
                raise DeployError(f"on client {each['NodeName']}, {refusal[1]}")
            if f"{LOADED} {name}" not in log:
                return (
                    f"client {each['NodeName']} has not loaded the change. The log of {PREPARE} ends with: {log[-300:]}"
                )
        return ""

    waiting.until(complaint, RELOAD_SECONDS + _LISTEN_SECONDS)


def _failure(cluster: Cluster, allocation: str, task: str, reason: str, *, version: int) -> str:
    """Mark the deployment as failed, and return the error text.

    If the deployment kept running, nothing would monitor the cluster until the progress deadline.
    """
    log = "".join(f"\n  {line}" for line in cluster.log_end(allocation, task).splitlines()[-6:])
    deployment = cluster.deployment(version)
    after = "Fix the cause and run `outrider deploy` again."
    if deployment.get("Status") == "running":
        answer = cluster.put(f"/v1/deployment/fail/{deployment['ID']}", {"DeploymentID": deployment["ID"]})
        if answer.get("RevertedJobVersion") is not None:
            after = f"Nomad is reverting the job to the last version that worked. {after}"
    return f"the task {task} keeps failing: {reason}{log}\n{after}"


def ready(
    addresses: Mapping[str, str], client: str, waiting: Waiting, deploy: DeploySettings | None = None
) -> Iterator[str]:
    """Wait until the programs answer and Prometheus has scraped every target, and yield notes. Raises DeployError.

    *client* is the agent that the discovery must have found; empty if there is no discovery.
    """
    deploy = deploy or DeploySettings()
    urls = {name: f"{deploy.scheme(name)}://{address}" for name, address in addresses.items()}
    with deploy.login.credentials().session() as session:
        session.headers.update(deploy.login.headers())
        healthy = f"{urls[PROMETHEUS.name]}/-/healthy"
        try:
            # A program that is still starting refuses connections, as a firewall does.
            waiting.until(lambda: "no answer" if _answer(session, healthy) is None else "", _LISTEN_SECONDS)
        except DeployError:
            yield (
                "cannot connect to the deployed Prometheus from this machine; run `outrider check` on a machine that"
                " can reach it"
            )
            return
        targets: list[Body] = []

        def complaint() -> str:
            for name, address in addresses.items():
                answer = _answer(session, urls[name] + _READY_PATHS[name], logs_in=name != SERVE.name)
                if answer is None or answer.status_code != HTTPStatus.OK:
                    excerpt = "no answer" if answer is None else " ".join(answer.text.split())[:300]
                    return f"{name} at {address} is not ready ({excerpt}); see `nomad alloc logs -stderr -job {JOB} {name}`"
            answer = _answer(session, f"{urls[PROMETHEUS.name]}/api/v1/targets?state=active")
            targets[:] = answer.json()["data"]["activeTargets"] if answer else []
            return unscraped(targets, addresses, client)

        waiting.until(complaint, _READY_SECONDS)
    for each in targets:
        if each["health"] != "up":
            yield f"Prometheus cannot scrape {each['labels']['instance']}: {each['lastError']}"


def unscraped(targets: list[Body], addresses: Mapping[str, str], client: str) -> str:
    """Describe the targets that Prometheus is still missing. Agents may be down, but the job's programs must be up."""
    if not targets or (client and not any(each["labels"].get("instance") == client for each in targets)):
        return f"Prometheus has not discovered {client or 'its targets'}; run `outrider check` to find out why"
    for each in targets:
        is_own = each["discoveredLabels"]["__address__"] in addresses.values()
        if each["health"] == "unknown" or (is_own and each["health"] != "up"):
            return f"Prometheus has not scraped {each['scrapeUrl']}; run `outrider check` to find out why"
    return ""


def _answer(session: requests.Session, url: str, *, logs_in: bool = True) -> requests.Response | None:
    headers = {} if logs_in else {"Authorization": None}  # None removes a header of the session.
    try:
        return session.get(url, headers=headers, timeout=_ANSWER_SECONDS, allow_redirects=False)
    except requests.exceptions.SSLError as error:
        raise DeployError(
            f"{url}: {cause_of(error)}. Prometheus then cannot send alerts either. `deploy.cert_file` must be valid for"
            " this IP address, and be signed by `deploy.ca_file`"
        ) from None
    except requests.RequestException:
        return None
