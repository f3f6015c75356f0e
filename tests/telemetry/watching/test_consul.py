"""Consul's checks of Nomad's services. The IDs have the form that Nomad and Consul give them."""

import json
from contextlib import closing
from random import Random

import pytest

from telemetry.apis.nomad_api import ApiFailure
from telemetry.nomad.bodies import BodyError
from telemetry.scrape.access import Access
from telemetry.watching.polling.consul import ConsulCheck, ConsulChecks, results_of
from telemetry.watching.state.sources import ConsulSettings
from tests.telemetry.watching.fake_nomad import FakeNomad

A, B = "0b4e61df-b095-d64e-f241-23860da1375f", "7f3eb69d-3a84-a0e7-2681-5f962ef522b0"
ALL, WARNING, SERVICES = "/v1/health/state/any", "/v1/health/state/warning", "/v1/catalog/services"


def of_node(status="passing", check="serfHealth", node="n1"):
    return {"Node": node, "CheckID": check, "Status": status, "ServiceID": "", "ServiceName": ""}


def of_service(status="passing", name="web", *, allocation=A, check="_nomad-check-1", suffix="", node="n1"):
    service = f"_nomad-task-{allocation}-group-g-{name}-http{suffix}"
    return of_node(status, check, node) | {"ServiceID": service, "ServiceName": name + suffix}


def serve(server, checks, index=7, headers=()):
    headers = {"X-Consul-Index": str(index), **dict(headers)}
    server.answers[ALL] = (200, headers, json.dumps(checks).encode())
    server.answers[WARNING] = (200, headers, b"[]")
    server.answers[SERVICES] = (200, headers, b'{"consul": []}')


@pytest.fixture
def server():
    with closing(FakeNomad("consul")) as found:
        yield found


@pytest.fixture
def token(tmp_path):
    (tmp_path / "token").write_text("first\n")
    return tmp_path / "token"


@pytest.fixture
def consul(server, token):
    settings = ConsulSettings(server=server.target.address, datacenter="eu", access=Access(token_file=str(token)))
    with closing(ConsulChecks(settings)) as found:
        yield found


CASES = {
    "warning": ([of_service("warning")], {A: {"web": True}}),
    "one of two": ([of_service("critical"), of_service()], {A: {"web": False}}),
    "primary and replica": (
        [of_service(name="primary"), of_service("critical", "replica"), of_service("critical", "primary", allocation=B)],
        {A: {"primary": True, "replica": False}, B: {"primary": False}},
    ),
    "not from a job": ([of_service("critical") | {"ServiceID": "_nomad-client-ggnjpgl7yn7rgmvx"}], {}),
    "no services": ([], {}),
    "maintenance": (
        [of_node("critical", "_node_maintenance"), of_service("critical", check="_service_maintenance:x"), of_service()],
        {A: {"web": True}},
    ),
    "only maintenance": ([of_service("critical", check="_service_maintenance:x")], {}),
    "proxy": ([of_service(), of_service("critical", suffix="-sidecar-proxy")], {A: {"web": False}}),
    "named like a proxy": ([of_service(name="my-sidecar-proxy")], {A: {"my-sidecar-proxy": True}}),
    "dead node": (
        [of_service(), of_service(allocation=B, node="n2"), of_node("critical", node="n2")],
        {A: {"web": True}, B: {"web": False}},
    ),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_an_instance_fails_if_its_own_proxy_or_node_check_is_critical(server, consul, case):
    """Maintenance mode does not count."""
    checks, expected = CASES[case]
    serve(server, [of_node(), *checks])

    assert expected == consul.read()


def test_the_list_is_read_only_after_a_change(server, consul):
    """While the index stays, only the short list is read. Any other index counts, also a lower one after a restore."""
    serve(server, [of_service()])
    first, second = consul.read(), consul.read()
    serve(server, [of_service("critical")], index=3)

    assert {A: {"web": False}} == consul.read()
    assert first is second
    assert [f"{path}?dc=eu" for path in (ALL, WARNING, WARNING, ALL)] == server.seen


def test_a_new_token_is_used_at_once(server, consul, token):
    """The token goes in Consul's header, and a new one reads the whole list again."""
    serve(server, [of_service()])
    consul.read()
    token.write_text("second")
    consul.read()

    assert [ALL, ALL] == server.paths()
    assert ["first", "second"] == [request[1]["X-Consul-Token"] for request in server.requests]


@pytest.mark.parametrize(
    ("checks", "headers", "message"),
    [
        ([of_service()], {"X-Consul-Results-Filtered-By-ACLs": "true"}, "hide some checks"),
        ([], {}, "no check"),
        (None, {}, "no check"),
        ([of_node()], {}, "no service"),
    ],
)
def test_hidden_checks_are_an_error(server, consul, checks, headers, message):
    """Consul answers 200 when ACLs hide results. Every read then fails and names the rights that the token needs."""
    serve(server, checks, headers=headers)
    server.answers[SERVICES] = (200, b"{}")

    for _ in range(2):
        with pytest.raises(ApiFailure, match=f"{message}.*service_prefix"):
            consul.read()


@pytest.mark.parametrize("answer", [(500, b"No cluster leader"), (403, b"ACL not found"), (200, b"[{}]"), (200, b"[]")])
def test_old_results_do_not_hide_a_failure(server, consul, answer):
    """When Consul refuses, or something else answers, the read fails although an earlier one succeeded."""
    serve(server, [of_service()])
    consul.read()
    server.answers[WARNING] = answer

    with pytest.raises((ApiFailure, BodyError)):
        consul.read()


@pytest.mark.parametrize("text", [None, "", "SecretID: a\nSecretID: b"])
def test_an_unusable_token_file_is_an_error(consul, token, text):
    """The error names the file and the setting."""
    token.unlink()
    if text is not None:
        token.write_text(text)

    with pytest.raises(ApiFailure, match=f"{token}: .*consul_checks.token_file"):
        consul.read()


def test_incremental_reads_match_a_full_read(server, consul):
    """Checks come, go and fail at random, and so does a node."""
    random, nodes = Random(1), [of_node(), of_node(node="n2")]
    for index in range(1, 60):
        if random.random() < 0.2:
            nodes[1] = of_node(random.choice(["passing", "critical"]), node="n2")
        checks = [
            of_service("critical" if random.random() < 0.15 else "passing", name, allocation=allocation, node=node)
            for allocation, node in ((A, "n1"), (B, "n2"))
            for name in ("primary", "replica")
            if random.random() < 0.7
        ]
        serve(server, nodes + checks, index)

        assert results_of([ConsulCheck(**each) for each in nodes + checks]) == consul.read(), f"read {index}"
