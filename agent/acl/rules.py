"""The access rule of each RPC: who may call it, and how its response is filtered.

A server does not start if an RPC has no rule.

Source: the answers of Nomad 1.11.3 to `tests/agent/acl/matrix.py`. Management tokens pass every rule but those for agents.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from agent.acl.policy import VARIABLES
from agent.acl.principal import Principal, is_same
from agent.acl.rights import ANYTHING
from agent.model.acl import Role, ServerSecret
from agent.model.alloc import Allocation
from agent.model.base import DEFAULT_NAMESPACE
from agent.model.canonical import canonicalize
from agent.model.job import Job
from agent.model.node import Node
from agent.model.records import Deployment, HostVolume, Namespace, ServiceRegistration, Variable
from agent.rpc import acl, events
from agent.rpc import job_changes as changes
from agent.rpc import methods as m
from agent.rpc import records as r
from agent.state.store import State

Allows = Callable[[Principal, Any, State], object]
"""Takes the sender, the request and the state."""

Shows = Callable[[Principal, Any, Any], Any]
"""Takes the sender, the request and the whole answer; returns the answer for that sender."""


@dataclass(frozen=True, slots=True)
class Rule:
    """With `ignores_token`, even a wrong token passes, and `allows` gets a sender without rights."""

    allows: Allows
    shows: Shows | None = None
    ignores_token: bool = False


def _anyone(*_: object) -> bool:
    return True


def _may(block: str, capability: str) -> Allows:
    return lambda who, *_: who.rights.may(block, capability)


def _here(capability: str) -> Allows:
    return lambda who, asked, _: who.rights.may_in(asked.namespace, capability)


def _on(capability: str, find: Callable[[Any, State], Any]) -> Allows:
    """Check the object's own namespace. Use the request's namespace only if the object does not exist."""
    return lambda who, asked, state: who.rights.may_in((find(asked, state) or asked).namespace, capability)


def _only(field: str, sees: Callable[[Principal, Any], object]) -> Shows:
    return lambda who, _, answer: replace(answer, **{field: [e for e in getattr(answer, field) if sees(who, e)]})


def _reads(who: Principal, thing: Any) -> bool:
    return who.rights.may_in(thing.namespace, "read-job")


def _list(field: str = "") -> Rule:
    return Rule(
        lambda who, asked, _: who.rights.may_list(asked.namespace, "read-job"), _only(field, _reads) if field else None
    )


def _named(block: str, capability: str) -> Rule:
    def shows(who: Principal, _: r.Asked, answer: r.Found[Any]) -> r.Found[Any]:
        seen = [each for each in answer.records if who.rights.may(block, capability, each.name)]
        return replace(answer, records=seen)

    return Rule(lambda who, asked, _: not asked.key or who.rights.may(block, capability, asked.key), shows)


# --- jobs


def _submits(who: Principal, job: Job, capability: str) -> bool:
    return who.rights.may_in(job.namespace or DEFAULT_NAMESPACE, capability) and all(
        who.rights.may("host_volume", "mount-readonly" if volume.read_only else "mount-readwrite", volume.source)
        for group in job.task_groups
        for volume in group.volumes.values()
    )


def _registers(who: Principal, asked: m.JobRegisterRequest, _: State) -> bool:
    # Defaults come first: they decide how a posted volume is read.
    has_volumes = any(group.volumes for group in asked.job.task_groups)
    try:
        return _submits(who, canonicalize(asked.job) if has_volumes else asked.job, "register-job")
    except ValueError:
        return _submits(who, replace(asked.job, task_groups=[]), "register-job")  # the endpoint names the mistake


def _reverts(who: Principal, asked: changes.JobRevertRequest, state: State) -> bool:
    job = state.job_version(asked.namespace, asked.job_id, asked.job_version)
    return _submits(who, job or Job(id=asked.job_id, namespace=asked.namespace), "revert-job")


def _outline(job: Job) -> Job:
    return replace(job, task_groups=[], payload=None)


def _listed_jobs(who: Principal, _: m.Request, answer: m.JobListResponse) -> m.JobListResponse:
    listed = {name for name in {each.job.namespace for each in answer.jobs} if who.rights.may_in(name, "list-jobs")}
    read = {name for name in listed if who.rights.may_in(name, "read-job")}
    seen = (each for each in answer.jobs if each.job.namespace in listed)
    return replace(answer, jobs=[e if e.job.namespace in read else replace(e, job=_outline(e.job)) for e in seen])


def _scaling(capability: str) -> Rule:
    """Nomad checks the token only in the request's namespace. This agent also checks it in the policy's namespace."""

    def allows(may: Callable[[str, str], bool], namespace: str) -> bool:
        return may(namespace, capability) or (may(namespace, "list-jobs") and may(namespace, "read-job"))

    return Rule(
        lambda who, asked, _: allows(who.rights.may_list, asked.namespace),
        _only("records", lambda who, each: allows(who.rights.may_in, each.namespace)),
    )


def _deployment(asked: r.Asked, state: State) -> Deployment | None:
    return state.get(Deployment, asked.key)


def _changes_deployment(who: Principal, asked: r.DeploymentRequest, state: State) -> object:
    verbs = {"fail": "fail", "pause": "pause", "resume": "pause", "promote": "promote"}
    return _on(f"{verbs.get(asked.operation, 'set-alloc-health')}-deployment", _deployment)(who, asked, state)


# --- allocations and nodes


def _alloc(asked: m.AllocSpecificRequest, state: State) -> Allocation | None:
    return state.alloc(asked.alloc_id)


def _shown_alloc(who: Principal, _: m.Request, answer: m.AllocResponse) -> m.AllocResponse:
    if (alloc := answer.alloc) is None or _reads(who, alloc):
        return answer
    names = ("id", "name", "namespace", "eval_id", "node_id", "node_name", "job_id", "task_group")
    return replace(answer, alloc=Allocation(**{name: getattr(alloc, name) for name in names}))


def _gets_node(who: Principal, asked: m.NodeSpecificRequest, state: State) -> bool:
    alloc = state.alloc(asked.to_reach)
    reaches = alloc is not None and alloc.node_id == asked.node_id and who.rights.may_in(alloc.namespace, ANYTHING)
    return reaches or who.rights.may("node", "read") or (who.rights.may("agent", "read") and asked.to_reach == "agent")


def _shown_node(who: Principal, _: m.Request, answer: m.NodeResponse) -> m.NodeResponse:
    if (node := answer.node) is None or who.rights.may("node", "read"):
        return answer
    return replace(
        answer, node=Node(id=node.id, name=node.name, http_addr=node.http_addr, tls_enabled=node.tls_enabled)
    )


def _joins(_: Principal, asked: m.NodeRegisterRequest, state: State) -> bool:
    """TLS decides who may be a new client. A known one must have its secret."""
    return is_same(asked.node.secret_id, (state.node(asked.node.id) or asked.node).secret_id)


def _reports(who: Principal, asked: m.AllocUpdateRequest, state: State) -> bool:
    return who.node_id is not None and all(
        (state.alloc(each.id) or each).node_id == who.node_id for each in asked.allocs
    )


def _changes_volume(who: Principal, asked: r.Put[HostVolume], state: State) -> bool:
    if asked.operation in {"create", "delete"}:
        return who.rights.may_in(asked.record.namespace, f"host-volume-{asked.operation}")
    return (state.get(HostVolume, asked.record.id) or asked.record).node_id == who.node_id


# --- variables, events and searches


def _changes_variable(who: Principal, asked: r.Put[Variable], _: State) -> bool:
    capability = "destroy" if asked.operation == "delete" else "write"
    return who.may_on_variable(capability, asked.record.namespace, asked.record.path)


def _changed_variable(who: Principal, asked: r.Put[Variable], answer: r.Found[Variable]) -> r.Found[Variable]:
    is_echo = not asked.operation and not answer.conflict
    if is_echo or who.may_on_variable("read", asked.record.namespace, asked.record.path):
        return answer
    return replace(answer, records=[replace(each, items=None) for each in answer.records])


def _follows(who: Principal, asked: events.EventsRequest, state: State) -> bool:
    """As in Nomad, "*" needs every namespace: only the refusal tells a reader that its token hides some."""
    namespaces = [each.name for each in state.all(Namespace)] if asked.namespace == "*" else [asked.namespace]
    reads_jobs = all(who.rights.may_in(name, "read-job") for name in namespaces or [DEFAULT_NAMESPACE])
    allowed = dict.fromkeys(("Job", "Allocation", "Evaluation", "Deployment", "Service"), reads_jobs)
    allowed |= {"Node": who.rights.may("node", "read"), "Operator": who.rights.may("operator", "read")}
    return all(allowed.get(topic, who.rights.management) for topic in asked.topics)


def _sees_change(who: Principal, change: events.Change) -> bool:
    if change.removed is not None:
        return who.rights.may_in(change.removed[0], "read-job")
    thing = change.job or change.evaluation or change.allocation or change.deployment or change.service
    return _reads(who, thing) if thing else who.rights.may("node", "read")


def _searches(who: Principal, asked: m.SearchRequest, _: State) -> bool:
    """The endpoint filters the results by the sender's rights before it truncates them."""
    if asked.context in {"jobs", "allocs", "evals", "deployment"}:
        return who.rights.may_list(asked.namespace, "read-job")
    if asked.context == "vars":
        return who.rights.may_somewhere(VARIABLES, ANYTHING)
    return asked.context != "nodes" or who.rights.may("node", "read")


