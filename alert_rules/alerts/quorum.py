"""Alerts about the leader and the quorum of a region.

`outrider serve` decides most of them, and Nomad's own metrics are the fall-back. The expected number of servers comes
from the settings, because any measured number shrinks with each loss.
"""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget
from alert_rules.model.budget import SMALL_REGION, Onset
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec, Context, Number, Special, Wording, decided
from alert_rules.texts.causes import CAUSE, cause_or
from alert_rules.texts.views import CLUSTER, FLEET, RAFT, TELEMETRY, Also, On
from telemetry.alerting import alerts
from telemetry.alerting.alerts import OUTAGE
from telemetry.catalogue.metric import Unit
from telemetry.cluster import servers as verdicts
from telemetry.nomad.source import LIST_SECONDS
from telemetry.watching.polling.probes import PROBE_SECONDS

_GOSSIP_SECONDS = 66.0
"""How long autopilot may count a server that hangs as healthy."""

_WITHOUT_QUORUM = (
    "Until a majority of servers is back, Nomad cannot schedule work, replace lost clients or accept changes. The loss of"
    " the quorum itself stops no task, but Outrider cannot see whether the jobs still run."
)

_ONLY_SERVER_DOWN = Wording(
    title="Nomad does not answer",
    summary="The only Nomad server of cluster $cluster does not answer (region $region).",
    description=f"""
    Check that the machine is up and reachable, and start Nomad with its existing data directory.
    {cause_or("The machine may be rebooting, Nomad may have stopped, or the monitoring may be cut off from it.")}
    Until the server is back, Nomad cannot schedule work, and Outrider cannot see whether the jobs still run.
    """,
)
_ONLY_SERVER_LEADERLESS = Wording(
    title="No leader",
    summary="The only Nomad server of cluster $cluster is not the leader (region $region).",
    description=f"""
    Read the server's log. Check that its disk has space, and that its IP address has not changed. {CAUSE} Until the server
    is the leader, Nomad cannot schedule work or accept changes.
    """,
)


def probed(seconds: float = 0.0) -> Onset:
    """Return the onset of a probe-based finding: *seconds* plus the time to detect a hung server."""
    return Onset(scrapes=1, seconds=2 * PROBE_SECONDS + budget.EXPORTER_SECONDS + seconds)


def _verdict_on_leader(context: Context) -> Onset:
    """Return how long the exporter waits for a leader."""
    return probed(
        verdicts.FAILOVER_SECONDS if context.settings.smallest_region > SMALL_REGION else verdicts.SMALL_SECONDS
    )


def _restart_seconds(context: Context) -> float:
    """Return how long a rule waits for a restart of one server, if that costs a region its quorum."""
    return 0.0 if context.settings.smallest_region > SMALL_REGION else budget.RESTART_SECONDS + 5.0


QUORUM_LOST = decided(
    alerts.QUORUM_LOST,
    group=Group.QUORUM,
    special=Special(waits_for_other_groups=False, suggests_why=False, with_one_server=_ONLY_SERVER_DOWN),
    fallback=Fallback(
        expr="outrider:servers_up < outrider:servers_quorum and outrider:leader_signals == 0",
        why="Fewer than a majority of the servers answer Prometheus, and none of these has a leader.",
        onset=budget.GONE.plus(seconds=budget.LEASE_SECONDS),
        wait=lambda context: 5.0 + _restart_seconds(context),
        scrapes=1.0,
        keep_seconds=30.0,
        same_outage_as=alerts.NO_LEADER,
    ),
    onset=_verdict_on_leader,
    promise=Promise(20, without_serve=27, in_small_region=27),
    hold_why="`serve` has already waited. Nomad's metrics must show the loss in two evaluations.",
    title="Quorum lost",
    summary="Nomad cluster $cluster has lost its quorum in region $region.",
    description=f"""
    Start the servers that are down, or restore the network to them.
    {cause_or("Most servers do not answer Prometheus. Either the region is down, or the monitoring is cut off from it.")}
    {_WITHOUT_QUORUM}
    """,
    dashboard=CLUSTER,
    panels=(
        "Servers and quorum",
        "Server state",
    ),
    fault="kill-majority",
)

