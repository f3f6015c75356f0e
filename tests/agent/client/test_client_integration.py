"""A whole client against a leader behind real gRPC: registration, heartbeats, real processes, restarts of the agent."""

import asyncio
import itertools
import signal
import statistics
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.client.drivers.proc import stat_of
from agent.client.heartbeat import RENEW_EARLIEST
from agent.model.job import SECOND_NS, LogConfig
from tests.agent.client.leader import Leader, allocation, client, eventually, serving, settings_for

pytestmark = pytest.mark.slow


def shell(script):
    return {"command": "/bin/sh", "args": ["-c", script]}


def event_types(alloc):
    return [event.type for event in alloc.task_states["main"].events]


def alive(pid):
    stat = stat_of(pid)
    return stat is not None and stat.state not in {"Z", "X"}


async def pid_in(path):
    await eventually(lambda: path.exists() and path.read_text().endswith("\n"))
    return int(path.read_text())


async def test_a_client_registers_and_sends_heartbeats_within_its_ttl(tmp_path):
    """A client registers, is ready at once, and then renews within each time to live."""
    leader = Leader(ttl_seconds=0.6)
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        await leader.until(lambda: len(leader.heartbeats) >= 6)
        await agent.collect()
        node, stats, (age, ttl, connected) = agent.node(), agent.stats(), [entry.value for entry in agent.sample()]

    assert "ready" == leader.nodes[node.id].status
    assert "ready" == node.status
    assert stats["known_servers"].startswith("127.0.0.1:")
    assert "600ms" == stats["heartbeat_ttl"]
    assert 0.6 == ttl
    assert 1 == connected
    assert 0 <= age <= leader.heartbeats[-1][0] - leader.heartbeats[0][0] + 0.6
    times = [at for at, _ in leader.heartbeats]
    gaps = [later - earlier for earlier, later in itertools.pairwise(times)]
    # The middle one, because a busy machine delays single ones.
    assert 0.6 * RENEW_EARLIEST <= statistics.median(gaps) <= 0.6


async def test_a_client_keeps_its_id_and_registers_again_when_forgotten(tmp_path):
    """The id survives a restart; a server that does not know the node gets it registered again."""
    leader = Leader(ttl_seconds=0.4)
    async with serving(leader) as address:
        async with client(settings_for(tmp_path), address) as agent:
            first = agent.node().id
            await leader.until(lambda: leader.heartbeats)
            leader.nodes.clear()
            await leader.until(lambda: first in leader.nodes and leader.nodes[first].status == "ready")
        async with client(settings_for(tmp_path), address) as agent:
            assert first == agent.node().id


async def test_a_client_that_leaves_sends_no_further_heartbeat(tmp_path):
    """A heartbeat during the slow write of its leave would make it ready again."""

    class SlowLeader(Leader):
        async def node_updatestatus(self, request):
            answer = await super().node_updatestatus(request)
            if request.status == "down":
                await asyncio.sleep(4 * self.ttl_seconds)
            return answer

    leader = SlowLeader(ttl_seconds=0.2)
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        await leader.until(lambda: leader.heartbeats)
        # Just after a heartbeat, so that none is on its way.
        await agent.stop(leave=True)

    assert "down" == leader.heartbeats[-1][1]


@pytest.mark.parametrize(("job_type", "is_replaced"), [("service", False), ("batch", False), ("batch", True)])
async def test_a_client_that_leaves_strands_no_task(tmp_path, job_type, is_replaced):
    """The servers replace only a live allocation. If they have not, the client runs it again when it returns."""
    leader, pids = Leader(), tmp_path / "pid"
    async with serving(leader) as address:
        async with client(settings_for(tmp_path), address) as agent:
            alloc = allocation(agent.node().id, shell(f"echo $$ >{pids}; exec sleep 300"), job_type=job_type)
            await leader.run(alloc)
            first = await pid_in(pids)
            await agent.stop(leave=True)
        assert (False, "down") == (alive(first), leader.heartbeats[-1][1])
        pids.unlink()
        if is_replaced:
            await leader.put(replace(alloc, desired_status="stop", client_status="lost"))

        async with client(settings_for(tmp_path), address) as agent:
            if is_replaced:
                assert "Killed" == event_types(await leader.until_status(alloc.id, "lost"))[-1]
                assert not pids.exists()
            else:
                assert alive(await pid_in(pids))
                await agent.stop(leave=True)

    assert {told.client_status for told in leader.history}.isdisjoint({"complete", "failed"})


async def test_a_task_runs_with_its_environment_and_completes(tmp_path):
    """A command of a batch job gets Nomad's environment and interpolation. Its end is reported with code and events."""
    leader = Leader()
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        node = agent.node()
        script = "echo $NOMAD_TASK_NAME $1 $NOMAD_JOB_NAME; pwd; exit 0"
        config = {"command": "sh", "args": ["-c", script, "x", "${attr.kernel.name}-${node.datacenter}"]}
        await leader.put(allocation(node.id, config, job_type="batch"))
        told = await leader.until_status("11111111-0000-4000-8000-000000000001", "complete")

    assert ["Received", "Task Setup", "Started", "Terminated"] == event_types(told)
    assert told.task_states["main"].finished_at.endswith("Z")
    logs = tmp_path / "alloc" / told.id / "alloc" / "logs" / "main.stdout.0"
    assert f"main linux-dc1 web\n{tmp_path}/alloc/{told.id}/main\n" == logs.read_text()


