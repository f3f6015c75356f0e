"""Faults of servers: killed, paused, cut off, leaving, lost with their zone or region, and on bad disks.

The expected notifications follow our alerting policy. A server that is back within 15 s causes none. Losing one of
three servers puts the quorum at risk; losing one of five reports a server down. Losing the quorum or the leader sends
one page. All other alerts are inhibited by their cause.
"""

from dataclasses import replace

from agent.leader.heartbeats import HeartbeatSettings
from tests.drill.actions import (
    Again,
    CutGossip,
    Flap,
    For,
    FullDisk,
    Isolate,
    Kill,
    KillInTurn,
    Leave,
    LoseRegion,
    LoseZone,
    OneWay,
    Pause,
    RollingRestart,
    SlowDisk,
    Unplug,
)
from tests.drill.fault import (
    ALL_SERVERS,
    FOLLOWER,
    LEADER,
    MAJORITY,
    MAJORITY_WITH_LEADER,
    MINORITY,
    MINORITY_WITH_LEADER,
    NOTHING,
    SIZES,
    Fault,
    Limit,
    Setup,
    SideEffect,
    on,
    one,
    temporary,
)
from tests.drill.grading import Arrival
from tests.drill.planned import ReplaceServers, RollingUpgrade

FAR_REGION = "far"
AWAY_SECONDS = 8.0
"""Downtime that must not trigger a notification. A restart takes this long, and the rules allow 15 s."""
_SILENCE_SECONDS = 20.0
_CUT_SECONDS = 4.0
_EVERY_SECONDS = 15.0
_SLOW_MILLISECONDS = 160
"""Well above NomadCommitSlow's threshold, but three consecutive delays still fit in the 500 ms leader lease."""
_WRITE_SECONDS = 200.0
_MEMORY_SECONDS = 840.0
"""Time for events to leave the ten-minute window, the alert to stop firing, and the receiver to be notified."""
_FAILURE_SECONDS = 8.0
"""Time for gossip within a region to mark an unresponsive member as failed."""
_PRUNED_SECONDS = _FAILURE_SECONDS + 32.0
"""Time for autopilot to remove an unresponsive server, or several if they are a minority."""
_LEFT_SECONDS = 160.0
"""Longer than the notification about a down server takes."""
_NOMAD_FAILURE_SECONDS = 66.0
"""The longest measured time for the gossip of a real Nomad to mark an unresponsive member as failed."""
_DEAF_SECONDS = 12.0
_BACK_SECONDS = 18.0
"""Time for a failed member to be alive again in gossip. It refutes the failure as soon as it learns of it."""
_FLAPS = 5
_HEARTBEATS = HeartbeatSettings()
HEARTBEAT_SECONDS = 2 * _HEARTBEATS.min_heartbeat_ttl_seconds + _HEARTBEATS.heartbeat_grace_seconds
"""Time until the servers mark a silent client as down: the longest heartbeat TTL plus the grace period."""
_FROZEN_SECONDS = 70.0
"""Long enough to notify that the quorum is at risk, but too short to notify that a server is down."""
_THAWED_SECONDS = 60.0
"""Time for the counters of a resumed former leader to pass through a scrape, an evaluation and a notification."""

AT_RISK = one("NomadQuorumAtRisk")
SHRUNK = Arrival(alerts=("NomadClusterShrunk",), needs_seconds=_PRUNED_SECONDS, logged="command=RemoveServer")
"""Autopilot shrinks five servers to three voters, which ends NomadQuorumAtRisk. The fall-back waits for that.

Nomad's gossip has needed from 39 to 74 s to mark a server as failed that was cut off.
"""
DOWN = one("NomadServerDown")
UNHEALTHY = one("NomadServerUnhealthy")
LOST = one("NomadQuorumLost")
LOSS = one("NomadQuorumLost", "NomadNoLeader")
"""Prometheus is cut off from the servers. Outside containers `serve` still reaches them, and finds no leader."""
CLIENTS_DOWN = one("NomadManyClientsDown")
_HEARTBEATS_MISSED = SideEffect("NomadHeartbeatsMissed", "node TTL expired")
_STRANDED_CLIENTS = (
    _HEARTBEATS_MISSED,
    SideEffect("NomadClientDown", "node TTL expired"),
    SideEffect("NomadManyClientsDown", "node TTL expired", times=2),
)
"""A real Nomad's client can wait 40 s for a follower that hangs, and the leader marks the client as down meanwhile.

If it was 20 s or more until the client returned, NomadClientDown is true too.
"""


