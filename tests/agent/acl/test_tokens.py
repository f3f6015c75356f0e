"""Tokens, identities and logins. Each test holds for our agent and for a real Nomad."""

import time
from urllib.parse import parse_qsl, urlsplit

import jwt
import pytest
import requests

from tests.agent.acl.matrix import POLICIES, output, run, token, written
from tests.agent.acl.provider import SECRET, Provider, provider
from tests.agent.jobs.stage import stage
from tests.harness.agents import ROOT, batch_job
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]


@pytest.fixture(scope="module", params=["outrider", "nomad"])
def agent(request):
    with stage(request.param == "nomad" and (newest_nomad() or pytest.skip("no Nomad")), acl=True) as staged:
        apply(staged, "read", POLICIES["read"])
        yield staged
        assert not any(each in staged.text() for each in ("Traceback", ROOT, SECRET))


@pytest.fixture(scope="module")
def issuer(agent):
    with provider() as running:
        for kind in ("JWT", "OIDC"):
            written(agent, "/v1/acl/auth-method", running.method(kind))
            written(
                agent,
                "/v1/acl/binding-rule",
                {"AuthMethod": kind, "Selector": "ops in list.groups", "BindType": "policy", "BindName": "read"},
            )
        yield running


def apply(agent, name, rules, **fields):
    written(agent, f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules, **fields})


def reads(agent, secret, path="/v1/jobs"):
    return agent.ask(secret, "GET", path).ok


def test_a_token_ends_when_it_expires_or_is_deleted(agent):
    """It also works as a bearer token."""
    lasting, short = token(agent, "read"), token(agent, "read", ExpirationTTL="2s")
    assert reads(agent, short["SecretID"])
    assert requests.get(agent.url("/v1/jobs"), headers={"Authorization": f"Bearer {lasting['SecretID']}"}, timeout=9).ok

    agent.ask(ROOT, "DELETE", f"/v1/acl/token/{lasting['AccessorID']}")

    assert not reads(agent, lasting["SecretID"])
    wait_until(lambda: not reads(agent, short["SecretID"]), 10, "the expiry")


def test_the_anonymous_policy_counts_only_without_a_token(agent):
    """A change of a policy holds at once."""
    apply(agent, "anonymous", POLICIES["read"])
    assert (True, False) == (reads(agent, ""), reads(agent, ROOT[::-1]))
    apply(agent, "anonymous", POLICIES["deny"])
    assert not reads(agent, "")


def test_a_task_has_identities_that_outlive_a_rotation_but_not_the_task(agent):
    """Others verify them by JWKS. The task reads its own variables, and those that a policy for its job grants."""
    for path in ("nomad/jobs/who", "app/db", "other"):
        written(agent, f"/v1/var/{path}", {"Items": {"a": path}})
    apply(agent, "of-job", POLICIES["var-read"], JobACL={"Namespace": "default", "JobID": "who"})
    script = "echo $NOMAD_TOKEN $(cat secrets/nomad_token) $(cat local/v); while :; do cp secrets/nomad_db.jwt x; mv x local/db; sleep .2; done"
    job = batch_job("who", 1, "/bin/sh", "-c", script)
    job["Job"]["TaskGroups"][0]["Tasks"][0] |= {
        "Identity": {"Env": True, "File": True},
        "Identities": [{"Name": "db", "Audience": ["db"], "File": True, "TTL": 4 * 10**9}],
        "Templates": [{"DestPath": "local/v", "EmbeddedTmpl": '{{ with nomadVar "app/db" }}{{ .a }}{{ end }}'}],
    }
    alloc = run(agent, job)
    own, in_file, rendered = output(agent, alloc).split()
    written(agent, "/v1/operator/keyring/rotate", None)

    def renewed():
        found = agent.get(f"/v1/client/fs/cat/{alloc['ID']}?path=t/local/db")
        return found.ok and jwt.get_unverified_header(found.text) != jwt.get_unverified_header(own) and found.text

    _, named = wait_until(renewed, 40, "an identity with the new key")
    keys = jwt.PyJWKSet.from_dict(agent.get("/.well-known/jwks.json").json())
    claims = jwt.decode(named, keys[jwt.get_unverified_header(named)["kid"]], audience="db", leeway=60)
    assert ("global:default:who:g:t:db", alloc["ID"]) == (claims["sub"], claims["nomad_allocation_id"])
    assert (own, "app/db") == (in_file, rendered)
    assert [True, True, False] == [
        reads(agent, own, f"/v1/var/{path}") for path in ("nomad/jobs/who", "app/db", "other")
    ]
    agent.ask(ROOT, "DELETE", "/v1/job/who")
    wait_until(lambda: not reads(agent, own, "/v1/var/app/db"), 30, "the identity ends")


def test_only_a_valid_jwt_logs_in(agent, issuer):
    """Refused are another audience, issuer, group or key, a wrong time, and no signature."""

    def login(text):
        return agent.ask("", "PUT", "/v1/acl/login", {"AuthMethodName": "JWT", "LoginToken": text})

    good, now = issuer.signed(groups=["ops"]), int(time.time())
    changes = ({"aud": "x"}, {"iss": "x"}, {"groups": ["devops"]}, {"exp": now - 900}, {"nbf": now + 900})
    wrong = [issuer.signed(**{"groups": ["ops"]} | change) for change in changes]
    with Provider() as stranger:
        wrong.append(stranger.signed(groups=["ops"], iss=issuer.url))
    wrong.append(jwt.encode(jwt.decode(good, options={"verify_signature": False}), None, "none"))

    found = login(good).json()

    assert ("ada", ["read"], True) == (found["Name"], found["Policies"], reads(agent, found["SecretID"]))
    assert [] == [number for number, each in enumerate(wrong) if login(each).ok]


def test_an_oidc_login_works_once_and_only_for_its_client(agent, issuer):
    """The groups come from the provider's user info."""
    asked = {"AuthMethodName": "OIDC", "RedirectURI": "http://127.0.0.1/oidc/callback", "ClientNonce": "n"}
    page = agent.ask("", "PUT", "/v1/acl/oidc/auth-url", asked).json()["AuthURL"]
    back = dict(parse_qsl(urlsplit(requests.get(page, allow_redirects=False, timeout=9).headers["Location"]).query))
    asked |= {"Code": back["code"], "State": back["state"]}

    stolen, first, again = (
        agent.ask("", "PUT", "/v1/acl/oidc/complete-auth", asked | {"ClientNonce": nonce}) for nonce in "xnn"
    )

    assert (False, ["read"], False) == (stolen.ok, first.json()["Policies"], again.ok)
    assert not agent.put("/v1/acl/oidc/auth-url", asked | {"RedirectURI": "http://example.org/"}).ok
