"""A real client under the worst templates: `python -m tests.hostile.templates [--only TEXT] [--watchers N]`.

A server and a client run as processes, each with at most 1 GB of data. Every hostile job must end as its case says,
with an event that names the reason. Meanwhile the client must answer `/v1/agent/health` within 200 ms and send its
heartbeats in time, a harmless template must still render, and a running task must keep running.
If there is a Consul, tasks read more of its keys than it accepts connections, and must still see a change.
"""

import argparse
import contextlib
import resource
import signal
import sys
import tempfile
import threading
import time
from functools import partial
from pathlib import Path

import psutil
import pytest
import requests

from agent.consul.api import CONNECTIONS_MAX
from tests.agent.consul.consul import Consul
from tests.harness.agents import ADVERTISE, Agent, Ports, server_agents
from tests.harness.cluster import running
from tests.harness.waiting import wait_until

HEALTH_SECONDS_MAX = 0.2
MEMORY_BYTES_MAX = 1 << 30
CROWD = 20
"""Tasks of the job whose templates never end."""


def grown(name, text, doublings):
    """Return actions that give a variable *text*, doubled many times."""
    return f'{{{{ ${name} := "{text}" }}}}{{{{ range {doublings} }}}}{{{{ ${name} = print ${name} ${name} }}}}{{{{ end }}}}'


BIG = grown("a", "a", 22)
SPIN = BIG + "{{ range 400000 }}{{ $b := sha256Hex $a }}{{ end }}"
TIME, MEMORY = "s of CPU time", "MiB of memory"

CASES = {
    "backtracking": ('{{ regexMatch "^([a-z0-9]+-?)+$" "ordersservicefrankfurtproductioncanary01_" }}', ""),
    "lookahead": ('{{ regexMatch "(?=a)" "a" }}', "RE2's syntax"),
    "many-groups": (grown("p", "(a?)", 12) + BIG + '{{ regexReplaceAll (print $p "$") "$1" $a }}', (TIME, MEMORY)),
    "every-position": (BIG + '{{ regexReplaceAll "a*b|a" "" $a }}', TIME),
    "large-replacement": (BIG + '{{ regexReplaceAll "" $a $a }}', "a result of more than"),
    "slow-function": (SPIN, TIME),
    "quadratic-function": ("{{ $l := loop 1000000 }}{{ containsAll $l $l }}", TIME),
    "quadratic-trim": (BIG + grown("b", "é", 20) + '{{ trim (print $b "a") $a }}', TIME),
    "yaml": ("{{ loop 2000000 | toYAML }}", (TIME, MEMORY)),
    "many-arguments": (BIG + "{{ print " + "$a " * 1000 + "}}", MEMORY),
    "many-values": (BIG + "".join(f"{{{{ $v{n} := toUpper $a }}}}" for n in range(1000)), MEMORY),
    "deep-json": (grown("j", "[", 20) + "{{ parseJSON $j }}", "without end"),
    "steps": ("{{ range 999999999999 }}{{ end }}", ("steps", TIME)),
    "long-name": (BIG + "{{ nomadVar $a }}", "the name is too long"),
    "long-path": (grown("p", "${", 20) + "{{ file $p }}", "error calling file"),
    "long-message": ("{{ " + "f" * 100_000 + " }}", "function"),
    "many-questions": ('{{ range 1001 }}{{ nomadVarExists (print "v" .) }}{{ end }}', "may read 1000"),
    "many-files": ([BIG + "{{ slice $a 1 }}"] * 50, "write more than"),
    "env-quotes": (grown("q", '\\\\\\"', 20) + 'A="{{ $q }}', "closed quotes"),
    "env-variables": ("{{ range 100000 }}V{{ . }}=\n{{ end }}", "10000 variables"),
    "env-references": (grown("a", "a", 21) + "BIG={{ $a }}", "may fill in"),
}
"""The templates of a task, and words of which its event must have one; "" if the task must succeed."""


def job(name, templates, count=1, command=("/bin/true",)):
    """Return the body that registers a batch job that is tried once."""
    texts = [templates] if isinstance(templates, str) else templates
    task = {
        "Name": "t", "Driver": "raw_exec", "Config": {"command": command[0], "args": command[1:]},
        "Resources": {"CPU": 1, "MemoryMB": 10}, "Env": {"MANY": "${BIG}" * 5000 * (name == "env-references")},
        "Templates": [
            {"EmbeddedTmpl": text, "DestPath": f"local/{number}", "Envvars": name.startswith("env-"), "ChangeMode": "noop"}
            for number, text in enumerate(texts)
        ],
    }  # fmt: skip
    group = {
        "Name": "g", "Count": count, "Tasks": [task], "EphemeralDisk": {"SizeMB": 10},
        "RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False},
    }  # fmt: skip
    return {"Job": {"ID": name, "Type": "batch", "TaskGroups": [group]}}


