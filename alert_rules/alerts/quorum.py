"""Alerts about the leader and the quorum of a region.

`outrider serve` decides most of them, and Nomad's own metrics are the fall-back. The expected number of servers comes
from the settings, because any measured number shrinks with each loss.
"""

from dataclasses import replace

from alert_rules.choices.settings import Severity
from alert_rules.model import budget
from alert_rules.model.budget import Onset
from alert_rules.model.fallback import Fallback, Yield
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Recorded
from alert_rules.model.spec import KEPT_SECONDS, OUTAGE, AlertSpec, Context, Number, Special, Wording, decided
from alert_rules.queries import series as recorded
from alert_rules.recording.evidence import SCRAPED, UNCOUNTED_LEADER, current, nested
from alert_rules.texts.causes import CAUSE, cause_or
from alert_rules.texts.views import CLUSTER, FLEET, RAFT, TELEMETRY, Also, On
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit
from telemetry.cluster import servers as verdicts
from telemetry.exporting.polling.probes import PROBE_SECONDS
from telemetry.nomad.source import LIST_SECONDS

_SMALL = 2
"""A cluster with at most this many servers loses quorum whenever a server restarts."""
_CONFIRM_SECONDS = 5.0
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

_UNWITNESSED = Recorded(
    recorded.SERVERS_AND_EXPORTER_GONE,
    Group.SERVERS,
    """
    group by (cluster, region) (
      outrider:servers_expected * $gap_seconds > 0
      and on (cluster, region) present_over_time(outrider_verdict_unknown[1d])
      unless on (cluster, region) outrider_verdict_unknown == 0
      unless count by (cluster, region) (max_over_time(up{role="server"}[$window]) == 1) > outrider:servers_expected / 2
      and present_over_time(outrider:servers_expected[90s] offset 2m)
    )
    or 0 * outrider:servers_expected
    """,
    "Without remote write, `* 0 > 0` turns this rule off."
    " A scraper that dies with its host reports no failure. A back end that was down itself gets two minutes to receive"
    " samples again.",
)
_TOO_FEW = "outrider:servers_up < outrider:servers_quorum"
_ONLY_UNSCRAPED = "(outrider:servers_up == 0 and outrider:clients_connected > 0)"


def probed(seconds: float = 0.0) -> Onset:
    """Return the onset of a probe-based finding: *seconds* plus the time to detect a hung server."""
    return Onset(scrapes=1, seconds=2 * PROBE_SECONDS + budget.EXPORTER_SECONDS + seconds)


def _outage(context: Context) -> Onset:
    """Return how long a lost quorum goes unseen. In a small cluster a restart must be over first."""
    onset = budget.OUTAGE.plus(seconds=budget.effective_hold_seconds(_CONFIRM_SECONDS, context.times))
    if context.settings.smallest_region > _SMALL:
        return onset
    return onset.plus(seconds=budget.restart_seconds(context.times))


def _verdict_on_leader(context: Context) -> Onset:
    """Return how long the exporter waits for a leader."""
    return probed(verdicts.FAILOVER_SECONDS if context.settings.smallest_region > _SMALL else verdicts.SMALL_SECONDS)


def _removal_seconds(context: Context) -> float:
    """Return how long the fall-back waits for autopilot to remove dead servers. With three servers it is 0."""
    is_large = any(region.expected_servers > _SMALL + 1 for region in context.settings.regions)
    return context.numbers["removal"] if is_large else 0.0


def _leaderless(context: Context) -> Onset:
    """Return how long a lost leader goes unseen where only counters show it."""
    if context.settings.smallest_region > _SMALL:
        return budget.FROZEN.plus(seconds=context.numbers["patience"])
    return budget.FROZEN.plus(seconds=budget.restart_seconds(context.times))


QUORUM_LOST = decided(
    alerts.QUORUM_LOST,
    group=Group.QUORUM,
    special=Special(waits_for_other_groups=False, suggests_why=False, with_one_server=_ONLY_SERVER_DOWN),
    fallback=Fallback(
        condition=f"""
        (
          {_TOO_FEW}
          and outrider:leader_signals == 0
          and on (cluster, region) outrider:server_up
          and on (cluster, region) {SCRAPED}
          unless {current("outrider:region_forms")}
          unless {_ONLY_UNSCRAPED}
          and (outrider:servers_expected > 2 or max_over_time(outrider:servers_up[$restart]) < outrider:servers_quorum)
        )
        or outrider:servers_and_exporter_gone == 1
        """,
        why="If a server has a leader, or clients reach the servers, only the scrapes fail: NomadMetricsMissing reports"
        " that. A new region gets time to form. One or two servers lose their quorum with any restart, so the rule"
        " waits for a restart there.",
        onset=_outage,
        steps=(_UNWITNESSED,),
        wait_seconds=_CONFIRM_SECONDS,
        yields_to=Yield(alerts.NO_LEADER),
        # A former leader's series linger for a minute. Keep firing until then, or the inhibited alerts would notify.
        stays=f"""
        ({_TOO_FEW} and outrider:leader_signals == 0 unless {_ONLY_UNSCRAPED})
        or (max_over_time(outrider:quorum_lost_by_metrics[62s]) == 1 and on (cluster, region) {SCRAPED})
        """,
    ),
    onset=_verdict_on_leader,
    promise=Promise(27, direct=20, direct_from_servers=3),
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
    route_of_release="0.4",
)

