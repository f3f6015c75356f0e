"""Alerts about batch jobs, including dispatched and periodic jobs."""

from alert_rules.alerts.jobs import EVENT_SECONDS, job_summary
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import Number, decided
from alert_rules.texts.causes import CAUSE
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit
from telemetry.jobs.alerts.overdue import GRACE_SECONDS
from telemetry.jobs.attempts import SETTLED_SECONDS
from telemetry.jobs.owner import STREAK_MAX

FAILED = decided(
    alerts.RUN_FAILED,
    group=Group.BATCH,
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS + SETTLED_SECONDS),
    promise=Promise(26),
    hold_why="The run is over, and Nomad does not retry it.",
    numbers=(
        Number(
            name="failures",
            default=alerts.RUN_FAILED.numbers["failures"],
            unit=Unit.COUNT,
            least=1.0,
            why="A run that Nomad keeps retrying counts as failed after more failures. With Nomad's defaults, a run ends"
            " after eight.",
        ),
        Number(
            name="frequent",
            default=alerts.RUN_FAILED.numbers["frequent"],
            unit=Unit.COUNT,
            least=2.0,
            why="A job with this many runs within an hour is judged by its recent runs. With 1000, no job is.",
        ),
        Number(
            name="streak",
            default=alerts.RUN_FAILED.numbers["streak"],
            unit=Unit.COUNT,
            least=1.0,
            most=STREAK_MAX,
            why="A frequent job is failing after this many consecutive failed runs. If one run in ten fails by chance,"
            " five follow each other once in 100,000 runs.",
        ),
        Number(
            name="stray",
            default=alerts.RUN_FAILED.numbers["stray"],
            unit=Unit.COUNT,
            most=1.0,
            why="With 1, stray failures warn, at most once an hour. With 0, only a streak or a jump in the failure rate does.",
        ),
    ),
    summary=job_summary("A run of {job} failed"),
    description=CAUSE,
    panels=("Last run", "Task restarts and failures"),
    fault="batch-job-failed",
)

MISSED = decided(
    alerts.RUN_MISSED,
    group=Group.BATCH,
    onset=Onset(scrapes=1),
    promise=Promise(15),
    hold_why="The job is late already.",
    numbers=(
        Number(
            name="patience",
            default=alerts.RUN_MISSED.numbers["patience"],
            unit=Unit.SECONDS,
            least=10.0,
            why="Long enough for a new leader to launch the runs that were missed during an election.",
        ),
    ),
    summary=job_summary("{job} did not start when it was due"),
    description=CAUSE,
    panels=("Last run",),
    fault="periodic-job-missed",
)

OVERDUE = decided(
    alerts.RUN_OVERDUE,
    group=Group.BATCH,
    onset=Onset(scrapes=1, seconds=GRACE_SECONDS),
    promise=Promise(30),
    hold_why="The job's `outrider_succeeds_within` has passed already.",
    summary=job_summary("{job} has not succeeded in time"),
    description=CAUSE,
    panels=("Last run",),
    no_fault="Only a job with `outrider_succeeds_within` has it. tests/integration/test_batch_expectations.py fires it.",
)

SLOW = decided(
    alerts.RUN_SLOW,
    group=Group.BATCH,
    onset=Onset(scrapes=1),
    promise=Promise(15),
    hold_why="The run has taken too long already.",
    numbers=(
        Number(
            name="times",
            default=alerts.RUN_SLOW.numbers["times"],
            unit=Unit.COUNT,
            least=1.0,
            why="A multiple of the longest of the last ten successful runs, so that slowly growing input does not fire.",
        ),
        Number(
            name="least",
            default=alerts.RUN_SLOW.numbers["least"],
            unit=Unit.SECONDS,
            why="Shorter runs never fire, because a short job that takes a minute longer does no harm.",
        ),
    ),
    summary=job_summary("A run of {job} is taking too long"),
    description=CAUSE,
    panels=("Run duration", "CPU usage by allocation"),
    fault="batch-job-hangs",
)

NOT_STARTING = decided(
    alerts.RUN_NOT_STARTING,
    group=Group.BATCH,
    onset=Onset(scrapes=1, seconds=EVENT_SECONDS),
    promise=Promise(16),
    hold_why="The run has waited long enough.",
    numbers=(
        Number(
            name="patience",
            default=alerts.RUN_NOT_STARTING.numbers["patience"],
            unit=Unit.SECONDS,
            least=10.0,
            why="Batch work may wait for a new client, a large image or a prestart task that fetches its input.",
        ),
    ),
    summary=job_summary("A run of {job} has not started"),
    description=CAUSE,
    panels=("Last run",),
    fault="batch-run-waits",
)

BLOCKED = decided(
    alerts.RUN_BLOCKING,
    group=Group.BATCH,
    onset=Onset(scrapes=1),
    promise=Promise(15),
    hold_why="The job has been blocked long enough.",
    numbers=(
        Number(
            name="patience",
            default=alerts.RUN_BLOCKING.numbers["patience"],
            unit=Unit.SECONDS,
            least=10.0,
            why="Many jobs are scheduled more often than they can finish, and rely on `prohibit_overlap`.",
        ),
    ),
    summary=job_summary("A run of {job} is blocking all later runs"),
    description=CAUSE,
    panels=("Last run", "CPU usage by allocation"),
    fault="periodic-job-blocked",
)

ALERTS = (FAILED, MISSED, OVERDUE, SLOW, NOT_STARTING, BLOCKED)
