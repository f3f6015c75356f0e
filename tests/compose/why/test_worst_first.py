"""`outrider why` begins with the worst trouble, and includes the open alerts of `outrider serve`."""

import json
import re

import msgspec
import pytest
from msgspec.structs import replace

from compose.inspection.why.answer import Answer
from compose.inspection.why.open_alerts import OpenAlert, OpenAlerts
from telemetry.cluster.leadership import LeaderChange
from tests.compose.why import test_causes as causes
from tests.compose.why.bodies import NOW, allocation, crash, event, recorded, show, task, version
from tests.compose.why.test_why_command import firing, nomad, other, why  # noqa: F401

# ruff: noqa: F811

KEYRING = OpenAlert(
    name="NomadKeyringBroken",
    since=1.0,
    effect="Server s1 is missing a root key",
    cause="No such key.",
    is_critical=True,
    about="s1",
    server_logs=("Server s1 logged 9 times: Vault is sealed.",),
)


@pytest.fixture
def calm(nomad):
    nomad.lists["/v1/jobs"] = []
    nomad.answers["/v1/agent/members"] = 200, b"{}"


def served(other, *alerts, **more):
    other.answers["/history"] = 200, msgspec.json.encode(OpenAlerts(alerts=list(alerts), **more))


@pytest.mark.usefixtures("calm")
def test_an_open_alert_of_serve_is_reported_with_its_cause_and_logs(other, why):
    served(other, KEYRING)

    done = why("--history", other.url)

    assert 1 == done.exit_code
    assert "Cause    NomadKeyringBroken: Server s1 is missing a root key. No such key.\n" in done.output
    assert "Logs     Server s1 logged 9 times: Vault is sealed.\n" in done.output


@pytest.mark.usefixtures("calm")
def test_no_problem_is_said_only_after_all_alerts_were_read(other, why):
    def state(*words):
        done = why(*words)
        return done.exit_code, done.output.splitlines()[0].removeprefix("The region ")

    served(other)
    assert (0, "shows no problem.") == state("--history", other.url)
    served(other, is_complete=False)
    assert (1, "is in an unknown state.") == state("--history", other.url)
    other.answers["/history"] = 400, b"an earlier release"
    assert (1, "is in an unknown state.") == state("--history", other.url)
    assert (0, "looks healthy in Nomad's API, but its alerts were not read.") == state()


@pytest.mark.usefixtures("calm")
def test_an_alert_that_both_sources_have_is_listed_once(other, why):
    served(other, KEYRING)
    other.answers["/api/v2/alerts"] = 200, json.dumps([firing(KEYRING.name, "critical", server="s1")]).encode()

    answer = json.loads(why("--json", "--history", other.url, "--alertmanager", other.url).output)

    assert (True, [], []) == (answer["cause"].endswith("fires. No such key."), answer["also"], answer["older"])


@pytest.mark.usefixtures("calm")
def test_an_old_page_comes_before_a_new_warning(other, why):
    served(other, OpenAlert(name="NomadClientDown", since=90_000.0, effect="Client c1 is down"), KEYRING)

    answer = json.loads(why("--json", "--history", other.url).output)

    assert (KEYRING.name, ["NomadClientDown: Client c1 is down."]) == (answer["kind"], answer["also"])


def test_a_service_that_is_down_comes_before_a_warning_even_without_a_page(nomad, other, why):
    show(nomad, "nobin")
    nomad.lists["/v1/jobs"] = [{"ID": "nobin", "Type": "service", "JobSummary": recorded()["nobin"]["summary"]}]
    other.answers["/api/v2/alerts"] = 200, json.dumps([firing("NomadDrainStuck", "warning")]).encode()

    assert 'Job "nobin"' in why("--alertmanager", other.url).output.splitlines()[0]


def test_a_failed_run_does_not_count_as_a_service_that_is_down():
    failed = allocation(100, crash(99, 50))

    answers = [causes.why([version(0, 100, kind=kind)], failed) for kind in ("service", "batch")]

    assert [True, False] == [answer.is_down for answer in answers]


def test_a_job_that_works_is_not_just_healthy_while_its_alert_is_open():
    running = allocation(9_000, [event("Started", 8_999)], "running")

    answer = causes.why([causes.OLD], running, open_alerts=("NomadJobCrashLooping",))

    assert answer.state.endswith("An alert about it is still open: NomadJobCrashLooping.")


def after_lost_events(events):
    waiting = replace(allocation(70, status="pending"), TaskStates={"app": task(events)})
    return causes.why([version(1, 70), causes.OLD], waiting)


def test_a_task_that_never_started_has_been_down_since_its_allocation_was_created():
    pulls = [event("Driver Failure", ago, "Failed to pull `web:9`: manifest unknown") for ago in (15, 10, 5)]

    answer = after_lost_events(pulls)

    assert (NOW - 70, True) == (answer.since, "(1m 10s ago) or earlier." in answer.state)


def test_the_oldest_event_that_nomad_has_kept_is_no_exact_start():
    answer = after_lost_events([*crash(16, 15), *crash(11, 10), *crash(6, 5)])

    assert "or earlier." in answer.state


