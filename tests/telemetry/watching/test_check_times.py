"""When a check that is not read all the time counts as recovered."""

import pytest

from telemetry.jobs.intervals import Interval
from telemetry.jobs.observations.allocation import ObservedAllocation
from telemetry.jobs.observations.checks import Checks, CheckSource
from telemetry.jobs.observations.delays import RESULT_SECONDS


@pytest.mark.parametrize(
    ("reads_of_other", "recovered_at"),
    [
        ({100: True, 140: True}, 100 + RESULT_SECONDS),
        ({100: True, 140: False}, 100 + RESULT_SECONDS),
        ({100: False, 130: True}, 130),
        ({100: False, 140: False}, 150),
        ({50: True}, 150),
        ({}, 150),
    ],
)
def test_a_recovery_is_dated_back_only_while_another_allocation_passed(reads_of_other, recovered_at):
    checks = Checks(passed=frozenset({"api"}))
    reads = [(at, "other", passes) for at, passes in reads_of_other.items()]
    reads += [(100, "own", False), (150, "own", True)]

    for at, name, passes in sorted(reads):
        allocation = ObservedAllocation(id=name, slot=name, created_at=0)
        checks.record(
            checks.results_from(CheckSource(name, "nomad")), allocation, {"api": passes}, at, is_starting=False
        )

    assert [Interval(100, recovered_at)] == checks.results[CheckSource("own", "nomad")].failing["api"]
