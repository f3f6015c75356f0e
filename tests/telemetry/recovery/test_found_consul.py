"""Without a setting, `serve` looks for Consul. One that is foreign or hides services warns once, and never pages."""

from contextlib import contextmanager

import pytest

from telemetry.alerting.records import Ending
from telemetry.watching.polling.consul_search import candidates
from telemetry.watching.state.sources import ConsulSearch
from tests.telemetry.recovery.jobs import Job, always, never
from tests.telemetry.recovery.network import CONSUL
from tests.telemetry.recovery.world import Delivery, living

UNWATCHED = "OutriderConsulUnwatched"


@contextmanager
def searching(delivery=Delivery.NOTIFY, **environment):
    with living(0, delivery) as world:
        world.first.restart_with(consul=ConsulSearch(environment))
        yield world


def web(world, name="web"):
    return Job(world.region, name, provider="consul").submit()


def received(world):
    return [(alert.get("alertname"), alert.is_firing) for each in world.person.received for alert in each.alerts]


@pytest.mark.parametrize("delivery", [Delivery.NOTIFY, Delivery.DIRECT])
def test_a_failing_check_pages_and_ends(delivery):
    with searching(delivery) as world:
        job = web(world)
        world.run(60)
        job.passes = never
        world.run(55)
        assert [("NomadJobDown", True)] == received(world)

        job.passes = always
        world.run(100)
        assert [("NomadJobDown", True), ("NomadJobDown", False)] == received(world)


def test_nothing_is_asked_while_no_job_needs_consul():
    with searching() as world:
        world.network.consul_tokens.clear()
        Job(world.region, "web", provider="nomad").submit()
        world.run(150)

        assert {} == world.network.consul_tokens
        assert [] == received(world)


@pytest.mark.parametrize("given", [{}, {"CONSUL_HTTP_ADDR": "192.0.2.77:8500"}])
def test_the_token_goes_only_to_the_given_address(given):
    with searching(CONSUL_HTTP_TOKEN="s3cret", **given) as world:
        web(world)
        world.run(60)

        assert {CONSUL: ""} | dict.fromkeys(given.values(), "s3cret") == world.network.consul_tokens


def test_the_environment_names_a_consul_that_nomad_does_not_report():
    with searching(CONSUL_HTTP_ADDR=f"http://{CONSUL}") as world:
        world.network.reported_consul = "unix:///run/consul.sock"
        job = web(world)
        world.run(60)
        job.passes = never
        world.run(55)

        assert [("NomadJobDown", True)] == received(world)


@pytest.mark.parametrize("hides_from_the_start", [True, False])
def test_a_consul_that_hides_a_service_warns_once_and_never_pages(hides_from_the_start):
    with searching() as world:
        world.network.hidden_services = {"web"} if hides_from_the_start else set()
        web(world), web(world, "api")
        world.run(60)
        world.network.hidden_services = {"web"}
        world.run(200)
        world.leap(1_200, stride=200)

        assert [(UNWATCHED, True)] == received(world)
        [record] = world.records({"alert": UNWATCHED})
        assert "A failing check of shop/web notifies nobody." == record.brief.cause
        assert "consul_checks" in record.brief.step


def test_a_consul_without_acls_that_loses_a_service_pages():
    with searching() as world:
        job = web(world)
        world.run(60)
        job.is_registered = False
        world.run(65)

        assert [("NomadJobDown", True)] == received(world)


def test_a_foreign_consul_holds_back_no_end():
    with searching() as world:
        job = Job(world.region, "web", provider="consul", restarts=1_000, is_registered=False).submit()
        world.run(120)
        assert [(UNWATCHED, True)] == received(world)
        assert "lists none of these allocations" in world.records({"alert": UNWATCHED})[0].cause

        job.crashes = always
        job.live()[0].crash()
        world.run(60)
        job.crashes = never
        world.run(150)
        assert [(UNWATCHED, True), ("NomadJobDown", True), ("NomadJobDown", False)] == received(world)


def test_a_page_stays_open_after_a_restart_that_finds_no_consul():
    with searching() as world:
        job = web(world)
        world.run(60)
        job.passes = never
        world.run(60)
        world.network.reported_consul = "192.0.2.77:8500"
        world.first.stop()
        world.first.start()
        world.run(200)

        assert [("NomadJobDown", True), (UNWATCHED, True)] == received(world)


def test_the_warning_ends_with_the_last_job_that_needs_consul():
    with searching() as world:
        world.network.reported_consul = "192.0.2.77:8500"
        job = web(world)
        world.run(120)
        job.stop()
        world.run(30)

        assert [Ending.REMOVED] == [record.ending for record in world.records({"alert": UNWATCHED})]


def test_a_loopback_address_is_tried_here_and_on_the_host_of_the_agent():
    with searching() as world:
        world.network.reported_consul = "localhost:8500"
        settings = world.first.region_state._settings
        found = candidates(ConsulSearch(), [settings.api_of(settings.servers[0], 1.0)])

        assert ["localhost:8500", f"{world.region.servers[0].host}:8500"] == [each.server for each in found.consuls]


@pytest.mark.parametrize(
    ("environment", "url"),
    [
        ({"CONSUL_HTTP_ADDR": " c:8501 ", "CONSUL_HTTP_SSL": "true"}, "https://c:8501"),
        ({"CONSUL_HTTP_ADDR": "https://c/"}, "https://c:443"),
        ({"CONSUL_HTTP_ADDR": "c:8500", "CONSUL_CACERT": "/ca.pem"}, "http://c:8500"),
    ],
)
def test_the_variables_of_consuls_cli_give_its_address(environment, url):
    assert [url] == [each.url for each in candidates(ConsulSearch(environment), []).consuls]


@pytest.mark.parametrize("address", ["unix:///run/consul.sock", "http://me:s3cret@c:8500"])
def test_an_unusable_address_is_named_without_its_text(address):
    found = candidates(ConsulSearch({"CONSUL_HTTP_ADDR": address}), [])

    assert [] == found.consuls
    assert found.problem.startswith("CONSUL_HTTP_ADDR is neither")
    assert "s3cret" not in found.problem
