"""Records what a release's `serve` stores: `python -m tests.releases.stored_by_serve COMMIT`. Two minutes.

It watches the release's agent while jobs fail. Then the agent collects its garbage, so that only the stored files know
the past. `tests/releases/COMMIT/` gets those files, and in `nomad.json` the agent's answers at the end.
"""

import json
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import requests
from prometheus_client.parser import text_string_to_metric_families

from agent.shared.mounts import unmount_below
from compose.serve.storage.writable import RESERVE_FILE
from tests.harness.agents import batch_job, server_agents
from tests.harness.ports import free_ports
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of

NAMESPACE = "shop"
AGENT_HOST = "127.0.7.1"
"""The address that the agent advertises. No test listens there, so a stored list of agents leads to no other test."""
LISTS = ("/v1/jobs", "/v1/allocations", "/v1/deployments", "/v1/evaluations", "/v1/nodes", "/v1/namespaces")

_PURGED = ("purged", "unplaced")
_SECOND = 10**9
_CLIENT = (
    'client { enabled = true network_interface = "lo" options = { "driver.allowlist" = "raw_exec" } }\n'
    'plugin "raw_exec" { config { enabled = true } }\n'
)
_SETTINGS = """\
cluster: production
servers: [{name: s1, address: "ADDRESS"}]
alertmanager: 127.0.0.1:UNUSED
discovery: http
serve: {history: {logs: true}}
"""


class Watcher:
    """A running `serve`."""

    def __init__(self, port):
        self.url = f"http://127.0.0.1:{port}"

    def get(self, path):
        """Return its answer, or None while it does not listen."""
        with requests.Session() as session, suppress(requests.ConnectionError):
            session.trust_env = False
            return session.get(self.url + path, timeout=30)
        return None

    def jobs(self, *names):
        """Return the values of the metrics *names* in one scrape, each by its job."""
        answer = self.get("/metrics")
        samples = [
            each for found in text_string_to_metric_families(answer.text if answer else "") for each in found.samples
        ]
        return [{each.labels["job"]: each.value for each in samples if each.name == name} for name in names]

    def pages(self):
        """Return the start of the outage for each job with an open page."""
        down, seen, age = self.jobs(
            "outrider_job_down", "outrider_job_outage_seen_seconds", "outrider_job_state_seconds"
        )
        return {job: seen[job] - age[job] for job, wanted in down.items() if wanted}


@contextmanager
def watching(command, nomad, folder):
    """Run `serve` of the `outrider` *command*. It reads the address *nomad*, and stores in *folder*."""
    port, unused = free_ports(2)
    options = ("--listen", f"127.0.0.1:{port}", "--state-dir", folder / "serve")
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        print(_SETTINGS.replace("ADDRESS", nomad).replace("UNUSED", str(unused)), file=file, flush=True)
        process = subprocess.Popen([*command, "serve", "-f", file.name, *options])
        try:
            watcher = Watcher(port)
            wait_until(lambda: watcher.get("/livez"), 60, "serve answers")
            yield watcher
        finally:
            process.terminate()
            process.wait(30)


def _job(name, script="exec sleep 600", *, checked_port=0, **fields):
    """Return a job without deployments, restarts or replacements: Nomad keeps no proof that it has worked."""
    job = batch_job(name, 1, "/bin/sh", "-c", script)["Job"] | {"Namespace": NAMESPACE, **fields}
    (group,) = job["TaskGroups"]
    group["Tasks"][0]["Resources"] = {"CPU": 10, "MemoryMB": 16}
    group["RestartPolicy"] = {"Attempts": 0, "Mode": "fail"}
    group["ReschedulePolicy"] = {"Attempts": 0, "Unlimited": False}
    if job["Type"] == "service":
        group["Update"] = {"MaxParallel": 0}
    if checked_port:
        check = {"Name": "alive", "Type": "tcp", "Interval": 2 * _SECOND, "Timeout": _SECOND}
        group["Networks"] = [{"ReservedPorts": [{"Label": "http", "Value": checked_port}]}]
        group["Services"] = [{"Name": name, "Provider": "nomad", "PortLabel": "http", "Checks": [check]}]
    return {"Job": job}


