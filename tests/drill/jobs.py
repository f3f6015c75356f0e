"""Registers, updates and stops a drill cluster's jobs through any server's HTTP API."""

import sys
from collections.abc import Callable, Sequence
from typing import Any

from telemetry.apis.nomad_api import ApiError, ApiFailure, ApiSettings, NomadApi

SLEEP = ("/bin/sleep", "86400")
FAIL = ("/bin/false",)
TIMEOUT_SECONDS = 10.0
"""Timeout for one request to a server."""
_MILLION_MHZ = 1_000_000
"""More than any node has."""

DATACENTERS = ("a", "b", "c")
"""The datacenters of a drill's agents. Nomad before 1.5 has no datacenter wildcard."""

SECOND = 1_000_000_000
NOT_DEPLOYED = {"MaxParallel": 0}
"""An update block that disables deployments. A deployment would fail after ten minutes and cause its own alert."""

Body = dict[str, Any]


def job(name: str, *, count: int = 1, command: Sequence[str] = SLEEP, cpu_mhz: int = 20, memory_mb: int = 16) -> Body:
    """Return the body that registers a service job with one task and unlimited restarts."""
    task = {
        "Name": "task",
        "Driver": "raw_exec",
        "Config": {"command": command[0], "args": list(command[1:])},
        "Resources": {"CPU": cpu_mhz, "MemoryMB": memory_mb},
    }
    restart = {"Attempts": 1_000, "Delay": 1_000_000_000, "Interval": 3_600_000_000_000, "Mode": "delay"}
    group = {"Name": "group", "Count": count, "Tasks": [task], "RestartPolicy": restart}
    return {"Job": {"ID": name, "Type": "service", "Datacenters": list(DATACENTERS), "TaskGroups": [group]}}


def with_job(body: Body, **fields: object) -> Body:
    """Return *body* with these fields in its job."""
    return {"Job": {**body["Job"], **fields}}


def with_group(body: Body, **fields: object) -> Body:
    """Return *body* with these fields in its only group."""
    (group,) = body["Job"]["TaskGroups"]
    return with_job(body, TaskGroups=[{**group, **fields}])


def with_task(body: Body, **fields: object) -> Body:
    """Return *body* with these fields in its only task."""
    (task,) = body["Job"]["TaskGroups"][0]["Tasks"]
    return with_group(body, Tasks=[{**task, **fields}])


def unplaceable_job(name: str) -> Body:
    """Return the body of a job that asks for more than any client has."""
    return job(name, cpu_mhz=_MILLION_MHZ)


def batch_job(name: str, command: Sequence[str] = ("/bin/sleep", "3")) -> Body:
    """Return the body of a batch job of one task."""
    # A batch job cannot have unlimited restarts.
    return with_group(with_job(job(name, command=command), Type="batch"), RestartPolicy=None)


def every_minute(body: Body) -> Body:
    """Return the batch job *body* with a schedule of one run per minute. Runs never overlap."""
    return with_job(body, Periodic={"Enabled": True, "SpecType": "cron", "Spec": "* * * * *", "ProhibitOverlap": True})


def periodic_job(name: str) -> Body:
    """Return the body of a periodic job whose runs take so long that Nomad skips three starts in four."""
    return every_minute(batch_job(name, ("/bin/sleep", "190")))


def canary_job(name: str, *, cpu_mhz: int, promotes: bool = True) -> Body:
    """Return the body of a service whose new versions run beside the old one until they are healthy."""
    update = {
        "Canary": 1, "AutoPromote": promotes, "MaxParallel": 1, "HealthCheck": "task_states",
        "MinHealthyTime": 5 * SECOND, "HealthyDeadline": 60 * SECOND, "ProgressDeadline": 120 * SECOND,
    }  # fmt: skip
    return with_job(job(name, count=2, cpu_mhz=cpu_mhz), Update=update)


def checked_job(name: str, cpu_mhz: int) -> Body:
    """Return the body of a web server in Nomad's catalog, with a check."""
    serves = (
        sys.executable,
        "-m",
        "http.server",
        "--bind",
        "${NOMAD_IP_http}",
        "--directory",
        "local",
        "${NOMAD_PORT_http}",
    )
    check = {"Type": "tcp", "Interval": 5 * SECOND, "Timeout": 2 * SECOND}
    return with_group(
        job(name, count=2, cpu_mhz=cpu_mhz, memory_mb=64, command=serves),
        Networks=[{"DynamicPorts": [{"Label": "http"}]}],
        Services=[{"Name": name, "Provider": "nomad", "PortLabel": "http", "Checks": [check]}],
    )


def proxy_job(name: str, service: str) -> Body:
    """Return the body of a system job that a template restarts whenever *service* moves."""
    text = '{{ range nomadService "' + service + '" }}{{ .Port }} {{ end }}'
    return with_task(with_job(job(name), Type="system"), Templates=[{"DestPath": "local/ports", "EmbeddedTmpl": text}])


class Jobs:
    """Registers and stops jobs through the first of *servers* that responds, and tracks the registered jobs."""

    def __init__(self, servers: Sequence[ApiSettings]) -> None:
        self._servers = tuple(servers)
        self._names: set[str] = set()

    def register(self, body: Body) -> None:
        """Register or update a job; raises ApiFailure if no server accepts it."""
        self._names.add(body["Job"]["ID"])
        anywhere(self._servers, lambda api: api.put("/v1/jobs", body))

    def stop(self, name: str, *, purge: bool = False) -> None:
        """Stop a job and its child jobs; raises ApiFailure if no server accepts the request."""
        self._names.discard(name)
        anywhere(self._servers, lambda api: api.delete(f"/v1/job/{name}", {"purge": str(purge).lower()}))
        for stub in anywhere(self._servers, lambda api: api.get("/v1/jobs")).value:
            if stub.get("ParentID") == name and stub["Status"] != "dead":
                self.stop(stub["ID"])

    def stop_all(self, *, but: str) -> None:
        """Stop every job that was registered here and not stopped, apart from *but*; raises ApiFailure as `stop`."""
        for name in sorted(self._names - {but}):
            self.stop(name)

    def collect_garbage(self) -> None:
        """Run `nomad system gc`; raises ApiFailure if no server accepts the request."""
        anywhere(self._servers, lambda api: api.put("/v1/system/gc", None))

    def is_deployed(self, name: str) -> bool:
        """Return whether the last deployment of a job was successful; raises ApiFailure when no server answers."""
        found = anywhere(self._servers, lambda api: api.get(f"/v1/job/{name}/deployment")).value
        return found is not None and found["Status"] == "successful"

    def clients_of(self, name: str) -> tuple[str, ...]:
        """Return the clients on which a job's wanted allocations run; raises ApiFailure when no server answers."""
        allocs = anywhere(self._servers, lambda api: api.get(f"/v1/job/{name}/allocations")).value
        return tuple(
            alloc["NodeName"]
            for alloc in allocs
            if (alloc["DesiredStatus"], alloc["ClientStatus"]) == ("run", "running")
        )


def anywhere[T](servers: Sequence[ApiSettings], ask: Callable[[NomadApi], T]) -> T:
    """Call *ask* on the first of *servers* that responds. Raises ApiFailure on an API error, or if none responds."""
    failure: ApiFailure | None = None
    for server in servers:
        with NomadApi(server) as api:
            try:
                return ask(api)
            except ApiError:
                raise
            except ApiFailure as error:
                failure = error
    if failure is None:
        raise ValueError("there is no server to ask")
    raise failure
