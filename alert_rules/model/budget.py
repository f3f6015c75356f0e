"""Computes the worst-case detection time of an alert from the intervals and its `for`.

The promised time adds up the onset (the time until the expression is true), one evaluation interval, `for` rounded up
to an evaluation, the back end's delay, and Alertmanager's `group_wait`. Network latency and load are not included.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from alert_rules.choices.settings import RuleSettings, Severity, Times

WINDOW_SCRAPES = 4.4
"""Window length in scrape intervals. It holds at least four samples, with none on the boundary.

Prometheus 2 includes a sample on the boundary, and Prometheus 3 excludes it.
"""


SCRAPE_TIMEOUT_SECONDS_MAX = 10.0
"""Prometheus' own default; the timeout is the scrape interval when that is shorter."""

PROMISE_SECONDS_MAX = {Severity.CRITICAL: 60.0, Severity.WARNING: 300.0}
"""Maximum detection time with the default intervals, excluding any duration that the alert itself states."""

RANGE_SCRAPES = 3
"""The scrapes in the range of a plain rule. Two samples are left if one scrape fails."""

SMALL_REGION = 2
"""A region with at most this many servers loses its quorum whenever a server restarts."""

MARKED_SECONDS = 30.0
"""The longest time from a client's last heartbeat until Nomad marks it down, in a region of up to 500 clients."""

RESTART_SECONDS = 15.0
"""A server or client that returns within this time raises no alert, even if it was the leader."""


LINGER_SECONDS = 60.0
"""How long a real Nomad goes on exporting a series that is no longer updated."""

LEASE_SECONDS = 1.0
"""How long a leader's counters may keep rising without quorum: the 0.5 s lease at raft_multiplier 1, plus a margin."""

EXPORTER_SECONDS = 2.0
"""The exporter's timeout for a hung server. It may still report a dead leader for one poll plus this time."""

AUTOPILOT_SECONDS = 2.0
"""How often a real Nomad's leader looks at its servers' health."""


@dataclass(frozen=True, slots=True)
class Onset:
    """The worst-case delay until an expression is true: a delay at the source, scrapes, and scrape timeouts.

    *evaluations* counts the extra evaluations for a look-back over recorded series. *gaps* is 1 if samples must be
    missing for longer than a tolerated gap in remote write.
    """

    scrapes: float = 0.0
    timeouts: float = 0.0
    seconds: float = 0.0
    evaluations: float = 0.0
    gaps: float = 0.0
    rare_seconds: float = 0.0
    """A further delay in only some faults. The promise includes it, but inhibited alerts do not wait for it."""

    def plus(self, *, seconds: float = 0.0, evaluations: float = 0.0) -> Onset:
        """Return this onset with an added delay."""
        return replace(self, seconds=self.seconds + seconds, evaluations=self.evaluations + evaluations)


@dataclass(frozen=True, slots=True)
class Context:
    """What an onset may depend on: the intervals, the settings, and the alert's numbers as chosen."""

    settings: RuleSettings
    numbers: Mapping[str, float]

    @property
    def times(self) -> Times:
        """The intervals."""
        return self.settings.times

    def onset(self, given: Onset | Callable[[Context], Onset]) -> Onset:
        """Return an onset that may depend on this context."""
        return given if isinstance(given, Onset) else given(self)


NOTHING = Onset()
"""The expression is always true, or depends on the settings alone."""
SCRAPE = Onset(scrapes=1)
"""A scrape brings a new value."""
GONE = Onset(scrapes=1, timeouts=1)
"""A scrape fails, at worst because the agent hangs until the timeout."""
FROZEN = Onset(scrapes=2, seconds=LEASE_SECONDS)
"""Two scrapes return the same value for a counter that normally increases."""
JUDGED = FROZEN
"""The delay until the live leader has re-evaluated server health.

In the worst case there is a new leader, and the old leader is partitioned but still scraped. The old leader counts as
live until two scrapes return the same value. Autopilot's health check interval is shorter than that.
"""
EVENT = Onset(scrapes=2)
"""A scrape returns an event, and the next step of the subquery counts it."""
WINDOW = Onset(scrapes=1 + WINDOW_SCRAPES, gaps=1)
"""A window slides past the last sign of life."""
RANGE = Onset(scrapes=1 + RANGE_SCRAPES, seconds=15.0, gaps=1)
"""The same for the range of a plain rule."""


def over(seconds: float) -> Onset:
    """Return the onset of a mean or a count over a window of *seconds* that has to fill up."""
    return Onset(scrapes=1, seconds=seconds)


def window_seconds(times: Times) -> float:
    """Return a window length that covers at least the last four scrapes, even during a gap in remote write."""
    return WINDOW_SCRAPES * times.scrape_interval_seconds + times.gap_seconds


def range_seconds(times: Times) -> float:
    """Return the shortest range of a plain rule. It still has samples during a gap in remote write."""
    return rounded(max(30.0, RANGE_SCRAPES * times.scrape_interval_seconds + times.gap_seconds))


def rounded(seconds: float) -> float:
    """Return *seconds* rounded up: to 5 s within the first minute, and after that to half minutes."""
    step = 5.0 if seconds <= 60.0 else 30.0
    return math.ceil(seconds / step - 1e-9) * step


def scrape_timeout_seconds(times: Times) -> float:
    """Return how long Prometheus waits for an agent that hangs."""
    return min(times.scrape_interval_seconds, SCRAPE_TIMEOUT_SECONDS_MAX)


def onset_seconds(onset: Onset, times: Times) -> float:
    """Return how long after a fault the expression is true at the latest."""
    return (
        onset.seconds
        + onset.scrapes * times.scrape_interval_seconds
        + onset.timeouts * scrape_timeout_seconds(times)
        + onset.evaluations * times.evaluation_interval_seconds
        + onset.gaps * times.gap_seconds
    )


def effective_hold_seconds(hold_seconds: float, times: Times) -> float:
    """Return `for` rounded up to whole evaluation intervals, because an alert changes state only at evaluations."""
    step = times.evaluation_interval_seconds
    return math.ceil(hold_seconds / step - 1e-9) * step


def firing_seconds(onset: Onset, hold_seconds: float, times: Times) -> float:
    """Return the maximum seconds from the fault until the alert fires."""
    hold = effective_hold_seconds(hold_seconds, times)
    return onset_seconds(onset, times) + times.evaluation_interval_seconds + hold


def promised_seconds(onset: Onset, hold_seconds: float, times: Times) -> float:
    """Return the maximum seconds from the fault to the notification."""
    return (
        firing_seconds(onset, hold_seconds, times) + onset.rare_seconds + times.delay_seconds + times.group_wait_seconds
    )


def served_seconds(onset: Onset, hold_seconds: float, times: Times) -> float:
    """Return the same for an alert that `outrider serve` sends. It waits for no scrape, evaluation or back end."""
    return onset.seconds + onset.rare_seconds + hold_seconds + times.group_wait_seconds


def stored_seconds(times: Times) -> float:
    """Return how old the newest recorded sample may be, after a restart, two missed evaluations and a gap in writes."""
    return 2 * RESTART_SECONDS + 3 * times.evaluation_interval_seconds + times.gap_seconds


def visible_seconds(times: Times) -> float:
    """Return the same age for a query from outside. The ruler and the query API may each look into the past."""
    return stored_seconds(times) + 2 * times.delay_seconds
