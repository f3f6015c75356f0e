"""Alerts about clients: those that fail, miss heartbeats or accept no work."""

from alert_rules import budget
from alert_rules.budget import Onset
from alert_rules.dialect import ONLY_CLIENT_ROLE
from alert_rules.groups import Group
from alert_rules.owners import DOWN_CLIENTS, DRAINED, MARKED_CLIENTS
from alert_rules.recording.evidence import current
from alert_rules.recording.rules import UNLESS_OUT_OF_SERVICE
from alert_rules.rule_types import Part
from alert_rules.settings import Severity
from alert_rules.spec import KEPT_SECONDS, OUTAGE, AlertSpec, Number, VerdictForm
from alert_rules.verdicts import last_known, warned
from alert_rules.views import CLIENTS, CLUSTER, REVIEW, SCHEDULER, Also, On
from telemetry.catalogue.external import UP
from telemetry.catalogue.metric import Unit
from telemetry.exporting.source import LIST_SECONDS

_DOWN = f" == 0 {UNLESS_OUT_OF_SERVICE}"
_ONLY_CLIENT_DOWN = current(f'up{{role="{ONLY_CLIENT_ROLE}"}}') + _DOWN
_ONLY_CLIENTS_DOWN = f"count by (cluster, region) ({_ONLY_CLIENT_DOWN})"
_LISTED = Onset(scrapes=1, seconds=30.0 + LIST_SECONDS)
"""Nomad marks a client down after up to 30 s, and the exporter reads the list."""

MANY_DOWN = AlertSpec(
    alert="NomadManyClientsDown",
    group=Group.CLIENTS,
    why="The number of clients and their share must both be reached, so that one client of a small region does not"
    " page.",
    expr="""
    outrider:clients_down
    and outrider:clients_down >= $clients
    and outrider:clients_down / outrider:clients_targeted >= $share
    """,
    parts=(
        Part(
            "only_clients_down",
            f"{_ONLY_CLIENTS_DOWN} or 0 * outrider:servers_expected",
            "Clients whose last scrape failed, without those that are also servers.",
        ),
    ),
    # An agent that is both server and client is reported as a server, so that one fault is one notification.
    expr_with_both="""
    $only_clients_down >= $clients
    and $only_clients_down / outrider:clients_targeted >= $share
    """,
    verdict=VerdictForm(
        expr=f"""
        {last_known("outrider_verdict_clients_down")}
        >= clamp_min($share * {last_known("outrider_verdict_clients")}, $clients)
        """,
        onset=_LISTED,
        unit=Unit.COUNT,
    ),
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
            why="HashiCorp recommends 20 % spare capacity. If more clients fail, their allocations cannot all be placed.",
        ),
    ),
    severity=Severity.CRITICAL,
    summary="Many clients of Nomad cluster {{ $labels.cluster }} are down in region {{ $labels.region }}.",
    description="""
    Look for a common cause, such as a failed rack, a network outage or a recent update. {{ $value }} clients are down
    at the same time (alert threshold: $share of all clients). Nomad reschedules their allocations on other clients if
    there is capacity.
    """
    + DOWN_CLIENTS,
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
            "how many clients are left, and what runs on them",
        ),
        Also(
            CLUSTER,
            (
                "Clients connected",
                "Nodes by status",
            ),
            "whether the servers also see the clients as down",
        ),
        Also(CLUSTER, ("Evaluations by state",), "whether their allocations are placed on other clients"),
    ),
    silenced_by=("NomadZoneDown",),
    needs_client_targets=True,
    fault="zone-lost",
)

