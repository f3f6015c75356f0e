"""Faults of jobs. These clusters run an exporter, because only it knows which allocations are running."""

from telemetry.jobs.runs import USUAL_MIN
from telemetry.nomad.source import LIST_SECONDS
from tests.drill.actions import Both, Delayed
from tests.drill.fault import Fault, Setup, on, one
from tests.drill.faults_of_servers import HEARTBEAT_SECONDS
from tests.drill.job_actions import (
    RUN_SECONDS,
    BreakWork,
    CollectGarbage,
    Deploy,
    HangBatch,
    PauseClientOf,
    Register,
)
from tests.drill.jobs import (
    FAIL,
    NOT_DEPLOYED,
    SECOND,
    SLEEP,
    Body,
    batch_job,
    canary_job,
    every_minute,
    job,
    unplaceable_job,
    with_group,
    with_job,
    with_task,
)

_SMALL = (3,)
_PATIENCE_SECONDS = 45.0
"""How long a broken job is left in place. No other alert may arrive in that time."""
_QUARTER_SECONDS = 900.0
_DEPLOYMENT_SECONDS = 30.0
"""Time for the good version to deploy and the bad version to fail."""
_SHARE_MHZ = 2_000
"""Most of one core, so that a client with a few cores fits only a few allocations."""


def _once(body: Body, **changes: object) -> Body:
    """Return the job *body* with *changes*, and with restarts and rescheduling disabled."""
    restart = {"Attempts": 0, "Delay": SECOND, "Interval": 60 * SECOND, "Mode": "fail"}
    # A system job must not have a reschedule policy, because Nomad never reschedules its allocations.
    again = None if changes.get("Type") == "system" else {"Attempts": 0, "Unlimited": False}
    return with_group(with_job(body, **changes), RestartPolicy=restart, ReschedulePolicy=again)


def crash_looping_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a job whose task ends with an error as soon as it is started."""
    return job("crash-looping", command=FAIL)


def oversized_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a job that asks for more than any client has."""
    return unplaceable_job("unplaceable")


def failing_batch_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a batch job that fails and is not retried."""
    return _once(job("report", command=FAIL), Type="batch")


def partial_system_job(clients: tuple[str, ...]) -> Body:
    """Return the body of a system job that fails only on the first of *clients*."""
    script = f'test "$1" != {clients[0]} && exec sleep 86400'
    body = job("collector", command=("/bin/sh", "-c", script, "sh", "${node.unique.name}"))
    return _once(body, Type="system", Update=NOT_DEPLOYED)


def crowding_job(clients: tuple[str, ...]) -> Body:
    """Return the body of a service with more allocations than *clients* have room for."""
    return with_job(job("crowd", count=8 * len(clients), cpu_mhz=_SHARE_MHZ), Update=NOT_DEPLOYED)


def waiting_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a job whose template waits for a variable that nobody has written."""
    text = '{{ with nomadVar "nomad/jobs/waiting" }}{{ .password }}{{ end }}'
    return with_task(job("waiting"), Templates=[{"EmbeddedTmpl": text, "DestPath": "local/settings"}])


def replaced_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a job whose task fails at once, and whose allocation Nomad replaces every 15 s."""
    again = {"Attempts": 0, "Unlimited": True, "Delay": 15 * SECOND, "DelayFunction": "constant"}
    return with_group(_once(job("replaced", command=FAIL), Update=NOT_DEPLOYED), ReschedulePolicy=again)


def failing_periodic_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a periodic job whose every run fails."""
    return every_minute(_once(job("backup", command=FAIL), Type="batch"))


def blocked_periodic_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a periodic job whose first run finds no client, so that Nomad starts no other."""
    return every_minute(with_job(batch_job("cleanup"), Datacenters=["closed"]))


def unplaceable_batch_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a batch job that finds no client."""
    return with_job(batch_job("import"), Datacenters=["closed"])


def hanging_periodic_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a periodic job whose first run never ends, so that Nomad starts no other."""
    return every_minute(batch_job("report", SLEEP))


def unjudged_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a service whose deployment waits for a person to call its allocation healthy."""
    update = {"HealthCheck": "manual", "HealthyDeadline": 3_600 * SECOND, "ProgressDeadline": 0}
    return with_job(job("unjudged"), Update=update)


