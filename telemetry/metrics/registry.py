"""The agent's metric registry. It accepts observations from any thread and renders scrapes.

Series with Nomad's names behave as in Nomad. Each expires 60 s after its last update. A counter first appears at its
first increment. A sample has the quantiles of the last 10 s, or NaN without observations. A gauge is a float32.
`outrider_*` series are declared or sampled, and are always present.

Recording takes no lock, so a scrape that loses the GIL cannot block the Raft thread. Values are appended to a list,
which is atomic, and summed on read. The lock covers creating a series, starting a window every 2 s, compacting long
lists, and reading. It is re-entrant, because a signal handler or finalizer may record while it is held. As in Nomad, an
increment may be lost if its series expires in the same microsecond.

Source: go-metrics prometheus/prometheus.go (PrometheusSink).
"""

import logging
import math
import threading
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import attrgetter
from typing import Any, NamedTuple, cast

from telemetry.catalogue import outrider
from telemetry.catalogue.metric import Kind, Metric
from telemetry.metrics import exposition
from telemetry.metrics.exposition import Family, Row
from telemetry.metrics.filters import ALLOW_ALL, Filters
from telemetry.metrics.inmem import View
from telemetry.metrics.series import Counter, Gauge, Histogram, Labels, Sample, Series, named_labels
from telemetry.shared.clock import Clock
from telemetry.shared.windows import NOMADS_FRAME, VALUES_MAX, Frame

EXPIRY_SECONDS = 60.0
"""The default of go-metrics, which is not configurable in Nomad."""

SERIES_MAX = 100_000
"""Nomad with 5,000 jobs exported this many series, 10 MB per scrape. Further series are refused and counted."""

JOBS_SHARE = 0.95
"""New per-job series are refused once the registry is this full, to leave room for the series of cluster alerts."""

JOB_SAMPLES_MAX = 500
"""Maximum per-job series of one summary metric. Further jobs share an empty `job` label, so that sums stay correct."""

_JOB = "job"

_LARGEST = 1.7976931348623157e308

_READ_AT_ONCE = 32
"""How many series a scrape reads before it releases the lock. That takes about 0.1 ms."""

_ORDER, _UPDATED, _VALUE = attrgetter("order"), attrgetter("updated"), attrgetter("value")

log = logging.getLogger("telemetry.registry")

_Key = str | tuple[str, str]


class Sampled(NamedTuple):
    """A value that a component reports at scrape time."""

    metric: Metric
    value: float
    labels: tuple[str, ...] = ()


Sampler = Callable[[], Iterable[Sampled]]


class _Family[S: (Counter, Gauge, Sample | Histogram)]:
    """The series of one printed name."""

    __slots__ = ("_oldest", "_ordered", "_shown", "_unordered", "dotted", "header", "name", "never_expires", "series")

    def __init__(self, metric: Metric, expansion: str) -> None:
        self.name = metric.name.format(expansion)
        self.dotted = metric.dotted.format(expansion)
        self.header = exposition.header(metric, self.name)
        self.never_expires = not self.name.startswith("nomad_")
        self.series: dict[tuple[str, ...], S] = {}
        self._ordered: list[S] = []
        self._unordered: list[S] = []
        self._oldest = math.inf
        """A lower bound on the last update time of every series."""
        self._shown: tuple[list[Gauge], list[float], list[Row]] = ([], [], [])

    def put(self, labels: tuple[str, ...], series: S) -> None:
        self.series[labels] = series
        self._unordered.append(series)
        self._oldest = min(self._oldest, series.updated)

    def drop_idle_since(self, limit: float) -> int:
        """Drop every series that was last updated before *limit*; return how many those were."""
        if self.never_expires or limit <= self._oldest:
            return 0
        idle = [labels for labels, series in self.series.items() if series.updated < limit]
        for labels in idle:
            del self.series[labels]
        if idle:
            kept = set(self.series.values())
            self._ordered = [series for series in self._ordered if series in kept]
            self._unordered = [series for series in self._unordered if series in kept]
        self._oldest = min(map(_UPDATED, self.series.values()), default=math.inf)
        return len(idle)

    def ordered(self) -> list[S]:
        """Return the series in the order a Nomad prints them: by number of labels, then by their values."""
        if self._unordered:
            new, self._unordered = self._unordered, []
            self._ordered = sorted(self._ordered + new, key=_ORDER)
        return self._ordered

    def gauge_rows(self, ordered: list[Gauge]) -> list[Row]:
        """Return the lines of the family's gauges. Cached, because most job metrics do not change between scrapes."""
        values = list(map(_VALUE, ordered))
        series, shown, rows = self._shown
        if ordered is not series or values != shown:
            rows = list(map(Gauge.row_of, ordered, values, strict=False))
            self._shown = ordered, values, rows
        return rows


