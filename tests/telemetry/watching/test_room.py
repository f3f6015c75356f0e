"""An alert about a job without room says what it needs, what is free, and which client would fit."""

from types import SimpleNamespace

import msgspec
import pytest

from telemetry.alerting.evidence import ClusterEvidence
from telemetry.apis.nomad_api import ApiUnreachable
from telemetry.nomad.capacity import ALLOCATIONS_MAX, read_rooms, read_surveys
from telemetry.nomad.job_bodies import PlacementFailure
from telemetry.nomad.nearest_miss import nearest_miss
from telemetry.watching.polling import room_reader

WEB = ("shop", "web")
TOO_LITTLE = "Client c1 has 200 MHz of CPU free, and web needs 500 MHz."
INELIGIBLE = {"SchedulingEligibility": "ineligible"}


def cpu(shares):
    return {"Cpu": {"CpuShares": shares}}


def client(name, **more):
    drivers = {"exec": {"Detected": True, "Healthy": True}}
    sizes = {"NodeResources": cpu(1_000), "ReservedResources": cpu(100)}
    return {"ID": name, "Name": name, "Status": "ready", "Datacenter": "dc1", "Drivers": drivers} | sizes | more


def taking(shares, port=0, **more):
    resources = {"Tasks": {"app": cpu(shares)}, "Shared": {"Ports": [{"Value": port}]}}
    return {"Namespace": "shop", "JobID": "db", "NodeID": "c1", "AllocatedResources": resources} | more


def task(shares, **more):
    return {"Driver": "exec", "Resources": {"CPU": shares}} | more


class Nomad:
    def __init__(self, clients, allocations, **group):
        job = {"Datacenters": ["dc*"], "TaskGroups": [{"Name": "g", "Tasks": [task(500)]} | group]}
        self.bodies = {"/v1/nodes": clients, "/v1/allocations": allocations, "/v1/job/web": job, "/v1/jobs": []}
        self.requests = 0

    def get(self, path, kind, params):
        self.requests += 1
        if path not in self.bodies:
            raise ApiUnreachable("connection refused")
        return msgspec.convert(self.bodies[path], kind)

    find = get

    def text(self, dimension="cpu"):
        return text_of(read_surveys(self, *WEB, read_rooms(self))["g"], dimension)


def text_of(survey, dimension="cpu"):
    miss = nearest_miss(PlacementFailure(1, DimensionExhausted={dimension: 1}), survey, is_system=False)
    return f"{miss.cause} {miss.evidence}".strip()


@pytest.mark.parametrize(
    ("other", "group", "hint"),
    [
        (INELIGIBLE, {}, " Client c2 would fit, but is ineligible."),
        (INELIGIBLE | {"Drain": True}, {}, " Client c2 would fit, but is draining."),
        ({"Status": "down"}, {}, " Client c2 would fit, but is down."),
        (INELIGIBLE, {"Volumes": {"data": {}}}, " Client c2 may fit, but is ineligible."),
        (INELIGIBLE, {"Constraints": [{"LTarget": "${meta.rack}"}]}, " Client c2 may fit, but is ineligible."),
        (INELIGIBLE, {"Constraints": [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "c1"}]}, ""),
        (INELIGIBLE | {"NodeResources": cpu(550)}, {}, ""),
        (INELIGIBLE | {"Drivers": {}}, {}, ""),
        ({"Datacenter": "eu"}, {}, ""),
        ({"NodePool": "gpu"}, {}, ""),
    ],
)
def test_the_hint_names_only_a_client_that_could_run_the_job(other, group, hint):
    allocations = [taking(700), taking(150, ClientStatus="complete")]

    assert TOO_LITTLE + hint == Nomad([client("c1"), client("c2", **other)], allocations, **group).text()


@pytest.mark.parametrize(("namespace", "holder"), [("shop", "Job shop/db"), ("bank", "A job in another namespace")])
def test_the_job_that_holds_a_port_is_named_only_within_its_namespace(namespace, holder):
    networks = [{"ReservedPorts": [{"Value": 443}]}]
    nomad = Nomad([client("c1")], [taking(10, 443, Namespace=namespace)], Networks=networks)

    assert f"{holder} holds port 443 on c1." == nomad.text("network: reserved port collision https=443")


def test_a_sidecar_adds_to_the_needed_cpu_but_a_prestart_task_does_not():
    prestart = {"Hook": "prestart"}
    tasks = [task(400), task(300, Lifecycle=prestart), task(100, Lifecycle=prestart | {"Sidecar": True})]

    assert TOO_LITTLE == Nomad([client("c1")], [taking(700)], Tasks=tasks).text()


@pytest.mark.parametrize("hook", ["prestart", "poststop"])
def test_a_poststart_sidecar_runs_beside_neither_a_prestart_nor_a_poststop_task(hook):
    tasks = [
        task(500, Lifecycle={"Hook": hook}),
        task(256),
        task(128, Lifecycle={"Hook": "poststart", "Sidecar": True}),
    ]

    assert TOO_LITTLE == Nomad([client("c1")], [taking(700)], Tasks=tasks).text()


@pytest.mark.parametrize(("value", "is_on"), [("", True), ("true", True), ("false", False)])
def test_distinct_hosts_can_be_turned_off(value, is_on):
    constraints = [{"Operand": "distinct_hosts", "RTarget": value}]
    nomad = Nomad([client("c1")], [taking(700, JobID="web", TaskGroup="g")], Constraints=constraints)

    assert is_on != (nomad.text() == TOO_LITTLE)


def test_free_capacity_is_omitted_if_there_are_too_many_allocations():
    expected = "No client fits: cpu exhausted. It needs 500 MHz of CPU."

    assert expected == Nomad([client("c1")], [taking(1)] * (ALLOCATIONS_MAX + 1)).text()


def test_serve_reads_capacity_only_while_a_job_is_unplaced_and_drops_stale_figures(monkeypatch, caplog):
    nomad = Nomad([client("c1")], [taking(700)])
    monkeypatch.setattr(room_reader, "Reader", lambda _: nomad)
    monkeypatch.setattr(room_reader, "answering_server", lambda *_: "s1")
    waiting = {}
    region_state = SimpleNamespace(workload=SimpleNamespace(without_room=lambda: waiting), evidence=ClusterEvidence())
    clock = SimpleNamespace()
    reader = room_reader.RoomReader(
        SimpleNamespace(api_of=lambda *_: None), SimpleNamespace(region_state=region_state, clock=clock)
    )

    def step(now):
        clock.monotonic = lambda: now
        reader.step()
        return nomad.requests, {job: text_of(groups["g"]) for job, groups in region_state.evidence.room.items()}

    assert (0, {}) == step(0)
    waiting[WEB] = 7
    assert (4, {WEB: TOO_LITTLE}) == step(1) == step(59)
    del nomad.bodies["/v1/nodes"]
    assert (5, {}) == step(61)
    assert "cannot read the free room" in caplog.text
