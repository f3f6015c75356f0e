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
    "Targets in the list that is served, those of outrider.yaml included; absent until there is a list.",
    Unit.COUNT,
    Kind.GAUGE,
)
LIST_AGE_SECONDS = _own(
    "outrider_discovery_list_age_seconds",
    "Time since the cluster last said who is there; infinite before the first answer.",
    Unit.SECONDS,
    Kind.GAUGE,
)
ROUNDS_FAILED_TOTAL = _own(
    "outrider_discovery_rounds_failed_total",
    "Rounds in which no server of the region gave an answer that could be used.",
    Unit.COUNT,
    Kind.COUNTER,
)
