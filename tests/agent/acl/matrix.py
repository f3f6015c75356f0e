"""Every request of requests.txt with every token, on our agent or on a real Nomad.

`python -m tests.agent.acl.matrix NOMAD` compares both. If they differ only in `DIFFERENT`, it writes our answers to
answers.json, from which the tests repeat a sample.
"""

import asyncio
import json
import re
import sys
import uuid
from pathlib import Path
from string import Template

import aiohttp

from tests.agent.jobs.stage import stage
from tests.harness.agents import ROOT, batch_job
from tests.harness.waiting import wait_until

REQUESTS = [line for line in Path(__file__).with_name("requests.txt").read_text().splitlines() if line[0] != "#"]
ANSWERS = Path(__file__).with_name("answers.json")
ALLOWED, OTHERS = "as management", "others"
DIFFERENT = {
    r"event/stream.topic=(Job|Node|Allocation)|agent/monitor|PUT /v1/operator/snapshot": "Nomad sometimes begins to answer before it refuses",
    r"acl/role|GET /v1/allocation/[^/]*$": "Nomad refuses some tokens with 500",
    r"agent/join": "Nomad lets anyone ask; we need agent:write",
    r"pool/default/jobs|policy/self": "one refuses, and the other answers with an empty list",
    r"GET .*prod_(alloc/services|eval|deployment)": "we check the thing's namespace, and Nomad the request's",
    r"lock-release|type=host&namespace": "we leave out what the token may not read",
    r'"Context": "(all|vars)"': "we find what the token may list",
}
"""Why the answers to the requests that match a pattern differ."""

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
TOKENS = (*POLICIES, *COMBINED, "role", "none", "unknown", "task")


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


def answers(agent, asked):
    """Return, by request and token, `ALLOWED` or how the answer differs from that to a management token.

    *asked* has the tokens for each request.
    """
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
    return asyncio.run(_ask_all(agent, asked, words, secrets))


async def _ask_all(agent, asked, words, secrets):
    found = {}
    async with aiohttp.ClientSession(agent.url("")) as session:
        for line, names in asked.items():
            request = Template(line).substitute(words).split(" ", 2)
            whole = await _ask(session, ROOT, *request)
            assert whole != "denied", line
            got = {name: await _ask(session, secrets[name], *request) for name in names}
            found[line] = {name: ALLOWED if answer == whole else answer for name, answer in got.items()}
    return found


async def _ask(session, secret, method, path, body=None):
    headers = {"X-Nomad-Token": secret}
    if method == "EXEC":
        return await _exec(session, path, headers)
    async with session.request(method, path, data=body, headers=headers, allow_redirects=False) as answer:
        if "/event/" in path and answer.ok:
            # Nomad refuses a stream by sending nothing after the headers, which then lack a date.
            try:
                await asyncio.wait_for(answer.content.readany(), 0.3)
            except TimeoutError:
                return "200" if "Date" in answer.headers else "denied"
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
    except aiohttp.WSServerHandshakeError, ConnectionError:
        return "denied"


def grouped(by_token):
    """Return the tokens by their answer, with `OTHERS` for the largest group."""
    groups = {}
    for name, answer in by_token.items():
        groups.setdefault(answer, []).append(name)
    return {answer: " ".join(names) for answer, names in groups.items()} | {
        max(groups, key=lambda each: len(groups[each])): OTHERS
    }


def compare(ours, theirs):
    """Print the differences, and return whether all are intended."""
    differing = {
        line: {
            name: f"{answer}, Nomad {theirs[line][name]}"
            for name, answer in got.items()
            if answer != theirs[line][name]
        }
        for line, got in ours.items()
        if got != theirs[line]
    }
    reasons = {line: why for line in differing for pattern, why in DIFFERENT.items() if re.search(pattern, line)}
    for line, found in differing.items():
        print(line, "--", reasons.get(line) or {answer: name for name, answer in found.items()})
    count = len(REQUESTS) * len(TOKENS)
    print(f"{count - sum(map(len, differing.values()))} of {count} answers agree")
    return differing.keys() == reasons.keys()


if __name__ == "__main__":
    both = []
    for program in (None, sys.argv[1]):
        with stage(program, acl=True) as staged:
            both.append(answers(staged, dict.fromkeys(REQUESTS, TOKENS)))
    if not compare(*both):
        sys.exit(1)
    ANSWERS.write_text(json.dumps({line: grouped(got) for line, got in both[0].items()}, indent=1) + "\n")