def _has_role(who: Principal, *roles: Role | None) -> bool:
    own = {link.id for link in (who.token and who.token.roles) or ()}
    return who.rights.management or any(role is not None and role.id in own for role in roles)


def _has_policy(who: Principal, name: str) -> bool:
    return who.rights.management or any(each.name == name for each in who.policies)


def _for(rule: Rule, *methods: m.Method[Any, Any]) -> dict[m.Method[Any, Any], Rule]:
    return dict.fromkeys(methods, rule)


_OPEN = Rule(_anyone, ignores_token=True)
_MANAGEMENT = Rule(lambda who, *_: who.rights.management)
# The secret is missing until the first leader with ACLs has stored it.
_SERVERS = Rule(lambda who, _, state: who.is_server or state.get(ServerSecret, "") is None)

RULES: dict[m.Method[Any, Any], Rule] = {
    **_for(
        _OPEN, m.STATUS_PING, m.STATUS_LEADER, m.STATUS_PEERS, m.STATUS_ABSENT, acl.BOOTSTRAP, acl.PUBLIC_KEYS,
        acl.AUTH_METHODS.listing, acl.LOGIN, acl.OIDC_AUTH_URL, acl.OIDC_COMPLETE,
    ),
    **_for(
        _MANAGEMENT, m.OPERATOR_RAFT_CONFIGURATION, m.OPERATOR_RAFT_REMOVE_PEER, m.OPERATOR_RAFT_TRANSFER,
        m.OPERATOR_SNAPSHOT_STAGE, m.OPERATOR_SNAPSHOT_RESTORE, changes.SYSTEM_GC, r.NAMESPACE_PUT, r.NAMESPACE_DELETE,
        acl.REPLICATE, acl.TOKENS.listing, acl.AUTH_METHODS.get, acl.BINDING_RULES.listing, acl.BINDING_RULES.get,
        *(each.put for each in acl.RECORDS), *(each.delete for each in acl.RECORDS),
    ),
    # agents
    **_for(_SERVERS, m.EVAL_DEQUEUE, m.EVAL_ACK, m.EVAL_NACK, m.EVAL_UPDATE, m.EVAL_CREATE, m.EVAL_REBLOCK, m.PLAN_SUBMIT),
    **_for(Rule(lambda who, asked, _: who.node_id == asked.node_id), m.NODE_UPDATE_STATUS, m.NODE_GET_CLIENT_ALLOCS),
    m.NODE_REGISTER: Rule(_joins, ignores_token=True),
    m.NODE_UPDATE_ALLOC: Rule(_reports),
    m.ALLOC_GET_ALLOCS: Rule(_anyone, _only("allocs", lambda who, each: each.node_id == who.node_id or _reads(who, each))),
    m.STATUS_MEMBERS: Rule(lambda who, *_: who.node_id or who.rights.may("node", "read")),
    acl.SIGN_IDENTITY: Rule(lambda who, asked, state: (alloc := _alloc(asked, state)) and alloc.node_id == who.node_id),
    # operators
    **_for(Rule(_may("operator", "read")), m.OPERATOR_AUTOPILOT_CONFIG, m.OPERATOR_SERVER_HEALTH, r.SCHEDULER_GET),
    **_for(Rule(_may("operator", "write")), m.OPERATOR_AUTOPILOT_SET_CONFIG, r.SCHEDULER_SET),
    m.OPERATOR_SNAPSHOT_SAVE: Rule(_may("operator", "snapshot-save")),
    r.KEYRING_LIST: Rule(_may("operator", "keyring-read")),
    r.KEYRING_ROTATE: Rule(_may("operator", "keyring-rotate")),
    r.KEYRING_DELETE: Rule(_may("operator", "keyring-delete")),
    # nodes, pools and namespaces
    **_for(Rule(_may("node", "write")), m.NODE_UPDATE_ELIGIBILITY, m.NODE_UPDATE_DRAIN, r.NODE_PURGE, r.NODE_EVALUATE),
    m.NODE_LIST: Rule(_may("node", "read")),
    m.NODE_GET_NODE: Rule(_gets_node, _shown_node),
    m.NODE_GET_ALLOCS: Rule(_may("node", "read"), _only("allocs", _reads)),
    r.NAMESPACE_LIST: _named("namespace", ANYTHING),
    r.NODE_POOL_LIST: _named("node_pool", "read"),
    r.NODE_POOL_PUT: Rule(lambda who, asked, _: who.rights.may("node_pool", "write", asked.record.name)),
    r.NODE_POOL_DELETE: Rule(lambda who, asked, _: who.rights.may("node_pool", "delete", asked.key)),
    # jobs
    **_for(
        Rule(_here("read-job")), m.JOB_GET_JOB, m.JOB_SUMMARY, m.JOB_ALLOCATIONS, m.JOB_EVALUATIONS,
        m.JOB_GET_JOB_VERSIONS, m.JOB_VALIDATE, r.JOB_DEPLOYMENTS, r.JOB_LATEST_DEPLOYMENT, r.JOB_SERVICES, r.JOB_SOURCE,
    ),
    m.JOB_LIST: Rule(lambda who, asked, _: who.rights.may_list(asked.namespace, "list-jobs"), _listed_jobs),
    m.JOB_SCALE_STATUS: Rule(_here("read-job-scaling"), lambda _, __, answer: replace(answer, job=answer.job and _outline(answer.job))),
    m.JOB_REGISTER: Rule(_registers),
    m.JOB_DEREGISTER: Rule(lambda who, asked, _: who.rights.may_in(asked.namespace, "purge-job" if asked.purge else "deregister-job")),
    changes.JOB_PLAN: Rule(lambda who, asked, _: who.rights.may_in(asked.job.namespace or DEFAULT_NAMESPACE, "plan-job")),
    changes.JOB_REVERT: Rule(_reverts),
    changes.JOB_STABLE: Rule(_here("stable-job")),
    changes.JOB_SCALE: Rule(_here("scale-job")),
    changes.JOB_EVALUATE: Rule(_here("evaluate-job")),
    changes.JOB_DISPATCH: Rule(_here("dispatch-job")),
    changes.JOB_FORCE_PERIODIC: Rule(_here("force-periodic-job")),
    # what belongs to jobs
    m.ALLOC_LIST: _list("allocs"),
    m.ALLOC_GET_ALLOC: Rule(lambda who, asked, state: _on(ANYTHING if asked.to_reach else "read-job", _alloc)(who, asked, state), _shown_alloc),
    changes.ALLOC_STOP: Rule(_on("alloc-lifecycle", _alloc)),
    m.EVAL_LIST: _list("evals"),
    m.EVAL_COUNT: _list(),
    m.EVAL_GET_EVAL: Rule(_on("read-job", lambda asked, state: state.eval(asked.eval_id))),
    m.EVAL_ALLOCATIONS: Rule(_on("read-job", lambda asked, state: state.eval(asked.eval_id)), _only("allocs", _reads)),
    r.SCALING_LIST: _scaling("list-scaling-policies"),
    r.SCALING_GET: _scaling("read-scaling-policy"),
    r.DEPLOYMENT_LIST: _list("records"),
    **_for(Rule(_on("read-job", _deployment)), r.DEPLOYMENT_GET, r.DEPLOYMENT_ALLOCATIONS),
    r.DEPLOYMENT_CHANGE: Rule(_changes_deployment),
    r.SERVICE_LIST: Rule(
        lambda who, asked, _: asked.namespace == "*" or who.workload or _reads(who, asked),
        lambda who, asked, answer: _only("records", _reads)(who, asked, answer) if asked.namespace == "*" else answer,
    ),
    r.SERVICE_GET: Rule(lambda who, asked, _: who.workload or _reads(who, asked)),
    r.SERVICE_DELETE: Rule(_on("delete-service-registration", lambda asked, state: state.get(ServiceRegistration, asked.key))),
    r.ALLOC_SERVICES: Rule(_on("read-job", lambda asked, state: state.alloc(asked.key))),
    r.VOLUME_LIST: Rule(
        lambda who, asked, _: not asked.key or who.rights.may_list(asked.namespace, "host-volume-read"),
        _only("records", lambda who, each: who.rights.may_in(each.namespace, "host-volume-read")),
    ),
    r.VOLUME_APPLY: Rule(_changes_volume),
    r.VARIABLE_LIST: Rule(_anyone, _only("records", lambda who, each: who.may_on_variable("list", each.namespace, each.path))),
    r.VARIABLE_READ: Rule(
        lambda who, asked, _: who.may_on_variable("read", asked.namespace, asked.key),
        lambda _, __, answer: replace(answer, records=[replace(each, lock=None) for each in answer.records]),
    ),
    r.VARIABLE_APPLY: Rule(_changes_variable, _changed_variable),
    events.EVENT_STREAM: Rule(_follows, _only("changes", _sees_change)),
    **_for(Rule(_searches), m.SEARCH_PREFIX, r.SEARCH_FUZZY),
    # a token's own records
    acl.WHO_AM_I: Rule(_anyone),
    acl.POLICIES.listing: Rule(_anyone, _only("records", lambda who, each: _has_policy(who, each.name))),
    acl.POLICIES.get: Rule(lambda who, asked, _: _has_policy(who, asked.key)),
    acl.ROLES.listing: Rule(_anyone, _only("records", _has_role)),
    acl.ROLES.get: Rule(lambda who, asked, state: _has_role(who, state.get(Role, asked.key))),
    acl.ROLE_BY_NAME: Rule(lambda who, asked, state: _has_role(who, *state.owned(Role, asked.key))),
    acl.TOKENS.get: Rule(lambda who, asked, _: who.rights.management or (who.token and who.token.key == asked.key)),
}  # fmt: skip