def _one_lost(of_five: Arrival) -> dict[int, tuple[Arrival, ...]]:
    """Return the notifications for one lost server: quorum at risk with three servers, and *of_five* with five."""
    return {3: (AT_RISK,), 5: (of_five,)}


def _one_unhealthy(needs_seconds: float) -> dict[int, tuple[Arrival, ...]]:
    """Return the notifications for one running server that becomes unhealthy after *needs_seconds*."""
    return {
        3: (one("NomadQuorumAtRisk", needs_seconds=needs_seconds),),
        5: (one("NomadServerUnhealthy", needs_seconds=needs_seconds),),
    }


KILLED = (
    Fault(
        name="kill-leader-returns",
        what="The leader is killed and back after 8 s.",
        action=For(Kill(LEADER), AWAY_SECONDS),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="kill-follower-returns",
        what="A follower is killed and back after 8 s.",
        action=For(Kill(FOLLOWER), AWAY_SECONDS),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="kill-minority-returns",
        what="Two of five servers, the leader among them, are killed and back after 8 s.",
        action=For(Kill(MINORITY_WITH_LEADER), AWAY_SECONDS),
        arrives={5: NOTHING},
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="rolling-restart",
        what="Each server in turn is stopped for 8 s, the leader last.",
        action=RollingRestart(AWAY_SECONDS),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="kill-leader",
        what="The leader is killed and stays dead.",
        action=Kill(LEADER),
        arrives=_one_lost(DOWN),
        in_containers=True,
    ),
    Fault(
        name="kill-follower",
        what="A follower is killed and stays dead.",
        action=Kill(FOLLOWER),
        arrives=_one_lost(DOWN),
        in_containers=True,
    ),
    Fault(
        name="kill-minority",
        what="Two followers of five servers are killed.",
        action=Kill(MINORITY),
        arrives={5: (temporary(AT_RISK), SHRUNK)},
        arrives_without_serve={5: (SHRUNK,)},
    ),
    Fault(
        name="kill-minority-with-leader",
        what="The leader and a follower of five servers are killed.",
        action=Kill(MINORITY_WITH_LEADER),
        arrives={5: (temporary(AT_RISK), SHRUNK)},
        arrives_without_serve={5: (SHRUNK,)},
    ),
    Fault(
        name="kill-majority",
        what="A majority is killed, the leader survives.",
        action=Kill(MAJORITY),
        arrives=on(SIZES, replace(LOST, needs_rule=True)),
        in_containers=True,
    ),
    Fault(
        name="kill-majority-with-leader",
        what="A majority is killed, the leader with it.",
        action=Kill(MAJORITY_WITH_LEADER),
        arrives=on(SIZES, LOST),
        in_containers=True,
    ),
    Fault(
        name="kill-all",
        what="Every server is killed, the clients live.",
        action=Kill(ALL_SERVERS),
        arrives=on(SIZES, LOST),
        in_containers=True,
    ),
    Fault(
        name="leader-flapping",
        what="The leader is killed and brought back again and again, more often than there are servers.",
        action=Again(For(Kill(LEADER), AWAY_SECONDS / 2), times=2, every_seconds=_EVERY_SECONDS, beyond_size=True),
        # Each round takes about twenty seconds, and the threshold may not be crossed until the last round.
        arrives={
            3: (one("NomadLeaderFlapping", needs_seconds=5 * (_EVERY_SECONDS + AWAY_SECONDS)),),
            5: (one("NomadLeaderFlapping", needs_seconds=7 * (_EVERY_SECONDS + AWAY_SECONDS)),),
        },
        # The alert fires until the elections leave its window.
        quiet_seconds=_MEMORY_SECONDS,
    ),
)

PAUSED = (
    Fault(
        name="pause-leader-returns",
        what="The leader stops in its tracks for 8 s.",
        action=For(Pause(LEADER), AWAY_SECONDS),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="pause-leader",
        what="The leader stops in its tracks.",
        action=Pause(LEADER),
        arrives=_one_lost(DOWN),
        in_containers=True,
    ),
    Fault(
        name="freeze-leader",
        what="The leader stops in its tracks for 70 s and goes on.",
        action=For(Pause(LEADER), _FROZEN_SECONDS),
        arrives={3: (temporary(AT_RISK),), 5: NOTHING},
        lasts_seconds=_THAWED_SECONDS,
    ),
    Fault(
        name="pause-follower",
        what="A follower stops in its tracks.",
        action=Pause(FOLLOWER),
        arrives=_one_lost(DOWN),
        side_effects=_STRANDED_CLIENTS,
        in_containers=True,
    ),
    Fault(
        name="pause-minority",
        what="Two followers of five servers stop in their tracks.",
        action=Pause(MINORITY),
        arrives={5: (temporary(AT_RISK), SHRUNK)},
        arrives_without_serve={5: (SHRUNK,)},
        side_effects=_STRANDED_CLIENTS,
    ),
    Fault(
        name="pause-majority",
        what="A majority of followers stops in its tracks.",
        action=Pause(MAJORITY),
        arrives=on(SIZES, LOST),
        in_containers=True,
    ),
)

