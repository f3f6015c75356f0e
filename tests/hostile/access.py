"""Hostile input for tokens, policies, logins and regions: `python -m tests.hostile.access [INPUTS [SEED]]`.

Valid requests are damaged in body, path or token. A forged token or JWT must never pass, nothing may fail by a bug, and
memory stays bounded. The auth method has its key in its configuration, so that no damaged address is ever called.
"""

import asyncio
import contextlib
import json
import logging
import random
import sys
from collections import Counter
from urllib.parse import quote

import aiohttp
import psutil
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from jwt.utils import base64url_encode

from agent.errors import OutriderError
from agent.rpc import acl
from agent.rpc.caller import node_token
from agent.rpc.client import RpcClient
from agent.rpc.records import VARIABLE_READ
from telemetry.metrics.recorder import NullRecorder
from tests.agent.acl.matrix import POLICIES, output, run, written
from tests.agent.acl.provider import Provider
from tests.agent.jobs.stage import stage
from tests.harness.agents import ROOT, batch_job
from tests.hostile.run import GROWTH_BYTES_MAX

_TEXTS = (
    "",
    "\0",
    "\n",
    "*" * 300,
    "{" * 3000,
    "(" * 3000,
    "${",
    '"',
    "\\",
    "../",
    "ü\ud800",
    "٣",
    "9" * 5000,
    "1e999h",
    "-",
    "not " * 900,
)
_VALUES = (
    *_TEXTS,
    None,
    True,
    -1,
    2**63,
    10**30,
    1e308,
    [],
    {},
    [None],
    [[]],
    {"": {}},
    ["a"] * 3000,
    "0000-00-00T00:00:00Z",
    "9999-12-31T23:59:59Z",
)
_VARIABLE = "nomad/jobs/web"


def damaged(value, rng):
    """Return *value* with one change somewhere inside."""
    if isinstance(value, dict | list) and value and rng.random() < 0.95:
        copy, key = value.copy(), rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
        copy[key] = damaged(value[key], rng)
        return copy
    return _damaged_text(value, rng) if isinstance(value, str) and rng.random() < 0.7 else rng.choice(_VALUES)


def _damaged_text(text, rng):
    at = rng.randrange(max(1, len(text) - 4))
    return text[:at] + rng.choice(_TEXTS) + text[at + rng.randint(1, 3) :]


