"""What `outrider deploy` plans, writes and removes."""

import json
from itertools import chain, repeat
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from compose.commands.deploy import deploy_group
from compose.deploy import deployment, rollout
from compose.deploy.cluster import Cluster
from compose.deploy.errors import DeployError
from compose.deploy.steps import OPERATORS_VARIABLE, OWN_VARIABLE, Planner
from compose.settings.file import parse_settings
from telemetry.shared.clock import ManualClock
from tests.compose.deploy.world import FakeNomad, node

PLAIN = 'cluster: prod\nservers: [{name: s1, address: "10.0.0.11:4646"}]\n'
HOOK = {"webhook": "https://example.com/s3cret"}


@pytest.fixture(autouse=True)
def _without_generated_files(monkeypatch):
    monkeypatch.setattr(deployment, "artefacts", lambda settings: {})


def waiting():
    clock = ManualClock()
    return rollout.Waiting(clock, clock.advance)


def planned(nomad, text=PLAIN, secrets=None):
    return deployment.plan(Cluster(nomad, "default"), parse_settings(text), "outrider.yaml", secrets or {}, waiting())


def applied(nomad, text=PLAIN, secrets=None):
    plan = planned(nomad, text, secrets)
    for step in plan.steps:
        step.run()
    return plan.settings


def destroyed(nomad, volume, *, deletes_data):
    cluster = Cluster(nomad, "default")
    for step in Planner(cluster, cluster.deployed(), waiting()).destroying(volume, deletes_data=deletes_data):
        step.run()


def test_planning_changes_nothing_and_shows_no_secret():
    """The operator reads the plan before anything is written."""
    nomad = FakeNomad(node("c1"))

    plan = planned(nomad, secrets=HOOK)

    assert {} == nomad.stored
    assert ["+ ACL", "+ hos", "+ var", "+ job"] == [step.line[:5] for step in plan.steps]
    assert "s3cret" not in str([(step.line, step.details) for step in plan.steps]) + plan.settings.source


def test_a_second_run_has_nothing_to_do_until_a_secret_changes():
    """The addresses that the first run wrote do not change the job; a secret does, and is only in the variable."""
    nomad = FakeNomad(node("c1"))
    addresses = dict.fromkeys(("serve", "prometheus", "alertmanager", "grafana"), "10.0.0.5:1")
    text = deployment.with_addresses(applied(nomad, secrets=HOOK), addresses)
    assert [] == planned(nomad, text).steps == planned(nomad, text, HOOK).steps
    assert [f"/v1/var/{OWN_VARIABLE}"] == [path for path, body in nomad.stored.items() if "s3cret" in json.dumps(body)]

    nomad.put(f"/v1/var/{OPERATORS_VARIABLE}", {"Items": {"webhook": "https://example.com/new"}})

    assert ["~ job"] == [step.line[:5] for step in planned(nomad, text).steps]
    with pytest.raises(DeployError, match="--webhook would have no effect"):
        planned(nomad, text, HOOK)


def test_a_failed_deployment_is_tried_again():
    """The operator builds the missing image and runs the same command; once it works, nothing is left to do."""
    nomad = FakeNomad(node("c1"))
    text = applied(nomad).source
    nomad.stored["/v1/job/outrider/deployments"] = [{"JobVersion": 0, "CreateIndex": 1, "Status": "failed"}]

    assert ["~ job"] == [step.line[:5] for step in planned(nomad, text).steps]
    applied(nomad, text)
    del nomad.stored["/v1/job/outrider/deployments"]
    assert [] == planned(nomad, text).steps


def test_the_job_goes_to_a_client_with_room_that_is_no_server():
    """Docker comes before exec, and a server is the last choice and gets a warning."""
    nomad = FakeNomad(node("s1"), node("a", drivers=["exec"]), node("t1"), node("t2"))
    nomad.full = {"t1"}
    assert "t2" == planned(nomad).settings.deploy.client

    nomad.full = {"t1", "t2"}
    assert any("s1, is also a server" in each for each in planned(nomad).warnings)

    nomad.full = {"t1", "t2", "s1", "a"}
    with pytest.raises(DeployError, match="cannot place the job: on t1, memory is exhausted"):
        planned(nomad)


def test_an_older_nomad_gets_a_token_and_a_sticky_disk():
    """The token is made once, and the data is not deleted without --delete-data."""
    nomad = FakeNomad(node("c1", "1.6.3"))

    settings = applied(nomad)

    assert {"nomad_token": "made-secret"} == nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]
    assert ("", []) == (settings.deploy.volume, planned(nomad, settings.source).steps)
    with pytest.raises(DeployError, match="sticky ephemeral disk"):
        destroyed(nomad, "", deletes_data=False)
    destroyed(nomad, "", deletes_data=True)
    assert {} == nomad.stored


