"""The first page to open: the leader, the failures that the cluster tolerates, clients and evaluations."""

from alert_rules.alerts.raft import FLAPPING
from alert_rules.alerts.scheduler import BACKLOG
from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Color, Dashboard, Lead, Limit, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    NOTES,
    NOTIFYING,
    OF_SERVERS,
    REGION,
    WHERE,
    any_firing,
    counted,
    no_data,
    none_is_good,
    rate,
    share,
    tile,
)
from dashboards.shared import (
    NEEDS_OURS,
    clients_down,
    commit_latency,
    elections_started,
    last_contact,
    more_than_servers,
    server_state,
)
from dashboards.state import (
    TOLERATED_STEPS,
    TOLERATED_WORDS,
    alert_counts,
    named,
    outage,
    servers_with_leader,
    tolerated,
)
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

_DAY = 86_400
_NOT_SEEN = -1
_TROUBLE, _NOT_KNOWN = -1, -2
_ALIVE, _MAJORITY, _EXPECTED = (f"sum(outrider:servers_{name}{{{WHERE}}})" for name in ("up", "quorum", "expected"))
_LEADER = f"outrider:leader{{{WHERE}}}"
_NOTIFYING = f"{NOTIFYING}, {WHERE}"

_TO_REVIEW = Lead("Fault review", views.REVIEW)
_TO_RAFT = Lead("Raft & quorum", views.RAFT)
_TO_SCHEDULER = Lead("Scheduler & heartbeats", views.SCHEDULER)


def _leader() -> tuple[Series, ...]:
    """Return the tiles with the leader's name, or with the reason why there is none to show."""
    lost, two = outage(WHERE), any_firing(f"{named(alerts.TWO_LEADERS)}, {WHERE}")
    # With slow scrapes, the followers show a new leader before its own counters do.
    followed = f"outrider:leader_signals{{{WHERE}}} > 0"
    unled = f"outrider:servers_expected{{{WHERE}}} unless on () ({_LEADER} or {followed})"
    return (
        Series(f"1 * {_LEADER} unless on () ({lost} or {two})", "{{instance}}"),
        tile(_TROUBLE, f"{lost} or {unled}", "no leader"),
        tile(_TROUBLE, f"{two} unless on () {lost}", "two leaders"),
        tile(_NOT_KNOWN, f"{followed} unless on () ({_LEADER} or {lost})", "not known yet"),
        no_data(WHERE),
    )


def _leader_uptime() -> str:
    """Return PromQL for the time since the leader last followed another one or won an election; at most one day."""
    # The counter exists for a minute after an election. It also shows a leader that is elected again within seconds.
    was_new = f"outrider:server_follows{{{WHERE}}} == 1 or nomad_raft_state_leader{{{WHERE}}}"
    first_that_applies = (
        f"time() - max by (instance) (max_over_time(timestamp({was_new})[1d:1m]))",
        f"{_DAY} * {_LEADER} offset 1d",
        f"{_NOT_SEEN} * {_LEADER}",
    )
    uptime = " or on (instance) ".join(first_that_applies)
    return f"({uptime}) and on (instance) {_LEADER} unless on () {outage(WHERE)}"


_NUMBERS = (
    critical_alerts(WHERE),
    stat(
        title="Leader",
        description=(
            "The server that leads the region. Without a leader Nomad cannot schedule work or accept changes: "
            "check which servers are down; `serve` notices that first."
        ),
        unit=Unit.BOOLEAN,
        series=_leader(),
        shows_name=True,
        steps=((None, Color.UNKNOWN), (_TROUBLE, Color.BAD), (1, Color.GOOD)),
        # Do not link to the server, because the value may be "no leader".
        leads=(_TO_RAFT,),
        width=4,
    ),
    stat(
        title="Leader uptime",
        description=(
            "Time since the leader was elected, to the minute and up to one day. If it is short and nobody restarted a "
            "server, look for the cause in the fault review."
        ),
        unit=Unit.SECONDS,
        series=(Series(_leader_uptime(), "{{instance}}"),),
        when_empty="no known leader",
        words=((_DAY, "over a day", Color.PLAIN), (_NOT_SEEN, "longer than recorded", Color.UNKNOWN)),
        leads=(_TO_REVIEW,),
        width=4,
    ),
    stat(
        title="Servers alive",
        description=(
            "Servers that are up, of those expected; red means fewer than the quorum. Restart the servers that are down."
        ),
        unit=Unit.NONE,
        series=(
            share(0, f"{_ALIVE} < {_MAJORITY}", _EXPECTED),
            share(1, f"{_ALIVE} >= {_MAJORITY} < {_EXPECTED}", _EXPECTED),
            share(2, f"{_ALIVE} >= {_EXPECTED}", _EXPECTED),
            no_data(WHERE),
        ),
        shows_name=True,
        # Not green: servers can answer scrapes without having a leader.
        steps=((None, Color.UNKNOWN), (0, Color.BAD), (1, Color.CAUTION), (2, Color.PLAIN)),
        width=4,
    ),
    stat(
        title="Failures tolerated",
        description=(
            "Servers that can fail before the cluster loses quorum. At 0, restore a server before any "
            "other maintenance."
        ),
        series=(Series(tolerated(WHERE), "failures tolerated"),),
        unit=Unit.COUNT,
        words=TOLERATED_WORDS,
        steps=TOLERATED_STEPS,
        width=4,
    ),
    stat(
        title="Recent elections",
        description=(
            "Elections won recently. If there are more than restarts explain, check the disks, CPU and network "
            "of the servers."
        ),
        series=(Series(counted(f"outrider:elections{{{WHERE}}}", WHERE), "elections"),),
        steps=((None, Color.UNKNOWN), (0, Color.PLAIN)),
        limits=(Limit(FLAPPING, "elections", at=more_than_servers),),
        leads=(_TO_REVIEW,),
        width=4,
    ),
    stat(
        title="Alerts",
        description="Critical and warning alerts that are firing. The table below lists them.",
        unit=Unit.COUNT,
        series=(Series(f"sum({alert_counts(_NOTIFYING, WHERE)})", "firing"),),
        steps=none_is_good(Color.BAD),
        leads=(_TO_REVIEW,),
        width=4,
    ),
)

