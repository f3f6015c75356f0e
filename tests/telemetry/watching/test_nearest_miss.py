"""A message about a group without a client begins with the clients that came closest.

misses.json has the answers of Nomad 1.11.3, without the fields that are not read.
"""

import json
from pathlib import Path

import msgspec
import pytest

from telemetry.alerting.causes import Cause, CauseKind
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.apis.nomad_api import ApiError
from telemetry.jobs.alerts.briefs import brief_of
from telemetry.jobs.statements import placement_statement
from telemetry.nomad.capacity import read_rooms, read_surveys
from telemetry.nomad.job_bodies import Evaluation, PlacementFailure, telling_evaluations
from telemetry.nomad.nearest_miss import nearest_miss
from tests.compose.why.bodies import allocation, event, version
from tests.compose.why.test_causes import OLD, why
from tests.telemetry.watching.test_quotes import record_of
from tests.telemetry.watching.workload_life import START, Life


class Nomad:
    def __init__(self):
        self.bodies = json.loads(Path(__file__).with_name("misses.json").read_text())
        self.clients = {node["Name"]: node for node in self.bodies["/v1/nodes"]}
        self.bodies["/v1/jobs"] = []
        for node in self.clients.values():
            self.bodies[f"/v1/node/{node['ID']}"] = {"Attributes": {"kernel.name": "linux"}, "Meta": {}}

    def get(self, path, kind, params=None):
        if path not in self.bodies:
            raise ApiError(403, "Permission denied")
        return msgspec.convert(self.bodies[path], kind)

    find = get

    def failure(self, job):
        return msgspec.convert(self.bodies[f"failure of {job}"], PlacementFailure)

    def survey(self, job):
        return read_surveys(self, "default", job, read_rooms(self))["main"]

    def miss(self, job):
        return nearest_miss(self.failure(job), self.survey(job), is_system=job == "logship")


@pytest.fixture
def nomad():
    return Nomad()


@pytest.mark.parametrize(
    ("job", "cause", "step"),
    [
        ("logship", "Client c2 has 136 MB of memory free, and logship needs 300 MB.", "Make room on c2, or lower"),
        ("big", "Client c2 has 136 MB of memory free, and big needs 500 MB.", "Make room on c2, add a client like it"),
        ("shop", "Client c3 has the driver exec, but no Consul.", "Check that Consul runs on c3"),
        ("gateway", 'Client c3 has the class edge, but no host network "vpn".', "Define that host network on c3"),
        ("novol", "Client c2 has the class store, but no host volume absent.", "Check the volume's source"),
        ("spread", "Each suitable client already runs spread, and it sets distinct_hosts.", "Add a client, or lower"),
    ],
)
def test_the_closest_client_is_named_with_what_it_lacks(nomad, job, cause, step):
    miss = nomad.miss(job)

    assert (cause, step) == (miss.cause, miss.step[: len(step)])


@pytest.mark.parametrize(
    ("job", "cause"),
    [
        ("big", "No client fits: memory exhausted."),
        ("shop", "No client fits: those that came closest have no Consul."),
        ("gateway", 'No client fits: missing host network "vpn" for port "p".'),
        ("db", "No client fits: missing compatible host volumes."),
    ],
)
def test_without_further_reads_only_the_nearest_reason_comes_first(nomad, job, cause):
    miss = nearest_miss(nomad.failure(job), None, is_system=False)

    assert cause == miss.cause
    assert miss.evidence.startswith("Other clients were ruled out by: ")


def test_reasons_of_unknown_order_are_all_named():
    failure = PlacementFailure(2, ConstraintFiltered={"${meta.rack} = a": 1, "missing drivers": 1})

    assert "No client fits: constraint ${meta.rack} = a; missing drivers." == (
        nearest_miss(failure, None, is_system=False).cause
    )


@pytest.mark.parametrize("job", ["logship", "big", "shop", "gateway", "novol", "spread", "db"])
@pytest.mark.parametrize("is_read", [False, True])
def test_a_system_job_is_never_told_to_add_a_client(nomad, job, is_read):
    miss = nearest_miss(nomad.failure(job), nomad.survey(job) if is_read else None, is_system=True)
    drain = Cause(CauseKind.DRAIN, "c1")

    brief = brief_of([placement_statement("", "", miss)], drain, None, "default", may_revert=False)

    assert "add a client" not in brief.step.lower()
    assert brief.step.startswith(miss.step)


def claim_on_drained_client(nomad):
    [claim] = nomad.bodies["/v1/volumes/claims"]
    claim["VolumeID"] = "old"
    nomad.clients["c1"] |= {"SchedulingEligibility": "ineligible", "HostVolumes": {"pgdata": {"ID": "old"}}}


def test_a_sticky_claim_is_named_with_its_client_and_a_warning_about_the_data(nomad):
    claim_on_drained_client(nomad)

    miss = nomad.miss("db")

    assert "Client c2 has the volume pgdata, but a sticky claim ties db to c1, which is ineligible." == miss.cause
    assert miss.step.endswith("Delete the claim only if db may start without the data on c1.")


def test_claims_that_cannot_be_read_are_not_blamed(nomad):
    claim_on_drained_client(nomad)
    del nomad.bodies["/v1/volumes/claims"]

    assert "Client c2 has the volume pgdata, but Nomad cannot use it for db." == nomad.miss("db").cause


