"""What `outrider deploy` plans, writes and removes."""

import json
from contextlib import nullcontext
from itertools import chain, repeat
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from compose.commands import deploy as command
from compose.commands.deploy import deploy_group
from compose.install.deploy import deployment, rollout
from compose.install.deploy.cluster import Cluster
from compose.install.deploy.errors import DeployError
from compose.install.deploy.steps import OPERATORS_VARIABLE, OWN_VARIABLE, Planner
from compose.settings.file import parse_settings
from telemetry.shared.clock import ManualClock
from tests.certificates import Authority
from tests.compose.deploy.world import FakeNomad, node

PLAIN = 'cluster: prod\nservers: [{name: s1, address: "10.0.0.11:4646"}]\n'
HOOK = {"webhook": "https://example.com/s3cret"}


@pytest.fixture(autouse=True)
def _without_generated_files(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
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

    assert ({}, []) == (nomad.stored, [*Path().iterdir()])
    assert ["+ fil", "+ ACL", "+ hos", "+ ACL", "+ var", "+ job"] == [step.line[:5] for step in plan.steps]
    assert "s3cret" not in str([(step.line, step.details) for step in plan.steps]) + plan.settings.source


def test_a_second_run_has_nothing_to_do_until_a_secret_changes():
    """The addresses that the first run wrote do not change the job; a secret is a reload, and is only in the variable."""
    nomad = FakeNomad(node("c1"))
    addresses = dict.fromkeys(("serve", "prometheus", "alertmanager", "grafana"), "10.0.0.5:1")
    text = deployment.with_addresses(applied(nomad, secrets=HOOK), addresses)
    assert [] == planned(nomad, text).steps == planned(nomad, text, HOOK).steps
    assert [f"/v1/var/{OWN_VARIABLE}"] == [path for path, body in nomad.stored.items() if "s3cret" in json.dumps(body)]

    assert ["~ rel"] == [step.line[:5] for step in planned(nomad, text, {"webhook": "https://example.com/b"}).steps]
    nomad.put(f"/v1/var/{OPERATORS_VARIABLE}", {"Items": {"webhook": "https://example.com/new"}})

    assert [] == planned(nomad, text).steps, "the job follows that variable by itself"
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


def test_a_windows_client_is_never_chosen():
    windows = node("a") | {"Drivers": {"docker": {"Healthy": True, "Attributes": {"driver.docker.os_type": "windows"}}}}

    assert ["b"] == list(planned(FakeNomad(windows, node("b"))).settings.deploy.clients)
    with pytest.raises(DeployError, match="Linux client"):
        planned(FakeNomad(windows))


def test_an_older_nomad_gets_a_token_and_a_sticky_disk():
    """The token is made once, and the data is not deleted without --delete-data."""
    nomad = FakeNomad(node("c1", "1.6.3"))

    settings = applied(nomad)

    assert "made-secret" == nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]["nomad_token"]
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

    assert "abc" == nomad.stored[f"/v1/var/{OWN_VARIABLE}"]["Items"]["pd_key"]


def test_the_dead_mans_switch_gets_only_the_heartbeat():
    """Without it and without a receiver, the plan warns of both."""
    nomad = FakeNomad(node("c1"))

    plan = planned(nomad, secrets={"dead_mans_switch": "https://example.com/ping", **HOOK})

    assert [(True, ())] == [(each.watchdog, each.severities) for each in plan.settings.rules.receivers[1:]]
    assert (2, 4) == (len(plan.warnings), len(planned(nomad).warnings))


@pytest.mark.parametrize(
    ("more", "version", "said"),
    [
        ("deploy: {client: nope}", "1.11.3", "client 'nope' was not found"),
        ("deploy: {namespace: default, volume: big}", "1.9.7", "has no host volume 'big'"),
        ("receivers: [{name: a, existing: {receiver: b}}]", "1.11.3", "your existing Alertmanager"),
        ("", "1.5.0", "needs 1.6 or newer"),
    ],
)
def test_an_impossible_deployment_is_refused(more, version, said):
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
    "words",
    [
        ["--slack", "s3cret"],
        ["--pagerduty", "https://s3cret"],
        ["--webhook", "http://[s3cret"],
        ["--ntfy", "https://s3cret.example.com/"],
        ["--ntfy", "ntfys://example.com/s3cret"],
        ["--telegram", "s3cret"],
        ["--discord", "s3cret"],
    ],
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
    monkeypatch.setattr(rollout, "_answer", lambda session, url, **_: next(answers))

    [said] = rollout.ready({"prometheus": "h:1"}, "", waiting())

    assert note in said


