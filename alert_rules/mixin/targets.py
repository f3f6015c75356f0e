"""How the mixin finds the servers and clients among the targets, and how many servers it expects.

The full installation has the label `role` and its settings for that. The mixin may have neither, and with service
discovery a stopped agent is no longer a target.
"""

from dataclasses import replace

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series
from alert_rules.queries.dialect import CLIENT_ROLE, ROLE, SERVER_ROLE, Dialect
from alert_rules.queries.tree import Binary, Call, Matcher, Node, Selector, operands, with_operands

_TARGET = "cluster, region, job, instance"
"""Other exporters on an agent's host may have the same `instance`."""
_OF_A_CLIENT = "nomad_client_allocations_running"
_OF_A_DRAINED_CLIENT = f'{_OF_A_CLIENT}{{node_scheduling_eligibility="ineligible"}}'
_OF_A_SERVER = "nomad_raft_appliedIndex or nomad_nomad_heartbeat_active"
_NOMADS_JOBS = "present_over_time(outrider:scrape_job[30d])"
"""The range outlasts Prometheus's default retention, so the alerts about listed agents last as long as their outage."""
_OF_CLIENTS = (Matcher(ROLE, "=", CLIENT_ROLE),)
_UP_OF_ROLE: dict[tuple[Matcher, ...], str] = {
    (Matcher(ROLE, "=", SERVER_ROLE),): series.SERVER_TARGET_UP.name,
    _OF_CLIENTS: series.CLIENT_TARGET_UP.name,
}

EXPECTED_SERVERS = (
    Recorded(series.SERVERS_TARGETED, Group.QUORUM, "count by (cluster, region) (outrider:server_up)"),
    Recorded(
        series.SERVERS_STEADY,
        Group.QUORUM,
        f"""
        (
          outrider:servers_targeted <= quantile_over_time(0.5, outrider:servers_targeted[$servers])
          or clamp_max(outrider:servers_targeted, 3) == 3
        )
        and on (cluster, region) {_NOMADS_JOBS}
        """,
        why="New servers run for a while beside those that they replace. So a number counts only if the region has had"
        " as many for half of the time. Three count at once. The last line ignores what other rules have left behind.",
    ),
    Recorded(
        replace(series.SERVERS_EXPECTED, meaning="The number of servers that the region should have."),
        Group.QUORUM,
        """
        outrider:servers_targeted > max_over_time(outrider:servers_steady[$servers])
        or max_over_time(outrider:servers_steady[$servers])
        """,
        why="A stopped server leaves service discovery, and must still count.",
    ),
)

VANISHED_CLIENTS = (
    Recorded(
        series.CLIENT_VANISHED,
        Group.CLIENTS,
        f"""
        group by (cluster, region, scrape_job, instance, datacenter) (
          last_over_time(outrider:client_retired[$servers])
            * on (cluster, region, job) group_left (scrape_job) outrider:client_job == 0
          unless on ({_TARGET}) up
          unless on (cluster, region, instance) {_OF_A_CLIENT}
        )
        """,
        why="A stopped Nomad leaves Consul's catalog. The last line leaves out a client that has moved to another job.",
    ),
    Recorded(
        series.CLIENTS_VANISHED,
        Group.CLIENTS,
        """
        max_over_time(outrider:clients_targeted[$servers]) - outrider:clients_targeted
          < count by (cluster, region) (outrider:client_vanished)
        or count by (cluster, region) (outrider:client_vanished)
        or 0 * outrider:clients_targeted
        """,
        why="The lower of two numbers: the vanished clients, and the targets that the region has lost since its peak.",
    ),
)


def server_rules(dialect: Dialect) -> list[Recorded]:
    """Return the rules that record Nomad's scrape jobs, and `up` of the servers."""
    return [
        Recorded(
            series.SCRAPE_JOB,
            Group.QUORUM,
            f"""
            label_replace(
              label_replace(
                group by (cluster, region, job) (nomad_runtime_num_goroutines or {_OF_A_SERVER} or {_OF_A_CLIENT}),
                "scrape_job", "$1", "job", "(.+)"
              ),
              "scrape_job", "", "cluster", ".+"
            )
            """,
            why="Other programs use the label `role` too, so the rules read only the targets of these jobs. Without a"
            " label for the cluster, `scrape_job` has the job's name, and keeps the clusters apart.",
        ),
        Recorded(
            series.SERVER_TARGET_UP,
            Group.QUORUM,
            f"""
            (
              {_labelled(SERVER_ROLE, CLIENT_ROLE, dialect)}
              or (
                {_candidates(SERVER_ROLE, dialect)}
                and on ({_TARGET}) (
                  present_over_time(nomad_raft_appliedIndex[1d]) or present_over_time(nomad_nomad_heartbeat_active[1d])
                )
                unless on ({_TARGET}) ({_OF_A_CLIENT} unless on ({_TARGET}) ({_OF_A_SERVER}))
              )
            )
            * on (cluster, region, job) group_left (scrape_job) {_NOMADS_JOBS}
            """,
            why="A target is a server if its labels say so, or if it had a server's series within a day. `unless` leaves"
            " out a client that has taken over the address of a former server.",
        ),
    ]


