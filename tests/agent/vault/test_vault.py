"""Tasks with Vault, on a real agent with ACLs. The tests follow each other. `make vault` runs them on a real Vault."""

import signal
from pathlib import Path

import pytest

from agent.jobspec.parser import parse_job
from telemetry.catalogue import vault as catalogue
from telemetry.nomad.diagnosis import is_about_vault
from tests.agent.jobs.test_users_files import CONFIG
from tests.agent.vault import vault as vaults
from tests.harness.agents import ACL, ROOT, Agent, Ports, batch_job
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

WEB = parse_job(Path(__file__).with_name("web.nomad.hcl").read_text(), "web.nomad.hcl", {})
TASKS = ("restarted", "signalled", "private")
BLOCKS = """
telemetry {{ prometheus_metrics = true }}
leave_on_interrupt = true
vault {{
  enabled = true
  {place}
  create_from_role = "workloads"
  default_identity {{ aud = ["vault.io"] ttl = "1h" extra_claims {{ place = "${{node.datacenter}}/${{group.name}}" }} }}
}}
"""


@pytest.fixture(scope="module")
def vault(tmp_path_factory):
    """A Vault."""
    vault = vaults.start(tmp_path_factory.mktemp("vault"))
    yield vault
    vault.close()


@pytest.fixture(scope="module")
def agent(tmp_path_factory, vault):
    """An agent that Vault trusts. Its tasks end with the tests."""
    folder, ports = tmp_path_factory.mktemp("agent"), Ports.free()
    config = CONFIG.format(folder=folder, ports=ports) + ACL + BLOCKS.format(place=vault.block)
    with running(Agent(folder, "both", config, ports)) as (agent,):
        vault.trust(agent.bootstrap().url("/.well-known/jwks.json"))
        yield agent
        agent.kill(signal.SIGINT)
        agent.wait(90)


def lines(agent, task, count=0):
    """Return the words of each line that *task* has printed, once there are *count* lines."""

    def found():
        paths = agent.folder.glob(f"data/alloc/*/alloc/logs/{task}.stdout.0")
        return [line.split() for path in paths for line in path.read_text().splitlines()]

    wait_until(lambda: len(found()) >= count, 120, f"line {count} of {task}")
    return found()


def event(agent, job, text):
    """Wait for a task event with *text*; return its message and the state of its task."""

    def found():
        states = [state for each in agent.get(f"/v1/job/{job}/allocations").json() for state in (each["TaskStates"] or {}).values()]  # fmt: skip
        return [
            (e["DisplayMessage"], state) for state in states for e in state["Events"] if text in e["DisplayMessage"]
        ]

    return wait_until(found, 120, f"an event with {text}")[1][0]


def small_job(name, **task):
    job = batch_job(name, 1, "/bin/sh", "-c", "true")
    job["Job"]["TaskGroups"][0]["Tasks"][0] |= task
    return job


def test_each_task_gets_its_own_token_and_waits_for_its_secret(agent, vault):
    """`env` and `disable_file` say where the token is. The path of a KV secret needs no `data/`."""
    vault.put("web/api", key="k")
    assert "" == agent.put("/v1/jobs", {"Job": WEB}).json()["Warnings"]
    waiting, state = event(agent, "web", "Missing: vault.read(secret/web/db)")
    vault.put("web/db", password="first")

    [[_, token, in_file, *rendered]], [[_, signalled]], [[_, private]] = (lines(agent, task, 1) for task in TASKS)

    assert ("pending", True) == (state["State"], is_about_vault(waiting))
    assert (token, ["first", "true", "ca978112"]) == (in_file, rendered)
    assert [{"nomad_job_id": "web", "nomad_task": task, "place": "dc1/g"} for task in TASKS] == [
        vault.claims(each) for each in (token, signalled, private)
    ]
    wait_until(lambda: vault.was_renewed(token), 120, "a renewal")


def test_a_task_that_vault_refuses_fails_with_the_reason(agent):
    """The exporter recognizes the event, as it does Nomad's."""
    agent.put("/v1/jobs", small_job("stranger", Vault={"Role": "absent"}))

    message, state = event(agent, "stranger", 'role "absent" could not be found')

    assert (True, True) == (state["Failed"], is_about_vault(message))
    assert agent.ask(ROOT, "DELETE", "/v1/job/stranger").ok


def test_a_template_needs_the_token_of_its_own_task(agent):
    """Without a vault block the task fails. Vault's policy decides about the secrets of another job."""
    templates = [{"DestPath": "local/f", "EmbeddedTmpl": '{{ secret "secret/data/web/db" }}'}]
    agent.put("/v1/jobs", small_job("without", Templates=templates))
    agent.put("/v1/jobs", small_job("other", Templates=templates, Vault={}))

    event(agent, "without", "the task has no vault block")
    assert "pending" == event(agent, "other", "permission denied")[1]["State"]
    assert all(agent.ask(ROOT, "DELETE", f"/v1/job/{name}").ok for name in ("without", "other"))


def test_tasks_outlive_vault(agent, vault):
    """They keep their tokens, also through a restart of the agent. A new task waits until Vault is back."""
    before = [lines(agent, task) for task in TASKS]
    wait_until(lambda: (1, 0) == (agent.metric(catalogue.UP.name), agent.metric(catalogue.FAILING.name)), 60, "rest")

    vault.seal(sealed=True)
    agent.close()
    agent.start().ready(90).leads()
    agent.put("/v1/jobs", small_job("late", Vault={}))
    waiting, _ = event(agent, "late", "Vault is sealed")
    # Three tokens, three secrets and one login.
    wait_until(lambda: (0, 7) == (agent.metric(catalogue.UP.name), agent.metric(catalogue.FAILING.name)), 60, "metrics")
    assert agent.metric(catalogue.RENEW_TOKEN.name.format("error")) >= len(TASKS)
    vault.seal(sealed=False)

    wait_until(lambda: (1, 0) == (agent.metric(catalogue.UP.name), agent.metric(catalogue.FAILING.name)), 60, "the end")
    event(agent, "late", "Exit Code: 0")
    assert (before, True) == ([lines(agent, task) for task in TASKS], is_about_vault(waiting))
    assert "Vault is unavailable; running tasks keep running" in agent.text()


def test_a_new_token_has_its_change_mode_and_reads_the_secrets_again(agent, vault):
    """No token appears in the log or in an event."""
    old = [lines(agent, task)[0][1] for task in TASKS]
    vault.put("web/db", password="second")
    for token in old:
        vault.revoke(token)

    new = [lines(agent, task, 2)[1] for task in TASKS]

    assert ["start", "signal", "start"] == [each[0] for each in new]
    assert list(TASKS) == [vault.claims(each[1])["nomad_task"] for each in new]
    (file,) = agent.folder.glob("data/alloc/*/restarted/secrets/env")
    wait_until(lambda: "PASSWORD=second" in file.read_text(), 60, "the new secret")
    assert agent.metric(catalogue.RENEW_TOKEN.name.format("failure")) == len(TASKS)
    assert "hvs." not in agent.text() + agent.get("/v1/job/web/allocations").text
    assert "Traceback" not in agent.text()
