"""Writes nomad.json: the routes, query parameters, body fields and flags of a Nomad. It holds names and nothing else.

`python -m tests.agent.compatibility.record SOURCE NOMAD` takes a checkout of Nomad's source and the program of that version.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

RECORDED = Path(__file__).with_name("nomad.json")

HANDLERS = """
GET /v1/acl/policies; GET /v1/acl/policy/self; GET,DELETE /v1/acl/policy/:id; PUT /v1/acl/policy/:id aclPolicyUpdate
PUT /v1/acl/bootstrap ACLTokenBootstrap; GET /v1/acl/tokens; GET /v1/acl/token/self; GET,DELETE /v1/acl/token/:id
PUT /v1/acl/token aclTokenUpdate; PUT /v1/acl/token/:id aclTokenUpdate; PUT /v1/acl/token/onetime
PUT /v1/acl/token/onetime/exchange ExchangeOneTimeToken; GET /v1/acl/roles; GET /v1/acl/role/name/:id
GET,DELETE /v1/acl/role/:id; PUT /v1/acl/role aclRoleUpsertRequest; PUT /v1/acl/role/:id aclRoleUpsertRequest
GET /v1/acl/auth-methods; GET,DELETE /v1/acl/auth-method/:id; PUT /v1/acl/auth-method aclAuthMethodUpsertRequest
PUT /v1/acl/auth-method/:id aclAuthMethodUpsertRequest; GET /v1/acl/binding-rules; GET,DELETE /v1/acl/binding-rule/:id
PUT /v1/acl/binding-rule aclBindingRuleUpsertRequest; PUT /v1/acl/binding-rule/:id aclBindingRuleUpsertRequest
PUT /v1/acl/oidc/auth-url ACLOIDCAuthURLRequest; PUT /v1/acl/oidc/complete-auth ACLOIDCCompleteAuthRequest
PUT /v1/acl/login ACLLoginRequest; PUT /v1/acl/identity/client-introduction-token ACLCreateClientIntroductionTokenRequest
GET /v1/agent/self; GET /v1/agent/members; PUT /v1/agent/join AgentJoinRequest; GET /v1/agent/monitor AgentMonitor
GET /v1/agent/monitor/export AgentMonitorExport; PUT /v1/agent/force-leave AgentForceLeaveRequest
GET /v1/agent/pprof/:id agentPprof; GET /v1/agent/servers; PUT /v1/agent/servers updateServers; GET /v1/agent/keyring/list
PUT /v1/agent/keyring/install KeyringOperationRequest; PUT /v1/agent/keyring/use KeyringOperationRequest
PUT /v1/agent/keyring/remove KeyringOperationRequest; GET /v1/agent/health HealthRequest; GET /v1/agent/host AgentHostRequest
GET /v1/agent/schedulers; GET /v1/agent/schedulers/config; PUT /v1/agent/schedulers/config updateScheduleWorkersConfig
GET /v1/allocations AllocsRequest; GET /v1/allocation/:id; GET /v1/allocation/:id/checks; GET /v1/allocation/:id/services
PUT /v1/allocation/:id/stop allocStop; GET /v1/client/gc ClientGCRequest; GET /v1/client/allocation/:id/checks
GET /v1/client/allocation/:id/stats allocStats; GET /v1/client/allocation/:id/exec allocExec readWsHandshake
GET /v1/client/allocation/:id/snapshot; GET /v1/client/allocation/:id/gc; PUT /v1/client/allocation/:id/signal allocSignal
PUT /v1/client/allocation/:id/restart api.AllocationRestartRequest; GET /v1/client/allocation/:id/pause allocPauseGet
PUT /v1/client/allocation/:id/pause; GET /v1/client/stats ClientStatsRequest; GET /v1/client/metadata nodeMetaRead
PUT /v1/client/metadata nodeMetaApply; GET /v1/client/identity NodeIdentityGetRequest
PUT /v1/client/identity/renew NodeIdentityRenewRequest; GET /v1/client/fs/ls/:id DirectoryListRequest
GET /v1/client/fs/stat/:id FileStatRequest; GET /v1/client/fs/readat/:id FileReadAtRequest; GET /v1/client/fs/cat/:id FileCatRequest
GET /v1/client/fs/stream/:id Stream; GET /v1/client/fs/logs/:id Logs
GET /v1/volumes ListVolumesRequest CSIVolumesRequest HostVolumesListRequest; GET /v1/volumes/external CSIExternalVolumesRequest
GET /v1/volumes/snapshot csiSnapshotList; PUT /v1/volumes/snapshot csiSnapshotCreate; DELETE /v1/volumes/snapshot csiSnapshotDelete
GET /v1/volume/csi/:id; PUT /v1/volume/csi/:id csiVolumeRegister; DELETE /v1/volume/csi/:id csiVolumeDeregister
PUT /v1/volume/csi/:id/create csiVolumeCreate; DELETE /v1/volume/csi/:id/detach csiVolumeDetach; DELETE /v1/volume/csi/:id/delete
GET /v1/plugins CSIPluginsRequest; GET,DELETE /v1/plugin/csi/:id; GET /v1/volume/host/:id; DELETE /v1/volume/host/:id hostVolumeDelete
PUT /v1/volume/host/create hostVolumeCreate; PUT /v1/volume/host/register hostVolumeRegister
GET /v1/volumes/claims TaskGroupHostVolumeClaimListRequest; DELETE /v1/volumes/claim/:id
GET /v1/deployments; GET /v1/deployment/:id; GET /v1/deployment/allocations/:id; PUT /v1/deployment/fail/:id api.DeploymentFailRequest
PUT /v1/deployment/pause/:id deploymentPause; PUT /v1/deployment/promote/:id deploymentPromote
PUT /v1/deployment/unblock/:id deploymentUnblock; PUT /v1/deployment/allocation-health/:id deploymentSetAllocHealth
GET /v1/evaluations evalsListRequest; DELETE /v1/evaluations evalsDeleteRequest; GET /v1/evaluations/count
GET /v1/evaluation/:id evalQuery; GET /v1/evaluation/:id/allocations; GET /v1/event/stream EventStream parseEventTopics
GET /v1/jobs jobListRequest; PUT /v1/jobs jobUpdate; PUT /v1/jobs/parse JobsParseRequest; GET /v1/jobs/statuses JobStatusesRequest
PUT /v1/validate/job ValidateJobRequest; GET /v1/job/:id; PUT /v1/job/:id jobUpdate; DELETE /v1/job/:id jobDelete
PUT /v1/job/:id/evaluate jobForceEvaluate; PUT /v1/job/:id/plan jobPlan; GET /v1/job/:id/allocations jobAllocations
GET /v1/job/:id/evaluations; GET /v1/job/:id/summary; GET /v1/job/:id/services; GET /v1/job/:id/deployments jobDeployments
GET /v1/job/:id/deployment; GET /v1/job/:id/actions; GET /v1/job/:id/action jobRunAction; PUT /v1/job/:id/periodic/force
PUT /v1/job/:id/versions/:id/tag jobVersionApplyTag; DELETE /v1/job/:id/versions/:id/tag; GET /v1/job/:id/submission jobSubmissionCRUD
GET /v1/job/:id/scale; PUT /v1/job/:id/scale jobScaleAction; GET /v1/job/:id/versions jobVersions; PUT /v1/job/:id/revert jobRevert
PUT /v1/job/:id/stable jobStable; PUT /v1/job/:id/dispatch jobDispatchRequest; PUT /v1/job/:id/dispatch/payload
GET /v1/metrics MetricsRequest; GET /v1/regions; GET /v1/status/leader; GET /v1/status/peers; GET /v1/namespaces
PUT /v1/namespace namespaceUpdate; PUT /v1/namespace/:id namespaceUpdate; GET,DELETE /v1/namespace/:id
GET /v1/nodes NodesRequest; GET /v1/node/:id; GET /v1/node/:id/allocations; PUT /v1/node/:id/evaluate; PUT /v1/node/:id/purge
PUT /v1/node/:id/drain nodeToggleDrain; PUT /v1/node/:id/eligibility nodeToggleEligibility; GET /v1/node/pools
PUT /v1/node/pools nodePoolUpsert; PUT /v1/node/pool/:id nodePoolUpsert; GET,DELETE /v1/node/pool/:id
GET /v1/node/pool/:id/nodes nodePoolNodesList; GET /v1/node/pool/:id/jobs nodePoolJobList
GET /v1/operator/raft/configuration; DELETE /v1/operator/raft/peer OperatorRaftPeer
PUT /v1/operator/raft/transfer-leadership OperatorRaftTransferLeadership; GET /v1/operator/autopilot/configuration
PUT /v1/operator/autopilot/configuration OperatorAutopilotConfiguration; GET /v1/operator/autopilot/health
GET /v1/operator/scheduler/configuration; PUT /v1/operator/scheduler/configuration schedulerUpdateConfig
GET,PUT /v1/operator/snapshot; GET /v1/operator/license; PUT /v1/operator/utilization; GET /v1/operator/upgrade-check/:id
GET /v1/operator/keyring/keys; DELETE /v1/operator/keyring/key/:id KeyringRequest; PUT /v1/operator/keyring/rotate keyringRotateRequest
GET /v1/scaling/policies scalingPoliciesListRequest; GET /v1/scaling/policy/:id; PUT /v1/search newSearchRequest
PUT /v1/search/fuzzy newFuzzySearchRequest; GET /v1/services; GET /v1/service/:id serviceGetRequest; DELETE /v1/service/:id/:id
PUT /v1/system/gc; PUT /v1/system/reconcile/summaries; GET /v1/vars; GET /v1/var/:id; DELETE /v1/var/:id parseCAS
PUT /v1/var/:id VariableSpecificRequest variableUpsert variableLockRenew variableLockOperation lock-acquire lock-release lock-renew
GET /.well-known/jwks.json; GET /.well-known/openid-configuration
"""
"""Each route with the Go functions that read its request. Nomad finds them with code, so no program can list the pairs.
Where a function hides them from `_reads`, the body's type or the parameters are named instead."""

