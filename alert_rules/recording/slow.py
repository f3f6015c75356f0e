"""Rules that read every allocation or client, for what changes over minutes or hours. They run once a minute."""

from alert_rules.recording import series as recorded
from telemetry.catalogue.metric import Metric

SLOW_SECONDS = 60.0
"""How often they are evaluated."""

OF_A_GROUP = "cluster, region, namespace, exported_job, task_group"


def _of_allocations(metric: str) -> str:
    """Return PromQL for a metric of every allocation. A plain selector decodes five minutes of samples, and is slower."""
    return f"last_over_time(nomad_client_allocs_{metric}[1m])"


_HELD = recorded.TASK_MEMORY_RATIO.name
_OF_A_TASK = "max by (cluster, region, namespace, exported_job, task_group, task)"

# Reading the series of all allocations is most of what the rules cost. So each metric is read once, and reduced to one
# series for each task of a group before anything is compared.
_TASKS: list[tuple[Metric, str]] = [
    # Under cgroup v2, Nomad before 1.10.1 reports no RSS, or 0.
    (
        recorded.TASK_MEMORY,
        f"""
        {_OF_A_TASK} ({_of_allocations("memory_rss")}) > 0
        or
        {_OF_A_TASK} ({_of_allocations("memory_usage")})
        """,
    ),
    (recorded.TASK_MEMORY_RESERVED, f"{_OF_A_TASK} ({_of_allocations('memory_allocated')})"),
    # Without cgroups there is no limit, and no `usage`. Drivers that know nothing more say the same of both, the cache of
    # files included.
    (
        recorded.TASK_MEMORY_RATIO,
        f"""
        (outrider:task_memory_bytes < {_OF_A_TASK} ({_of_allocations("memory_usage")}))
        / ({_OF_A_TASK} ({_of_allocations("memory_max_allocated")}) or outrider:task_memory_reserved_bytes)
        > 0.5
        """,
    ),
    # Four hours are eight half hours: now + 8 * (now - before) > 1, solved for now to read it once.
    # What a task held at this time yesterday, it may hold again: a daily peak, or a cache that fills after each deployment.
    (
        recorded.TASK_MEMORY_FILLING,
        f"""
        ({_HELD} < 1) > (1 + 8 * {_HELD} offset 30m) / 9
        unless {_HELD} offset 1d > 0.95 * {_HELD}
        """,
    ),
    (
        recorded.TASK_THROTTLED_PERIODS,
        f"{_OF_A_TASK} (delta(nomad_client_allocs_cpu_throttled_periods[2m])) > 0",
    ),
]

_POOL = "cluster, region, node_pool"
"""Work never leaves its node pool. Before Nomad 1.6 there is no such label, and a region is one pool."""
_FREE = "nomad_client_host_disk_available"


def _largest(what: str) -> str:
    """Return PromQL for node pools in which the work of one client is more than the others have free."""
    free = f'max by ({_POOL}, instance) (nomad_client_unallocated_{what}{{node_scheduling_eligibility="eligible"}})'
    return f"""
          max by ({_POOL}) (max by ({_POOL}, instance) (nomad_client_allocated_{what}) + {free})
          / sum by ({_POOL}) ({free})
          > 1"""


_HOSTS: list[tuple[Metric, str]] = [
    (
        recorded.POOL_SHORTAGE,
        f"""
        ({_largest("memory")}
          or{_largest("cpu")}
        )
        and count by ({_POOL}) (nomad_client_allocated_memory) > 1
        """,
    ),
    # Two samples say as much as a regression over half an hour of them, at a fraction of the cost.
    # Four hours are eight half hours: now + 8 * (now - before) < 0.
    (
        recorded.DISK_FILLING,
        f"""
        max by (cluster, region, instance, disk) (
          nomad_client_host_disk_used_percent
          and 9 * {_FREE} < 8 * {_FREE} offset 30m
        )
        """,
    ),
    # A read-only image, such as a snap, has no free inode and no free space.
    (
        recorded.CLIENT_PRESSURE,
        f"""
        max by (cluster, region, instance) (
          100 * (1 - nomad_client_host_memory_available / nomad_client_host_memory_total)
          or
          nomad_client_host_disk_inodes_percent and {_FREE} > 0
        )
        """,
    ),
]

SLOW_RULES = [*_TASKS, *_HOSTS]
