"""The label `incident`, with which a new incident is notified although Alertmanager remembers the one before.

Alertmanager keeps the labels of what it notified, and drops the end of an alert that is silenced, muted or inhibited.
When the same labels fire again within repeat_interval, it sends nothing. So an alert's first incident has no such label,
and one that begins within repeat_interval of the last has `incident="2"`, then "3". Routes group by it, too: PagerDuty
and Opsgenie would add the new incident to one that nobody closed.

`outrider:incident` is the number that an alert has or would get. Half is added once the incident has fired.

The label is a template. In `ALERTS`, Prometheus shows the template itself where the label is absent.
"""

from collections.abc import Iterable

from alert_rules.dialect import CLUSTER, Dialect
from alert_rules.matchers import OUR_ALERTS, one_of
from alert_rules.recording.series import INCIDENT_NUMBER, SERVERS_EXPECTED
from alert_rules.settings import NOTIFYING, RuleSettings, Severity
from telemetry.scrape.duration import format_duration

_NUMBER = INCIDENT_NUMBER.name
_GRACE_SECONDS = 600.0
"""Prometheus' `--rules.alert.for-grace-period`: a hold as long as this continues after a restart. Prometheus 3 cannot
continue the hold of an alert with a templated label."""


def incident_number(settings: RuleSettings) -> str:
    """Return the expression that numbers the incidents of each alert.

    What is back within group_interval is the same incident: its receiver may not know that it ended. For a minute
    after a gap in the evaluations, each number stays what it was, so that an alert that comes back finds its own.
    """
    times = settings.times
    cluster = one_of(CLUSTER, [*settings.clusters, ""])  # alerts about Prometheus and Alertmanager may have none
    group = format_duration(times.group_interval_seconds + times.evaluation_interval_seconds)
    repeat = format_duration(times.repeat_interval_seconds)
    number = f"{_NUMBER}{{{cluster}}}"
    each = f"max by ({', '.join(INCIDENT_NUMBER.labels)})"
    firing = f'{each} (ALERTS{{{cluster}, {OUR_ALERTS}, alertstate="firing"}})'
    lasting = f"{each} (last_over_time(ALERTS{{{cluster}, {OUR_ALERTS}}}[{group}]))"
    return f"""
(
  floor({number})
  or
  {firing}
) + 0.5
and
{firing}
or
(
  {number}
  and
  {lasting}
)
or
(
  last_over_time({number}[{repeat}])
  unless on ()
  present_over_time({SERVERS_EXPECTED.name}[{group}] offset 1m)
)
or
ceil({number}) > min_over_time({number}[{repeat}])
"""


def is_numbered(severity: Severity, hold_seconds: float) -> bool:
    """Say whether an alert has the label: those that never notify need none, and a long hold must survive restarts."""
    return severity in NOTIFYING and hold_seconds < _GRACE_SECONDS


def incident_label(alert: str, labels: Iterable[str], dialect: Dialect) -> str:
    """Return the template that gives an alert with *labels* the number of its incident, and nothing to the first."""
    names = dialect.grouping(tuple(name for name in INCIDENT_NUMBER.labels[1:] if name in labels))
    matchers = ", ".join((f"alertname='{alert}'", *(f"{name}=%q" for name in names)))
    values = "".join(f" $labels.{name}" for name in names)
    query = f'printf "floor({_NUMBER}{{{matchers}}}) > 1"{values}'
    return f"{{{{ range query ({query}) }}}}{{{{ .Value }}}}{{{{ end }}}}"
