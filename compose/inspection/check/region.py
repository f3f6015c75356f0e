"""Checks of a region's servers as a group: their number, failure tolerance and Raft latency."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from compose.inspection.check.check import Check, Seen, counted
from compose.inspection.check.facts import AgentFacts, Facts, RegionFacts
from telemetry.catalogue import outrider, raft
from telemetry.catalogue.metric import Metric
from telemetry.cluster.quorum_texts import outage
from telemetry.nomad.bodies import Health, typed, votes
from telemetry.shared.finding import Weight
from telemetry.shared.scraped import Scrape

ROUND_TRIP_MILLISECONDS_MAX = 10.0
"""Limit for the round trip between servers of a region. Source: Nomad's reference architecture."""
DISK_MILLISECONDS_MAX = 25.0
"""Limit for writing one batch to the Raft log: a quarter of NomadCommitSlow's threshold. An SSD takes about 1 ms."""
DISK_TIMERS = (raft.LEADER_DISPATCH_LOG, raft.BOLTDB_STORE_LOGS, raft.RPC_APPEND_ENTRIES_STORE_LOGS)
COMMIT_MILLISECONDS_MAX = 50.0
"""Half of NomadCommitSlow's threshold, which is already slow for an idle cluster."""
ENTRIES_MAX = 25_000
"""Limit for log entries since the last snapshot. Nomad snapshots after 8,192 and keeps 10,240 for slow followers."""
SNAPSHOT_ENTRIES = 8_192
"""The default of raft_snapshot_threshold: a server takes a snapshot after this many entries."""
SNAPSHOT_LATE = 1.25
"""A snapshot is overdue at this multiple of the threshold. The margin allows for a snapshot in progress."""
SNAPSHOT_SECONDS_MAX = 3_600.0
"""Limit for the last snapshot's age. It applies only if a new snapshot is due, because an idle cluster needs none."""
CATCH_UP_SECONDS_MIN = 60.0
"""The leader's log must cover at least this much time, so that a restarted follower can catch up from it."""


@dataclass(frozen=True, slots=True)
class Size:
    """An assessment of one number of servers."""

    servers: int
    remark: str
    is_sound: bool

    @property
    def quorum(self) -> int:
        """The number of servers that must be up."""
        return self.servers // 2 + 1

    @property
    def tolerance(self) -> int:
        """The number of server failures tolerated."""
        return self.servers - self.quorum


SIZES = (
    Size(1, "If the only server fails, Nomad cannot schedule work until it is back.", is_sound=False),
    Size(2, "Two servers are worse than one: if either fails, all writes stop.", is_sound=False),
    Size(3, "The minimum for production.", is_sound=True),
    Size(
        4,
        "Four servers tolerate only one failure, the same as three servers. Writes are slower with four servers.",
        is_sound=False,
    ),
    Size(5, "With five servers, one can fail while another is down for maintenance.", is_sound=True),
    Size(
        6,
        "Six servers tolerate only two failures, the same as five servers. Writes are slower with six servers.",
        is_sound=False,
    ),
    Size(
        7, "Seven servers are the recommended maximum. Each write must reach four of the seven servers.", is_sound=True
    ),
)
"""The possible numbers of servers in a region, each with its assessment."""


def _regions(facts: Facts) -> Sequence[RegionFacts]:
    """Return the regions whose servers could be asked."""
    return [region for region in facts.regions if region.members]


def _named(region: RegionFacts) -> str:
    return f"region {region.name}"


def _size(region: RegionFacts, facts: Facts) -> Iterator[Seen]:
    """A single server is a choice if the settings expect it. Every other unsound size has a smaller, better one."""
    expected = facts.expected.get(region.name)
    is_single_by_choice = expected is not None and expected.servers == votes(region.servers) == 1
    if not is_single_by_choice:
        yield from unsound_size(region)


def unsound_size(region: RegionFacts) -> Iterator[Seen]:
    """Yield a warning unless the region has three, five or seven servers."""
    many = votes(region.servers)
    size = next((each for each in SIZES if each.servers == many), None)
    if size is None:
        yield Seen(Weight.WARNING, _named(region), f"the region has {many} servers; the recommended maximum is 7")
    elif not size.is_sound:
        yield Seen(
            Weight.WARNING,
            _named(region),
            f"the region has {counted(many, 'server')} and tolerates {counted(size.tolerance, 'failure')}",
            why=size.remark,
        )


def _members(region: RegionFacts, facts: Facts) -> Iterator[Seen]:
    for member in region.servers:
        if member.Status != "alive":
            yield Seen(Weight.ERROR, f"server {member.Name}", f"the server's gossip status is {member.Status}")
    expected = facts.expected.get(region.name)
    alive = votes(member for member in region.servers if member.Status == "alive")
    if expected is not None and alive != expected.servers:
        yield Seen(
            Weight.ERROR if alive < expected.servers else Weight.WARNING,
            expected.place,
            f"expected {counted(expected.servers, 'server')}, but found {alive} alive",
            why="The quorum alerts depend on the number of servers in outrider.yaml.",
            remedy="Start the servers that are down. If the size of the cluster has changed, fix `servers` or "
            "`expected_servers` in outrider.yaml, then run `outrider build`.",
        )


