"""When a periodic job is due."""

from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from telemetry.shared.cron import Cron, CronError
from tests.telemetry.watching.cron_questions import questions

ANSWERS = Path(__file__).parents[2] / "golden" / "cron.tsv"


def at(text, zone="UTC"):
    return datetime.fromisoformat(text).replace(tzinfo=ZoneInfo(zone)).timestamp()


@pytest.mark.parametrize(
    ("spec", "due"),
    [
        ("*/15 * * * *", "2026-03-04T10:30"),
        ("0 3 * * *", "2026-03-05T03:00"),
        ("30 10-12/2 * * mon-fri", "2026-03-04T10:30"),
        ("0 0 1 jan,jul ?", "2026-07-01T00:00"),
        ("0 0 13 * fri", "2026-03-06T00:00"),  # either of the two, as cron has it
        ("0 0 * * 7", "2026-03-08T00:00"),
        ("0 0 L * *", "2026-03-31T00:00"),
        ("0 0 LW May *", "2026-05-29T00:00"),
        ("0 0 1W August *", "2026-08-03T00:00"),  # the first is a Saturday, and Friday is in July
        ("0 0 * * Monday#2", "2026-03-09T00:00"),
        ("0 0 * * 5L", "2026-03-27T00:00"),
        ("0 0 29 2 * 2040", "2040-02-29T00:00"),
        ("@weekly", "2026-03-08T00:00"),
        ("0 12 1 1 * 2027", "2027-01-01T12:00"),
        ("*/10 * * * * * *", "2026-03-04T10:15:40"),
    ],
)
def test_the_next_time_is_found(spec, due):
    """Fields, steps, ranges, names, macros; six fields end with the year, seven begin with the second."""
    assert at(due) == Cron(spec).next(at("2026-03-04T10:15:30"))


def test_a_schedule_uses_its_time_zone():
    """The job runs at 03:00 in its own time zone."""
    assert at("2026-07-02T03:00", "Europe/Vienna") == Cron("0 3 * * *", "Europe/Vienna").next(at("2026-07-01T10:00"))


def test_next_times_match_the_recorded_answers_of_nomad():
    """A thousand drawn schedules, many of them close to a change of daylight saving time."""
    answers = [line.rpartition("\t")[2] for line in ANSWERS.read_text().splitlines()]
    asked = list(questions(1, 1_000))

    for (spec, zone, after), answer in zip(asked, answers, strict=True):
        try:
            found = Cron(spec, zone).next(after)
        except CronError as error:
            assert "match nothing" in str(error)  # noqa: PT017
            found = float("inf")
        assert float(answer.replace("never", "inf")) == found, (spec, zone, after)


def test_daylight_saving_skips_an_omitted_time_and_repeats_a_doubled_one():
    """Half past two does not exist in Vienna on 29 March, and comes twice on 25 October."""
    cron = Cron("30 2 * * *", "Europe/Vienna")

    assert at("2026-03-30T00:30") == cron.next(at("2026-03-28T12:00"))
    assert at("2026-10-25T00:30") == cron.next(at("2026-10-24T12:00"))
    assert at("2026-10-25T01:30") == cron.next(at("2026-10-25T00:30"))


@pytest.mark.parametrize(
    ("spec", "problem"),
    [
        ("", "too few fields"),
        ("* * *", "too few fields"),
        ("61 * * * *", "the minute '61' is not valid: write 0 to 59"),
        ("x * * * *", "the minute 'x' is not valid"),
        ("*/0 * * * *", "the minute '\\*/0' is not valid"),
        ("5-1 * * * *", "the minute '5-1' matches nothing"),
        ("0 0 * * fri-mon", "match nothing"),
        ("0 0 , * *", "match nothing"),
        ("0 0 32W * *", "the day of the month '32' is not valid"),
        ("0 0 * mon *", "the month 'mon' is not valid"),
        ("0 0 * * mon#6", "the week after # '6' is not valid: write 1 to 5"),
        ("0 0 * * L", "the day of the week 'l' is not valid"),
    ],
)
def test_an_invalid_schedule_is_refused(spec, problem):
    """The error names the field, the value and what to write."""
    with pytest.raises(CronError, match=problem):
        Cron(spec)


def test_an_unknown_time_zone_is_refused():
    """A name that this machine does not have."""
    with pytest.raises(CronError, match="time zone"):
        Cron("0 0 * * *", "Mars/Olympus")


def test_an_impossible_date_is_never_due():
    """The thirtieth of February."""
    assert float("inf") == Cron("0 0 30 2 *").next(at("2026-03-04T10:15"))
