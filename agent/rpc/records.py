"""The remote procedures about deployments, services, variables, volumes, namespaces and node pools; as in `rpc.methods`."""

from typing import Any

from agent.model.records import (
    Deployment,
    HostVolume,
    JobSource,
    Namespace,
    NodePool,
    Record,
    RootKey,
    ScalingPolicy,
    SchedulerConfig,
    ServiceRegistration,
    Variable,
)
from agent.rpc.methods import Access, AllocListResponse, Method, NodeUpdateResponse, Request, Response


class Asked(Request, frozen=True, kw_only=True):
    """A request for the record `key`: an id, a name or a path. Lists use `prefix`."""

    key: str = ""


class Found[R: Record](Response, frozen=True, kw_only=True):
    """Records."""

    records: list[R] = []
    conflict: bool = False
    """A conditional write did nothing; `records` has the current value."""


class Put[R: Record](Request, frozen=True, kw_only=True):
    """A record to write; `operation` selects the kind of write, if there are several."""

    record: R
    operation: str = ""
    check_index: int | None = None


class DeploymentRequest(Asked, frozen=True, kw_only=True):
    """An operator's change of a deployment: "fail", "pause", "resume", "promote" or "allocation-health"."""

    operation: str
    groups: list[str] = []
    health: dict[str, bool] = {}


class DeploymentResponse(Response, frozen=True, kw_only=True):
    """The evaluation that acts on the change, and the version to which the job returned."""

    eval_id: str = ""
    reverted_job_version: int | None = None


class SourceRequest(Asked, frozen=True, kw_only=True):
    """A request for the job file of one version of the job `key`."""

    version: int = 0


class KeyDeleteRequest(Asked, frozen=True, kw_only=True):
    """With `force`, a key is removed although running tasks may have identities from it."""

    force: bool = False


class FuzzyRequest(Request, frozen=True, kw_only=True):
    """A search for names that contain `text`."""

    text: str
    context: str = "all"


class FuzzyResponse(Response, frozen=True, kw_only=True):
    """The matching names and their scopes by context, and whether each list was truncated."""

    matches: dict[str, list[tuple[str, list[str]]]] = {}
    truncations: dict[str, bool] = {}


DEPLOYMENT_LIST = Method("Deployment.List", Asked, Found[Deployment], Access.READ)
DEPLOYMENT_GET = Method("Deployment.GetDeployment", Asked, Found[Deployment], Access.READ)
DEPLOYMENT_ALLOCATIONS = Method("Deployment.Allocations", Asked, AllocListResponse, Access.READ)
DEPLOYMENT_CHANGE = Method("Deployment.Change", DeploymentRequest, DeploymentResponse, Access.WRITE)
JOB_DEPLOYMENTS = Method("Job.Deployments", Asked, Found[Deployment], Access.READ)
JOB_LATEST_DEPLOYMENT = Method("Job.LatestDeployment", Asked, Found[Deployment], Access.READ)
JOB_SOURCE = Method("Job.GetJobSubmission", SourceRequest, Found[JobSource], Access.READ)
SCALING_LIST = Method("Scaling.ListPolicies", Asked, Found[ScalingPolicy], Access.READ)
SCALING_GET = Method("Scaling.GetPolicy", Asked, Found[ScalingPolicy], Access.READ)

SERVICE_LIST = Method("ServiceRegistration.List", Asked, Found[ServiceRegistration], Access.READ)
SERVICE_GET = Method("ServiceRegistration.GetService", Asked, Found[ServiceRegistration], Access.READ)
SERVICE_DELETE = Method("ServiceRegistration.DeleteByID", Asked, Response, Access.WRITE)
JOB_SERVICES = Method("Job.GetServiceRegistrations", Asked, Found[ServiceRegistration], Access.READ)
ALLOC_SERVICES = Method("Alloc.GetServiceRegistrations", Asked, Found[ServiceRegistration], Access.READ)

VARIABLE_LIST = Method("Variables.List", Asked, Found[Variable], Access.READ)
VARIABLE_READ = Method("Variables.Read", Asked, Found[Variable], Access.READ)
VARIABLE_APPLY = Method("Variables.Apply", Put[Variable], Found[Variable], Access.WRITE)
KEYRING_LIST = Method("Keyring.List", Asked, Found[RootKey], Access.READ)
KEYRING_ROTATE = Method("Keyring.Rotate", Put[RootKey], Found[RootKey], Access.WRITE)
KEYRING_DELETE = Method("Keyring.Delete", KeyDeleteRequest, Response, Access.WRITE)

VOLUME_LIST = Method("HostVolume.List", Asked, Found[HostVolume], Access.READ)
VOLUME_APPLY = Method("HostVolume.Apply", Put[HostVolume], Found[HostVolume], Access.WRITE)

NAMESPACE_LIST = Method("Namespace.ListNamespaces", Asked, Found[Namespace], Access.READ)
NAMESPACE_PUT = Method("Namespace.UpsertNamespaces", Put[Namespace], Response, Access.WRITE)
NAMESPACE_DELETE = Method("Namespace.DeleteNamespaces", Asked, Response, Access.WRITE)
NODE_POOL_LIST = Method("NodePool.List", Asked, Found[NodePool], Access.READ)
NODE_POOL_PUT = Method("NodePool.UpsertNodePools", Put[NodePool], Response, Access.WRITE)
NODE_POOL_DELETE = Method("NodePool.DeleteNodePools", Asked, Response, Access.WRITE)

NODE_EVALUATE = Method("Node.Evaluate", Asked, NodeUpdateResponse, Access.WRITE)
NODE_PURGE = Method("Node.Deregister", Asked, NodeUpdateResponse, Access.WRITE)
SCHEDULER_GET = Method("Operator.SchedulerGetConfiguration", Asked, Found[SchedulerConfig], Access.READ)
SCHEDULER_SET = Method("Operator.SchedulerSetConfiguration", Put[SchedulerConfig], Found[SchedulerConfig], Access.WRITE)
SEARCH_FUZZY = Method("Search.FuzzySearch", FuzzyRequest, FuzzyResponse, Access.READ)

METHODS: dict[str, Method[Any, Any]] = {
    each.name: each for each in list(globals().values()) if isinstance(each, Method)
}
