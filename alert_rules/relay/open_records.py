"""The named step that decides which records of `outrider serve` are open, and the alerts that read it.

The step writes a record's time while `serve` exports it, and 0 once when it ends. Alerts read the step's last sample. So
only that 0 resolves an alert: a dead `serve`, a restart, failed writes and lost staleness markers do not.

Each group has its own copy of the step, because a rule sees another group's series one evaluation late.

The parts of the step:

- `outrider_alert[10m]`: the step stops writing ten minutes after `serve` dies. It writes no 0 then.
- `outrider_alert_judged_seconds[1h]`: the last evaluation by any `serve` ends each alert with an earlier time. If no
  process has evaluated for an hour, an alert that a process still exports fires again.
- `X > 0 < Y` selects the alerts with a time before that evaluation. `serve` exports -1 for an alert that has expired.
- `offset $overlap`: two processes are scraped at different moments. An alert that ended during a restart of Prometheus
  fires once more, so that its "resolved" is sent.
- `chosen`: the default severity applies unless the job's owner chose one.
- `0 * (...)` is the end: a newer evaluation omits the alert, or its default severity has changed.

The parts of an alert:

- `topk without (text)`: if two processes report the same alert, it fires once, with the newer text.
- The label `__name__` passes the text to the description, and the ruler drops it from the alert. `serve` has written its
  sentences and quoted its commands. The title or the affected jobs follow after a tab.
"""

from collections.abc import Iterable, Mapping

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded, RuleError
from alert_rules.queries.dialect import ABOUT, TOGETHER
from alert_rules.queries.matchers import one_of, quoted
from alert_rules.queries.series import DISPROVED, OPEN, record_labels
from telemetry.alerting.definition import AlertDefinition
from telemetry.catalogue.metric import Metric

_EXPORTED = "10m"
"""How long a record counts as exported after its last sample. This covers slow scrapes and gaps in remote write."""
_JUDGED = "1h"
"""Longer than `_EXPORTED`, so that the evaluation that ended a record outlasts the record's last sample."""
_NO_TARGET_LABELS = ("alertname", "text", "exported_job", "task_group", "plugin", TOGETHER, ABOUT)
_WHY = "An alert ends when a newer evaluation by `serve` omits it."


def step(group: Group, severities: Mapping[AlertDefinition, str]) -> Recorded:
    """Return the step for the alerts of *group*, which are given with their default severities.

    The operand with `idelta` keeps a record open while its process still confirms it. Such a record can look outdated
    if remote write delays its samples, or if another process's clock is ahead.
    """
    name, chosen = _series(group).name, "{" + one_of("alert", (alert.name for alert in severities)) + "}"
    labels = _series(group).labels
    # Only the process itself can end a record about itself.
    is_own = all(alert.is_own for alert in severities)
    judges = "cluster, region, instance" if is_own else "cluster, region"

    def judged(within: str) -> str:
        last = [f"last_over_time(outrider_alert_judged_seconds{chosen}[{within}] offset $overlap)"]
        last += [f"last_over_time({DISPROVED[each].name}[{within}])" for each in severities if each in DISPROVED]
        return " or ".join(last)

    record = f"outrider_alert{chosen}"
    exported = f"last_over_time({record}[{_EXPORTED}])"
    outdated = f"({exported} > 0) < on ({judges}, alert) group_left () max by ({judges}, alert) ({judged(_JUDGED)})"
    confirmed = "" if is_own else f"or ({record} and idelta({record}[$window]) > 0)"
    records = f"(({exported} unless {outdated}) {confirmed})"
    ended = f"""
      (last_over_time({name}[$memory]) > 0)
      < on ({judges}, alertname) group_left () max by ({judges}, alertname) ({_with_alertname(judged(_EXPORTED))})
    """
    if of_jobs := {alert: severity for alert, severity in severities.items() if "job" in alert.subject}:
        records = _with_severities(records, of_jobs)
        # A new default severity ends the series with the old one at once. The current series wins in `max`.
        same = ", ".join(label for label in labels if label not in {"alertname", "severity"})
        ended += f'or ({name} > 0 and on ({same}) outrider_alert{{text!=""}})'
    records = _with_alertname(_with_target_labels(records, severities))
    expr = f"max by ({', '.join(labels)}) ({records} or 0 * ({ended}))"
    return Recorded(_series(group), group, expr, _WHY)


def open_records(alert: AlertDefinition, group: Group) -> str:
    """Return PromQL for the open records of *alert*, whose rule is in *group*."""
    return f'(last_over_time({_series(group).name}{{alertname="{alert.name}"}}[$memory]) > 0)'


def record_rule(alert: AlertDefinition, group: Group, defaults: Mapping[str, str]) -> str:
    """Return PromQL with one series for each open incident of *alert*. Its newest text is in `__name__`.

    The owner's labels get their *defaults* before `topk`: two series with equal final labels would fail the whole rule.
    """
    records = open_records(alert, group)
    if alert.is_own:
        # Such a record does not outlive the scrape target of its process.
        records += ' and on (cluster, region, instance) present_over_time(up{role="exporter"}[$restart])'
    # The step keeps the labels of all alerts in the group. A target of `serve` can have a label of the same name.
    kept = {*record_labels(alert), *_NO_TARGET_LABELS}
    if others := [label for label in _series(group).labels if label not in kept]:
        records = f"max without ({', '.join(others)}) ({records})"
    given = [name for name in ("team", "runbook") if name in defaults and not _is_template(defaults[name])]
    if "job" in alert.subject and given:
        records = f'label_join({records}, "chosen", "/", "team", "runbook")'
        for name in given:
            records = f'label_replace({records}, "{name}", "{_literal(defaults[name])}", "{name}", "")'
        records = f"max without (chosen) ({records})"
    named = f'label_join(topk without (text) (1, {records}), "__name__", "", "text")'
    return f'label_replace({named}, "text", "", "", "")'


def _series(group: Group) -> Metric:
    if group.name not in OPEN:
        raise RuleError(f"{group.title} has its first alert of `serve`: add the group to OPEN in queries/series.py")
    return OPEN[group.name]


def _with_alertname(expr: str) -> str:
    """Copy `alert` to the label that the ruler sets anyway, so that no alert has to drop it."""
    return f'label_join({expr}, "alertname", "", "alert")'


def _with_severities(records: str, severities: Mapping[AlertDefinition, str]) -> str:
    """Give each record without a severity its default. `chosen` keeps two records distinct until `max` merges them."""
    records = f'label_join({records}, "chosen", "", "alert", "severity")'
    for severity in dict.fromkeys(severities.values()):
        if not _is_template(severity):
            names = "|".join(alert.name for alert, its in severities.items() if its == severity)
            records = f'label_replace({records}, "severity", "{_literal(severity)}", "chosen", "{names}")'
    return records


def _with_target_labels(records: str, alerts: Iterable[AlertDefinition]) -> str:
    """Replace the `instance` and `datacenter` of `serve` with those of the agent that a record is about."""
    labels = {label for alert in alerts if not alert.is_own for label in record_labels(alert)}
    if "datacenter" in labels:
        # The records of two processes may differ only in these labels, so they are merged first.
        records = f"max without (instance, datacenter) ({records})"
    for theirs, ours in (("agent", "instance"), ("zone", "datacenter")):
        if ours in labels:
            records = f'label_replace({records}, "{ours}", "$1", "{theirs}", "(.*)")'
    return records


def _is_template(value: str) -> bool:
    """Return whether only the ruler can fill in *value*."""
    return "{{" in value


def _literal(value: str) -> str:
    return quoted(value).replace("$", r"\x24\x24")
