"""The relay: a model of Prometheus, which scrapes the records and fires their alerts."""

from collections import deque

from telemetry.alerting.alerts import BY_NAME, RETENTION_SECONDS
from telemetry.catalogue.verdicts import ALERT, ALERT_JUDGED

OVERLAP_SECONDS = 15.0
"""`$overlap` of the rules is 12 s at the interval of a tick, which is three scrapes."""


class Prometheus:
    """Evaluates `DEFINITION` of tests/alert_rules/test_open_records.py, with which the rules are compared there."""

    def __init__(self, instances):
        self._instances = instances
        self._records = {}
        """The time, the value and the last increase of each series of `outrider_alert`."""
        self._recent = deque()
        self._evaluated = {}
        """The time and the value of each evaluation that is older than the overlap, by alert and process."""

    def scrape(self, instance, samples, now):
        evaluated = {}
        for metric, value, labels in samples:
            if metric is ALERT:
                before = self._records.get((instance, labels), (now, value))
                self._records[instance, labels] = now, value, value - before[1]
            elif metric is ALERT_JUDGED:
                evaluated[labels[0], instance] = now, value
        self._recent.append((now, evaluated))

    def evaluate(self, now):
        """Return the cause of each firing alert, by its identity."""
        while self._recent and self._recent[0][0] <= now - OVERLAP_SECONDS:
            self._evaluated |= self._recent.popleft()[1]
        self._records = {key: each for key, each in self._records.items() if now - each[0] < RETENTION_SECONDS}
        firing = {}
        for (instance, values), (at, value, increase) in sorted(self._records.items(), key=lambda each: each[1][1]):
            is_own = BY_NAME[values[0]].is_own
            evaluations = (
                self._evaluated.get((values[0], each), (0, 0)) for each in ([instance] if is_own else self._instances)
            )
            evaluated_at = max(
                (each for at, each in evaluations if now - at < RETENTION_SECONDS + OVERLAP_SECONDS), default=0
            )
            if value >= evaluated_at or (at == now and increase > 0 and not is_own):
                labels = dict(zip(ALERT.labels, values, strict=True), instance=instance * is_own, argument="", text="")
                cause = labels.pop("cause")
                firing[frozenset(each for each in labels.items() if each[1])] = cause
        return firing