NO_LEADER = decided(
    alerts.NO_LEADER,
    group=Group.QUORUM,
    special=Special(waits_for_other_groups=False, with_one_server=_ONLY_SERVER_LEADERLESS),
    fallback=Fallback(
        expr="""
        outrider:leader_signals == 0 and outrider:servers_blind < outrider:servers_expected
        unless on (cluster, region) (
          nomad_nomad_autopilot_healthy
          unless on (cluster, region) (
            nomad_raft_leader_lastContact_count or nomad_nomad_eval_dequeue_count or nomad_raft_rpc_processHeartbeat_count
          )
        )
        """,
        why="No server is the leader or hears from one. `for` is longer than a failover. If most servers are down,"
        " NomadQuorumLost fires first and inhibits this alert. If all answer without Raft's metrics, NomadMetricsMissing"
        " reports that. It also reports a filter that drops all three counters, while a leader exports autopilot's gauge.",
        onset=budget.FROZEN,
        wait=lambda context: budget.rounded(context.numbers["patience"]) + _restart_seconds(context),
        scrapes=1.5,
        keep_seconds=10.0,
        inhibited_by=(alerts.QUORUM_LOST,),
    ),
    onset=_verdict_on_leader,
    promise=Promise(38, without_serve=41),
    hold_why="Two evaluations. Together with `patience` this is longer than a failover, which takes Nomad 2 to 4 s.",
    numbers=(
        Number(
            name="contact",
            default=alerts.NO_LEADER.numbers["contact"],
            unit=Unit.SECONDS,
            least=1.0,
            most=60.0,
            why="Applies to servers that export how long they have had no leader. Together with `for`, it lets a"
            " failover of up to 8 s pass without a page. The slowest measured failover took half as long.",
        ),
        Number(
            name="patience",
            default=12.0,
            unit=Unit.SECONDS,
            least=5.0,
            most=60.0,
            is_window=True,
            why="Applies when only counters show a leader: how long all of them may stand still. A failover took 4 s"
            " on a busy Nomad, and may take 10 s when votes are lost.",
        ),
    ),
    title="No leader",
    summary="Nomad cluster $cluster has no leader in region $region.",
    description=f"""
    Check the servers' disks and the network between the servers. The region has had no leader for longer than a normal
    failover takes. {CAUSE} Running tasks keep running. Until there is a leader, Nomad cannot schedule work or accept
    changes.
    """,
    dashboard=CLUSTER,
    panels=(
        "Servers with a leader",
        "Leader",
        "Elections started",
    ),
    see_also=(
        Also(CLUSTER, ("Recent elections",), "whether the leader keeps changing, or no election succeeds"),
        Also(
            FLEET,
            (
                "Regions without a leader",
                "Leader availability by region",
            ),
            "whether other regions lost their leader at the same time",
        ),
    ),
    fault="cut-all",
)

TWO_LEADERS = decided(
    alerts.TWO_LEADERS,
    group=Group.QUORUM,
    fallback=Fallback(
        expr="sum by (cluster, region) (outrider:server_leads) > 1",
        why="Two leaders at once mean that the servers have split into two clusters. `for` is longer than a former"
        " leader can still look like one.",
        onset=budget.FROZEN,
        wait=15.0,
        scrapes=budget.RANGE_SCRAPES + 0.5,
        keep_seconds=30.0,
    ),
    onset=budget.SCRAPE,
    promise=Promise(35, without_serve=56),
    hold_why="After a failover, the former leader can still look like a leader for two scrapes.",
    title="Two leaders",
    summary="Nomad cluster $cluster has two leaders in region $region.",
    description=f"""
    Run `nomad operator raft list-peers -address SERVER_URL` for each server, and compare the output.
    {cause_or("Several servers act as leader at the same time.")} This has lasted longer than a normal failover. Either
    the servers have formed two separate clusters, or an old leader has not stepped down. Both leaders accept changes,
    and one leader's changes will be lost.
    """,
    dashboard=RAFT,
    panels=(
        "Server state",
        "Raft term",
    ),
    see_also=(Also(FLEET, ("Leader by region",), "the names of both leaders"),),
    no_fault="The drill cannot produce two leaders: the old leader steps down within its lease.",
)