_QUORUM = Row(
    "Quorum",
    (
        *_NUMBERS,
        server_state(WHERE, 12, 7),
        Panel(
            title="Firing alerts",
            description=(
                "Critical and warning alerts of this region. Start with the critical ones and follow their runbooks."
            ),
            kind=PanelKind.TABLE,
            columns=("alertname", "severity", "namespace", "exported_job", "region"),
            series=(
                Series(
                    f"max by (alertname, severity, region, namespace, exported_job) {any_firing(_NOTIFYING)}",
                    "state",
                    words=((1, "firing", Color.BAD),),
                ),
            ),
            when_empty="none",
            runbook_label="alertname",
            width=12,
            height=7,
        ),
        Panel(
            title="Servers and quorum",
            description=(
                "Servers that are alive and expected, the quorum, and the failures that the leader tolerates. "
                "Restart servers before the number alive falls to the quorum."
            ),
            series=(
                Series(f"outrider:servers_up{{{WHERE}}}", "alive"),
                Series(f"outrider:servers_quorum{{{WHERE}}}", "quorum"),
                Series(f"outrider:servers_expected{{{WHERE}}}", "expected"),
                Series(f"outrider:failure_tolerance{{{WHERE}}}", "failures tolerated"),
            ),
            leads=(_TO_RAFT,),
            width=12,
            height=7,
        ),
        Panel(
            title="Servers with a leader",
            description=(
                "Servers in contact with a leader, and servers alive. If some have no leader, check the network "
                "between the servers."
            ),
            unit=Unit.COUNT,
            series=(
                Series(servers_with_leader(WHERE), "with a leader"),
                Series(f"outrider:servers_up{{{WHERE}}}", "alive"),
            ),
            leads=(_TO_RAFT,),
            width=12,
            height=7,
        ),
    ),
)

_ELECTIONS = Row(
    "Raft",
    (
        elections_started(WHERE, 8),
        last_contact(_TO_RAFT),
        commit_latency(_TO_RAFT),
    ),
)

_NODES = Row(
    "Clients and evaluations",
    (
        Panel(
            title="Clients connected",
            description=(
                "Clients whose heartbeats reach the leader, and clients that Prometheus scrapes. If fewer reach the "
                "leader than are up, check the network between clients and servers."
            ),
            series=(
                Series(f"outrider:heartbeats_active{{{WHERE}}}", "sending heartbeats"),
                Series(f"outrider:clients_targeted{{{WHERE}}}", "scraped"),
                Series(f"outrider:clients_down{{{WHERE}}}", "down"),
            ),
            when_empty="no leader",
            leads=(_TO_SCHEDULER,),
        ),
        clients_down(8, 8),
        Panel(
            title="Evaluations by state",
            description=(
                "Evaluations that are ready, in progress or blocked. Ready ones above the line wait for workers, "
                "blocked ones for client capacity."
            ),
            series=(
                Series(f"outrider:evaluations_ready{{{WHERE}}}", "ready"),
                Series(f"outrider:evaluations_unacked{{{WHERE}}}", "in progress"),
                Series(f"outrider:evaluations_blocked{{{WHERE}}}", "blocked"),
            ),
            limits=(Limit(BACKLOG, "evaluations"),),
            leads=(_TO_SCHEDULER,),
        ),
    ),
)

_REQUESTS = rate(f"nomad_nomad_rpc_request{{{WHERE}}}")
_MEMORY = f"process_resident_memory_bytes{{{WHERE}}} and on (job, instance) nomad_raft_appliedIndex{{{WHERE}}}"
"""Other exporters have this metric too, and may share a server's label `instance`."""

_PROCESSES = Row(
    "Server load",
    (
        Panel(
            title="RPC requests",
            description=(
                "RPC requests that each server receives per second. Check the network of a server that receives "
                "none, and look for clients that retry when the rate stays high."
            ),
            unit=Unit.COUNT,
            series=(Series(f"{_REQUESTS} {OF_SERVERS}", "{{instance}}"),),
            width=12,
        ),
        Panel(
            title="Server memory usage",
            description=(
                "Resident memory of each server. If it grows for days, run Nomad's garbage collection or add memory before "
                "the kernel kills the server."
            ),
            series=(Series(f"{_MEMORY} {OF_SERVERS}", "{{instance}}"),),
            width=12,
        ),
    ),
)

_OURS = Row(
    "Nodes",
    (
        Panel(
            title="Nodes by status",
            description=(
                "Registered clients by status and scheduling eligibility. Check clients that are down, and make "
                "forgotten ones eligible again."
            ),
            series=(
                Series(f"max by (status, eligibility) (outrider_nodes{{{WHERE}}}) > 0", "{{status}}, {{eligibility}}"),
            ),
            stacks=True,
            when_empty=NEEDS_OURS,
            width=24,
        ),
    ),
    is_ours=True,
)

CLUSTER_OVERVIEW = Dashboard(
    view=views.CLUSTER,
    description="Leader, quorum, elections, clients and evaluations of one region of a Nomad cluster.",
    choices=(CLUSTER, REGION),
    notes=NOTES,
    rows=(_QUORUM, _ELECTIONS, _NODES, _PROCESSES, _OURS),
)
