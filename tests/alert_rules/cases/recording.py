"""Cases of the recording rules, apart from the alerts that read them."""

from tests.alert_rules.case import Case, recorded

S1 = 'role="server",instance="s1"'
S2 = 'role="server",instance="s2"'
S3 = 'role="server",instance="s3"'
UP = {f"up{{{S1}}}": "1x40", f"up{{{S2}}}": "1x40", f"up{{{S3}}}": "1x40"}
HEARD = "outrider:leader_heard"
LEADER = "outrider:leader"
SIGNALS = "outrider:leader_signals"
HEARTBEATS = "nomad_raft_rpc_processHeartbeat_count"
CONTACTS = "nomad_raft_leader_lastContact_count"
DEQUEUED = "nomad_nomad_eval_dequeue_count"
# Grows by 2 in 5 s, slower than anything that works, until 100 s; then it is frozen, as without a leader.
GROWS_UNTIL_100 = "0+2x20 40x20"

SIZES = (
    Case(
        name="the majority of three",
        series=UP,
        recorded=(
            recorded("outrider:servers_expected", 10.0, 3),
            recorded("outrider:servers_quorum", 10.0, 2),
            recorded("outrider:servers_up", 10.0, 3),
            recorded("outrider:servers_blind", 10.0, 3),
        ),
    ),
    Case(
        name="the majority of four, none of which is a target",
        series={f"up{{{S1}}}": "_x40"},
        expected_servers=4,
        recorded=(recorded("outrider:servers_quorum", 10.0, 3), recorded("outrider:servers_up", 10.0, 0)),
    ),
    Case(
        name="one of three answers and tells",
        series={
            f"up{{{S1}}}": "1x40",
            f"up{{{S2}}}": "0x40",
            f"up{{{S3}}}": "0x40",
            'up{role="client",instance="s1"}': "1x40",
            f"nomad_raft_appliedIndex{{{S1}}}": "7x40",
        },
        recorded=(recorded("outrider:servers_up", 10.0, 1), recorded("outrider:servers_blind", 10.0, 0)),
    ),
    Case(
        name="one of three exports nothing about Raft",
        series={
            **UP,
            f"nomad_raft_appliedIndex{{{S1}}}": "7x40",
            f"nomad_raft_appliedIndex{{{S2}}}": "7x40",
        },
        recorded=(recorded("outrider:servers_up", 10.0, 3), recorded("outrider:servers_blind", 10.0, 1)),
    ),
)


def heard(name: str, series: dict[str, str], *said: tuple[str, float, float | None, str]) -> Case:
    """Return a case about which servers prove a leader at which time."""
    return Case(
        name=name,
        series=UP | series,
        recorded=tuple(recorded(what, at, value, instance=instance) for what, at, value, instance in said),
    )


