"""Notices that the servers have become another cluster, which denies the token. Pure.

A cluster that has lost its data has lost its tokens too, so its jobs cannot be compared with the known ones. But its
public signing keys are open to everybody, and a rotation keeps the old keys for a while.
"""

import math
from collections.abc import Iterable
from typing import NamedTuple

from telemetry.alerting.alerts import CLUSTER_REPLACED
from telemetry.alerting.records import AlertEvidence, Brief, Ending
from telemetry.alerting.results import Clear, Finding, Result
from telemetry.alerting.store import AlertStore

CHECK_SECONDS = 30.0
"""The end of a page about the leader waits at most this long for the keys or the jobs. Both are read within 10 s."""

_CAUSE = "The servers are another cluster, without the old jobs, policies and tokens."
_EVIDENCE = "They have only new signing keys, and deny Outrider's token."


class JobAccess(NamedTuple):
    """When the token last read the jobs, and whether it is denied now."""

    confirmed_at: float
    is_denied: bool


class ClusterIdentity:
    """The evaluator of NomadClusterReplaced. *keys* are the IDs of the known cluster's signing keys. Not thread-safe."""

    def __init__(self, alert_store: AlertStore, keys: Iterable[str] = ()) -> None:
        self.keys = frozenset(keys)
        self._alert_store = alert_store
        self._shown = frozenset[str]()
        """The keys that were read under the present leader."""
        self._shown_since = 0.0
        self._read_at = 0.0
        self._accepted_since = math.inf
        """Since when the token is known to work while the servers show these keys."""
        self._led_since = math.inf

    def read(self, keys: frozenset[str], now: float) -> None:
        """Record the keys that the servers show. A new cluster has none for a moment."""
        if keys != self._shown:
            self._shown = keys
            self._shown_since = now
            self._accepted_since = math.inf
        self._read_at = now

    def evaluate(self, access: JobAccess, now: float, *, has_leader: bool) -> Ending | None:
        """Evaluate the alert. Return how a leader ends the pages about the quorum, or None while they must wait."""
        if has_leader:
            self._led_since = min(self._led_since, now)
        else:
            self._led_since = math.inf
            self._shown = frozenset()
        if record := self._alert_store.open(CLUSTER_REPLACED).get(()):
            self.keys = frozenset(record.evidence.names)
        is_accepted = not access.is_denied and access.confirmed_at >= self._shown_since
        self._accepted_since = min(self._accepted_since, now) if is_accepted else math.inf
        result = self._result(access)
        if isinstance(result, Clear):
            self.keys = self._shown
        self._alert_store.evaluate({CLUSTER_REPLACED: [] if result is None else [result]}, now)

        if self._alert_store.open(CLUSTER_REPLACED):
            return Ending.REPLACED
        if isinstance(result, Finding):
            return None
        is_checked = not self.keys or result is not None or access.confirmed_at >= self._led_since
        return Ending.RECOVERED if is_checked or not has_leader or now - self._led_since >= CHECK_SECONDS else None

    def _result(self, access: JobAccess) -> Result | None:
        if not self._shown:
            return None
        if not self.keys or self.keys & self._shown:
            return Clear()
        if access.is_denied:
            evidence = AlertEvidence(names=tuple(sorted(self.keys)))
            return Finding(
                (), f"{_CAUSE} {_EVIDENCE}", evidence=evidence, brief=Brief(cause=_CAUSE, evidence=_EVIDENCE)
            )
        # A restore brings back the token and the keys together, so the keys must be read once more.
        if self._read_at > self._accepted_since:
            return Clear(ending=Ending.REPLACED)  # Each job that is missing now gets its own page.
        return None
