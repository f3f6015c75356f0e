"""A reboot and a restart of Docker. The task events are those of Nomad 1.11.3."""

from types import SimpleNamespace

import msgspec
import pytest

from telemetry.alerting.alerts import JOB_DOWN
from telemetry.alerting.evidence import ClusterEvidence
from telemetry.catalogue.workload import NAMESPACE_SEEN
from telemetry.jobs.policies.durations import REBOOT_SECONDS
from telemetry.jobs.policies.page import GroupState
from telemetry.jobs.visibility import Visibility
from telemetry.jobs.workload import Workload
from telemetry.nomad.job_bodies import Allocation, Payload, Task, TaskEvent, TaskGroup, TaskState
from telemetry.watching.polling.cause_readers import FailureReader
from tests.telemetry.watching.workload_life import START, Life, moment

NO_DOCKER = "Cannot connect to the Docker daemon at unix:///var/run/docker.sock"


class Machine:
    """One client with the Docker jobs a, b and c, which have run for 1,000 s."""

    def __init__(self):
        self.life = Life()
        self.now = 0
        self.booted_at = -5_000
        self.visibility = Visibility(confirmed_at=START)
        self.evidence = ClusterEvidence(names={"n": "nuc"}, ready=("n",), expected=("n",))
        self.events = {job: [] for job in "abc"}
        self.region_state = SimpleNamespace(
            workload=self.life.workload, evidence=self.evidence, visibility=self.visibility
        )
        clock = SimpleNamespace(wall=lambda: START + self.now)
        self.reader = FailureReader(None, SimpleNamespace(region_state=self.region_state, clock=clock))
        self.reader._find = self._answer
        for job in self.events:
            self.life.job(name=job, TaskGroups=[TaskGroup("g", Tasks=[Task("t", Driver="docker")])])
        self.event("abc", "Started")
        self.now = 999
        self.wait(1)

    def _answer(self, path, kind, **_):
        host = {"Timestamp": int((START + self.now) * 1e9), "Uptime": self.now - self.booted_at}
        return msgspec.convert(host, kind) if path == "/v1/client/stats" else None

    def event(self, jobs, kind, **more):
        at = int((START + self.now) * 1e9)
        for job in jobs:
            self.events[job].append(TaskEvent(kind, at, **more))
            self.life.index += 1
            status = "running" if kind == "Started" else "pending"
            started_at = max(event.Time for event in self.events[job] if event.Type == "Started") / 1e9 - START
            allocation = Allocation(
                ID=job,
                Namespace="default",
                JobID=job,
                TaskGroup="g",
                Name=f"{job}.g[0]",
                NodeID="n",
                NodeName="nuc",
                ClientStatus=status,
                DesiredStatus="run",
                ModifyIndex=self.life.index,
                CreateTime=int(START * 1e9),
                ModifyTime=at,
                TaskStates={
                    "t": TaskState(status, StartedAt=moment(started_at), Restarts=1, Events=self.events[job][-10:])
                },
            )
            self.life._apply(self.now, Payload(allocation=allocation))
        return self

    def exit(self, jobs, code):
        self.event(jobs, "Terminated", ExitCode=code)
        return self.event(jobs, "Restarting", RestartReason="Restart within policy")

    def reboot(self, off_seconds=60):
        self.now += off_seconds
        self.booted_at = self.now
        self.visibility.settled_at = START + self.now + 15
        return self

    def wait(self, seconds):
        for _ in range(seconds):
            self.now += 1
            self.reader.step()
            self.life.workload.evaluate(START + self.now, evidence=self.evidence)
        return self

    def pages(self):
        return {each.job[1]: each for each in self.life.workload.alert_store.records() if each.alert == JOB_DOWN.name}

    def state_of(self, job):
        [state] = (each.groups["g"].status.state for key, each in self.life.workload._jobs.items() if key[1] == job)
        return state

    def titles(self):
        return list({page.incident or job: page.about for job, page in self.pages().items()}.values())


SHUTDOWNS = {
    "power loss": lambda: Machine().reboot().exit("a", 255).event("bc", "Failed Restoring Task"),
    "Docker stops before Nomad": lambda: Machine().exit("abc", 143).wait(5).reboot(150),
}


@pytest.mark.parametrize("shutdown", SHUTDOWNS)
def test_jobs_that_come_back_slowly_after_a_reboot_page_nobody(shutdown):
    machine = SHUTDOWNS[shutdown]().wait(20).event("ab", "Started").wait(2).exit("b", 1).wait(80)

    assert {} == machine.event("bc", "Started").wait(300).pages()


