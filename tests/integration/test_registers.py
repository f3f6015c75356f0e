"""Real servers under faults keep registers that clients cannot tell from one copy; longer runs by `make histories`."""

from dataclasses import replace

import pytest

from tests.figures import record
from tests.integration.registers import finish, isolated, killed, mute, paused, unreachable, world_of
from tests.sim.linearizable import violation

SEED = 1


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_what_clients_see_of_real_servers_under_faults_has_one_order(tmp_path):
    """
    Each fault deposes the leader and costs clients answers, and no read is older than a write that was acknowledged.
    """
    with world_of(tmp_path, SEED) as world:
        faults = [killed, paused, isolated, world.rng.choice((mute, unreachable))]
        world.rng.shuffle(faults)
        hits = [world.make(fault) for fault in faults]
        history = finish(world)

    print(*hits, dict(world.counts), sep="\n")
    record("histories.operations", len(history), "")
    assert [] == [hit for hit in hits if hit.term_after <= hit.term_before or not hit.failed]
    assert world.counts["unknown"], "no write was in doubt"
    assert violation(history) is None
    for hit in hits:
        seen = [operation for operation in history if operation.key == hit.keys[0]]
        assert f"clients saw of {hit.keys[0]}" in violation(with_old_read(seen))


def with_old_read(history):
    """Return a copy of *history* in which one read gives what was overwritten before it was asked."""
    history = sorted(history, key=lambda operation: operation.called)
    first = min((o for o in history if o.writes), key=lambda operation: operation.returned)
    second = min((o for o in history if o.writes and o.called > first.returned), key=lambda o: o.returned)
    late = next(n for n, o in enumerate(history) if not o.writes and o.called > second.returned)
    return [*history[:late], replace(history[late], value=first.value), *history[late + 1 :]]
