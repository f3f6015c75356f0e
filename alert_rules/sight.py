"""Whether an exporter sees the jobs of a region, and how alerts about jobs outlast the time in which none does."""

from dataclasses import replace

from alert_rules.dialect import INCIDENT
from alert_rules.owners import SEEING
from alert_rules.rule_types import AlertRule, indented
from telemetry.exporting.pages import MEMORY_SECONDS
from telemetry.scrape.duration import format_duration

_UNSEEN = """
    No exporter sees the jobs of this region now, so this alert may be out of date. It keeps firing
    until an exporter sees the job again.
    """


def outlasting(rule: AlertRule) -> AlertRule:
    """Return *rule* so that an alert that fires stays open while no exporter sees the jobs of its region.

    A dead exporter takes its series with it, and a restarted one has none until it has read the jobs. The alert then
    has the value -1, and its description says so. A region that had no seeing exporter within `MEMORY_SECONDS` keeps
    nothing open. Only `ALERTS` tells an alert that fired from one that was pending or had ended.
    """
    subject = ", ".join(
        name
        for name in ("cluster", "region", "namespace", "exported_job", "task_group")
        if name in rule.surely_labelled
    )
    expr = f"""
(
{indented(rule.expr)}
)
or on ({subject}) (
  -max without (alertname, alertstate, {INCIDENT}) (ALERTS{{alertname="{rule.alert}", alertstate="firing"}})
  and on (cluster, region) present_over_time(outrider_jobs_left_out[{format_duration(MEMORY_SECONDS)}])
  unless on (cluster, region) ({SEEING})
)
"""
    description = f"{{{{ if lt $value 0.0 }}}}{_UNSEEN.strip()}{{{{ else }}}}{rule.description.strip()}{{{{ end }}}}"
    return replace(rule, expr=expr, condition=rule.condition or rule.expr, description=description)
