"""Capacity of the clients, and the allocations and tasks on them."""

from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.job_queries import task_memory
from dashboards.panel import Choice, Color, Dashboard, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLIENT,
    CLIENTS,
    CLUSTER,
    OF_REGION,
    PICKED,
    REGION,
    SHOWN_MAX,
    WHERE,
    Seen,
    alert_notes,
    foremost,
    highest,
    last,
    no_data,
    none_is_plain,
    share,
)
from dashboards.shared import FIRING_WORD, NEEDS_OURS, alert_bars
from dashboards.state import clients_alive, named
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

_MINE = f"{CLIENTS}, {PICKED}"
_OF_TASKS = f'{WHERE}, {PICKED}, namespace=~"$namespace", exported_job=~"$job"'
_RESERVED = f"nomad_client_allocs_memory_allocated{{{_OF_TASKS}}}"
_PAGES = (alerts.MANY_CLIENTS_DOWN, alerts.ZONE_DOWN)
_ALIVE, _TARGETED = clients_alive(WHERE), f"sum(outrider:clients_targeted{{{WHERE}}})"
_FULL = ((None, Color.GOOD), (0.8, Color.CAUTION), (0.95, Color.BAD))
"""HashiCorp advises to keep a fifth of the capacity free for the allocations of a lost client."""


def _allocated_share(what: str) -> str:
    """Return PromQL for the allocated share of *what* on the fullest clients."""
    taken, free = f"nomad_client_allocated_{what}{{{_MINE}}}", f"nomad_client_unallocated_{what}{{{_MINE}}}"
    return f"topk({SHOWN_MAX}, max by (instance) ({taken} / ({taken} + {free} > 0)))"


def _busy(seen: Seen) -> str:
    return f"100 - avg by (instance) ({seen(f'nomad_client_host_cpu_idle{{{_MINE}}}')})"


def _memory_used(seen: Seen) -> str:
    available, total = (seen(f"nomad_client_host_memory_{each}{{{_MINE}}}") for each in ("available", "total"))
    return f"max by (instance) (1 - {available} / {total})"


def _disk_used(seen: Seen) -> str:
    return f"max by (instance, disk) ({seen(f'nomad_client_host_disk_used_percent{{{_MINE}}}')})"


def _running(seen: Seen) -> str:
    return f"max by (instance) ({seen(f'nomad_client_allocations_running{{{_MINE}}}')})"


def _most_and_fewest_running() -> str:
    half, ranked = SHOWN_MAX // 2, _running(last)
    return f"{_running(str)} and on (instance) (topk({half}, {ranked}) or bottomk({half}, {ranked}))"


def _task_cpu(seen: Seen) -> str:
    return f"sum by (exported_job, task) ({seen(f'nomad_client_allocs_cpu_total_percent{{{_OF_TASKS}}}')})"


def _of_largest_tasks(expr: str) -> str:
    """Return PromQL for the sum of *expr* for each of the tasks that reserve the most memory."""
    by = "exported_job, task"
    return foremost(f"sum by ({by}) ({expr})", f"sum by ({by}) ({last(_RESERVED)})", by)


def _servers_connected(seen: Seen) -> str:
    return seen(f"outrider_client_servers_connected{{{_MINE}}}")


def _heartbeats(series: str) -> str:
    """Return PromQL for *series* of the clients with the oldest heartbeats."""
    return foremost(f"{series}{{{_MINE}}}", last(f"outrider_client_last_heartbeat_seconds{{{_MINE}}}"))


_ANSWERING = foremost(
    f"up{{{_MINE}}}",
    f"count_over_time(outrider:client_silent{{{WHERE}, {PICKED}}}[$__range] @ end())"
    f" or on (cluster, region, instance) 0 * up{{{_MINE}}} @ end()",
)
"""The clients with the longest outages in the time range. Other clients fill any remaining slots."""