def _autopilot(region: RegionFacts, _: Facts) -> Iterator[Seen]:
    if not region.autopilot:
        return
    health = typed(region.autopilot, Health)
    for server in health.Servers or ():
        if not server.Healthy:
            contact = server.LastContact
            yield Seen(
                Weight.ERROR,
                f"server {server.Name}",
                f"autopilot reports the server as unhealthy; its last contact with the leader was {contact} ago",
            )
    voters = len(health.Voters or ())
    tolerance = region.quorum.tolerated
    expected = voters - (voters // 2 + 1)
    if voters > 2 and tolerance is not None and tolerance < expected:
        yield Seen(
            Weight.ERROR,
            _named(region),
            f"the region tolerates {counted(tolerance, 'server failure')}, but a region with {voters} voters should"
            f" tolerate {expected}",
        )
    standing = {each.Name for each in region.servers if each.vote != each.Name}
    others = [server.Name for server in health.Servers or () if not server.Voter and server.Name not in standing]
    if others:
        yield Seen(
            Weight.WARNING,
            _named(region),
            f"non-voting servers: {', '.join(others)}",
            why="A non-voter does not add to the failure tolerance.",
            remedy="Wait until autopilot promotes the server to a voter. If the server is a read replica, ignore this"
            " warning.",
        )


def _leader(region: RegionFacts, facts: Facts) -> Iterator[Seen]:
    leaders = [agent.name for agent in facts.servers_of(region.name) if agent.is_leader]
    if not region.leader and not leaders:
        is_lost = region.quorum.is_lost
        remedy = f"{outage(region.quorum, {})} Read the runbook: `outrider runbook NomadQuorumLost`." * is_lost
        yield Seen(Weight.ERROR, _named(region), "the region has no leader", remedy=remedy)
    if len(leaders) > 1:
        yield Seen(Weight.ERROR, _named(region), f"more than one server claims to be the leader: {', '.join(leaders)}")


def _raft_servers(facts: Facts) -> Sequence[AgentFacts]:
    return [agent for agent in facts.servers if agent.scrape is not None]


def _leading(facts: Facts) -> Sequence[AgentFacts]:
    return [leader for leader in facts.leaders if leader.scrape is not None]


def _round_trip(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    for labels, milliseconds in typical(agent.scrape, raft.REPLICATION_HEARTBEAT):
        if milliseconds > ROUND_TRIP_MILLISECONDS_MAX:
            peer = labels.get("peer_id", "a peer")
            yield Seen(
                Weight.WARNING,
                f"{agent.place} to {peer}",
                f"a heartbeat round trip takes {milliseconds:.1f} ms (threshold: {ROUND_TRIP_MILLISECONDS_MAX:g} ms)",
                metric=raft.REPLICATION_HEARTBEAT.name,
            )


def _commit(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    yield from _slow(agent, raft.COMMIT_TIME, COMMIT_MILLISECONDS_MAX, "a commit takes")


def _disk(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    # These timers measure the same writes, so one finding is enough.
    for metric in DISK_TIMERS:
        found = list(_slow(agent, metric, DISK_MILLISECONDS_MAX, "a write to the Raft log takes"))
        if found:
            yield from found
            return


def _slow(agent: AgentFacts, metric: Metric, most: float, what: str) -> Iterator[Seen]:
    for _, milliseconds in typical(agent.scrape, metric):
        if milliseconds > most:
            seen = f"{what} {milliseconds:.0f} ms (threshold: {most:g} ms)"
            yield Seen(Weight.WARNING, agent.place, seen, metric=metric.name)


def typical(scrape: Scrape | None, metric: Metric) -> list[tuple[Mapping[str, str], float]]:
    """Return the median over the last 10 s for each series of a summary, or its lifetime mean if it has no median."""
    if scrape is None:
        return []
    counts = {_key(sample.labels): sample for sample in scrape.of(f"{metric.name}_count")}
    sums = {_key(sample.labels): sample.value for sample in scrape.of(f"{metric.name}_sum")}
    medians = {
        _key({name: value for name, value in sample.labels.items() if name != "quantile"}): sample.value
        for sample in scrape.of(metric.name)
        if sample.labels.get("quantile") == "0.5"
    }
    found = []
    for key, count in counts.items():
        median = medians.get(key, math.nan)
        mean = sums.get(key, math.nan) / count.value if count.value else math.nan
        found.append((count.labels, mean if math.isnan(median) else median))
    return found


def _key(labels: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted(labels.items()))


def _log(agent: AgentFacts, _: Facts) -> Iterator[Seen]:
    last, snapshot = agent.stat("raft", "last_log_index"), agent.stat("raft", "last_snapshot_index")
    if not last.isdecimal() or not snapshot.isdecimal():
        return
    entries = int(last) - int(snapshot)
    if entries > ENTRIES_MAX:
        yield Seen(
            Weight.WARNING,
            f"{agent.place}, raft.last_snapshot_index",
            f"the Raft log has grown by {entries} entries since the last snapshot (threshold: {ENTRIES_MAX})",
        )
    else:
        yield from _snapshot(agent, entries)
    # Before the first snapshot, the log is as old as the cluster, which may have started a minute ago.
    age = agent.scrape.value(raft.LEADER_OLDEST_LOG_AGE.name) if agent.scrape is not None else None
    if agent.is_leader and int(snapshot) and age is not None and age < CATCH_UP_SECONDS_MIN * 1000:
        yield Seen(
            Weight.ERROR,
            agent.place,
            f"the oldest entry in the leader's Raft log is only {age / 1000:.0f} s old",
            why="A follower must load a full snapshot if the leader has deleted entries that it needs. While the"
            " follower loads the snapshot, it may fall too far behind again.",
            remedy="Find out why there are so many Raft writes. Jobs in a crash loop can cause many writes. To keep"
            " more entries on a Nomad server, raise `server.raft_trailing_logs`.",
            metric=raft.LEADER_OLDEST_LOG_AGE.name,
        )


def _snapshot(agent: AgentFacts, entries: int) -> Iterator[Seen]:
    """Report an overdue snapshot. *entries* is the number of log entries since the last snapshot.

    A real Nomad does not export the snapshot's age, so it is never reported.
    """
    due = (agent.config.get("Server") or {}).get("RaftSnapshotThreshold") or SNAPSHOT_ENTRIES
    age = agent.scrape.value(outrider.RAFT_SNAPSHOT_AGE_SECONDS.name) if agent.scrape is not None else None
    if age is not None and age > SNAPSHOT_SECONDS_MAX and entries > SNAPSHOT_LATE * due:
        yield Seen(
            Weight.WARNING,
            agent.place,
            f"the last snapshot is {age / 3600:.1f} h old and {entries} entries behind the Raft log. The server"
            f" should take a snapshot every {due} entries",
            metric=outrider.RAFT_SNAPSHOT_AGE_SECONDS.name,
        )


REGION_CHECKS = (
    Check(
        name="size",
        what="The region should have three, five or seven servers, or one if outrider.yaml expects one.",
        why="Every write waits for a majority of the servers, so extra servers make writes slower.",
        remedy="Run three or five servers, and list them in outrider.yaml. If you run one on purpose, set"
        " `expected_servers: 1` there.",
        subjects=_regions,
        look=_size,
        alerts=("NomadServerCountUnwise",),
    ),
    Check(
        name="members",
        what="All servers must be alive. The number of servers must match outrider.yaml.",
        why="While a server is down, the region tolerates fewer failures.",
        remedy="Start the server that is down. If it does not start and the region has a leader, remove it with"
        " `server force-leave` and add a new server.",
        subjects=_regions,
        look=_members,
        alerts=("NomadServerDown", "NomadMemberFailed", "NomadExpectedServersOutdated"),
    ),
    Check(
        name="autopilot",
        what="Autopilot must report every server as healthy. The region must tolerate as many server failures as its"
        " size allows. For example, a region with five voters must tolerate two failures.",
        why="While a server is unhealthy, the region tolerates fewer failures.",
        remedy="Run `operator autopilot health`, and read the log of the unhealthy server.",
        subjects=_regions,
        look=_autopilot,
        alerts=("NomadServerUnhealthy", "NomadQuorumAtRisk", "NomadClusterShrunk"),
    ),
    Check(
        name="leader",
        what="The region must have exactly one leader.",
        why="Without a leader, nothing is scheduled and no write succeeds.",
        remedy="Read the runbook: `outrider runbook NomadNoLeader`.",
        subjects=_regions,
        look=_leader,
        alerts=("NomadQuorumLost", "NomadNoLeader", "NomadTwoLeaders"),
    ),
    Check(
        name="round-trip",
        what="The leader should get a reply to each heartbeat within 10 ms.",
        why="Every write waits for a round trip between the leader and its followers. A slow network also causes"
        " leader elections.",
        remedy="Check the load on the servers and the network between them. If the servers are far apart, move them"
        " closer together.",
        subjects=_leading,
        look=_round_trip,
        alerts=("NomadFollowersSlow",),
    ),
    Check(
        name="commit-time",
        what="A Raft commit should take at most 50 ms.",
        why="Placing an allocation takes several Raft commits.",
        remedy="Check the servers' disks, then the network between them.",
        subjects=_leading,
        look=_commit,
        alerts=("NomadCommitSlow",),
    ),
    Check(
        name="disk",
        what="Writing to the Raft log should take at most 25 ms.",
        why="Every write to the cluster waits until the Raft log is on disk.",
        remedy="Put `data_dir` on a dedicated SSD that has power-loss protection.",
        subjects=_raft_servers,
        look=_disk,
        alerts=("NomadCommitSlow",),
    ),
    Check(
        name="raft-log",
        what="Each server should take regular snapshots to keep its Raft log short. The leader must keep at"
        " least the last minute of Raft log entries.",
        why="A long Raft log fills the disk and slows down restarts of the server.",
        remedy="Check the free space in `data_dir`, and look for snapshot errors in the server's log.",
        subjects=_raft_servers,
        look=_log,
        alerts=("NomadRaftLogGrowing", "NomadFollowerLagging"),
    ),
)