class Probe(threading.Thread):
    """Asks the client every 20 ms, and keeps the worst figures."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.done = client, threading.Event()
        self.seconds, self.failures, self.heartbeat_share, self.memory = [], 0, 0.0, 0
        self.busy_seconds = 0.0
        """The client's CPU time during one answer: if it is low, a slow answer comes from other load on the machine."""

    def run(self):
        session = requests.Session()
        session.trust_env = False
        process = psutil.Process(self.client.process.pid)
        while not self.done.wait(0.02) and process.is_running():
            began, used = time.monotonic(), sum(process.cpu_times()[:2])
            try:
                session.get(self.client.url("/v1/agent/health"), timeout=5).raise_for_status()
                self.seconds.append(time.monotonic() - began)
                self.busy_seconds = max(self.busy_seconds, sum(process.cpu_times()[:2]) - used)
                if len(self.seconds) % 10 == 0:
                    self._look_closer()
            except requests.RequestException:
                self.failures += 1

    def _look_closer(self):
        age, ttl = (
            self.client.metric(f"outrider_client_{name}_seconds") for name in ("last_heartbeat", "heartbeat_ttl")
        )
        self.heartbeat_share = max(self.heartbeat_share, age / ttl)
        with contextlib.suppress(psutil.Error):
            agent = psutil.Process(self.client.process.pid)
            renderers = [each for each in agent.children(recursive=True) if "renderer" in " ".join(each.cmdline())]
            self.memory = max(self.memory, sum(each.memory_info().rss for each in (agent, *renderers)))


@contextlib.contextmanager
def cluster(folder, more):
    """Yield a server and its client. The client's tasks end with it."""
    [server], ports = server_agents(folder, 1), Ports.free()
    config = f"""
    name = "c1" bind_addr = "127.0.0.1" data_dir = "{folder}/c1" leave_on_terminate = true
    {ports}{ADVERTISE}
    client {{ enabled = true servers = ["127.0.0.1:{server.ports.rpc}"] network_interface = "lo" }}
    plugin "raw_exec" {{ config {{ enabled = true }} }}
    telemetry {{ prometheus_metrics = true disable_hostname = true }}
    {more}
    """
    with running(server, Agent(folder, "c1", config, ports)) as (_, client):
        for agent in (server, client):
            resource.prlimit(agent.process.pid, resource.RLIMIT_DATA, (MEMORY_BYTES_MAX,) * 2)
        wait_until(lambda: [each for each in server.get("/v1/nodes").json() if each["Status"] == "ready"], 60, "a node")
        try:
            yield server, client
        finally:
            client.kill(signal.SIGTERM)
            client.wait(60)


def allocations(server, name, *statuses):
    return [each for each in server.get(f"/v1/job/{name}/allocations").json() if each["ClientStatus"] in statuses]


def run_case(server, name, templates, words):
    """Run one job to its end, and return whether it ended as expected."""
    server.put("/v1/jobs", job(name, templates)).raise_for_status()
    _, [alloc] = wait_until(lambda: allocations(server, name, "complete", "failed"), 120, f"the end of {name}")
    events = alloc["TaskStates"]["t"]["Events"]
    wanted = [words] if isinstance(words, str) else words
    said = next((each["DisplayMessage"] for each in events if any(w in each["DisplayMessage"] for w in wanted)), None)
    is_good = said is not None and alloc["ClientStatus"] == ("failed" if words else "complete")
    seconds = (events[-1]["Time"] - events[0]["Time"]) / 1e9
    shown = said[:130] if is_good and words else alloc["ClientStatus"] if is_good else str(events)[:2000]
    print(f"{'ok ' if is_good else 'BAD'} {name:20} {seconds:5.1f} s  {shown}", flush=True)
    return is_good


def run_crowds(server, watchers):
    """Return whether a harmless job overtakes a crowd of slow templates, beside a crowd that watches all it may."""
    watching = '{{ range 1000 }}{{ nomadVarExists (print "v" .) }}{{ end }}'
    server.put("/v1/jobs", job("watching", watching, watchers, ("/bin/sleep", "900"))).raise_for_status()
    wait_until(lambda: len(allocations(server, "watching", "running")) == watchers, 600, "the watching tasks")
    server.put("/v1/jobs", job("spinning", SPIN, CROWD)).raise_for_status()
    wait_until(lambda: allocations(server, "spinning", "failed"), 120, "the first slow template")
    is_good = run_case(server, "harmless", '{{ nomadVarExists "x" }}', "")
    return is_good and len(allocations(server, "spinning", "failed")) < CROWD / 2