_CLIENTS = Row(
    "Clients",
    (
        critical_alerts(WHERE),
        Panel(
            title="Clients alive",
            description=(
                "Clients that are up and send heartbeats, of all in the region. The timeline beside it names those that "
                "are down."
            ),
            unit=Unit.NONE,
            kind=PanelKind.STAT,
            series=(
                share(0, f"{_ALIVE} >= {_TARGETED}", _TARGETED),
                share(1, f"{_ALIVE} < {_TARGETED}", _TARGETED),
                no_data(WHERE, "outrider:clients_targeted"),
            ),
            shows_name=True,
            # Not green: `serve` can know of dead clients before these metrics do.
            steps=none_is_plain(Color.CAUTION),
            width=4,
        ),
        Panel(
            title="Client availability",
            description=(
                f"Whether clients are up; at most {SHOWN_MAX}, those with the longest outages first. Check the hosts "
                "and the network of those that are down."
            ),
            kind=PanelKind.STATE_TIMELINE,
            unit=Unit.BOOLEAN,
            series=(Series(_ANSWERING, "{{instance}}"), alert_bars(f"{named(*_PAGES)}, {WHERE}")),
            words=((0, "down", Color.BAD), (1, "up", Color.GOOD), FIRING_WORD),
            width=10,
        ),
        Panel(
            title="Ineligible clients",
            description=(
                "Running allocations of clients that are draining or ineligible. If a client stays here for more "
                "than an hour, finish its drain or make it eligible again."
            ),
            series=(
                Series(
                    "max by (instance) "
                    f'(nomad_client_allocations_running{{node_scheduling_eligibility="ineligible", {_MINE}}})',
                    "{{instance}}",
                ),
            ),
            when_empty="none",
            width=10,
        ),
        Panel(
            title="CPU allocated by client",
            description=(
                f"Share of the CPU that is allocated, for the {SHOWN_MAX} fullest clients. Above 80 %, add clients: "
                "the allocations of a lost client need room."
            ),
            kind=PanelKind.BAR_GAUGE,
            series=(Series(_allocated_share("cpu"), "{{instance}}"),),
            steps=_FULL,
        ),
        Panel(
            title="Memory allocated by client",
            description=(
                f"Share of the memory that is allocated, for the {SHOWN_MAX} fullest clients. Above 80 %, add "
                "clients: the allocations of a lost client need room."
            ),
            kind=PanelKind.BAR_GAUGE,
            series=(Series(_allocated_share("memory"), "{{instance}}"),),
            steps=_FULL,
        ),
        Panel(
            title="Disk allocated by client",
            description=(
                f"Share of the disk space that is allocated, for the {SHOWN_MAX} fullest clients. Above 80 %, add "
                "clients or reduce the `ephemeral_disk` of large jobs."
            ),
            kind=PanelKind.BAR_GAUGE,
            series=(Series(_allocated_share("disk"), "{{instance}}"),),
            steps=_FULL,
        ),
    ),
)

_HOSTS = Row(
    "Hosts",
    (
        Panel(
            title="Host CPU usage",
            description=(
                f"CPU usage of the {SHOWN_MAX} busiest hosts. If a host stays near 100 %, move allocations away or "
                "add clients."
            ),
            series=(Series(highest(_busy, "instance"), "{{instance}}"),),
            when_empty="publish_node_metrics is off",
        ),
        Panel(
            title="Host memory usage",
            description=(
                f"Memory usage of the {SHOWN_MAX} fullest hosts. Near 100 % the kernel kills tasks: move allocations "
                "away or add clients."
            ),
            series=(Series(highest(_memory_used, "instance"), "{{instance}}"),),
            when_empty="publish_node_metrics is off",
        ),
        Panel(
            title="Host disk usage",
            description=(
                f"Usage of the {SHOWN_MAX} fullest file systems. Free space before they are full: allocations then "
                "fail to start."
            ),
            series=(Series(highest(_disk_used, "instance, disk"), "{{instance}} {{disk}}"),),
            when_empty="publish_node_metrics is off",
        ),
    ),
)

