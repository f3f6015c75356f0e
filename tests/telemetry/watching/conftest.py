"""Shared by the tests of the exporter."""

import pytest

from tests.telemetry.watching.world import World


@pytest.fixture
def make():
    """Return a function that makes a world of fake servers, ended after the test."""
    worlds = []

    def made(*servers, **options):
        worlds.append(World(*servers, **options))
        return worlds[-1]

    yield made
    for world in worlds:
        world.close()
        for server in world.servers:
            server.close()
