import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from agent.config.addresses import Host
from agent.config.load import AgentFlags, load
from compose.install.builder import generate
from compose.lab.local.await_clients import are_registered
from compose.lab.local.demo import FILES, JOBS
from compose.lab.local.in_container import stop_jobs
from compose.settings.file import load_settings
from tests.telemetry.watching.fake_nomad import FakeNomad

ROOT = Path(__file__).parents[2]
COMPOSE = ROOT / "compose"
DOCUMENT = yaml.safe_load((ROOT / "compose.yaml").read_text(encoding="utf-8"))
SERVICES = DOCUMENT["services"]
SETTINGS = load_settings(COMPOSE / "outrider.yaml")

LASTING = {name: service for name, service in SERVICES.items() if name not in {"files", "jobs", "demo"}}
"""The services that listen until they are stopped."""

each_service = pytest.mark.parametrize("service", SERVICES.values(), ids=SERVICES.keys())
each_lasting_service = pytest.mark.parametrize("service", LASTING.values(), ids=LASTING.keys())


def test_the_compose_file_of_the_package_only_includes_the_top_level_one():
    """podman-compose resolves every path against the first file, so the root file includes nothing."""
    assert {"include": ["../compose.yaml"]} == yaml.safe_load((COMPOSE / "compose.yaml").read_text(encoding="utf-8"))
    assert "include" not in DOCUMENT


def test_only_the_service_that_copies_the_files_reads_the_clone():
    """The others run as users who cannot read a clone made with umask 027."""
    readers = {name for name, each in SERVICES.items() for volume in each.get("volumes", ()) if volume.startswith(".")}

    assert {"files"} == readers == {name for name, each in SERVICES.items() if {"cap_add", "user"} & each.keys()}


def test_the_compose_file_has_the_whole_cluster():
    """Three servers, two clients with jobs, what watches them, and who gets the notifications."""
    agents = {"server-1", "server-2", "server-3", "client-1", "client-2"}

    assert agents | {"files", "jobs", "demo", "exporter", "prometheus", "alertmanager", "receiver", "grafana"} == set(
        SERVICES
    )


def test_the_jobs_are_registered_before_the_exporter_starts():
    """`docker compose up --wait` takes the end of a service for success only when another one waits for that."""
    condition = SERVICES["exporter"]["depends_on"]["jobs"]["condition"]
    files = re.findall(r"for job in ([\w ]+);", SERVICES["jobs"]["entrypoint"][-1])[0].split()

    assert "service_completed_successfully" == condition
    assert [file.name for file in FILES] == [f"{name}.nomad.hcl" for name in files]


@pytest.mark.parametrize(("failures", "code"), [(3, 0), (1_000, 1)])
def test_the_jobs_print_an_error_only_if_no_leader_comes(failures, code):
    stand_ins = f"""
        sleep() {{ :; }}
        python() {{ :; }}
        outrider() {{ [ $failures -ge {failures} ] || {{ echo "Error: no leader" >&2; return 1; }}; }}
    """
    script = SERVICES["jobs"]["entrypoint"][-1].replace("$$", "$")

    done = subprocess.run(["sh", "-ec", stand_ins + script], capture_output=True, text=True, check=False)

    assert code == done.returncode
    assert code == (done.stdout + done.stderr).count("Error: no leader")


@each_lasting_service
def test_every_port_is_published_only_on_loopback(service):
    """No port is reachable from another machine."""
    assert service["ports"]
    assert all(port.startswith("127.0.0.1:") for port in service["ports"])
    assert "network_mode" not in service


def test_the_visitors_of_the_pages_may_silence():
    """That is safe because the port is published on loopback alone."""
    assert "--trust-visitors" in SERVICES["exporter"]["command"]
    assert ["127.0.0.1:4650:4650"] == SERVICES["exporter"]["ports"]


def test_no_two_services_share_a_port():
    """Every published port is published once."""
    ports = [port.split(":")[1] for service in LASTING.values() for port in service["ports"]]

    assert len(ports) == len(set(ports))


@each_service
def test_every_service_is_hardened(service):
    """Read-only root, no capability, no new privileges, an init that reaps and passes signals on, bounded logs."""
    assert service["read_only"] is True
    assert ["ALL"] == service["cap_drop"]
    assert ["no-new-privileges:true"] == service["security_opt"]
    assert service["init"] is True
    assert service["logging"]["options"]["max-size"]
    assert "privileged" not in service
    assert not any("docker.sock" in volume for volume in service["volumes"]) if "volumes" in service else True


@each_lasting_service
def test_every_service_has_a_health_check(service):
    """Each service has a health check with a limit in time."""
    assert {"test", "interval", "timeout", "start_period"} <= set(service["healthcheck"])


@each_service
def test_images_are_pinned_to_a_version(service):
    """No image floats: each has a tag of a version, or is built here."""
    assert re.search(r":(local|v?\d+\.\d+\.\d+)$", service["image"]), service["image"]


@each_service
def test_configuration_is_mounted_read_only(service):
    """Folders of the project are mounted read-only. Data goes to named volumes."""
    for volume in service.get("volumes", []):
        source = volume.split(":")[0]
        if source.startswith("."):
            assert volume.endswith(":ro,z"), volume
            assert (ROOT / source).exists(), volume
        else:
            assert source in DOCUMENT["volumes"], volume


