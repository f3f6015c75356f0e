"""Conditions that keep tasks from starting, from the answers and task events of a Nomad 1.11.3."""

import json
from contextlib import closing

import pytest

from telemetry.catalogue import conditions, exporter, workload
from telemetry.nomad.job_bodies import Allocation, Event, Payload, Task, TaskEvent, TaskGroup, TaskState
from telemetry.nomad.source import Source
from telemetry.watching.polling.conditions import DRAINS_MAX, KEPT_SECONDS, ConditionsReader
from telemetry.watching.polling.credentials import CredentialsReader
from telemetry.watching.state.saved_state import decoded, encoded
from tests.telemetry.watching.fake_nomad import FakeNomad
from tests.telemetry.watching.workload_life import START, Life, moment
from tests.telemetry.watching.world import World

NO_KEY = (500, b'no such key "50aa64cb-91bd-82a5-a58e-53e1e6e4e772" in keyring')
KEYS = (200, b'{"keys": []}')
LOGIN_FAILED = "Vault: failed to derive vault token: failed to login with JWT: Error making API request."


def scheduler(*, is_paused):
    return 200, json.dumps({"SchedulerConfig": {"PauseEvalBroker": is_paused}}).encode()


def node(name, *, status="ready", eligibility="eligible", drained_at="", **drivers):
    return {
        "ID": f"id-{name}",
        "Name": name,
        "Status": status,
        "SchedulingEligibility": eligibility,
        "Drain": bool(drained_at),
        "LastDrain": {"StartedAt": drained_at} if drained_at else None,
        "Drivers": {
            driver: {"Detected": is_detected, "Healthy": is_healthy, "HealthDescription": "no daemon"}
            for driver, (is_detected, is_healthy) in drivers.items()
        }
        or None,
    }


def read(world):
    """Read every source and the conditions once."""
    with closing(ConditionsReader(world.read_all().settings, world.reading)) as reader:
        reader.step()


def test_a_paused_broker_and_a_missing_key_are_exported(make):
    """Each server answers for its own keyring, which only a stale read achieves."""
    leader, follower = FakeNomad("s1", leads=True), FakeNomad("s2")
    leader.answers = {Source.SCHEDULER.path: scheduler(is_paused=True), Source.KEYRING.path: KEYS}
    follower.answers = {Source.KEYRING.path: NO_KEY}
    world = make(leader, follower, timeout_seconds=30.0)

    read(world)
    paused = world.of(conditions.BROKER_PAUSED)
    leader.answers[Source.SCHEDULER.path] = scheduler(is_paused=False)
    read(world)

    assert ({(): 1.0}, {(): 0.0}) == (paused, world.of(conditions.BROKER_PAUSED))
    assert {"s1": 0.0, "s2": 1.0} == world.of(conditions.KEYRING_BROKEN)
    assert "/.well-known/jwks.json?stale=" in follower.seen


@pytest.mark.parametrize("answer", [(500, b"No cluster leader"), (404, b""), (200, b"<html>")])
def test_other_errors_keep_the_last_keyring_result_for_a_minute(make, answer):
    """After that, the series is absent, and never a made-up 0."""
    server = FakeNomad("s1", leads=True)
    server.answers = {Source.KEYRING.path: NO_KEY}
    world = make(server, timeout_seconds=30.0)
    read(world)
    server.answers = {Source.KEYRING.path: answer}

    read(world)
    kept = world.of(conditions.KEYRING_BROKEN)
    world.clock.advance(KEPT_SECONDS + 1)
    read(world)

    assert ({"s1": 1.0}, {}) == (kept, world.of(conditions.KEYRING_BROKEN))
    assert "keyring" in world.failed()


def test_a_denied_scheduler_configuration_is_reported(make):
    """OutriderExporterDenied reads this series."""
    server = FakeNomad("s1", leads=True)
    server.answers = {Source.SCHEDULER.path: (403, b"Permission denied")}
    world = make(server, timeout_seconds=30.0)

    read(world)

    assert 1.0 == world.of(exporter.SOURCE_DENIED)["scheduler"]
    assert {} == world.of(conditions.BROKER_PAUSED)


def test_only_a_broken_driver_of_a_client_in_service_counts(make):
    """A driver that is not installed is not detected. Clients that are down or in maintenance have other alerts."""
    server = FakeNomad("s1", leads=True)
    server.lists["/v1/nodes"] = [
        node("broken", docker=(True, False), exec=(True, True), qemu=(False, False)),
        node("down", status="down", docker=(True, False)),
        node("maintained", eligibility="ineligible", docker=(True, False)),
        node("new"),
    ]

    world = make(server, timeout_seconds=30.0).read_all()

    assert {("broken", "id-broken", "docker", "no daemon"): 1.0} == world.of(conditions.DRIVER_UNHEALTHY)


