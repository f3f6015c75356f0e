"""The metrics of `outrider discovery serve`."""

from functools import partial

from telemetry.catalogue.metric import Kind, Metric, Presence, Role, Unit

_own = partial(
    Metric,
    labels=("cluster", "region", "role"),
    exporter=Role.DISCOVERY,
    present=Presence.ALWAYS,
    source="docs/operate/scraping.md",
)

TARGETS = _own(
    "outrider_discovery_targets",
    "Targets in the served list, including targets from outrider.yaml. Absent until there is a list.",
    Unit.COUNT,
    Kind.GAUGE,
)
LIST_AGE_SECONDS = _own(
    "outrider_discovery_list_age_seconds",
    "Time since the list of agents was last read from the cluster. Infinite before the first read.",
    Unit.SECONDS,
    Kind.GAUGE,
)
ROUNDS_FAILED_TOTAL = _own(
    "outrider_discovery_rounds_failed_total",
    "Discovery rounds in which no server of the region gave a usable response.",
    Unit.COUNT,
    Kind.COUNTER,
)
