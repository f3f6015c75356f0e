"""A registry that also pushes every recorded value to sinks.

It is a separate class, so that an agent without sinks has no overhead. Filters apply to sinks too. Series sampled at
scrape time (most of `outrider_*`) are also pushed at each collection, like Nomad's gauges. Histograms are not pushed:
statsd has no type for buckets, and they duplicate Nomad's samples. Nor is `process_*`, which Nomad exports only through
the Prometheus library.
"""

from collections.abc import Sequence

from telemetry.catalogue.metric import Kind, Metric
from telemetry.metrics.filters import ALLOW_ALL, Filters
from telemetry.metrics.registry import Registry
from telemetry.metrics.series import named_labels
from telemetry.shared.clock import Clock
from telemetry.shared.windows import NOMADS_FRAME, Frame
from telemetry.sinks.lines import Line, Series
from telemetry.sinks.sender import Sink

_PROCESS = "process_"

_LINES_SPARE = 1000
"""The line cache is cleared at two entries per series plus this many. It does not track which series expired."""


class PushingRegistry(Registry):
    """Stores all values and pushes each to *sinks*. *host_in_name* is inserted into the names of pushed gauges."""

    def __init__(
        self,
        clock: Clock,
        host_label: str | None = None,
        filters: Filters = ALLOW_ALL,
        frame: Frame = NOMADS_FRAME,
        *,
        sinks: Sequence[Sink],
        host_in_name: str = "",
    ) -> None:
        super().__init__(clock, host_label, filters, frame=frame)
        self._sinks = tuple(sinks)
        self._host_in_name = host_in_name
        self._pushed: dict[tuple[str, str, tuple[str, ...]], tuple[tuple[Sink, Line], ...]] = {}
        self._totals: dict[tuple[str, tuple[str, ...]], float] = {}

    def add(self, metric: Metric, amount: float = 1.0, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Increase a counter and push the increase."""
        super().add(metric, amount, labels, expansion)
        self._push(metric, amount, labels, expansion)

    def set(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Set a gauge and push its value."""
        super().set(metric, value, labels, expansion)
        self._push(metric, value, labels, expansion)

    def observe(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Add an observation to a sample and push it."""
        super().observe(metric, value, labels, expansion)
        self._push(metric, value, labels, expansion)

    def purge(self) -> None:
        """Drop expired series, and clear the line cache if it is too large. Live series soon refill it."""
        super().purge()
        if len(self._pushed) > _LINES_SPARE + 2 * self.series_count:
            self._pushed.clear()

    def push_sampled(self) -> None:
        """Push every sampler's values, with counters as increments. Call this at each collection."""
        for metric, value, labels in [*self.stats(), *self._run_samplers()]:
            if metric.name.startswith(_PROCESS):
                continue
            if metric.kind is not Kind.COUNTER:
                self._push(metric, value, labels, "")
            elif grown := value - self._totals.get((metric.name, labels), 0.0):
                self._totals[metric.name, labels] = value
                self._push(metric, grown, labels, "")

    def _push(self, metric: Metric, value: float, labels: tuple[str, ...], expansion: str) -> None:
        pushed = self._pushed.get((metric.name, expansion, labels))
        if pushed is None:
            pushed = self._lines(metric, labels, expansion)
        for sink, line in pushed:
            sink.push(line, value)

    def _lines(self, metric: Metric, labels: tuple[str, ...], expansion: str) -> tuple[tuple[Sink, Line], ...]:
        pushed: tuple[tuple[Sink, Line], ...] = ()
        if metric.kind is not Kind.HISTOGRAM and self._filters.allows(metric, expansion):
            # Nomad puts the host in the name or in a label, never in both.
            host = None if self._host_in_name else self._host
            series = Series(metric, expansion, named_labels(metric, labels, host), self._host_in_name)
            pushed = tuple((sink, sink.line(series)) for sink in self._sinks)
        self._pushed[metric.name, expansion, labels] = pushed
        return pushed
