"""A disk that is really full: a small tmpfs below a server's data directory, filled up and freed again."""

import contextlib
import subprocess
from contextlib import ExitStack

import pytest

from tests.figures import record
from tests.harness.agents import batch_job, leader_of, server_agents
from tests.harness.cluster import running, start_all
from tests.harness.waiting import wait_until
from tests.integration.writers import Writer, agreed, jobs

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

SIZE = "6m"


class SmallDisk:
    """A file system of `SIZE` at *folder*."""

    def __init__(self, folder):
        self.folder = folder
        self._filling = folder / "somebody-elses-log"

    def fill(self):
        """Write until nothing more fits."""
        with contextlib.suppress(OSError), self._filling.open("ab", buffering=0) as file:
            while True:
                file.write(bytes(4096))

    def make_room(self):
        self._filling.unlink()


@pytest.fixture
def disks(tmp_path):
    """Return a function that puts a small file system where the servers with the given numbers keep their data."""
    mounted = []

    def mount(*numbers):
        for number in numbers:
            folder = tmp_path / f"data-s{number}"
            folder.mkdir()
            done = subprocess.run(
                ["mount", "-t", "tmpfs", "-o", f"size={SIZE},mode=700", "tmpfs", str(folder)],
                capture_output=True, text=True, check=False,
            )  # fmt: skip
            if done.returncode:
                pytest.skip(f"no tmpfs can be mounted here, which takes root: {done.stderr.strip()}")
            mounted.append(SmallDisk(folder))
        return mounted

    yield mount
    for disk in mounted:
        subprocess.run(["umount", str(disk.folder)], check=True)


@pytest.fixture
def cluster(tmp_path):
    """Return a function that starts servers; all are ended after the test."""
    with ExitStack() as stack:
        yield lambda count: stack.enter_context(running(*server_agents(tmp_path, count)))


def test_a_server_alone_says_that_its_disk_is_full_and_goes_on_with_room(disks, cluster):
    """
    A write gets the reason and the folder; with room the same process takes writes again, and has what it acknowledged.
    """
    (disk,) = disks(1)
    (agent,) = cluster(1)

    with Writer([agent]) as writer:
        wait_until(lambda: len(writer.acknowledged) > 20, 20, "jobs")
        disk.fill()
        wait_until(lambda: writer.refused, 30, "a refusal")
        health = agent.get("/v1/agent/health").json()["server"]
        before = len(writer.acknowledged)
        disk.make_room()
        took, _ = wait_until(lambda: len(writer.acknowledged) > before + 20, 20, "writes go on")
    held = {id_ for id_, _ in jobs(agent)}
    agent.kill()
    agent.wait()
    start_all([agent])

    record("full_disk.recovery_seconds", took, "s")
    said = f"the disk of {disk.folder}/server/raft is full (No space left on device)"
    assert {f"No cluster leader: {said}"} == {text for _, text in writer.refused}
    assert {"ok": False, "message": f"No cluster leader: {said}"} == health
    assert set() == set(writer.acknowledged) - held
    assert set() == {id_ for id_, _ in writer.refused} & held, "a write that was refused was carried out"
    assert held == {id_ for id_, _ in jobs(agent)}


def test_a_leader_whose_disk_is_full_hands_over_to_the_rest(disks, cluster):
    """The others go on, the full one passes requests on to them, and has everything once there is room."""
    small = disks(1, 2, 3)
    agents = cluster(3)
    leader = wait_until(lambda: leader_of(agents), 20, "a leader")[1]
    disk = small[agents.index(leader)]
    others = [agent for agent in agents if agent is not leader]

    with Writer(others) as writer:
        wait_until(lambda: len(writer.acknowledged) > 20, 20, "jobs")
        disk.fill()
        successor = wait_until(lambda: leader_of(others), 20, "a leader among the rest")[1]
        before = len(writer.acknowledged)
        wait_until(lambda: len(writer.acknowledged) > before + 20, 20, "writes go on")
        passed_on = wait_until(lambda: leader.put("/v1/jobs", batch_job("passed-on")).status_code == 200, 20, "a write")
        disk.make_room()
        wait_until(lambda: len(writer.acknowledged) > before + 60, 20, "writes go on")
    found = {id_ for id_, _ in agreed(agents)}

    assert successor is not leader
    assert passed_on
    assert leader.process.poll() is None
    assert "raft: disk full" in leader.text()
    assert set() == {*writer.acknowledged, "passed-on"} - found
    for _, text in writer.refused:
        assert "may still be carried out" in text or "No cluster leader" in text, text
