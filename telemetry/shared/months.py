"""The days and months of the history, the reports and the error budgets. Pure.

They are those of UTC, which reports and messages print. So every day has 24 hours, and neither the time zone of a
machine nor daylight saving time changes a figure.
"""

import math
from datetime import UTC, datetime
from typing import NamedTuple

DAY_SECONDS = 86_400


def day_of(moment: float) -> int:
    """Return the number of the day that contains *moment*."""
    return math.floor(moment / DAY_SECONDS)


def first_day_from(moment: float) -> int:
    """Return the number of the first day that begins at or after *moment*."""
    return math.ceil(moment / DAY_SECONDS)


def midnight(day: int) -> float:
    """Return when a day begins, in Unix seconds."""
    return float(day * DAY_SECONDS)


def day_named(text: str) -> int:
    """Return the number of a day such as "2026-12-24". Raises ValueError."""
    return day_of(datetime.strptime(text, "%Y-%m-%d").replace(tzinfo=UTC).timestamp())


class CalendarMonth(NamedTuple):
    """A month. *number* is 1 for January."""

    year: int
    number: int

    @classmethod
    def of(cls, moment: float) -> CalendarMonth:
        """Return the month that contains *moment*."""
        date = datetime.fromtimestamp(moment, UTC)
        return cls(date.year, date.month)

    @classmethod
    def named(cls, text: str) -> CalendarMonth:
        """Return a month such as "2026-12". Raises ValueError."""
        return cls.of(datetime.strptime(text, "%Y-%m").replace(tzinfo=UTC).timestamp())

    def __str__(self) -> str:
        return f"{self.year:04}-{self.number:02}"

    @property
    def name(self) -> str:
        """Its name, such as "December"."""
        return f"{self._first_day:%B}"

    @property
    def start(self) -> float:
        """When it begins, in Unix seconds."""
        return self._first_day.timestamp()

    @property
    def end(self) -> float:
        """When the next month begins."""
        return self.plus(1).start

    def plus(self, months: int) -> CalendarMonth:
        """Return a later month, or an earlier one if *months* is negative."""
        years, index = divmod(self.number - 1 + months, 12)
        return CalendarMonth(self.year + years, index + 1)

    @property
    def _first_day(self) -> datetime:
        return datetime(self.year, self.number, 1, tzinfo=UTC)
