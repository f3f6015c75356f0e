"""Tells an installation that stores metrics which nothing of Outrider reads."""

from collections.abc import Iterator

from compose.alertmanager_api.relabelling import name_after
from compose.inspection.check.facts import Facts
from compose.inspection.check.targets import agents_among
from compose.settings.file import Settings
from telemetry.catalogue.broker import RESPONSE_TIME
from telemetry.scrape.configuration import JOB_CLIENTS, JOB_SERVERS


def unused_metrics(facts: Facts, settings: Settings | None) -> Iterator[str]:
    """Yield a note. It is no finding, because the operator's own queries may read these metrics."""
    if settings is None or settings.description.drops_unused_metrics:
        return
    keeping = {
        target.pool
        for prometheus in facts.prometheus
        for target in agents_among(prometheus, facts.clusters, facts.dialect)
        if name_after(RESPONSE_TIME.name, prometheus.relabelling.get(target.pool, ()))
    }
    if not keeping:
        return
    step = "see docs/operate/scraping.md#unused-metrics"
    if all(pool.startswith((JOB_SERVERS, JOB_CLIENTS)) for pool in keeping):
        step = "set `drop_unused_metrics: true`, and apply the settings"
    yield f"Prometheus stores metrics that grow with every job and that Outrider does not read; to drop them, {step}"
