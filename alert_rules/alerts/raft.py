"""Alerts about Raft: elections, leases, commits, logs and threads."""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Part
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec, Context, Number, Special, Wording
from alert_rules.recording.phrases import mean, own
from alert_rules.recording.servers import RAFT_BUSY
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import CLUSTER, RAFT, REVIEW, Also
from telemetry.alerting.alerts import OUTAGE
from telemetry.catalogue.metric import Unit


def _mean(context: Context) -> Onset:
    return budget.over(context.settings.windows.mean_seconds)


FLAPPING = AlertSpec(
    alert="NomadLeaderFlapping",
    group=Group.ELECTIONS,
    why="A rolling restart can cause one election for each server, so the limit is at least the number of servers.",
    expr="outrider:elections > clamp_min(outrider:servers_expected, $elections)",
    onset=budget.EVENT,
    promise=Promise(110),
    hold_seconds=90.0,
    hold_why="Lets the alerts about an outage or lost leases fire first.",
    numbers=(
        Number(
            name="elections",
            default=4.0,
            unit=Unit.COUNT,
            least=1.0,
            why="Counted within windows.events. The default allows a rolling restart of three servers and one failover."
            " The count must also exceed the number of servers.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} keeps changing its leader in region {{ $labels.region }}.",
    description="""
    Check the servers for slow disks, high load and packet loss. There were {{ $value }} leader elections within
    $events. A rolling restart would not cause that many. Each election stops writes and scheduling for a few seconds.
    """,
    dashboard=REVIEW,
    panels=(
        "Elections won",
        "Server state",
        "Elections started",
    ),
    see_also=(
        Also(
            CLUSTER,
            (
                "Leader last contact",
                "Commit latency",
            ),
            "whether the cause is a slow network or slow disks",
        ),
        Also(REVIEW, ("Pending and firing alerts",), "which alert fired first"),
        Also(CLUSTER, ("Leader uptime",), "whether the leader is stable again"),
    ),
    silenced_by=(*OUTAGE, "NomadLeaseLost"),
    fault="leader-flapping",
    special=Special(
        standalone=Wording(
            title="The leader keeps changing",
            summary="Nomad cluster $cluster keeps changing its leader in region $region.",
            description=f"Check the servers for slow disks, high load and packet loss. {CAUSE} Each election stops writes and scheduling for a few seconds.",
        )
    ),
)

LEASE_LOST = AlertSpec(
    alert="NomadLeaseLost",
    group=Group.ELECTIONS,
    why="A leader steps down when it does not reach a majority within its lease.",
    expr="outrider:lease_losses >= $losses",
    onset=budget.EVENT,
    promise=Promise(80),
    hold_seconds=60.0,
    hold_why="Lets the alerts about an outage fire first. The leader also loses its lease in an outage.",
    numbers=(
        Number(
            name="losses",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="Counted within windows.events. One pause of a host or of the network costs one lease, and another"
            " server takes over.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="The leader of Nomad cluster {{ $labels.cluster }} keeps losing its lease in region {{ $labels.region }}.",
    description="""
    Check the network between the servers. Also check whether the leader's host freezes from time to time. A leader
    stepped down {{ $value }} times within $events, because it lost contact with a majority of servers.
    """,
    dashboard=REVIEW,
    panels=(
        "Leader leases lost",
        "Commit and contact latency",
    ),
    silenced_by=OUTAGE,
    fault="lease-flapping",
)

FOLLOWERS_SLOW = AlertSpec(
    alert="NomadFollowersSlow",
    group=Group.RAFT,
    why="The mean grows without limit while a follower is dead. The upper bound leaves that case to other alerts.",
    expr=f"max by (cluster, region) ({mean('nomad_raft_leader_lastContact')}) > $limit < $away * $limit",
    onset=_mean,
    promise=Promise(225),
    hold_seconds=150.0,
    hold_why="A dead server raises the mean until autopilot removes it (up to 67 s). NomadServerDown needs 150 s to"
    " report it.",
    unit=Unit.MILLISECONDS,
    numbers=(
        Number(
            name="limit",
            default=250.0,
            unit=Unit.MILLISECONDS,
            least=50.0,
            most=60_000.0,
            why="Half of the leader's lease of 500 ms. Healthy clusters had means of 69 to 130 ms on a busy machine."
            " If you set raft_multiplier, multiply this limit by it.",
        ),
        Number(
            name="away",
            default=20.0,
            unit=Unit.COUNT,
            least=4.0,
            why="A multiple of `limit`. Above it a follower counts as dead, not slow: a live follower would have"
            " started an election after a second or two. One dead follower out of four reaches this value within"
            " 50 s.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="Nomad followers are slow to answer their leader (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check the network between the servers. Also check the load on their hosts. On average, a follower's last answer is
    {{ $value | printf "%.0f" }} ms old (alert threshold: $limit). The leader steps down if it cannot reach a majority
    of servers for 500 ms. `nomad operator api /v1/operator/autopilot/health` shows the Raft ID and the last contact of
    each follower.
    """,
    dashboard=RAFT,
    panels=(
        "Leader last contact",
        "Heartbeat latency by follower",
    ),
    see_also=(Also(RAFT, ("Leader leases lost",), "whether a leader has already stepped down"),),
    silenced_by=(*OUTAGE, "NomadZoneDown", "NomadQuorumAtRisk", "NomadServerDown", "NomadRaftSaturated"),
    special=Special(same_onset_as="NomadRaftSaturated"),
    no_fault="Needs latency between the servers, which takes privileges on one machine.",
)

COMMIT_SLOW = AlertSpec(
    alert="NomadCommitSlow",
    group=Group.RAFT,
    why="Every change in Nomad waits for a Raft commit.",
    expr=f"max by (cluster, region) ({mean('nomad_raft_commitTime')}) > $limit",
    onset=_mean,
    promise=Promise(195),
    hold_seconds=120.0,
    hold_why="Longer than a snapshot or a burst of job registrations.",
    unit=Unit.MILLISECONDS,
    numbers=(
        Number(
            name="limit",
            default=100.0,
            unit=Unit.MILLISECONDS,
            least=1.0,
            most=60_000.0,
            why="Means were 13 to 24 ms on a busy machine with slow disks, and below 5 ms on an idle one. At 100 ms a"
            " scheduler waits longer than it works.",
        ),
    ),
    hidden_by=worse.NO_LEADER,
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} has slow Raft commits in region {{ $labels.region }}.",
    description="""
    Check the disks of the leader and the followers. A slow disk is the usual cause. A commit takes
    {{ $value | printf "%.0f" }} ms on average (alert threshold: $limit). Every change to the cluster has to wait for a
    commit.
    """,
    dashboard=RAFT,
    panels=(
        "Commit latency",
        "Replication latency by follower",
        "Log write latency by follower",
    ),
    silenced_by=("NomadRaftSaturated",),
    special=Special(same_onset_as="NomadRaftSaturated"),
    fault="disk-slow",
)

LOG_GROWING = AlertSpec(
    alert="NomadRaftLogGrowing",
    group=Group.RAFT,
    why="A server that takes no snapshots fills its disk, and restarts slowly.",
    expr="$raft_log_entries > $entries",
    parts=(
        Part(
            "raft_log_entries",
            own("outrider_raft_log_entries")
            + """
            or (
              0 * group by (cluster, region, instance) (present_over_time(nomad_raft_snapshot_persist_count[$span]))
              or max by (cluster, region, instance) (
                sum_over_time(clamp(nomad_raft_lastIndex - nomad_raft_lastIndex offset 1m, 0, $entries / 4)[$span:1m])
              )
            )
            """,
            "Entries in a server's Raft log. From Nomad's metrics, this is an estimate: the growth of the index within the"
            " alert's `span`, or 0 if there was a snapshot. Each minute adds at most a quarter of the alert's limit, because"
            " the index jumps when a snapshot is restored.",
        ),
    ),
    onset=budget.SCRAPE,
    promise=Promise(75),
    special=Special(
        waits_for_other_groups=False,
        standalone=Wording(
            title="Server $instance takes no snapshots",
            summary="Nomad server $instance of cluster $cluster is not taking snapshots of its Raft log.",
            description=f"Check the server's log for snapshot errors, and its free disk space. {CAUSE} If this continues, the Raft log will fill the disk.",
        ),
    ),
    hold_seconds=60.0,
    hold_why="Longer than a snapshot takes.",
    unit=Unit.INDEX,
    numbers=(
        Number(
            name="entries",
            default=40_000.0,
            unit=Unit.INDEX,
            least=10_000.0,
            why="Nomad takes a snapshot after 8,192 entries and keeps 10,240 older ones. A log four times that long"
            " means that snapshots fail.",
        ),
        Number(
            name="span",
            default=3_600.0,
            unit=Unit.SECONDS,
            least=600.0,
            is_window=True,
            why="The alert fires if the log grows by `entries` within this time and Nomad takes no snapshot.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="Nomad server {{ $labels.instance }} of cluster {{ $labels.cluster }} is not taking snapshots of its Raft log.",
    description="""
    Check the server's log for snapshot errors. Also check its free disk space. This server in region
    {{ $labels.region }} has written {{ $value | printf "%.0f" }} Raft entries without taking a snapshot. If this
    continues, the Raft log will fill the disk. After a restart, the server has to replay the whole log.
    """,
    dashboard=RAFT,
    panels=(
        "Raft log index",
        "Snapshot duration",
        "Log entries since last snapshot",
    ),
    no_fault="Needs 40,000 entries without a snapshot.",
)

LAGGING = AlertSpec(
    alert="NomadFollowerLagging",
    group=Group.RAFT,
    why="The range keeps the last value of a server that dies, until NomadServerDown has reported it.",
    expr="last_over_time(outrider:raft_lag_entries[5m]) > $entries",
    keep_firing_seconds=KEPT_SECONDS,
    onset=Onset(scrapes=3, seconds=10.0),
    promise=Promise(185),
    hold_seconds=150.0,
    hold_why="A restarted server needs time to catch up. NomadServerDown reports a dead server after 150 s.",
    unit=Unit.INDEX,
    numbers=(
        Number(
            name="entries",
            default=1_000.0,
            unit=Unit.INDEX,
            least=250.0,
            why="Four times the lag at which autopilot marks a server unhealthy. At an index of 100 million, Nomad's"
            " gauges are accurate to 8 entries.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN.outlasted_by_range(),
    severity=Severity.WARNING,
    summary="Nomad server {{ $labels.instance }} of cluster {{ $labels.cluster }} lags behind its leader.",
    description="""
    Check this server's disk and its network connection to the leader. The server is {{ $value | printf "%.0f" }} Raft
    entries behind the leader of region {{ $labels.region }} (alert threshold: $entries). The server is not catching up,
    so its schedulers are using outdated data.
    """,
    dashboard=RAFT,
    panels=(
        "Replication lag",
        "Replication latency by follower",
    ),
    silenced_by=(*OUTAGE, "NomadZoneDown", "NomadQuorumAtRisk", "NomadServerDown"),
    no_fault="In the drill, a follower is either down or less than one scrape behind.",
    special=Special(
        standalone=Wording(
            title="Server $instance lags behind the leader",
            summary="Nomad server $instance of cluster $cluster lags behind its leader.",
            description=f"Check this server's disk and its network connection to the leader. {CAUSE} Its schedulers are using outdated data.",
        )
    ),
)

SATURATED = AlertSpec(
    alert="NomadRaftSaturated",
    group=Group.RAFT,
    why="A Raft thread that is always busy delays every write.",
    expr=f"{RAFT_BUSY} > $share",
    onset=_mean,
    promise=Promise(195),
    hold_seconds=120.0,
    hold_why="Longer than a burst of job registrations.",
    unit=Unit.RATIO,
    numbers=(
        Number(
            name="share",
            default=0.8,
            unit=Unit.RATIO,
            least=0.1,
            most=1.0,
            why="Above this share, new work has to wait, including heartbeats and votes.",
        ),
    ),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="Nomad server {{ $labels.instance }} of cluster {{ $labels.cluster }} has a saturated Raft thread.",
    description="""
    Give this server a faster disk or more CPU, or reduce the writes in region {{ $labels.region }}. In the last $mean,
    the thread was busy {{ $value | humanizePercentage }} of the time (alert threshold: $share). Raft commits are slow.
    Heartbeats and elections may soon be delayed too.
    """,
    dashboard=RAFT,
    panels=(
        "Raft thread saturation",
        "Apply latency",
        "Raft thread delay",
    ),
    see_also=(
        Also(RAFT, ("Elections won",), "whether the load causes elections"),
        Also(CLUSTER, ("RPC requests",), "whether the server is flooded with requests"),
    ),
    fault="disk-slow",
)

ALERTS = (SATURATED, LEASE_LOST, FLAPPING, FOLLOWERS_SLOW, COMMIT_SLOW, LOG_GROWING, LAGGING)
"""Inhibiting alerts come before the alerts that they inhibit."""