@pytest.mark.parametrize("status", ["pending", "running", "complete"])
def test_an_allocation_says_that_it_waits_for_its_predecessor(status):
    old = allocation(900, [event("Started", 899)] if status != "pending" else [], status, DesiredStatus="stop")
    new = allocation(60, status="pending", PreviousAllocation=old.ID, TaskStates=None)

    answer = causes.why([version(1, 60), causes.OLD], old, new)

    expected = f"waits for the old one to stop on client client-1. Allocation 00000900 is still {status}."
    assert (status != "complete") == (expected in answer.cause)


@pytest.mark.usefixtures("calm")
def test_a_change_of_leader_is_listed_and_is_no_problem(other, why):
    changes = (
        LeaderChange(at=90.0, leader="s2", previous="s2", leaderless_seconds=65.0),
        *(LeaderChange(at=at, leader="s2", previous="s1") for at in (3.0, 2.0, 1.0)),
    )
    served(other, leader_changes=changes)

    done = why("--json", "--history", other.url)

    assert 0 == done.exit_code
    assert [
        "Server s2 was elected again at 1970-01-01 00:01:30 UTC, after 1m 5s without a leader.",
        "Server s2 took over from s1 as leader at 1970-01-01 00:00:03 UTC.",
        "Server s2 took over from s1 as leader at 1970-01-01 00:00:02 UTC.",
        "The leader changed 4 times within the last hour.",
    ] == [re.sub(r" \(.*\)", "", line) for line in json.loads(done.output)["changed"]]


@pytest.mark.usefixtures("calm")
@pytest.mark.parametrize("about", ["s1", "another name"])
def test_trouble_begins_when_serve_says_and_not_when_the_alert_fired(other, why, about):
    served(other, replace(KEYRING, about=about))
    other.answers["/api/v2/alerts"] = 200, json.dumps([firing(KEYRING.name, "critical", server="s1")]).encode()

    answer = json.loads(why("--json", "--history", other.url, "--alertmanager", other.url).output)

    assert KEYRING.since == answer["since"]


@pytest.mark.usefixtures("calm")
def test_trouble_begins_with_the_first_of_the_alerts_that_came_together(other, why):
    served(other, OpenAlert(name="NomadClientDown", since=70.0, effect="c1 is down"), replace(KEYRING, since=100.0))

    answer = json.loads(why("--json", "--history", other.url).output)

    assert (KEYRING.name, 70.0) == (answer["kind"], answer["since"])


@pytest.mark.usefixtures("calm")
def test_an_incident_has_the_present_title_and_cause_and_not_those_of_its_labels(other, why):
    labels = {"namespace": "default", "incident": "1f", "together": "yes", "about": "Job db is down, and 2 jobs"}
    posted = [firing("NomadJobDown", "critical", exported_job=job, **labels) for job in ("api", "worker")]
    other.answers["/api/v2/alerts"] = 200, json.dumps(posted).encode()
    down = OpenAlert(name="NomadJobDown", since=5.0, effect="", is_critical=True, incident=("1f", "2 jobs are down"))
    served(
        other,
        *(
            replace(down, job=("default", job), about=f"default/{job}", cause=f"{job} exits.")
            for job in ("worker", "api")
        ),
    )

    answer = json.loads(why("--json", "--history", other.url, "--alertmanager", other.url).output)

    assert answer["cause"].startswith("2 jobs are down. worker exits.")


FLAPPING = OpenAlert(
    name="NomadJobDown",
    since=5.0,
    effect="web is down (flapping)",
    is_critical=True,
    job=("default", "web"),
    about="default/web",
    works_again=True,
)


@pytest.mark.usefixtures("calm")
@pytest.mark.parametrize("incident", [None, ("1", "web and api are down")])
def test_a_flapping_job_that_works_is_not_called_down(other, why, incident):
    served(other, replace(FLAPPING, incident=incident))

    done = why("--history", other.url)

    assert 1 == done.exit_code
    assert "Cause    Open alert: default/web works again. It has been flapping" in done.output
    assert " down" not in done.output


@pytest.mark.usefixtures("calm")
def test_a_flapping_job_is_down_while_any_group_is_and_otherwise_comes_last(other, why):
    def kind(*alerts):
        served(other, *alerts)
        return json.loads(why("--json", "--history", other.url).output)["kind"]

    assert "NomadJobDown" == kind(FLAPPING, replace(FLAPPING, works_again=False))
    assert "NomadClientDown" == kind(FLAPPING, OpenAlert(name="NomadClientDown", since=1.0, effect="c1 is down"))


@pytest.mark.usefixtures("calm")
def test_without_serve_a_page_does_not_overrule_a_job_that_is_healthy(other, why, monkeypatch):
    monkeypatch.setattr("compose.inspection.why.cluster._job", lambda *_: Answer(state="It is healthy.", is_well=True))
    page = firing("NomadJobDown", "critical", namespace="default", exported_job="web")
    other.answers["/api/v2/alerts"] = 200, json.dumps([page]).encode()

    assert (
        "It is healthy. NomadJobDown still fires."
        == json.loads(why("--json", "--alertmanager", other.url).output)["cause"]
    )


@pytest.mark.parametrize(("region", "printed"), [("eu", "eu"), ("", "REGION")])
def test_commands_have_the_region_of_serve_while_nomad_does_not_answer(nomad, other, why, region, printed):
    served(other, KEYRING, region=region)
    nomad.close()

    answer = json.loads(why("--json", "--history", other.url).output)

    assert region == answer["region"]
    assert [f"outrider runbook -address {nomad.url} -region {printed} {KEYRING.name}"] == answer["next"]