AT_RISK = decided(
    alerts.AT_RISK,
    group=Group.VOTERS,
    fallback=Fallback(
        expr="""
        (outrider:failure_tolerance or outrider:servers_up - outrider:servers_quorum) <= 0
        and outrider:servers_expected > 2
        """,
        why="The region tolerates no further failure. Without a leader, the servers that answer count, so the alert goes"
        " on firing when the quorum is lost. One or two servers never tolerate a failure.",
        onset=budget.JUDGED,
        keep_seconds=5.0,
    ),
    onset=probed(),
    promise=Promise(66),
    hold_why="Longer than a restart. A server that left and rejoined also has no vote for 20 to 33 s. With more than three"
    " voters, `serve` waits 10 s less, so that the alert fires before autopilot removes the dead servers.",
    keep_firing_seconds=KEPT_SECONDS,
    title="Quorum at risk",
    # The fall-back also fires without a quorum, and can precede the page. So no text may say that the quorum holds.
    summary="Nomad cluster $cluster has too few healthy servers in region $region.",
    description=f"""
    Bring the missing server back. If you removed the server on purpose, lower `expected_servers` instead.
    {cause_or("If most servers are down, the quorum is already lost.")} The region tolerates no further failure. Without
    a quorum, Nomad cannot schedule work or accept changes.
    """,
    dashboard=CLUSTER,
    panels=(
        "Failures tolerated",
        "Servers alive",
        "Server state",
    ),
    see_also=(Also(FLEET, ("Regions at risk",), "whether other regions are at risk too"),),
    silenced_by=(*OUTAGE, "NomadZoneDown"),
    fault="kill-leader",
)

SHRUNK = decided(
    alerts.SHRUNK,
    group=Group.VOTERS,
    fallback=Fallback(
        expr="""
        outrider:voters_healthy - outrider:failure_tolerance < outrider:servers_quorum
        and outrider:servers_expected > 2
        """,
        why="Autopilot removes dead servers, and the cluster then counts as healthy with a smaller majority. The removed"
        " servers can form a second cluster if they come back with their old data.",
        onset=Onset(scrapes=1, seconds=budget.AUTOPILOT_SECONDS),
        keep_seconds=30.0,
    ),
    onset=probed(LIST_SECONDS),
    promise=Promise(94, without_serve=62),
    special=Special(waits_for_other_groups=False),
    hold_why="Longer than a restart of servers that left the cluster gracefully.",
    keep_firing_seconds=KEPT_SECONDS,
    title="Cluster shrunk",
    summary="Nomad cluster $cluster has fewer servers than expected in region $region.",
    description=f"""
    Bring the dead servers back. If you shut them down on purpose, lower `expected_servers` instead. {CAUSE} Autopilot
    has removed the dead servers from the cluster, so the cluster tolerates fewer failures.
    """,
    dashboard=CLUSTER,
    panels=(
        "Servers and quorum",
        On(RAFT, "Voters and quorum"),
        On(RAFT, "Healthy voters"),
    ),
    silenced_by=(*OUTAGE, "NomadZoneDown"),
    fault="kill-minority",
)

