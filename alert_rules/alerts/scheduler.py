"""Alerts about scheduling: queues that grow, workers that hang, and evaluations that fail.

Only the leader's gauges have a value; those of other servers are 0. So the rules take the maximum.
"""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Part
from alert_rules.model.spec import NOT_SCHEDULING, AlertSpec, Context, Number, Special
from alert_rules.recording.phrases import counted
from alert_rules.recording.scheduler import SCHEDULING
from alert_rules.texts.views import CLIENTS, JOBS, REVIEW, SCHEDULER, Also, On
from telemetry.catalogue.metric import Unit


def _mean(context: Context) -> Onset:
    return budget.over(context.settings.windows.mean_seconds)


def _patience(context: Context) -> Onset:
    return budget.over(context.numbers["patience"])


SCHEDULING_SLOW = AlertSpec(
    alert="NomadSchedulingSlow",
    group=Group.PLANS,
    why="A worker handles one evaluation at a time, so slow scheduling delays every job.",
    expr=f"({SCHEDULING}) > $limit",
    onset=_mean,
    promise=Promise(195),
    hold_seconds=120.0,
    hold_why="Longer than it takes to schedule one very large job.",
    unit=Unit.MILLISECONDS,
    numbers=(
        Number(
            name="limit",
            default=2_000.0,
            unit=Unit.MILLISECONDS,
            least=10.0,
            most=600_000.0,
            why="Nomad places 2,000 to 5,000 allocations a second. An evaluation of two seconds means up to 10,000"
            " placements, or `spread` over thousands of clients.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="The {{ $labels.scheduler }} scheduler of Nomad cluster {{ $labels.cluster }} is slow in region {{ $labels.region }}.",
    description="""
    Check the servers' CPU usage and the Raft commit time. Also look for very large jobs, and for jobs that use `spread`
    across many clients. One evaluation takes {{ $value | printf "%.0f" }} ms on average (alert threshold: $limit). New
    allocations and replacements are placed late.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Scheduling latency",
        "Busy workers",
    ),
    silenced_by=("NomadCommitSlow",),
    special=Special(same_onset_as="NomadCommitSlow"),
    no_fault="Needs ten thousand placements at once.",
)

STUCK = AlertSpec(
    alert="NomadEvaluationsStuck",
    group=Group.SCHEDULER,
    why="Workers hold evaluations and finish none. Nomad takes an evaluation from a hung worker after a minute, and"
    " the next worker hangs on it too.",
    expr="""
    max by (cluster, region) (nomad_nomad_broker_total_unacked) > 0
    unless sum by (cluster, region) (increase(nomad_nomad_eval_ack_count[$patience])) > 0
    """,
    onset=_patience,
    promise=Promise(195),
    hold_seconds=60.0,
    hold_why="An unfinished evaluation goes to another worker after a minute, which may succeed.",
    numbers=(
        Number(
            name="patience",
            default=120.0,
            unit=Unit.SECONDS,
            least=30.0,
            most=600.0,
            is_window=True,
            why="Even the largest jobs are scheduled faster, and a worker that hangs loses its evaluation after a minute.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Evaluations are stuck in Nomad cluster {{ $labels.cluster }} in region {{ $labels.region }}.",
    description="""
    Check the servers' logs for scheduler workers that are stuck. A worker can hang while it processes an evaluation, or
    while it waits for the plan queue or for Raft. No evaluation has finished for $patience, so Nomad is not placing new
    allocations. Evaluations in progress: {{ $value }}.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Evaluation throughput",
        "Worker wait for Raft index",
    ),
    silenced_by=("NomadKeyringBroken",),
    no_fault="Needs a scheduler that hangs.",
)

PLAN_QUEUE = AlertSpec(
    alert="NomadPlanQueueBacklog",
    group=Group.PLANS,
    why="The leader applies plans one after the other, so a queue delays every placement.",
    expr="max by (cluster, region) (nomad_nomad_plan_queue_depth) > $plans",
    onset=budget.SCRAPE,
    promise=Promise(205),
    hold_seconds=190.0,
    hold_why="Lets NomadCommitSlow and NomadSchedulingSlow fire first.",
    numbers=(
        Number(
            name="plans",
            default=10.0,
            unit=Unit.COUNT,
            least=1.0,
            why="Each worker submits one plan at a time, so this is more than all workers of one server can submit.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Scheduler plans are piling up on the leader of Nomad cluster {{ $labels.cluster }} in region {{ $labels.region }}.",
    description="""
    Check the leader's CPU and the servers' disks. {{ $value }} plans are waiting in the plan queue (alert threshold:
    $plans). The leader applies plans one at a time and cannot keep up.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Plan queue",
        "Plan latency",
    ),
    silenced_by=(
        "NomadCommitSlow",
        "NomadSchedulingSlow",
    ),
    no_fault="Needs more writers than a machine with two cores can feed.",
)

BACKLOG = AlertSpec(
    alert="NomadEvaluationBacklog",
    group=Group.SCHEDULER,
    why="Evaluations arrive faster than the workers finish them.",
    expr="max by (cluster, region) (nomad_nomad_broker_total_ready) > $evaluations",
    onset=budget.SCRAPE,
    promise=Promise(215),
    hold_seconds=200.0,
    hold_why="Lets the alerts about its causes fire first. Nomad needed 20 s for 2,000 jobs that were registered at once.",
    numbers=(
        Number(
            name="evaluations",
            default=100.0,
            unit=Unit.COUNT,
            least=1.0,
            why="A cluster with six workers finishes about this many evaluations in a second.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Evaluations are piling up in Nomad cluster {{ $labels.cluster }} in region {{ $labels.region }}.",
    description="""
    Look for a burst of job submissions, for jobs in a crash loop, and for slow schedulers. {{ $value }} evaluations are
    waiting for a worker (alert threshold: $evaluations). Nomad is slow to start, stop and replace allocations.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Evaluation queue",
        "Evaluation latency by type",
    ),
    see_also=(
        Also(JOBS, ("Task restarts by job",), "which jobs crash in a loop and create new evaluations"),
        Also(REVIEW, ("Evaluation and plan queues",), "whether the backlog began with a lost client or leader"),
    ),
    silenced_by=(
        "NomadCommitSlow",
        "NomadSchedulingSlow",
        "NomadPlanQueueBacklog",
        "NomadEvaluationsStuck",
        *NOT_SCHEDULING,
    ),
    no_fault="Needs more evaluations than a machine with two cores can create.",
)

BLOCKED = AlertSpec(
    alert="NomadEvaluationsBlocked",
    group=Group.SCHEDULER,
    why="One job must have waited for nearly the whole time. A `for` would add up the waits of different jobs, and begin"
    " again at each failover.",
    expr="""
    outrider:evaluations_blocked > 0
    and on (cluster, region) (
      outrider:job_waiting and outrider:job_waiting offset $hold
      and count_over_time(outrider:job_waiting[$hold:$scrape]) * $scrape_seconds > 0.9 * $hold_seconds
    )
    """,
    onset=budget.SCRAPE,
    promise=Promise(915),
    hold_seconds=900.0,
    hold_why="Long enough for an autoscaler to add clients.",
    special=Special(waits_for_other_groups=False, hold_is_stated=True),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} cannot place some jobs in region {{ $labels.region }}.",
    description="""
    Run `nomad eval list -namespace '*' -status blocked` to find the jobs. `nomad job status` then shows why Nomad
    cannot place each job. At least one job has waited for longer than $hold. Blocked evaluations: {{ $value }}.
    """,
    dashboard=JOBS,
    panels=(
        "Blocked placements",
        "Jobs",
        On(SCHEDULER, "Blocked jobs"),
        On(SCHEDULER, "Blocked evaluations"),
        On(CLIENTS, "CPU allocated by client"),
        On(CLIENTS, "Memory allocated by client"),
        On(CLIENTS, "Disk allocated by client"),
    ),
    silenced_by=("NomadKeyringBroken",),
    fault="unplaceable-job",
)

REJECTED = AlertSpec(
    alert="NomadPlanRejections",
    group=Group.PLANS,
    why="Single rejections are normal. Many for one client mean that the scheduler and the leader disagree about that"
    " client.",
    expr="$plan_rejections >= $rejections",
    parts=(
        Part(
            "plan_rejections",
            f"sum by (cluster, region, node_id) ({counted('nomad_nomad_plan_node_rejected', '$events')})",
            "Plans that the leader rejected within `windows.events`, by client.",
        ),
    ),
    onset=budget.EVENT,
    promise=Promise(20),
    hold_seconds=0.0,
    hold_why="Not needed, because a single event does not fire.",
    numbers=(
        Number(
            name="rejections",
            default=15.0,
            unit=Unit.COUNT,
            least=1.0,
            why="A few rejections are normal: two schedulers sometimes choose the same resources. Nomad's plan"
            " rejection tracker, if enabled, marks a client ineligible after 100 rejections in five minutes.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} keeps rejecting plans for client {{ $labels.node_id }}.",
    description="""
    Restart the agent of client {{ $labels.node_id }} in region {{ $labels.region }}. If other clients have room for its
    allocations, drain it first. The leader
    rejected {{ $value | printf "%.0f" }} plans for this client within $events (alert threshold: $rejections). Nomad
    places allocations on this client late or not at all.
    """,
    dashboard=SCHEDULER,
    panels=("Plan rejections by client",),
    no_fault="Needs schedulers that disagree for long.",
)

_FOLLOW_UPS = 'nomad_nomad_broker_wait_time_count{triggered_by="failed-follow-up"}'

FAILING = AlertSpec(
    alert="NomadEvaluationsFailing",
    group=Group.SCHEDULER,
    why="Outrider's agent counts failed evaluations. Nomad counts only the evaluation that follows a failed one.",
    oldest_nomad="1.8",
    expr="""
    sum by (cluster, region) (increase(outrider_evaluations_failed_total[$events])) >= $evaluations
    or $follow_up_evaluations >= $evaluations
    """,
    parts=(
        Part(
            "follow_up_evaluations",
            f"sum by (cluster, region) ({counted(_FOLLOW_UPS, '$events')})",
            "Evaluations that followed a failed one within `windows.events`.",
        ),
    ),
    onset=budget.EVENT,
    promise=Promise(60),
    hold_seconds=40.0,
    hold_why="Lets NomadKeyringBroken fire first.",
    numbers=(
        Number(
            name="evaluations",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="Nomad marks an evaluation failed only after three attempts.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Evaluations are failing in Nomad cluster {{ $labels.cluster }} in region {{ $labels.region }}.",
    description="""
    Check the servers' logs for scheduler errors. {{ $value | printf "%.0f" }} evaluations failed within $events. Nomad
    tried each evaluation several times. The affected jobs are not placed until an evaluation succeeds.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Failed evaluations",
        On(JOBS, "Jobs"),
    ),
    silenced_by=("NomadKeyringBroken",),
    no_fault="Needs a scheduler that fails each time.",
)

ALERTS = (SCHEDULING_SLOW, STUCK, PLAN_QUEUE, BACKLOG, BLOCKED, REJECTED, FAILING)
"""Inhibiting alerts come before the alerts that they inhibit."""
