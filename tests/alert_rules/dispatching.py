"""Sends the alerts that fire in a Prometheus through the model of Alertmanager."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import cache

from alert_rules.alerts import BY_NAME
from alert_rules.choices.receivers import Webhook
from alert_rules.choices.settings import Receiver
from alert_rules.queries.dialect import BY_PROMETHEUS, DECIDED_BY
from compose.alertmanager_api.api import PostedAlert
from tests.alert_rules.nomad_series import CLUSTER, REGION
from tests.harness.alertmanager_model import Alertmanager

_NEVER = datetime(9000, 1, 1, tzinfo=UTC)


class _Clock:
    now = 0.0

    def wall(self):
        return self.now


def first_notifications(firing, rules, **sections):
    """Return when each alert first notifies. *firing* has the names of the firing alerts at each evaluation.

    *sections* replace those of the alertmanager.yml that *rules* generate.
    """
    notified = {}

    def receive(flush):
        for alert in flush.firing:
            notified.setdefault(alert.labels["alertname"], flush.at)
        return True

    clock = _Clock()
    alertmanager = Alertmanager(_watchful(rules), clock, receive, **sections)
    before = frozenset()
    fired_at = {}
    for at, names in sorted(firing.items()):
        while alertmanager.due_at < at:
            clock.now = alertmanager.due_at
            alertmanager.step()
        clock.now = at
        now = datetime.fromtimestamp(at, UTC)
        fired_at |= dict.fromkeys(names - before, now)
        began = [_alert(name, rules, now, _NEVER) for name in sorted(names - before)]
        ended = [_alert(name, rules, fired_at[name], now) for name in sorted(before - names)]
        alertmanager.post_alerts([*began, *ended])
        alertmanager.step()
        before = names
    return notified


@cache
def _watchful(rules):
    """Add a receiver, and look at each group after every evaluation.

    With a longer `group_interval`, it would depend on the phase whether a short gap in an inhibition notifies.
    """
    receiver = Receiver(name="operators", channel=Webhook(url="http://127.0.0.1:9095/"))
    times = replace(rules.times, group_interval_seconds=rules.times.evaluation_interval_seconds)
    return replace(rules, receivers=(receiver,), times=times)


def _alert(name, rules, starts_at, ends_at):
    labels = {"alertname": name, "cluster": CLUSTER, "region": REGION, "severity": BY_NAME[name].severity.value}
    if BY_NAME[name].fallback:
        labels[DECIDED_BY] = BY_PROMETHEUS
    return PostedAlert(labels=labels, annotations={}, starts_at=starts_at, ends_at=ends_at)