@pytest.mark.parametrize("shutdown", SHUTDOWNS)
def test_jobs_that_do_not_come_back_page_together_after_two_minutes(shutdown):
    machine = SHUTDOWNS[shutdown]().wait(1).event("b", "Driver Failure", DisplayMessage=NO_DOCKER)
    assert {} == machine.wait(19).event("a", "Started").wait(99).pages()

    assert ["Client nuc was rebooted: 2 jobs"] == machine.wait(2).titles()
    assert {"b", "c"} == machine.pages().keys()


def test_a_group_is_booting_and_not_paged_until_its_page_opens():
    machine = SHUTDOWNS["power loss"]()
    states = []
    for _ in range(125):
        state = machine.wait(1).state_of("a")
        assert ("a" in machine.pages()) == state.is_paged
        states.append(state)

    assert [GroupState.INTERRUPTED, GroupState.BOOTING, GroupState.DOWN] == list(dict.fromkeys(states))
    assert REBOOT_SECONDS == states.count(GroupState.BOOTING)


def test_a_booting_group_is_stored_in_a_state_that_earlier_releases_know():
    machine = SHUTDOWNS["power loss"]().wait(60)

    assert GroupState.BOOTING is machine.state_of("a")
    assert {GroupState.DOWN} == {group.status.state for group in machine.life.workload.stored()}


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_process_that_starts_late_waits_briefly_for_the_boot_time(is_answered):
    machine = SHUTDOWNS["power loss"]()
    machine.now += 60
    machine.evidence.booted = {}
    machine.visibility.confirmed_at = 0.0
    machine.reader._find = lambda *_, **__: None
    machine.reader.step()
    machine.visibility.confirmed_at = START + machine.now
    assert {} == machine.wait(8).pages()

    if is_answered:
        machine.reader._find = machine._answer

    assert is_answered != bool(machine.wait(2).pages())


def test_the_reboot_is_named_although_nomad_has_dropped_its_events():
    machine = Machine()
    stored = list(machine.life.workload.stored_of(("default", "a")))
    machine.reboot()
    for _ in range(8):
        machine.event("a", "Started").wait(1).exit("a", 1).wait(4)
    machine.life.workload = machine.region_state.workload = Workload(stored=stored)
    machine.life.index = 0
    machine.life.job(name="a")

    assert {} == machine.event("a", "Started").wait(1).exit("a", 1).wait(70).pages()
    assert "Client nuc was rebooted" in machine.wait(40).pages()["a"].cause


def test_a_failure_long_before_a_reboot_gets_the_grace_but_is_not_blamed_on_it():
    machine = Machine().exit("a", 1).wait(5).reboot(3_600)

    assert {} == machine.wait(119).pages()
    assert "reboot" not in machine.wait(2).pages()["a"].cause


def test_a_job_that_has_worked_since_the_reboot_pages_as_usual():
    machine = SHUTDOWNS["power loss"]().wait(5).event("abc", "Started").wait(40).exit("a", 1)

    assert "reboot" not in machine.wait(31).pages()["a"].cause


def test_a_restart_of_docker_is_named_and_delays_no_page():
    machine = Machine().exit("a", 0).exit("b", 1).wait(10).exit("c", 137)

    assert ["Docker was stopped or restarted on client nuc: 3 jobs"] == machine.wait(21).titles()


def test_a_task_that_starts_before_docker_is_back_is_in_the_same_incident():
    machine = Machine().exit("ab", 143).wait(10).exit("c", 137).wait(6)

    machine.event("a", "Driver Failure", DisplayMessage=NO_DOCKER).wait(40)

    assert ["Docker was stopped or restarted on client nuc: 3 jobs"] == machine.titles()


@pytest.mark.parametrize("codes", [(137, 137), (137, 1, 1)])
def test_docker_is_not_blamed_if_a_container_survives_or_the_others_crash(codes):
    machine = Machine()
    for job, code in zip("abc", codes, strict=False):
        machine.exit(job, code)

    assert "Docker" not in machine.wait(31).pages()["a"].cause


@pytest.mark.parametrize("is_waiting", [True, False])
def test_no_namespace_counts_as_fully_seen_while_pages_wait_for_the_boot_times(is_waiting):
    """The rules would resolve a page that has no record here."""
    machine = Machine().wait(60)
    workload, now = machine.life.workload, START + machine.now
    machine.evidence.boots_asked_at = now if is_waiting else None

    workload.evaluate(
        now,
        visibility=Visibility(lost=None, confirmed_at=now, watched=frozenset({"default"})),
        evidence=machine.evidence,
    )

    assert is_waiting != any(sample[0] is NAMESPACE_SEEN for sample in workload._pages)
