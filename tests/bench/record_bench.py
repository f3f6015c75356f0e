"""What it costs to record: our registry against prometheus_client, in the same run, and with a sink beside it.

CPU time, the best of some rounds. Run: `python -m tests.bench.record_bench`; prints `name value unit [baseline ratio]` lines.
"""

import socket

from prometheus_client import CollectorRegistry, Counter, Gauge, Summary

from telemetry.catalogue import raft
from telemetry.metrics.registry import Registry
from telemetry.shared.clock import SystemClock
from telemetry.sinks.choose import senders
from telemetry.sinks.pushing import PushingRegistry
from telemetry.sinks.sender import QUEUE_MAX
from telemetry.stanza import TelemetryConfig
from tests.bench.figures import progress, sized
from tests.bench.scrape_bench import cpu_us, line

CALLS = sized(50_000, 100)


def bench_record():
    progress("recording metrics")
    registry = Registry(SystemClock())
    client = CollectorRegistry()
    counter, gauge = Counter("c", "c", registry=client), Gauge("g", "g", registry=client)
    summary = Summary("s", "s", registry=client)
    labelled = Counter("l", "l", ["peer_id"], registry=client)
    for name, ours, theirs in (
        ("add", lambda: registry.add(raft.APPLY), counter.inc),
        (
            "add_labelled",
            lambda: registry.add(raft.REPLICATION_APPEND_ENTRIES_LOGS, 1.0, ("p",)),
            lambda: labelled.labels("p").inc(),
        ),
        ("set", lambda: registry.set(raft.LAST_INDEX, 5.0), lambda: gauge.set(5.0)),
        ("observe", lambda: registry.observe(raft.COMMIT_TIME, 3.7), lambda: summary.observe(3.7)),
    ):
        line(
            f"record.{name}",
            cpu_us(ours, 5, CALLS) * 1e3,
            "ns",
            cpu_us(theirs, 5, CALLS) * 1e3,
        )


def bench_record_with_a_sink():
    """
    The same with statsd, to a socket of this process that nobody reads: what the recorder pays, and beside it what the
    sink's thread takes from the same interpreter.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        config = TelemetryConfig(statsd_address="{}:{}".format(*receiver.getsockname()))
        (sink,) = senders(config)
        registry = PushingRegistry(SystemClock(), sinks=[sink])
        for name, record in (
            ("add", lambda: registry.add(raft.APPLY)),
            ("set", lambda: registry.set(raft.LAST_INDEX, 5.0)),
            ("observe", lambda: registry.observe(raft.COMMIT_TIME, 3.7)),
        ):
            ours = []
            for _ in range(5):
                ours.append(cpu_us(record, 1, sized(QUEUE_MAX // 4, 100)))
                sink.turn()
            line(f"record.{name}_with_statsd", min(ours) * 1e3, "ns")

        def whole():
            for _ in range(1_000):
                registry.add(raft.APPLY)
            sink.turn()

        line("record.add_and_send_with_statsd", cpu_us(whole, sized(10, 1), 10), "ns")  # us a thousand are ns each


if __name__ == "__main__":
    bench_record()
    bench_record_with_a_sink()
