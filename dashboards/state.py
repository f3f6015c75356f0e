"""PromQL for the state of a region, as the pager has it.

An alert of `serve` comes first, because `serve` sees faults that Nomad's metrics show late or never. The alerts of the
rules follow from these metrics, so they add nothing. Each query takes the matchers *where*, which select regions.
"""

from dashboards.panel import Color
from dashboards.selecting import firing_in_rules, firing_in_serve
from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition

_REGION = "(cluster, region)"
_PROCESS = "(cluster, region, instance)"


def named(*definitions: AlertDefinition) -> str:
    """Return the matcher for the names of some alerts."""
    return f'alertname=~"{"|".join(alert.name for alert in definitions)}"'


def outage(where: str) -> str:
    """Return PromQL that is 1 while `serve` reports that a region has no leader."""
    return firing_in_serve(f"{named(alerts.QUORUM_LOST, alerts.NO_LEADER)}, {where}")


def unless_outage(expr: str, where: str) -> str:
    """Return PromQL for *expr*, except during an outage. The metrics of a leader outlast its leadership."""
    return f"({expr}) unless on {_REGION} {outage(where)}"


def servers_with_leader(where: str) -> str:
    """Return PromQL for the number of servers that are in contact with a leader."""
    return f"min by {_REGION} (0 * {outage(where)} or outrider:leader_signals{{{where}}})"


_NO_QUORUM = -1
TOLERATED_WORDS = ((_NO_QUORUM, "no quorum", Color.BAD),)
TOLERATED_STEPS = ((None, Color.UNKNOWN), (_NO_QUORUM, Color.BAD), (0, Color.CAUTION), (1, Color.GOOD))


def tolerated(where: str) -> str:
    """Return PromQL for the server failures that each region tolerates; -1 without a quorum or a leader."""
    spare = f"outrider:servers_up{{{where}}} - outrider:servers_quorum{{{where}}}"
    first_that_applies = (
        f"{_NO_QUORUM} * {outage(where)}",
        f"{_NO_QUORUM} + (outrider:leader_signals{{{where}}} == 0)",
        # A server can answer scrapes although it has no vote. On a busy host, autopilot doubts a follower for seconds.
        f"max_over_time(outrider:failure_tolerance{{{where}}}[1m]) < {spare}",
        f"clamp_min({spare}, {_NO_QUORUM})",
    )
    return f"min by {_REGION} ({' or '.join(first_that_applies)})"


def clients_alive(where: str) -> str:
    """Return PromQL for the clients that answer scrapes, or for those that send heartbeats if they are fewer."""
    targeted = f"sum(outrider:clients_targeted{{{where}}})"
    # A new leader reports 0 for up to 7 s.
    heard = f"max_over_time(outrider:heartbeats_active{{{where}}}[30s])"
    return f"min({heard} or {targeted} - count(outrider:client_silent{{{where}}}) or {targeted})"


def clients_lost(where: str) -> str:
    """Return PromQL for the clients of each region that `clients_alive` leaves out."""
    targeted = f"outrider:clients_targeted{{{where}}}"
    unheard = f"clamp_min({targeted} - max_over_time(outrider:heartbeats_active{{{where}}}[30s]), 0)"
    silent = f"count by {_REGION} (outrider:client_silent{{{where}}})"
    return f"max by {_REGION} ({unheard} > {silent} or {silent} or {unheard} or 0 * {targeted})"


def serve_is_blind(where: str) -> str:
    """Return PromQL that has a value if a region has a `serve`, and none both answers and reads Nomad."""
    return f'(up{{role="exporter", {where}}} unless on {_REGION} outrider_pages{{{where}}})'


def jobs_are_seen(where: str) -> str:
    """Return PromQL that has a value if a `serve` sees the jobs and their checks."""
    return f"(outrider_jobs_left_out{{{where}}} unless on {_PROCESS} outrider_jobs_blind{{{where}}})"


def alert_counts(matchers: str, where: str) -> str:
    """Return PromQL for the numbers of the alerts that *matchers* select, to be summed up.

    A region without alerts has 0, or nothing if alerts can be missing. Two `serve` processes export the same alerts,
    and a fall-back can fire beside them.
    """
    of_each_serve = f"count by (cluster, region, alertname, instance) ({firing_in_serve(matchers)})"
    of_rules = f"count by (cluster, region, alertname) ({firing_in_rules(matchers)})"
    none = f"0 * outrider:servers_expected{{{where}}} unless on {_REGION} {serve_is_blind(where)}"
    return f"max without (instance) ({of_each_serve}) or {of_rules} or {none}"