SIGNS_OF_A_LEADER = (
    heard(
        "a follower hears its leader until it is gone",
        {f"{HEARTBEATS}{{{S1}}}": GROWS_UNTIL_100},
        (HEARD, 60.0, 1, "s1"),
        (HEARD, 60.0, None, "s2"),
        (HEARD, 95.0, 1, "s1"),
        (HEARD, 110.0, None, "s1"),
        (LEADER, 60.0, None, "s1"),
    ),
    heard(
        "a leader reaches a follower until it is gone",
        {f"{CONTACTS}{{{S1}}}": GROWS_UNTIL_100, f"{HEARTBEATS}{{{S2}}}": "9x40"},
        (HEARD, 60.0, 1, "s1"),
        (HEARD, 60.0, None, "s2"),
        (HEARD, 95.0, 1, "s1"),
        (HEARD, 110.0, None, "s1"),
        (LEADER, 60.0, 1, "s1"),
        (LEADER, 95.0, 1, "s1"),
        (LEADER, 110.0, None, "s1"),
    ),
    heard(
        "a leader hands out evaluations until it is gone",
        {f"{DEQUEUED}{{{S1}}}": GROWS_UNTIL_100},
        (HEARD, 60.0, 1, "s1"),
        (HEARD, 95.0, 1, "s1"),
        (HEARD, 110.0, None, "s1"),
        (LEADER, 60.0, 1, "s1"),
        (LEADER, 95.0, 1, "s1"),
        (LEADER, 110.0, None, "s1"),
    ),
    heard(
        "a new leader shows in its second scrape, and a former one does not return after failed scrapes",
        {
            f"{CONTACTS}{{{S1}}}": "_x12 1 3 5 7 7x30",
            # What it counted when it led, scraped again after 15 s, and after half a minute.
            f"{CONTACTS}{{{S2}}}": "9x5 stale _x2 9x5 stale _x5 9x20",
        },
        (LEADER, 60.0, None, "s1"),
        (LEADER, 65.0, 1, "s1"),
        (LEADER, 75.0, 1, "s1"),
        (LEADER, 85.0, None, "s1"),
        (HEARD, 60.0, None, "s1"),
        (HEARD, 65.0, 1, "s1"),
        (LEADER, 45.0, None, "s2"),
        (LEADER, 115.0, None, "s2"),
    ),
    heard(
        "each server by a sign of its own",
        {
            f"{HEARTBEATS}{{{S1}}}": "0+2x40",
            f"{CONTACTS}{{{S2}}}": "0+2x40",
            f"{DEQUEUED}{{{S3}}}": "0+2x40",
        },
        (HEARD, 60.0, 1, "s1"),
        (HEARD, 60.0, 1, "s2"),
        (HEARD, 60.0, 1, "s3"),
        (LEADER, 60.0, 1, "s2"),
        (LEADER, 60.0, 1, "s3"),
        (LEADER, 60.0, None, "s1"),
    ),
    heard(
        "a server that is down is heard of no more",
        {
            f"up{{{S1}}}": "1x12 0x28",
            'up{role="client",instance="s1"}': "1x40",
            f"{HEARTBEATS}{{{S1}}}": "0+2x12 stale",
            f"{CONTACTS}{{{S1}}}": "0+2x12 stale",
            f"{DEQUEUED}{{{S2}}}": "0+2x40",
        },
        (HEARD, 60.0, 1, "s1"),
        (HEARD, 70.0, None, "s1"),
        (HEARD, 70.0, 1, "s2"),
        (LEADER, 60.0, 1, "s1"),
        (LEADER, 70.0, None, "s1"),
    ),
    Case(
        name="the leader and its follower are counted",
        series=UP | {f"{CONTACTS}{{{S1}}}": GROWS_UNTIL_100, f"{HEARTBEATS}{{{S2}}}": GROWS_UNTIL_100},
        recorded=(recorded(SIGNALS, 50.0, 2), recorded(SIGNALS, 110.0, 0)),
    ),
    Case(
        name="without a sign it is 0, once a new Prometheus has had 30 s for its first scrapes",
        series={f"up{{{S1}}}": "1x40"},
        recorded=(recorded(SIGNALS, 25.0, None), recorded(SIGNALS, 50.0, 0)),
    ),
)

