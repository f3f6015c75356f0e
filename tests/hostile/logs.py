"""Tasks that flood their logs, on a real agent that is paused, killed and upgraded: `python -m tests.hostile.logs`.

Each task prints numbered lines. The files must stay within their limits at every look, and lose no line.
"""

import contextlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import psutil

from tests.harness.agents import ADVERTISE, Agent, Ports, batch_job
from tests.harness.waiting import wait_until
from tests.integration.upgrade import code_of
from tests.unpacking import LAST_RELEASE

MB = 1 << 20
BURST_LINES = 1_500_000
STEADY_LINES = 300_000

# Lines of 100 bytes: all at once, or 3,000 every 0.1 s.
BURST = f"seq -f %099.0f {BURST_LINES}"
STEADY = f"for n in $(seq 1 3000 {STEADY_LINES}); do seq -f %099.0f $n $((n + 2999)); sleep 0.1; done"
SLOW = "n=0; while :; do echo $((n += 1)); sleep 0.05; done"


class Task:
    """A job of one task, whose script begins when `begin` is called."""

    def __init__(self, agent, name, script, files_max, driver="raw_exec"):
        self.agent, self.name, self.files_max = agent, name, files_max
        self.bytes_seen = 0
        body = batch_job(name, 1, "/bin/sh", "-c", f"until [ -e local/go ]; do sleep 0.05; done; {script}")
        body["Job"]["Type"] = "batch"
        task = body["Job"]["TaskGroups"][0]["Tasks"][0]
        task |= {"Driver": driver, "LogConfig": {"MaxFiles": files_max, "MaxFileSizeMB": 1}}
        task["Resources"] = {"CPU": 1000, "MemoryMB": 32}
        task["RestartPolicy"] = {"Attempts": 0, "Mode": "fail"}
        agent.put("/v1/jobs", body).raise_for_status()
        self.id = self.reaches("running")["ID"]
        self.folder = agent.folder / "data" / "alloc" / self.id

    def reaches(self, status):
        def found():
            allocs = self.agent.get(f"/v1/job/{self.name}/allocations").json()
            assert all(each["ClientStatus"] != "failed" for each in allocs), allocs
            return next((each for each in allocs if each["ClientStatus"] == status), None)

        wait_until(found, 120, f"{self.name} is {status}")
        return found()

    def begin(self):
        (self.folder / "t" / "local" / "go").touch()
        return self

    def files(self):
        return sorted(self.folder.glob("alloc/logs/t.stdout.*"), key=lambda file: -int(file.suffix[1:]))

    def look(self):
        with contextlib.suppress(FileNotFoundError):
            self.bytes_seen = max(self.bytes_seen, sum(file.stat().st_size for file in self.files()))

    def kept(self):
        return b"".join(file.read_bytes() for file in self.files())

    def command(self, *flags):
        return [*Agent.command(), "alloc", "logs", f"-address={self.agent.url('')}", *flags, self.id]


@contextlib.contextmanager
def watched(*tasks):
    """Look at the sizes of the files every 5 ms."""
    done = threading.Event()

    def watch():
        while not done.wait(0.005):
            for task in tasks:
                task.look()

    (thread := threading.Thread(target=watch)).start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def judge(what, task, output, last, first=None):
    """Print the figures, and return whether the limit held and *output* has all lines up to *last*."""
    numbers = list(map(int, output.split()))
    wanted = range(min(numbers, default=1) if first is None else first, last + 1)
    good = numbers == list(wanted) and task.bytes_seen <= task.files_max * MB
    print(
        f"{'ok    ' if good else 'FAILED'} {what}: at most {task.bytes_seen / MB:.2f} of {task.files_max} MB on disk,"
        f" {len(numbers):,} lines read, {len(set(wanted) - set(numbers)):,} lost"
    )
    return good


def burst(agent, driver):
    task = Task(agent, f"burst-{driver}", BURST, 2, driver)
    with watched(task):
        task.begin().reaches("complete")
    yield judge(f"{driver}, burst of 150 MB", task, subprocess.check_output(task.command()), BURST_LINES)


