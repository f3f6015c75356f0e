"""The routes of Nomad's API, with their query parameters and the types of their bodies. PUT also stands for POST."""

from agent.compatibility.statuses import Names, refused

EVERYWHERE = Names(
    "region namespace index wait stale pretty prefix filter per_page next_token reverse idempotency_token"
)
"""Parameters that every route accepts. Each works on the same routes as in Nomad; on others `filter` is refused."""

_WITHOUT_MORE = {
    "GET": """
        acl/policies acl/policy/self acl/policy/:id acl/tokens acl/token/self acl/token/:id acl/roles acl/role/name/:id
        acl/role/:id acl/auth-methods acl/auth-method/:id acl/binding-rules acl/binding-rule/:id agent/self agent/members
        agent/servers agent/keyring/list allocation/:id allocation/:id/checks allocation/:id/services
        client/allocation/:id/checks deployments deployment/:id deployment/allocations/:id evaluations/count
        evaluation/:id/allocations job/:id job/:id/deployment job/:id/evaluations job/:id/scale job/:id/services
        job/:id/summary namespaces namespace/:id node/:id node/:id/allocations node/pools node/pool/:id
        operator/autopilot/configuration operator/autopilot/health operator/keyring/keys operator/raft/configuration
        operator/scheduler/configuration operator/snapshot regions services status/leader status/peers vars var/:id
        volume/host/:id scaling/policy/:id client/allocation/:id/gc
    """,
    "PUT": "job/:id/dispatch/payload job/:id/periodic/force node/:id/evaluate node/:id/purge operator/snapshot system/gc",
    "DELETE": """
        acl/policy/:id acl/token/:id acl/role/:id acl/auth-method/:id acl/binding-rule/:id namespace/:id node/pool/:id
        service/:id/:id
    """,
}

_WITH_BODY = {
    "ACLAuthMethod": "acl/auth-method acl/auth-method/:id",
    "ACLBindingRule": "acl/binding-rule acl/binding-rule/:id",
    "ACLLoginRequest": "acl/login",
    "ACLOIDCAuthURLRequest": "acl/oidc/auth-url",
    "ACLOIDCCompleteAuthRequest": "acl/oidc/complete-auth",
    "ACLPolicy": "acl/policy/:id",
    "ACLRole": "acl/role acl/role/:id",
    "ACLToken": "acl/token acl/token/:id",
    "ACLTokenBootstrapRequest": "acl/bootstrap",
    "AllocSignalRequest": "client/allocation/:id/signal",
    "AllocationRestartRequest": "client/allocation/:id/restart",
    "DeploymentAllocHealthRequest": "deployment/allocation-health/:id",
    "DeploymentFailRequest": "deployment/fail/:id",
    "DeploymentPauseRequest": "deployment/pause/:id",
    "DeploymentPromoteRequest": "deployment/promote/:id",
    "FuzzySearchRequest": "search/fuzzy",
    "HostVolumeCreateRequest": "volume/host/create",
    "JobDispatchRequest": "job/:id/dispatch",
    "JobEvaluateRequest": "job/:id/evaluate",
    "JobPlanRequest": "job/:id/plan",
    "JobRegisterRequest": "jobs job/:id",
    "JobRevertRequest": "job/:id/revert",
    "JobStabilityRequest": "job/:id/stable",
    "JobValidateRequest": "validate/job",
    "JobsParseRequest": "jobs/parse",
    "KeyringRequest": "agent/keyring/install agent/keyring/remove agent/keyring/use",
    "Namespace": "namespace namespace/:id",
    "NodePool": "node/pools node/pool/:id",
    "NodeUpdateDrainRequest": "node/:id/drain",
    "NodeUpdateEligibilityRequest": "node/:id/eligibility",
    "ScalingRequest": "job/:id/scale",
    "SearchRequest": "search",
}

