"""Alerts about clients: those that fail, miss heartbeats or accept no work."""

from alert_rules import budget
from alert_rules.budget import Onset
from alert_rules.dialect import ONLY_CLIENT_ROLE
from alert_rules.recording.evidence import current
from alert_rules.recording.rules import UNLESS_OUT_OF_SERVICE
from alert_rules.settings import Severity
from alert_rules.spec import KEPT_SECONDS, AlertSpec, Number
from alert_rules.views import CLIENTS, CLUSTER, REVIEW, SCHEDULER, Also, On
from telemetry.catalogue.external import UP
from telemetry.catalogue.metric import Unit

_DOWN = f" == 0 {UNLESS_OUT_OF_SERVICE}"
_ONLY_CLIENT_DOWN = current(f'up{{role="{ONLY_CLIENT_ROLE}"}}') + _DOWN
_ONLY_CLIENTS_DOWN = f"count by (cluster, region) ({_ONLY_CLIENT_DOWN})"

MANY_DOWN = AlertSpec(
    alert="NomadManyClientsDown",
    expr="""
    outrider:clients_down
    and outrider:clients_down >= $clients
    and outrider:clients_down / outrider:clients_targeted >= $share
    """,
    # An agent that is both server and client is reported as a server, so that one fault is one notification.
    expr_with_both=f"""
    {_ONLY_CLIENTS_DOWN} >= $clients
    and {_ONLY_CLIENTS_DOWN} / outrider:clients_targeted >= $share
    """,
    onset=budget.GONE,
    hold_seconds=20.0,
    hold_why="Longer than a restart of many agents at once, such as for a new configuration.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(
        Number(
            name="clients",
            default=2.0,
            unit=Unit.COUNT,
            least=1.0,
            why="A single failed client is reported by NomadClientDown, even in a small cluster.",
        ),
        Number(
            name="share",
            default=0.2,
            unit=Unit.RATIO,
            least=0.01,
            most=1.0,
            why="HashiCorp recommends a fifth of spare capacity. The work of more clients has no place to go.",
        ),
    ),
    severity=Severity.CRITICAL,
    summary="Many clients of Nomad cluster {{ $labels.cluster }} are down in region {{ $labels.region }}.",
    description="""
    {{ $value }} clients, at least $share of all, failed at the same time. Look for what they share: a rack, a
    network, an update. Nomad restarts their work on other clients as far as there is room.
    """,
    dashboard=CLIENTS,
    panels=(
        "Client availability",
        On(REVIEW, "Clients down"),
        On(REVIEW, "Client heartbeats"),
    ),
    see_also=(
        Also(
            CLIENTS,
            (
                "Clients alive",
                "Allocations by state",
            ),
            "what is left, and what runs there",
        ),
        Also(
            CLUSTER,
            (
                "Clients connected",
                "Nodes by status",
            ),
            "what the servers make of them",
        ),
        Also(CLUSTER, ("Evaluations by state",), "whether their work finds other places"),
    ),
    silenced_by=("NomadZoneDown",),
    fault="zone-lost",
)

CLIENT_DOWN = AlertSpec(
    alert="NomadClientDown",
    # A client that an autoscaler drained and ended stays a target until the discovery notices.
    expr=current('up{role="client"}') + _DOWN,
    expr_with_both=_ONLY_CLIENT_DOWN,
    onset=budget.GONE,
    hold_seconds=25.0,
    hold_why="Longer than a restart of 15 s. The warning still arrives within 20 s after the servers mark the client down.",
    keep_firing_seconds=KEPT_SECONDS,
    severity=Severity.WARNING,
    unit=UP.unit,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} is down.",
    description="""
    Prometheus cannot scrape this client in region {{ $labels.region }} (up is {{ $value }}). Nomad reschedules its
    work after the missed heartbeat. If only the agent died, the tasks on it still run.
    """,
    dashboard=CLIENTS,
    panels=(
        "Client availability",
        "Time since last heartbeat",
    ),
    see_also=(
        Also(
            CLIENTS,
            (
                "Host memory usage",
                "Host disk usage",
            ),
            "whether the host was full before",
        ),
        Also(CLIENTS, ("Task memory usage",), "which task took the memory"),
    ),
    silenced_by=("NomadZoneDown", "NomadManyClientsDown"),
    same_onset_as="NomadManyClientsDown",
    fault="kill-client",
)