def test_destroy_keeps_the_data_and_the_operators_variable():
    """A later run without the settings returns to the client that has the data."""
    nomad = FakeNomad(node("a"), node("b"))
    nomad.put(f"/v1/var/{OPERATORS_VARIABLE}", {"Items": {"x": "y"}})
    applied(nomad, PLAIN + "deploy: {client: b}\n", HOOK)

    destroyed(nomad, "outrider", deletes_data=False)

    assert ["var", "volume"] == [path.split("/")[2] for path in nomad.stored]
    assert "b" == planned(nomad).settings.deploy.client
    destroyed(nomad, "outrider", deletes_data=True)
    assert [f"/v1/var/{OPERATORS_VARIABLE}"] == list(nomad.stored)


def test_a_saved_secret_is_uploaded_as_a_clean_one(tmp_path):
    """A missing or empty file is refused before anything changes."""
    nomad, file = FakeNomad(node("c1")), tmp_path / "pd.key"
    text = f"{PLAIN}receivers: [{{name: p, pagerduty: {{routing_key_file: {file}}}}}]\n"
    with pytest.raises(DeployError, match="add the item pd_key"):
        planned(nomad, text)
    file.write_text("\n")
    with pytest.raises(DeployError, match="is empty"):
        planned(nomad, text)
    file.write_bytes("abc\r\n".encode("utf-16"))

    applied(nomad, text)

    assert {"pd_key": "abc"} == nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]


def test_the_dead_mans_switch_gets_only_the_heartbeat():
    """Without it and without a receiver, the plan warns of both."""
    nomad = FakeNomad(node("c1"))

    plan = planned(nomad, secrets={"dead_mans_switch": "https://example.com/ping", **HOOK})

    assert [(True, ())] == [(each.watchdog, each.severities) for each in plan.settings.rules.receivers[1:]]
    assert (1, 3) == (len(plan.warnings), len(planned(nomad).warnings))


@pytest.mark.parametrize(
    ("more", "version", "said"),
    [
        ("deploy: {client: nope}", "1.11.3", "client 'nope' was not found"),
        ("deploy: {namespace: default, volume: big}", "1.9.7", "has no host volume 'big'"),
        ("receivers: [{name: a, existing: {receiver: b}}]", "1.11.3", "your existing Alertmanager"),
        ("", "1.5.0", "needs 1.6 or newer"),
    ],
)
def test_what_cannot_work_is_refused(more, version, said):
    """The error names the cause."""
    with pytest.raises(DeployError, match=said):
        planned(FakeNomad(node("c1", version)), PLAIN + more)


def test_a_job_of_somebody_else_is_left_alone():
    """Neither a deployment nor --destroy touches a job that merely has our name."""
    nomad = FakeNomad(node("c1"))
    nomad.stored["/v1/job/outrider"] = {"Meta": None}

    with pytest.raises(DeployError, match="Outrider did not create"):
        Cluster(nomad, "default").deployed()


@pytest.mark.parametrize(
    "words", [["--slack", "s3cret"], ["--pagerduty", "https://s3cret"], ["--webhook", "http://[s3cret"]]
)
def test_a_wrong_secret_is_refused_and_not_repeated(words):
    """It is refused before any agent is asked."""
    result = CliRunner().invoke(deploy_group, words)

    assert (1, True, False) == (result.exit_code, "cannot be used" in result.output, "s3cret" in result.output)


def test_old_restarts_are_no_crash():
    """A task that restarted last week does not fail today's run."""
    events = [
        {"Type": "Terminated", "DisplayMessage": "Exit Code: 2", "ExitCode": 2},
        {"Type": "Restarting", "DisplayMessage": "in 2s", "RestartReason": "Restart within policy"},
    ]
    allocation = {"ID": "a", "TaskStates": {"serve": {"Failed": False, "Restarts": 5, "Events": events}}}
    allocation |= dict.fromkeys(("Namespace", "JobID", "TaskGroup", "Name", "ClientStatus", "DesiredStatus"), "")

    assert None is rollout.crashed_task(allocation, rollout.restarts_of([allocation]))
    assert ("serve", 'Task "serve" exited with code 2.') == rollout.crashed_task(allocation, {})


@pytest.mark.parametrize(("refusals", "note"), [(5, "cannot scrape s1: refused"), (1_000, "cannot connect to")])
def test_a_prometheus_that_listens_late_is_waited_for(monkeypatch, refusals, note):
    """Only one that never answers counts as out of reach. An agent that is down is a note, not a failure."""
    target = {"labels": {"instance": "s1"}, "discoveredLabels": {"__address__": "s:1"}, "health": "down"}
    body = {"data": {"activeTargets": [target | {"lastError": "refused"}]}}
    answers = chain([None] * refusals, repeat(SimpleNamespace(status_code=200, json=lambda: body)))
    monkeypatch.setattr(rollout, "_answer", lambda session, url: next(answers))

    [said] = rollout.ready({"prometheus": "h:1"}, "", waiting())

    assert note in said
