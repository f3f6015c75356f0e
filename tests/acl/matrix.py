"""Every request of requests.txt with every token, on our agent or on a real Nomad.

python -m tests.acl.matrix NOMAD    prints who gets which answer from that program
"""

import asyncio
import contextlib
import json
import sys
import uuid
from pathlib import Path
from string import Template

import aiohttp

from tests.integration.agents import ROOT, batch_job
from tests.integration.watch import wait_until
from tests.jobs.stage import stage

REQUESTS = [line for line in Path(__file__).with_name("requests.txt").read_text().splitlines() if line[0] != "#"]
ALLOWED = "as management"

_CAPABILITIES = """
list-jobs parse-job read-job submit-job dispatch-job read-logs read-fs alloc-exec alloc-lifecycle csi-list-volume
csi-read-volume csi-mount-volume host-volume-read host-volume-create host-volume-register host-volume-write
host-volume-delete list-scaling-policies read-job-scaling scale-job register-job revert-job deregister-job purge-job
evaluate-job plan-job stable-job fail-deployment pause-deployment promote-deployment set-alloc-health-deployment
force-periodic-job delete-service-registration
""".split()  # noqa: SIM905
_ON_OPERATOR = ("snapshot-save", "keyring-read", "keyring-rotate", "keyring-delete")


def _can(block, *capabilities):
    return f"{block} {{ capabilities = {json.dumps(capabilities)} }}\n"


def _level(block, level):
    return f'{block} {{ policy = "{level}" }}\n'


def _variables(*paths):
    return f'namespace "default" {{ variables {{ {"".join(paths)} }} }}'


DEFAULT = 'namespace "default"'
POLICIES = {
    **{name: _can(DEFAULT, name) for name in _CAPABILITIES},
    **{name: _can("operator", name) for name in _ON_OPERATOR},
    **{level: _level(DEFAULT, level) for level in ("read", "write", "scale", "deny")},
    **{f"{block}-{level}": _level(block, level) for block in ("node", "agent", "operator") for level in ("read", "write")},
    **{f"plugin-{level}": _level("plugin", level) for level in ("list", "read")},
    **{f"pool-{name}": _can('node_pool "*"', name) for name in ("read", "write", "delete")},
    **{f"var-{name}": _variables(_can('path "app/*"', name)) for name in ("list", "read", "write", "destroy")},
    **{f"volume-{level}": _level('host_volume "sha*"', level) for level in ("read", "write")},
    "node-deny": _level("node", "deny"),
    "node-exec": _can(DEFAULT, "alloc-exec", "alloc-node-exec"),
    "var-closest": _variables(_can('path "*"', "read"), _can('path "app/*"', "deny")),
    "everywhere": _level('namespace "*"', "write"),
    "closest": _level('namespace "*"', "deny") + _level('namespace "prod-*"', "read"),
    "json": '{"namespace": {"prod-web": {"capabilities": ["alloc-lifecycle"]}}}',
}  # fmt: skip
COMBINED = (
    "write+deny", "everywhere+deny", "everywhere+list-jobs", "node-write+node-deny", "node-read+read-job",
    "pool-read+node-read", "pool-read+read", "submit-job+volume-read", "submit-job+volume-write", "absent",
    "var-read+deny", "var-read+everywhere",
)  # fmt: skip


def written(agent, path, body):
    """Write, and return the answer's body."""
    answer = agent.put(path, body)
    assert answer.ok, f"{path}: {answer.text}"
    return answer.json() if answer.content else None


def token(agent, *policies, **fields):
    """Create a client token."""
    return written(agent, "/v1/acl/token", {"Type": "client", "Policies": policies, **fields})


def run(agent, job, namespace="default"):
    """Register *job*, and return its allocation once it is healthy."""
    job["Job"]["TaskGroups"][0]["Update"] = {"MinHealthyTime": 1}
    written(agent, f"/v1/jobs?namespace={namespace}", job)
    path = f"/v1/job/{job['Job']['ID']}/{{}}?namespace={namespace}"
    wait_until(lambda: (agent.get(path.format("deployment")).json() or {}).get("Status") == "successful", 60, path)
    alloc_id = agent.get(path.format("allocations")).json()[0]["ID"]
    return agent.get(f"/v1/allocation/{alloc_id}").json()


def output(agent, alloc):
    """Return what the task "t" of *alloc* has printed, once it has."""
    path = f"/v1/client/fs/logs/{alloc['ID']}?task=t&type=stdout&plain=true"
    wait_until(lambda: agent.get(path).text, 20, "output")
    return agent.get(path).text.strip()


