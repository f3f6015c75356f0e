"""What all rules cost Prometheus: one evaluation of each group, and their sum for an interval of 5 s.

The targets serve the scrapes of a real Nomad: five servers whose counters grow, clients with 20 allocations each, up to
20,000 in 5,000 jobs, and an exporter. Clients serve only the series that rules read, so that scraping thousands leaves
the machine time. Rules that look back for half an hour or a day do so by seconds here.

`per_interval` counts the slow group with a twelfth, because it runs once a minute. `all_at_once` is the sum of all.
Baselines are the promises. Run: `python -m tests.bench.rules_bench [CLIENTS...]`.
"""

import argparse
import asyncio
import json
import re
import statistics
import tempfile
import threading
import time
import urllib.request
from collections import defaultdict
from pathlib import Path

from alert_rules.recording.slow import SLOW_SECONDS
from alert_rules.rule_set import SLOW_GROUP
from compose.install.builder import generate
from compose.settings.file import parse_settings
from tests.bench.figures import figure, progress, sized
from tests.harness.monitoring import run_prometheus
from tests.harness.waiting import wait_until
from tests.tools import find

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5"
SERVERS = 5
PROMISED_SECONDS = {500: 0.15, 1_000: 0.5, 5_000: 1.0}
PROMISED_AT_ONCE = {1_000: 1.0}
ALLOCATIONS_EACH, ALLOCATIONS_MAX, ALLOCATIONS_A_GROUP = 20, 20_000, 4
_OF_A_TASK = {
    b"memory_rss": b"70",
    b"memory_usage": b"80",
    b"memory_allocated": b"100",
    b"cpu_total_ticks": b"30",
    b"cpu_allocated": b"100",
    b"cpu_throttled_periods": b"7",
}
WARM_UP_SECONDS, MEASURED_SECONDS = sized(300.0, 0.0), sized(600.0, 1.0)
"""A selector decodes five minutes of samples and the start of their chunk, and a chunk fills in ten minutes."""
INTERVAL_SECONDS = 5.0
_LOOKS_BACK = re.compile(r"\boffset (30m|1d)\b")
_COUNTED = re.compile(rb"^(nomad_\w+_count|nomad_raft_state_\w+)(\{[^}]*\})? (\d+)$", re.MULTILINE)


