"""How alerts outlast the time in which no exporter sees their job, or Prometheus has lost the targets of their clients."""

from dataclasses import replace

from alert_rules.dialect import CLIENT_ROLE, INCIDENT, SERVER_ROLE
from alert_rules.owners import SEEING
from alert_rules.recording.evidence import current
from alert_rules.rule_types import AlertRule, Part
from telemetry.judging.alerts import MEMORY_SECONDS
from telemetry.scrape.duration import format_duration

_UNSEEN = """
    No exporter can currently read the jobs of this region, so this alert may be out of date. The alert keeps
    firing until an exporter can read the job again.
    """
_UNLISTED = """
    Start the discovery, `outrider serve`. Prometheus has fewer agents than the discovery listed, so it is unknown whether
    this is still true. The alert stays open until Prometheus has its targets again.
    """
_MEMORY = format_duration(MEMORY_SECONDS)


def outlasting(rule: AlertRule) -> AlertRule:
    """Return *rule* so that an alert that fires stays open while no exporter sees the jobs of its region.

    A dead exporter takes its series with it, and a restarted one has none until it has read the jobs. The alert then
    has the value -1, and its description says so. A region that had no seeing exporter within `MEMORY_SECONDS` keeps
    nothing open. Only `ALERTS` tells an alert that fired from one that was pending or had ended.
    """
    unseen = Part(
        f"jobs_unseen:{rule.group.name.lower()}",
        f"""
        0 * group by (cluster, region) ({SEEING})
        or group by (cluster, region) (present_over_time(outrider_jobs_left_out[{_MEMORY}]))
        """,
        "1 while no exporter sees the jobs of a region that had one; otherwise 0. Job alerts that are already firing "
        "stay open, with the value -1.",
    )
    return _kept(rule, ("cluster", "region", "namespace", "exported_job", "task_group"), unseen, _UNSEEN)


def outlasting_targets(rule: AlertRule, window_seconds: float) -> AlertRule:
    """Return *rule* so that an alert that fires stays open while Prometheus has fewer agents than the discovery listed.

    A Prometheus that starts or reloads while the discovery is down has only the agents of outrider.yaml.
    """
    window = format_duration(window_seconds)
    scraped = " or ".join(current(f'up{{role="{role}"}}', window) for role in (SERVER_ROLE, CLIENT_ROLE))
    listed = f"sum by (cluster, region, instance) (last_over_time(outrider_discovery_targets[{_MEMORY}]))"
    lost = Part(
        "targets_lost",
        f"min by (cluster, region) ({listed}) > bool count by (cluster, region) ({scraped})",
        "1 while Prometheus has fewer agents than the discovery listed; otherwise 0. Client alerts that are already "
        "firing stay open, with the value -1.",
    )
    subject = next((name for name in ("instance", "datacenter") if name in rule.surely_labelled), "")
    return _kept(rule, ("cluster", "region", subject), lost, _UNLISTED)


def _kept(rule: AlertRule, names: tuple[str, ...], condition: Part, note: str) -> AlertRule:
    """Return *rule* so that an alert fires on while *condition* is 1, with the value -1 and *note* as its description."""
    subject = ", ".join(name for name in names if name in rule.surely_labelled)
    itself = (
        f'-max without (alertname, alertstate, {INCIDENT}) (ALERTS{{alertname="{rule.alert}", alertstate="firing"}})'
    )
    expr = f"({rule.expr}) or on ({subject}) ({itself} and on (cluster, region) {condition.text} == 1)"
    description = f"{{{{ if lt $value 0.0 }}}}{note.strip()}{{{{ else }}}}{rule.description.strip()}{{{{ end }}}}"
    return replace(
        rule, expr=expr, condition=rule.condition or rule.expr, description=description, parts=(*rule.parts, condition)
    )