HEARTBEATS_MISSED = AlertSpec(
    alert="NomadHeartbeatsMissed",
    # More heartbeats were missed than clients failed: NomadClientDown reports those. Restarts raise the number of failed
    # clients without a missed heartbeat, so clients that answer scrapes but not the servers count as well.
    # Failed clients are remembered as long as their heartbeats: a new leader misses those only after five minutes.
    expr="""
    outrider:heartbeats_missed - max_over_time(outrider:clients_gone[$recent]) > 0
    or
    (
      min_over_time(outrider:clients_unheard[$restart]) > 0
      and outrider:heartbeats_missed > 0
    )
    """,
    onset=Onset(scrapes=1.2),
    hold_seconds=0.0,
    hold_why="The servers have already waited, and scrapes of a client that was killed fail much earlier.",
    severity=Severity.WARNING,
    summary="Clients of Nomad cluster {{ $labels.cluster }} run but miss heartbeats in region {{ $labels.region }}.",
    description="""
    {{ $value }} clients missed their heartbeat within $recent, and Prometheus did not see them fail. Nomad starts
    their work on other clients while it may still run on these. Check the network between clients and servers, and
    the load on the clients.
    """,
    dashboard=SCHEDULER,
    panels=(
        "Missed heartbeats",
        "Clients up without heartbeat",
        On(CLIENTS, "Server connections by client"),
    ),
    see_also=(
        Also(
            CLIENTS,
            (
                "Host CPU usage",
                "Task CPU usage",
            ),
            "whether tasks keep an agent from its heartbeats",
        ),
    ),
    fault="cut-client",
)

HEARTBEATS_STRETCHED = AlertSpec(
    alert="NomadHeartbeatsStretched",
    expr="outrider:heartbeats_active / $rate > $limit",
    onset=budget.SCRAPE,
    hold_seconds=600.0,
    hold_why="It depends on the size of the cluster and is not urgent.",
    hold_is_stated=True,
    numbers=(
        Number(
            name="rate",
            default=50.0,
            unit=Unit.COUNT,
            least=1.0,
            why="The default of max_heartbeats_per_second. If you changed it on your servers, set the same value here.",
        ),
        Number(
            name="limit",
            default=60.0,
            unit=Unit.SECONDS,
            least=10.0,
            why="A lost client goes unnoticed for one to two times as long, plus ten seconds.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Nomad cluster {{ $labels.cluster }} has too many clients for its heartbeat limit in region {{ $labels.region }}.",
    description="""
    At $rate heartbeats a second for all, each client sends one only every {{ $value | printf "%.0f" }} s (limit
    $limit), for longer than $hold. Nomad notices lost clients that much later. Raise max_heartbeats_per_second.
    """,
    dashboard=SCHEDULER,
    panels=("Heartbeat TTL",),
    no_fault="Needs thousands of clients.",
)

INELIGIBLE = AlertSpec(
    alert="NomadClientIneligible",
    # The value is the number of allocations that still run there.
    expr="""
    max by (cluster, region, instance) (
      nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}
    )
    """,
    onset=budget.SCRAPE,
    hold_seconds=3_600.0,
    hold_why="Maintenance takes less. After an hour the client may have been forgotten.",
    hold_is_stated=True,
    keep_firing_seconds=KEPT_SECONDS,
    severity=Severity.WARNING,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} has accepted no new work for a long time.",
    description="""
    It has been ineligible or draining for longer than $hold, in region {{ $labels.region }}, and still runs
    {{ $value }} allocations. The cluster lacks its capacity. Make it eligible again, or remove it.
    """,
    dashboard=CLIENTS,
    panels=(
        "Ineligible clients",
        On(CLUSTER, "Nodes by status"),
    ),
    silenced_by=("NomadDrainStuck",),
    same_onset_as="NomadDrainStuck",
    no_fault="Fires only after hours.",
)

DRAIN_STUCK = AlertSpec(
    alert="NomadDrainStuck",
    oldest_nomad=None,
    works_with_exporter=True,
    expr="outrider:nodes_draining > 0",
    onset=budget.SCRAPE,
    hold_seconds=3_600.0,
    hold_why="The default deadline of a drain in Nomad.",
    hold_is_stated=True,
    severity=Severity.WARNING,
    summary="A drain in Nomad cluster {{ $labels.cluster }} does not finish in region {{ $labels.region }}.",
    description="""
    {{ $value }} clients have been draining for longer than $hold. Their last allocations have no place to go, or
    the job's migrate block moves too few at a time.
    """,
    dashboard=CLIENTS,
    panels=(
        "Ineligible clients",
        "Draining clients",
        "Running allocations by client",
    ),
    fault="drained-too-long",
)

ALERTS = (MANY_DOWN, CLIENT_DOWN, HEARTBEATS_MISSED, HEARTBEATS_STRETCHED, DRAIN_STUCK, INELIGIBLE)
