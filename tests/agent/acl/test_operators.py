"""An operator's commands on a server and a client with ACLs, with our command line and with Nomad's."""

import base64
import json
import os
import re
import shlex
import subprocess
import sys
import tarfile
import uuid
from pathlib import Path

import psutil
import pytest

from compose.lab.local.settings import default_agent_command
from tests.agent.acl.matrix import POLICIES, output, run, token, written
from tests.agent.acl.provider import SECRET, provider
from tests.harness.agents import ACL, ROOT, batch_job, client_of, server_agents
from tests.harness.cluster import running
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.tools import newest_nomad

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

GOSSIP_KEY, HIDDEN = base64.b64encode(os.urandom(32)).decode(), str(uuid.uuid4())
_SERVER = f"""
log_level = "TRACE"
acl {{ replication_token = "{HIDDEN}" }}
server {{ min_heartbeat_ttl = "1s" heartbeat_grace = "3s" node_gc_threshold = "2s" job_gc_interval = "1s" }}
"""


@pytest.fixture(scope="module")
def agents(tmp_path_factory):
    folder = tmp_path_factory.mktemp("agents")
    [server] = server_agents(folder, 1, ACL + _SERVER)
    server.flags = ("-encrypt", GOSSIP_KEY)
    client = client_of(folder, [server])
    client.file.write_text(client.file.read_text() + ACL)
    with running(server, client.use(ROOT)):
        server.bootstrap()
        wait_until(lambda: server.get("/v1/nodes").json(), 30, "a node")
        yield server, client
        assert not any(
            each in server.text() + client.text() for each in ("Traceback", ROOT, HIDDEN, SECRET, GOSSIP_KEY)
        )