EVERYWHERE = (
    "wrap", "parse", "parseWait", "parseConsistency", "parsePrefix", "parseRegion", "parseNamespace", "parsePagination",
    "parseFilter", "parseReverse", "parseIdempotencyToken", "apiJobAndRequestToStructs",
)  # fmt: skip
_HELPERS = ("parseNode", "parseNodeListStubFields")
_ENVELOPES = {"WriteRequest", "QueryOptions", "InternalRpcInfo"}
"""What Go's clients embed in a body; Nomad takes these values from the query and the headers."""


def _functions(source):
    text = "".join(path.read_text() for path in sorted(source.glob("command/agent/*.go")) if "_test" not in path.name)
    return {
        found[1]: found[0]
        for found in re.finditer(r"^func (?:\([^)]*\) )?(\w+)\(.*?^}", text, re.DOTALL | re.MULTILINE)
    }


def _reads(name, functions):
    """Return the query parameters that a function reads, and the types into which it decodes the body."""
    if name not in functions:
        return (set(), {name}) if "." in name else ({name}, set())
    code = functions[name]
    parameters = {
        *re.findall(r'(?:Query\(\)|\bquery|\bq|\bparams|\bqueryParams)(?:\.Get\(|\.Has\(|\[)"([\w-]+)"', code),
        *re.findall(r'parse(?:Bool|Int)\(req, "(\w+)"', code),
    }
    for helper in _HELPERS:
        if helper != name and f"{helper}(" in code:
            parameters |= _reads(helper, functions)[0]
    declared = (re.search(rf"var {each} \*?([\w.]+)|\b{each} :?= &?([\w.]+)", code) for each in re.findall(r"decodeBody\(req, &?(\w+)\)", code))  # fmt: skip
    return parameters, {found[1] or found[2] for found in declared}


