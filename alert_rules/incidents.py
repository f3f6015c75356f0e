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
from alert_rules.settings import NOTIFYING, RuleSettings, Severity, Times
from telemetry.scrape.duration import format_duration

_NUMBER = INCIDENT_NUMBER.name
REPEAT_SECONDS = Times().repeat_interval_seconds
_GRACE_SECONDS = 600.0
"""Prometheus' `--rules.alert.for-grace-period`: a hold as long as this continues after a restart. Prometheus 3 cannot
continue the hold of an alert with a templated label."""
_DISPATCH_SECONDS = 90.0
"""A restarted Alertmanager holds its notifications for 70 s, then sends them in any order. Under a new number, the end of
an incident could arrive after the start of the next."""

WHY = (
    "The six operands, in order: 1. A firing alert gets the 0.5. 2. An alert that is back within group_interval keeps its"
    " number. 3. Every number stays for a minute after a gap in the evaluations. 4. It also stays while a restarted"
    " Alertmanager holds its notifications. 5. The next number waits for repeat_interval. 6. Then the number goes"
    " back to 1 before the series ends."
)


def incident_number(settings: RuleSettings) -> str:
    """Return the expression that numbers the incidents of each alert; `WHY` explains its operands."""
    times = settings.times
    cluster = one_of(CLUSTER, [*settings.clusters, ""])  # alerts about Prometheus and Alertmanager may have none
    group = format_duration(times.group_interval_seconds + times.evaluation_interval_seconds)
    repeat = format_duration(times.repeat_interval_seconds)
    number = f"{_NUMBER}{{{cluster}}}"
    last = f"last_over_time({number}[{repeat}])"
    labels = ", ".join(INCIDENT_NUMBER.labels)
    firing = f'ALERTS{{{cluster}, {OUR_ALERTS}, alertstate="firing"}}'
    return f"""
    (max by ({labels}) (floor({last}) or {firing}) + 0.5 and on ({labels}) {firing})
    or ({last} and on ({labels}) last_over_time(ALERTS{{{cluster}, {OUR_ALERTS}}}[{group}]))
    or ({last} unless on () present_over_time({SERVERS_EXPECTED.name}[{group}] offset 1m))
    or ({last} and on () time() - process_start_time_seconds{{role="alertmanager"}} < {_DISPATCH_SECONDS:g})
    or ceil({number}) > min_over_time({number}[{repeat}])
    or clamp_max({number} > 1, 1)
    """


def is_numbered(severity: Severity, hold_seconds: float) -> bool:
    """Say whether an alert has the label: those that never notify need none, and a long hold must survive restarts."""
    return severity in NOTIFYING and hold_seconds < _GRACE_SECONDS


def incident_label(alert: str, labels: Iterable[str], dialect: Dialect, repeat_seconds: float = REPEAT_SECONDS) -> str:
    """Return the template that gives an alert with *labels* the number of its incident, and nothing to the first.

    It reads the last sample, because after a gap the alert's group can be evaluated before the numbers are.
    """
    names = dialect.grouping(tuple(name for name in INCIDENT_NUMBER.labels[1:] if name in labels))
    matchers = ", ".join((f"alertname='{alert}'", *(f"{name}=%q" for name in names)))
    values = "".join(f" $labels.{name}" for name in names)
    query = f'printf "floor(last_over_time({_NUMBER}{{{matchers}}}[{format_duration(repeat_seconds)}])) > 1"{values}'
    return f"{{{{ range query ({query}) }}}}{{{{ .Value }}}}{{{{ end }}}}"