def three_clients():
    return FakeNomad(*(node(f"c{each}", address=f"127.0.0.{each}") | {"NodePool": "ops"} for each in (1, 2, 3)))


def test_a_new_job_has_two_copies_and_a_login_even_after_the_files_are_lost():
    """They go to the clients that have room, in their pool, and are updated one at a time."""
    nomad = three_clients()
    nomad.full = {"c2"}
    deploy = applied(nomad).deploy
    job, password = nomad.stored["/v1/job/outrider"], Path(deploy.password_file).read_text()
    Path(deploy.password_file).unlink()

    assert (("c1", "c3"), "ops") == (deploy.clients, job["NodePool"])
    assert [(2, 1)] == [(each["Count"], each["Update"]["MaxParallel"]) for each in job["TaskGroups"]]
    assert (deploy, password) == (applied(nomad).deploy, Path(deploy.password_file).read_text())


def test_a_job_that_exists_keeps_its_copy_and_its_open_ports():
    """The plan names the one step for each."""
    nomad = three_clients()
    applied(nomad, PLAIN + "deploy: {copies: 1, login: false}")

    plan = planned(nomad)

    assert [] == plan.steps
    assert all(step in str(plan.warnings) for step in ("--copies 2", "--login", "--dead-mans-switch"))
    assert ("c1", "c2") == planned(nomad, PLAIN + "deploy: {copies: 2}").settings.deploy.clients


@pytest.mark.parametrize(("first", "is_signed"), [("", True), ("serve: {signed_links: false}", False)])
def test_only_a_new_job_gets_signed_links_and_it_keeps_them_without_the_file(first, is_signed):
    nomad = three_clients()

    assert is_signed == applied(nomad, PLAIN + first).serve.signed_links
    again = planned(nomad).settings.serve
    assert is_signed == bool(again and again.signed_links)


def test_a_threshold_is_a_reload_also_during_a_drain():
    """A restart would then stop the last copy. A reload that fails is taken back."""
    nomad = three_clients()
    text = applied(nomad).source + "rules: {NomadCommitSlow: {limit: 1s}}\n"
    job, nomad.fixed["/v1/nodes"][0]["SchedulingEligibility"] = nomad.stored["/v1/job/outrider"], "ineligible"

    applied(nomad, text, HOOK)

    assert job is nomad.stored["/v1/job/outrider"]
    with pytest.raises(DeployError, match="c1 is down or ineligible"):
        planned(nomad, text.replace("deploy:\n", "deploy:\n  retention: 1d\n"))
    copy = {"ID": "a", "NodeID": "id-c2", "NodeName": "c2", "ClientStatus": "running", "DesiredStatus": "run"}
    nomad.fixed["/v1/job/outrider/allocations"] = [copy | {"TaskGroup": "monitoring", "CreateIndex": 1}]
    nomad.get_text = lambda *_: ""
    with pytest.raises(DeployError, match="taken back"):
        applied(nomad, text.replace("1s", "2s"), {"webhook": "https://example.com/b"})
    assert [] == planned(nomad, text, HOOK).steps


def test_memory_and_disk_grow_with_the_cluster():
    """A value of the operator's stays."""
    nomad = FakeNomad(node("c1"))
    nomad.fixed["/v1/jobs"] = [{"JobSummary": {"Summary": {"g": {"Running": 4}}}}] * 2000

    deploy = planned(nomad, PLAIN + "deploy: {serve: {memory: 300}}").settings.deploy

    assert ([300, 4096], 64) == ([each.memory_mb for each in deploy.programs[:2]], deploy.retention_gb)


