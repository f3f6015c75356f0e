"""Which cluster and region a command talks to, and where tokens go."""

import os
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from click.testing import CliRunner

from compose.cli import outrider
from compose.locating.locate import locate
from compose.locating.request import NotLocated, Request
from compose.settings.file import load_settings
from tests.compose.locating.fleet import REGIONS, Fleet

EU, US, STAGING = REGIONS


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("telemetry.apis.nomad_api.DEFAULT_ADDRESS", "http://127.0.0.1:1")
    for name in [name for name in os.environ if name.startswith("NOMAD_")]:
        monkeypatch.delenv(name)
    with closing(Fleet()) as made:
        yield made


@pytest.fixture
def shell(monkeypatch):
    """Point the shell at an address. An operator may read the servers' IDs, and the owner of a job may not."""

    def point(address, role="operator", region=""):
        monkeypatch.setenv("NOMAD_ADDR", address.url)
        monkeypatch.setenv("NOMAD_TOKEN", role and f"{address.cluster}-{role}")
        monkeypatch.setenv("NOMAD_REGION", region)

    return point


def run(line):
    return CliRunner().invoke(outrider, line.split(), catch_exceptions=False)


@pytest.mark.parametrize("seed", range(4))
def test_any_request_reaches_what_it_names_or_fails_and_no_token_leaves_its_cluster(fleet, shell, seed):
    random = Random(seed)
    clusters = ("production", "staging")[: 1 + seed % 2]
    file = fleet.write("outrider.yaml", *clusters, has_ids=seed % 4 < 2)
    settings, addresses, answered = load_settings(file), list(fleet.by_url.values()), 0
    for _ in range(60):
        fleet.has_keys = fleet.has_same_networks = random.random() < 0.3
        fleet.is_cut = random.random() < 0.3
        for address in addresses:
            address.is_down = random.random() < 0.2
        pointed, given = random.choices(addresses, k=2)
        shell(pointed, random.choice(("", "operator", "owner")), random.choice(("", pointed.region)))
        cluster, region = random.choice(REGIONS)
        has_address = random.random() < 0.3
        request = Request(
            file=random.choice((None, file)),
            cluster=random.choice(("", given.cluster if has_address else cluster)),
            region=random.choice(("", region)),
            addresses=(given.url,) if has_address else (),
        )
        try:
            found = locate(request, settings)
        except NotLocated:
            continue
        finally:
            assert set() == fleet.leaks(), request
        answered += 1
        [reached] = {fleet.by_url[url].cluster for url in found.agents}
        assert found.cluster in {"", reached}, request
        assert request.cluster in {"", reached}, request
        assert request.region in {"", found.api.region}, request
        assert found.api.token.partition("-")[0] in {"", reached}, request
        assert reached == given.cluster or not has_address, request
        assert reached in clusters or not request.file, request
    assert answered >= 30


@pytest.mark.parametrize("command", ["why", "why web", "top", "ok-to-stop nomad-1", "recovery-plan"])
def test_the_file_wins_over_a_shell_that_points_at_another_cluster(fleet, shell, command):
    fleet.write("staging.yaml", "staging")
    shell(fleet.servers[US], region="us")

    done = run(f"{command} -f staging.yaml")

    assert "cluster staging, region eu" in done.output or "staging/eu" in done.output
    assert "is in another cluster" in done.output
    assert {"staging-file"} == fleet.servers[STAGING].tokens
    assert set() == fleet.leaks()


def test_check_gives_each_cluster_its_own_token(fleet, shell):
    fleet.write("outrider.yaml", "production", "staging")
    shell(fleet.servers[STAGING])

    run("check --prometheus http://127.0.0.1:1")

    assert [{"production-file"}] * 2 + [{"staging-operator"}] == [each.tokens for each in fleet.servers.values()]


def test_deploy_changes_no_cluster_that_neither_the_shell_nor_an_option_names(fleet, shell):
    fleet.write("outrider.yaml", "staging")
    shell(fleet.servers[EU])

    done = run("deploy --destroy --yes")

    assert "outrider.yaml is for cluster staging, and NOMAD_ADDR may point at another one" in done.output
    assert (1, set()) == (done.exit_code, fleet.leaks())


@pytest.mark.parametrize("role", ["operator", "owner"])
def test_another_spelling_of_the_address_is_the_same_region(fleet, shell, role):
    fleet.write("outrider.yaml", "production", "staging")
    shell(fleet.balancers[US], role)

    found = locate(Request())

    assert (*US, f"production-{role}", ()) == (found.cluster, found.region, found.api.token, found.notes)
    assert [fleet.balancers[US].url] == list(found.agents), "an unnamed file does not decide where the token goes"


