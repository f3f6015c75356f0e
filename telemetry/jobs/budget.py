"""A job's error budget: the down time that its target allows in a calendar month. Pure."""

from collections.abc import Callable, Iterable
from enum import Enum, IntEnum

import msgspec

from telemetry.alerting.records import ALL_SPENT


class Verdict(Enum):
    """Whether a month has reached its target. The value is shown to people, and sent as JSON."""

    MET = "met"
    MISSED = "missed"
    UNKNOWN = "unknown"
    """The unknown time is longer than the budget that is left."""
    IN_PROGRESS = "in progress"


class Spent(IntEnum):
    """How much of a budget is spent. The value is stored."""

    LITTLE = 0
    HALF = 1
    ALL = ALL_SPENT


class Budget(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One job in one month."""

    namespace: str
    job: str
    month: str
    """Such as "2026-12"."""
    target_percent: float
    verdict: Verdict
    availability: float | None
    budget_seconds: float
    left_seconds: float
    """Negative if the budget is overspent. Unknown time spends none."""
    down_seconds: float
    unknown_seconds: float

    @property
    def spent(self) -> Spent:
        """How much of it the down time has used."""
        if self.left_seconds < 0:
            return Spent.ALL
        if self.down_seconds and self.left_seconds <= self.budget_seconds / 2:
            return Spent.HALF
        return Spent.LITTLE


class Budgets:
    """The present month of each job with a target. The history had seen the jobs until *seen_until*."""

    def __init__(self, budgets: Iterable[Budget] = (), seen_until: float = 0.0, *, is_off: bool = False) -> None:
        self.is_off = is_off
        """Whether the settings turn the history off, so that no target can be watched."""
        self.by_job = {(budget.namespace, budget.job): budget for budget in budgets}
        self.half_spent = [job for job, budget in self.by_job.items() if budget.spent >= Spent.HALF]
        self.seen_until = seen_until


NO_BUDGETS = Budgets()
BudgetSource = Callable[[], Budgets]
"""It runs under the lock of the jobs, so it must neither block nor raise."""


def verdict_of(left_seconds: float, unknown_seconds: float, *, is_over: bool) -> Verdict:
    """A month is met or missed only if that holds whatever happened in its unknown time."""
    if left_seconds < 0:
        return Verdict.MISSED
    if unknown_seconds > left_seconds:
        return Verdict.UNKNOWN
    return Verdict.MET if is_over else Verdict.IN_PROGRESS
