import pytest

from tests.compose.delivery.world import World


@pytest.fixture(params=[1, 2], ids=["one serve", "two"])
def world(request):
    return World(serves=request.param)
