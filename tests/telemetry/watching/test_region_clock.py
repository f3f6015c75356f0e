"""The exporter's clock follows the servers."""

import pytest

from telemetry.shared.clock import ManualClock
from telemetry.watching.state.region_clock import RegionClock


class Host(ManualClock):
    error = 0.0

    def wall(self):
        return self.monotonic() + self.error


def offset_after(clock, *errors, took=0.01):
    for server, error in enumerate(errors):
        clock.heard(str(server), int(clock.monotonic() + error), took)
    return pytest.approx(clock.wall() - clock.monotonic(), abs=1)


@pytest.mark.parametrize("error", [-300, 0, 600])
def test_a_wrong_or_stepped_clock_of_the_host_has_no_effect(error):
    host = Host()
    host.error = error
    clock = RegionClock(host, 3)
    assert not clock.is_set

    assert 0 == offset_after(clock, 0, 0, 0)
    host.error = -900
    assert (0, True, False) == (offset_after(clock, 0, 0, 0), clock.is_set, clock.repeats_the_past)


def test_only_quick_answers_of_a_majority_set_the_clock_and_a_step_back_is_reported():
    host = Host()
    clock = RegionClock(host, 3)

    assert 0 == offset_after(clock, 500, 0, 0)
    assert 0 == offset_after(clock, -60, -60, -60, took=5)
    assert (-60, True) == (offset_after(clock, -60, -60, -60), clock.repeats_the_past)
    host.advance(61)
    assert not clock.repeats_the_past


@pytest.mark.parametrize(("leap", "seconds"), [(600, 600), (200_000, 86_400)])
def test_the_clock_may_be_ahead_until_a_server_confirms_it_and_after_a_forward_jump(leap, seconds):
    host = Host()
    clock = RegionClock(host, 1)
    assert clock.may_be_ahead
    offset_after(clock, 0)
    assert not clock.may_be_ahead

    offset_after(clock, leap)
    host.advance(seconds - 5)
    assert clock.may_be_ahead
    host.advance(10)
    assert not clock.may_be_ahead
