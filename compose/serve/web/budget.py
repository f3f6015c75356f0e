"""A job's error budget in this month, and its last twelve months, as its page draws them."""

from typing import NamedTuple

from telemetry.history.job_history import JobHistory
from telemetry.jobs.budget import Budget, Verdict
from telemetry.shared.months import CalendarMonth

MONTHS = 12
_STYLES = {Verdict.MET: "up", Verdict.MISSED: "down", Verdict.UNKNOWN: "unknown", Verdict.IN_PROGRESS: "partly"}


class ShownMonth(NamedTuple):
    """*budget* is None if the job did not run, or had no target."""

    month: CalendarMonth
    budget: Budget | None

    @property
    def style(self) -> str:
        """The class of its bar in the style sheet."""
        return _STYLES[self.budget.verdict] if self.budget else "off"

    @property
    def percents(self) -> dict[str, float]:
        """How the budget divides into down time, unknown time and the rest, by the class of each part."""
        assert self.budget is not None
        whole = max(self.budget.budget_seconds, 0.001)
        down = min(100.0, 100 * self.budget.down_seconds / whole)
        unknown = min(100.0 - down, 100 * self.budget.unknown_seconds / whole)
        return {"down": down, "unknown": unknown, "up": 100.0 - down - unknown}


def months_of(job_history: JobHistory, job: tuple[str, str]) -> list[ShownMonth]:
    """Return the last twelve months, the oldest first. It is empty if the job had no target. Raises StoreError."""
    present = CalendarMonth.of(job_history.now())
    months = [present.plus(offset) for offset in range(1 - MONTHS, 1)]
    budgets = job_history.monthly_budgets(job, months)
    return [ShownMonth(month, budgets.get(month)) for month in months] if budgets else []
