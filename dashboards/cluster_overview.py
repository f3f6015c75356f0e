"""The first page to open: the leader, the failures that the cluster tolerates, clients and evaluations."""

from alert_rules.alerts.raft import FLAPPING
from alert_rules.alerts.scheduler import BACKLOG
from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Color, Dashboard, Lead, Limit, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    CLUSTER,
    FIRING,
    LED,
    NOTES,
    OF_SERVERS,
    REGION,
    WHERE,
    counted,
    none_is_good,
    or_no_data,
    out_of,
    rate,
    took_the_lead,
    with_text,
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
    alert_count,
    fires,
    outage,
    servers_with_leader,
    tolerated,
    unless_outage,
)
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

_DAY = 86_400
_NOT_SEEN = -1
_TROUBLE, _NOT_KNOWN = -1, -2
_ALIVE, _MAJORITY, _EXPECTED = (f"sum(outrider:servers_{name}{{{WHERE}}})" for name in ("up", "quorum", "expected"))
_SERVERS_VERDICT = (
    f"0 * sum({fires(WHERE, alerts.QUORUM_LOST)}) or ({_ALIVE} >= bool {_MAJORITY}) + ({_ALIVE} >= bool {_EXPECTED})"
)
"""0 without a quorum, 1 while a server is missing, and otherwise 2."""

_TO_REVIEW = Lead("Fault review", views.REVIEW)
_TO_RAFT = Lead("Raft & quorum", views.RAFT)
_TO_SCHEDULER = Lead("Scheduler & heartbeats", views.SCHEDULER)


def _leader() -> str:
    """Return PromQL that is 1 for the leader, or else negative with a text in place of its name."""

    def tile(value: int, expr: str, text: str) -> str:
        return f"{value} * {with_text(f'group by (cluster, region) ({expr})', text, 'instance')}"

    first_that_applies = (
        tile(_TROUBLE, outage(WHERE), "no leader"),
        tile(_TROUBLE, fires(WHERE, alerts.TWO_LEADERS), "two leaders"),
        f"1 * outrider:leader{{{WHERE}}}",
        # With slow scrapes, the followers show a new leader before its own counters do.
        tile(_NOT_KNOWN, f"outrider:leader_signals{{{WHERE}}} > 0", "not known yet"),
        tile(_TROUBLE, f"outrider:servers_expected{{{WHERE}}}", "no leader"),
    )
    return or_no_data(" or on (cluster, region) ".join(first_that_applies), "instance")


def _elected() -> str:
    """Return PromQL for the servers that have won an election within the last minute."""
    wins = f"nomad_raft_state_leader{{{WHERE}}}"
    # "Recent elections" reads the same counter. It also shows a leader that is elected again within seconds.
    has_won = f"{wins} unless {wins} == {wins} offset 1m"
    # The leader's series also begins when Prometheus starts. That takes up to four minutes at 60 s scrapes.
    was_watched = f"outrider:servers_expected{{{WHERE}}} offset 5m"
    had_another = f"count by (cluster, region) (last_over_time(outrider:leader{{{WHERE}}}[5m])) > 1"
    is_new = f"({took_the_lead('1m')}) and on (cluster, region) ({was_watched} or {had_another})"
    return f"group by (cluster, region, instance) ({has_won} or {is_new})"


def _leader_uptime() -> str:
    """Return PromQL for the time since the leader's election: 0 in its first minute, and at most one day."""
    leader = f"outrider:leader{{{WHERE}}}"
    elected = _elected()
    first_that_applies = (
        f"0 * ({elected})",
        f"time() - max_over_time(timestamp({elected})[1d:1m])",
        f"{_DAY} * {leader} offset 1d",
        f"{_NOT_SEEN} * {leader}",
    )
    uptime = " or on (cluster, region, instance) ".join(first_that_applies)
    return unless_outage(f"({uptime}) {LED}", WHERE)


_NUMBERS = (
    critical_alerts(WHERE),
    stat(
        title="Leader",
        description=(
            "The server that leads the region. Without a leader Nomad cannot schedule work or accept changes: "
            "check which servers are down."
        ),
        unit=Unit.BOOLEAN,
        series=(Series(_leader(), "{{instance}}"),),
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
        series=(out_of(_ALIVE, _EXPECTED, _SERVERS_VERDICT),),
        shows_name=True,
        steps=((None, Color.UNKNOWN), (0, Color.BAD), (1, Color.CAUTION), (2, Color.GOOD)),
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
        series=(Series(alert_count(FIRING, WHERE), "firing"),),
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
                    f"max by (alertname, severity, region, namespace, exported_job) ({FIRING})",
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
