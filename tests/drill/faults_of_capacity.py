"""Faults in which jobs run out of memory, disk, clients or storage."""

import psutil

from tests.drill.actions import Both, Momentary
from tests.drill.fault import Fault, Setup, Stage, on, one
from tests.drill.host import DISK_INODES, DISK_MB
from tests.drill.job_actions import Register, WriteToDisk
from tests.drill.jobs import NOT_DEPLOYED, SECOND, Body, job, with_group, with_job, with_task
from tests.drill.local_stage import local

_SMALL = (3,)
_TREND_SECONDS = 1_800.0
"""How far back the forecasts look."""
_START_SECONDS = 20.0
"""Time for an exec task to start and allocate its memory."""


def _limited(name: str, script: str, memory_mb: int) -> Body:
    body = job(name, command=("/bin/sh", "-c", script), memory_mb=memory_mb)
    return with_task(body, Driver="exec")


def greedy_job(_clients: tuple[str, ...]) -> Body:
    """Return a service that is killed once at its memory limit, and runs well after its restart."""
    # `tail` keeps a line in memory until it ends.
    script = "test -e /local/killed && exec sleep 86400; : > /local/killed; exec tail /dev/zero"
    return _limited("greedy", script, 32)


def leaking_job(_clients: tuple[str, ...]) -> Body:
    """Return a service that starts at 89 % of its memory limit and takes 6 % more each hour."""
    return _limited("leaking", "(head -c 178M /dev/zero; while sleep 10; do head -c 32K /dev/zero; done) | tail", 200)


def filling_job(clients: tuple[str, ...]) -> Body:
    """Return a service that reserves nine tenths of the memory of every client; each client is this machine."""
    return job("filling", count=len(clients), memory_mb=int(0.9 * psutil.virtual_memory().total / 2**20))


def job_at_maximum(_clients: tuple[str, ...]) -> Body:
    """Return a service whose count is the most that its scaling policy allows."""
    return with_group(job("popular", count=2), Scaling={"Enabled": True, "Min": 1, "Max": 2})


def silent_plugin(_clients: tuple[str, ...]) -> Body:
    """Return a CSI plugin that runs and never answers."""
    plugin = {"ID": "disks", "Type": "controller", "MountDir": "/csi", "HealthTimeout": 3_600 * SECOND}
    return with_job(with_task(_limited("plugin", "exec sleep 86400", 32), CSIPluginConfig=plugin), Update=NOT_DEPLOYED)


class ForgetKillsSooner(Momentary):
    """Shortens the hour for which the rules remember an out-of-memory kill. That window has no setting."""

    def inject(self, stage: Stage) -> None:
        """Change the rule."""
        kills = 'parent_id=""}'
        local(stage).watching.change_rules(f"{kills}[1h]", f"{kills}[2m]")


CAPACITY_FAULTS = (
    Fault(
        name="out-of-memory",
        what="The kernel kills a task once at its memory limit.",
        action=Register(greedy_job),
        arrives=on(_SMALL, one("NomadJobOutOfMemory", needs_seconds=_START_SECONDS)),
        setup=Setup.LIMITS,
        lasts_seconds=45.0,
    ),
    Fault(
        name="out-of-memory-no-exporter",
        what="The kernel kills a task once at its memory limit, in a cluster without `serve`.",
        action=Both(ForgetKillsSooner(), Register(greedy_job)),
        arrives=on(_SMALL, one("NomadJobOutOfMemory", needs_seconds=_START_SECONDS)),
        setup=Setup.EXEC,
        has_serve=False,
        lasts_seconds=45.0,
    ),
    Fault(
        name="memory-leak",
        what="A task near its memory limit keeps growing.",
        action=Register(leaking_job),
        arrives=on(_SMALL, one("NomadTaskMemoryFilling", needs_seconds=_TREND_SECONDS + _START_SECONDS)),
        rules={"NomadTaskMemoryFilling": {"for": "2m"}},
        setup=Setup.LIMITS,
    ),
    Fault(
        name="client-disk-filling",
        what="A task fills 70 % of a client's disk, and goes on writing.",
        action=WriteToDisk(
            f"test -e log || head -c {DISK_MB * 7 // 10}M /dev/zero > log;"
            " while sleep 10; do head -c 16K /dev/zero >> log; done"
        ),
        arrives=on(_SMALL, one("NomadClientDiskFilling", needs_seconds=_TREND_SECONDS)),
        setup=Setup.LIMITS,
    ),
    Fault(
        name="client-out-of-inodes",
        what="A task uses up the inodes of a client's disk.",
        action=WriteToDisk(f"touch $(seq {DISK_INODES}); exec sleep 86400"),
        arrives=on(_SMALL, one("NomadClientExhausted", needs_seconds=5.0)),
        setup=Setup.LIMITS,
    ),
    Fault(
        name="no-spare-client",
        what="A service reserves nine tenths of the memory of every client.",
        action=Register(filling_job),
        arrives=on(_SMALL, one("NomadNoRoomForLostClient")),
    ),
    Fault(
        name="scaled-to-maximum",
        what="A service stays at the maximum of its scaling policy.",
        action=Register(job_at_maximum),
        arrives=on(_SMALL, one("NomadJobAtMaximum", needs_seconds=120.0)),
        rules={"NomadJobAtMaximum": {"patience": "2m"}},
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="csi-plugin-silent",
        what="The controller of a CSI plugin runs and never answers.",
        # Nomad still expects the plugin of a job that is only stopped.
        action=Register(silent_plugin, purge=True),
        arrives=on(_SMALL, one("NomadCsiUnhealthy", needs_seconds=_START_SECONDS)),
        setup=Setup.LIMITS,
        lacks="CSI plugins",
    ),
)