def dead_sidecar_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a service whose sidecar fails once, and then waits ten minutes for its restart."""
    body = with_job(job("proxied"), Update=NOT_DEPLOYED)
    (main,) = body["Job"]["TaskGroups"][0]["Tasks"]
    sidecar = {
        "Name": "proxy",
        "Config": {"command": "/bin/sh", "args": ["-c", "sleep 5; exit 1"]},
        "Lifecycle": {"Hook": "poststart", "Sidecar": True},
        "RestartPolicy": {"Attempts": 2, "Delay": 600 * SECOND, "Interval": 3_600 * SECOND, "Mode": "delay"},
    }
    return with_group(body, Tasks=[main, main | sidecar])


def deaf_job(_clients: tuple[str, ...]) -> Body:
    """Return the body of a service with a check of a port on which its task never listens."""
    check = {"Name": "listens", "Type": "tcp", "Interval": 2 * SECOND, "Timeout": SECOND}
    return with_group(
        with_job(job("deaf"), Update=NOT_DEPLOYED),
        Networks=[{"DynamicPorts": [{"Label": "http"}]}],
        Services=[{"Name": "deaf", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}],
    )


_EDGE = with_group(job("edge"), Disconnect={"LostAfter": 3_600 * SECOND, "Replace": False})
"""A service whose allocation is unknown, and is not replaced, while its client is disconnected."""


def _deployed(command: tuple[str, ...]) -> Body:
    """Return a version of a job with two allocations. Its deployment fails at the first unhealthy allocation."""
    update = {
        "MaxParallel": 1, "HealthCheck": "task_states", "MinHealthyTime": 2 * SECOND,
        "HealthyDeadline": 20 * SECOND, "ProgressDeadline": 0,
    }  # fmt: skip
    return _once(job("shop", count=2, command=command), Update=update)


JOB_FAULTS = (
    Fault(
        name="job-down",
        what="All tasks of a service end with an error, whenever they are started.",
        action=BreakWork(),
        arrives=on(_SMALL, one("NomadJobDown")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
        # A repeat breaks the same job again. As a relapse, it would stay open for five more minutes.
        rules={"NomadJobDown": {"steady": "0s"}},
    ),
    Fault(
        name="crash-looping-task",
        what="A job's only task ends with an error as soon as it is started.",
        action=Register(crash_looping_job),
        arrives=on(_SMALL, one("NomadJobCrashLooping", needs_seconds=10.0)),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="crash-loop-replaced",
        what="A job's only task fails at once, and Nomad replaces its allocation again and again.",
        action=Register(replaced_job),
        # The third failure comes after two replacements.
        arrives=on(_SMALL, one("NomadJobCrashLooping", needs_seconds=40.0)),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="deployment-failed",
        what="The new version of a job ends with an error, and Nomad garbage-collects its deployment.",
        action=Both(Deploy(_deployed(SLEEP), _deployed(FAIL)), Delayed(CollectGarbage(), _DEPLOYMENT_SECONDS)),
        arrives=on(_SMALL, one("NomadDeploymentFailed", needs_seconds=_DEPLOYMENT_SECONDS)),
        setup=Setup.EXPORTER,
        lasts_seconds=LIST_SECONDS + _PATIENCE_SECONDS,
    ),
    Fault(
        name="deployment-stuck",
        what="A deployment waits for a manual health check that nobody makes.",
        action=Register(unjudged_job),
        arrives=on(_SMALL, one("NomadDeploymentStuck", needs_seconds=_QUARTER_SECONDS)),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="canary-forgotten",
        what="Nobody promotes a healthy canary.",
        action=Deploy(canary_job("canary", cpu_mhz=20), canary_job("canary", cpu_mhz=21, promotes=False)),
        arrives=on(_SMALL, one("NomadDeploymentStuck", needs_seconds=120.0 + _DEPLOYMENT_SECONDS)),
        rules={"NomadDeploymentStuck": {"promotion": "2m"}},
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="batch-job-failed",
        what="A batch job ends with an error, and is not tried again.",
        action=Register(failing_batch_job),
        arrives=on(_SMALL, one("NomadBatchJobFailed")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="batch-job-hangs",
        what="A batch job that usually takes seconds does not end.",
        action=HangBatch(),
        # The alert allows every run at least ten minutes.
        arrives=on(_SMALL, one("NomadBatchJobSlow", needs_seconds=USUAL_MIN * RUN_SECONDS + 600.0)),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="periodic-job-failed",
        what="Every run of a job that starts each minute ends with an error.",
        action=Register(failing_periodic_job),
        arrives=on(_SMALL, one("NomadBatchJobFailed", needs_seconds=60.0)),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="periodic-job-missed",
        what="A run of a periodic job finds no client, and Nomad skips all later ones.",
        action=Register(blocked_periodic_job),
        # The second start is due within two minutes, and may be two minutes late.
        arrives=on(_SMALL, one("NomadPeriodicJobMissed", needs_seconds=240.0)),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="batch-run-waits",
        what="A batch job finds no client.",
        action=Register(unplaceable_batch_job),
        arrives=on(_SMALL, one("NomadBatchJobNotStarting", needs_seconds=600.0)),
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="periodic-job-blocked",
        what="The first run of a periodic job never ends, and Nomad skips all later ones.",
        action=Register(hanging_periodic_job),
        # The second start is due within two minutes, and the alert waits two more.
        arrives=on(_SMALL, one("NomadPeriodicJobBlocked", needs_seconds=240.0)),
        rules={"NomadPeriodicJobBlocked": {"patience": "2m"}},
        setup=Setup.EXPORTER,
    ),
    Fault(
        name="system-job-missing",
        what="A system job ends with an error on one client.",
        action=Register(partial_system_job),
        arrives=on(_SMALL, one("NomadSystemJobMissing")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="task-waits",
        what="A job's template waits for a variable that nobody has written.",
        action=Register(waiting_job),
        # The alert allows this much time for pulling an image.
        arrives=on(_SMALL, one("NomadAllocationNotStarting", needs_seconds=240.0)),
        setup=Setup.EXPORTER,
        nomad_since="1.4.0",
    ),
    Fault(
        name="job-too-large",
        what="A service asks for more allocations than the clients have room for.",
        action=Register(crowding_job),
        arrives=on(_SMALL, one("NomadJobAllocationsMissing")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="deployment-unplaceable",
        what="The deployment of a new service can place nothing.",
        action=Register(oversized_job),
        arrives=on(_SMALL, one("NomadJobAllocationsMissing")),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="sidecar-dead",
        what="A sidecar fails and waits for its restart, while the main task runs.",
        action=Register(dead_sidecar_job),
        arrives=on(_SMALL, one("NomadJobSidecarDown", needs_seconds=15.0)),
        setup=Setup.EXPORTER,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
    Fault(
        name="check-never-passes",
        what="A service's task runs, but nothing listens on the port of its check.",
        action=Register(deaf_job),
        arrives=on(_SMALL, one("NomadJobServiceFailing", needs_seconds=30.0)),
        setup=Setup.EXPORTER,
        nomad_since="1.4.0",
    ),
    Fault(
        name="client-disconnected",
        what="The client of a job with a `disconnect` block stops in its tracks.",
        action=PauseClientOf(_EDGE),
        arrives=on(
            _SMALL,
            one("NomadClientDown", needs_seconds=_DEPLOYMENT_SECONDS),
            one("NomadJobDown", needs_seconds=_DEPLOYMENT_SECONDS + HEARTBEAT_SECONDS),
        ),
        setup=Setup.EXPORTER,
        nomad_since="1.8.0",
        lacks="`disconnect` block",
    ),
    Fault(
        name="unplaceable-job",
        what="A job asks for more than any client has, in a cluster without `serve`.",
        action=Register(oversized_job),
        arrives=on(_SMALL, one("NomadEvaluationsBlocked")),
        has_serve=False,
        lasts_seconds=_PATIENCE_SECONDS,
    ),
)
