"""What was acknowledged stays: under kill -9, with a disk that fails, and with a damaged one."""

import os
import random
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.figures import record
from tests.harness.agents import STARTED, batch_job, leader_of, server_agents
from tests.harness.cluster import running, start_all
from tests.harness.waiting import wait_until
from tests.integration.writers import Writer, agreed, jobs

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

KILLS = 3
SEED_VARIABLE = "OUTRIDER_DURABILITY_SEED"
FILE_BYTES_MAX = 300_000
"""Room for a log of some hundred jobs."""


@pytest.fixture
def cluster(tmp_path):
    """Return a function that starts servers; all are ended after the test."""
    with ExitStack() as stack:
        yield lambda count, extra="": stack.enter_context(running(*server_agents(tmp_path, count, extra)))


def test_no_acknowledged_job_is_lost_by_kills(cluster):
    """
    Servers are killed under a stream of writes, the leader first, then all at once; every acknowledged job is there
    on every server, and they agree.
    """
    seed = int(os.environ.get(SEED_VARIABLE) or random.SystemRandom().getrandbits(32))
    print(f"replay: {SEED_VARIABLE}={seed}")
    rng = random.Random(seed)
    agents = cluster(3)

    with Writer(agents) as writer:
        for round_ in range(KILLS):
            threading.Event().wait(rng.uniform(0.5, 1.5))
            leader = wait_until(lambda: leader_of(agents), 20, "a leader")[1]
            victim = leader if round_ % 2 == 0 else rng.choice(agents)
            victim.kill(signal.SIGKILL)
            victim.wait()
            threading.Event().wait(rng.uniform(0.2, 2.0))
            victim.start().ready()
    for agent in agents:
        agent.kill(signal.SIGKILL)
        agent.wait()
    start_all(agents)
    found = {id_ for id_, _ in agreed(agents)}

    record("durability.acknowledged", len(writer.acknowledged), "count")
    record("durability.not_acknowledged", len(writer.refused), "count")
    assert len(writer.acknowledged) > 10 * KILLS
    assert set() == set(writer.acknowledged) - found


def test_a_short_log_is_cut_and_nothing_is_lost(cluster):
    """
    With raft_snapshot_threshold and raft_trailing_logs a server makes snapshots as often as they say, keeps a short log,
    and has every job after a kill.
    """
    (agent,) = cluster(1, "server { raft_snapshot_threshold = 20 raft_trailing_logs = 5 }\n")

    for number in range(30):
        assert 200 == agent.put("/v1/jobs", batch_job(f"job-{number:02}")).status_code
    wait_until(lambda: (agent.metric("nomad_raft_snapshot_persist_count") or 0) >= 1, 20, "a snapshot")
    stats = agent.get("/v1/agent/self").json()["stats"]["raft"]
    agent.kill(signal.SIGKILL)
    agent.wait()
    start_all([agent])

    assert 20 < int(stats["last_snapshot_index"])
    assert [f"job-{number:02}" for number in range(30)] == [id_ for id_, _ in jobs(agent)]


def test_a_write_that_fails_ends_the_server(cluster):
    """
    A limit on the size of files stands for a disk that fails: the server ends and says why, and what it acknowledged is
    there when it can write again. Of a full disk `test_full_disk` tells.
    """
    (agent,) = cluster(1)
    agent.close()
    agent.start(file_bytes_max=FILE_BYTES_MAX).ready().leads()

    with Writer([agent]) as writer:
        code = agent.wait(60)

    said = agent.text()
    start_all([agent])
    found = {id_ for id_, _ in jobs(agent)}
    record("failed_disk.acknowledged", len(writer.acknowledged), "count")
    assert 1 == code
    assert "File too large" in said.splitlines()[-1] + "".join(line for line in said.splitlines() if "[ERROR]" in line)
    assert "Traceback" not in agent.errors()
    assert len(writer.acknowledged) > 10
    assert set() == set(writer.acknowledged) - found
    assert 200 == agent.put("/v1/jobs", batch_job("after")).status_code


def test_a_failed_disk_of_one_server_leaves_the_others_working(cluster):
    """Two of three go on, and nothing acknowledged is lost when the third comes back."""
    agents = cluster(3)
    agents[0].close()
    agents[0].start(file_bytes_max=FILE_BYTES_MAX)
    for agent in agents:
        agent.ready().leads()

    with Writer(agents[1:]) as writer:
        assert 1 == agents[0].wait(90)
        wait_until(lambda: leader_of(agents[1:]), 20, "a leader among the rest")
        before = len(writer.acknowledged)
        wait_until(lambda: len(writer.acknowledged) > before + 20, 20, "writes go on")
    agents[0].start().ready().leads()

    assert set() == set(writer.acknowledged) - {id_ for id_, _ in agreed(agents)}


@pytest.mark.parametrize("what", ["log", "id"])
def test_damage_is_refused_with_the_name_of_the_file(cluster, tmp_path, what):
    """A byte that turned over in the middle of the log, or of the id, stops the start; the file is named."""
    (agent,) = cluster(1)
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda number: agent.put("/v1/jobs", batch_job(f"job-{number}")), range(40)))
    assert {200} == {answer.status_code for answer in answers}
    agent.kill(signal.SIGKILL)
    agent.wait()
    folder = tmp_path / "data-s1" / "server"
    files = (
        [folder / "node-id"] if what == "id" else sorted(path for path in (folder / "raft").glob("*") if path.is_file())
    )
    victim = max(files, key=lambda path: path.stat().st_size)
    shutil.copy(victim, tmp_path / "whole")
    data = bytearray(victim.read_bytes())
    data[len(data) // 3] ^= 0x80  # no ASCII any more, so that an id is none by any luck
    victim.write_bytes(data)
    started_before = agent.text().count(STARTED)

    code = agent.start().wait(30)

    said = agent.errors()
    assert 1 == code
    assert str(victim) in said, said
    assert 1 == len(said.strip().splitlines()), said
    assert started_before == agent.text().count(STARTED)
    shutil.copy(tmp_path / "whole", victim)
    agent.start().ready().leads()
    assert 40 == len(jobs(agent))