def _structs(source):
    """Return the fields of Go's structs by package and name, each with its type without * and []."""
    found = {}
    for package, folder in (("api", "api"), ("structs", "nomad/structs")):
        text = "".join(path.read_text() for path in sorted((source / folder).glob("*.go")) if "_test" not in path.name)
        for name, code in re.findall(r"^type (\w+) struct \{\n(.*?)^}", text, re.DOTALL | re.MULTILINE):
            rows = re.findall(r"^\t([A-Z]\w*)[ ]*([^\s/`]*)[ ]*(`.*`)?", code, re.MULTILINE)
            found[f"{package}.{name}"] = {
                (re.findall(r'json:"(\w+)', tags) or [field])[0]: (kind or f"embedded {field}", package)
                for field, kind, tags in rows
                if 'json:"-"' not in tags and not (not kind and field in _ENVELOPES)
            }
    return found


def _fields(name, structs, types):
    """Add the struct *name* and those in it to *types*. A field's value is its struct, or "" for a plain value."""
    fields = types.setdefault(name.partition(".")[2], {})
    for field, (kind, package) in structs[name].items():
        inner = f"{package}.{re.sub(r'^(embedded |map.string.|[][*])*', '', kind)}"
        if kind.startswith("embedded"):
            embedded = {}
            _fields(inner, structs, embedded)
            fields |= embedded.pop(field)
            types |= embedded
        elif inner in structs and not field.endswith(("Allocations", "Allocs")):  # only answers have those
            fields[field] = inner.partition(".")[2] + "{}" * kind.startswith("map[")
            if inner.partition(".")[2] not in types:
                _fields(inner, structs, types)
        else:
            fields[field] = ""