def test_the_ids_tell_clusters_with_the_same_private_addresses_apart(fleet, shell):
    fleet.has_same_networks = True
    shell(fleet.balancers[STAGING])

    found = locate(Request(file=fleet.write("prod.yaml", "production"), region="eu"))

    assert ([fleet.servers[EU].url], "production-file") == (list(found.agents), found.api.token)


def test_a_token_that_cannot_read_the_ids_does_not_redirect_the_question(fleet, shell):
    fleet.has_same_networks = True
    shell(fleet.balancers[STAGING], "owner")

    found = locate(Request(file=fleet.write("prod.yaml", "production"), region="eu"))

    assert [fleet.servers[EU].url] == list(found.agents)


def test_a_listed_address_at_which_other_servers_answer_is_refused(fleet):
    file = fleet.write("staging.yaml", "staging")
    fleet.servers[STAGING].cluster = "production"

    with pytest.raises(NotLocated, match="is not in staging/eu"):
        locate(Request(file=file, credentials={"token": "production-operator"}))


def test_a_listed_region_is_asked_directly_and_an_unreachable_one_is_not_leaderless(fleet, shell):
    fleet.write("prod.yaml", "production")
    fleet.is_cut = True
    shell(fleet.servers[EU])

    direct, forwarded = run("top -f prod.yaml --region us"), run("top --region us")

    assert (0, 2) == (direct.exit_code, forwarded.exit_code)
    assert "cannot tell" in forwarded.output
    assert "no leader" not in run("why --region us").output.lower()


@pytest.mark.parametrize("has_option", [False, True])
def test_a_load_balancer_serves_where_the_listed_servers_cannot_be_reached(fleet, shell, has_option):
    fleet.servers[STAGING].is_down = True
    shell(fleet.balancers[STAGING])
    addresses = (fleet.balancers[STAGING].url,) if has_option else ()

    found = locate(Request(file=fleet.write("staging.yaml", "staging"), addresses=addresses))

    assert (fleet.balancers[STAGING].url, "staging-operator") == (found.api.address, found.api.token)


@pytest.mark.parametrize(("pointed", "token"), [(EU, "production-owner"), (US, "production-owner"), (STAGING, "")])
def test_a_pasted_address_gets_the_token_only_from_a_shell_of_its_cluster(fleet, shell, pointed, token):
    shell(fleet.balancers[pointed], "owner", pointed[1])

    found = locate(Request(addresses=(fleet.servers[US].url,), region="us", cluster="production"))

    assert (fleet.servers[US].url, "us", token) == (found.api.address, found.api.region, found.api.token)


def test_a_name_that_no_settings_confirm_is_not_stated_as_a_fact(fleet):
    done = run(f"ok-to-stop nomad-1 --cluster production --address {fleet.servers[STAGING].url}")

    assert f"Asked cluster at {fleet.servers[STAGING].url} (no settings confirm that it is production)" in done.output


def test_a_test_alert_pages_no_cluster_by_default(fleet):
    fleet.write("outrider.yaml", "production", "staging")

    assert "add --cluster production or --cluster staging" in run("alert test --alertmanager http://127.0.0.1:1").output


def test_a_token_without_an_address_goes_to_none_of_several_clusters(fleet, monkeypatch):
    monkeypatch.setenv("NOMAD_TOKEN", "production-operator")
    both, one = fleet.write("both.yaml", "production", "staging"), fleet.write("one.yaml", "production")

    assert "staging-file" == locate(Request(file=both, cluster="staging")).api.token
    assert "production-operator" == locate(Request(file=one, region="eu")).api.token


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("-f both.yaml", "has several clusters; add --cluster production or --cluster staging"),
        ("-f both.yaml --cluster production", "has several regions; add --region eu or --region us"),
        ("-f both.yaml --cluster test", "has no cluster 'test'; choose production or staging"),
        ("-f both.yaml --cluster production --address {staging}", "is not in cluster production"),
        ("-f broken.yaml", "broken.yaml"),
        ("--cluster production", "cannot tell whether the agent at http://127.0.0.1:1 is in cluster production"),
        ("--address {staging} --address {eu}", "share no server"),
        ("--address http://127.0.0.1:port", "has an invalid port"),
    ],
)
def test_an_unclear_request_is_cannot_tell_with_a_remedy(fleet, options, error):
    fleet.write("both.yaml", "production", "staging")
    Path("broken.yaml").write_text("clusters: 7")

    done = run("ok-to-stop nomad-1 " + options.format(staging=fleet.balancers[STAGING].url, eu=fleet.servers[EU].url))

    assert 2 == done.exit_code
    assert error in done.output
