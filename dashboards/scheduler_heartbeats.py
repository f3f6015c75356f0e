"""Scheduling from evaluation to plan, and the heartbeats of clients."""

from alert_rules.alerts.clients import HEARTBEATS_STRETCHED
from alert_rules.alerts.scheduler import BACKLOG, PLAN_QUEUE, SCHEDULING_SLOW
from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Dashboard, Limit, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLUSTER,
    LEADERS_NOTE,
    LED,
    OF_REGION,
    OF_SERVERS,
    REGION,
    WHERE,
    alert_notes,
    mean,
    rate,
    with_names,
)
from telemetry.catalogue.metric import Unit

_MIN_HEARTBEAT_TTL = 10
"""The default of `min_heartbeat_ttl`, in seconds. No metric has the servers' setting."""


def _heartbeat_ttl(times: int, legend: str) -> Series:
    """Return a multiple of the shortest TTL. The leader gives each client a random TTL of up to twice that."""
    return Series(
        f"{times} * outrider:heartbeats_active{{{WHERE}}}",
        legend,
        per=(HEARTBEATS_STRETCHED, "rate"),
        at_least=times * _MIN_HEARTBEAT_TTL,
    )


def _plan_rejections() -> tuple[Series, Series]:
    rejected = f"nomad_nomad_plan_node_rejected{{{WHERE}}} {LED}"
    return with_names(rejected, "node_id", f"nomad_client_allocations_running{{{WHERE}}}", "instance")


def _mean(name: str, keeping: str) -> str:
    return f"{mean(f'nomad_nomad_{name}', WHERE)} {keeping}"


def _lacking(resource: str) -> str:
    """Return PromQL for what each blocked job lacks. Nomad goes on exporting zeros for a job that it has placed."""
    signs = ("blocked_evals_job_cpu", "blocked_evals_job_memory", "job_summary_queued")
    is_blocked = " or ".join(f"nomad_nomad_{name}{{{WHERE}}} > 0" for name in signs)
    lacking = f"nomad_nomad_blocked_evals_job_{resource}{{{WHERE}}} {LED}"
    return f"max by (namespace, exported_job) ({lacking} and on (instance, namespace, exported_job) ({is_blocked}))"


_COMPLETED = rate(f"nomad_nomad_eval_ack_count{{{WHERE}}}")

_BROKER = Row(
    "Evaluations and plans",
    (
        critical_alerts(WHERE),
        Panel(
            title="Evaluation queue",
            description=(
                "Evaluations that are ready for a worker, wait for another one of their job, or are delayed. If "
                "ready ones stay above the line, look for jobs that keep failing and for slow workers."
            ),
            series=(
                Series(f"outrider:evaluations_ready{{{WHERE}}}", "ready"),
                Series(f"max(nomad_nomad_broker_total_pending{{{WHERE}}} {LED})", "waiting for the same job"),
                Series(f"max(nomad_nomad_broker_total_waiting{{{WHERE}}} {LED})", "delayed"),
            ),
            limits=(Limit(BACKLOG, "evaluations"),),
        ),
        Panel(
            title="Evaluation throughput",
            description=(
                "Evaluations in progress, and evaluations completed per second. If some are in progress and none "
                "completes for two minutes, workers hang: restart their servers one at a time."
            ),
            unit=Unit.COUNT,
            series=(
                Series(f"outrider:evaluations_unacked{{{WHERE}}}", "in progress"),
                Series(f"sum({_COMPLETED} {OF_SERVERS})", "completed per second"),
            ),
            when_empty="none completed",
        ),
        Panel(
            title="Plan queue",
            description=(
                "Plans that wait for the leader to apply them. Above the line, check the CPU and the disk of the "
                "leader."
            ),
            series=(Series(f"outrider:plan_queue{{{WHERE}}}", "plans"),),
            limits=(Limit(PLAN_QUEUE, "plans"),),
        ),
        Panel(
            title="Scheduling latency",
            description=(
                "Mean time of one scheduling, by scheduler. Above the line, look for very large jobs, and for "
                "servers short of CPU."
            ),
            series=(Series(f"outrider:scheduling_milliseconds{{{WHERE}}}", "{{scheduler}}"),),
            limits=(Limit(SCHEDULING_SLOW, "limit"),),
            when_empty="nothing scheduled",
        ),
        Panel(
            title="Evaluation latency by type",
            description=(
                "Mean time that evaluations wait and are processed, by type. If most of it is "
                "waiting, add scheduler workers or CPU."
            ),
            unit=Unit.MILLISECONDS,
            series=(
                Series(mean("nomad_nomad_broker_wait_time", WHERE, "eval_type"), "{{eval_type}} waiting"),
                Series(mean("nomad_nomad_broker_process_time", WHERE, "eval_type"), "{{eval_type}} processing"),
            ),
            when_empty="nothing evaluated",
        ),
        Panel(
            title="Plan latency",
            description=(
                "Mean time that the leader checks and applies a plan, and that workers wait for the result. If "
                "workers wait much longer than the leader works, check the plan queue and the network."
            ),
            unit=Unit.MILLISECONDS,
            series=(
                Series(_mean("plan_evaluate", LED), "{{instance}} checking"),
                Series(_mean("plan_apply", LED), "{{instance}} applying"),
                Series(_mean("worker_submit_plan", OF_SERVERS), "{{instance}} waiting"),
            ),
            when_empty="no plans",
        ),
    ),
)