def test_the_image_is_built_once_from_the_locks():
    """One service builds the image the others use, from hashed requirements, to be run by an unprivileged user."""
    builders = [name for name, service in SERVICES.items() if "build" in service]
    recipe = (COMPOSE / "Dockerfile").read_text(encoding="utf-8")

    assert ["files"] == builders
    assert "never" == SERVICES["files"]["pull_policy"], "a build at every `up` can recreate every container"
    assert "--require-hashes" in recipe
    assert "USER outrider" in recipe
    assert 2 == len(re.findall(r"^FROM python:3\.15-slim", recipe, re.MULTILINE))


@pytest.mark.parametrize("name", ["server-1", "server-2", "server-3"])
def test_every_server_loads_its_files(name):
    """A server's files give a server of three, reached by its own name, that knows the two others."""
    files = [Path(argument) for argument in SERVICES[name]["command"] if argument.startswith("/etc/outrider/")]

    config = load([COMPOSE / "agents" / file.name for file in files], AgentFlags(), {}).config

    assert (True, 3, name) == (config.server.enabled, config.server.bootstrap_expect, config.name)
    assert f"{name}:4649" == config.advertise.raft
    assert {"server-1", "server-2", "server-3"} == set(config.server.server_join.retry_join)


def test_the_clients_load_their_file():
    """The clients' file gives a client that knows every server and runs tasks."""
    container = Host(hostname="client-1", cpu_count=1, interface_addresses=lambda: (("eth0", "172.18.0.5"),))

    config = load([COMPOSE / "agents" / "client.hcl"], AgentFlags(node="client-1"), {}, container).config

    assert config.client.enabled
    assert ("server-1", "server-2", "server-3") == tuple(config.client.servers)


def test_prometheus_scrapes_the_containers_of_the_compose_file():
    """Every agent of outrider.yaml is a service, and every agent among the services is scraped."""
    region = SETTINGS.description.regions[0]

    asked = {target.address.partition(":")[0] for target in (*region.servers, *region.clients)}

    assert {name for name in SERVICES if name.startswith(("server-", "client-"))} == asked
    assert region.expected_servers == len(region.servers)


def test_the_generated_files_are_current():
    """compose/generated has what `outrider build` writes today, but for the folders that git ignores."""
    ignored = re.findall(r"^compose/generated/(.+)/$", (ROOT / ".gitignore").read_text("utf-8"), re.MULTILINE)
    stale = [path for path in generate.stale(SETTINGS, COMPOSE / "generated") if path.parent.name not in ignored]
    written = {path for path in (COMPOSE / "generated").rglob("*") if path.is_file()}
    wanted = {COMPOSE / "generated" / name for name in generate.artefacts(SETTINGS)}

    assert [] == stale, "run `make build`"
    assert set() == written - wanted, "no longer generated; delete them"


def test_grafana_reads_the_generated_dashboards():
    """The provisioned folder and the home dashboard are among the generated files."""
    provider = yaml.safe_load((COMPOSE / "generated/grafana/dashboards.yml").read_text(encoding="utf-8"))["providers"][
        0
    ]
    source = yaml.safe_load((COMPOSE / "generated/grafana/datasource.yml").read_text(encoding="utf-8"))["datasources"][
        0
    ]
    home = Path(SERVICES["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"])

    assert "/etc/outrider/dashboards" == provider["options"]["path"] == str(home.parent)
    assert json.loads((COMPOSE / "generated" / "dashboards" / home.name).read_text(encoding="utf-8"))["uid"]
    assert "http://prometheus:9090" == source["url"]
    interval = source["jsonData"]["timeInterval"]
    assert f"{SETTINGS.description.scrape_interval_seconds:g}s" == interval


def test_down_stops_the_monitoring_before_any_agent():
    """Compose stops a service before those that it depends on. Otherwise `serve` would see the quorum go."""
    agents = {name for name in SERVICES if name.startswith(("server-", "client-"))}

    assert agents <= SERVICES["exporter"]["depends_on"].keys()
    assert {"service_started"} == {SERVICES["exporter"]["depends_on"][name]["condition"] for name in agents}


def test_down_stops_every_job_through_a_server_that_has_a_leader():
    servers = [FakeNomad("server-1"), FakeNomad("server-2", leads=True)]
    paths = []
    servers[0].answer = lambda *_: (500, {}, b"No cluster leader")
    servers[1].answer = lambda path, *_: paths.append(path) or (200, {}, b"[]")
    try:
        assert stop_jobs(f"http://{server.target.address}" for server in servers)
    finally:
        for server in servers:
            server.close()

    assert [*(f"/v1/job/{job}" for job in JOBS), "/v1/allocations"] == paths
    assert stop_jobs.__module__ == SERVICES["demo"]["entrypoint"][-1]


def test_prometheus_starts_after_the_exporter():
    """The exporter waits for a healthy server and the jobs, which can take longer than OutriderExporterDown allows."""
    assert "exporter" in SERVICES["prometheus"]["depends_on"]


@pytest.mark.parametrize(("address", "is_known"), [("172.18.0.5", True), ("172.18.0.9", False)])
def test_the_jobs_wait_until_the_servers_know_a_clients_new_address(address, is_known):
    server = FakeNomad("s1", leads=True)
    node = {"Name": "client-1", "Attributes": {"unique.network.ip-address": "172.18.0.5"}}
    bodies = {"/v1/nodes": [{"ID": "n1"}], "/v1/node/n1": node}
    server.answer = lambda path, *_: (200, {}, json.dumps(bodies[path]).encode())
    try:
        assert is_known == are_registered(f"http://{server.target.address}", ["client-1"], lambda _: address)
    finally:
        server.close()


def test_the_jobs_are_registered_after_the_wait_for_the_clients():
    assert SERVICES["jobs"]["entrypoint"][-1].startswith(f"python -m {are_registered.__module__}\n")
