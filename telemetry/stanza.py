"""An agent's telemetry block: what is measured, how often, and where it is published.

This is a plain value. The caller parses the file and passes durations as float seconds. Source: the telemetry block of
Nomad's agent configuration; the defaults are Nomad's.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from telemetry.shared.sink_address import UNIX, split_address
from telemetry.shared.windows import Frame

# Nomad's defaults: collect every second, and keep 10 s intervals in memory for a minute.
DEFAULT_COLLECTION_INTERVAL_SECONDS = 1.0
DEFAULT_IN_MEMORY_COLLECTION_INTERVAL_SECONDS = 10.0
DEFAULT_IN_MEMORY_RETENTION_PERIOD_SECONDS = 60.0

# With a shorter interval, one collection would outlast a window of the in-memory view.
IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MIN = 1.0

# A Prometheus series lives this long after its last update. Source: go-metrics prometheus.DefaultPrometheusOpts.
PROMETHEUS_EXPIRY_SECONDS = 60.0

# The JSON of /v1/metrics shows the last finished interval, which began up to two intervals ago. Its series must not
# have expired yet.
IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MAX = PROMETHEUS_EXPIRY_SECONDS / 2


@dataclass(frozen=True, slots=True)
class TelemetryConfig:
    """The supported keys of the telemetry block. The circonus_* keys have no effect.

    `prefix_filter` entries start with + (allow) or - (block) and keep the file's order. An empty sink address turns
    that sink off.
    """

    disable_hostname: bool = False
    use_node_name: bool = False
    collection_interval_seconds: float = DEFAULT_COLLECTION_INTERVAL_SECONDS
    in_memory_collection_interval_seconds: float = DEFAULT_IN_MEMORY_COLLECTION_INTERVAL_SECONDS
    in_memory_retention_period_seconds: float = DEFAULT_IN_MEMORY_RETENTION_PERIOD_SECONDS
    publish_allocation_metrics: bool = False
    publish_node_metrics: bool = False
    include_alloc_metadata_in_metrics: bool = False
    allowed_metadata_keys_in_metrics: tuple[str, ...] = ()
    filter_default: bool = True
    prefix_filter: tuple[str, ...] = ()
    disable_dispatched_job_summary_metrics: bool = False
    disable_quota_utilization_metrics: bool = False
    disable_allocation_hook_metrics: bool = False
    disable_rpc_rate_metrics_labels: bool = False
    prometheus_metrics: bool = False
    statsd_address: str = ""
    statsite_address: str = ""
    datadog_address: str = ""
    datadog_tags: tuple[str, ...] = ()

    def problems(self) -> tuple[tuple[str, str], ...]:
        """Return (key, problem and fix) for every invalid value, sorted by key. Keys are spelled as in the file."""
        found = [*self._of_times(), *self._of_addresses()]
        found += [
            (
                "prefix_filter",
                f'has the entry "{entry}": start it with + to publish the matching metrics, or with - to drop them',
            )
            for entry in self.prefix_filter
            if len(entry) < 2 or entry[0] not in "+-"
        ]
        return tuple(sorted(found))

    def warnings(self) -> tuple[str, ...]:
        """Return a warning for each value that is valid but has less effect than it suggests."""
        found = []
        collection, interval = self.collection_interval_seconds, self.in_memory_collection_interval_seconds
        if collection > interval:
            found.append(
                f"telemetry.collection_interval is {collection:g} s, longer than in_memory_collection_interval, "
                f"{interval:g} s: the JSON of /v1/metrics has intervals without gauges"
            )
        longest = IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MAX
        if interval > longest:
            found.append(
                f"telemetry.in_memory_collection_interval is {interval:g} s, but the JSON of /v1/metrics has intervals "
                f"of {longest:g} s. With longer intervals, a series could expire before it is shown, because a series "
                f"expires {PROMETHEUS_EXPIRY_SECONDS:g} s after its last update"
            )
        if self.allowed_metadata_keys_in_metrics and not self.include_alloc_metadata_in_metrics:
            found.append(
                f"telemetry.allowed_metadata_keys_in_metrics is {_listed(self.allowed_metadata_keys_in_metrics)}, but "
                "include_alloc_metadata_in_metrics is false: no metadata becomes a label"
            )
        if self.datadog_tags and not self.datadog_address:
            found.append(
                f"telemetry.datadog_tags is {_listed(self.datadog_tags)}, but datadog_address is empty: the tags are not "
                "used"
            )
        return tuple(f"{sentence}." for sentence in found)

    @property
    def frame(self) -> Frame:
        """The registry's time windows for the configured interval, which is capped at 30 s."""
        interval = self.in_memory_collection_interval_seconds
        frame = Frame.of(
            min(interval, IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MAX), self.in_memory_retention_period_seconds
        )
        # Keep the configured number of intervals. If that is 1, the current interval is shown.
        return replace(frame, intervals_kept=max(1, int(self.in_memory_retention_period_seconds / interval)))

    def _of_times(self) -> Iterator[tuple[str, str]]:
        collection, interval = self.collection_interval_seconds, self.in_memory_collection_interval_seconds
        retention = self.in_memory_retention_period_seconds
        for key, seconds in (
            ("collection_interval", collection),
            ("in_memory_collection_interval", interval),
            ("in_memory_retention_period", retention),
        ):
            if seconds <= 0:
                yield key, f"is {seconds:g} s and must be more than 0: set it to 1s or leave it out"
        if collection >= PROMETHEUS_EXPIRY_SECONDS:
            yield (
                "collection_interval",
                (
                    f"is {collection:g} s, but a series expires {PROMETHEUS_EXPIRY_SECONDS:g} s after its last update, "
                    "so series would have gaps: set the interval to 10s or less"
                ),
            )
        if 0 < interval < IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MIN:
            yield (
                "in_memory_collection_interval",
                (
                    f"is {interval:g} s, but an interval under {IN_MEMORY_COLLECTION_INTERVAL_SECONDS_MIN:g} s collects "
                    "too few values: set it to 1s or more"
                ),
            )
        if 0 < retention < interval:
            yield (
                "in_memory_retention_period",
                (
                    f"is {retention:g} s, shorter than in_memory_collection_interval, {interval:g} s: "
                    "keep at least one whole interval"
                ),
            )

    def _of_addresses(self) -> Iterator[tuple[str, str]]:
        for key in ("statsd_address", "statsite_address", "datadog_address"):
            address: str = getattr(self, key)
            if not address or (key == "datadog_address" and len(address) > len(UNIX) and address.startswith(UNIX)):
                continue
            try:
                split_address(address)
            except ValueError as error:
                yield key, f'= "{address}" {error}'

    def validate(self) -> None:
        """Raise ValueError naming the first key that cannot work, and its remedy."""
        for key, problem in self.problems():
            raise ValueError(f"telemetry.{key} {problem}")


def _listed(values: tuple[str, ...]) -> str:
    return ", ".join(f'"{value}"' for value in values)