SERVER_DOWN = decided(
    alerts.SERVER_DOWN,
    group=Group.SERVERS,
    fallback=Fallback(
        expr='max by (cluster, region, instance, datacenter) (up{role="server"}) == 0 or outrider:server_vanished',
        why="A server has not answered Prometheus for longer than a restart, or has left service discovery.",
        onset=budget.GONE,
        scrapes=4.0,
    ),
    onset=probed(_GOSSIP_SECONDS),
    promise=Promise(215, without_serve=150),
    special=Special(waits_for_other_groups=False),
    hold_why="Lets NomadQuorumAtRisk or NomadClusterShrunk fire first. Autopilot takes up to 67 s to remove a dead server.",
    keep_firing_seconds=KEPT_SECONDS,
    title="Server $instance is down",
    summary="Nomad server $instance of cluster $cluster is down.",
    description=f"""
    Bring this server back before another one fails. {cause_or("Prometheus cannot scrape the server.")}
    """,
    dashboard=CLUSTER,
    panels=(
        "Server state",
        On(TELEMETRY, "Target availability"),
    ),
    see_also=(
        Also(CLUSTER, ("Server memory usage",), "whether the server ran out of memory"),
        Also(CLUSTER, ("Clients down",), "whether clients failed too, as when a rack or a network fails"),
    ),
    silenced_by=(*OUTAGE, "NomadZoneDown", "NomadQuorumAtRisk", "NomadClusterShrunk"),
    fault="kill-leader",
)

SERVER_UNHEALTHY = decided(
    alerts.SERVER_UNHEALTHY,
    group=Group.VOTERS,
    fallback=Fallback(
        expr="""
        outrider:autopilot_healthy == 0
        or (
          outrider:failure_tolerance < outrider:servers_expected - outrider:servers_quorum
          and outrider:servers_up >= outrider:servers_expected
        )
        """,
        why="Autopilot reports an unhealthy server. Or all servers answer, but one of them has no vote.",
        onset=budget.JUDGED,
        scrapes=7.0,
    ),
    onset=probed(LIST_SECONDS),
    promise=Promise(264, without_serve=241),
    hold_why="Lets the alerts about a dead server or slow followers fire first. A new server also has no vote until"
    " it has been stable for ten seconds.",
    keep_firing_seconds=KEPT_SECONDS,
    title="Cluster unhealthy",
    summary="A Nomad server is unhealthy or is not a voter (cluster $cluster, region $region).",
    description=f"""
    Run `nomad operator api /v1/operator/autopilot/health` to find the server.
    {cause_or("That server answers too slowly, lags behind or is not a voter.")} The region tolerates fewer failures
    than it should.
    """,
    dashboard=RAFT,
    panels=(
        "Autopilot health",
        "Replication lag",
        "Time since last leader contact",
    ),
    see_also=(Also(RAFT, ("Elections started",), "whether a server keeps starting elections that it cannot win"),),
    silenced_by=(
        *OUTAGE,
        "NomadZoneDown",
        "NomadQuorumAtRisk",
        "NomadClusterShrunk",
        "NomadServerDown",
        "NomadFollowersSlow",
    ),
    fault="cut-leader",
)

EXPECTED_OUTDATED = AlertSpec(
    alert="NomadExpectedServersOutdated",
    group=Group.SERVERS,
    why="The alerts about the quorum compute the majority from `expected_servers`, so that setting must be right."
    " Servers without a vote do not count, but only `serve` knows them.",
    expr="""
    outrider:servers_up > outrider:servers_expected
    unless max by (cluster, region) (outrider_raft_voters) <= outrider:servers_expected
    """,
    onset=budget.SCRAPE,
    promise=Promise(620),
    hold_seconds=600.0,
    hold_why="A new server runs for a while beside the server that it replaces.",
    special=Special(hold_is_stated=True),
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} has more servers than expected in region {{ $labels.region }}.",
    description="""
    Raise `expected_servers` in outrider.yaml and run `outrider build`. The region has {{ $value }} running servers, but
    `expected_servers` is set to a lower number. The extra servers have been up for longer than $hold. Until you raise
    the setting, the quorum alerts will fire too late.
    """,
    dashboard=FLEET,
    panels=(
        "Region status",
        "Failures tolerated by region",
    ),
    fault="expected-size-outdated",
)