def _flags(nomad, source):
    """Return the flags of each command, from its help."""
    names = re.findall(r'^\t\t"([a-z][a-z0-9 -]*)": func', (source / "command/commands.go").read_text(), re.MULTILINE)
    found = {}
    for name in sorted({*names, "agent"}):
        done = subprocess.run([nomad, *name.split(), "-h"], capture_output=True, text=True, check=False)
        text = done.stdout + done.stderr
        flags = sorted(set(re.findall(r"^(?:  |\t)(-[a-z][\w-]*)", text, re.MULTILINE)))
        is_group = not flags and "Subcommands:" in text
        if f"nomad {name}" in text.strip().partition("\n\n")[0] and not is_group:  # old aliases name another command
            found[name] = flags
    return found


def main(source, nomad):
    """Write the file; fails if a function reads a request and belongs to no route."""
    functions, structs, routes, types = _functions(source), _structs(source), {}, {}
    used = {*EVERYWHERE, *_HELPERS}
    for methods, path, *names in map(str.split, re.split(r"[;\n]", HANDLERS.strip())):
        used.update(names)
        reads = [_reads(name, functions) for name in names]
        body = next((kind for _, kinds in reads for kind in kinds), "")
        if body:
            _fields(body, structs, types)
        for method in methods.split(","):
            routes[f"{method} {path}"] = [sorted({each for some, _ in reads for each in some}), body.partition(".")[2]]
    if unused := [name for name in functions.keys() - used if any(_reads(name, functions))]:
        sys.exit(f"add these functions to HANDLERS: {unused}")
    everywhere = sorted({each for name in EVERYWHERE for each in _reads(name, functions)[0]})
    parts = {"routes": routes, "types": types, "flags": _flags(nomad, source)}
    rows = {name: ",\n".join(f"{json.dumps(key)}: {json.dumps(part[key])}" for key in sorted(part)) for name, part in parts.items()}  # fmt: skip
    tables = "".join(f',\n"{name}": {{\n{text}\n}}' for name, text in rows.items())
    RECORDED.write_text(f'{{\n"everywhere": {json.dumps(everywhere)}{tables}\n}}\n')


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