class _Blocked[S: (Counter, Gauge, Sample | Histogram)](dict[tuple[str, ...], S]):
    """Replaces the series of a filtered metric. Every lookup returns one dummy series, which is never exported."""

    def __init__(self, stand_in: S) -> None:
        super().__init__()
        self._stand_in: S = stand_in

    def __missing__(self, labels: tuple[str, ...]) -> S:
        return self._stand_in


class Registry:
    """Keeps the values of all metrics; implements `telemetry.metrics.recorder.Recorder`.

    *host_label* is the value of the label `host` on every series, or None where disable_hostname is set.
    """

    def __init__(
        self,
        clock: Clock,
        host_label: str | None = None,
        filters: Filters = ALLOW_ALL,
        series_max: int = SERIES_MAX,
        frame: Frame = NOMADS_FRAME,
    ) -> None:
        self._monotonic = clock.monotonic
        # Windows count from the Unix epoch, so intervals start on multiples of 10 s, as in Nomad.
        self._epoch = clock.wall() - clock.monotonic()
        self._frame = frame
        self._born_window = self._window(clock.monotonic())
        self._host = host_label
        self._filters = filters
        self._series_max = series_max
        self._lock = threading.RLock()
        self._counters: dict[_Key, dict[tuple[str, ...], Counter]] = {}
        self._gauges: dict[_Key, dict[tuple[str, ...], Gauge]] = {}
        self._samples: dict[_Key, dict[tuple[str, ...], Sample | Histogram]] = {}
        self._families: dict[str, _Family[Any]] = {}
        self._samplers: list[tuple[str, Sampler]] = []
        self._sampled_headers: dict[str, str] = {}
        self._sampled_prefixes: dict[tuple[str, tuple[str, ...]], str] = {}
        self._series_count = 0
        self._refused = 0
        self._unseen: dict[str, Series] = {}
        """One dummy series per name for refused series. An agent with many jobs retries them at every collection."""
        self._purged_at = -math.inf

    # Recording.

    def add(self, metric: Metric, amount: float = 1.0, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Increase a counter by *amount*; the first call creates the series.

        Raises ValueError if the amount is negative or infinite, the metric is not a counter, or the labels do not
        match.
        """
        if not 0 <= amount <= _LARGEST:
            raise ValueError(f"metric {metric.name!r}: a counter cannot grow by {amount}")
        now = self._monotonic()
        try:
            series = self._counters[(metric.name, expansion) if expansion else metric.name][labels]
        except KeyError:
            with self._lock:
                series = self._create(self._counters, Counter, Kind.COUNTER, metric, labels, expansion)
        series.updated = now
        tally = series.tally
        if now >= tally.until:
            with self._lock:
                tally = series.turn(*self._window_and_end(now))
        tally.values.append(amount)
        if len(tally.values) >= VALUES_MAX:
            with self._lock:
                series.fold(tally)

    def set(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Set a gauge. A `nomad_*` gauge expires 60 s after the last call.

        Raises ValueError if the metric is not a gauge or the labels do not match.
        """
        try:
            series = self._gauges[(metric.name, expansion) if expansion else metric.name][labels]
        except KeyError:
            with self._lock:
                series = self._create(self._gauges, Gauge, Kind.GAUGE, metric, labels, expansion)
        series.value = value
        series.updated = self._monotonic()

    def observe(self, metric: Metric, value: float, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Add one observation, in the unit of the metric, to a sample or a histogram.

        Raises ValueError if the value is not finite, the metric has another kind, or the labels do not match.
        """
        if not -_LARGEST <= value <= _LARGEST:
            raise ValueError(f"metric {metric.name!r}: {value} is no observation")
        now = self._monotonic()
        try:
            series = self._samples[(metric.name, expansion) if expansion else metric.name][labels]
        except KeyError:
            with self._lock:
                series = self._observed(metric, labels, expansion)
        series.updated = now
        tally = series.tally
        if now >= tally.until:
            with self._lock:
                tally = series.turn(*self._window_and_end(now))
        tally.values.append(value)
        if len(tally.values) >= VALUES_MAX:
            with self._lock:
                series.fold(tally)

    def declare(self, metric: Metric, labels: tuple[str, ...] = (), expansion: str = "") -> None:
        """Create a series at zero, so that its first increment shows as an increase; meant for `outrider_*`."""
        match metric.kind:
            case Kind.COUNTER:
                self.add(metric, 0.0, labels, expansion)
            case Kind.GAUGE:
                self.set(metric, 0.0, labels, expansion)
            case Kind.HISTOGRAM:
                with self._lock:
                    self._observed(metric, labels, expansion)
            case Kind.SAMPLE | Kind.UNTYPED:
                raise ValueError(f"metric {metric.name!r}: a {metric.kind.value} has no zero to declare")

    def register_sampler(self, sampler: Sampler, name: str = "") -> None:
        """Call *sampler* at every scrape for current values, which never expire.

        If it raises, the error is logged and counted in outrider_task_failures_total, and the scrape continues.
        """
        name = name or getattr(sampler, "__qualname__", "sampler")
        self.declare(outrider.TASK_FAILURES_TOTAL, (f"sampler {name}",))
        self._samplers.append((name, sampler))

    # Reading.

    @property
    def series_count(self) -> int:
        """How many series are held."""
        return self._series_count

    def purge(self) -> None:
        """Drop the series not updated for 60 s. Scrapes also do this, but the agent may never be scraped."""
        now = self._monotonic()
        self._purged_at = now
        with self._lock:
            families = list(self._families.values())
        for family in families:
            with self._lock:
                self._series_count -= family.drop_idle_since(now - EXPIRY_SECONDS)

    def families(self) -> list[Family]:
        """Return every family that is not empty, sorted by name; series nobody updated for 60 s are dropped first."""
        return self._families_with(self._run_samplers())

    def _families_with(self, sampled: list[Sampled]) -> list[Family]:
        self.purge()
        rows, headers = self._sampled_rows([*self.stats(), *sampled])
        window = self._window(self._monotonic())
        with self._lock:
            kept = [family for family in self._families.values() if family.series]
        for family in kept:
            headers[family.name] = family.header
            rows.setdefault(family.name, []).extend(self._rows(family, window))
        return [Family(headers[name], rows[name]) for name in sorted(rows)]

    def exposition(self) -> bytes:
        """Return the body of a scrape, text 0.0.4."""
        return self.scrape()()

    def scrape(self) -> Callable[[], bytes]:
        """Run the samplers in this thread, which owns their state. Return a thread-safe function that renders the body."""
        sampled = self._run_samplers()
        return lambda: exposition.encode(self._families_with(sampled))

    def in_memory(self) -> dict[str, Any]:
        """Return the JSON body of `/v1/metrics` for the last finished interval, or else for the current one."""
        frame = self._frame
        first = self._window(self._monotonic()) // frame.interval_windows * frame.interval_windows
        if self._born_window < first and frame.intervals_kept > 1:
            first -= frame.interval_windows
        view = View(first, frame.begins(first) - self._epoch, frame)
        with self._lock:
            kept = list(self._families.values())
        for family in kept:
            if not family.never_expires:
                for series in self._series(family):
                    with self._lock:
                        view.add(family.dotted, series)
        return view.body()

    def stats(self) -> Iterator[Sampled]:
        """Yield the number of series and the number of refused observations."""
        yield Sampled(outrider.METRICS_SERIES, self._series_count)
        yield Sampled(outrider.METRICS_SERIES_REFUSED_TOTAL, self._refused)

    # Internals.

    def _window(self, now: float) -> int:
        return self._frame.window(now + self._epoch)

    def _window_and_end(self, now: float) -> tuple[int, float]:
        window = self._window(now)
        return window, self._frame.begins(window + 1) - self._epoch

    def _observed(self, metric: Metric, labels: tuple[str, ...], expansion: str) -> Sample | Histogram:
        if metric.kind is Kind.HISTOGRAM:
            make = partial(Histogram, bounds=metric.buckets)
            return self._create(self._samples, make, Kind.HISTOGRAM, metric, labels, expansion)
        known = self._samples.get(metric.name, {})
        if len(known) >= JOB_SAMPLES_MAX and _JOB in metric.labels:
            at = metric.labels.index(_JOB)
            labels = (*labels[:at], "", *labels[at + 1 :])
        return known.get(labels) or self._create(self._samples, Sample, Kind.SAMPLE, metric, labels, expansion)

    def _create[S: (Counter, Gauge, Sample | Histogram)](
        self,
        index: dict[_Key, dict[tuple[str, ...], S]],
        make: Callable[[str, Labels, float, Frame], S],
        kind: Kind,
        metric: Metric,
        labels: tuple[str, ...],
        expansion: str,
    ) -> S:
        if metric.kind is not kind:
            raise ValueError(f"metric {metric.name!r} is a {metric.kind.value}, but was used as a {kind.value}")
        if expansion not in (metric.expansions or ("",)):
            raise ValueError(f"metric {metric.name!r}: {expansion!r} is none of its words {metric.expansions}")
        name = metric.name.format(expansion) if expansion else metric.name
        now = self._monotonic()
        family = self._families.get(name)
        if family is None and not self._filters.allows(metric, expansion):
            blocked: _Blocked[S] = _Blocked(make(name, named_labels(metric, labels, self._host), now, self._frame))
            index[(metric.name, expansion) if expansion else metric.name] = blocked
            return blocked[labels]
        if family is not None and (existing := family.series.get(labels)) is not None:
            return cast("S", existing)  # another thread was first
        is_of_job = _JOB in metric.labels[: len(labels)] and labels[metric.labels.index(_JOB)]
        limit = JOBS_SHARE * self._series_max if is_of_job else self._series_max
        if self._series_count >= limit and not self._made_room(now, limit):
            self._refused += 1
            if name not in self._unseen:
                self._unseen[name] = make(name, (), now, self._frame)
            return cast("S", self._unseen[name])
        if family is None:
            family = self._families[name] = _Family(metric, expansion)
        index[(metric.name, expansion) if expansion else metric.name] = family.series
        series = make(name, named_labels(metric, labels, self._host), now, self._frame)
        family.put(labels, series)
        self._series_count += 1
        return series

    def _made_room(self, now: float, limit: float) -> bool:
        # Without scrapes, expired series may remain. Purging is expensive, so do it at most once a second.
        if now - self._purged_at >= 1.0:
            self.purge()
        return self._series_count < limit

    def _series(self, family: _Family[Any]) -> list[Series]:
        with self._lock:
            return family.ordered()

    def _rows(self, family: _Family[Any], window: int) -> list[Row]:
        rows: list[Row] = []
        ordered = self._series(family)
        if ordered and isinstance(ordered[0], Gauge):
            return family.gauge_rows(cast("list[Gauge]", ordered))
        for start in range(0, len(ordered), _READ_AT_ONCE):
            with self._lock:
                rows += [series.row(window) for series in ordered[start : start + _READ_AT_ONCE]]
        return rows

    def _sampled_rows(self, sampled: list[Sampled]) -> tuple[dict[str, list[Row]], dict[str, str]]:
        by_name: dict[str, dict[str, float]] = {}
        headers: dict[str, str] = {}
        for metric, value, labels in sampled:
            name = metric.name
            if name not in by_name:
                if not (header := self._sampled_header(metric)):
                    continue
                headers[name] = header
                by_name[name] = {}
            # A duplicate series would invalidate the whole scrape, so the last value wins.
            by_name[name][self._sampled_prefix(metric, labels)] = value
        return {name: [exposition.row(values, values.values())] for name, values in by_name.items()}, headers

    def _run_samplers(self) -> list[Sampled]:
        """Return the current values of all samplers."""
        samples: list[Sampled] = []
        for name, sampler in self._samplers:
            try:
                samples += sampler()
            except Exception:  # one broken sampler must not fail the whole scrape
                log.exception("sampler failed", extra={"sampler": name})
                self.add(outrider.TASK_FAILURES_TOTAL, labels=(f"sampler {name}",))
        return samples

    def _sampled_header(self, metric: Metric) -> str:
        header = self._sampled_headers.get(metric.name)
        if header is None:
            header = exposition.header(metric, metric.name) if self._filters.allows(metric) else ""
            self._sampled_headers[metric.name] = header
        return header

    def _sampled_prefix(self, metric: Metric, labels: tuple[str, ...]) -> str:
        key = (metric.name, labels)
        start = self._sampled_prefixes.get(key)
        if start is None:
            # A Nomad's process_* series come from another library and never carry the host.
            host = None if metric.name.startswith("process_") else self._host
            start = exposition.prefix(metric.name, named_labels(metric, labels, host))
            if len(self._sampled_prefixes) >= self._series_max:
                self._sampled_prefixes.clear()
            self._sampled_prefixes[key] = start
        return start
