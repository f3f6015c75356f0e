"""Asks each Prometheus whether it still stores samples."""

import logging

from telemetry.alerting.alerts import PROMETHEUS_UNAVAILABLE
from telemetry.apis.prometheus_api import Prometheus, PrometheusFailure
from telemetry.cluster.storage import Storage, evaluate_storage
from telemetry.watching.polling.readers import Reading
from telemetry.watching.state.settings import PrometheusWatch

log = logging.getLogger(__name__)

ROUND_SECONDS = 10.0
TIMEOUT_SECONDS = 5.0


class PrometheusReader:
    """Reports on the Prometheus servers once in each round."""

    task = "conditions"

    def __init__(self, watch: PrometheusWatch, reading: Reading) -> None:
        self._watch = watch
        self._reading = reading
        credentials = watch.login.credentials()
        self._servers = [
            Prometheus(url, timeout_seconds=TIMEOUT_SECONDS, credentials=credentials) for url in watch.urls
        ]
        self._failing: set[str] = set()

    def close(self) -> None:
        """Do nothing: the connections end with the thread."""

    def step(self) -> float:
        """Query every server once."""
        found = {server.shown: self._storage_of(server) for server in self._servers}
        region_state = self._reading.region_state
        now = self._reading.clock.monotonic()
        record = region_state.alert_store.open(PROMETHEUS_UNAVAILABLE).get(())
        is_scraped = region_state.is_scraped_since(now - self._watch.scraped_seconds)
        longest_round = ROUND_SECONDS + TIMEOUT_SECONDS * len(self._servers)
        if not self._reading.is_over:
            results = evaluate_storage(found, record, is_scraped=is_scraped)
            region_state.report(PROMETHEUS_UNAVAILABLE, results, now + 2 * longest_round)
        return ROUND_SECONDS

    def _storage_of(self, server: Prometheus) -> Storage:
        try:
            results = server.query_now(self._watch.query)
        except PrometheusFailure as error:
            if server.shown not in self._failing:
                log.warning("cannot check whether Prometheus stores samples: %s", error)
            self._failing.add(server.shown)
            return Storage.UNKNOWN
        self._failing.discard(server.shown)
        if not results:
            return Storage.EMPTY
        return Storage.FRESH if results[0].last else Storage.STALE
