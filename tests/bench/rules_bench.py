"""What all rules cost Prometheus, in seconds of evaluation for each interval of 5 s.

The targets serve the scrapes of a real Nomad: five servers whose counters grow, and clients with 20 allocations each, up
to 20,000 in 5,000 jobs. Clients serve only the series that rules read, so that scraping thousands leaves the machine time.
Rules that look back for half an hour or a day do so by seconds here. The slow group runs once a minute, and counts with a
twelfth. Baselines are the promises. Run: `python -m tests.bench.rules_bench [CLIENTS...]`.
"""

import asyncio
import json
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

from compose.builder import generate
from compose.settings.file import parse_settings
from tests.bench.figures import figure
from tests.integration.watch import free_ports
from tests.tools import find

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5"
SERVERS = 5
PROMISED_SECONDS = {500: 0.15, 1_000: 0.5, 5_000: 1.0}
ALLOCATIONS_EACH, ALLOCATIONS_MAX, ALLOCATIONS_A_GROUP = 20, 20_000, 4
_OF_A_TASK = {
    b"memory_rss": b"70",
    b"memory_usage": b"80",
    b"memory_allocated": b"100",
    b"cpu_total_ticks": b"30",
    b"cpu_allocated": b"100",
    b"cpu_throttled_periods": b"7",
}
WARM_UP_SECONDS, MEASURED_SECONDS = 45.0, 60.0
INTERVAL_SECONDS = 5.0
_LOOKS_BACK = re.compile(r"\boffset (30m|1d)\b")
_COUNTED = re.compile(rb"^(nomad_\w+_count|nomad_raft_state_\w+)(\{[^}]*\})? (\d+)$", re.MULTILINE)


class Targets:
    """All agents behind one port: `/server/0`, `/client/17`; the servers' counts grow with each scrape."""

    def __init__(self) -> None:
        self._leader = (GOLDEN / "leader.prom").read_bytes()
        self._follower = (GOLDEN / "follower.prom").read_bytes()
        self._clients: list[bytes] = []
        self._jobs = b""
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
        self._jobs = b"".join(
            b'nomad_nomad_job_summary_%s{job="job-%d",namespace="default",task_group="g"} %d\n' % (name, job, count)
            for name, count in ((b"queued", 0), (b"starting", 0), (b"running", ALLOCATIONS_A_GROUP))
            for job in range(clients * each // ALLOCATIONS_A_GROUP)
        )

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
        except (ConnectionError, asyncio.IncompleteReadError):
            pass
        writer.close()

    def _body(self, path: bytes) -> bytes:
        if not path.startswith(b"/server"):
            return self._clients[int(path.rpartition(b"/")[2])]
        self._scrapes += 1
        grown = self._scrapes * 7
        text = self._leader + self._jobs if path.startswith(b"/server/0") else self._follower
        return _COUNTED.sub(lambda match: b"%s%s %d" % (match[1], match[2] or b"", int(match[3]) + grown), text)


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
        rules.write_text(_LOOKS_BACK.sub("offset 30s", rules.read_text()))
        targets.serve(clients, rules.read_text())
    jobs = ""
    for role, count in (("server", SERVERS), ("client", clients)):
        groups = []
        for number in range(count):
            labels = {"cluster": "bench", "region": "global", "role": role, "instance": f"{role}-{number}"}
            labels["__metrics_path__"] = f"/{role}/{number}"
            groups.append({"targets": [f"127.0.0.1:{targets.port}"], "labels": labels})
        (folder / f"{role}.json").write_text(json.dumps(groups))
        jobs += f"- {{job_name: nomad-{role}, file_sd_configs: [{{files: [{role}.json]}}]}}\n"
    (folder / "bench.yml").write_text(
        f"global: {{scrape_interval: 5s}}\nrule_files: [rules/*.yml]\nscrape_configs:\n{jobs}"
    )


def ask(port: int, query: str) -> float:
    """Return the value of a query with one result."""
    url = f"http://127.0.0.1:{port}/api/v1/query?query={urllib.request.quote(query)}"
    with urllib.request.urlopen(url, timeout=20) as answer:
        result = json.load(answer)["data"]["result"]
    return float(result[0]["value"][1]) if result else 0.0


def metrics(port: int) -> dict[str, float]:
    """Return what Prometheus says of itself."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=20) as answer:
        lines = answer.read().decode().splitlines()
    pairs = (line.rpartition(" ") for line in lines if not line.startswith("#"))
    return {name.partition("{")[0]: float(value) for name, _, value in pairs}


def measure(prometheus: str, folder: Path, name: str, clients: int) -> None:
    """Run a Prometheus, and print what its rules take."""
    [port] = free_ports(1)
    command = [
        prometheus,
        f"--config.file={folder}/bench.yml",
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}",
    ]
    process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    try:
        time.sleep(WARM_UP_SECONDS)
        before, began = metrics(port), time.monotonic()
        time.sleep(MEASURED_SECONDS)
        after, took = metrics(port), time.monotonic() - began
        total = "prometheus_rule_group_duration_seconds_sum"
        spent = (after[total] - before[total]) / took * INTERVAL_SECONDS
        print(figure(f"{name}.targets_up", ask(port, "count(up == 1)"), "count"))
        print(figure(f"{name}.series", after["prometheus_tsdb_head_series"], "count"))
        print(figure(f"{name}.evaluation", spent, "s", PROMISED_SECONDS.get(clients)))
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/rules", timeout=20) as answer:
            for group in json.load(answer)["data"]["groups"]:
                print(figure(f"{name}.{group['name']}", group["evaluationTime"], "s"))
                slowest = sorted(group["rules"], key=lambda rule: -rule["evaluationTime"])[:12]
                print("slowest:", ", ".join(f"{rule['name']} {rule['evaluationTime']:.3f}" for rule in slowest))
    finally:
        process.kill()
        process.wait()


def main() -> int:
    """Print the figures for every Prometheus that is found."""
    targets = Targets()
    targets.start()
    for prometheus in find("prometheus"):
        for clients in map(int, sys.argv[1:] or PROMISED_SECONDS):
            with tempfile.TemporaryDirectory() as folder:
                configuration(Path(folder), targets, clients)
                measure(prometheus.path, Path(folder), f"rules.{prometheus.version}.{clients}_clients", clients)
    return 0


if __name__ == "__main__":
    sys.exit(main())
