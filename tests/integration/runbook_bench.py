"""A watched cluster of real Nomad agents, with ACLs, on which the commands of runbooks are run, and what faults do to it."""

import os
import subprocess
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import requests
import yaml

from alert_rules.choices.settings import Choice
from alert_rules.model.rule_types import plain
from alert_rules.rule_set import rule_set
from compose.install.builder.generate import build
from compose.settings.file import load_settings
from compose.tools import Tool, find_tool
from telemetry.catalogue.verdicts import ALERT_PENDING
from tests.drill.disks import Disks
from tests.harness.cluster import FAST, behind_relays, local_settings, watched
from tests.harness.ports import free_port
from tests.harness.waiting import wait_until
from tests.integration import runbook_jobs

NOWHERE = "127.0.0.1:1"
"""Nobody listens there."""

COMMAND_SECONDS_MAX = 240
CALL_SECONDS_MAX = 30
SHOWN_SECONDS_MAX = 120
"""How long a fault may take to show, and its end to be over; on a quiet machine it is 1 to 50 s."""

TOKEN = str(uuid.uuid4())


class Proxy:
    """Stands in front of an agent's metrics: a cache that gives one old answer, or something that makes it late."""

    def __init__(self):
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._body = b""
        self._seconds = 0.0
        self._server = None

    def freeze(self, url):
        """Always give what *url* says now."""
        self._body = _metrics(url).encode()
        self._seconds = 0.0

    def slow_down(self, url, seconds, series):
        """Give what *url* says now and so many *series* more, *seconds* late."""
        more = "".join(f'nomad_nomad_job_summary_running{{exported_job="{number}"}} 1\n' for number in range(series))
        self._body = (_metrics(url) + more).encode()
        self._seconds = seconds

    def start(self):
        """Listen."""
        proxy, wait = self, threading.Event().wait

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                wait(proxy._seconds)
                self.send_response(200)
                self.send_header("Content-Type", "text/plain; version=0.0.4")
                self.send_header("Content-Length", str(len(proxy._body)))
                self.end_headers()
                with suppress(OSError):
                    self.wfile.write(proxy._body)

            def log_message(self, *_):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def stop(self):
        """Listen no more."""
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()


def _call(method, url, **options):
    """Call *url* past any proxy that the environment names."""
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, url, timeout=CALL_SECONDS_MAX, headers={"X-Nomad-Token": TOKEN}, **options)


def _get(url, **options):
    answer = _call("GET", url, **options)
    answer.raise_for_status()
    return answer


def _metrics(url):
    return _get(f"{url}/v1/metrics?format=prometheus").text