VOTERS = (
    Case(
        name="the leader's own count, not a follower's",
        series={
            f'{LEADER}{{instance="s1"}}': "1x20",
            f"outrider_server_is_leader{{{S1}}}": "1x20",
            f"outrider_server_is_leader{{{S2}}}": "0x20",
            f"outrider_raft_voters{{{S1}}}": "5x20",
            f"outrider_raft_voters{{{S2}}}": "7x20",
            f"outrider_raft_voters_healthy{{{S1}}}": "4x20",
            f"outrider_raft_voters_healthy{{{S2}}}": "5x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S1}}}": "2x20",
        },
        recorded=(recorded("outrider:voters_healthy", 50.0, 4), recorded("outrider:failure_tolerance", 50.0, 1)),
    ),
    Case(
        name="a deposed leader that has not noticed counts less",
        series={
            f'{LEADER}{{instance="s1"}}': "1x20",
            f'{LEADER}{{instance="s2"}}': "1x20",
            f"outrider_server_is_leader{{{S1}}}": "1x20",
            f"outrider_server_is_leader{{{S2}}}": "1x20",
            f"outrider_raft_voters{{{S1}}}": "3x20",
            f"outrider_raft_voters{{{S2}}}": "5x20",
            f"outrider_raft_voters_healthy{{{S1}}}": "1x20",
            f"outrider_raft_voters_healthy{{{S2}}}": "4x20",
        },
        recorded=(recorded("outrider:voters_healthy", 50.0, 4), recorded("outrider:failure_tolerance", 50.0, 1)),
    ),
    Case(
        name="no tolerance is below 0",
        series={
            f'{LEADER}{{instance="s1"}}': "1x20",
            f"outrider_server_is_leader{{{S1}}}": "1x20",
            f"outrider_raft_voters{{{S1}}}": "4x20",
            f"outrider_raft_voters_healthy{{{S1}}}": "1x20",
        },
        recorded=(recorded("outrider:failure_tolerance", 50.0, 0),),
    ),
    Case(
        name="a real Nomad's autopilot, of the live leader",
        series={
            f'{LEADER}{{instance="s1"}}': "1x20",
            f'{LEADER}{{instance="s2"}}': "1x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S1}}}": "1x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S2}}}": "2x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S3}}}": "3x20",
        },
        recorded=(recorded("outrider:voters_healthy", 50.0, None), recorded("outrider:failure_tolerance", 50.0, 2)),
    ),
    Case(
        name="a real Nomad's autopilot without tolerance",
        series={
            f'{LEADER}{{instance="s3"}}': "1x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S1}}}": "1x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S3}}}": "0x20",
        },
        recorded=(recorded("outrider:failure_tolerance", 50.0, 0),),
    ),
    Case(
        name="limit: a follower that writes nothing counts as healthy while it answers heartbeats",
        # All apply three entries from 30 s on, s3 only at 100 s.
        series={
            **dict.fromkeys((f"up{{{S1}}}", f"up{{{S2}}}", f"up{{{S3}}}"), "1x40"),
            **dict.fromkeys((f"{HEARTBEATS}{{{S2}}}", f"{HEARTBEATS}{{{S3}}}"), "0+9x40"),
            f"{CONTACTS}{{{S1}}}": "0+9x40",
            f'nomad_raft_replication_heartbeat_count{{{S1},peer_id="b"}}': "0+9x40",
            f'nomad_raft_replication_heartbeat_count{{{S1},peer_id="c"}}': "0+9x40",
            f"nomad_raft_appliedIndex{{{S1}}}": "7x5 10x34",
            f"nomad_raft_appliedIndex{{{S2}}}": "7x6 10x33",
            f"nomad_raft_appliedIndex{{{S3}}}": "7x19 10x20",
        },
        recorded=(
            recorded("outrider:voters_healthy", 95.0, 3),
            recorded("outrider:failure_tolerance", 95.0, 1),
        ),
    ),
    Case(
        name="nobody leads",
        series={
            f'{LEADER}{{instance="s1"}}': "_x20",
            f"outrider_raft_voters{{{S1}}}": "3x20",
            f"outrider_raft_voters_healthy{{{S1}}}": "1x20",
            f"nomad_nomad_autopilot_failure_tolerance{{{S2}}}": "1x20",
        },
        recorded=(recorded("outrider:voters_healthy", 50.0, None), recorded("outrider:failure_tolerance", 50.0, None)),
    ),
)


