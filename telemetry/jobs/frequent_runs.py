"""Tells the stray failures of a frequent batch job from an outage. Pure.

Each function takes the job's last runs that succeeded or failed, the oldest first.
"""

import math
from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from telemetry.jobs.attempts import Result
from telemetry.jobs.runs import STEADY_RUNS

FREQUENT_SECONDS = 3_600.0
WINDOW_RUNS = 20
"""The failure rate is that of this many runs. The usual rate needs as many earlier ones."""
_CHANCE = 1e-6
"""A rate has jumped if the usual rate would give it more rarely. A job can have 10,000 runs a day."""


class RunOutage(NamedTuple):
    """*failed* of the last *runs* have failed, from *began_at*. *usual_share* is None without enough earlier runs."""

    failed: int
    runs: int
    began_at: float
    usual_share: float | None


def is_frequent(recent: Sequence[Result], failed_at: float, runs_min: float) -> bool:
    """Return whether the job ran often around a failure. A pause after it does not make that failure news."""
    return sum(abs(run.ended_at - failed_at) <= FREQUENT_SECONDS for run in recent) >= runs_min


def outage_of(recent: Sequence[Result], streak_min: float, reported_until: float) -> RunOutage | None:
    """Return the streak, or the jump in the failure rate, of the runs that ended after *reported_until*."""
    unreported = [run for run in recent if run.ended_at > reported_until]
    streak = list(takewhile(lambda run: run.failures, reversed(unreported)))
    if not streak:
        return None
    if len(streak) >= streak_min:
        return RunOutage(len(streak), len(streak), streak[-1].ended_at, _share(recent[: -len(streak)]))
    window = unreported[-WINDOW_RUNS:]
    earlier = recent[: -len(window)]
    failed = [run for run in window if run.failures]
    if len(earlier) < WINDOW_RUNS:
        return None
    # A few runs without a failure do not prove that the job never fails.
    expected = (_count_failed(earlier) + 1) / (len(earlier) + 2)
    if _chance_of(len(failed), len(window), expected) >= _CHANCE:
        return None
    return RunOutage(len(failed), len(window), failed[0].ended_at, _share(earlier))


def has_steadied(recent: Sequence[Result]) -> bool:
    """Return whether the last runs have all succeeded."""
    return len(recent) >= STEADY_RUNS and not _count_failed(recent[-STEADY_RUNS:])


def has_recovered(recent: Sequence[Result], began_at: float, usual_share: float) -> bool:
    """Return whether an outage is over. If some of its runs succeeded, a few successes prove nothing."""
    if not has_steadied(recent):
        return False
    outcomes = "".join("F" if run.failures else "s" for run in recent if run.ended_at >= began_at)
    if set(outcomes.rstrip("s")[-WINDOW_RUNS:]) == {"F"}:
        return True
    window = recent[-WINDOW_RUNS:]
    return _count_failed(window) <= usual_share * len(window) + 1


def _count_failed(runs: Sequence[Result]) -> int:
    return sum(bool(run.failures) for run in runs)


def _share(runs: Sequence[Result]) -> float | None:
    return _count_failed(runs) / len(runs) if len(runs) >= WINDOW_RUNS else None


def _chance_of(failed: int, runs: int, share: float) -> float:
    """Return the probability that at least *failed* of the *runs* fail."""
    return sum(
        math.comb(runs, count) * share**count * (1 - share) ** (runs - count) for count in range(failed, runs + 1)
    )