@pytest.fixture(params=["outrider", "nomad"])
def cli(request, agents, tmp_path):
    """Runs a command line and returns what it printed. Its browser follows the link."""
    program = default_agent_command() if request.param == "outrider" else [newest_nomad() or pytest.skip("no Nomad")]
    browser = tmp_path / "xdg-open"
    browser.write_text(
        f'#!/bin/sh\n"{sys.executable}" -c "import requests, sys; requests.get(sys.argv[1])" "$1" >/dev/null &\n'
    )
    browser.chmod(0o755)
    env = os.environ | {"NOMAD_ADDR": agents[0].url(""), "NOMAD_TOKEN": ROOT}
    env |= {"BROWSER": str(browser), "PATH": f"{tmp_path}:{env['PATH']}"}

    def command(line, stdin="", code=0):
        done = subprocess.run(
            [*program, *shlex.split(line)],
            input=stdin,
            env=env,
            cwd=tmp_path,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert code == done.returncode, f"{line}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    return command


def field(title, text):
    return re.search(rf"^{title} += (.*)$", text, re.MULTILINE)[1]


def test_policies_roles_and_tokens(cli):
    """A token gets its rights through a role, and loses them with it."""
    assert "already done" in cli("acl bootstrap", code=1)
    assert 'did you mean "read"?' in cli("acl policy apply p -", 'node { policy = "raed" }', code=1)
    cli("acl policy apply p -", POLICIES["node-read"])
    assert POLICIES["node-read"] in cli("acl policy info p")
    role = field("ID", cli("acl role create -name r -policy p"))
    made = cli("acl token create -name first -role-name r -ttl 1h -global")
    accessor, secret = field("Accessor ID", made), field("Secret ID", made)
    cli(f"acl token update -name second {accessor}")
    assert "second" == field("Name", cli(f"acl token self -token {secret}"))
    assert (True, False) == tuple(map(cli("acl token list").__contains__, (accessor, secret)))
    assert "ready" in cli(f"node status -token {secret}")
    cli(f"acl role delete {role}")
    assert "Permission denied" in cli(f"node status -token {secret}", code=1)


@pytest.mark.parametrize("kind", ["JWT", "OIDC"])
def test_login(cli, kind):
    """A method takes its rules with it when it is deleted."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with provider() as issuer:
        config = json.dumps(issuer.method(kind, f"http://{address}/oidc/callback")["Config"])
        assert SECRET not in cli(
            f"acl auth-method create -name m -type {kind} -max-token-ttl 1h -token-locality local -config '{config}'"
        )
        rule = field(
            "ID", cli("acl binding-rule create -auth-method m -bind-type management -selector 'value.user == ada'")
        )
        how = f"-login-token {issuer.signed()}" if kind == "JWT" else f"-oidc-callback-addr {address}"
        assert "management" == field("Type", cli(f"login -method m {how}"))
    cli("acl auth-method delete m")
    assert rule not in cli("acl binding-rule list")


def test_scheduler_namespaces_pools_and_keys(cli, tmp_path):
    """Each change shows in the command that reads it."""
    for algorithm in ("spread", "binpack"):
        cli(f"operator scheduler set-config -scheduler-algorithm {algorithm}")
        assert algorithm == field("Scheduler Algorithm", cli("operator scheduler get-config"))
    (tmp_path / "n.hcl").write_text(f'name = "team"\ndescription = "{tmp_path.name}"')
    (tmp_path / "p.hcl").write_text(f'node_pool "gpu" {{ description = "{tmp_path.name}" }}')
    cli("namespace apply n.hcl")
    cli("node pool apply p.hcl")
    assert {tmp_path.name} == {
        field("Description", cli(line)) for line in ("namespace status team", "node pool info gpu")
    }
    assert "ready" in cli("node pool nodes default")
    assert cli("operator root keyring rotate -now").splitlines()[1].split()[0] in cli("operator root keyring list")


def test_no_secret_is_in_a_debug_bundle_an_error_or_the_process_list(cli, agents, tmp_path):
    """The bundle has configuration, metrics and log. Nomad's command adds recent events, which hold whole jobs."""
    server, argument = agents[0], str(uuid.uuid4())
    written(server, "/v1/var/hidden", {"Items": {"a": HIDDEN}})
    written(server, "/v1/jobs", batch_job("listed", 0, "/bin/echo", argument))
    seen = cli("operator debug -duration 1s -interval 1s") + cli(f"acl token self -token {HIDDEN}", code=1)
    with tarfile.open(next(tmp_path.glob("*.tar.gz"))) as archive:
        files = {
            each.name: archive.extractfile(each).read().decode(errors="replace") for each in archive if each.isfile()
        }
    seen += "".join(files.values()) + " ".join(psutil.Process(server.process.pid).cmdline())

    assert all(each in seen for each in ("listed", "nomad.runtime.", "BootstrapExpect", "-encrypt ***"))
    assert [] == [each for each in (ROOT, HIDDEN, GOSSIP_KEY) if each in seen]
    assert {Path(name).name for name, text in files.items() if argument in text} <= {"eventstream.json"}
    assert argument not in server.text()


def test_a_server_relays_logs_only_with_the_right(agents):
    """The client checks for itself too. A template does not get what its task may not read."""
    server, client = agents
    written(server, "/v1/acl/policy/logs", {"Name": "logs", "Rules": POLICIES["read-logs"]})
    alloc = run(server, batch_job("says", 1, "/bin/sh", "-c", "echo x > secrets/x; echo hello; sleep 5"))
    path = f"/v1/client/fs/logs/{alloc['ID']}?task=t&type=stdout&plain=true"
    assert "hello" == output(server, alloc)
    assert "prohibited" in server.get(f"/v1/client/fs/cat/{alloc['ID']}?path=t/secrets/x").text
    for agent in agents:
        assert [200, 403] == [
            agent.ask(token(server, name)["SecretID"], "GET", path).status_code for name in ("logs", "x")
        ]
    job = batch_job("spy", 1)
    job["Job"]["TaskGroups"][0]["Tasks"][0]["Templates"] = [
        {"DestPath": "local/v", "EmbeddedTmpl": '{{ nomadVar "hidden" }}'}
    ]
    written(client, "/v1/jobs", job)
    wait_until(lambda: "Permission denied" in server.get("/v1/job/spy/allocations").text, 20, "the refusal")


def test_tokens_survive_a_restore_and_a_restart(agents):
    """A token that is newer than the snapshot is gone."""
    server = agents[0]
    kept, saved, later = (
        token(server, Type="management"),
        server.get("/v1/operator/snapshot"),
        token(server, Type="management"),
    )

    def statuses():
        return [server.ask(each["SecretID"], "GET", "/v1/jobs").status_code for each in (kept, later)]

    assert [200, 200] == statuses()
    assert server.ask(ROOT, "PUT", "/v1/operator/snapshot", data=saved.content).ok
    assert [200, 403] == statuses()
    server.close()
    server.start().ready().leads()
    assert [200, 403] == statuses()


def test_the_scheduler_can_be_paused_and_closed(agents):
    """Only a management token can then register a job, and its evaluation waits."""
    server, path = agents[0], "/v1/operator/scheduler/configuration"
    written(server, "/v1/acl/policy/write", {"Rules": POLICIES["write"]})
    written(server, path, {"PauseEvalBroker": True, "RejectJobRegistration": True})
    assert "disabled" in server.ask(token(server, "write")["SecretID"], "PUT", "/v1/jobs", batch_job("waits")).text
    job = written(server, "/v1/jobs", batch_job("waits"))
    evaluation = f"/v1/evaluation/{job['EvalID']}"
    assert "pending" == server.get(f"{evaluation}?index={job['Index']}&wait=500ms").json()["Status"]

    written(server, path, {})

    wait_until(lambda: server.get(evaluation).json()["Status"] == "complete", 20, "the evaluation")


def test_the_bootstrap_is_reset_by_a_file_on_the_leader(agents):
    """The file works once."""
    server = agents[0]
    index = re.search(r"reset index: (\d+)", server.put("/v1/acl/bootstrap", {}).text)[1]
    Path(server.folder, "data-s1/server/acl-bootstrap-reset").write_text(f"{index}\n")

    assert [200, 400] == [server.put("/v1/acl/bootstrap", {}).status_code for _ in range(2)]


@pytest.mark.parametrize("cli", ["outrider"], indirect=True)
def test_a_purged_client_returns_and_a_dead_one_is_collected(agents, cli):
    """It is down for `node_gc_threshold` first."""
    server, client = agents
    [before] = server.get("/v1/nodes").json()
    cli(f"node purge {before['ID'][:8]}")
    wait_until(
        lambda: any(each["CreateIndex"] > before["CreateIndex"] for each in server.get("/v1/nodes").json()),
        30,
        "it registers",
    )
    client.close()
    wait_until(lambda: '"down"' in server.get("/v1/nodes").text, 30, "it is down")
    wait_until(lambda: not server.get("/v1/nodes").json(), 30, "it is collected")