def run_readers(server, client, consul):
    """Return the checks of ten tasks that read the same 21 keys, beside one that reads 1,000 others."""
    for name, keys, count in (("many", 1000, 1), ("same", 21, 10)):
        text = f'{{{{ range {keys} }}}}{{{{ keyOrDefault (print "{name}/" .) "x" }}}}{{{{ end }}}}'
        server.put("/v1/jobs", job(name, text, count, ("/bin/sleep", "900"))).raise_for_status()
        wait_until(lambda: len(allocations(server, name, "running")) == count, 120, name)  # noqa: B023
    counts, checks = [], {}

    def changed(name):
        opened = psutil.Process(consul.process.pid).net_connections()
        counts.append(sum(each.laddr.port == consul.port and bool(each.raddr) for each in opened))
        paths = (f"/v1/client/fs/cat/{each['ID']}?path=t/local/0" for each in allocations(server, name, "running"))
        return all("new" in client.get(path).text for path in paths)

    for name, key in (("same", 20), ("many", 999)):
        consul.ask(f"kv/{name}/{key}", "new")
        seconds, _ = wait_until(partial(changed, name), 120, f"the change in {name}")
        checks[f'a changed key reached the tasks of "{name}" in {seconds:.1f} s'] = True
    # One connection may be this script's.
    checks[f"Consul had {max(counts)} connections"] = max(counts) <= CONNECTIONS_MAX + 1
    return checks | {"services in Consul stayed up to date": "are not updated" not in client.text()}


@contextlib.contextmanager
def consul_if_any(folder):
    try:
        consul = Consul(folder)
    except pytest.skip.Exception as reason:
        print("skipped:", reason)
        yield None
    else:
        with contextlib.closing(consul.start()):
            yield consul


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help='a part of the names of cases, "consul" or "crowds"')
    parser.add_argument("--watchers", type=int, default=10, help="tasks that watch 1,000 variables each")
    options = parser.parse_args()
    only = options.only
    if not any(only in name for name in (*CASES, "consul", "crowds")):
        parser.error(f"no case has {only!r} in its name")
    with (
        tempfile.TemporaryDirectory() as folder,
        consul_if_any(Path(folder)) as consul,
        cluster(Path(folder), consul.block if consul else "") as (server, client),
    ):
        server.put("/v1/jobs", job("bystander", "text", 1, ("/bin/sleep", "900"))).raise_for_status()
        wait_until(lambda: allocations(server, "bystander", "running"), 60, "the bystander")
        probe = Probe(client)
        probe.start()
        ends = [run_case(server, name, *case) for name, case in CASES.items() if only in name]
        of_consul = run_readers(server, client, consul) if consul and only in "consul" else {}
        is_fair = only not in "crowds" or run_crowds(server, options.watchers)
        probe.done.set()
        probe.join()
        seconds = sorted(probe.seconds)
        checks = of_consul | {
            f"{sum(ends)} of {len(ends)} jobs ended as expected": all(ends),
            "a harmless job did not wait for the crowds": is_fair,
            f"health: {len(seconds)} answers, {probe.failures} failures, 99 % within "
            f"{seconds[len(seconds) * 99 // 100] * 1000:.0f} ms, the slowest {seconds[-1] * 1000:.0f} ms":
                not probe.failures and seconds[-1] <= HEALTH_SECONDS_MAX,
            f"the client worked at most {probe.busy_seconds * 1000:.0f} ms during one answer":
                probe.busy_seconds <= HEALTH_SECONDS_MAX,
            f"the oldest heartbeat had {probe.heartbeat_share:.0%} of its TTL": probe.heartbeat_share <= 1.05,
            f"the client and its renderers used {probe.memory >> 20} MiB": probe.memory < MEMORY_BYTES_MAX,
            "the bystander still runs": bool(allocations(server, "bystander", "running")),
            "no traceback": not any("Traceback" in each.text() + each.errors() for each in (server, client)),
        }  # fmt: skip
    for text, is_good in checks.items():
        print("ok " if is_good else "BAD", text)
    return int(not all(checks.values()))


if __name__ == "__main__":
    sys.exit(main())