ROUTES = {
    **{f"{method} /v1/{path}": Names() for method, paths in _WITHOUT_MORE.items() for path in paths.split()},
    **{f"PUT /v1/{path}": Names(body=body) for body, paths in _WITH_BODY.items() for path in paths.split()},
    "GET /.well-known/jwks.json": Names(),
    "GET /.well-known/openid-configuration": Names(),
    "PUT /v1/agent/force-leave": Names("node prune"),
    "GET /v1/agent/health": Names("type"),
    "PUT /v1/agent/join": Names("address"),
    "GET /v1/agent/monitor": Names(
        "log_json log_level node_id plain", refused="log_include_location", checked={"server_id": refused()}
    ),
    "GET /v1/allocations": Names("resources task_states"),
    # An allocation is always replaced at once.
    "PUT /v1/allocation/:id/stop": Names(inert="reschedule", checked={"no_shutdown_delay": refused()}),
    "GET /v1/client/allocation/:id/exec": Names("command task tty", refused="ws_handshake"),
    "GET /v1/client/allocation/:id/stats": Names("task"),
    "GET /v1/client/fs/cat/:id": Names("path"),
    "GET /v1/client/fs/logs/:id": Names("follow offset origin plain task type"),
    "GET /v1/client/fs/ls/:id": Names("path"),
    "GET /v1/client/fs/readat/:id": Names("limit offset path"),
    "GET /v1/client/fs/stat/:id": Names("path"),
    "GET /v1/client/fs/stream/:id": Names("follow offset origin path plain"),
    "GET /v1/client/gc": Names("node_id"),
    "GET /v1/client/stats": Names("node_id"),
    "GET /v1/evaluations": Names("job status"),
    "GET /v1/evaluation/:id": Names("related"),
    "GET /v1/event/stream": Names("topic"),
    "GET /v1/jobs": Names("meta"),
    "DELETE /v1/job/:id": Names("eval_priority purge", "global", checked={"no_shutdown_delay": refused()}),
    "GET /v1/job/:id/allocations": Names("all"),
    # A purge removes the deployments of a job, so there are no older ones.
    "GET /v1/job/:id/deployments": Names(inert="all"),
    "GET /v1/job/:id/submission": Names("version"),
    "GET /v1/job/:id/versions": Names("diffs diff_version", refused="diff_tag"),
    "GET /v1/metrics": Names("format"),
    "GET /v1/nodes": Names("os resources"),
    "GET /v1/node/pool/:id/jobs": Names("meta"),
    "GET /v1/node/pool/:id/nodes": Names("os resources"),
    "PUT /v1/operator/autopilot/configuration": Names("cas", body="AutopilotConfiguration"),
    "DELETE /v1/operator/keyring/key/:id": Names("force"),
    "PUT /v1/operator/keyring/rotate": Names("full", refused="algo", checked={"publish_time": refused()}),
    "DELETE /v1/operator/raft/peer": Names("address id"),
    "PUT /v1/operator/raft/transfer-leadership": Names("address id"),
    "PUT /v1/operator/scheduler/configuration": Names("cas", body="SchedulerConfiguration"),
    "GET /v1/plugins": Names(inert="type"),
    "GET /v1/scaling/policies": Names("job type"),
    "GET /v1/service/:id": Names(refused="choose"),
    "PUT /v1/var/:id": Names("cas lock-acquire lock-release lock-renew", body="VariableDecrypted"),
    "DELETE /v1/var/:id": Names("cas"),
    "GET /v1/volumes": Names("type node_id node_pool", "plugin_id"),
    # The volume of a node that is gone can always be deleted.
    "DELETE /v1/volume/host/:id": Names(inert="force"),
}

REFUSED_ROUTES = {
    "one-time tokens": "PUT acl/token/onetime, PUT acl/token/onetime/exchange",
    "identities of clients": "PUT acl/identity/client-introduction-token, GET client/identity, PUT client/identity/renew",
    "debugging": "GET agent/host, GET agent/monitor/export, GET agent/pprof/:id",
    "settings of a running agent": "GET agent/schedulers, GET agent/schedulers/config, PUT agent/schedulers/config, "
    "PUT agent/servers, GET client/metadata, PUT client/metadata",
    "clean-up": "DELETE evaluations, PUT system/reconcile/summaries",
    "actions and tags of jobs": "GET job/:id/action, GET job/:id/actions, PUT job/:id/versions/:id/tag, "
    "DELETE job/:id/versions/:id/tag",
    "CSI": "GET plugin/csi/:id, DELETE plugin/csi/:id, GET volume/csi/:id, PUT volume/csi/:id, DELETE volume/csi/:id, "
    "PUT volume/csi/:id/create, DELETE volume/csi/:id/delete, DELETE volume/csi/:id/detach, GET volumes/external, "
    "GET volumes/snapshot, PUT volumes/snapshot, DELETE volumes/snapshot",
    "registered and sticky volumes": "PUT volume/host/register, GET volumes/claims, DELETE volumes/claim/:id",
    "the commercial edition": "GET client/allocation/:id/pause, PUT client/allocation/:id/pause, "
    "PUT deployment/unblock/:id, GET operator/license, PUT operator/utilization",
    "other": "GET client/allocation/:id/snapshot, GET jobs/statuses, GET operator/upgrade-check/:id",
}
"""By subject; the paths are below /v1."""