async def test_a_task_gets_the_log_limits_of_its_job(tmp_path):
    """After a burst of output, the newest files stay."""
    leader = Leader()
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        limits = LogConfig(max_files=2, max_file_size_mb=1)
        alloc = allocation(agent.node().id, shell("head -c 5M /dev/zero"), job_type="batch", log_config=limits)
        await leader.put(alloc)
        await leader.until_status(alloc.id, "complete")

    assert [1 << 20] * 2 == [file.stat().st_size for file in tmp_path.glob("alloc/*/alloc/logs/main.stdout.*")]


IGNORING = "trap '' INT; while :; do sleep 0.05; done"
HEEDING = "(trap '' USR1; exec sleep 300) & trap 'exit 7' USR1; while :; do sleep 0.05; done"


@pytest.mark.parametrize(
    ("script", "settings", "code"),
    [(HEEDING, {"kill_signal": "SIGUSR1"}, 7), (IGNORING, {"kill_timeout": SECOND_NS // 5}, 137)],
)
async def test_a_task_is_stopped_with_its_signal_and_its_children_with_it(tmp_path, script, settings, code):
    """A stop sends the task's signal, and SIGKILL after its kill_timeout. The rest of its process group is killed."""
    leader = Leader()
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        script = f"sleep 301 & echo $! > {tmp_path}/child; {script}"
        alloc = allocation(agent.node().id, shell(script), **settings)
        await leader.run(alloc)
        child = await pid_in(tmp_path / "child")
        assert alive(child)
        told = await leader.stop(alloc)

    assert ["Killing", "Terminated", "Killed"] == event_types(told)[-3:]
    assert code == told.task_states["main"].events[-2].exit_code
    assert not alive(child)


async def test_an_allocation_that_the_servers_forget_is_removed_with_its_data(tmp_path):
    """Garbage collection at the servers ends the task, its directory and its record."""
    leader = Leader()
    async with serving(leader) as address, client(settings_for(tmp_path), address) as agent:
        alloc = allocation(agent.node().id, shell("exec sleep 300"))
        await leader.run(alloc)
        await leader.drop(alloc.id)
        await eventually(lambda: not (tmp_path / "alloc" / alloc.id).exists())
        stats, records = agent.stats(), list((tmp_path / "client" / "allocs").iterdir())

    assert "0" == stats["num_allocations"]
    assert [] == records


async def start_process(tmp_path, address):
    """Return a process that runs a client, so that it can be killed."""
    return await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "tests.agent.client.agent_process",
        str(tmp_path),
        address,
        cwd=Path(__file__).parents[3],
    )


async def test_a_killed_agent_finds_its_task_again_and_learns_how_it_ended(tmp_path):
    """
    After kill -9 of the agent its task runs on; the next agent attaches to the same process and stops it on request.
    """
    leader = Leader()
    async with serving(leader) as address:
        process = await start_process(tmp_path, address)
        await leader.until(lambda: leader.nodes, 20)
        node_id = next(iter(leader.nodes))
        alloc = allocation(node_id, shell(f"echo $$ > {tmp_path}/pid; exec sleep 300"))
        await leader.run(alloc)
        pid = await pid_in(tmp_path / "pid")
        process.send_signal(signal.SIGKILL)
        await process.wait()
        assert alive(pid)
        leader.told.clear()
        async with client(settings_for(tmp_path), address) as agent:
            assert node_id == agent.node().id
            running = await leader.until_status(alloc.id, "running")
            assert alive(pid)
            stopped = await leader.stop(alloc)

    assert ["Received", "Task Setup", "Started"] == event_types(running)
    assert ["Killing", "Terminated", "Killed"] == event_types(stopped)[-3:]
    assert not alive(pid)


async def test_a_task_that_ends_between_two_agents_keeps_its_exit_code(tmp_path):
    """The exit code of a task that ends between two agents is not lost."""
    leader = Leader()
    async with serving(leader) as address:
        process = await start_process(tmp_path, address)
        await leader.until(lambda: leader.nodes, 20)
        script = f"echo $$ > {tmp_path}/pid; while [ ! -e {tmp_path}/go ]; do sleep 0.02; done; exit 5"
        alloc = allocation(next(iter(leader.nodes)), shell(script))
        await leader.run(alloc)
        pid = await pid_in(tmp_path / "pid")
        process.send_signal(signal.SIGKILL)
        await process.wait()
        (tmp_path / "go").touch()
        await eventually(lambda: not alive(pid))
        async with client(settings_for(tmp_path), address):
            told = await leader.until_status(alloc.id, "failed")

    assert 5 == next(event for event in told.task_states["main"].events if event.type == "Terminated").exit_code
