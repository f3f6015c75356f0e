"""Whether the exporter's view of the jobs is current, and if not, why and since when. Pure."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from telemetry.alerting.read_times import SETTLE_SECONDS, SHORT_GAP_SECONDS, ReadTimes

STALE_SECONDS = 10.0
"""A view that nothing has confirmed for this long is not current."""


class StaleReason(Enum):
    """Why the exporter cannot see; the value is the label `reason`."""

    STARTING = "starting"
    DENIED = "denied"
    UNREACHABLE = "unreachable"
    NO_LEADER = "no leader"
    UNREADABLE = "unreadable"
    CLOCK = "clock"
    CHECKS = "checks"
    CONSUL = "consul"

    @property
    def remedy(self) -> str:
        """What an operator should do."""
        match self:
            case StaleReason.STARTING:
                return "wait until `serve` has read the jobs"
            case StaleReason.DENIED:
                return "give `serve` a valid token with the policy of policy.hcl"
            case StaleReason.CLOCK:
                return "the servers' time was set back; wait until it has passed its former value"
            case StaleReason.UNREACHABLE:
                return "check that Nomad runs, and that `serve` can reach it"
            case _:
                return "the log of `serve` has the error"


_CUT_OFF = frozenset({StaleReason.NO_LEADER, StaleReason.UNREACHABLE})


@dataclass(slots=True)
class Visibility:
    """The freshness of the job data. The job reader writes it; the evaluator and scrapes read it. Times are Unix seconds.

    *is_partial* means that the token allows only some namespaces. *denied* holds the namespaces that it lost access to.
    """

    lost: StaleReason | None = StaleReason.STARTING
    confirmed_at: float = 0.0
    settled_at: float = 0.0
    followed_until: float = math.inf
    """The reader has applied the events that had arrived by this time."""
    evaluated_until: float = math.inf
    """Its value when the last evaluation began."""
    watched: frozenset[str] = frozenset()
    denied: frozenset[str] = frozenset()
    is_partial: bool = False
    is_consul_lost: bool = False
    awaits_consul: bool = False
    """Whether a Consul is configured and has not been read yet."""
    consul_problem: str = ""
    """Why a Consul that no setting names is not read, although a job may need it."""
    is_catalog_read: bool = False
    """Whether the catalog has been asked about every job."""
    checks_round_seconds: float | None = None
    behind: Mapping[str, int] = field(default_factory=dict)
    """For each namespace, the number of jobs whose checks are overdue."""
    catalog_unread: Mapping[str, int] = field(default_factory=dict)
    """For each namespace, the number of jobs whose entries in Nomad's catalog could not be read."""
    repeats_the_past: bool = False
    read_times: ReadTimes = field(default_factory=ReadTimes)
    _was_cut_off: bool = False
    """Whether the servers were leaderless or unreachable during this gap. A returning server may first deny the token."""
    _term: int = 0
    _confirmed_term: int = 0

    def confirm(self, watched: frozenset[str], now: float) -> None:
        """Record that the jobs of the *watched* namespaces are current at *now*."""
        gap_seconds = now - self.confirmed_at
        if (self._was_cut_off or self.stale_reason(now) in _CUT_OFF) and now >= self.settled_at:
            self.settled_at = now + min(SETTLE_SECONDS, gap_seconds)
            if gap_seconds >= SHORT_GAP_SECONDS:
                self.read_times.resumed_at = now  # Pages wait only as long as the gap, but recoveries for every retry.
        if self.read_times.resumed_at is None:
            self.read_times.resumed_at = now
        if 0 < self._confirmed_term < self._term:
            self.read_times.elected_at = now
        self._confirmed_term = self._term
        self.confirmed_at, self.watched, self.lost = now, watched, None
        self._was_cut_off = False

    def lose(self, reason: StaleReason) -> None:
        """Record that the view is no longer current."""
        self.lost, self.settled_at = reason, 0.0
        self._was_cut_off |= reason in _CUT_OFF

    def note_term(self, term: int) -> None:
        """Record the Raft term of a leader. The term of a candidate that is cut off keeps rising."""
        self._term = max(self._term, term)

    def note_missed_election(self) -> None:
        """Record that a leader was elected while no process ran. That may have been just now, after a server outage."""
        self._was_cut_off |= not self.confirmed_at

    def is_confirmed(self, now: float) -> bool:
        """Return whether the view matches the servers' state, which may still be missing client updates."""
        return self.lost is None and now - self.confirmed_at <= STALE_SECONDS

    def stale_reason(self, now: float) -> StaleReason | None:
        """Return why the whole view is stale, or None if it is current."""
        if not self.is_confirmed(now):
            return self.lost or StaleReason.UNREACHABLE
        return StaleReason.NO_LEADER if now < self.settled_at else None
