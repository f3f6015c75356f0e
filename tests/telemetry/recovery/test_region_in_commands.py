"""Printed commands keep the region's name while no server reports it."""

import pytest

from tests.telemetry.recovery.world import Delivery, living


@pytest.mark.parametrize("restarts", [False, True])
def test_commands_keep_the_region_while_the_token_is_denied(restarts):
    with living(0, Delivery.NOTIFY) as world:
        world.run(20)
        world.network.deny("token")
        world.run(20)
        if restarts:
            world.first.stop()
            world.first.start()
        world.run(10)

        assert "global" == world.first.region_state.place().region