ELECTIONS = (
    Case(
        name="births and growth of the elections of two servers are counted",
        series={
            # Born by an election at 30 s, grown by the next at 60 s; gone 60 s after it.
            f"nomad_raft_state_leader{{{S1}}}": "_x5 1x5 2x12 stale",
            f"nomad_raft_state_leader{{{S2}}}": "_x40 1x12 stale",
        },
        recorded=(
            recorded("outrider:elections", 50.0, 1),
            recorded("outrider:elections", 110.0, 2),
            recorded("outrider:elections", 280.0, 3),
            recorded("outrider:elections", 500.0, 3),
        ),
    ),
    Case(
        name="a server that starts again counts from its birth",
        series={f"nomad_raft_state_leader{{{S1}}}": "4x20 1x11 stale"},
        recorded=(
            recorded("outrider:elections", 90.0, 4),
            recorded("outrider:elections", 560.0, 4),
            recorded("outrider:elections", 650.0, 0),
            recorded("outrider:elections", 800.0, None),
        ),
    ),
    Case(
        name="a server that started again and leads again within a few scrapes was elected twice",
        series={f"nomad_raft_state_leader{{{S1}}}": "1x9 stale _x3 1x19"},
        recorded=(recorded("outrider:elections", 60.0, 1), recorded("outrider:elections", 100.0, 2)),
    ),
    Case(
        name="a leader of which a scrape failed was elected once",
        series={f"nomad_raft_state_leader{{{S1}}}": "1x9 stale 1x20"},
        recorded=(recorded("outrider:elections", 60.0, 1), recorded("outrider:elections", 100.0, 1)),
    ),
)


def _task(task: str, allocation: str) -> str:
    return f'instance="c1",namespace="n",exported_job="web",task_group="g",task="{task}",alloc_id="{allocation}"'


def _memory(task: str, allocation: str, **megabytes: float) -> dict[str, str]:
    """Return what a client says of the memory of a task, by the last words of the series."""
    labels = _task(task, allocation)
    return {f"nomad_client_allocs_memory_{what}{{{labels}}}": f"{value:g}x20" for what, value in megabytes.items()}