def test_a_drain_names_the_allocations_that_are_left(make):
    """Finished allocations do not hold a drain. Of many drains, the oldest are read."""
    server = FakeNomad("s1", leads=True)
    newer = [node(f"c{number}", drained_at="2026-01-02T00:00:00Z") for number in range(DRAINS_MAX)]
    server.lists["/v1/nodes"] = [*newer, node("old", drained_at="2026-01-01T00:00:00Z"), node("working")]
    server.answers = {f"/v1/node/{each['ID']}/allocations": (200, b"[]") for each in newer}
    common = {"Namespace": "shop", "JobID": "web", "TaskGroup": "g", "DesiredStatus": "run"}
    left = [
        common | {"ID": f"{number}" * 36, "Name": f"web.g[{number}]", "ClientStatus": status}
        for number, status in enumerate(["complete", "pending", *["running"] * 6])
    ]
    server.answers["/v1/node/id-old/allocations"] = (200, json.dumps(left).encode())
    world = make(server, timeout_seconds=30.0)

    read(world)
    found = world.of(conditions.DRAIN_ALLOCATIONS)
    server.lists["/v1/nodes"], server.index = [], server.index + 1
    world.clock.advance(world.settings.list_seconds)
    read(world)

    [((client, _, names), count)] = [each for each in found.items() if each[1]]
    assert (DRAINS_MAX, "old", 7) == (len(found), client, count)
    assert names.startswith("web.g[1] (ID 11111111, namespace shop), web.g[2]")
    assert names.endswith("web.g[5] (ID 55555555, namespace shop) and 2 more")
    assert {} == world.of(conditions.DRAIN_ALLOCATIONS)


def report(life, at, name, status, kind, message, **more):
    """Report an allocation whose task has this last event."""
    life.index += 1
    time, state = int((START + at) * 1e9), "dead" if status in {"failed", "complete"} else status
    started = moment(at) if kind == "Started" else None
    task = TaskState(state, StartedAt=started, Events=[TaskEvent(kind, time, DisplayMessage=message)])
    allocation = Allocation(
        name, "default", "web", "g", "web.g[0]", status, "run", "", life.index, time, time, TaskStates={"t": task}, **more
    )  # fmt: skip
    life.workload.apply([Event("AllocationUpdated", life.index, Payload(allocation=allocation))], START + at)


@pytest.mark.parametrize("kind", ["service", "system", "batch"])
@pytest.mark.parametrize(
    ("status", "event", "message", "is_vault"),
    [
        ("failed", "Killing", LOGIN_FAILED, True),
        ("failed", "Killing", "Template failed: vault.read(secret/data/a): Error making API request.", True),
        ("pending", "Template", "Missing: kv.block(a), vault.read(secret/data/a)", True),
        ("pending", "Template", "Missing: nomad.var.block(vault.read@default.global)", False),
        ("failed", "Killing", "Template failed: kv.block(vault)", False),
    ],
)
def test_a_job_is_without_secrets_until_its_task_runs(kind, status, event, message, is_vault):
    """That holds between two attempts too, however long Nomad waits. Other missing inputs do not blame Vault."""
    life = Life()
    life.job(kind=kind, TaskGroups=[TaskGroup("g", Tasks=[Task("t")])])
    report(life, 1.0, "a1", status, event, message)
    before = life.results(2_000.0)

    report(life, 2_001.0, "a1" if status == "pending" else "a2", "running", "Started", "")
    if kind == "batch":
        report(life, 2_002.0, "a1" if status == "pending" else "a2", "complete", "Started", "")

    name = workload.WITHOUT_SECRETS.name.removeprefix("outrider_job_")
    assert (1 if is_vault else None) == before.get(name)
    assert name not in life.results(2_030.0)
    if kind == "service":
        [(_, cause)] = before["state_seconds"]
        assert is_vault == ("secret from Vault" in cause)


@pytest.mark.parametrize(("message", "is_lost"), [("Cannot connect to any Podman socket.", True), ("disabled", False)])
def test_a_previously_detected_driver_is_unhealthy_while_it_is_undetected(message, is_lost):
    """The client and the exporter both restart in between. No client ever had Java."""
    server = FakeNomad("s1", leads=True)
    node, saved_state = {"ID": "n", "Name": "c", "SchedulingEligibility": "eligible"}, None
    dead = {"podman": {"HealthDescription": message}, "java": {}}
    for status, drivers in (("ready", {"podman": {"Detected": True, "Healthy": True}}), ("down", {}), ("ready", dead)):
        server.lists["/v1/nodes"] = [node | {"Status": status, "Drivers": drivers}]
        world = World(server, saved_state=saved_state).read_all()
        saved_state = decoded(encoded(world.region_state.saved_state()))
        world.close()
    server.close()

    assert [("c", "n", "podman", message)] * is_lost == list(world.of(conditions.DRIVER_UNHEALTHY))


def test_the_expiry_of_the_token_is_still_exported_after_nomad_refuses_it():
    server = FakeNomad("s1", leads=True)
    world = World(server, token="secret", timeout_seconds=30)
    token = b'{"CreateTime": "1970-01-01T00:00:00Z", "ExpirationTime": "1970-01-01T01:00:00Z"}'
    for answer in ((200, token), (403, b"ACL token expired")):
        server.answers["/v1/acl/token/self"] = answer
        CredentialsReader(world.settings, world.reading).step()
    server.close()

    assert {"token": 3_600 - world.clock.wall()} == world.of(exporter.CREDENTIAL_EXPIRATION_SECONDS)
    assert {"token": 3_600} == world.of(exporter.CREDENTIAL_LIFETIME_SECONDS)
