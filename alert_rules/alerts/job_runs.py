"""Alerts about jobs that end: batch jobs, and those that are dispatched or started by the clock."""

from alert_rules.alerts.jobs import EVENT_SECONDS, OF_A_JOB, RESTART_SECONDS, WHY, job_summary
from alert_rules.budget import Onset
from alert_rules.groups import Group
from alert_rules.owners import RUN, RUN_LOGS, WAIT, WAIT_STATUS
from alert_rules.settings import Severity
from alert_rules.spec import AlertSpec, Number
from alert_rules.views import JOB
from telemetry.catalogue.metric import Unit
from telemetry.exporting.runs import SETTLED_SECONDS

_LOOK = WHY + " `nomad job status -namespace {{ $labels.namespace }} {{ $labels.exported_job }}` lists the runs."

FAILED = AlertSpec(
    alert="NomadBatchJobFailed",
    group=Group.BATCH,
    why="The exporter counts failed runs under their parent job, so that each run is not a new alert.",
    expr=f"max by ({OF_A_JOB}) (outrider_job_runs_failed) > 0",
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS + SETTLED_SECONDS),
    hold_why="The run is over, and Nomad does not retry it.",
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("A run of {job} failed"),
    description=f"""
    Recent runs that failed: {{{{ $value }}}}. Nomad will not retry these runs. {RUN} {WHY} {RUN_LOGS}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last run", "Task restarts and failures"),
    fault="batch-job-failed",
)

MISSED = AlertSpec(
    alert="NomadPeriodicJobMissed",
    group=Group.BATCH,
    why="The value is how long ago the job was due to start.",
    expr=f"max by ({OF_A_JOB}) (outrider_job_late_seconds) > $patience",
    onset=Onset(scrapes=1),
    hold_why="The job is late already.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=120.0,
            unit=Unit.SECONDS,
            least=10.0,
            why="Long enough for a new leader to launch the runs that were missed during an election.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("{job} did not start when it was due"),
    description=f"""
    The job should have started {{{{ $value | humanizeDuration }}}} ago. {WAIT} {_LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last run",),
    fault="periodic-job-missed",
)

SLOW = AlertSpec(
    alert="NomadBatchJobSlow",
    group=Group.BATCH,
    why="A run must exceed both a fixed time and a multiple of the job's usual duration, so that short jobs do not"
    " fire.",
    expr=f"""
    (max by ({OF_A_JOB}) (outrider_job_run_seconds) > $least)
    > on (cluster, region, namespace, exported_job) group_left ()
      $times * max by (cluster, region, namespace, exported_job) (outrider_job_run_usual_seconds)
    """,
    onset=Onset(scrapes=1),
    hold_why="The run has taken too long already.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="times",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="A multiple of the longest of the last ten successful runs, so that slowly growing input does not fire.",
        ),
        Number(
            name="least",
            default=600.0,
            unit=Unit.SECONDS,
            why="Shorter runs never fire, because a short job that takes a minute longer does no harm.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("A run of {job} is taking far longer than usual"),
    description=f"""
    This run has taken {{{{ $value | humanizeDuration }}}} so far. That is more than $times times the usual duration.
    The usual duration is the longest time that any of the last ten successful runs took. {_LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Run duration", "CPU usage by allocation"),
    fault="batch-job-hangs",
)

NOT_STARTING = AlertSpec(
    alert="NomadBatchJobNotStarting",
    group=Group.BATCH,
    why="The value is how long a run of the job has waited to start.",
    expr=f"max by ({OF_A_JOB}) (outrider_job_run_waiting_seconds) > $patience",
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS),
    hold_why="The run has waited long enough.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=600.0,
            unit=Unit.SECONDS,
            least=10.0,
            why="Batch work may wait for a new client, a large image or a prestart task that fetches its input.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("A run of {job} has not started"),
    description=f"""
    The run has waited for {{{{ $value | humanizeDuration }}}}. {WAIT} {WHY} {WAIT_STATUS}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last run",),
    is_portable=True,
    keep_firing_seconds=RESTART_SECONDS,
    fault="batch-run-waits",
)

BLOCKED = AlertSpec(
    alert="NomadPeriodicJobBlocked",
    group=Group.BATCH,
    why="Once the usual duration of a job is known, NomadBatchJobSlow judges its runs instead.",
    expr=f"""
    max by ({OF_A_JOB}) (outrider_job_blocked_seconds) > $patience
    unless on (cluster, region, namespace, exported_job) outrider_job_run_usual_seconds
    """,
    onset=Onset(scrapes=1),
    hold_why="The job has been blocked long enough.",
    unit=Unit.SECONDS,
    numbers=(
        Number(
            name="patience",
            default=3_600.0,
            unit=Unit.SECONDS,
            least=10.0,
            why="Many jobs are scheduled more often than they can finish, and rely on `prohibit_overlap`.",
        ),
    ),
    oldest_nomad=None,
    works_with_exporter=True,
    severity=Severity.WARNING,
    summary=job_summary("A run of {job} is blocking all later runs"),
    description=f"""
    Nomad has skipped every scheduled run for the last {{{{ $value | humanizeDuration }}}}. An earlier run has not
    finished, and the job sets `prohibit_overlap`. {_LOOK}
    """,
    is_owned=True,
    dashboard=JOB,
    panels=("Last run", "CPU usage by allocation"),
    is_portable=True,
    keep_firing_seconds=RESTART_SECONDS,
    fault="periodic-job-blocked",
)

ALERTS = (FAILED, MISSED, SLOW, NOT_STARTING, BLOCKED)