CLIENT_DOWN = AlertSpec(
    alert="NomadClientDown",
    group=Group.CLIENTS,
    why="A client that was ineligible before it stopped is left out. A drained client stays a target until the"
    " discovery notices.",
    expr=current('up{role="client"}') + _DOWN,
    expr_with_both=_ONLY_CLIENT_DOWN,
    verdict=VerdictForm(
        expr=warned("outrider_verdict_client_down", "client"),
        onset=_LISTED,
        # Clients that fail together can be in two lists. NomadManyClientsDown then comes with the second one.
        hold_seconds=LIST_SECONDS,
        description="""
        Check this client's host, its Nomad agent and its network. The servers of region {{ $labels.region }} get no
        heartbeats from the client, so Nomad reschedules its allocations. The old tasks may still be running.
        """,
    ),
    onset=budget.GONE,
    hold_seconds=25.0,
    hold_why="Longer than a restart of 15 s. The warning still arrives within 20 s after the servers mark the client down.",
    keep_firing_seconds=KEPT_SECONDS,
    severity=Severity.WARNING,
    unit=UP.unit,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} is down.",
    description="""
    Check this client's host and its Nomad agent. Prometheus cannot scrape the client in region {{ $labels.region }}
    (`up` is {{ $value }}). Nomad reschedules the client's allocations once the client misses a heartbeat. If only the
    agent died, the tasks are still running.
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
            "whether the host ran out of memory or disk space",
        ),
        Also(CLIENTS, ("Task memory usage",), "which task used the memory"),
    ),
    silenced_by=("NomadZoneDown", "NomadManyClientsDown"),
    same_onset_as="NomadManyClientsDown",
    needs_client_targets=True,
    fault="kill-client",
)

_NOT_REGISTERED = current('nomad_client_allocations_running{node_status="initializing"}')
_LISTED_DOWN = "last_over_time(outrider_verdict_client_down[15m]) == 1"

NOT_READY = AlertSpec(
    alert="NomadClientNotReady",
    group=Group.CLIENTS,
    why="A client exports `initializing` until it has registered. After that, only the servers know that the client is"
    " down. Clients are matched by ID, because a target may have another name than its node.",
    expr=f"""
    group by (cluster, region, instance) (
      {_NOT_REGISTERED}
      or (last_over_time(nomad_client_allocations_running[$window]) and on (cluster, region, node_id) {_LISTED_DOWN})
    )
    """,
    # In this form, NomadClientDown reports every client that Nomad lists as down.
    verdict=VerdictForm(
        expr=f"group by (cluster, region, instance) ({_NOT_REGISTERED} unless on (cluster, region, node_id) {_LISTED_DOWN})",
        onset=budget.SCRAPE,
        hold_seconds=120.0,
    ),
    onset=_LISTED,
    hold_seconds=120.0,
    hold_why="A client that has registered keeps exporting `initializing` for a minute.",
    # Until NomadClientDown has taken over, or the restarted agent exports its status again.
    keep_firing_seconds=60.0,
    severity=Severity.WARNING,
    unit=Unit.BOOLEAN,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} is running but is not ready.",
    description="""
    Check that this client can reach the servers of region {{ $labels.region }} on port 4647. The Nomad agent on the
    client is running. Either Nomad lists the client as down, or the agent has not registered. Nomad places no work on
    this client.
    """,
    dashboard=CLIENTS,
    panels=("Client availability", On(SCHEDULER, "Clients up without heartbeat")),
    silenced_by=(*OUTAGE, "NomadKeyringBroken"),
    fault="cut-client-served",
)

HEARTBEATS_MISSED = AlertSpec(
    alert="NomadHeartbeatsMissed",
    group=Group.HEARTBEATS,
    why="Nomad's count names no client, and one dead client can raise it several times. So while a client is or was"
    " lately down, more clients must also answer scrapes than send heartbeats. A leader that is missing a root key"
    " rejects heartbeats, and NomadKeyringBroken reports that.",
    expr="""
    outrider:heartbeats_missed > 0
    and (
        (
          max_over_time(outrider:clients_gone[$recent]) == 0
          unless on (cluster, region) ALERTS{alertname=~"NomadClientDown|NomadManyClientsDown|NomadZoneDown"}
        )
      or
        (
          min_over_time(outrider:clients_unheard[$restart]) > 0
          unless on (cluster, region) ALERTS{alertname="NomadClientNotReady", alertstate="firing"}
        )
    )
    unless on (cluster, region) max_over_time(outrider_keyring_broken[$recent]) == 1
    """,
    onset=Onset(scrapes=1.2),
    waits_for_other_groups=False,
    hold_seconds=0.0,
    hold_why="The servers have already waited for the heartbeat. If the client were dead, its scrapes would have"
    " failed much earlier.",
    severity=Severity.WARNING,
    summary="Some Nomad clients are running but have missed heartbeats (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check the network between clients and servers. Also check the load on the clients. The servers marked some clients
    as down, but Prometheus saw no outage of those clients. Nomad reschedules their allocations, so two copies of an
    allocation may be running. Missed heartbeats within $recent: {{ $value }}. On the leader,
    `journalctl -u nomad | grep 'node TTL expired'` shows the IDs of the clients.
    """
    + MARKED_CLIENTS,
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
            "whether tasks leave the agent too little CPU for heartbeats",
        ),
    ),
    fault="cut-client",
)