def _live(agent, watcher):
    """Run the jobs until three of them page, and until the agent has collected every allocation that it can."""
    passes, fails, never = free_ports(3)
    report = 'echo no rows >&2; exit "$NOMAD_META_code"'
    with socket.create_server(("127.0.0.1", passes)):
        with socket.create_server(("127.0.0.1", fails)):
            for body in (
                _job("healthy", checked_port=passes),
                _job("check-fails", checked_port=fails, Meta={"outrider_team": "payments"}),
                _job("never-worked", checked_port=never),
                _job("crashed", "sleep 45; exit 2"),
                _job("unreplaced"),
                _job("purged", "sleep 3; echo cannot reach the database >&2; exit 3"),
                _job("unplaced", Constraints=[{"LTarget": "${node.class}", "RTarget": "gpu"}]),
                _job("report", report, Type="batch", ParameterizedJob={"MetaRequired": ["code"]}),
            ):
                agent.put("/v1/jobs", body).raise_for_status()
            for code in "07":
                agent.put(f"/v1/job/report/dispatch?namespace={NAMESPACE}", {"Meta": {"code": code}}).raise_for_status()
            wait_until(lambda: "crashed" in watcher.jobs("outrider_job_down")[0], 90, "the crash")
        (stopped,) = _read(agent, "/v1/job/unreplaced/allocations")
        agent.put(f"/v1/node/{stopped['NodeID']}/eligibility", {"Eligibility": "ineligible"}).raise_for_status()
        agent.put(f"/v1/allocation/{stopped['ID']}/stop?namespace={NAMESPACE}", {}).raise_for_status()
        for job in _PURGED:
            agent.ask("", "DELETE", f"/v1/job/{job}?namespace={NAMESPACE}&purge=true").raise_for_status()
        wait_until(lambda: len(watcher.pages()) == 3, 90, "the pages")
        agent.put("/v1/system/gc", {}).raise_for_status()
        wait_until(lambda: len(_read(agent, "/v1/allocations")) == 4, 30, "three run, and that of `crashed` stays")
        return {"at": time.time(), "pages": {"serve": watcher.pages()}, **_answers(agent)}


def _read(agent, path):
    return agent.get(f"{path}?namespace={'*' if path in LISTS else NAMESPACE}").json()


def _answers(agent):
    """Return the lists, and the status and body of each other path that a watcher or `why` may ask for."""
    lists = {path: _read(agent, path) for path in LISTS}
    jobs = {*(each["ID"] for each in lists["/v1/jobs"]), *_PURGED}
    parts = ("", "/versions", "/allocations", "/evaluations", "/deployment", "/deployments", "/summary")
    paths = [f"/v1/job/{job}{part}" for job in sorted(jobs) for part in parts]
    paths += [f"/v1/client/allocation/{each['ID']}/checks" for each in lists["/v1/allocations"]]
    answers = {path: agent.get(f"{path}?namespace={NAMESPACE}") for path in (*paths, "/v1/acl/policies")}
    return {"lists": lists, "answers": {path: [each.status_code, each.text] for path, each in answers.items()}}


def _end_jobs(agent):
    """Tasks would outlive the agent."""
    for job in _read(agent, "/v1/jobs"):
        agent.ask("", "DELETE", f"/v1/job/{job['ID']}?namespace={NAMESPACE}")
    wait_until(
        lambda: all(each["ClientStatus"] != "running" for each in _read(agent, "/v1/allocations")), 60, "the end"
    )


def record(commit, out):
    """Write the folder *out* with the code of *commit*."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as ends:
        folder = Path(name)
        ends.callback(unmount_below, folder)
        command = code_of(commit, folder / "code")
        (agent,) = server_agents(folder, 1, _CLIENT)
        config = agent.file.read_text().replace("127.0.0.1", AGENT_HOST)
        agent.file.write_text(config + 'addresses { http = "127.0.0.1" }\n')
        agent.command = lambda: command
        ends.callback(agent.close)
        agent.start().ready().leads()
        wait_until(lambda: agent.put(f"/v1/namespace/{NAMESPACE}", {}).ok, 60, "the namespace")
        ends.callback(_end_jobs, agent)
        (stored := folder / "stored").mkdir()
        address = f"127.0.0.1:{agent.ports.http}"
        with watching(command, address, stored) as watcher:
            seen = _live(agent, watcher)
        (stored / "nomad.json").write_text(json.dumps(seen, indent=1) + "\n")
        for file in (each for each in stored.rglob("*") if each.is_file()):
            assert name.encode() not in file.read_bytes(), f"{file} names a path of this machine"
        shutil.copytree(stored, out, ignore=shutil.ignore_patterns("*.lock", RESERVE_FILE), dirs_exist_ok=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: python -m tests.releases.stored_by_serve COMMIT")
    record(sys.argv[1], Path(__file__).with_name(sys.argv[1]))