NO_LEADER = decided(
    alerts.NO_LEADER,
    group=Group.QUORUM,
    special=Special(waits_for_other_groups=False, with_one_server=_ONLY_SERVER_LEADERLESS),
    fallback=Fallback(
        condition=f"""
        outrider:leader_signals == 0
        and on (cluster, region) outrider:server_up
        and on (cluster, region) {SCRAPED}
        unless {current("outrider:region_forms")}
        unless (outrider:servers_blind > 0 and outrider:servers_blind == outrider:servers_up)
        unless on (cluster, region) (
          {nested(UNCOUNTED_LEADER, 6)}
          unless on (cluster, region) present_over_time(nomad_raft_rpc_processHeartbeat_count[$window])
        )
        unless {_ONLY_UNSCRAPED}
        and (
            (outrider:leaderless_seconds >= $contact and outrider:servers_expected > 2)
          or
            (max_over_time(outrider:leader_signals[$patience]) == 0 and outrider:servers_expected > 2)
          or
            max_over_time(outrider:leader_signals[$restart]) == 0
        )
        """,
        why="The wait is shorter if a server exports its time without a leader. The wait is longer with only Raft"
        " counters, which can stand still for a moment. NomadMetricsMissing reports servers whose Raft series are"
        " missing.",
        onset=_leaderless,
        yields_to=Yield(alerts.QUORUM_LOST, f"{_TOO_FEW} or outrider:quorum_lost_fallback == 1"),
        stays="""
        (outrider:leader_signals == 0 unless outrider:servers_blind > 0)
        or max_over_time(outrider:no_leader_by_metrics[$window]) == 1
        """,
    ),
    onset=_verdict_on_leader,
    promise=Promise(38),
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
    route_of_release="0.4",
)

TWO_LEADERS = decided(
    alerts.TWO_LEADERS,
    group=Group.QUORUM,
    fallback=Fallback(
        condition=f"count by (cluster, region) {current('outrider:leader')} > 1",
        why="Two leaders at once mean that the servers have split into two clusters.",
        onset=budget.SCRAPE,
    ),
    onset=budget.SCRAPE,
    promise=Promise(35),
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
    route_of_release="0.4",
)