CUT = (
    Fault(
        name="cut-leader",
        what="The leader is cut from all other agents; Prometheus reaches everybody.",
        action=Isolate(LEADER),
        arrives=_one_lost(UNHEALTHY),
    ),
    Fault(
        name="cut-follower",
        what="A follower is cut from all other agents.",
        action=Isolate(FOLLOWER),
        arrives=_one_lost(UNHEALTHY),
        side_effects=_STRANDED_CLIENTS,
    ),
    Fault(
        name="cut-minority",
        what="Two followers of five servers are cut from all other agents.",
        action=Isolate(MINORITY),
        arrives={5: (temporary(AT_RISK), SHRUNK)},
        arrives_without_serve={5: (SHRUNK,)},
        side_effects=_STRANDED_CLIENTS,
    ),
    Fault(
        name="cut-all",
        what="Every server is cut from every other.",
        action=Isolate(ALL_SERVERS),
        arrives=on(SIZES, one("NomadNoLeader")),
    ),
    Fault(
        name="leader-unreachable",
        what="A firewall blocks the connections to the leader, but not those that it opens.",
        action=OneWay(leader_sends=False),
        arrives=_one_lost(UNHEALTHY),
        # Nomad's leader opens all Raft connections, so it stays the leader. No heartbeat of a client reaches it.
        arrives_on_nomad=on(SIZES, one("NomadManyClientsDown", needs_seconds=HEARTBEAT_SECONDS)),
        side_effects=(
            _HEARTBEATS_MISSED,
            SideEffect("NomadMemberFailed", "EventMemberFailed"),
            SideEffect("NomadMemberFlapping", "EventMemberFailed", times=6),
        ),
        quiet_seconds=_MEMORY_SECONDS,
    ),
    Fault(
        name="leader-mute",
        what="A firewall blocks the connections that the leader opens, but not those to it.",
        action=OneWay(leader_sends=True),
        arrives=_one_lost(UNHEALTHY),
        # A follower of a real Nomad opens no Raft connection, so the former leader looks like a healthy voter.
        limit=Limit(
            number=3,
            what="a follower that accepts connections but cannot open any counts as healthy",
            arrives=NOTHING,
            only_on_nomad=True,
        ),
    ),
    Fault(
        name="unplug-leader",
        what="The leader is cut from everybody, Prometheus included.",
        action=Unplug(LEADER),
        arrives=_one_lost(DOWN),
        in_containers=True,
    ),
    Fault(
        name="unplug-majority",
        what="A majority of followers is cut from everybody, Prometheus included.",
        action=Unplug(MAJORITY),
        arrives=on(SIZES, LOSS),
        in_containers=True,
    ),
    Fault(
        name="lease-flapping",
        what="The leader is cut off for 4 s, four times.",
        action=Again(For(Isolate(LEADER), _CUT_SECONDS), times=4, every_seconds=_EVERY_SECONDS),
        # Each cut also causes an election. Four elections count as flapping on three servers.
        arrives={
            3: (one("NomadLeaseLost", "NomadLeaderFlapping", needs_seconds=4 * (_EVERY_SECONDS + _CUT_SECONDS)),),
            5: (one("NomadLeaseLost", needs_seconds=4 * (_EVERY_SECONDS + _CUT_SECONDS)),),
        },
        quiet_seconds=_MEMORY_SECONDS,
    ),
)

