"""Scheduling from evaluation to plan, and the heartbeats of clients."""

from alert_rules.alerts.clients import HEARTBEATS_STRETCHED
from alert_rules.alerts.scheduler import BACKLOG, PLAN_QUEUE, SCHEDULING_SLOW
from alert_rules.texts import views
from dashboards.panel import Dashboard, Limit, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLUSTER,
    LEADERS_NOTE,
    LED,
    REGION,
    SERVERS,
    WHERE,
    alerts_note,
    concerning,
    mean,
)
from telemetry.catalogue.metric import Unit


def _by_type(series: str) -> str:
    """Return PromQL for the mean of *series* by type of evaluation, as `mean` does."""
    total, count = (f"{series}_{part}{{{SERVERS}}}" for part in ("sum", "count"))
    rates = (f"rate({each}[$__rate_interval])" for each in (total, count))
    new = (f"{each} unless {count} offset $__rate_interval" for each in (total, count))
    return " or ".join(
        f"sum by (eval_type) ({above}) / (sum by (eval_type) ({below}) > 0)" for above, below in (rates, new)
    )


_BROKER = Row(
    "Evaluations and plans",
    (
        Panel(
            title="Evaluation queue",
            description=(
                "Evaluations that are ready for a worker, wait for another one of their job, or are delayed. If "
                "ready ones stay above the line, look for jobs that keep failing and for slow workers."
            ),
            series=(
                Series(f"outrider:evaluations_ready{{{WHERE}}}", "ready"),
                Series(f"max(nomad_nomad_broker_total_pending{{{SERVERS}}} {LED})", "waiting for the same job"),
                Series(f"max(nomad_nomad_broker_total_waiting{{{SERVERS}}} {LED})", "delayed"),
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
                Series(f"sum(rate(nomad_nomad_eval_ack_count{{{SERVERS}}}[$__rate_interval]))", "completed per second"),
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
                "Mean time that evaluations wait, are processed and take in total, by type. If most of it is "
                "waiting, add scheduler workers or CPU."
            ),
            unit=Unit.MILLISECONDS,
            series=(
                Series(_by_type("nomad_nomad_broker_wait_time"), "{{eval_type}} waiting"),
                Series(_by_type("nomad_nomad_broker_process_time"), "{{eval_type}} processing"),
                Series(_by_type("nomad_nomad_broker_response_time"), "{{eval_type}} total"),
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
                Series(mean("nomad_nomad_plan_evaluate", SERVERS, LED), "{{instance}} checking"),
                Series(mean("nomad_nomad_plan_apply", SERVERS, LED), "{{instance}} applying"),
                Series(mean("nomad_nomad_worker_submit_plan", SERVERS), "{{instance}} waiting"),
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
                Series(f"max(nomad_nomad_blocked_evals_total_escaped{{{SERVERS}}} {LED})", "retried on any change"),
                Series(f"max(nomad_nomad_blocked_evals_total_quota_limit{{{SERVERS}}} {LED})", "quota reached"),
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
                Series(
                    f"max by (namespace, exported_job) (nomad_nomad_blocked_evals_job_cpu{{{SERVERS}}} {LED})",
                    "CPU",
                    unit=Unit.MEGAHERTZ,
                ),
                Series(
                    f"max by (namespace, exported_job) (nomad_nomad_blocked_evals_job_memory{{{SERVERS}}} {LED})",
                    "memory",
                    unit=Unit.MEGABYTES,
                ),
            ),
            when_empty="none or no leader",
        ),
        Panel(
            title="Plan rejections by client",
            description=(
                "Plans that the leader rejected, by client ID. If one client keeps appearing, drain it and restart "
                "its agent."
            ),
            series=(Series(f"max by (node_id) (nomad_nomad_plan_node_rejected{{{SERVERS}}} {LED})", "{{node_id}}"),),
            when_empty="none recently",
        ),
        Panel(
            title="Failed evaluations",
            description=(
                "Evaluations that failed three times, and their retries. Their jobs are not scheduled: look for "
                "errors in the logs of the servers."
            ),
            series=(
                Series(f"max(nomad_nomad_broker__failed_ready{{{SERVERS}}} {LED})", "failed"),
                Series(
                    f'sum(nomad_nomad_broker_wait_time_count{{triggered_by="failed-follow-up", {SERVERS}}} {LED})',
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
            series=(Series(mean("nomad_nomad_worker_wait_for_index", SERVERS), "{{instance}}"),),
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
                "Shortest heartbeat TTL that `max_heartbeats_per_second` of the servers allows. Above the line lost "
                "clients are noticed late: raise it, and `rules.NomadHeartbeatsStretched.rate` with it."
            ),
            unit=Unit.SECONDS,
            series=(Series(f"outrider:heartbeats_active{{{WHERE}}}", "TTL", per=(HEARTBEATS_STRETCHED, "rate")),),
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
                Series(f"sum by (instance) (outrider_workers_busy{{{SERVERS}}})", "{{instance}} busy"),
                Series(f"sum by (instance) (outrider_workers{{{SERVERS}}})", "{{instance}} total"),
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
    notes=(alerts_note(f"{concerning(_ROWS)}, {WHERE}"), LEADERS_NOTE),
    rows=_ROWS,
)
