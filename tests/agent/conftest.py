"""What all tests of the agent share: a test may be a coroutine function, which runs on a loop of its own."""

import inspect

import pytest

from tests.certificates import Authority
from tests.clocks import run


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Run a test that is a coroutine function to its end; leave the others to pytest."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    wanted = inspect.signature(pyfuncitem.obj).parameters
    run(pyfuncitem.obj(**{name: pyfuncitem.funcargs[name] for name in wanted}))
    return True


@pytest.fixture
def authority(tmp_path):
    """Return an authority that signs certificates."""
    return Authority(tmp_path / "pki")


@pytest.fixture
def files(authority):
    """Return the files of a server of the region global."""
    return authority.certificate("server")