_TROUBLE = Row(
    "Blocked and failed evaluations",
    (
        Panel(
            title="Blocked evaluations",
            description=(
                "Evaluations that wait for capacity. If they stay blocked, add clients or relax the constraints of "
                "the jobs."
            ),
            series=(
                Series(f"outrider:evaluations_blocked{{{WHERE}}}", "blocked"),
                Series(f"max(nomad_nomad_blocked_evals_total_escaped{{{WHERE}}} {LED})", "retried on any change"),
                Series(f"max(nomad_nomad_blocked_evals_total_quota_limit{{{WHERE}}} {LED})", "quota reached"),
            ),
        ),
        Panel(
            title="Blocked jobs",
            description=(
                "CPU and memory that blocked jobs lack. Add that capacity; if both are 0, the job lacks something "
                "else, such as a client that meets its constraints."
            ),
            unit=Unit.MEGABYTES,
            kind=PanelKind.TABLE,
            columns=("namespace", "exported_job"),
            series=(
                Series(_lacking("cpu"), "CPU", unit=Unit.MEGAHERTZ),
                Series(_lacking("memory"), "memory", unit=Unit.MEGABYTES),
            ),
            when_empty="none or no leader",
        ),
        Panel(
            title="Plan rejections by client",
            description=(
                "Plans that the leader rejected, by client. If one client keeps appearing, drain it and restart "
                "its agent."
            ),
            unit=Unit.COUNT,
            series=_plan_rejections(),
            when_empty="none recently",
        ),
        Panel(
            title="Failed evaluations",
            description=(
                "Evaluations that failed three times, and their retries. Their jobs are not scheduled: look for "
                "errors in the logs of the servers."
            ),
            series=(
                Series(f"max(nomad_nomad_broker__failed_ready{{{WHERE}}} {LED})", "failed"),
                Series(
                    f'sum(nomad_nomad_broker_wait_time_count{{triggered_by="failed-follow-up", {WHERE}}} {LED})',
                    "retried",
                ),
            ),
            when_empty="none recently",
            width=12,
        ),
        Panel(
            title="Worker wait for Raft index",
            description=(
                "Mean time that workers wait for their server to catch up with the Raft log. If one server is slow, "
                "check its disk and CPU."
            ),
            unit=Unit.MILLISECONDS,
            series=(Series(_mean("worker_wait_for_index", OF_SERVERS), "{{instance}}"),),
            when_empty="nothing scheduled",
            width=12,
        ),
    ),
)

_HEARTBEATS = Row(
    "Client heartbeats",
    (
        Panel(
            title="Heartbeat TTL",
            description=(
                "Range of the TTLs that the leader gives to clients, if `min_heartbeat_ttl` has its default of 10 s. If the "
                "shortest is above the line, lost clients are noticed late: raise `max_heartbeats_per_second`, and "
                "`rules.NomadHeartbeatsStretched.rate` with it."
            ),
            unit=Unit.SECONDS,
            series=(_heartbeat_ttl(1, "shortest"), _heartbeat_ttl(2, "longest")),
            limits=(Limit(HEARTBEATS_STRETCHED, "limit"),),
            when_empty="no leader",
        ),
        Panel(
            title="Missed heartbeats",
            description=(
                "Clients that recently missed a heartbeat, and clients that Prometheus lost. If the leader misses "
                "more than Prometheus lost, check the network between clients and servers."
            ),
            series=(
                Series(f"outrider:heartbeats_missed{{{WHERE}}}", "missed heartbeats"),
                Series(f"outrider:clients_gone{{{WHERE}}}", "lost by Prometheus"),
            ),
            when_empty="none",
        ),
        Panel(
            title="Clients up without heartbeat",
            description=(
                "Clients that are up, but whose heartbeats do not reach the leader. If it stays above 0, check the "
                "network between clients and servers."
            ),
            series=(Series(f"outrider:clients_unheard{{{WHERE}}}", "without heartbeat"),),
            when_empty="no leader",
        ),
    ),
)

_OURS = Row(
    "Workers",
    (
        Panel(
            title="Busy workers",
            description="Scheduler workers that are busy, and all workers. If all are busy for minutes, add workers or CPU.",
            series=(
                Series(f"sum by (instance) (outrider_workers_busy{{{WHERE}}} {OF_SERVERS})", "{{instance}} busy"),
                Series(f"sum by (instance) (outrider_workers{{{WHERE}}} {OF_SERVERS})", "{{instance}} total"),
            ),
            when_empty="needs Outrider's agent",
            width=24,
        ),
    ),
    is_ours=True,
)

_ROWS = (_BROKER, _TROUBLE, _HEARTBEATS, _OURS)

SCHEDULER_HEARTBEATS = Dashboard(
    view=views.SCHEDULER,
    description="Evaluations, plans, workers and heartbeats of one region.",
    choices=(CLUSTER, REGION),
    notes=(*alert_notes(OF_REGION, rows=_ROWS), LEADERS_NOTE),
    rows=_ROWS,
)
