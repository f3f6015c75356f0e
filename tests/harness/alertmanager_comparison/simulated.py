"""Plays a script on the model."""

import heapq
from datetime import UTC, datetime

from tests.harness.alertmanager_comparison.script import ALERT_GC_SECONDS, MAINTENANCE_SECONDS, REPEAT_SECONDS
from tests.harness.alertmanager_comparison.transcript import Performer, SentAlert, Transcript
from tests.harness.alertmanager_model import Alertmanager, Timing, notification_order

ORIGIN = 1_800_000_000


class SimulatedStage:
    """It is also the clock. *late_seconds* delays the housekeeping of the model."""

    def __init__(self, setup, repeat_seconds=REPEAT_SECONDS, late_seconds=0.0):
        self._second = 0
        self._accepts = True
        self.flush_seconds = set()
        self.transcript = Transcript(datetime.fromtimestamp(ORIGIN, UTC))
        timing = Timing(
            sweep_seconds=Timing().sweep_seconds + late_seconds,
            pause_seconds_max=0,  # The real receiver makes the retry come as soon as it recovers.
        )
        self.api = Alertmanager(
            None,
            self,
            self._receive,
            version=setup.version,
            flushes_first_alert_alone=False,
            start_delay_seconds=setup.start_delay_seconds,
            maintenance_seconds=MAINTENANCE_SECONDS + late_seconds,
            alert_gc_seconds=ALERT_GC_SECONDS + late_seconds,
            timing=timing,
            **setup.sections(repeat_seconds=repeat_seconds),
        )
        self.start = self.api.start
        self.stop = self.api.stop
        self.crash = self.api.crash
        self.reload = self.api.reload
        self.performer = Performer(self)

    def wall(self):
        return float(ORIGIN + self._second)

    def fail_receiver(self):
        self._accepts = False

    def recover_receiver(self):
        self._accepts = True

    def begin(self, second):
        """Run the timers of *second*, and add it to `flush_seconds` if a group flushes."""
        self._second = second
        flushes_before = self.api.flush_count
        self.api.step()
        if self.api.flush_count > flushes_before:
            self.flush_seconds.add(second)

    def perform(self, actions):
        for action in actions:
            self.performer.perform(self._second, action)
        if actions:
            self.api.step()

    def _receive(self, flush):
        firing = [SentAlert(alert.labels, alert.annotations, alert.starts_at, None) for alert in flush.firing]
        resolved = [
            SentAlert(alert.labels, alert.annotations, alert.starts_at, alert.ends_at) for alert in flush.resolved
        ]
        alerts = heapq.merge(firing, resolved, key=lambda alert: notification_order(alert.labels))
        self.transcript.sent(self._second, flush.receiver, flush.group_labels, alerts, is_accepted=self._accepts)
        return self._accepts


def play(script, **timing):
    """Return the stage at the end of *script*."""
    stage = SimulatedStage(script.setup, **timing)
    for second, actions in enumerate(script.steps):
        stage.begin(second)
        stage.perform(actions)
    return stage


def simulate(script):
    """Return the lines of the model's transcript."""
    return play(script).transcript.lines()
