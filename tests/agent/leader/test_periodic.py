"""Which schedules the agent accepts, and when it starts their jobs."""

from datetime import datetime

import msgspec

from agent.leader.periodic import next_launch
from agent.model.block_problems import of_job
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
