"""The jobs of the busy cluster, and what happens to them when. Pure. Times are seconds after the start of the work."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from tests.integration.busy.verdict import Outage

WORK_SECONDS = 450
BUILDS_PER_FAILURE = 12
VARIABLE = "nomad/jobs/gateway"
MAIN_CLIENT = "c1"
LOST_CLIENT = "c2"
_NANOSECONDS = 10**9
_FOREVER = "exec sleep 3600"
_NO_RETRY = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}

# Each time is the promise, plus what Nomad needs to notice the fault, plus 10 s for a busy machine.
CRASH = Outage("checkout", "CRITICAL: checkout is down", began=60, repaired=150, within=62)
FAILING_RUNS = Outage("resize", "WARNING: resize is failing", began=150, repaired=240, within=85, messages=3)
"""Its first failure looks like a stray one, and has its own warning."""
LOST_JOB = Outage(
    "ledger", "CRITICAL: ledger is down", began=240, repaired=350, within=90, messages=4, cause=LOST_CLIENT
)
"""Its page names the client, whose warning is then no news. That warning and its end are sent only if it comes first."""
OUTAGES = (CRASH, FAILING_RUNS, LOST_JOB)


class Event(NamedTuple):
    at: float
    act: Callable[[], object]


def job(name, script, *, client=MAIN_CLIENT, templates=(), group=None, **fields):
    """Return a job whose only task runs *script* on *client*."""
    task = {
        "Name": "app",
        "Driver": "raw_exec",
        "Config": {"command": "/bin/sh", "args": ["-c", script]},
        "Resources": {"CPU": 10, "MemoryMB": 32},
        "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1, "Disabled": True},
        "Templates": list(templates),
    }
    only_group = {"Name": "app", "Tasks": [task], "EphemeralDisk": {"SizeMB": 10}, **(group or {})}
    constraint = {"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": client}
    return {"ID": name, "Type": "service", "Constraints": [constraint], "TaskGroups": [only_group], **fields}


def services(folder):
    """Return the services that run all the time. A file in *folder* breaks `checkout`."""
    restarts = {"RestartPolicy": {"Attempts": 100, "Delay": 5 * _NANOSECONDS, "Interval": 3600 * _NANOSECONDS}}
    template = {
        "EmbeddedTmpl": f'{{{{ with nomadVar "{VARIABLE}" }}}}{{{{ .key }}}}{{{{ end }}}}',
        "DestPath": "local/key",
    }
    return [
        job(CRASH.name, f"until test -e {folder / CRASH.name}; do sleep 1; done; exit 1", group=restarts),
        job(LOST_JOB.name, _FOREVER, client=LOST_CLIENT),
        job("worker", "sleep 45", group=restarts),
        job("gateway", _FOREVER, templates=[template]),
    ]


def dispatched_job(folder):
    """Return the parameterized job. A file in *folder* breaks its runs."""
    script = f"sleep 1; test ! -e {folder / FAILING_RUNS.name}"
    return job(FAILING_RUNS.name, script, group=_NO_RETRY, Type="batch", ParameterizedJob={"Payload": "forbidden"})


def events(cluster, rng):
    """Return what to do with *cluster*, in order. *rng* draws the names, and the builds that fail."""
    found = [*_builds(cluster, rng), *_previews(cluster, rng), *_outages(cluster)]
    found += (Event(at, partial(cluster.dispatch, FAILING_RUNS.name)) for at in range(2, WORK_SECONDS, 8))
    # Restarts for a variable are normal work if they are more than 90 s apart.
    found += (Event(at, partial(cluster.change_variable, VARIABLE)) for at in range(80, WORK_SECONDS, 110))
    return sorted(found, key=lambda event: event.at)


def _builds(cluster, rng):
    """The first failure comes after six runs, when the family counts as frequent."""
    failing = rng.randrange(6, BUILDS_PER_FAILURE)
    for number, at in enumerate(range(0, WORK_SECONDS, 10)):
        code = int(number % BUILDS_PER_FAILURE == failing)
        script = f"sleep {rng.randint(3, 8)}; exit {code}"
        build = job(f"build-{rng.randrange(16**7, 16**8):x}", script, group=_NO_RETRY, Type="batch")
        yield Event(at, partial(cluster.run, build))


def _previews(cluster, rng):
    """Each gets a second version, and is then purged. One of them never works."""
    starts = range(5, WORK_SECONDS - 120, 75)
    broken = rng.choice(starts)
    for at, number in zip(starts, rng.sample(range(1000, 10000), len(starts)), strict=True):
        name = f"pr-{number}"
        script = "exit 1" if at == broken else _FOREVER
        yield Event(at, partial(cluster.run, job(name, script)))
        yield Event(at + 60, partial(cluster.run, job(name, f"{script} # second version")))
        yield Event(at + 120, partial(cluster.purge, name))


def _outages(cluster):
    for outage in (CRASH, FAILING_RUNS):
        switch = cluster.folder / outage.name
        yield Event(outage.began, switch.touch)
        yield Event(outage.repaired, switch.unlink)
    yield Event(LOST_JOB.began, partial(cluster.switch_off, LOST_CLIENT))
    yield Event(LOST_JOB.repaired, partial(cluster.start_agent, LOST_CLIENT))
