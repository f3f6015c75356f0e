"""Which schedules the agent accepts, and when it starts their jobs."""

import math
from datetime import datetime

import msgspec

from agent.leader.periodic import Timetable, next_launch
from agent.model.block_problems import of_job
from telemetry.shared.cron import Cron
from tests.agent.endpoints.test_server_endpoints import job


def periodic(*specs):
    block = {"Enabled": True, "Specs": list(specs), "TimeZone": "Europe/Vienna"}
    return msgspec.structs.replace(job(), type="batch", periodic=block)


def at(text):
    return datetime.fromisoformat(text).timestamp()


def test_a_job_starts_at_the_earliest_of_its_schedules():
    """The last workday of May 2026 is Friday the 29th, and the first Monday of June follows it."""
    monthly = periodic("0 3 * * Monday#1", "0 3 LW * *")

    assert [] == list(of_job(monthly))
    assert at("2026-05-29T03:00+02:00") == next_launch(monthly, at("2026-05-10T00:00Z"))
    assert at("2026-06-01T03:00+02:00") == next_launch(monthly, at("2026-05-30T00:00Z"))


def test_a_wrong_schedule_is_refused_with_its_field_and_value():
    """One problem, which says what to write."""
    problem = "Invalid cron spec: the hour '24' is not valid: write 0 to 23"

    assert [problem] == list(of_job(periodic("0 3 * * *", "0 24 * * *")))


def test_a_launch_computes_only_the_schedules_that_were_due(monkeypatch):
    """After the clock was set back, it computes all."""
    many, timetable, computed = periodic("* * * * *", *(f"{n} 0 29 2 *" for n in range(60))), Timetable(), []
    next_launch(many, 600, timetable)
    compute = Cron.next
    monkeypatch.setattr(Cron, "next", lambda cron, after: computed.append(after) or compute(cron, after))

    assert [720, 720, 60] == [next_launch(many, after, timetable) for after in (660, 661, 0)]
    assert [660] + [0] * 61 == computed


def test_a_day_that_no_month_has_is_not_searched_for(monkeypatch):
    """The search would go through every year until 2099."""
    monkeypatch.delattr("telemetry.shared.cron._Days.of")

    assert math.inf == next_launch(periodic("0 0 31 2,4,6,9,11 *", "0 0 30W 2 *"), 0)
