"""What a scrape costs: our registry and encoder against prometheus_client, in the same run.

The series are those of a recorded scrape of a real Nomad's leader. CPU time, the best of many rounds, so that a busy
machine disturbs little. Run: `python -m tests.bench.scrape_bench`; prints `name value unit [baseline ratio]` lines.
Of the cases with 10,000 lines the baseline is what is wanted at most, and a ratio below 1 misses it.
"""

import asyncio
import json
import logging
import math
import random
import time
import timeit
from dataclasses import replace
from pathlib import Path

from prometheus_client import CollectorRegistry
from prometheus_client.core import Metric as ClientMetric
from prometheus_client.exposition import generate_latest
from prometheus_client.parser import text_string_to_metric_families

from agent.consensus.replicator import Peer, PeerStatus, RaftState, ReplicatorStatus
from agent.leader.duties import LeaderDuties
from agent.leader.heartbeats import HeartbeatSettings
from agent.leader.surroundings import Surroundings
from agent.metrics.server_gauges import Observed, ServerObserver
from agent.model.base import NodeID
from agent.model.command import RegisterNode, UpdateNodeStatus
from agent.model.node import Node
from agent.state.fsm import apply
from agent.state.store import State
from telemetry.catalogue import Kind, find, job
from telemetry.metrics import exposition, process
from telemetry.metrics.recorder import NullRecorder
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import ManualClock, SystemClock
from tests.bench.figures import progress, sized

GOLDEN = Path(__file__).parent.parent / "golden" / "nomad-2.0.5" / "leader.prom"
ROUNDS = sized(40, 2)
NOMAD_SCRAPE_MS = 2.8  # a real Nomad with these series, measured on a machine like this one
CARDINALITY = sized(10_000, 100)
COPIES = sized(15, 2)
"""So often the recorded leader has 10,000 lines, three quarters of them of summaries."""
SCRAPE_INTERVAL_SECONDS = 5
LEADER_MS_MAX = 20.0
LEADER_SHARE_MAX = 1 / 6
"""Of what prometheus_client takes for the same lines."""
GAUGE_US_MAX = 0.6
CLIENTS = sized(1_000, 10)


def families():
    """The recorded families whose names are Nomad's, without those that hold a peer's id in the name."""
    text = GOLDEN.read_text()
    for family in text_string_to_metric_families(text):
        entry = find(family.name) or find(f"{family.name}_total")
        if entry is not None and family.name.startswith("nomad_"):
            yield entry, family


