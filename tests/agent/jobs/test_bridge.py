"""`bridge` mode, on an agent that has a network namespace to itself."""

import subprocess
import sys

import pytest

from agent.client import bridge
from tests.agent.jobs.runs import CORPUS, Run
from tests.agent.jobs.stage import drivers_of, stage
from tests.harness.waiting import wait_until

_PLAIN = CORPUS["service-http"].replace('port "http" {}', 'port "http" { to = 8080 }').replace("-b 127.0.0.1", "")
_WITH_HOST = CORPUS["docker-port"].replace("exec httpd", "grep -q '^10.0.0.1.db' /etc/hosts && exec httpd")
_NO_DRIVER = "its driver does not work here"
_JOBS = {
    "raw_exec": ("service-http", _PLAIN),
    "exec": ("service-http", _PLAIN.replace('"raw_exec"', '"exec"')),
    "docker": ("docker-port", _WITH_HOST.replace("image ", 'extra_hosts = ["db:10.0.0.1"]\nimage ')),
}


@pytest.mark.slow
@pytest.mark.parametrize("driver", _JOBS)
def test_two_allocations_listen_on_the_same_port_inside(driver):
    """Their checks reach them through the host's ports, and nothing is left. A container gets its `extra_hosts`."""
    if not bridge.is_possible():
        pytest.skip("it needs root, ip and iptables")
    prepare = "mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link set lo up"
    script = f"{prepare} && exec {sys.executable} -m tests.agent.jobs.test_bridge {driver}"
    done = subprocess.run(
        ["unshare", "--net", "--mount", "sh", "-c", script], capture_output=True, text=True, check=False
    )
    if done.stderr.strip() == _NO_DRIVER:
        pytest.skip(_NO_DRIVER)

    assert 0 == done.returncode, done.stderr


if __name__ == "__main__":
    name, text = _JOBS[sys.argv[1]]
    CORPUS[name] = text.replace("network {", 'count = 2\nnetwork {\nmode = "bridge"')
    with stage(small_chroot=False) as agent:
        if sys.argv[1] not in drivers_of(agent):
            sys.exit(_NO_DRIVER)
        run = Run(agent, name).carry_out()
        assert 2 == len(subprocess.check_output(["ip", "netns"]).splitlines())
        run.stop("")
        wait_until(lambda: not subprocess.check_output(["ip", "netns"]), 30, "the namespaces go")
        assert b"-j DNAT" not in subprocess.check_output(["iptables", "-t", "nat", "-S"])
