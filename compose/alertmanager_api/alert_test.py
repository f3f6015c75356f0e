"""The alert of `outrider alert test`, and the evidence that its notifications went out."""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families

from alert_rules.choices.settings import RuleSettings
from alert_rules.notifications.routes import place_labels
from compose.alertmanager_api.api import AlertmanagerError, Alertmanagers
from compose.alertmanager_api.notified import TEST_ALERT
from telemetry.shared.clock import Clock

TEST_LASTS_SECONDS = 60.0
_BEGUN = "alertmanager_notifications_total"
_REQUESTS = "alertmanager_notification_requests_total"
_FAILURES = "alertmanager_notification_requests_failed_total"


class Requests(NamedTuple):
    """The finished requests to receivers, by their kind, such as "slack"."""

    made: Counter[str]
    failed: Counter[str]
    begun: Counter[str]
    """Counts the notifications, including those whose request has not ended."""

    def after(self, earlier: Requests) -> Requests:
        """Return the requests that *earlier* does not have."""
        return Requests(self.made - earlier.made, self.failed - earlier.failed, self.begun - earlier.begun)


def labels_of_test(rules: RuleSettings, severity: str, further: Mapping[str, str]) -> dict[str, str]:
    """Return the labels of the test alert."""
    # No other alert has this region, so nothing groups with the test or inhibits it.
    place = place_labels(rules.label_names, rules.cluster, "test")
    return {**place, **rules.alert_labels, **further, "alertname": TEST_ALERT, "severity": severity}


def send_test(
    alertmanagers: Alertmanagers, rules: RuleSettings, severity: str, labels: Mapping[str, str], clock: Clock
) -> None:
    """Post the test alert, which resolves after a minute; raises AlertmanagerError if no Alertmanager accepts it."""
    start = datetime.fromtimestamp(clock.wall(), UTC)
    alertmanagers.send_alert(
        labels=labels_of_test(rules, severity, labels),
        annotations={
            "summary": f"This is a test notification for Nomad cluster {rules.cluster}. Nothing is wrong.",
            "description": "Sent by `outrider alert test`. This test alert resolves after a minute.",
        },
        start=start,
        end=start + timedelta(seconds=TEST_LASTS_SECONDS),
    )


def requests_of(alertmanagers: Iterable[Alertmanagers]) -> Requests:
    """Add up the counters of *alertmanagers*. Raises AlertmanagerError."""
    counters = {_REQUESTS: Counter[str](), _FAILURES: Counter[str](), _BEGUN: Counter[str]()}
    for alertmanager in alertmanagers:
        lines = [line for line in alertmanager.metrics().splitlines() if line.startswith(tuple(counters))]
        try:
            samples = [
                sample for family in text_string_to_metric_families("\n".join(lines)) for sample in family.samples
            ]
            for sample in samples:
                counters[sample.name][sample.labels["integration"]] += int(sample.value)
        except ValueError, KeyError, OverflowError:
            samples = []
        if not samples:
            raise AlertmanagerError(f"{alertmanager.last}/metrics does not have the metric {_REQUESTS}")
    return Requests(counters[_REQUESTS], counters[_FAILURES], counters[_BEGUN])