class _Attacker:
    """Each `send_*` sends one input, and returns the status."""

    def __init__(self, agent, issuer, rng):
        self.agent, self.issuer, self.rng = agent, issuer, rng
        key = issuer.key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
        method = issuer.method("JWT")
        del method["Config"]["JWKSURL"]
        method["Config"] |= {"JWTValidationPubKeys": [key], "ClockSkewLeeway": "1h", "SigningAlgs": ["RS256"]}
        rule = {
            "AuthMethod": "JWT",
            "Selector": 'ops in list.groups and value.user != "x"',
            "BindType": "policy",
            "BindName": "p",
        }
        self.bodies = [
            *(("acl/policy/p", {"Name": "p", "Rules": POLICIES[name], "JobACL": {"Namespace": "a"}}) for name in ("json", "var-closest")),
            ("acl/role", {"Name": "r", "Policies": [{"Name": "p"}], "ID": ""}),
            ("acl/token", {"Type": "client", "Roles": [{"Name": "r"}], "Policies": ["p"], "ExpirationTTL": "1m", "ExpirationTime": None, "CreateIndex": 0}),
            ("acl/auth-method", method | {"Name": "spare"}), ("acl/binding-rule", rule | {"AuthMethod": "spare"}),
            ("operator/scheduler/configuration", {"SchedulerAlgorithm": "spread", "PreemptionConfig": {}, "ModifyIndex": 0}),
        ]  # fmt: skip
        for path, body in (
            *self.bodies,
            ("acl/auth-method", method),
            ("acl/binding-rule", rule),
            (f"var/{_VARIABLE}", {"Items": {"a": "b"}}),
        ):
            written(agent, f"/v1/{path}", body)
        self.bodies += [
            ("acl/bootstrap", {"BootstrapSecret": "x"}),
            ("acl/oidc/complete-auth", {"AuthMethodName": "JWT", "State": "1_a"}),
        ]
        job = batch_job("web", 1, "/bin/sh", "-c", "echo $NOMAD_TOKEN; exec sleep 9000")
        job["Job"]["TaskGroups"][0]["Tasks"][0]["Identity"] = {"Env": True}
        self.alloc = run(agent, job)
        self.identity, self.jwt = output(agent, self.alloc), issuer.signed(groups=["ops"])
        assert agent.ask(self.identity, "GET", f"/v1/var/{_VARIABLE}").ok
        written(agent, "/v1/acl/login", {"AuthMethodName": "JWT", "LoginToken": self.jwt})

    async def send(self, count):
        kinds = [self.send_body] * 4 + [
            self.send_claims,
            self.send_path,
            self.send_forged_login,
            self.send_forged_token,
            self.send_forged_call,
        ]
        self.rpc = RpcClient(NullRecorder(), logging.getLogger("hostile"))
        async with aiohttp.ClientSession(self.agent.url("/v1/")) as self.session:
            seen = Counter([(each.__name__, await each()) for each in self.rng.choices(kinds, k=count)])
        await self.rpc.close()
        return seen

    async def _ask(self, token, method, path, body=None):
        async with self.session.request(method, path, json=body, headers={"X-Nomad-Token": token}) as answer:
            assert ROOT.encode() not in await answer.read()
            return answer.status

    def _forged(self, text):
        head = base64url_encode(
            json.dumps(damaged({"alg": "RS256", "kid": "k", "crit": [], "b64": True}, self.rng)).encode()
        ).decode()
        found = self.rng.choice((_damaged_text(text, self.rng), f"{head}.{text.partition('.')[2]}"))
        return found + "x" * (found.strip() == text)

    def send_body(self):
        path, body = self.rng.choice(self.bodies)
        return self._ask(ROOT, "PUT", path, damaged(body, self.rng))

    def send_claims(self):
        claims = {self.rng.choice(("aud", "sub", "groups", "exp", "nbf", "iat")): self.rng.choice(_VALUES)}
        text = self.issuer.signed(**{"groups": ["ops"]} | claims)
        return self._ask("", "PUT", "acl/login", {"AuthMethodName": "JWT", "LoginToken": text})

    def send_path(self):
        path = self.rng.choice(
            (
                "acl/policy/",
                "acl/token/",
                "acl/role/name/",
                "acl/roles?filter=",
                "jobs?region=",
                "operator/keyring/key/",
            )
        )
        return self._ask(ROOT, self.rng.choice(("GET", "DELETE")), path + _quoted(_damaged_text("absent", self.rng)))

    def send_forged_login(self):
        return self._ask("", "PUT", "acl/login", {"AuthMethodName": "JWT", "LoginToken": self._forged(self.jwt)})

    def send_forged_token(self):
        return self._ask(_quoted(self._forged(self.rng.choice((ROOT, self.identity)))), "GET", f"var/{_VARIABLE}")

    async def send_forged_call(self):
        token = self._forged(
            self.rng.choice((ROOT, node_token(self.alloc["NodeID"], "guessed", self.alloc["ID"], "t")))
        )
        method, fields = self.rng.choice((
            (VARIABLE_READ, {"key": _VARIABLE}), (acl.REPLICATE, {"hashes": {}}),
            (acl.SIGN_IDENTITY, {"alloc_id": self.alloc["ID"], "task": "t", "name": "default"}),
        ))  # fmt: skip
        claimed = self.rng.choice(({}, {"forwarded": True}, {"from_region": "mars"}, {"sent_home": True}))
        request = method.request("global", auth_token=token.encode(errors="replace").decode(), **fields, **claimed)
        with contextlib.suppress(OutriderError):
            await self.rpc.call(f"127.0.0.1:{self.agent.ports.rpc}", method, request, 10)
            return 200
        return 403


def _quoted(text):
    return quote(text[:2000], safe="", errors="surrogatepass")


def attack(count, seed=1):
    """Send *count* inputs; return how often each kind got each status."""
    with stage(acl=True) as agent, Provider() as issuer:
        attacker, process = _Attacker(agent, issuer, random.Random(seed)), psutil.Process(agent.process.pid)
        before = process.memory_info().rss
        seen = asyncio.run(attacker.send(count))
        said = agent.text() + agent.errors()
        assert "Traceback" not in said, said[said.index("Traceback") :][:6000]
        assert not [kind for kind, status in seen if "forged" in kind and status == 200], seen
        assert process.memory_info().rss - before < GROWTH_BYTES_MAX
        written(agent, "/v1/jobs", batch_job("after"))
    return seen


if __name__ == "__main__":
    for (name, code), times in sorted(attack(*map(int, sys.argv[1:] or [100_000])).items()):
        print(name, code, times)
