"""When a periodic job is due, from its cron expression. Pure.

Nomad reads schedules with hashicorp/cronexpr: five fields, a sixth for the year, and a seventh in front for the second.
No library is used, because croniter 8.0 and cronsim 2.9 give other times than Nomad. Both count Sunday in `1-7`,
run a job whose time daylight saving omits, and refuse forms that Nomad accepts. Either would report runs as missed that
were never due. `tests/golden/cron.tsv` has Nomad's answers.

Nomad's times can differ from these on the day that a clock changes at midnight (Cairo) or off the hour (Lord Howe).
"""

import calendar
import math
import re
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo

_MACROS = {
    "@yearly": "0 0 0 1 1 * *",
    "@annually": "0 0 0 1 1 * *",
    "@monthly": "0 0 0 1 * * *",
    "@weekly": "0 0 0 * * 0 *",
    "@daily": "0 0 0 * * * *",
    "@midnight": "0 0 0 * * * *",
    "@hourly": "0 0 * * * * *",
}
_ANY = frozenset({"*", "?"})
_RANGE = re.compile(r"(?:\*|(\w+)(?:-(\w+))?)(?:/([0-9]{1,4}))?", re.ASCII)
_NUMBER = re.compile(r"[0-9]{1,4}")
_SUNDAY, _SATURDAY = 0, 6
_LAST = -1
_LEAP_YEAR = 2000


class CronError(ValueError):
    """An expression or a time zone that cannot be used. The text names the value and what is allowed."""


class _Field(NamedTuple):
    name: str
    least: int
    most: int
    words: Mapping[str, int] = {}

    def number(self, text: str) -> int:
        if text in self.words:
            return self.words[text]
        if _NUMBER.fullmatch(text) and self.least <= int(text) <= self.most:
            return int(text)
        raise CronError(f"the {self.name} {text!r} is not valid: write {self.least} to {self.most}")

    def numbers(self, entry: str) -> range:
        """Return the values of a number, a range or a step. A range that runs backwards is empty."""
        match = _RANGE.fullmatch("*" if entry in _ANY else entry)
        if match is None or int(match[3] or 1) < 1:
            raise CronError(f"the {self.name} {entry!r} is not valid: write *, N, N-M, */STEP or N-M/STEP")
        first = self.number(match[1]) if match[1] else self.least
        last = self.number(match[2]) if match[2] else first if match[1] and not match[3] else self.most
        if self is _WEEKDAY and match[2] and last == _SUNDAY:
            last = _SATURDAY  # Nomad leaves out the Sunday of `1-7` and `fri-sun`.
        return range(first, last + 1, int(match[3] or 1))

    def values(self, text: str) -> list[int]:
        found = sorted({number for entry in _entries(text) for number in self.numbers(entry)})
        if not found:
            raise CronError(f"the {self.name} {text!r} matches nothing: write the lower end of a range first")
        return found


def _names(text: str, first: int) -> dict[str, int]:
    return {word: number for number, name in enumerate(text.split(), first) for word in (name, name[:3])}


_SECOND, _MINUTE, _HOUR = _Field("second", 0, 59), _Field("minute", 0, 59), _Field("hour", 0, 23)
_DAY, _YEAR = _Field("day of the month", 1, 31), _Field("year", 1970, 2099)
_MONTH = _Field(
    "month", 1, 12, _names("january february march april may june july august september october november december", 1)
)
_WEEKDAY = _Field(
    "day of the week",
    _SUNDAY,
    _SATURDAY,
    # Nomad treats 7, and every weekday with a leading zero, as Sunday.
    _names("sunday monday tuesday wednesday thursday friday saturday", _SUNDAY)
    | dict.fromkeys(["7", *(f"0{number}" for number in range(8))], _SUNDAY),
)


