"""`make catalogue` without its cluster: an empty run must fail."""

from tests.telemetry import both_ways
from tests.telemetry.life.checks import Lived
from tests.telemetry.life.seen import ELSEWHERE, STEP_OF
from tests.telemetry.life.values import CHECKS


def test_a_life_without_anything_fails_on_every_name_and_value(capsys):
    """What was not seen by its step, or compared with nothing, is listed and counted, and is no success."""
    nothing = Lived((), ())

    assert not both_ways.seen_by_their_steps(nothing)
    assert not both_ways.values_are_right(nothing)

    out = capsys.readouterr().out
    assert f"seen: 0 of {len(STEP_OF)} names by the end of their step, {len(ELSEWHERE)} left out\n" in out
    assert f"values: {len(CHECKS)} of " in out
    assert f" metrics compared, {len(CHECKS)} wrong\n" in out
    assert "  outrider_raft_term: never seen, expected by the end of start\n" in out