class Bench:
    """The cluster with everything a fault needs; `ask` runs a command as an operator would.

    *variables* are the URLs that the faults use. *instances* are those that a fault has hit, by a name of its choice.
    """

    def __init__(self, directory: Path, nomad: Path, *, with_disks: bool):
        self.directory = directory
        self.disks = Disks(directory / "disks")
        if with_disks:
            self.disks.prepare()
        self.web_breaker = directory / "broken"
        self.token_file = directory / "token"
        self.token_file.write_text(TOKEN)
        access = {"acl_token": TOKEN, "exporter_token_file": self.token_file}
        settings = local_settings(
            directory / "cluster", serve=True, clients=3, raft_multiplier=2, nomad=nomad, **access, **FAST
        )
        launchers = self.disks.launchers(agent.name for agent in settings.server_agents) if with_disks else {}
        self.settings, self.network = behind_relays(replace(settings, launchers=launchers), self._pids)
        self.cluster, self._ends = None, ExitStack()
        self.proxy = Proxy()
        self.pause = threading.Event().wait
        self.variables = {
            "NOMAD_ADDR": self.agent_url("server-1"),
            "PROMETHEUS": f"http://127.0.0.1:{self.settings.prometheus_port}",
            "ALERTMANAGER": f"http://127.0.0.1:{self.settings.alertmanager_port}",
        }
        self.instances = {name.lower(): url.removeprefix("http://") for name, url in self.variables.items()}
        self._path = self._programs(directory / "bin")
        self._shipped = self.node_id = ""
        self._jobs = 0

    def _programs(self, folder):
        """Make a folder with the programs that pages name."""
        folder.mkdir()
        (folder / "nomad").symlink_to(self.settings.nomad)
        (folder / "outrider").symlink_to(self.settings.agent_command[0])
        for tool in (Tool.PROMTOOL, Tool.AMTOOL):
            # As the cluster finds its own: of the same version.
            (folder / tool.value[0]).symlink_to(find_tool(tool, self.settings.tools).resolve())
        return f"{folder}:{os.environ.get('PATH', '')}"

    def _pids(self):
        return self.cluster.agent_pids()

    def start(self):
        """Start everything and wait until it is watched."""
        self._ends.enter_context(self.network)
        self._ends.callback(self.proxy.stop)
        self.proxy.start()
        self.cluster = self._ends.enter_context(watched(self.settings))
        self._shipped = self._outrider_yaml.read_text()
        self.call("PUT", f"namespace/{runbook_jobs.NAMESPACE}", Name=runbook_jobs.NAMESPACE)
        self.node_id = self.call("GET", "nodes")[0]["ID"]
        self.call("PUT", "jobs", Job=runbook_jobs.web(self.web_breaker))
        self.recover()

    def stop(self):
        """End everything."""
        self._ends.close()

    # Agents.

    def agent_url(self, name):
        """Return the URL of an agent."""
        return f"http://127.0.0.1:{next(agent.http for agent in self.settings.agents if agent.name == name)}"

    def call(self, method, path, **body):
        """Return the answer of Nomad's API at *path*, which must be a success."""
        answer = _call(method, f"{self.variables['NOMAD_ADDR']}/v1/{path}", json=body or None)
        assert answer.ok, f"{path}: {answer.text}"
        return answer.json() if answer.content else None

    def servers(self, behind_proxy=""):
        """Return the servers as outrider.yaml names them, one of them at the address of the proxy."""
        urls = {agent.name: self.agent_url(agent.name) for agent in self.settings.server_agents}
        urls |= {behind_proxy: self.proxy.url} if behind_proxy else {}
        return [{"name": name, "address": url.removeprefix("http://")} for name, url in urls.items()]

    def leader(self):
        """Return the leader, waiting for one."""
        return wait_until(self.cluster.leader, SHOWN_SECONDS_MAX, "a leader")[1]

    def followers(self):
        """Return the servers that do not lead. The first of them is never the server that a page asks first."""
        leader = self.leader()
        return [agent.name for agent in self.settings.server_agents if agent.name != leader][::-1]

    def look_at(self, name):
        """Point NOMAD_ADDR at the server *name*."""
        self.variables["NOMAD_ADDR"] = self.agent_url(name)

    def recover(self):
        """Wait until all servers vote, are healthy and are scraped."""
        healthy = "outrider:failure_tolerance == 1 and outrider:servers_up == 3 and outrider:leader_signals == 3"
        self.until(healthy)
        self.look_at(self.leader())

    def wait_members(self, name, status):
        """Wait until every other server's gossip says *status* of the server *name*."""

        def told():
            others = [agent.name for agent in self.settings.server_agents if agent.name != name]
            lists = [_get(f"{self.agent_url(other)}/v1/agent/members").json()["Members"] for other in others]
            said = [{member["Name"].partition(".")[0]: member["Status"] for member in members} for members in lists]
            return all(members.get(name) == status for members in said)

        wait_until(told, SHOWN_SECONDS_MAX, f"{name} is {status}")

    def remove_dead(self, removes):
        """Let autopilot remove the servers that gossip calls failed, or not."""
        url = f"{self.variables['NOMAD_ADDR']}/v1/operator/autopilot/configuration"
        _call("PUT", url, json=_get(url).json() | {"CleanupDeadServers": removes}).raise_for_status()

    def edit(self, name, old, new):
        """Change an agent's file and start the agent again."""
        file = self.settings.directory / "agents" / f"{name}.hcl"
        text = file.read_text()
        assert old in text, f"{file} does not say {old!r}"
        file.write_text(text.replace(old, new))
        self.cluster.restart(name)

    # Work.

    def client_megahertz(self):
        """Return the CPU of a client; all of them are this machine."""
        server = self.variables["NOMAD_ADDR"]
        nodes = _get(f"{server}/v1/nodes").json()
        return _get(f"{server}/v1/node/{nodes[0]['ID']}").json()["NodeResources"]["Cpu"]["CpuShares"]

    def put_job(self, id_, count, cpu=1, kind="service"):
        """Register a job of one group that sleeps; *cpu* in MHz."""
        task = {
            "Name": "t",
            "Driver": "raw_exec",
            "Config": {"command": "/bin/sleep", "args": ["600"]},
            "Resources": {"CPU": cpu, "MemoryMB": 16},
        }
        body = {"Job": {"ID": id_, "Type": kind, "TaskGroups": [{"Name": "g", "Count": count, "Tasks": [task]}]}}
        _call("PUT", f"{self.variables['NOMAD_ADDR']}/v1/jobs", json=body).raise_for_status()

    def nodes_of(self, id_):
        """Return the ids of the clients on which allocations of a job run that are to run."""
        allocs = _get(f"{self.variables['NOMAD_ADDR']}/v1/job/{id_}/allocations").json()
        return [a["NodeID"] for a in allocs if (a["DesiredStatus"], a["ClientStatus"]) == ("run", "running")]

    def drain(self, node_id, spec):
        """Drain a client, or with None end that and let new work onto it."""
        body = {"DrainSpec": spec, "MarkEligible": spec is None}
        _call("PUT", f"{self.variables['NOMAD_ADDR']}/v1/node/{node_id}/drain", json=body).raise_for_status()

    def make_eligible(self, node_id, eligible):
        """Let new work onto a client, or not, as Nomad's tracker of rejected plans does."""
        body = {"Eligibility": "eligible" if eligible else "ineligible"}
        _call("PUT", f"{self.variables['NOMAD_ADDR']}/v1/node/{node_id}/eligibility", json=body).raise_for_status()

    def drop_job(self, id_):
        """Stop a job. Purging it could crash the leader of a Nomad 1.11.3 that still has a plan for it."""
        _call("DELETE", f"{self.variables['NOMAD_ADDR']}/v1/job/{id_}").raise_for_status()

    @contextmanager
    def flood(self, at_once, count=0, pause_seconds=0.0):
        """Register jobs without end, *at_once* at a time; a registration that is refused is no matter."""
        over = threading.Event()

        def register(number):
            while not over.is_set():
                number += at_once
                with suppress(requests.RequestException):
                    self.put_job(f"flood-{number}", count)
                over.wait(pause_seconds)

        self._jobs += 100_000
        with ThreadPoolExecutor(at_once) as pool:
            for number in range(at_once):
                pool.submit(register, self._jobs + number)
            try:
                yield
            finally:
                over.set()

    @contextmanager
    def rivals(self, at_once, cpu):
        """Register jobs that leave no room for each other at one time, and stop them, again and again."""
        over = threading.Event()
        names = [f"rival-{number}" for number in range(at_once)]

        path = "operator/scheduler/configuration"
        settings = self.call("GET", path)["SchedulerConfig"]

        def compete():
            with ThreadPoolExecutor(at_once) as pool:
                while not over.is_set():
                    for act in (lambda name: self.put_job(name, 1, cpu=cpu), self.drop_job):
                        # Queue the evaluations, so that all schedulers start on them at the same moment.
                        self.call("PUT", path, **settings | {"PauseEvalBroker": True})
                        for done in [pool.submit(act, name) for name in names]:
                            with suppress(requests.RequestException):
                                done.result()
                        self.call("PUT", path, **settings)
                        over.wait(1.0)

        thread = threading.Thread(target=compete)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    # The monitoring programs.

    @property
    def _outrider_yaml(self):
        return self.settings.directory / "outrider.yaml"

    @property
    def config(self):
        """The folder with what `outrider build` wrote."""
        return self.settings.directory / "config"

    def rebuild(self, **changes):
        """Build with *changes* to outrider.yaml, none for what it was at the start, and make Prometheus read it."""
        document = yaml.safe_load(self._shipped) | changes
        self._outrider_yaml.write_text(yaml.safe_dump(document, sort_keys=False))
        build(load_settings(self._outrider_yaml), self.config)
        self.reload("PROMETHEUS").raise_for_status()

    def reload(self, variable):
        """Make Prometheus or Alertmanager read its files; returns the answer."""
        return _call("POST", f"{self.variables[variable]}/-/reload")

    def until(self, promql, seconds=SHOWN_SECONDS_MAX):
        """Wait until *promql* yields something; fails after *seconds*."""
        deadline = time.monotonic() + seconds
        while not self.query(promql):
            assert time.monotonic() < deadline, f"nothing within {seconds} s: {promql}"
            self.pause(0.3)

    def post_alert(self, severity):
        """Send Alertmanager an alert in its own group, which it must notify."""
        labels = {"alertname": "Errand", "severity": severity, "cluster": self.settings.cluster, "region": "errand"}
        _call("POST", f"{self.variables['ALERTMANAGER']}/api/v2/alerts", json=[{"labels": labels}]).raise_for_status()

    def query(self, promql):
        """Return the series that *promql* yields."""
        answer = _get(f"{self.variables['PROMETHEUS']}/api/v1/query", params={"query": promql})
        return answer.json()["data"]["result"]

    def loaded(self):
        """Return the settings as they are now."""
        return load_settings(self._outrider_yaml)

    def conditions(self):
        """Return the condition of each alert without its `for`, as Prometheus here has to be asked."""
        settings = self.loaded().rules
        held = (rule.alert for rule in rule_set(settings).alerts if rule.is_hold_in_expr)
        settings = replace(settings, choices={**settings.choices, **dict.fromkeys(held, Choice(hold_seconds=0.0))})
        return {
            rule.alert: settings.dialect.expression(plain(rule.expr))
            + f' or {ALERT_PENDING.name}{{alert="{rule.alert}"}}'
            for rule in rule_set(settings).alerts
        }

    # Commands.

    def ask(self, script):
        """Return all that *script* prints in a shell that has only a token, and variables of some other cluster."""
        own = {"PATH": self._path, "NOMAD_TOKEN": TOKEN, "NOMAD_REGION": "other", "NOMAD_ADDR": f"http://{NOWHERE}"}
        return subprocess.run(
            ["bash", "-c", script],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=COMMAND_SECONDS_MAX,
            check=False,
            env=own,
        ).stdout