def _things(agent):
    """Create what the requests name; return their ids and bodies."""
    written(agent, "/v1/namespace/prod-web", {"Name": "prod-web"})
    words = {"none": uuid.uuid4(), "serf": agent.ports.serf, "node": agent.get("/v1/nodes").json()[0]["ID"]}
    for namespace, prefix in (("default", ""), ("prod-web", "prod_")):
        job = batch_job("web", 1, "/bin/sh", "-c", "echo x > local/note; echo $NOMAD_TOKEN; exec sleep 900")
        group = job["Job"]["TaskGroups"][0]
        group["Services"], group["Tasks"][0]["Identity"] = [{"Name": "web", "Provider": "nomad"}], {"Env": True}
        alloc = run(agent, job, namespace)
        idle = {"Job": batch_job("idle")["Job"] | {"Namespace": namespace}}
        found = {"alloc": alloc["ID"], "eval": alloc["EvalID"], "deployment": alloc["DeploymentID"]}
        found |= {"idle": json.dumps(idle), "identity": output(agent, alloc)}
        words |= {prefix + name: value for name, value in found.items()}
        for path in ("app/db", "other", "nomad/jobs/web", "nomad/jobs/idle"):
            written(agent, f"/v1/var/{path}?namespace={namespace}", {"Items": {"a": "b"}})
    for name, read_only in (("reads_volume", True), ("writes_volume", False)):
        job = batch_job(name)
        job["Job"]["TaskGroups"][0]["Volumes"] = {"v": {"Type": "host", "Source": "shared", "ReadOnly": read_only}}
        words[name] = json.dumps(job)
    volume = written(agent, "/v1/volume/host/create", {"Volume": {"Name": "data", "PluginID": "mkdir"}})
    return words | {"volume": volume["Volume"]["ID"]}


def answers(agent, requests=REQUESTS):
    """Return, by request and token, `ALLOWED` or how the answer differs from that to a management token."""
    words = _things(agent)
    for name, rules in POLICIES.items():
        written(agent, f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
    words["role"] = written(agent, "/v1/acl/role", {"Name": "readers", "Policies": [{"Name": "read-job"}]})["ID"]
    written(agent, "/v1/acl/policy/absent", {"Name": "absent", "Rules": POLICIES["write"]})
    tokens = {name: token(agent, *name.split("+")) for name in (*POLICIES, *COMBINED)}
    agent.ask(ROOT, "DELETE", "/v1/acl/policy/absent")
    tokens["role"] = token(agent, Roles=[{"Name": "readers"}])
    words["accessor"] = tokens["role"]["AccessorID"]
    secrets = {name: each["SecretID"] for name, each in tokens.items()}
    secrets |= {"none": "", "unknown": str(uuid.uuid4()), "task": words["identity"]}
    return asyncio.run(_ask_all(agent, requests, words, secrets))


async def _ask_all(agent, requests, words, secrets):
    found = {}
    async with aiohttp.ClientSession(agent.url("")) as session:
        for line in requests:
            request = Template(line).substitute(words).split(" ", 2)
            whole = await _ask(session, ROOT, *request)
            assert whole != "denied", line
            got = {name: await _ask(session, secret, *request) for name, secret in secrets.items()}
            found[line] = {name: ALLOWED if answer == whole else answer for name, answer in got.items()}
    return found


async def _ask(session, secret, method, path, body=None):
    headers = {"X-Nomad-Token": secret}
    if method == "EXEC":
        return await _exec(session, path, headers)
    async with session.request(method, path, data=body, headers=headers, allow_redirects=False) as answer:
        if "/event/" in path and answer.ok:
            # Nomad refuses a stream by ending it right after the headers.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(answer.read(), 0.1)
                return "denied"
        if answer.ok and any(word in path for word in ("/stream", "/monitor", "/snapshot", "/metrics", "/logs")):
            return "200"
        text = await answer.text()
    if answer.status == 403 or "Permission denied" in text:
        return "denied"
    shown = _shown(json.loads(text)) if text[:1] in {"[", "{"} or text == "null" else ""
    return f"{answer.status} {shown}".strip()


def _shown(body):
    """Return what tells a filtered answer from a whole one."""
    if not isinstance(body, dict):
        names = (":".join(each[key] for key in ("Namespace", "Path") if key in each) or each.get("Name", "some")
                 for each in body or () if isinstance(each, dict))  # fmt: skip
        return ",".join(sorted(set(names)))
    if "Matches" in body:
        return ",".join(sorted(kind for kind, found in body["Matches"].items() if found))
    return "items" if body.get("Items") else "none" if body.get("Count") == 0 else ""


async def _exec(session, path, headers):
    try:
        async with session.ws_connect(path, headers=headers) as socket:
            await socket.send_json({"stdin": {"close": True}})
            return "ran" if any(["exited" in message.data async for message in socket]) else "denied"
    except (aiohttp.WSServerHandshakeError, ConnectionError):
        return "denied"


if __name__ == "__main__":
    with stage(sys.argv[1], acl=True) as staged:
        for asked, by_token in answers(staged).items():
            groups = {}
            for who, outcome in by_token.items():
                groups.setdefault(outcome, []).append(who)
            *few, most = sorted(groups, key=lambda outcome: len(groups[outcome]))
            print(asked[:70], *(f"[{each}] {' '.join(groups[each])}" for each in few[:6]), f"[{most}] others")
