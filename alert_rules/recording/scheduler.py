"""Measurements of the scheduler and of the jobs."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.slow import OF_A_GROUP


def _run_milliseconds(scheduler: str) -> str:
    series = f"nomad_nomad_worker_invoke_scheduler_{scheduler}"
    return f"""
        label_replace(
          sum by (cluster, region) (rate({series}_sum[$mean]))
          / (sum by (cluster, region) (rate({series}_count[$mean])) > 0),
          "scheduler", "{scheduler}", "", ""
        )"""


SCHEDULING = " or".join(_run_milliseconds(scheduler) for scheduler in ("service", "batch", "system", "sysbatch"))

RULES = [
    Recorded(
        recorded.EVALUATIONS_READY,
        Group.SCHEDULER,
        "max by (cluster, region) (nomad_nomad_broker_total_ready)",
        why="Every server exports this gauge, and all but the leader report 0.",
    ),
    Recorded(
        recorded.EVALUATIONS_UNACKED, Group.SCHEDULER, "max by (cluster, region) (nomad_nomad_broker_total_unacked)"
    ),
    Recorded(
        recorded.EVALUATIONS_BLOCKED,
        Group.SCHEDULER,
        """
          max by (cluster, region) (outrider_evaluations{status="blocked"})
        or
          max by (cluster, region) (
            nomad_nomad_blocked_evals_total_blocked and on (cluster, region) outrider_jobs_without_series > 0
          )
        or
          sum by (cluster, region) (nomad_nomad_job_summary_queued > bool 0)
        or
          clamp_min(max by (cluster, region) (nomad_nomad_blocked_evals_total_blocked), 0)
        """,
        why="Nomad's gauge of blocked evaluations drifts, also below zero (Nomad issue 17722). It is read only where"
        " the series of single jobs are missing.",
    ),
    Recorded(
        recorded.JOB_WAITING,
        Group.SCHEDULER,
        """
        group by (cluster, region, namespace, exported_job) (
          nomad_nomad_job_summary_queued > 0
          or (
            label_replace(label_replace(outrider:evaluations_blocked, "namespace", "", "", ""), "exported_job", "", "", "")
            unless on (cluster, region) (nomad_nomad_job_summary_queued unless on (cluster, region) outrider_jobs_without_series > 0)
          )
        )
        and on (cluster, region) outrider:evaluations_blocked > 0
        """,
    ),
    Recorded(recorded.PLAN_QUEUE, Group.PLANS, "max by (cluster, region) (nomad_nomad_plan_queue_depth)"),
    Recorded(
        recorded.JOB_MISSING,
        Group.JOB_HEALTH,
        f"""
        sum by (cluster, region, namespace, exported_job) (
          (
            max by ({OF_A_GROUP}) (outrider_job_wanted - outrider_job_running)
            or
            max by ({OF_A_GROUP}) (nomad_nomad_job_summary_queued + nomad_nomad_job_summary_starting{{parent_id=""}})
            or
            max by ({OF_A_GROUP}) (nomad_nomad_job_summary_queued{{parent_id!=""}})
          ) > 0
        )
        """,
        why="Dashboards read this series instead of those of all jobs.",
    ),
    Recorded(
        recorded.GROUP_OOM_KILLS,
        Group.JOB_WARNINGS,
        f"""
        sum by ({OF_A_GROUP}) (max_over_time(nomad_client_allocs_oom_killed{{parent_id=""}}[1h]))
        unless on (cluster, region) present_over_time(outrider_jobs_left_out[1h])
        """,
        why="Nomad's counter expires a minute after the last kill and restarts at 1. Runs of periodic and dispatched"
        " jobs are left out, because each run has a new name. Only `serve` knows which owners turned alerts"
        " off.",
    ),
    Recorded(recorded.SCHEDULING_MILLISECONDS, Group.PLANS, SCHEDULING),
]