AT_RISK = decided(
    alerts.AT_RISK,
    group=Group.VOTERS,
    fallback=Fallback(
        condition="""
        outrider:servers_up
        and outrider:servers_expected > 2
        and on (cluster, region) outrider:server_up
        and outrider:no_failure_tolerated == 1
        unless outrider:rolling_restart == 1
        """,
        why="One or two servers never tolerate a failure, so they are never at risk. In a rolling restart, each server's "
        "restart resets `for`.",
        onset=lambda context: replace(budget.JUDGED, rare_seconds=_removal_seconds(context)),
        rests_on=recorded.VOTERS_HEALTHY.name,
        steps=(
            Recorded(
                recorded.NO_FAILURE_TOLERATED,
                Group.VOTERS,
                """
                group by (cluster, region) (
                  (outrider:failure_tolerance == 0 unless outrider:voters_healthy > 2)
                  or max_over_time(outrider:failure_tolerance[$removal]) == 0
                  or (
                    outrider:servers_up <= outrider:servers_quorum
                    and max_over_time(outrider:servers_up[$bridge]) >= outrider:servers_quorum
                    unless outrider:failure_tolerance
                  )
                )
                or 0 * outrider:servers_expected
                """,
                "With three or more healthy voters, the rule waits for autopilot to remove the dead ones. Without a"
                " leader, the servers that answer count.",
            ),
            Recorded(
                recorded.ROLLING_RESTART,
                Group.VOTERS,
                """
                group by (cluster, region) (
                  (outrider:server_up == 0 and max_over_time(outrider:server_up[$turn]) == 1)
                  and on (cluster, region) (
                    outrider:server_up == 1 and min_over_time(outrider:server_up[$window]) == 0
                    unless on (cluster, region, instance) changes(process_start_time_seconds{role="server"}[$mean]) == 0
                  )
                )
                or 0 * outrider:servers_expected
                """,
            ),
        ),
    ),
    onset=probed(),
    promise=Promise(66, large_without_serve=141),
    hold_why="Longer than a restart. A server that left and rejoined also has no vote for 20 to 33 s. With more than three"
    " voters, `serve` waits 10 s less, so that the alert fires before autopilot removes the dead servers.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(
        Number(
            name="removal",
            default=alerts.AT_RISK.numbers["removal"],
            unit=Unit.SECONDS,
            least=0.0,
            most=600.0,
            is_window=True,
            why="Applies without `serve`, to more than three servers. Gossip declares a dead server failed after 37 to 66 s,"
            " and then autopilot removes it.",
        ),
    ),
    title="Quorum at risk",
    summary="Nomad cluster $cluster cannot lose another server in region $region.",
    description=f"""
    Bring the missing server back. If you removed the server on purpose, lower `expected_servers` instead.
    {CAUSE} If one more server fails, the quorum is lost, and Nomad cannot schedule work or accept changes.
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
    route_of_release="0.4",
)

SHRUNK = decided(
    alerts.SHRUNK,
    group=Group.VOTERS,
    fallback=Fallback(
        condition="""
        outrider:voters_quorum < outrider:servers_quorum
        and outrider:servers_expected > 2
        and outrider:voters_quorum > 0
        """,
        why="Autopilot removes dead servers, and the cluster then counts as healthy with a smaller majority. The removed"
        " servers can form a second cluster if they come back with their old data.",
        onset=Onset(scrapes=1, seconds=budget.AUTOPILOT_SECONDS),
        rests_on=recorded.VOTERS_HEALTHY.name,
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
    route_of_release="0.4",
)

SERVER_DOWN = decided(
    alerts.SERVER_DOWN,
    group=Group.SERVERS,
    fallback=Fallback(
        condition=f"""
        {current('up{role="server"}')} == 0
        unless on (cluster, region, instance) outrider:server_left
        unless on (cluster, region) {current("outrider:region_forms")}
        unless on (cluster, region) min_over_time(outrider:voters_healthy[$window]) >= outrider:servers_expected
        unless on (cluster, region) ({_TOO_FEW} and outrider:leader_signals > 0 unless outrider:failure_tolerance)
        unless on (cluster, region) {_ONLY_UNSCRAPED}
        """,
        why="A server that left the cluster gracefully is not down. NomadQuorumAtRisk fires if the region needs that"
        " server. `for` does not run while the region is forming, so that a page about its quorum comes first."
        " NomadMetricsMissing reports servers that only Prometheus cannot reach.",
        onset=budget.GONE,
    ),
    onset=probed(_GOSSIP_SECONDS),
    promise=Promise(215, without_serve=150),
    special=Special(waits_for_other_groups=False),
    hold_why="Lets NomadQuorumAtRisk or NomadClusterShrunk fire first. Autopilot takes up to 67 s to remove a dead server.",
    keep_firing_seconds=KEPT_SECONDS,
    title="Server $instance is down",
    summary="Nomad server $instance of cluster $cluster is down.",
    description=f"""
    Bring this server back before another one fails. {cause_or("Prometheus cannot scrape the server.")} The other
    servers of the region still have a quorum.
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
    route_of_release="0.4",
)

SERVER_UNHEALTHY = decided(
    alerts.SERVER_UNHEALTHY,
    group=Group.VOTERS,
    fallback=Fallback(
        condition="""
        outrider:failure_tolerance
        and outrider:servers_expected > 1
        and (
            outrider:autopilot_healthy == 0
          or
            (
              outrider:servers_up >= outrider:servers_expected
              and outrider:failure_tolerance < outrider:servers_expected - outrider:servers_quorum
            )
        )
        """,
        why="Autopilot reports an unhealthy server. Or all servers answer, but the leader tolerates fewer failures than"
        " their number allows.",
        onset=budget.JUDGED,
        rests_on=recorded.VOTERS_HEALTHY.name,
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
    route_of_release="0.4",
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
    route_of_release="0.4",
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
    route_of_release="0.4",
)

ALERTS = (
    QUORUM_LOST,
    NO_LEADER,
    TWO_LEADERS,
    AT_RISK,
    SHRUNK,
    SERVER_DOWN,
    SERVER_UNHEALTHY,
    EXPECTED_OUTDATED,
    COUNT_UNWISE,
)
"""The most serious first."""
