"""The relay's fall-backs for the leader and the quorum."""

from dataclasses import replace

from alert_rules.model import budget
from alert_rules.model.budget import SMALL_REGION, Context, Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.relay.evidence import SCRAPED, UNCOUNTED_LEADER, current, nested
from alert_rules.relay.fallback import RecordedFallback, Yield
from telemetry.alerting import alerts

_CONFIRM_SECONDS = 5.0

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


def _outage(context: Context) -> Onset:
    """Return how long a lost quorum goes unseen. In a small cluster a restart must be over first."""
    onset = budget.OUTAGE.plus(seconds=budget.effective_hold_seconds(_CONFIRM_SECONDS, context.times))
    if context.settings.smallest_region > SMALL_REGION:
        return onset
    return onset.plus(seconds=budget.restart_seconds(context.times))


def _removal_seconds(context: Context) -> float:
    """Return how long the fall-back waits for autopilot to remove dead servers. With three servers it is 0."""
    is_large = any(region.expected_servers > SMALL_REGION + 1 for region in context.settings.regions)
    return context.numbers["removal"] if is_large else 0.0


def _leaderless(context: Context) -> Onset:
    """Return how long a lost leader goes unseen where only counters show it."""
    if context.settings.smallest_region > SMALL_REGION:
        return budget.FROZEN.plus(seconds=context.numbers["patience"])
    return budget.FROZEN.plus(seconds=budget.restart_seconds(context.times))


QUORUM_LOST = RecordedFallback(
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
)

NO_LEADER = RecordedFallback(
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
)

TWO_LEADERS = RecordedFallback(
    condition=f"count by (cluster, region) {current('outrider:leader')} > 1",
    why="Two leaders at once mean that the servers have split into two clusters.",
    onset=budget.SCRAPE,
)

AT_RISK = RecordedFallback(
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
)

SHRUNK = RecordedFallback(
    condition="""
    outrider:voters_quorum < outrider:servers_quorum
    and outrider:servers_expected > 2
    and outrider:voters_quorum > 0
    """,
    why="Autopilot removes dead servers, and the cluster then counts as healthy with a smaller majority. The removed"
    " servers can form a second cluster if they come back with their old data.",
    onset=Onset(scrapes=1, seconds=budget.AUTOPILOT_SECONDS),
    rests_on=recorded.VOTERS_HEALTHY.name,
)

SERVER_DOWN = RecordedFallback(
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
)

SERVER_UNHEALTHY = RecordedFallback(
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
)

FALLBACKS = {
    alerts.QUORUM_LOST: QUORUM_LOST,
    alerts.NO_LEADER: NO_LEADER,
    alerts.TWO_LEADERS: TWO_LEADERS,
    alerts.AT_RISK: AT_RISK,
    alerts.SHRUNK: SHRUNK,
    alerts.SERVER_DOWN: SERVER_DOWN,
    alerts.SERVER_UNHEALTHY: SERVER_UNHEALTHY,
}
