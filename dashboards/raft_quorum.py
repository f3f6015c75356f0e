"""Raft and gossip between the servers: leadership, log, replication, snapshots and members."""

from alert_rules.alerts.raft import LAGGING, LOG_GROWING, SATURATED
from alert_rules.choices.settings import RuleSettings
from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Color, Dashboard, Limit, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLUSTER,
    LEADERS_NOTE,
    LED,
    OF_REGION,
    OF_SERVERS,
    PICKED,
    REGION,
    SERVER,
    WHERE,
    alert_notes,
    mean,
    running_mean,
    with_names,
)
from dashboards.shared import (
    NEEDS_OURS,
    commit_latency,
    elections_started,
    elections_won,
    last_contact,
    leases_lost,
    server_state,
)
from dashboards.state import unless_outage
from telemetry.catalogue.metric import Unit

_MINE = f"{WHERE}, {PICKED}"


def _counted(entries: float, settings: RuleSettings) -> float:
    """Return *entries* unchanged. This skips the panel's unit check: a difference of Raft indexes is a count."""
    del settings
    return entries


def _of_servers(series: str) -> str:
    return f"{mean(series, _MINE)} {OF_SERVERS}"


_WHO = Row(
    "Leadership",
    (
        critical_alerts(WHERE),
        server_state(_MINE, 24, 7),
        elections_won(8),
        leases_lost(8),
        elections_started(_MINE, 8),
        Panel(
            title="Voters and quorum",
            description=(
                "Voters that can fail, and the quorum of the voters and of the expected servers. If the two differ, "
                "a server has left the cluster: add it back."
            ),
            series=(
                Series(f"outrider:failure_tolerance{{{WHERE}}}", "failures tolerated"),
                Series(f"outrider:voters_quorum{{{WHERE}}}", "quorum of voters"),
                Series(f"outrider:servers_quorum{{{WHERE}}}", "quorum of expected servers"),
            ),
            when_empty="no leader",
            width=12,
        ),
        Panel(
            title="Autopilot health",
            description=(
                "Whether autopilot considers all servers healthy. If not, `nomad operator autopilot health` names "
                "the server and the reason."
            ),
            kind=PanelKind.STATE_TIMELINE,
            series=(Series(unless_outage(f"outrider:autopilot_healthy{{{WHERE}}}", WHERE), "autopilot"),),
            words=((0, "unhealthy", Color.BAD), (1, "healthy", Color.GOOD)),
            when_empty="no leader",
            width=12,
        ),
    ),
)

_LOG = Row(
    "Raft log",
    (
        last_contact(),
        commit_latency(),
        Panel(
            title="Raft thread saturation",
            description=(
                "Share of time that the busier Raft thread of each server is working. Above the line, heartbeats "
                "and votes are delayed: give the server more CPU."
            ),
            series=(Series(f"outrider:raft_busy_ratio{{{_MINE}}}", "{{instance}}"),),
            limits=(Limit(SATURATED, "share"),),
        ),
        Panel(
            title="Replication lag",
            description=(
                "Log entries that each server has not applied yet. If a line stays above the limit or keeps "
                "growing, check the disk, CPU and network of that server."
            ),
            series=(Series(f"outrider:raft_lag_entries{{{_MINE}}}", "{{instance}}"),),
            limits=(Limit(LAGGING, "entries"),),
        ),
        Panel(
            title="Raft log index",
            description=(
                "Last and applied log index of each server. If one server stays behind, check its disk and network; "
                "if no line rises, the cluster accepts no changes."
            ),
            series=(
                Series(f"nomad_raft_lastIndex{{{_MINE}}} {OF_SERVERS}", "{{instance}} last"),
                Series(f"nomad_raft_appliedIndex{{{_MINE}}} {OF_SERVERS}", "{{instance}} applied"),
            ),
        ),
        Panel(
            title="Apply latency",
            description=(
                "Mean time to apply committed entries to the state. If one server is much slower than the others, "
                "give it more CPU."
            ),
            unit=Unit.MILLISECONDS,
            series=(Series(_of_servers("nomad_raft_fsm_apply"), "{{instance}}"),),
            when_empty="nothing applied",
        ),
    ),
)


def _to_followers(series: str) -> tuple[Series, Series]:
    """Return the mean of *series* by follower. Each follower keeps one line across leader changes."""
    # A member's name in gossip ends with its region.
    members, without_region = f"outrider_autopilot_member{{{WHERE}}}", "(.+?)([.][^.]+)?"
    return with_names(f"{running_mean(series, WHERE)} {LED}", "peer_id", members, "member", without_region)