GONE = (
    Fault(
        name="transfer",
        what="The leader leaves, hands over, and is started again at once.",
        action=For(Leave(LEADER), 0.0),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
    ),
    Fault(
        name="leave-follower",
        what="A follower leaves; the expected size stays, of which three cannot spare another.",
        action=Leave(FOLLOWER),
        arrives={3: (AT_RISK,), 5: NOTHING},
        lasts_seconds=_LEFT_SECONDS,
    ),
    Fault(
        name="leave-leader",
        what="The leader hands over and leaves; the expected size stays, of which three cannot spare another.",
        action=Leave(LEADER),
        arrives={3: (AT_RISK,), 5: NOTHING},
        lasts_seconds=_LEFT_SECONDS,
    ),
    Fault(
        name="pruned-to-three",
        what="Two followers of five die, autopilot removes them, and a third one dies.",
        action=KillInTurn(MAJORITY, at_first=2, after_seconds=_PRUNED_SECONDS + 10.0),
        arrives={5: (AT_RISK, SHRUNK)},
        arrives_without_serve={5: (one("NomadQuorumAtRisk", needs_seconds=_PRUNED_SECONDS + 10.0), SHRUNK)},
    ),
    Fault(
        name="zone-lost",
        what="One of three zones dies: two of five servers or one of three, and a third of the clients.",
        action=LoseZone("a"),
        arrives=on(SIZES, one("NomadZoneDown")),
        arrives_without_serve={3: (AT_RISK, CLIENTS_DOWN), 5: (SHRUNK, CLIENTS_DOWN)},
    ),
    Fault(
        name="region-lost",
        what="Every server of a second region dies; the first one is well.",
        action=LoseRegion(),
        arrives={3: (one("NomadQuorumLost", region=FAR_REGION),)},
        setup=Setup.TWO_REGIONS,
    ),
)

PLANNED = (
    Fault(
        name="rolling-upgrade",
        what="Every agent in turn is started again as a newer version, servers first and the leader last of them.",
        action=RollingUpgrade(),
        arrives=on(SIZES),
        setup=Setup.OLDER,
        lasts_seconds=_SILENCE_SECONDS,
        uses_up=True,
    ),
    Fault(
        name="servers-replaced",
        what="Each server in turn leaves, and a machine with a new name and no data takes its place, the leader last.",
        action=ReplaceServers(),
        arrives=on(SIZES),
        lasts_seconds=_SILENCE_SECONDS,
        uses_up=True,
    ),
)

GOSSIP = (
    Fault(
        name="member-failed",
        what="A follower is cut from the gossip of all others; Raft goes on, and autopilot removes nobody.",
        action=CutGossip(FOLLOWER, removes_dead=False),
        arrives=on(SIZES, one("NomadMemberFailed", needs_seconds=_FAILURE_SECONDS)),
        # Nomad's autopilot counts a failed member as unhealthy, although Raft reaches it.
        arrives_on_nomad=_one_unhealthy(_NOMAD_FAILURE_SECONDS),
        nomad_since="1.4.3",
        quiet_seconds=_MEMORY_SECONDS,
    ),
    Fault(
        name="member-flapping",
        what="A follower is cut from the gossip of all others until it is marked as failed, five times.",
        action=Again(Flap(FOLLOWER, 2 * _NOMAD_FAILURE_SECONDS), _FLAPS, _BACK_SECONDS),
        arrives=on(SIZES, one("NomadMemberFlapping", needs_seconds=_FLAPS * (_DEAF_SECONDS + _BACK_SECONDS))),
        arrives_on_nomad=on(
            SIZES, one("NomadMemberFlapping", needs_seconds=_FLAPS * (_NOMAD_FAILURE_SECONDS + _BACK_SECONDS))
        ),
        quiet_seconds=_MEMORY_SECONDS,
    ),
)

_BEHIND_SECONDS = 40.0
"""Time until a real Nomad shows a stalled follower: the log must grow first, and indices update every 10 s."""

DISKS = (
    Fault(
        name="disk-full",
        what="A follower's disk is full; it promises nothing, and goes on once there is room.",
        action=FullDisk(FOLLOWER),
        arrives=_one_unhealthy(_BEHIND_SECONDS),
        setup=Setup.DISKS,
    ),
    Fault(
        name="disk-full-leader",
        what="The leader's disk is full; another leads.",
        action=FullDisk(LEADER),
        arrives=_one_lost(UNHEALTHY),
        setup=Setup.DISKS,
    ),
    Fault(
        name="disk-broken",
        what="No file of a follower can grow. Outrider's agent exits, and a real Nomad falls behind.",
        action=FullDisk(FOLLOWER, breaks=True),
        arrives=_one_lost(DOWN),
        arrives_on_nomad=_one_unhealthy(_BEHIND_SECONDS),
    ),
    Fault(
        name="disk-slow",
        what="Each sync of the leader takes 160 ms longer, and a job changes every second.",
        action=SlowDisk(LEADER, _SLOW_MILLISECONDS, _WRITE_SECONDS),
        arrives=on(SIZES, one("NomadCommitSlow", "NomadRaftSaturated")),
        setup=Setup.DISKS,
    ),
)

SERVER_FAULTS = (*KILLED, *PAUSED, *CUT, *GONE, *PLANNED, *GOSSIP, *DISKS)