HEARTBEATS_STRETCHED = AlertSpec(
    alert="NomadHeartbeatsStretched",
    group=Group.HEARTBEATS,
    why="The leader limits the heartbeats per second. More clients get a longer interval, so a dead client is noticed"
    " later.",
    expr="outrider:heartbeats_active / $rate > $limit",
    onset=budget.SCRAPE,
    waits_for_other_groups=False,
    hold_seconds=600.0,
    hold_why="The interval depends on the size of the cluster and is not urgent.",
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
            why="Nomad detects a lost client after one to two heartbeat intervals, plus ten seconds.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Nomad has too many clients for its heartbeat rate limit (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Raise `max_heartbeats_per_second` on the servers. The servers are limited to $rate heartbeats per second. To stay
    within that limit, Nomad has raised the heartbeat interval to {{ $value | printf "%.0f" }} s. As a result, Nomad
    takes longer to detect a lost client. The interval has been above $limit for longer than $hold.
    """,
    dashboard=SCHEDULER,
    panels=("Heartbeat TTL",),
    no_fault="Needs thousands of clients.",
)

INELIGIBLE = AlertSpec(
    alert="NomadClientIneligible",
    group=Group.CLIENTS,
    why="An ineligible client gets no new work, so its capacity is lost to the cluster.",
    expr="$ineligible_client_allocations",
    parts=(
        Part(
            "ineligible_client_allocations",
            'max by (cluster, region, instance) (nomad_client_allocations_running{node_scheduling_eligibility="ineligible"})',
            "Allocations that still run on each ineligible client.",
        ),
    ),
    onset=budget.SCRAPE,
    hold_seconds=3_720.0,
    hold_why="Maintenance usually takes less than an hour. Two more minutes let NomadDrainStuck fire first.",
    hold_is_stated=True,
    keep_firing_seconds=KEPT_SECONDS,
    severity=Severity.WARNING,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} has been ineligible for a long time.",
    description="""
    Make this client eligible again, or remove it. The client has been ineligible or draining for longer than $hold, so
    region {{ $labels.region }} cannot use its capacity. Allocations still running on the client: {{ $value }}.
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
    group=Group.CLIENTS,
    why="Nomad has no metric of drains. The exporter names each draining client. Outrider's agent only counts them.",
    oldest_nomad=None,
    works_with_exporter=True,
    expr="""
    max by (cluster, region, client) (outrider_drain_allocations)
    or on (cluster, region) label_replace(outrider:nodes_draining > 0, "client", "", "", "")
    """,
    keep_firing_seconds=60.0,
    onset=Onset(scrapes=1, seconds=2 * LIST_SECONDS),
    hold_seconds=3_600.0,
    hold_why="The default deadline of a drain in Nomad.",
    hold_is_stated=True,
    severity=Severity.WARNING,
    summary="The drain of {{ with $labels.client }}Nomad client {{ . }}{{ else }}a Nomad client{{ end }} is stuck (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check why the remaining allocations are not moving to other clients. The drain has taken longer than $hold.
    {{ if $labels.client }}Allocations left on the client{{ else }}Draining clients{{ end }}: {{ $value }}.
    """
    + DRAINED,
    dashboard=CLIENTS,
    panels=(
        "Ineligible clients",
        "Draining clients",
        "Running allocations by client",
    ),
    fault="drained-too-long",
)

ALERTS = (MANY_DOWN, CLIENT_DOWN, NOT_READY, HEARTBEATS_MISSED, HEARTBEATS_STRETCHED, DRAIN_STUCK, INELIGIBLE)
