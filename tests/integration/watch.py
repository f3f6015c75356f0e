"""Waiting for what a receiver got: the notifications of a cluster, as they arrived."""

import threading
import time
from dataclasses import dataclass
from pathlib import Path

from compose.lab.local.receiver import read_records
from tests.harness.waiting import POLL_SECONDS

WATCHDOG = "Watchdog"
OF_A_BUSY_MACHINE = frozenset({
    "NomadCommitSlow", "NomadFollowersSlow", "NomadLeaseLost", "NomadLeaderFlapping", "NomadScrapeSlow",
    "OutriderRulesFailing",
})  # fmt: skip
"""What is true while other tests take the processors: slow commits, heartbeats and scrapes, and skipped evaluations."""


@dataclass(frozen=True)
class Got:
    """One alert of one notification that arrived, seconds since the epoch."""

    at: float
    alert: str
    status: str
    severity: str
    instance: str

    def __str__(self):
        return f"{self.alert}[{self.severity}] {self.status} {self.instance}".strip()


class Watch:
    """The record of a receiver, read again and again."""

    def __init__(self, record: Path, left_out: frozenset[str] = frozenset()):
        self._record = record
        self._left_out = left_out | {WATCHDOG}
        self._sleep = threading.Event().wait

    def all(self):
        """Return every alert that arrived, without Watchdog and what is to be left out."""
        return [
            Got(
                entry.received_at,
                alert.labels.get("alertname", ""),
                alert.status,
                alert.labels.get("severity", ""),
                alert.labels.get("instance", ""),
            )
            for entry in read_records(self._record)
            for alert in entry.notification.alerts
            if alert.labels.get("alertname") not in self._left_out
        ]

    def watchdogs(self):
        """Return how many notifications about Watchdog arrived."""
        return sum(
            any(alert.labels.get("alertname") == WATCHDOG for alert in entry.notification.alerts)
            for entry in read_records(self._record)
        )

    def since(self, moment):
        """Return what arrived at *moment* or later."""
        return [got for got in self.all() if got.at >= moment]

    def wait(self, names, status, moment, seconds):
        """Return the first alert called one of *names* with *status* since *moment*; fails after *seconds*."""
        deadline = moment + seconds
        while True:
            for got in self.since(moment):
                if got.alert in names and got.status == status:
                    return got
            if time.time() > deadline:
                arrived = [str(got) for got in self.since(moment)]
                raise AssertionError(f"no {status} {' or '.join(names)} within {seconds} s; arrived: {arrived}")
            self._sleep(POLL_SECONDS)

    def quiet(self, seconds):
        """Let *seconds* pass."""
        self._sleep(seconds)