def client_rules(dialect: Dialect) -> list[Recorded]:
    """Return the rules that record the cluster of each scrape job's clients, and `up` of the clients."""
    return [
        Recorded(
            series.CLIENT_JOB,
            Group.CLIENTS,
            f"""
            {_NOMADS_JOBS} * on (cluster, region) group_left (scrape_job) (
              outrider:servers_expected > bool 0
              and on (cluster, region) count by (cluster, region) (outrider:servers_expected) == 1
            )
            or on (cluster, region, job) {_NOMADS_JOBS}
            """,
            why="If only one job has servers, all clients belong to them. Otherwise each job keeps its own name.",
        ),
        Recorded(
            series.CLIENT_RETIRED,
            Group.CLIENTS,
            f"""
            ({_recent_clients(_OF_A_DRAINED_CLIENT)} or 0 * {_recent_clients(_OF_A_CLIENT)})
            unless on ({_TARGET}) up == 1
            """,
            why="It has so few samples that other rules can look a week back for the last one.",
        ),
        Recorded(
            series.CLIENT_TARGET_UP,
            Group.CLIENTS,
            f"""
            (
              {_labelled(CLIENT_ROLE, SERVER_ROLE, dialect)}
              or ({_candidates(CLIENT_ROLE, dialect)} and on ({_TARGET}) {_OF_A_CLIENT})
              or ({_candidates(CLIENT_ROLE, dialect)} == 0 and on ({_TARGET}) present_over_time(outrider:client_retired[7d]))
            )
            * on (cluster, region, job) group_left (scrape_job) outrider:client_job
            """,
            why="A target is a client if its labels say so, if it has a client's series, or if it had them until it failed.",
        ),
    ]


def with_recorded_roles(node: Node) -> Node:
    """Return *node* with the series of `server_rules` and `client_rules` in place of `up{role="..."}`."""
    match node:
        case Selector(series.CLIENT_STOPPED_DRAINED.name):
            return replace(node, name=series.CLIENT_RETIRED.name)
        case Binary("and", left, Call("present_over_time", (Selector("up", matchers),))) if matchers == _OF_CLIENTS:
            # The suite leaves out a client that is no longer a target. Here it is still down.
            return with_recorded_roles(left)
        case Selector("up", matchers, None) if matchers in _UP_OF_ROLE:
            return replace(node, name=_UP_OF_ROLE[matchers], matchers=())
        case Call(function, (Selector("up", matchers) as scrapes,)) if scrapes.range and matchers in _UP_OF_ROLE:
            # The function must see the scrapes. A recorded series has a sample for each evaluation instead.
            of_all = replace(scrapes, matchers=())
            of_role = replace(of_all, name=_UP_OF_ROLE[matchers])
            return Binary("and", Call(function, (of_all,)), Call("present_over_time", (of_role,)))
    return with_operands(node, tuple(map(with_recorded_roles, operands(node))))


def _recent_clients(metric: str) -> str:
    """Return PromQL for the targets that had *metric* a moment ago. It has the target's `datacenter`, not Nomad's."""
    recent = f"present_over_time(up[$range]) and on ({_TARGET}) present_over_time({metric}[$range])"
    return f"group by ({_TARGET}, datacenter) ({recent})"


def _labelled(role: str, other: str, dialect: Dialect) -> str:
    """Return PromQL for the targets whose labels prove *role*. The operator's selectors may match both roles."""
    if role in dialect.selectors:
        return f'(up{{role="{role}"}} unless up{{role="{other}"}})'
    return f'up{{role="{role}"}}'


def _candidates(role: str, dialect: Dialect) -> str:
    """Return PromQL for the targets whose series can show *role*: all, unless the operator has a selector."""
    return f'up{{role="{role}"}}' if role in dialect.selectors else "up"
