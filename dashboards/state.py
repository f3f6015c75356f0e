"""PromQL for the state of a region, as the pager has it.

An alert comes first, and a measurement counts only while no alert contradicts it: `serve` sees faults that Nomad's
metrics show late or never. Each query takes the matchers *where*, which select regions, and has one series per region.
"""

from alert_rules.alerts.blindness import SEES_NO_JOB
from dashboards.panel import Color
from dashboards.selecting import firing
from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition

_REGION = "(cluster, region)"
_PROCESS = "(cluster, region, instance)"


def named(*definitions: AlertDefinition) -> str:
    """Return the matcher for the names of some alerts."""
    return f'alertname=~"{"|".join(alert.name for alert in definitions)}"'


def fires(where: str, *definitions: AlertDefinition) -> str:
    """Return PromQL that is 1 while one of these alerts fires."""
    return f"group by {_REGION} {firing(f'{named(*definitions)}, {where}')}"


def outage(where: str) -> str:
    """Return PromQL that is 1 while an alert reports that the region has no leader."""
    return fires(where, alerts.QUORUM_LOST, alerts.NO_LEADER)


def unless_outage(expr: str, where: str) -> str:
    """Return PromQL for *expr*, except during an outage. The metrics of a leader outlast its leadership."""
    return f"({expr}) unless on {_REGION} {outage(where)}"


def servers_with_leader(where: str) -> str:
    """Return PromQL for the number of servers that are in contact with a leader."""
    return f"(0 * {outage(where)} or max by {_REGION} (outrider:leader_signals{{{where}}}))"


_QUORUM_LOST, _NO_LEADER = -1, -2
TOLERATED_WORDS = ((_QUORUM_LOST, "quorum lost", Color.BAD), (_NO_LEADER, "no leader", Color.BAD))
TOLERATED_STEPS = ((None, Color.UNKNOWN), (_NO_LEADER, Color.BAD), (0, Color.CAUTION), (1, Color.GOOD))


def tolerated(where: str) -> str:
    """Return PromQL for the server failures that the region tolerates, or a value of `TOLERATED_WORDS`."""
    spare = f"clamp_min(outrider:servers_up{{{where}}} - outrider:servers_quorum{{{where}}}, {_QUORUM_LOST})"
    of_leader = f"outrider:failure_tolerance{{{where}}}"
    first_that_applies = (
        f"{_QUORUM_LOST} * {fires(where, alerts.QUORUM_LOST)}",
        f"{spare} < 0",
        f"{_NO_LEADER} + ({servers_with_leader(where)} == 0)",
        f"0 * {fires(where, alerts.AT_RISK)}",
        # A server can answer scrapes although it has no vote. On a busy host, autopilot doubts a follower for seconds.
        f"(max_over_time({of_leader}[30s]) or {of_leader}) < {spare}",
        spare,
    )
    return f"max by {_REGION} ({f' or on {_REGION} '.join(first_that_applies)})"


def clients_alive(where: str) -> str:
    """Return PromQL for the clients that answer scrapes, or for those that send heartbeats if they are fewer."""
    silent = f"count by {_REGION} (outrider:client_silent{{{where}}})"
    targeted = f"max by {_REGION} (outrider:clients_targeted{{{where}}})"
    answering = f"({targeted} - {silent} or {targeted})"
    # A new leader reports 0 for up to 7 s.
    heard = f"max by {_REGION} (max_over_time(outrider:heartbeats_active{{{where}}}[30s]))"
    return f"({heard} < {answering} or {answering})"


def serve_is_blind(where: str) -> str:
    """Return PromQL that is 1 if the region has a `serve`, and none both answers and reads Nomad."""
    targets = f'up{{role="exporter", {where}}}'
    reading = f'{targets} == 1 unless on {_PROCESS} outrider_jobs_blind{{reason=~"{SEES_NO_JOB}", {where}}}'
    return f"(group by {_REGION} ({targets}) unless on {_REGION} ({reading}))"


def alerts_are_known(where: str) -> str:
    """Return PromQL that is 1 if no alert can be missing: Prometheus evaluates the rules, and no `serve` is blind."""
    return f"(group by {_REGION} (outrider:servers_expected{{{where}}}) unless on {_REGION} {serve_is_blind(where)})"


def jobs_are_seen(where: str) -> str:
    """Return PromQL that is 1 if a `serve` sees the jobs and their checks."""
    return f"group by {_REGION} (outrider_jobs_left_out{{{where}}} unless on {_PROCESS} outrider_jobs_blind{{{where}}})"


def alert_count(found: str, where: str, by: str = "") -> str:
    """Return PromQL for the number of alerts in *found*. It is empty instead of 0 if alerts can be missing."""
    grouping = f" by ({by})" if by else ""
    return f"sum{grouping} ({found} or 0 * {alerts_are_known(where)})"
