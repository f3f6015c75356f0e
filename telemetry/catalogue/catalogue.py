"""The full catalogue, with lookup by Prometheus series name."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Enum
from importlib import import_module

from telemetry.catalogue.metric import Kind, Metric

TARGET_LABELS = frozenset(
    {"job", "instance", "cluster", "region", "datacenter", "role", "exported_job", "exported_instance"}
)
"""Labels that the scrape configuration puts on every series, whatever exports it.

Nomad's own `job` label becomes `exported_job` unless the scrape honours labels.
"""

MODULES = {
    name: import_module(f"telemetry.catalogue.{name}")
    for name in (
        "acl", "autopilot", "broker", "calls", "client", "conditions", "consul", "discovery", "exporter", "external", "fsm",
        "go_runtime", "heartbeat", "http", "job", "leader", "memberlist", "older", "outrider", "plan", "raft", "rpc", "runtime",
        "serf", "state", "tls", "vault", "verdicts", "worker", "workload",
    )
}  # fmt: skip
"""The subsystems by name, in alphabetical order."""


class Part(Enum):
    """The part of a metric that a series holds. The value is the name's suffix."""

    VALUE = ""
    SUM = "_sum"
    COUNT = "_count"
    BUCKET = "_bucket"


@dataclass(frozen=True, slots=True)
class Entry:
    """A series name with its metric, its part, and its expansion (empty if it has none)."""

    name: str
    metric: Metric
    part: Part
    expansion: str

    @property
    def is_cumulative(self) -> bool:
        """Whether the series only increases, so `rate()` applies."""
        return self.part is not Part.VALUE or self.metric.kind is Kind.COUNTER

    @property
    def labels(self) -> frozenset[str]:
        """The exported labels of this series, without target labels."""
        if self.part is Part.BUCKET:
            return frozenset((*self.metric.labels, "le"))
        if self.part is Part.VALUE and self.metric.kind is Kind.SAMPLE:
            return frozenset((*self.metric.labels, "quantile"))
        return frozenset(self.metric.labels)


class Catalogue:
    """A set of metrics with unique series names.

    Raises ValueError when two metrics claim the same series.
    """

    def __init__(self, metrics: Iterable[Metric]) -> None:
        self._metrics = tuple(metrics)
        self._entries: dict[str, Entry] = {}
        for metric in self._metrics:
            for entry in _entries(metric):
                other = self._entries.setdefault(entry.name, entry)
                if other is not entry:
                    raise ValueError(f"series {entry.name!r} belongs to both {other.metric.name!r} and {metric.name!r}")

    def __iter__(self) -> Iterator[Metric]:
        return iter(self._metrics)

    def __len__(self) -> int:
        return len(self._metrics)

    def find(self, series_name: str) -> Entry | None:
        """Return the entry for *series_name*, which may end in `_sum`, `_count` or `_bucket`, or None."""
        return self._entries.get(series_name)

    def series_names(self) -> frozenset[str]:
        """Return the name of every series, suffixes and expansions included; for suggestions in messages."""
        return frozenset(self._entries)

    def with_(self, extra: Iterable[Metric]) -> Catalogue:
        """Return a catalogue that holds *extra* as well, such as recording rules."""
        return Catalogue((*self._metrics, *extra))


def _entries(metric: Metric) -> Iterator[Entry]:
    for name, expansion in zip(metric.names, metric.expansions or ("",), strict=True):
        for part in _PARTS[metric.kind]:
            yield Entry(name + part.value, metric, part, expansion)


_PARTS = {
    Kind.GAUGE: (Part.VALUE,),
    Kind.COUNTER: (Part.VALUE,),
    Kind.UNTYPED: (Part.VALUE,),
    Kind.SAMPLE: (Part.VALUE, Part.SUM, Part.COUNT),
    Kind.HISTOGRAM: (Part.SUM, Part.COUNT, Part.BUCKET),
}


def metrics_of(module: str) -> dict[str, Metric]:
    """Return the metric constants of a subsystem by name, in definition order."""
    return {name: value for name, value in vars(MODULES[module]).items() if isinstance(value, Metric)}


CATALOGUE = Catalogue(metric for module in MODULES for metric in metrics_of(module).values())
"""Every known metric of Outrider, Nomad and related programs such as Prometheus."""


def find(series_name: str) -> Entry | None:
    """Return the entry for *series_name* in `CATALOGUE`, or None."""
    return CATALOGUE.find(series_name)
