"""Three regions as processes, with mutual TLS. The authoritative one has three servers."""

import pytest

from tests.agent.acl.matrix import POLICIES, token, written
from tests.certificates import Authority
from tests.figures import record
from tests.harness.agents import ROOT, batch_job, leader_of, server_agents
from tests.harness.cluster import running, start_all
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]


@pytest.fixture(scope="module")
def federation(tmp_path_factory):
    authority, agents = Authority(tmp_path_factory.mktemp("pki")), []
    for region, count in (("eu", 3), ("us", 1), ("asia", 1)):
        config = f'region = "{region}"\nserver {{ authoritative_region = "eu" }}\nacl {{ enabled = true replication_token = "{ROOT}" }}\n'
        config += authority.certificate("server", region).stanza(http=False)
        agents += server_agents(tmp_path_factory.mktemp(region), count, config)
    with running(*(agent.use(ROOT) for agent in agents)):
        agents[0].bootstrap()
        written(
            agents[0], "/v1/agent/join?" + "&".join(f"address=127.0.0.1:{each.ports.serf}" for each in agents[3:]), None
        )
        wait_until(
            lambda: all(each.get("/v1/jobs").ok and len(each.get("/v1/regions").json()) == 3 for each in agents),
            60,
            "federation",
        )
        yield agents
        assert not any("Traceback" in each.text() or ROOT in each.text() for each in agents)


@pytest.fixture
def agents(federation):
    start_all(federation)
    return federation


def write(agent, name):
    return agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": POLICIES["read"]})


def test_any_server_answers_for_any_region(agents):
    """Jobs, namespaces and local tokens stay in their region."""
    eu, us, asia = agents[2:]
    written(us, "/v1/jobs?region=asia", batch_job("far"))
    written(eu, "/v1/namespace/only-eu", {})
    local = token(eu, Type="management")["SecretID"]

    assert [200, 200, 404, 404] == [
        each.status_code
        for each in (
            asia.get("/v1/job/far"),
            eu.get("/v1/job/far?region=asia"),
            us.get("/v1/job/far"),
            us.get("/v1/namespace/only-eu"),
        )
    ]
    assert [200, 403, 403] == [
        us.ask(local, "GET", path).status_code
        for path in ("/v1/jobs?region=eu", "/v1/jobs", "/v1/agent/self?region=eu")
    ]
    assert "No path to region" == eu.get("/v1/jobs?region=mars").text
    assert "No path to region" == eu.put("/v1/jobs", {"Job": batch_job("a")["Job"] | {"Region": "mars"}}).text


def test_a_policy_written_in_one_region_holds_in_the_others(agents):
    """So does the revocation of a global token."""
    us, asia = agents[3:]
    made = token(us, "late", Global=True)
    assert write(us, "late").ok
    seconds, _ = wait_until(
        lambda: all(each.ask(made["SecretID"], "GET", "/v1/jobs").ok for each in agents), 20, "the policy"
    )
    record("regions.policy_holds_everywhere", seconds)
    assert asia.ask(ROOT, "DELETE", f"/v1/acl/token/{made['AccessorID']}").ok
    wait_until(
        lambda: not any(each.ask(made["SecretID"], "GET", "/v1/jobs").ok for each in agents), 20, "the revocation"
    )


def test_replication_survives_a_fail_over_and_a_silent_region(agents):
    """Every acknowledged policy arrives."""
    us, asia = agents[3:]
    asia.pause()
    for number in range(20):
        wait_until(lambda number=number: write(us, f"p{number}").ok, 30, "a write")
        if number == 10:
            leader_of(agents[:3]).close()
    asia.resume()

    wait_until(
        lambda: [20, 20] == [len(each.get("/v1/acl/policies?prefix=p").json()) for each in (us, asia)],
        30,
        "all policies",
    )


def test_the_other_regions_work_without_the_authoritative_one(agents):
    """They take jobs and local tokens, and say why they take no policy."""
    us, asia = agents[3:]
    for agent in agents[:3]:
        agent.close()

    assert us.put("/v1/jobs?region=asia", batch_job("meanwhile")).ok
    assert asia.ask(token(asia, Type="management")["SecretID"], "GET", "/v1/job/meanwhile").ok
    assert 'No path to region: no server of "eu" answers' in write(us, "refused").text