def filled(copies=1):
    """
    A registry that shows the recorded series: quantiles where the recording has some, NaN where it has NaN.

    With several *copies* each series is there as often, told apart by one more label. Returns what lives on for a number
    of seconds, too: summaries are observed as often as the leader's were, half of them once or twice in 10 s.
    """
    clock = ManualClock()
    registry = Registry(clock)
    active = []
    for entry, family in copied(copies):
        metric, word = entry.metric, entry.expansion
        if copies > 1:
            metric = replace(metric, labels=(*metric.labels, COPY))
        for sample in family.samples:
            labels = tuple(sample.labels.get(label, "") for label in metric.labels)
            if metric.kind is Kind.GAUGE:
                registry.set(metric, sample.value, labels, word)
            elif metric.kind is Kind.COUNTER:
                registry.add(metric, sample.value, labels, word)
            elif "quantile" in sample.labels:
                value = 1.0 if math.isnan(sample.value) else sample.value
                registry.observe(metric, value, labels, word)
                if not math.isnan(sample.value) and sample.labels["quantile"] == "0.5":
                    active.append((metric, value, labels, word))
    clock.advance(20.0)

    often = [sample["Count"] for sample in json.loads(GOLDEN.with_suffix(".json").read_text())["Samples"]]

    def live(seconds):
        for _ in range(seconds):
            second = int(clock.monotonic())
            for number, (metric, value, labels, word) in enumerate(active):
                many = often[number % len(often)]
                # Not all at once, whose numbers would be the same.
                for _ in range((second + number + 1) * many // 10 - (second + number) * many // 10):
                    registry.observe(metric, value * (1 + second % 50 / 50), labels, word)
            clock.advance(1.0)

    live(10)
    return registry, live


COPY = "copy"


def copied(copies):
    """The recorded families with each sample so many times."""
    for entry, family in families():
        if copies > 1:
            family.samples = [
                sample._replace(labels={**sample.labels, COPY: str(number)})
                for number in range(copies)
                for sample in family.samples
            ]
        yield entry, family


class Recorded:
    """The recorded families as a collector of prometheus_client, the cheapest way it offers."""

    def __init__(self, copies=1):
        self._families = list(copied(copies))

    def collect(self):
        for entry, family in self._families:
            metric = ClientMetric(family.name, family.name, entry.metric.kind.value)
            metric.samples = family.samples
            yield metric


def cpu_us(function, rounds=ROUNDS, number=1):
    """CPU microseconds of one call, the least of some rounds."""
    function()
    return min(timeit.repeat(function, number=number, repeat=rounds, timer=time.process_time)) / number * 1e6


def cpu_ms(function):
    """CPU milliseconds of this one call."""
    began = time.process_time()
    function()
    return (time.process_time() - began) * 1e3


def line(name, value, unit, baseline=None):
    """Print one figure, and the baseline and how many times better ours is."""
    tail = "" if baseline is None else f" {baseline:.4g} {baseline / value:.2f}"
    print(f"{name} {value:.4g} {unit}{tail}")


def bench_scrape():
    registry, _ = filled()
    body = registry.exposition()
    lines = body.count(b"\n")
    series = sum(1 for row in body.splitlines() if not row.startswith(b"#"))
    snapshot = registry.families()
    collector = CollectorRegistry()
    collector.register(Recorded())
    client = cpu_us(lambda: generate_latest(collector), rounds=10)
    ours = cpu_us(registry.exposition)
    line("scrape.lines", lines, "lines")
    line("scrape.bytes", len(body), "bytes")
    line("scrape.encode_per_line", cpu_us(lambda: exposition.encode(snapshot)) / lines, "us", client / lines)
    line("scrape.whole_per_series", ours / series, "us", client / series)
    line("scrape.whole", ours / 1e3, "ms", NOMAD_SCRAPE_MS)
    parts = process.Process(SystemClock())
    line("scrape.process_and_runtime", cpu_us(lambda: list(parts.sample())) / 1e3, "ms")
    line("scrape.json", cpu_us(registry.in_memory) / 1e3, "ms")


def bench_sampler():
    """What a server says at each scrape, with 1,000 clients; and the same when one of them has just changed."""
    nodes = [Node(id=NodeID(f"node-{number}"), status="ready") for number in range(CLIENTS)]
    states = [State()]
    for index, node in enumerate(nodes, start=1):
        states = [apply(states[-1], index, RegisterNode(request_id="", at=0, node=node)).state]
    changed = UpdateNodeStatus(request_id="", at=0, node_id=nodes[0].id, status="down")
    states.append(apply(states[-1], CLIENTS + 1, changed).state)
    peers = tuple(PeerStatus(Peer(f"id-{number}", f"s{number}", "a", "b"), True, True, 0.1, 9) for number in range(4))
    status = ReplicatorStatus(
        state=RaftState.LEADER, term=3, leader=peers[0].peer, last_index=9, commit_index=9, applied_index=9, last_term=3,
        snapshot_index=0, last_contact_seconds=0.0, peers=peers, tick_lateness_seconds=0.0, has_quorum=True,
        taken_at_seconds=1_000.0,
    )  # fmt: skip
    clock = ManualClock(1_000.0)
    around = Surroundings(
        propose=None, barrier=None, state=lambda: states[0], wait_for_index=None, new_id=str, clock=clock, recorder=NullRecorder(),
        logger=logging.getLogger("bench"), rng=random.Random(1),
    )  # fmt: skip
    duties = asyncio.run(_made(LeaderDuties, around, HeartbeatSettings()))
    registry = Registry(clock)
    observer = ServerObserver(Observed("s0", lambda: status, lambda: states[0], duties, (), 1.0), clock, registry)
    registry.register_sampler(observer.sample, "server")

    def after_a_change():
        states.reverse()
        return registry.exposition()

    line("scrape.server_sampled", cpu_us(registry.exposition) / 1e3, "ms")
    line("scrape.server_sampled_after_a_change", cpu_us(after_a_change) / 1e3, "ms")


async def _made(kind, *arguments):
    return kind(*arguments)


def bench_large_leader():
    registry, live = filled(COPIES)
    client = CollectorRegistry()
    client.register(Recorded(COPIES))
    lines = [row for row in registry.exposition().splitlines() if not row.startswith(b"#")]
    summaries = sum(b"quantile=" in row for row in lines) / 3 * 5
    ours, theirs = [], []
    for number in range(ROUNDS):
        live(SCRAPE_INTERVAL_SECONDS)  # or every line would be as it was, which our registry makes use of
        ours.append(cpu_ms(registry.exposition))
        if number % 4 == 0:  # in turns, so that whatever else the machine does costs both
            theirs.append(cpu_ms(lambda: generate_latest(client)))
    line("scrape.10k_leader_lines", len(lines), "lines")
    line("scrape.10k_leader_summaries", summaries / len(lines), "share")
    line("scrape.10k_leader", min(ours), "ms", LEADER_MS_MAX)
    line("scrape.10k_leader_of_client", min(ours) / min(theirs), "share", LEADER_SHARE_MAX)


def bench_gauges():
    registry = Registry(SystemClock())
    took = []
    for turn in range(ROUNDS):
        for number in range(CARDINALITY):
            value = float((number + turn) % 10)
            registry.set(job.SUMMARY_RUNNING, value, (f"job-{number}", "default", "group", "", ""))
        took.append(cpu_ms(registry.exposition))
    line("scrape.10k_gauges_per_line", min(took) / CARDINALITY * 1e3, "us", GAUGE_US_MAX)


if __name__ == "__main__":
    progress("encoding scrapes")
    bench_scrape()
    bench_sampler()
    bench_large_leader()
    bench_gauges()