_WORK = Row(
    "Allocations",
    (
        Panel(
            title="Allocations by state",
            description=(
                "Allocations on the selected clients, by state. If pending or migrating ones do not decrease, check "
                "the clients they are on."
            ),
            series=tuple(
                Series(f"sum(nomad_client_allocations_{state}{{{_MINE}}})", state)
                for state in ("running", "pending", "blocked", "migrating", "terminal")
            ),
            width=12,
        ),
        Panel(
            title="Running allocations by client",
            description=(
                f"Running allocations of the {SHOWN_MAX // 2} clients with the most and the {SHOWN_MAX // 2} with "
                "the fewest. If a client runs none while others are full, check its eligibility and the constraints "
                "of the jobs."
            ),
            series=(Series(_most_and_fewest_running(), "{{instance}}"),),
            width=12,
        ),
    ),
)

_TASKS = Row(
    "Tasks",
    (
        Panel(
            title="Task CPU usage",
            description=(
                f"CPU usage of the {SHOWN_MAX} busiest tasks; 100 % is one core. Raise the `cpu` of tasks that use "
                "more than they reserve."
            ),
            series=(Series(highest(_task_cpu, "exported_job, task"), "{{exported_job}} {{task}}"),),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
        Panel(
            title="Task memory usage",
            description=(
                f"Memory usage and limit of the {SHOWN_MAX} tasks that reserve most. Raise the limit of a task that comes near "
                "it, or the kernel kills the task."
            ),
            series=(
                Series(_of_largest_tasks(task_memory(_OF_TASKS)), "{{exported_job}} {{task}} usage"),
                Series(_of_largest_tasks(_RESERVED), "{{exported_job}} {{task}} limit"),
            ),
            when_empty="no task or publish_allocation_metrics is off",
            width=12,
        ),
    ),
)

_OURS = Row(
    "Drains and heartbeats",
    (
        Panel(
            title="Draining clients",
            description=(
                "Clients that are draining. If a drain takes more than an hour, its last allocations find no other "
                "client: add capacity."
            ),
            series=(Series(f"outrider:nodes_draining{{{WHERE}}}", "draining"),),
            when_empty=NEEDS_OURS,
        ),
        Panel(
            title="Time since last heartbeat",
            description=(
                "Time since the last acknowledged heartbeat of each client, and its TTL. If the time exceeds the "
                "TTL, check the network between the client and the servers."
            ),
            series=(
                Series(_heartbeats("outrider_client_last_heartbeat_seconds"), "{{instance}}"),
                Series(_heartbeats("outrider_client_heartbeat_ttl_seconds"), "{{instance}} TTL"),
            ),
            when_empty="needs Outrider's agent",
        ),
        Panel(
            title="Server connections by client",
            description=(
                f"Servers that each client is connected to; the {SHOWN_MAX} clients with the fewest. At 0, check the "
                "network between the client and the servers."
            ),
            series=(Series(highest(_servers_connected, pick="bottomk"), "{{instance}}"),),
            when_empty="needs Outrider's agent",
        ),
    ),
    is_ours=True,
)

_ROWS = (_CLIENTS, _HOSTS, _WORK, _TASKS, _OURS)

CLIENTS_WORK = Dashboard(
    view=views.CLIENTS,
    description="Capacity and hosts of the clients of one region, and the allocations and tasks on them.",
    choices=(
        CLUSTER,
        REGION,
        CLIENT,
        Choice(
            "namespace", "Namespace of tasks", f"nomad_nomad_job_summary_running{{{WHERE}}}", "namespace", has_all=True
        ),
        Choice(
            "job",
            "Job of tasks",
            f'nomad_nomad_job_summary_running{{{WHERE}, namespace=~"$namespace"}}',
            "exported_job",
            has_all=True,
        ),
    ),
    notes=alert_notes(OF_REGION, rows=_ROWS),
    rows=_ROWS,
)
