"""Rules that read slowly changing values from every allocation or client. They run once a minute."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded

SLOW_SECONDS = 60.0
"""The evaluation interval of these rules."""

OF_A_GROUP = "cluster, region, namespace, exported_job, task_group"


def _of_allocations(metric: str) -> str:
    """Return PromQL for a metric of every allocation. A plain selector decodes five minutes of samples, and is slower."""
    return f"last_over_time(nomad_client_allocs_{metric}[1m])"


_HELD = recorded.TASK_MEMORY_RATIO.name
_OF_A_TASK = "max by (cluster, region, namespace, exported_job, task_group, task)"
THROTTLED_PERIODS = f"{_OF_A_TASK} (delta(nomad_client_allocs_cpu_throttled_periods[2m]))"

_TASKS: list[Recorded] = [
    Recorded(
        recorded.TASK_MEMORY,
        Group.USAGE,
        f"""
        {_OF_A_TASK} ({_of_allocations("memory_rss")}) > 0
        or
        {_OF_A_TASK} ({_of_allocations("memory_usage")})
        """,
        why="Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0. Each metric is reduced to one series for each"
        " task first, because reading all allocations is most of the rules' cost.",
    ),
    Recorded(recorded.TASK_MEMORY_RESERVED, Group.USAGE, f"{_OF_A_TASK} ({_of_allocations('memory_allocated')})"),
    Recorded(
        recorded.TASK_MEMORY_RATIO,
        Group.USAGE,
        f"""
        (outrider:task_memory_bytes < {_OF_A_TASK} ({_of_allocations("memory_usage")}))
        / ({_OF_A_TASK} ({_of_allocations("memory_max_allocated")}) or outrider:task_memory_reserved_bytes)
        > 0.5
        """,
        why="A driver that reports the same value for RSS and usage includes the file cache, so its tasks are left"
        " out.",
    ),
    Recorded(
        recorded.TASK_MEMORY_FILLING,
        Group.USAGE,
        f"""
        ({_HELD} < 1) > (1 + 8 * {_HELD} offset 30m) / 9
        unless {_HELD} offset 1d > 0.95 * {_HELD}
        """,
        why="Four hours are eight half hours: now + 8 * (now - before) > 1, solved for now. A task that held as much"
        " a day ago has a daily peak.",
    ),
    Recorded(recorded.TASK_THROTTLED_PERIODS, Group.USAGE, f"{THROTTLED_PERIODS} > 0"),
]

_POOL = "cluster, region, node_pool"
"""Work never leaves its node pool. Before Nomad 1.6 there is no such label, and a region is one pool."""
_FREE = "nomad_client_host_disk_available"


def _largest(what: str) -> str:
    """Return PromQL for node pools in which one client's allocations would not fit on the other clients."""
    free = f'nomad_client_unallocated_{what}{{node_scheduling_eligibility="eligible"}}'
    client = f"{_POOL}, instance"
    return f"""
          max by ({_POOL}) ({free} + on ({client}) group_left () max by ({client}) (nomad_client_allocated_{what}))
          / clamp_min(sum by ({_POOL}) (max by ({client}) ({free})), 1)
          > 1"""


PRESSURE = f"""
max by (cluster, region, instance) (
  100 * (1 - nomad_client_host_memory_available / nomad_client_host_memory_total)
  or
  nomad_client_host_disk_inodes_percent and {_FREE} > 0
)
"""
FILLING = f"9 * {_FREE} < 8 * {_FREE} offset 30m"

_HOSTS: list[Recorded] = [
    Recorded(
        recorded.POOL_SHORTAGE,
        Group.USAGE,
        f"""
        ({_largest("memory")}
          or{_largest("cpu")}
        )
        and count by ({_POOL}) (nomad_client_allocated_memory) > 1
        """,
        why="The free capacity of an overbooked pool is zero or negative.",
    ),
    Recorded(
        recorded.DISK_FILLING,
        Group.USAGE,
        f"""
        max by (cluster, region, instance, disk) (
          nomad_client_host_disk_used_percent
          and {FILLING}
        )
        """,
        why="Four hours are eight half hours: now + 8 * (now - before) < 0. Two samples cost far less than a"
        " regression.",
    ),
    Recorded(
        recorded.CLIENT_PRESSURE,
        Group.USAGE,
        PRESSURE,
        why="A read-only image, such as a snap, has no free inode and no free space, and is left out.",
    ),
]

SLOW_RULES = [*_TASKS, *_HOSTS]
