"""`bridge` mode, on an agent that has a network namespace to itself."""

import subprocess
import sys

import pytest

from agent.client import bridge
from tests.integration.watch import wait_until
from tests.jobs.runs import CORPUS, Run
from tests.jobs.stage import stage

_JOB = (
    CORPUS["service-http"]
    .replace('port "http" {}', 'mode = "bridge"\nport "http" { to = 8080 }')
    .replace("-b 127.0.0.1", "")
)


@pytest.mark.integration
def test_two_allocations_listen_on_the_same_port_inside():
    """Their checks reach them through the host's ports, and nothing is left afterwards."""
    if not bridge.is_possible():
        pytest.skip("it needs root, ip and iptables")
    script = f"mount -t tmpfs none /run && ip link set lo up && exec {sys.executable} -m tests.jobs.test_bridge"
    done = subprocess.run(
        ["unshare", "--net", "--mount", "sh", "-c", script], capture_output=True, text=True, check=False
    )

    assert 0 == done.returncode, done.stderr


if __name__ == "__main__":
    CORPUS["service-http"] = _JOB.replace('group "g" {', 'group "g" {\ncount = 2')
    with stage() as agent:
        run = Run(agent, "service-http").carry_out()
        assert 2 == len(subprocess.check_output(["ip", "netns"]).splitlines())
        run.stop("")
        wait_until(lambda: not subprocess.check_output(["ip", "netns"]), 30, "the namespaces go")
        assert b"-j DNAT" not in subprocess.check_output(["iptables", "-t", "nat", "-S"])