class _Days:
    """The two fields for days. If neither is `*`, a day has to match only one of them."""

    def __init__(self, of_month: str, of_week: str) -> None:
        self._days: set[int] = set()
        self._workdays: set[int] = set()
        self._weekdays: set[int] = set()
        self._nth_weekdays: set[tuple[int, int]] = set()
        days, weekdays = _entries(of_month), _entries(of_week)
        if not _ANY.isdisjoint(days) and not _ANY.isdisjoint(weekdays):
            self._days.update(_DAY.numbers("*"))
        for entry in days if _ANY.isdisjoint(days) else ():
            self._add_day(entry)
        for entry in weekdays if _ANY.isdisjoint(weekdays) else ():
            self._add_weekday(entry)
        if not (days and weekdays and (self._days or self._workdays or self._weekdays or self._nth_weekdays)):
            raise CronError(
                f"the days {of_month!r} and {of_week!r} match nothing: write the lower end of a range first"
            )

    def occur_in(self, month: int) -> bool:
        """Return whether *month* has one of the days in any year."""
        longest = calendar.monthrange(_LEAP_YEAR, month)[1]
        return bool(self._weekdays or self._nth_weekdays) or min(self._days | self._workdays) <= longest

    def of(self, year: int, month: int) -> Iterator[date]:
        """Yield the days of a month that match."""
        begins, length = calendar.monthrange(year, month)

        def each(weekday: int) -> range:
            return range((weekday - begins - 1) % 7 + 1, length + 1, 7)  # `calendar` counts from Monday

        wanted = (length if day == _LAST else day for day in self._workdays)
        numbers = {_nearest_workday(date(year, month, day), length) for day in wanted if day <= length}
        numbers.update(length if day == _LAST else day for day in self._days)
        numbers.update(*map(each, self._weekdays))
        for weekday, week in self._nth_weekdays:
            numbers.update(each(weekday)[-1:] if week == _LAST else each(weekday)[week - 1 : week])
        return (date(year, month, number) for number in sorted(numbers) if number <= length)

    def _add_day(self, entry: str) -> None:
        if entry == "l":
            self._days.add(_LAST)
        elif entry.endswith("w"):
            self._workdays.add(_LAST if entry == "lw" else _DAY.number(entry[:-1]))
        else:
            self._days.update(_DAY.numbers(entry))

    def _add_weekday(self, entry: str) -> None:
        weekday, sign, week = entry.partition("#")
        if sign:
            self._nth_weekdays.add((_WEEKDAY.number(weekday), _Field("week after #", 1, 5).number(week)))
        elif entry.endswith("l") and entry != "l":
            self._nth_weekdays.add((_WEEKDAY.number(entry[:-1]), _LAST))
        else:
            self._weekdays.update(_WEEKDAY.numbers(entry))


class Cron:
    """One expression in a time zone. Raises CronError."""

    def __init__(self, text: str, zone: str = "") -> None:
        fields = [field for word in text.lower().split() for field in _MACROS.get(word, word).split()]
        if len(fields) < 5:
            raise CronError(f'{text!r} has too few fields: write five, such as "*/15 * * * *"')
        # Nomad ignores what follows the seventh field.
        second, minute, hour, day, month, weekday, year = (fields if len(fields) >= 7 else ["0", *fields, "*"])[:7]
        self._seconds, self._minutes, self._hours = _SECOND.values(second), _MINUTE.values(minute), _HOUR.values(hour)
        self._days = _Days(day, weekday)
        self._months, self._years = list(filter(self._days.occur_in, _MONTH.values(month))), _YEAR.values(year)
        self._zone = _zone(zone)

    def next(self, after: float) -> float:
        """Return the next launch time later than *after*, in Unix seconds, or infinity if there is none.

        A time that daylight saving omits is skipped, and a time that it repeats is due twice.
        """
        for day in self._days_from(datetime.fromtimestamp(after, self._zone).date()):
            found = min(self._first(day, after, fold) for fold in (0, 1))
            if found < math.inf:
                return found
        return math.inf

    def _days_from(self, first: date) -> Iterator[date]:
        for year in self._years[bisect_right(self._years, first.year - 1) :]:
            for month in self._months:
                if (year, month) >= (first.year, first.month):
                    yield from (day for day in self._days.of(year, month) if day >= first)

    def _first(self, day: date, after: float, fold: int) -> float:
        """Return the first launch on *day* later than *after*. *fold* selects which occurrence of a repeated time."""
        for hour in self._hours:
            end = datetime(day.year, day.month, day.day, hour, 59, 59, tzinfo=self._zone, fold=fold)
            is_over = max(end.timestamp(), end.replace(fold=0).timestamp()) <= after
            if is_over or not (self._exists(end) or self._exists(end.replace(minute=0, second=0))):
                continue
            for minute in self._minutes:
                local = end.replace(minute=minute, second=0)
                start = local.timestamp()
                position = bisect_right(self._seconds, after - start)
                if position < len(self._seconds) and self._exists(local):
                    return start + self._seconds[position]
        return math.inf

    def _exists(self, local: datetime) -> bool:
        """Return False for a time that daylight saving omits."""
        return datetime.fromtimestamp(local.timestamp(), self._zone) == local


def _entries(field: str) -> list[str]:
    return [entry for entry in field.split(",") if entry]


def _nearest_workday(day: date, length: int) -> int:
    """Return the closest day from Monday to Friday within the month, which has *length* days."""
    match day.weekday():
        case calendar.SATURDAY:
            return day.day - 1 if day.day > 1 else day.day + 2
        case calendar.SUNDAY:
            return day.day + 1 if day.day < length else day.day - 2
        case _:
            return day.day


def _zone(name: str) -> tzinfo:
    if name in {"", "UTC", "Local"}:
        return UTC
    try:
        return ZoneInfo(name)
    except (OSError, ValueError, KeyError) as error:  # ZoneInfoNotFoundError is a KeyError
        raise CronError(
            f"the time zone {name!r} is not known here: write a name such as Europe/Vienna, or install tzdata"
        ) from error
