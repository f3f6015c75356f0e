"""A cluster without a majority: what the survivor answers and measures, and who believes to lead."""

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests

from tests.clocks import Stopwatch
from tests.figures import record
from tests.harness.agents import batch_job, leader_of, server_agents
from tests.harness.cluster import running, start_all
from tests.harness.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

HOLD_SECONDS = 5.0
AT_ONCE_SECONDS = 1.0


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with running(*server_agents(tmp_path_factory.mktemp("servers"), 3)) as agents:
        yield agents


@pytest.fixture
def servers(shared):
    """Three servers with a leader."""
    start_all(shared)
    return shared


def leader_and_rest(agents):
    leader = wait_until(lambda: leader_of(agents), 20, "a leader")[1]
    return leader, [agent for agent in agents if agent is not leader]


def timed(agent, path, *others):
    """Return the answer, the seconds that the agents took for it, and the elapsed seconds."""
    watch, began = Stopwatch(agent, *others), time.monotonic()
    answer = agent.get(path, timeout=20)
    return answer, watch.seconds(), time.monotonic() - began


@pytest.mark.parametrize("survivor_led", [True, False], ids=["leader survives", "follower survives"])
def test_a_survivor_without_a_majority_says_so(servers, survivor_led):
    """Reads of the leader wait out the hold and fail in Nomad's words, stale ones and metrics answer at once."""
    leader, rest = leader_and_rest(servers)
    survivor, *dead = [leader, *rest] if survivor_led else [*rest, leader]
    wait_until(lambda: survivor.metric("nomad_nomad_heartbeat_active") is not None, 15, "gauges")
    if survivor_led:
        wait_until(lambda: survivor.metric("nomad_nomad_autopilot_healthy") is not None, 15, "autopilot's gauges")
    for agent in dead:
        agent.kill(signal.SIGKILL)

    watch = Stopwatch(survivor)
    wait_until(lambda: survivor.metric("outrider_server_has_leader") == 0, 30, "no leader is measured")
    unled = watch.seconds()
    with ThreadPoolExecutor(2) as pool:  # each waits out the hold
        reads = [pool.submit(timed, survivor, path) for path in ("/v1/status/leader", "/v1/agent/health")]
        watch = Stopwatch(survivor)
        write = survivor.put("/v1/jobs", batch_job("lost"), timeout=20)
        write_seconds = watch.seconds()
        (status, status_seconds, held), (health, health_seconds, _) = (read.result() for read in reads)
    stale, stale_seconds, _ = timed(survivor, "/v1/jobs?stale")
    stale_leader, *_ = timed(survivor, "/v1/status/leader?stale")
    metrics, metrics_seconds, _ = timed(survivor, "/v1/metrics?format=prometheus")

    record("leaderless.measured", unled)
    record("leaderless.answer", held)
    assert unled < 2.5
    assert (500, "No cluster leader") == (status.status_code, status.text)
    assert HOLD_SECONDS - 0.5 < held
    assert status_seconds < HOLD_SECONDS + 1.5
    assert (500, False) == (health.status_code, health.json()["server"]["ok"])
    assert health_seconds < HOLD_SECONDS + 1.5
    assert (500, "No cluster leader") == (write.status_code, write.text)
    assert write_seconds < HOLD_SECONDS + 1.5
    assert (200, "false") == (stale.status_code, stale.headers["X-Nomad-Knownleader"])
    assert int(stale.headers["X-Nomad-Lastcontact"]) > 1_000 * (HOLD_SECONDS - 0.5)
    assert (200, "") == (stale_leader.status_code, stale_leader.json())
    assert 200 == metrics.status_code
    assert max(stale_seconds, metrics_seconds) < AT_ONCE_SECONDS
    assert 0 == survivor.metric("outrider_server_is_leader")
    assert 0 == survivor.metric("nomad_nomad_heartbeat_active")
    candidacies = survivor.metric("nomad_raft_state_candidate")
    wait_until(lambda: survivor.metric("nomad_raft_state_candidate") > candidacies, 10, "it stands for election again")
    if survivor_led:  # autopilot's gauges stay as they were, as on Nomad: rules must live with it
        assert 1 == survivor.metric("nomad_nomad_autopilot_healthy")
    for agent in dead:
        agent.wait()
        agent.start()
    survivor.leads(30)


def test_a_paused_leader_that_goes_on_leads_no_more(servers):
    """After SIGCONT it gives no old answer for a fresh one, and two leaders are never seen together for long."""
    old, rest = leader_and_rest(servers)
    assert 200 == old.put("/v1/jobs", batch_job("before")).status_code
    old.pause()
    new = wait_until(lambda: leader_of(rest), 15, "a successor")[1]
    wait_until(lambda: new.put("/v1/jobs", batch_job("after")).status_code == 200, 10, "a write at the successor")
    answers = []
    asked = [threading.Thread(target=_ask, args=(old, answers), daemon=True) for _ in range(3)]
    for thread in asked:
        thread.start()
    threading.Event().wait(0.3)

    old.resume()
    led = []
    began = time.monotonic()
    while time.monotonic() - began < 2 or len(led) <= 5:
        led.append((time.monotonic() - began, old.metric("outrider_server_is_leader")))
    for thread in asked:
        thread.join(15)

    assert [] == [moment for moment, value in led if value == 1], led
    assert 1 <= len(answers)
    assert all("after" in ids for ids in answers), answers
    assert 1 == new.metric("outrider_server_is_leader")


def _ask(agent, answers):
    """Keep the jobs that *agent* gives as fresh; an error is an honest answer."""
    try:
        answer = requests.get(agent.url("/v1/jobs"), timeout=14)
    except requests.RequestException:
        return
    if answer.status_code == 200:
        answers.append([job["ID"] for job in answer.json()])


def test_a_follower_finds_the_successor_of_a_paused_leader(servers):
    """A read that waits for a leader that is paused is answered by the next one."""
    old, rest = leader_and_rest(servers)
    old.pause()

    answers = [timed(agent, "/v1/jobs", other)[:2] for agent, other in (rest, rest[::-1])]

    record("paused_leader.read", max(seconds for _, seconds in answers))
    assert [200, 200] == [answer.status_code for answer, _ in answers], [answer.text for answer, _ in answers]
    assert max(seconds for _, seconds in answers) < HOLD_SECONDS


def test_jobs_registered_while_the_leader_dies_are_written_once(servers):
    """Whoever writes through a follower is told of success, not that the outcome is unknown."""
    leader, rest = leader_and_rest(servers)
    answers, done = {}, threading.Event()

    def write(agent):
        for number in range(10_000):
            if done.is_set():
                return
            name = f"{agent.name}-{number}"
            answer = agent.put("/v1/jobs", batch_job(name), timeout=20)
            answers[name] = answer.status_code, answer.text

    writers = [threading.Thread(target=write, args=(agent,), daemon=True) for agent in rest]
    for writer in writers:
        writer.start()
    wait_until(lambda: len(answers) > 50, 20, "writes")
    leader.kill(signal.SIGKILL)
    killed_at = len(answers)
    wait_until(lambda: len(answers) > killed_at + 50, 20, "writes after the kill")
    done.set()
    for writer in writers:
        writer.join(25)

    assert [] == [answer for answer in answers.items() if answer[1][0] != 200]
    jobs = [
        job for job in rest[0].get("/v1/jobs").json() if job["ID"].partition("-")[0] in {agent.name for agent in rest}
    ]
    assert set(answers) == {job["ID"] for job in jobs}
    assert [] == [job["ID"] for job in jobs if job["CreateIndex"] != job["JobModifyIndex"]]
