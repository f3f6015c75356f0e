"""Finds failed deliveries in the counters of Prometheus and Alertmanager; pure."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from telemetry.apis.prometheus_api import Result

SENDS = '{__name__=~"prometheus_notifications_(sent|errors)_total"}'
GIVEN_UP = "alertmanager_notifications_failed_total"
"""Unlike the counter of failed requests, it leaves out a notification that succeeds on a retry."""
_RESEND_SECONDS = 150.0
"""Prometheus repeats Watchdog at least every two minutes. An older last attempt went to a former address."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FailingSender:
    """A Prometheus whose last *attempts* to send alerts to one Alertmanager have failed."""

    instance: str
    alertmanager: str
    attempts: int


def last_requests(counters: Sequence[Result]) -> dict[str, tuple[float, bool]]:
    """Return for each type of receiver when Alertmanager last sent requests, and whether all of those failed."""
    sent, failed = Counter[tuple[float, str]](), Counter[tuple[float, str]]()
    for series in counters:
        counted = failed if "_failed_" in series.labels["__name__"] else sent
        for at, increase in _increases(series):
            counted[at, series.labels.get("integration", "")] += increase
    return {kind: (at, failed[at, kind] >= count) for (at, kind), count in sorted(sent.items())}


def seconds_since_given_up(counters: Sequence[Result], now: float) -> dict[str, float]:
    """Return for each type of receiver how long ago the *counters* of `GIVEN_UP` last grew."""
    failures = [(at, series.labels.get("integration", "")) for series in counters for at, _ in _increases(series)]
    return {kind: now - at for at, kind in sorted(failures)}


def failing_senders(counters: Sequence[Result], now: float) -> Iterator[FailingSender]:
    """Read the *counters* of `SENDS`. An error decides, because Prometheus may count a failed alert as sent too."""
    tried: dict[tuple[str, str], set[float]] = defaultdict(set)
    failed: dict[tuple[str, str], set[float]] = defaultdict(set)
    for series in counters:
        way = (series.labels.get("instance", ""), series.labels.get("alertmanager", ""))
        for at, _ in _increases(series):
            tried[way].add(at)
            if "_errors_" in series.labels["__name__"]:
                failed[way].add(at)
    for (instance, alertmanager), failures in sorted(failed.items()):
        last_success = max(tried[instance, alertmanager] - failures, default=0.0)
        attempts = sum(at > last_success for at in failures)
        if attempts and now - max(failures) <= _RESEND_SECONDS:
            yield FailingSender(instance=instance, alertmanager=alertmanager, attempts=attempts)


def _increases(counter: Result) -> Iterator[tuple[float, int]]:
    """Yield when the *counter* grew, and by how much. A restart resets it to 0."""
    for (_, before), (at, value) in pairwise(counter.points):
        if increase := int(value - before if value >= before else value):
            yield at, increase