TASKS = (
    Case(
        name="the memory of a task is that of its fullest allocation, of what it may have",
        series={
            **_memory("one", "a", rss=40, usage=90, allocated=100),
            **_memory("one", "b", rss=70, usage=75, allocated=100),
            **_memory("bursts", "a", rss=120, usage=130, allocated=100, max_allocated=200),
            # raw_exec limits nothing, and a driver that says the same twice counts the cache of files.
            **_memory("unlimited", "a", rss=90, allocated=100),
            **_memory("cached", "a", rss=90, usage=90, allocated=100),
            **_memory("half", "a", rss=50, usage=90, allocated=100),
        },
        recorded=(
            recorded("outrider:task_memory_ratio", 60.0, 0.7, task="one", task_group="g", exported_job="web"),
            recorded("outrider:task_memory_ratio", 60.0, 0.6, task="bursts"),
            recorded("outrider:task_memory_ratio", 60.0, None, task="unlimited"),
            recorded("outrider:task_memory_ratio", 60.0, None, task="cached"),
            recorded("outrider:task_memory_ratio", 60.0, None, task="half"),
        ),
    ),
    Case(
        name="a task holds and reserves the most of any of its allocations",
        series={
            **_memory("one", "a", rss=40, allocated=100),
            **_memory("one", "b", rss=70, allocated=100),
            **_memory("two", "a", rss=30, allocated=300),
            **_memory("two", "older", rss=20, allocated=200),
        },
        recorded=(
            recorded("outrider:task_memory_bytes", 60.0, 70, task="one"),
            recorded("outrider:task_memory_bytes", 60.0, 30, task="two"),
            recorded("outrider:task_memory_reserved_bytes", 60.0, 100, task="one"),
            recorded("outrider:task_memory_reserved_bytes", 60.0, 300, task="two"),
        ),
    ),
    Case(
        name="a task without RSS holds its usage, which includes the file cache and so has no ratio",
        series={
            **_memory("absent", "a", usage=90, allocated=100),
            **_memory("absent", "b", usage=80, allocated=100),
            **_memory("zero", "a", rss=0, usage=70, allocated=100),
            **_memory("both", "a", rss=1, usage=70, allocated=100),
            f"nomad_client_allocs_memory_usage{{{_task('ended', 'a')}}}": "200x4 60x5 stale",
        },
        recorded=(
            recorded("outrider:task_memory_bytes", 60.0, 90, task="absent", task_group="g", exported_job="web"),
            recorded("outrider:task_memory_bytes", 60.0, 70, task="zero"),
            recorded("outrider:task_memory_bytes", 60.0, 1, task="both"),
            recorded("outrider:task_memory_bytes", 60.0, 60, task="ended"),
            recorded("outrider:task_memory_bytes", 100.0, 60, task="ended"),
            recorded("outrider:task_memory_bytes", 125.0, None, task="ended"),
            recorded("outrider:task_memory_ratio", 60.0, None, task="absent"),
        ),
    ),
    Case(
        name="an allocation that has ended counts for a minute, with its last values",
        series={
            f"nomad_client_allocs_{what}{{{_task(task, 'a')}}}": f"{2 * value + 50}x4 {value}x5 stale"
            for task, values in (
                ("one", {"memory_rss": 80, "memory_usage": 90, "memory_allocated": 100}),
                ("bursts", {"memory_rss": 120, "memory_usage": 130, "memory_max_allocated": 200}),
            )
            for what, value in values.items()
        },
        recorded=(
            recorded("outrider:task_memory_ratio", 60.0, 0.8, task="one"),
            recorded("outrider:task_memory_ratio", 60.0, 0.6, task="bursts"),
            recorded("outrider:task_memory_ratio", 100.0, 0.8, task="one"),
            recorded("outrider:task_memory_ratio", 100.0, 0.6, task="bursts"),
            recorded("outrider:task_memory_bytes", 125.0, None),
            recorded("outrider:task_memory_reserved_bytes", 125.0, None),
        ),
    ),
    Case(
        name="how often a task is throttled is that of its worst allocation, while it is",
        series={
            f"nomad_client_allocs_cpu_throttled_periods{{{_task('one', 'a')}}}": "1000+10x100",
            f"nomad_client_allocs_cpu_throttled_periods{{{_task('one', 'b')}}}": "5000+30x100",
            f"nomad_client_allocs_cpu_throttled_periods{{{_task('well', 'a')}}}": "7000x100",
            f"nomad_client_allocs_cpu_throttled_periods{{{_task('restarted', 'a')}}}": "7000x60 0x40",
        },
        recorded=(
            recorded("outrider:task_throttled_periods", 400.0, 720, task="one", task_group="g", exported_job="web"),
            recorded("outrider:task_throttled_periods", 400.0, None, task="well"),
            recorded("outrider:task_throttled_periods", 400.0, None, task="restarted"),
        ),
    ),
)

VANISHED = "outrider:server_vanished"
DISCOVERY = (
    Case(
        name="s3 leaves service discovery and is replaced, and then s2 fails and leaves",
        series={
            f"up{{{S1}}}": "1x40",
            f'up{{{S2},datacenter="b"}}': "1x24 0x4 stale",
            f"up{{{S3}}}": "1x9 stale",
            'up{role="server",instance="s4"}': "_x20 1x20",
            'up{role="client",instance="c1"}': "1x40",
        },
        recorded=(
            recorded(VANISHED, 40.0, None),
            recorded("outrider:server_listed_seconds", 70.0, None),
            recorded(VANISHED, 70.0, 1, instance="s3"),
            recorded(VANISHED, 140.0, None),
            recorded(VANISHED, 170.0, 1, instance="s2", datacenter="b"),
        ),
    ),
)

CASES = (*SIZES, *DISCOVERY, *SIGNS_OF_A_LEADER, *VOTERS, *ELECTIONS, *TASKS)