@pytest.mark.parametrize(
    ("asks_read_only", "cause"),
    [
        (False, "Client c2 has the volume pgdata, but it is read-only, and db asks to write."),
        (True, "Client c2 has the volume pgdata, but Nomad cannot use it for db."),
    ],
)
def test_a_read_only_volume_is_blamed_if_the_job_asks_to_write(nomad, asks_read_only, cause):
    nomad.clients["c2"]["HostVolumes"]["pgdata"] |= {"ID": "", "ReadOnly": True}
    nomad.bodies["/v1/job/db"]["TaskGroups"][0]["Volumes"]["d"] |= {"Sticky": False, "ReadOnly": asks_read_only}

    miss = nomad.miss("db")

    assert (cause, not asks_read_only) == (miss.cause, "read_only = true" in miss.step)


@pytest.mark.parametrize(
    ("reserved", "is_blamed"),
    [("5140", True), ("22, 5000 - 6000", True), ("22,514,5141-6000", False), ("", False), ("a-b", False)],
)
def test_a_port_that_the_client_reserves_is_not_blamed_on_a_job(nomad, reserved, is_blamed):
    nomad.clients["c2"]["ReservedResources"] = {"Networks": {"ReservedHostPorts": reserved}}
    nomad.bodies["/v1/job/big"]["TaskGroups"][0]["Networks"] = [{"ReservedPorts": [{"Value": 5140}]}]
    nomad.bodies["failure of big"]["DimensionExhausted"] = {"network: reserved port collision in=5140": 1}

    miss = nomad.miss("big")

    assert is_blamed == ("Client c2 has port 5140 in reserved_ports, so no job can use it." == miss.cause)
    assert "reserved_ports" in miss.step


def test_a_volume_on_a_lost_client_is_not_to_be_created_again(nomad):
    nomad.clients["c1"] |= {"Status": "down", "NodeClass": "store", "HostVolumes": {"absent": {}}}

    miss = nomad.miss("novol")

    assert ("The host volume absent is on c1, which is down.", "Bring c1 back.") == (miss.cause, miss.step)


def test_a_client_that_an_unread_constraint_may_exclude_is_not_named(nomad):
    nomad.bodies["/v1/job/big"]["Constraints"] = [{"LTarget": "${meta.rack}", "Operand": "regexp", "RTarget": "a"}]
    nomad.bodies["/v1/job/big"]["TaskGroups"][0]["Tasks"][0]["Resources"]["MemoryMB"] = 5_000
    for node in nomad.clients.values():
        del nomad.bodies[f"/v1/node/{node['ID']}"]

    miss = nomad.miss("big")

    assert "No client fits: memory exhausted." == miss.cause
    assert "c1" not in miss.step + miss.evidence


def test_a_token_for_some_namespaces_gets_only_an_upper_bound(nomad):
    del nomad.bodies["/v1/jobs"]

    assert "Client c2 has at most 136 MB of memory free, and big needs 500 MB." == nomad.miss("big").cause


def test_figures_that_contradict_the_scheduler_are_left_out(nomad):
    nomad.bodies["/v1/allocations"] = []

    assert "No client fits: memory exhausted." == nomad.miss("big").cause


def test_the_message_and_why_say_the_same(nomad):
    evaluation = Evaluation("default", "web", "complete", {"g": 1}, {"g": nomad.failure("shop")}, 5, 0, 5)
    surveys = {"g": nomad.survey("shop")}
    life = Life()
    life.job()
    life.workload.take([evaluation], START + 7)
    for now in range(10, 1_000, 20):
        life.workload.evaluate(START + now, evidence=ClusterEvidence(room={("default", "web"): surveys}))

    brief = record_of(life).brief
    answer = why([version(0, 100)], evaluations=(evaluation,), queued={"g": 1}, room=surveys)

    assert "Client c3 has the driver exec, but no Consul." == brief.cause
    assert answer.cause.startswith(brief.cause)
    assert brief.step in answer.notes


def test_why_names_the_old_allocation_from_the_fields_that_a_list_has():
    """A list of allocations has `NextAllocation`, but no `PreviousAllocation`."""
    new = allocation(60, status="pending", TaskStates=None)
    old = allocation(900, [event("Started", 899)], "running", DesiredStatus="stop", NextAllocation=new.ID)

    assert f"Allocation {old.ID[:8]} is still running." in why([version(1, 60), OLD], old, new).cause


@pytest.mark.parametrize("words", ["maximum attempts reached (5)", "evaluation reached delivery limit (3)"])
@pytest.mark.parametrize("is_followed", [False, True])
def test_a_failed_evaluation_is_quoted_until_another_succeeds(words, is_followed):
    evaluations = [
        Evaluation("default", "web", "complete", {"g": 1}, ModifyIndex=4),
        Evaluation("default", "web", "failed", ModifyIndex=5, CreateIndex=5, ID="1234abcd-5", StatusDescription=words),
        *[Evaluation("default", "web", "complete", {"g": 1}, ModifyIndex=6)] * is_followed,
    ]
    life = Life()
    life.job()
    life.workload.take(telling_evaluations(evaluations, 1), START + 7)
    for now in range(10, 1_000, 20):
        life.workload.evaluate(START + now)

    answer = why([version(0, 100)], evaluations=tuple(evaluations), queued={"g": 1})

    expected = f"The scheduler failed: {words}."
    assert [not is_followed] * 2 == [expected == record_of(life).brief.cause, expected in answer.cause]