COUNT_UNWISE = AlertSpec(
    alert="NomadServerCountUnwise",
    group=Group.SERVERS,
    why="An even number of servers tolerates no more failures than one server less. `and` keeps the number of servers"
    " as the value.",
    expr="""
    outrider:servers_expected and outrider:servers_expected % 2 == 0
    or
    outrider:servers_expected > $most
    """,
    onset=budget.NOTHING,
    promise=Promise(10),
    hold_why="The alert depends only on the settings.",
    numbers=(
        Number(
            name="most",
            default=7.0,
            unit=Unit.COUNT,
            least=3.0,
            why="Nomad recommends three or five servers, and seven at most.",
        ),
    ),
    severity=Severity.INFO,
    summary="Nomad is configured for an even number of servers, or for too many (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Run three or five servers. Region {{ $labels.region }} is configured for {{ $value }} servers. An even number of
    servers does not improve fault tolerance. For example, four servers tolerate no more failures than three. With more than
    $most servers, writes are slower.
    """,
    dashboard=FLEET,
    panels=(
        "Region status",
        "Failures tolerated by region",
    ),
    no_fault="It never notifies.",
)

_FAILED_CONNECTIONS = Onset(scrapes=1, seconds=30.0)
"""Up to 10 s until the first attempt, three more at intervals of 5 s, and the timeout of the last."""
# At its default log level, Nomad may log nothing when it cannot accept a connection.
_UNBLOCK = (
    "Compare Nomad's open files (ls /proc/PID/fd | wc -l) with its limit (prlimit --pid PID --nofile). If it is at the"
    " limit, raise that with prlimit, which needs no restart. Otherwise check the firewall."
)
_NO_BLOCKING_FAULT = "The drill does not change the resource limits of an agent."

CONNECTIONS_BLOCKED = decided(
    alerts.CONNECTIONS_BLOCKED,
    group=Group.VOTERS,
    special=Special(waits_for_other_groups=False, suggests_why=False),
    onset=_FAILED_CONNECTIONS,
    promise=Promise(50),
    hold_why="Lets the last server that accepts connections miss a probe or two.",
    title="Nomad accepts no new connections",
    summary="Nomad cluster $cluster accepts no new connections in region $region.",
    description=f"""
    {_UNBLOCK} {CAUSE}
    Nomad still has a leader, and answers on open connections. Commands, deployments and the web UI fail.
    """,
    dashboard=CLUSTER,
    panels=("Server state", On(TELEMETRY, "File descriptor usage")),
    no_fault=_NO_BLOCKING_FAULT,
)

SERVER_BLOCKED = decided(
    alerts.SERVER_BLOCKED,
    group=Group.SERVERS,
    special=Special(waits_for_other_groups=False),
    onset=_FAILED_CONNECTIONS,
    promise=Promise(75),
    hold_why="Lets NomadConnectionsBlocked fire instead if all servers fail together.",
    title="Server $instance accepts no new connections",
    summary="Nomad server $instance of cluster $cluster accepts no new connections.",
    description=f"""
    {_UNBLOCK} {CAUSE}
    The server still answers on open connections, and Nomad has a leader. Commands that ask this server fail.
    """,
    dashboard=CLUSTER,
    panels=("Server state", On(TELEMETRY, "File descriptor usage")),
    no_fault=_NO_BLOCKING_FAULT,
)

ALERTS = (
    QUORUM_LOST,
    NO_LEADER,
    TWO_LEADERS,
    CONNECTIONS_BLOCKED,
    AT_RISK,
    SHRUNK,
    SERVER_DOWN,
    SERVER_BLOCKED,
    SERVER_UNHEALTHY,
    EXPECTED_OUTDATED,
    COUNT_UNWISE,
)
"""The most serious first."""
