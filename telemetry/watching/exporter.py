"""Watches one region, and renders the `outrider_*` series that fill the gaps in Nomad's metrics.

It reads the API of a region's servers, and writes only the optional test job. It omits values that it cannot read: a
stale value would look fresh, and 0 would look like a lost leader. The rules then fall back to Nomad's metrics. Jobs are
the exception: their last statuses stay, and another series reports that they are stale.
"""

import io
import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import generate_latest
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric

from telemetry import catalogue
from telemetry.catalogue import Kind, exporter
from telemetry.catalogue.verdicts import ALERT_JUDGED
from telemetry.jobs.jobs import line_of
from telemetry.jobs.visibility import StaleReason
from telemetry.jobs.workload import Workload
from telemetry.metrics import exposition
from telemetry.metrics.process import Process
from telemetry.metrics.registry import Sampled
from telemetry.shared.clock import Clock
from telemetry.watching.poller import Poller
from telemetry.watching.polling.peers import state_for_peer, with_peers
from telemetry.watching.polling.state_file import StateWriter
from telemetry.watching.region_state import RegionState
from telemetry.watching.state.region_clock import RegionClock
from telemetry.watching.state.settings import ExporterSettings
from telemetry.watching.state.status import RegionStatus

EVALUATED_SECONDS = 30.0

_Family = CounterMetricFamily | GaugeMetricFamily


class RegionExporter:
    """Polls the servers of one region and renders their series."""

    def __init__(self, settings: ExporterSettings, clock: Clock, version: str = "") -> None:
        self.clock = clock = RegionClock(clock, len(settings.servers))
        self.region_state = RegionState(
            replace(settings, saved_state=with_peers(settings)), clock.monotonic(), clock.wall()
        )
        self._poller = Poller(self.region_state, clock)
        self._registry = CollectorRegistry()
        self._registry.register(_Collector(self.region_state, clock, version))
        self._changing = threading.Lock()

    def watch(self, settings: ExporterSettings) -> None:
        """Switch to the servers in *settings*. Thread-safe."""
        with self._changing:
            self._poller.watch(settings)

    def stop(self) -> None:
        """Stop reading."""
        self._poller.stop()

    @property
    def is_alive(self) -> bool:
        """Whether every reader runs."""
        with self._changing:
            return self._poller.is_alive

    @property
    def is_evaluating(self) -> bool:
        """Whether the cluster and the jobs were both evaluated recently, with whatever result."""
        return (
            self.clock.monotonic() - min(self.region_state.cluster_evaluated_at, self.region_state.jobs_evaluated_at)
            < EVALUATED_SECONDS
        )

    def count_unsaved_state(self) -> None:
        """Count a state file that could not be written; `outrider check` reads the count."""
        self.region_state.task_failed(StateWriter.task)

    @property
    def failed_saves(self) -> int:
        """How often a state file could not be written."""
        return self.region_state.failures_of(StateWriter.task)

    def metrics(self, more: bytes = b"", *, can_deliver: bool = True) -> bytes:
        """Return the series in Prometheus's text format. *more* is appended.

        A process that cannot deliver its alerts reports no evaluation, so that the fall-backs take over.
        """
        # A large outage has 20 MB of series, so each part is freed before the next one is written.
        body = io.BytesIO()
        body.write(generate_latest(self._registry))
        # Render job series directly as text: each group has three, and prometheus_client needs 10 µs per series.
        workload = self.region_state.workload or Workload()
        body.write(workload.scraped(self.clock.wall(), self.region_state.visibility).encode())
        for metric, samples in _by_metric(self.region_state.alert_store.samples(self.clock.wall())):
            if can_deliver or metric is not ALERT_JUDGED:
                body.write(exposition.header(metric, metric.name).encode())
                body.writelines(line_of(*each).encode() for each in samples)
        body.write(more)
        return body.getvalue()

    def state(self, query: Mapping[str, str]) -> tuple[bytes, str]:
        """Return the answer to another process's request for `/state`, and its type."""
        return state_for_peer(self.region_state, query), "application/json"

    def status(self) -> RegionStatus:
        """Return the state of the servers and clients."""
        return self.region_state.status(self.clock.monotonic())

    def leader_first(self, settings: ExporterSettings) -> ExporterSettings:
        """Return *settings* with only the responding servers, so that web pages do not wait for dead servers."""
        servers = tuple(
            each for name in self.region_state.candidates() for each in settings.servers if each.name == name
        )
        return replace(settings, servers=servers or settings.servers[:1])

    def problems(self) -> list[str]:
        """Return why jobs are not watched, with fixes. A missing leader is not listed: it is not an exporter fault."""
        if shortage := self.region_state.shortage:
            return [f"`serve` cannot open enough connections: {shortage}; raise its limit of file descriptors"]
        reasons = (self.region_state.workload or Workload()).stale_reasons(
            self.clock.wall(), self.region_state.visibility
        )
        return [
            f"jobs are not watched: {reason.value}; {reason.remedy}"
            for reason in reasons
            if reason is not StaleReason.NO_LEADER
        ]


class _Collector:
    """The series of servers and of this process, as prometheus_client's families."""

    def __init__(self, region_state: RegionState, clock: Clock, version: str) -> None:
        self._region_state = region_state
        self._clock = clock
        self._version = version
        self._process = Process(clock)

    def describe(self) -> Iterable[Metric]:
        """Return nothing, so that registering collects nothing."""
        return ()

    def collect(self) -> Iterator[Metric]:
        """Yield every family that has a series now."""
        self._region_state.scraped(self._clock.monotonic())
        families: dict[str, _Family] = {}
        for metric, value, labels in self._samples():
            family = families.get(metric.name)
            if family is None:
                family = families[metric.name] = _family(metric)
            family.add_metric(labels, value)
        yield from families.values()

    def _samples(self) -> Iterator[Sampled]:
        yield Sampled(exporter.INFO, 1.0, (self._version,))
        yield from self._region_state.sample(self._clock.monotonic())
        yield from self._process.sample()


def _by_metric(samples: Iterable[Sampled]) -> Iterator[tuple[catalogue.Metric, list[Sampled]]]:
    by_name: dict[str, list[Sampled]] = {}
    for sample in samples:
        by_name.setdefault(sample.metric.name, []).append(sample)
    return ((alike[0].metric, alike) for alike in by_name.values())


def _family(metric: catalogue.Metric) -> _Family:
    if metric.kind is Kind.COUNTER:
        return CounterMetricFamily(metric.name, metric.meaning, labels=metric.labels)
    return GaugeMetricFamily(metric.name, metric.meaning, labels=metric.labels)