def followed(agent, driver):
    task, copy = Task(agent, f"followed-{driver}", f"echo 0; sleep 3; {STEADY}", 4, driver), agent.folder / "followed"
    with copy.open("wb") as out, subprocess.Popen(task.command("-f"), stdout=out) as follower, watched(task):
        try:
            task.begin().reaches("complete")
            time.sleep(2)
        finally:
            follower.kill()
    yield judge(f"{driver}, 3 MB/s through alloc logs -f", task, copy.read_bytes(), STEADY_LINES, 0)


def disturbed(agent, driver):
    small, large = (Task(agent, f"steady-{driver}-{files}", STEADY, files, driver) for files in (2, 40))
    flood = Task(agent, f"unseen-{driver}", BURST, 2, driver)
    with watched(small.begin(), large.begin(), flood):
        agent.pause()
        time.sleep(2)
        agent.resume()
        for number in (signal.SIGKILL, signal.SIGTERM):
            agent.kill(number)
            agent.wait(30)
            flood.begin()
            time.sleep(1)
            agent.start().ready(60).leads()
        for task in (small, large, flood):
            task.reaches("complete")
    what = "while the agent is paused, killed and restarted"
    yield judge(f"{driver}, 3 MB/s {what}", small, small.kept(), STEADY_LINES)
    yield judge(f"{driver}, the same with room for all", large, large.kept(), STEADY_LINES, 1)
    yield judge(f"{driver}, burst without an agent", flood, flood.kept(), BURST_LINES)


def upgraded(agent):
    """Replace the released agent, under a task that it started."""
    task = Task(agent, "old", SLOW, 2).begin()
    agent.kill(signal.SIGTERM)
    agent.wait(30)
    agent.command = Agent.command
    agent.start().ready(60).leads()
    before = len(task.kept().split())
    wait_until(lambda: len(task.kept().split()) > before + 20, 30, "the task logs")
    restarts = task.reaches("running")["TaskStates"]["t"]["Restarts"]
    output = subprocess.check_output(task.command())
    task.look()
    last = max(before, int(output.split()[-1]))
    yield judge(f"task of {LAST_RELEASE}, {restarts} restarts", task, output, last, 1) and not restarts


def print_cost(agent):
    Task(agent, "idle", "echo", 2)
    time.sleep(1)
    starter = next(
        each for each in psutil.Process(agent.process.pid).children() if "log_starter" in str(each.cmdline())
    )
    keeper = max(starter.children(), key=psutil.Process.create_time)
    both = (keeper, *keeper.children())
    seconds = sum(int(Path(f"/proc/{each.pid}/schedstat").read_text().split()[0]) for each in both) / 1e9
    memory = sum(each.memory_full_info().uss for each in both)
    print(f"a task's log writer: {memory / MB:.1f} MB of private memory, {seconds * 1000:.0f} ms of CPU to start")


def main():
    """Return whether everything held."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        (folder := Path(name)).chmod(0o755)
        ports = Ports.free()
        config = (
            f'bind_addr = "127.0.0.1"\n{ports}{ADVERTISE}data_dir = "{folder}/data"\nleave_on_interrupt = true\n'
            'server { enabled = true bootstrap_expect = 1 min_heartbeat_ttl = "2m" }\n'
            'client { enabled = true cpu_total_compute = 100000 options { "driver.denylist" = "docker" } }\n'
            'plugin "raw_exec" { config { enabled = true } }\n'
        )
        agent, released = Agent(folder, "both", config, ports), code_of(LAST_RELEASE, folder / "released")
        agent.command = lambda: released
        try:
            agent.start().ready(60).leads()
            results = list(upgraded(agent))
            drivers = agent.get("/v1/nodes").json()[0]["Drivers"]
            assert drivers["raw_exec"]["Healthy"], drivers["raw_exec"]["HealthDescription"]
            for driver in ("raw_exec", "exec"):
                if drivers[driver]["Healthy"]:
                    results += [each for run in (burst, followed, disturbed) for each in run(agent, driver)]
                else:
                    print(f"skipped {driver}: {drivers[driver]['HealthDescription']}")
            print_cost(agent)
        finally:
            # Only an agent that leaves stops its tasks.
            if agent.process.poll() is not None:
                agent.start().ready(60)
            agent.resume()
            agent.kill(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                agent.wait(60)
            agent.close()
    return all(results)


if __name__ == "__main__":
    sys.exit(not main())
