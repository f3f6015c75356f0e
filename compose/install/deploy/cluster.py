"""Reads and changes the cluster for `outrider deploy`. Every failure becomes a DeployError."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from compose.install.builder.job import GROUP, JOB, MARK, variable_paths
from compose.install.deploy.errors import DeployError
from telemetry.apis.nomad_api import ApiError, ApiFailure, NomadApi, Params
from telemetry.nomad.bodies import Gossip, Node, typed
from telemetry.nomad.reader import stderr_of
from telemetry.nomad.refusals import MANAGEMENT_TOKEN, explained, is_refusal

Body = Mapping[str, Any]

POLICY = "outrider-deploy"
"""The name of the policy and of the token."""


@dataclass(frozen=True, slots=True)
class Variable:
    """A Nomad variable; its *index* is 0 if it does not exist."""

    items: Mapping[str, str] = field(default_factory=dict, repr=False)
    index: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Deployed:
    """The objects that an earlier deployment left in the cluster."""

    job: Body | None = None
    has_failed: bool = False
    """Whether the deployment of the job's current version failed."""
    own: Variable = field(default_factory=Variable)
    operators: Variable = field(default_factory=Variable)
    has_acl: bool = False
    policy: Body | None = None
    tokens: tuple[Body, ...] = ()
    volumes: tuple[Body, ...] = ()
    """The dynamic host volumes of the namespace."""

    @property
    def clients(self) -> list[str]:
        """The clients that the job names."""
        named = (each for each in (self.job or {}).get("Constraints") or () if "node.unique.name" in each["LTarget"])
        return [name for each in named for name in each["RTarget"].split(",")]


class Cluster:
    """One namespace of the region that *api* reaches."""

    def __init__(self, api: NomadApi, namespace: str) -> None:
        self.namespace = namespace
        self._api = api

    def get(self, path: str, params: Params | None = None) -> Any:
        """Return the object at *path*; None if it does not exist."""
        try:
            return self._api.find(path, self._query(params))
        except ApiFailure as error:
            raise self._error(path, error) from None

    def put(self, path: str, body: Body, params: Params | None = None) -> Any:
        """Send *body*, and return the answer."""
        try:
            return self._api.put(path, body, self._query(params)).value
        except ApiFailure as error:
            raise self._error(path, error) from None

    def delete(self, path: str, params: Params | None = None) -> None:
        """Delete what is at *path*."""
        try:
            self._api.delete(path, self._query(params))
        except ApiFailure as error:
            raise self._error(path, error) from None

    def deployed(self) -> Deployed:
        """Return what an earlier deployment left; refuses a job of the same name that is not ours."""
        has_acl = bool((((self.get("/v1/agent/self") or {}).get("config") or {}).get("ACL") or {}).get("Enabled"))
        if self.get(f"/v1/namespace/{self.namespace}") is None:
            raise DeployError(f"namespace {self.namespace!r} does not exist; create it with `nomad namespace apply`")
        job = self.get(f"/v1/job/{JOB}")
        if job is not None and not MARK.items() <= (job.get("Meta") or {}).items():
            raise DeployError(
                f"namespace {self.namespace} already has a job named {JOB}, which Outrider did not create; choose "
                "another namespace with --namespace"
            )
        own, operators = (self.variable(path) for path in variable_paths(JOB))
        tokens = self.get("/v1/acl/tokens") or () if has_acl else ()
        return Deployed(
            job=job,
            has_failed=job is not None and self.deployment(job.get("Version", 0)).get("Status") == "failed",
            own=own,
            operators=operators,
            has_acl=has_acl,
            policy=self.get(f"/v1/acl/policy/{self.policy_name}") if has_acl else None,
            tokens=tuple(each for each in tokens if each["Name"] == self.policy_name),
            volumes=self._volumes(),
        )

    @property
    def policy_name(self) -> str:
        """The policy's name. It includes a non-default namespace, because policies are not namespaced."""
        return POLICY if self.namespace == "default" else f"{POLICY}-{self.namespace}"

    def variable(self, path: str) -> Variable:
        """Return the variable at *path*."""
        found = self.get(f"/v1/var/{path}")
        return Variable(found["Items"], found["ModifyIndex"]) if found else Variable()

    def servers(self) -> frozenset[str]:
        """Return the names of the servers."""
        return frozenset(each.agent for each in typed(self.get("/v1/agent/members"), Gossip).servers())

    def clients(self) -> list[Node]:
        """Return the clients. One with Windows has no usable driver: the images and the exec driver need Linux."""
        nodes = (node | {"Drivers": None} if _runs_windows(node) else node for node in self.get("/v1/nodes"))
        return typed(list(nodes), list[Node])

    def series(self) -> int:
        """Return about how many series the region has: 400 for a client, 40 for a job, and 30 for an allocation."""
        jobs = self.get("/v1/jobs", {"namespace": "*"}) or ()
        groups = (group for job in jobs for group in ((job.get("JobSummary") or {}).get("Summary") or {}).values())
        return 400 * len(self.clients()) + 40 * len(jobs) + 30 * sum(int(group["Running"]) for group in groups)

    def parsed(self, text: str, revision: str) -> Body:
        """Return the job in *text*, as the cluster reads it."""
        job: Body = self.put("/v1/jobs/parse", {"JobHCL": text, "Variables": f'revision = "{revision}"\n'})
        return job

    def planned(self, job: Body) -> Body:
        """Return what the scheduler would do with *job*."""
        plan: Body = self.put(f"/v1/job/{JOB}/plan", {"Job": job, "Diff": True})
        return plan

    def allocations(self) -> list[Body]:
        """Return the job's allocations, the newest first."""
        found = [each for each in self.get(f"/v1/job/{JOB}/allocations") or () if each["TaskGroup"] == GROUP]
        return sorted(found, key=lambda each: -each["CreateIndex"])

    def deployment(self, version: int) -> Body:
        """Return the deployment of this *version* of the job; empty if it has none."""
        found = [each for each in self.get(f"/v1/job/{JOB}/deployments") or () if each["JobVersion"] == version]
        return max(found, key=lambda each: each["CreateIndex"], default={})

    def log_end(self, allocation: str, task: str) -> str:
        """Return the last lines that *task* wrote to standard error, or why they cannot be read."""
        try:
            return stderr_of(self._api, self.namespace, allocation, task).strip()
        except ApiFailure as error:
            return f"(no log: {error})"

    def _volumes(self) -> tuple[Body, ...]:
        # A Nomad without dynamic host volumes answers with nothing, or refuses the type.
        return tuple(self.get("/v1/volumes", {"type": "host"}) or ())

    def _query(self, params: Params | None) -> Params:
        return {"namespace": self.namespace, **(params or {})}

    def _error(self, path: str, error: ApiFailure) -> DeployError:
        place = self._api.settings.address + path
        if not isinstance(error, ApiError) or is_refusal(error):
            return DeployError(explained(place, error, self._api.settings, MANAGEMENT_TOKEN))
        remedy = "; try again when the cluster has a leader" if "No cluster leader" in error.body else ""
        return DeployError(f"{place} refused the request with status {error.status} ({error.body.strip()}){remedy}")


def _runs_windows(node: Body) -> bool:
    docker = (node.get("Drivers") or {}).get("docker") or {}
    return (docker.get("Attributes") or {}).get("driver.docker.os_type") == "windows"