@pytest.mark.parametrize(
    ("words", "lost"), [("--client c3", "that it has on client c1"), ("--destroy --delete-data", "with its data")]
)
def test_a_dry_run_shows_the_loss_and_changes_nothing(monkeypatch, words, lost):
    """It asks nothing, and exits with 0."""
    nomad, file = three_clients(), Path("outrider.yaml")
    file.write_text(applied(nomad).source)
    before = dict(nomad.stored), file.read_text()
    monkeypatch.setattr(command, "_connected", lambda *_, **__: nullcontext(nomad))

    done = CliRunner().invoke(deploy_group, f"--dry-run {words}")

    assert (0, True) == (done.exit_code, lost in done.output), done.output
    assert before == (nomad.stored, file.read_text())


def test_a_certificate_must_name_both_clients(tmp_path):
    """With another one, the job would run and deliver no alert."""
    files = Authority(tmp_path).certificate("client", addresses=("127.0.0.3",))
    text = f"{PLAIN}deploy:\n  cert_file: {files.certificate}\n  key_file: {files.key}\n  ca_file: {files.ca}\n"

    assert planned(three_clients(), text + "  client: c1\n  second_client: c3\n").steps
    with pytest.raises(DeployError, match=r"for the IP address 127\.0\.0\.2"):
        planned(three_clients(), text)


def test_the_running_task_keeps_its_rights_while_the_job_gets_a_token():
    """It would be blind until it is replaced, and for good if Nomad reverts the job."""
    nomad = FakeNomad(node("c1"))
    applied(nomad, PLAIN + "deploy: {identity: true}")

    assert not applied(nomad).deploy.has_identity
    assert nomad.stored["/v1/acl/policy/outrider-deploy"]["JobACL"]


@pytest.mark.parametrize("driver", ["docker", "exec"])
def test_options_add_ntfy_discord_and_telegram_without_showing_a_secret(driver, monkeypatch):
    Path("outrider.yaml").write_text(PLAIN)
    monkeypatch.setattr(command, "_connected", lambda *_, **__: nullcontext(FakeNomad(node("c1", drivers=(driver,)))))
    urls = "--ntfy https://:s3cret@example.com/s3cret --discord https://example.com/s3cret"

    done = CliRunner().invoke(deploy_group, f"--dry-run {urls} --telegram 1:s3cret --telegram-chat -42")

    assert (0, False) == (done.exit_code, "s3cret" in done.output), done.output
    assert "ntfy: {url_file: /alloc/secrets/ntfy}" in done.output
    assert "discord: {webhook_url_file: /alloc/secrets/discord}" in done.output
    assert "telegram: {bot_token_file: /alloc/secrets/telegram, chat_id: -42}" in done.output


def test_a_telegram_chat_is_needed_once_and_never_ignored():
    token = {"telegram": "1:s3cret"}

    def settings_after(text, secrets, chat):
        cluster = Cluster(FakeNomad(node("c1")), "default")
        return deployment.plan(cluster, parse_settings(text), "outrider.yaml", secrets, waiting(), chat).settings.source

    saved = settings_after(PLAIN, token, -42)

    assert saved == settings_after(saved, token, None) == settings_after(saved, token, -42)
    for secrets, chat in ((token, None), ({}, -42)):
        with pytest.raises(DeployError, match="needs both"):
            settings_after(PLAIN, secrets, chat)
    with pytest.raises(DeployError, match="change its `chat_id`"):
        settings_after(saved, token, 7)


def test_a_second_copy_is_not_advised_without_a_second_client():
    warnings = str(planned(FakeNomad(node("c1"))).warnings)

    assert (True, False) == ("With one copy" in warnings, "--copies" in warnings)


@pytest.mark.parametrize("had_grafana", [True, False])
def test_the_link_to_grafana_ends_with_the_grafana_of_the_job(had_grafana):
    """The operator's own Grafana can run on the same machine."""
    nomad = FakeNomad(node("c1"))
    without = PLAIN + "deploy: {grafana: {enabled: false}}\n"
    applied(nomad, PLAIN if had_grafana else without)

    plan = planned(nomad, without + "prometheus: 'h:9090'\nlinks: {dashboard: 'http://h:3000/d/outrider-cluster'}")

    assert had_grafana != bool(plan.settings.rules.links.dashboard_url)
