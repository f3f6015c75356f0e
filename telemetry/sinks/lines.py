"""Formats statsd, statsite and dogstatsd lines, and packs them into packets. Pure.

Names, values and units match Nomad's. A name is the dotted key followed by the label values in Nomad's order; dogstatsd
gets labels as tags. Values are float32 with six decimals. Samples are sent as timers (`ms`), whatever their unit. Our
series have the prefix `outrider.`.

Source: go-metrics statsd.go, statsite.go and datadog/dogstatsd.go; datadog-go statsd.go (format); go-metrics metrics.go
for the host.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from telemetry.catalogue.metric import Kind, Metric
from telemetry.metrics.exposition import float32

PACKET_BYTES_MAX = 1_400
"""A packet of this size fits the most common MTU. Source: go-metrics statsdMaxLen; datadog-go has 1,432."""

_LARGEST = 3.4028234663852886e38
_TYPES = {Kind.COUNTER: "c", Kind.GAUGE: "g", Kind.SAMPLE: "ms"}

# go-metrics replaces colons and spaces. The other characters would end a value, a tag or a line. Job metadata may
# contain them, so anyone who can submit a job could otherwise inject lines.
_CLEAN_NAME = str.maketrans({":": "_", " ": "_", "|": "_", "\n": "_", "\r": "_"})
_CLEAN_TAG = _CLEAN_NAME | str.maketrans({",": "_"})

_ATTACHED = (
    "job", "task_group", "alloc_id", "task", "namespace", "eval_type", "triggered_by",
    "node_id", "datacenter", "node_class", "node_pool", "node_status", "node_scheduling_eligibility",
    "cpu", "disk", "device",
)  # fmt: skip
"""Nomad's label order, which statsd names depend on. Other labels follow, sorted by name.

Source: task_runner.go (initLabels), client.go (baseLabels, labels), leader.go (iterateJobSummaryMetrics).
"""
_LATE = ("parent_id", "dispatch_id", "periodic_id", "host")
_RANK = {label: rank for rank, label in enumerate(_ATTACHED)} | {
    label: len(_ATTACHED) + 1 + rank for rank, label in enumerate(_LATE)
}


class Line(NamedTuple):
    """The text before and after a value. With `whole`, the value is truncated to an integer."""

    start: str
    end: str
    whole: bool = False

    def text(self, value: float) -> str:
        """Return the line for *value*, which must pass `can_be_said`."""
        rounded = float32(value)
        return f"{self.start}{int(rounded)}{self.end}" if self.whole else f"{self.start}{rounded:.6f}{self.end}"


def can_be_said(value: float) -> bool:
    """Return whether *value* is a finite float32. Receivers reject infinity and NaN."""
    return -_LARGEST <= value <= _LARGEST


Labels = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Series:
    """One series of the registry. *host_in_name* is the host to insert into a gauge's name, or ""."""

    metric: Metric
    expansion: str
    labels: Labels
    host_in_name: str = ""

    @property
    def attached(self) -> Labels:
        """The labels in the order in which Nomad attaches them."""
        return tuple(sorted(self.labels, key=lambda pair: (_RANK.get(pair[0], len(_ATTACHED)), pair[0])))

    @property
    def key(self) -> str:
        """The dotted key, without the host."""
        return self.metric.dotted.format(self.expansion)


def statsd_line(series: Series) -> Line:
    """Return the line of a series for statsd and statsite: labels' values are parts of the name."""
    key = series.key
    if series.host_in_name and series.metric.kind is Kind.GAUGE:
        service, _, rest = key.partition(".")
        key = f"{service}.{series.host_in_name}.{rest}"
    name = ".".join([key, *(value for _, value in series.attached)]).translate(_CLEAN_NAME)
    return Line(f"{name}:", f"|{_TYPES[series.metric.kind]}\n")


def dogstatsd_line(series: Series, tags: Iterable[str] = ()) -> Line:
    """Return a series' dogstatsd line. Labels become tags after *tags*, and counters are integers.

    The name does not include the host; dogstatsd itself or the label `host` provides it.
    """
    name = series.key.translate(_CLEAN_NAME)
    clean_tags = [tag.replace("\n", "") for tag in tags]
    for label, value in series.attached:
        clean = value.translate(_CLEAN_TAG)
        clean_tags.append(f"{label.translate(_CLEAN_TAG)}:{clean}" if clean else label.translate(_CLEAN_TAG))
    behind = f"|#{','.join(clean_tags)}" if clean_tags else ""
    kind = series.metric.kind
    return Line(f"{name}:", f"|{_TYPES[kind]}{behind}\n", whole=kind is Kind.COUNTER)


def packets(lines: Iterable[str], bytes_max: int = PACKET_BYTES_MAX) -> Iterator[tuple[bytes, int]]:
    """Yield packets of whole lines in order, each with its line count.

    A packet holds at most *bytes_max* bytes. As in Nomad, a longer line is sent alone in one packet.
    """
    held: list[bytes] = []
    size = 0
    for line in lines:
        encoded = line.encode(errors="replace")
        if held and size + len(encoded) > bytes_max:
            yield b"".join(held), len(held)
            held, size = [], 0
        held.append(encoded)
        size += len(encoded)
    if held:
        yield b"".join(held), len(held)
