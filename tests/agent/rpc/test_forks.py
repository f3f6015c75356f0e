"""Processes that the agent starts while gRPC runs."""

import subprocess
import sys

import pytest


@pytest.mark.slow
def test_grpc_runs_no_handlers_in_a_child():
    """They crash tasks that run as another user, for which Python uses fork."""
    code = "import agent.rpc.wire; from grpc._cython import cygrpc; print(cygrpc.is_fork_support_enabled())"

    assert b"False\n" == subprocess.check_output([sys.executable, "-c", code], env={"GRPC_ENABLE_FORK_SUPPORT": "1"})
