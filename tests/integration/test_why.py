"""`outrider why` and the history against Outrider's agent, with ACLs."""

import threading
from contextlib import ExitStack

import pytest
import requests
from click.testing import CliRunner

from compose.commands.why import why_command
from compose.install.builder.serve_files import policy_text
from compose.serve.http.server import ServePort
from compose.serve.running.plan import Options, read_plan
from compose.serve.running.service import WatchedRegions
from compose.settings.serve import HistorySettings, ServeSettings
from telemetry.apis.nomad_api import ApiSettings
from telemetry.shared.clock import SystemClock
from tests.drill.jobs import job, with_group, with_job
from tests.harness.agents import ROOT, dev_agent
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def test_a_purged_job_is_explained_to_those_who_may_read_it(tmp_path):
    """Its log lines go only to a token with read-logs, and a token for another namespace gets nothing."""
    with ExitStack() as stack:
        (agent,) = stack.enter_context(running(dev_agent(tmp_path, "acl {\n enabled = true\n}")))
        agent.bootstrap()

        def token(name, rules):
            agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
            return agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]}).json()["SecretID"]

        own = token("serve", policy_text(ServeSettings(history=HistorySettings(logs=True))))
        reader = token("reader", 'namespace "default" {\n capabilities = ["read-job"]\n}')
        stranger = token("stranger", 'namespace "other" {\n policy = "write"\n}')
        servers = f'servers: [{{name: s1, address: "{agent.url("").removeprefix("http://")}"}}]'
        (tmp_path / "o.yaml").write_text(f"cluster: c\n{servers}\nserve: {{history: {{logs: true}}}}")
        server = stack.enter_context(ServePort(("127.0.0.1", 0)))
        plan = read_plan(Options(file=tmp_path / "o.yaml", api=ApiSettings(token=own)))
        server.service = WatchedRegions(plan, tmp_path / "state", SystemClock())
        stack.callback(server.service.stop)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        url = f"http://127.0.0.1:{server.server_address[1]}"

        def register(body):
            assert agent.put("/v1/jobs", with_job(body, Datacenters=["*"])).ok

        def why(secret):
            environment = {"NOMAD_ADDR": agent.url(""), "NOMAD_TOKEN": secret, "OUTRIDER_HISTORY": url}
            return CliRunner().invoke(why_command, ["web"], env=environment, catch_exceptions=False).output

        def history(secret):
            return requests.get(f"{url}/history?namespace=default&job=web", headers={"X-Nomad-Token": secret})

        once = {
            "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False},
        }
        register(job("bystander"))
        stack.callback(
            wait_until, lambda: '"complete"' in agent.get("/v1/job/bystander/allocations").text, 60, "it ends"
        )
        stack.callback(agent.ask, ROOT, "DELETE", "/v1/job/bystander")
        register(with_group(job("web", command=("/bin/sh", "-c", "echo hunter2 >&2; sleep 1; exit 3")), **once))
        wait_until(lambda: "hunter2" in history(own).text, 120, "the history has the log")
        assert 'Cause    Task failure: Task "task" exited with code 3.' in why(reader)

        agent.ask(ROOT, "DELETE", "/v1/job/web?purge=true")
        wait_until(lambda: agent.ask(ROOT, "PUT", "/v1/system/gc") and "from the history" in why(own), 120, "collected")

        assert (True, True) == ("is not in Nomad" in why(own), "Stderr   hunter2" in why(own))
        said = why(reader)
        assert (True, True, False) == ("code 3" in said, "`read-logs`" in said, "hunter2" in said)
        assert [403, 403] == [history(each).status_code for each in (stranger, "")]