class Targets:
    """All agents behind one port: `/server/0`, `/client/17`; the servers' counts grow with each scrape."""

    def __init__(self) -> None:
        self._leader = (GOLDEN / "leader.prom").read_bytes()
        self._follower = (GOLDEN / "follower.prom").read_bytes()
        self._clients: list[bytes] = []
        self._jobs = self._exporter = b""
        self._scrapes = 0
        self._loop = asyncio.new_event_loop()
        self.port = 0

    def serve(self, clients: int, rules: str) -> None:
        """Be so many *clients*, with the series that the text of *rules* names."""
        read = set(re.findall(rb"\w+", rules.encode()))
        lines = (GOLDEN / "client.prom").read_bytes().splitlines(keepends=True)
        host = b"".join(line for line in lines if re.match(rb"\w*", line)[0] in read and b"alloc_id" not in line)
        each = min(ALLOCATIONS_EACH, ALLOCATIONS_MAX // clients)
        self._clients = [host + _allocations(number, each) for number in range(clients)]
        jobs = range(clients * each // ALLOCATIONS_A_GROUP)
        self._jobs = _of_jobs(b"nomad_nomad_job_summary", jobs, queued=0, starting=0, running=ALLOCATIONS_A_GROUP)
        self._exporter = _of_jobs(b"outrider_job", jobs, wanted=ALLOCATIONS_A_GROUP, running=ALLOCATIONS_A_GROUP)

    def start(self) -> None:
        ready = threading.Event()

        async def serve() -> None:
            server = await asyncio.start_server(self._answer, "127.0.0.1", 0, backlog=512)
            self.port = server.sockets[0].getsockname()[1]
            ready.set()
            await server.serve_forever()

        def run() -> None:
            self._loop.create_task(serve(), name="targets")
            self._loop.run_forever()

        threading.Thread(target=run, daemon=True, name="targets").start()
        assert ready.wait(10)

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                path = line.split(b" ")[1] if b" " in line else b""
                while (await reader.readline()).strip():
                    pass
                body = self._body(path)
                head = (
                    f"HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {len(body)}\r\n\r\n"
                )
                writer.write(head.encode() + body)
                await writer.drain()
        except ConnectionError, asyncio.IncompleteReadError:
            pass
        writer.close()

    def _body(self, path: bytes) -> bytes:
        if path.startswith(b"/exporter"):
            return self._exporter
        if path.startswith(b"/client"):
            return self._clients[int(path.rpartition(b"/")[2])]
        self._scrapes += 1
        grown = self._scrapes * 7
        text = self._leader + self._jobs if path.startswith(b"/server/0") else self._follower
        return _COUNTED.sub(lambda match: b"%s%s %d" % (match[1], match[2] or b"", int(match[3]) + grown), text)


def _of_jobs(prefix: bytes, jobs: range, **values: int) -> bytes:
    line = b'%s_%s{job="job-%d",namespace="default",task_group="g"} %d\n'
    return b"".join(line % (prefix, name.encode(), job, value) for name, value in values.items() for job in jobs)


def _allocations(client: int, each: int) -> bytes:
    """Return what a client says of its tasks; neighbouring clients share groups."""
    lines = []
    for number in range(each):
        group = (client // ALLOCATIONS_A_GROUP) * each + number
        labels = b'alloc_id="%d-%d",job="job-%d",namespace="default",task="t",task_group="g"' % (client, number, group)
        lines += [b"nomad_client_allocs_%s{%s} %s\n" % (name, labels, value) for name, value in _OF_A_TASK.items()]
    return b"".join(lines)


def configuration(folder: Path, targets: Targets, clients: int) -> None:
    """Write what `outrider build` writes, its targets replaced by ours."""
    servers = ", ".join(f'{{name: s{number}, address: "127.0.0.1:{number + 1}"}}' for number in range(SERVERS))
    generate.build(parse_settings(f"cluster: bench\nservers: [{servers}]\n"), folder)
    for rules in (folder / "rules").glob("*.yml"):
        targets.serve(clients, rules.read_text())
    write_scrapes(folder, targets, clients)


def write_scrapes(folder: Path, targets: Targets, clients: int) -> None:
    """Write `bench.yml`, with which Prometheus scrapes *targets* and evaluates the rules in *folder*."""
    for rules in (folder / "rules").glob("*.yml"):
        text = _LOOKS_BACK.sub("offset 30s", rules.read_text())
        rules.write_text(sized(text, text.replace("interval: 1m", "interval: 5s")))
    jobs = ""
    for role, count in (("server", SERVERS), ("client", clients), ("exporter", 1)):
        groups = []
        for number in range(count):
            labels = {"cluster": "bench", "region": "global", "role": role, "instance": f"{role}-{number}"}
            labels |= {"datacenter": f"dc{number % 3}", "__metrics_path__": f"/{role}/{number}"}
            groups.append({"targets": [f"127.0.0.1:{targets.port}"], "labels": labels})
        (folder / f"{role}.json").write_text(json.dumps(groups))
        jobs += f"- {{job_name: nomad-{role}, file_sd_configs: [{{files: [{role}.json]}}]}}\n"
    (folder / "bench.yml").write_text(
        f"global: {{scrape_interval: 5s}}\nrule_files: [rules/*.yml]\nscrape_configs:\n{jobs}"
    )


def ask(port: int, path: str) -> dict:
    """Return the data of an answer of Prometheus' API."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/{path}", timeout=20) as answer:
        return json.load(answer)["data"]


def is_warm(port: int) -> bool:
    """Return whether a target is up, and no group still waits for its first evaluation."""
    time.sleep(1.0)  # Listing the rules is expensive.
    groups = ask(port, "rules")["groups"]
    return all(group["evaluationTime"] for group in groups) and bool(ask(port, "query?query=sum(up)>0")["result"])


def evaluations(port: int) -> tuple[dict[str, float], dict[str, float]]:
    """Watch Prometheus for a while; return the mean seconds of each group, and of each rule."""
    groups, rules = defaultdict(dict), defaultdict(dict)
    end = time.monotonic() + MEASURED_SECONDS
    while not groups or time.monotonic() < end:
        for group in ask(port, "rules")["groups"]:
            groups[group["name"]][group["lastEvaluation"]] = group["evaluationTime"]
            for rule in group["rules"]:
                assert not rule.get("lastError"), rule
                rules[rule["name"]][rule["lastEvaluation"]] = rule["evaluationTime"]
        time.sleep(min(INTERVAL_SECONDS, MEASURED_SECONDS))
    return tuple({name: statistics.mean(each.values()) for name, each in found.items()} for found in (groups, rules))


def measure(prometheus: str, folder: Path, name: str, clients: int, warm_up: float) -> None:
    """Run a Prometheus, and print what its rules take."""
    with run_prometheus(prometheus, folder / "bench.yml", folder / "data") as server:
        progress(f"scraping {clients} clients for {warm_up:g} s to warm up")
        time.sleep(warm_up)
        wait_until(lambda: is_warm(server.port), 120, "a target is up, and every group was evaluated")
        progress(f"timing the rules of {clients} clients for {MEASURED_SECONDS:g} s")
        groups, rules = evaluations(server.port)
        [up] = ask(server.port, "query?query=sum(up)")["result"]
    print(figure(f"{name}.targets_up", float(up["value"][1]), "count"))
    for group, seconds in groups.items():
        print(figure(f"{name}.{group}", seconds, "s"))
    slow = groups.pop(SLOW_GROUP)
    fast = sum(groups.values())
    print(
        figure(
            f"{name}.per_interval", fast + slow * INTERVAL_SECONDS / SLOW_SECONDS, "s", PROMISED_SECONDS.get(clients)
        )
    )
    print(figure(f"{name}.all_at_once", fast + slow, "s", PROMISED_AT_ONCE.get(clients)))
    slowest = sorted(rules, key=rules.get, reverse=True)[:16]
    print("slowest:", ", ".join(f"{rule} {rules[rule]:.3f}" for rule in slowest), flush=True)


def main() -> None:
    """Print the figures for the newest Prometheus that is found."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clients", type=int, nargs="*", default=sized(PROMISED_SECONDS, (4,)))
    parser.add_argument("--warm-up", type=float, default=WARM_UP_SECONDS, help="seconds before the measurement")
    options = parser.parse_args()
    prometheus, targets = find("prometheus")[-1], Targets()
    targets.start()
    for clients in options.clients:
        with tempfile.TemporaryDirectory() as folder:
            configuration(Path(folder), targets, clients)
            name = f"rules.{prometheus.version}.{clients}_clients"
            measure(prometheus.path, Path(folder), name, clients, options.warm_up)


if __name__ == "__main__":
    main()
