"""The one rule of Prometheus that the stories have: the fall-back of NomadQuorumLost.

Source of the times: rules/alerting.go, with the default of `--rules.alert.resend-delay`.
"""

import math
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from compose.alertmanager_api.api import AlertmanagerError, PostedAlert
from compose.serve.alertmanager.overruling import overruled
from compose.serve.alertmanager.region import CUT_OFF_SECONDS
from tests.telemetry.recovery.world import TICK_SECONDS

ALERT = "NomadQuorumLost"
RESEND_SECONDS = 60.0
_VALID_SECONDS = 4 * RESEND_SECONDS
_ENDS_RESENT_SECONDS = 900.0
_OVERRULED_SECONDS = 10.0
_AFTER_SCRAPE_SECONDS = 2.0
_LABELS = {
    "alertname": ALERT,
    "cluster": "prod",
    "region": "global",
    "severity": "critical",
    "decided_by": "prometheus",
}


@dataclass
class _Alert:
    true_since: float
    true_at: float
    fired_at: float | None = None
    ended_at: float | None = None
    sent_at: float = -math.inf


class Prometheus:
    """Scrapes the servers and each `serve`, evaluates the rule, and posts its alert."""

    def __init__(self, monitoring):
        self._monitoring, self._world, self._region = monitoring, monitoring.world, monitoring.world.region
        self._rule = self._world.installation.messages.rules[ALERT]
        self._has_quorum = True
        self._overruled_at = {}
        self._alert = None
        self._region.every(TICK_SECONDS, self._scrape)

    def _scrape(self):
        region = self._region
        self._has_quorum = 2 * sum(server.is_up for server in region.servers) > len(region.servers)
        for process in self._monitoring.processes.values():
            is_needed = not self._has_quorum or self._alert
            if is_needed and process.delivery and self._overrules(process):
                self._overruled_at[process] = region.now
            elif process.delivery:
                self._overruled_at.pop(process, None)
        if not self._has_quorum or self._alert:
            region.after(_AFTER_SCRAPE_SECONDS, self._evaluate)

    def _overrules(self, process):
        """Return the value of `outrider_alert_overruled`."""
        store = process.region_state.alert_store
        is_cut_off = process.delivery.failing_seconds >= CUT_OFF_SECONDS
        evaluated = [] if is_cut_off else store.evaluated(process.clock.wall())
        return overruled(evaluated, {record.alert for record in store.records() if not record.ended_at})[ALERT]

    def _evaluate(self):
        now = self._region.now
        is_overruled = any(now - at <= _OVERRULED_SECONDS for at in self._overruled_at.values())
        if self._has_quorum or is_overruled:
            self._note_false(now)
        else:
            self._note_true(now)
        if self._alert and self._alert.fired_at and now - self._alert.sent_at >= RESEND_SECONDS:
            self._send(self._alert, now)

    def _note_true(self, now):
        if self._alert is None or self._alert.ended_at:
            self._alert = _Alert(true_since=now, true_at=now)
        alert = self._alert
        alert.true_at = now
        if alert.fired_at is None and now - alert.true_since >= self._rule.hold_seconds:
            alert.fired_at = now

    def _note_false(self, now):
        alert = self._alert
        if alert is None:
            return
        if alert.fired_at is None or now - (alert.ended_at or now) > _ENDS_RESENT_SECONDS:
            self._alert = None
        elif alert.ended_at is None and now - alert.true_at > self._rule.keep_firing_seconds:
            alert.ended_at, alert.sent_at = now, -math.inf

    def _send(self, alert, now):
        """Prometheus does not retry a failed request."""
        alert.sent_at = now
        posted = PostedAlert(
            labels=_LABELS,
            annotations={"summary": "Nomad cluster prod has lost its quorum in region global."},
            starts_at=datetime.fromtimestamp(alert.fired_at, UTC),
            ends_at=datetime.fromtimestamp(alert.ended_at or now + _VALID_SECONDS, UTC),
        )
        with suppress(AlertmanagerError):
            self._world.alertmanager.post_alerts([posted])
