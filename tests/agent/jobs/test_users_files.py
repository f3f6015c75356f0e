"""A job file, a variable and the systemd unit on a running agent. The expected values are those of Nomad 1.11.3."""

import configparser
import json
import signal
from importlib.resources import files

import psutil
import pytest
from click.testing import CliRunner

from agent.cli.job_commands import job
from agent.cli.var_commands import var
from tests.harness.agents import ACL, ROOT, Agent, Ports
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

pytestmark = pytest.mark.slow

TASK = """
    task "NAME" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $$ $NOMAD_PORT_http $NOMAD_PORT_OTHER_http; exec sleep 600"]
      }
      service {
        provider = "nomad"
        name     = "NAME"
        port     = "http"
      }
      resources {
        network {
          port "http" {}
        }
      }
    }
"""
JOB = f"""# A comment that only the file has.
variable "v" {{}}
job "pair" {{
  group "g" {{
    scaling {{
      max = 3
      policy {{ cooldown = "1m" }}
    }}
    {TASK.replace("NAME", "front").replace("OTHER", "back")}
    {TASK.replace("NAME", "back").replace("OTHER", "front")}
  }}
}}
"""
CONFIG = """
data_dir = "{folder}/data"
bind_addr = "127.0.0.1"
advertise {{ http = "127.0.0.1" rpc = "127.0.0.1" serf = "127.0.0.1" }}
ports {{ http = {ports.http} rpc = {ports.rpc} serf = {ports.serf} raft = {ports.raft} }}
server {{ enabled = true bootstrap_expect = 1 }}
client {{ enabled = true secrets_tmpfs = false cpu_total_compute = 9000 options {{ "driver.denylist" = "exec,docker" }} }}
plugin "raw_exec" {{ config {{ enabled = true }} }}
"""


@pytest.fixture(scope="module")
def agent(tmp_path_factory):
    """An agent with ACLs that runs the job. `pids` are those of its tasks, and `ports_of` what each task printed."""
    folder, ports = tmp_path_factory.mktemp("files"), Ports.free()
    with running(Agent(folder, "both", CONFIG.format(folder=folder, ports=ports) + ACL, ports)) as (agent,):
        agent.bootstrap()
        agent.ports_of, agent.pids = {}, []
        assert 0 == run(agent, job, "run", "-detach", "-var", "v=a b", "-", stdin=JOB).exit_code
        for name in ("front", "back"):
            _, (pid, *agent.ports_of[name]) = wait_until(lambda name=name: printed(agent, name), 60, "its output")
            agent.pids.append(psutil.Process(pid))
        yield agent


def printed(agent, task):
    return [int(word) for path in agent.folder.glob(f"data/alloc/*/alloc/logs/{task}.stdout.0") for word in path.read_text().split()]  # fmt: skip


def run(agent, group, *words, stdin=None):
    return CliRunner().invoke(group, words, stdin, {"NOMAD_ADDR": agent.url(""), "NOMAD_TOKEN": ROOT})


def test_two_tasks_have_a_port_with_the_same_label(agent):
    """Each task and its service get their own port, and the other task's as TASK_LABEL."""
    offered = [
        wait_until(lambda name=name: agent.get(f"/v1/service/{name}").json(), 30, "a service")[1][0]["Port"]
        for name in ("front", "back")
    ]

    assert {"front": offered, "back": offered[::-1]} == agent.ports_of
    assert offered[0] != offered[1]


def test_an_autoscaler_finds_the_policy_of_a_group(agent):
    """The id stays the same when the job changes, and a request without a token is refused."""
    (listed,) = agent.get("/v1/scaling/policies").json()
    changed = agent.get("/v1/job/pair").json()
    changed["TaskGroups"][0]["Scaling"]["Max"] = 4
    assert agent.put("/v1/jobs", {"Job": changed}).ok
    found = agent.get(f"/v1/scaling/policy/{listed['ID']}").json()
    counts = [
        len(agent.get(f"/v1/scaling/policies?{each}").json()) for each in ("job=pa", "job=pair", "type=hor", "type=v")
    ]

    assert (1, 4, {"cooldown": "1m"}, True) == (found["Min"], found["Max"], found["Policy"], found["Enabled"])
    assert {"Namespace": "default", "Job": "pair", "Group": "g"} == found["Target"]
    assert [0, 1, 1, 0] == counts
    assert 403 == agent.ask("", "GET", f"/v1/scaling/policy/{listed['ID']}").status_code


def test_inspect_prints_the_file_that_was_submitted(agent):
    """The variables go to standard error, so that the output can be run again."""
    shown = run(agent, job, "inspect", "-hcl", "-with-vars", "-version", "0", "pair")

    assert (JOB, True) == (shown.stdout, "-var 'v=a b'" in shown.stderr)
    assert 0 == json.loads(run(agent, job, "inspect", "-json", "-version", "0", "pair").stdout)["Version"]
    assert [404, 400] == [agent.get(f"/v1/job/pair/submission{each}").status_code for each in ("?version=9", "")]


def test_a_variable_makes_the_round_through_its_specification(agent, tmp_path):
    """The index in the output of `var get` guards against a change in between, but not the creation of a copy."""
    (tmp_path / "db.nv.hcl").write_text('path = "app/db"\nitems {\n  user = "reader"\n  n = "5"\n}\n')
    assert 0 == run(agent, var, "put", f"@{tmp_path}/db.nv.hcl", "n=", "k=v").exit_code
    read = run(agent, var, "get", "-out", "json", "app/db").stdout

    codes = [run(agent, var, "put", *each, stdin=read).exit_code for each in (["-", "k=w"], ["-"], ["copy", "-"])]

    assert [0, 1, 0] == codes
    assert [{"user": "reader", "k": each} for each in "wv"] == [
        agent.get(f"/v1/var/{path}").json()["Items"] for path in ("app/db", "copy")
    ]


def test_nomads_commands_learn_that_there_is_no_ui(agent):
    """They print links to /ui unless they find this setting."""
    assert agent.get("/v1/agent/self").json()["config"]["UI"]["ShowCLIHints"] is False


def test_tasks_outlive_a_stop_by_the_systemd_unit(agent):
    """With this unit, systemd signals only the agent. The agent ends with 0, so the stop does not count as a failure."""
    unit = configparser.ConfigParser(interpolation=None)
    unit.read_string(files("agent").joinpath("outrider-agent.service").read_text())
    assert "process" == unit["Service"]["KillMode"]

    agent.kill(signal.Signals[unit["Service"].get("KillSignal", "SIGTERM")])

    assert 0 == agent.wait(60)
    assert all(each.is_running() and each.status() != psutil.STATUS_ZOMBIE for each in agent.pids)