_REPLICATION = Row(
    "Replication",
    (
        Panel(
            title="Heartbeat latency by follower",
            description=(
                "Mean round trip of the leader's heartbeats to each follower; without `serve`, `nomad operator raft "
                "list-peers` has the name for each ID. If one is slow, check that follower; if all are slow, check the "
                "leader."
            ),
            unit=Unit.MILLISECONDS,
            series=_to_followers("nomad_raft_replication_heartbeat"),
            when_empty="no followers or no leader",
        ),
        Panel(
            title="Replication latency by follower",
            description=(
                "Mean time to replicate log entries to each follower, its disk write included; names need `serve`. If one is "
                "slow, check its disk and network."
            ),
            unit=Unit.MILLISECONDS,
            series=_to_followers("nomad_raft_replication_appendEntries_rpc"),
            when_empty="no writes",
        ),
        Panel(
            title="Log write latency by follower",
            description=(
                "Mean time that each follower takes to write log entries to disk. If it takes tens of milliseconds, "
                "move the server to a faster disk."
            ),
            unit=Unit.MILLISECONDS,
            series=(Series(_of_servers("nomad_raft_rpc_appendEntries_storeLogs"), "{{instance}}"),),
            when_empty="nothing stored",
        ),
    ),
)

_SNAPSHOTS = Row(
    "Snapshots and gossip",
    (
        Panel(
            title="Snapshot duration",
            description=(
                "Duration of each Raft snapshot. If snapshots take minutes, or stop while the log grows, check the "
                "disk of the server."
            ),
            unit=Unit.MILLISECONDS,
            series=(Series(_of_servers("nomad_raft_snapshot_takeSnapshot"), "{{instance}}"),),
            when_empty="none recently",
        ),
        Panel(
            title="Gossip members",
            description=(
                "Cluster members by state, as each server sees them; values are up to two minutes old. If servers "
                "disagree for ten minutes, check port 4648 (TCP and UDP) between them."
            ),
            series=(
                Series(f"nomad_memberlist_node_instances{{{_MINE}}} > 0 {OF_SERVERS}", "{{instance}} {{node_state}}"),
            ),
            when_empty="no recent data",
        ),
        Panel(
            title="Gossip member changes",
            description=(
                "Members that failed, left or flapped, as each server saw it. If members flap, look for lost UDP "
                "packets and overloaded hosts."
            ),
            series=(
                Series(f"nomad_serf_member_failed{{{_MINE}}} {OF_SERVERS}", "failed, seen by {{instance}}"),
                Series(f"nomad_serf_member_left{{{_MINE}}} {OF_SERVERS}", "left, seen by {{instance}}"),
                Series(f"nomad_serf_member_flap{{{_MINE}}} {OF_SERVERS}", "flapped, seen by {{instance}}"),
            ),
            when_empty="none",
        ),
    ),
)

_OURS = Row(
    "Voters, terms and log size",
    (
        Panel(
            title="Raft term",
            description=(
                "Raft term of each server. If one server's term runs ahead, it cannot reach the others: check its "
                "network."
            ),
            series=(Series(f"max by (server) (outrider_raft_term{{{WHERE}}})", "{{server}}"),),
            when_empty=NEEDS_OURS,
        ),
        Panel(
            title="Healthy voters",
            description=(
                "Voters in contact with the leader, and all voters. Check the hosts and the network of those that "
                "are missing."
            ),
            series=(
                Series(f"outrider:voters_healthy{{{WHERE}}}", "healthy"),
                Series(f"max(outrider_raft_voters{{{WHERE}}})", "voters"),
            ),
            when_empty="no leader",
        ),
        Panel(
            title="Time since last leader contact",
            description=(
                "Time since each server last heard from the leader. If a line keeps rising, check the network of "
                "that server."
            ),
            series=(Series(f"outrider:own_contact_seconds{{{_MINE}}}", "{{instance}}"),),
            when_empty=NEEDS_OURS,
        ),
        Panel(
            title="Log entries since last snapshot",
            description=(
                "Log entries written since the last snapshot. Above the line snapshots fail: check the disk space "
                "and the log of the server."
            ),
            series=(Series(f"max by (server) (outrider_raft_log_entries{{{WHERE}}})", "{{server}}"),),
            limits=(Limit(LOG_GROWING, "entries", at=_counted),),
            when_empty=NEEDS_OURS,
            width=12,
        ),
        Panel(
            title="Raft thread delay",
            description=(
                "Longest recent delay of the Raft thread of each server. If it reaches 100 ms, give the host more "
                "CPU, or the servers will elect a new leader."
            ),
            series=(
                Series(f"outrider_raft_tick_lateness_seconds{{{_MINE}}} {OF_SERVERS}", "{{instance}}"),
                Series(
                    f"outrider_gc_longest_pause_seconds{{{_MINE}}} {OF_SERVERS}",
                    "{{instance}} longest garbage collection",
                ),
            ),
            when_empty="needs Outrider's agent",
            width=12,
        ),
    ),
    is_ours=True,
)

_ROWS = (_WHO, _LOG, _REPLICATION, _SNAPSHOTS, _OURS)

RAFT_QUORUM = Dashboard(
    view=views.RAFT,
    description="Leadership, log, replication and gossip of the servers of one region.",
    choices=(CLUSTER, REGION, SERVER),
    notes=(*alert_notes(OF_REGION, rows=_ROWS), LEADERS_NOTE),
    rows=_ROWS,
)
