"""Alerts about clients: those that fail, miss heartbeats or accept no work."""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec, Number, Special, decided
from alert_rules.recording.clients import UNLESS_DRAINED
from alert_rules.recording.phrases import OF_THE_LEADER
from alert_rules.texts.causes import CAUSE, cause_or
from alert_rules.texts.views import CLIENTS, CLUSTER, REVIEW, SCHEDULER, Also, On
from telemetry.alerting import alerts
from telemetry.alerting.advice import RESCHEDULED
from telemetry.alerting.alerts import OUTAGE
from telemetry.catalogue.metric import Unit
from telemetry.nomad.source import LIST_SECONDS
from telemetry.watching.polling import client_events

_LISTED = Onset(scrapes=1, seconds=budget.MARKED_SECONDS + 2.0 - 20.0)
"""`serve` reads the list within 2 s, and counts 20 s of Nomad's own wait towards `for`."""

MANY_DOWN = decided(
    alerts.MANY_CLIENTS_DOWN,
    group=Group.CLIENTS,
    special=Special(waits_for_other_groups=False),
    fallback=Fallback(
        expr="outrider:clients_down >= clamp_min($share * outrider:clients_targeted, $clients)",
        why="The clients that do not answer Prometheus reach both a share and a number, so that one client of a small"
        " region does not page.",
        onset=budget.GONE,
        wait=5.0,
        scrapes=2.5,
        keep_seconds=10.0,
        inhibited_by=(alerts.QUORUM_LOST, alerts.ZONE_DOWN),
    ),
    onset=_LISTED,
    promise=Promise(45),
    hold_why="Longer than a restart of many agents at once, such as for a new configuration.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(
        Number(
            name="clients",
            default=alerts.MANY_CLIENTS_DOWN.numbers["clients"],
            unit=Unit.COUNT,
            least=1.0,
            why="A single failed client is reported by NomadClientDown, even in a small cluster.",
        ),
        Number(
            name="share",
            default=alerts.MANY_CLIENTS_DOWN.numbers["share"],
            unit=Unit.RATIO,
            least=0.01,
            most=1.0,
            why="HashiCorp recommends 20 % spare capacity. If more clients fail, their allocations cannot all be placed.",
        ),
    ),
    summary="Many clients of Nomad cluster $cluster are down in region $region.",
    description=f"""
    Look for a common cause, such as a failed rack, a network outage or a recent update.
    {cause_or("At least $share of the clients are down or unreachable. `nomad node status` lists them.")} Nomad
    replaces their allocations on other clients if the jobs allow it and there is capacity.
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
    fault="zone-lost",
)

CLIENT_DOWN = decided(
    alerts.CLIENT_DOWN,
    group=Group.NODES,
    special=Special(waits_for_other_groups=False, same_onset_as="NomadManyClientsDown"),
    fallback=Fallback(
        expr=f"""
        max by (cluster, region, instance, datacenter) (
          up{{role="client"}} == 0 and present_over_time(up{{role="client"}}[$range]) unless up{{role="server"}}
        )
        {UNLESS_DRAINED}
        """,
        why="A client does not answer Prometheus. One that was drained before is left out, and an agent that is also a"
        " server is reported as a server. The range leaves out a target that was removed while Prometheus restarted.",
        onset=budget.GONE,
        wait=10.0,
        scrapes=3.0,
    ),
    onset=_LISTED.plus(seconds=15.0),
    promise=Promise(67, without_serve=55),
    hold_why="Longer than a restart of 15 s. The warning still arrives within 20 s after the servers mark the client down.",
    keep_firing_seconds=KEPT_SECONDS,
    summary="Nomad client $instance of cluster $cluster is down.",
    description="Check this client's host, its Nomad agent and its network. "
    + cause_or(f"Prometheus cannot scrape the client. {RESCHEDULED}"),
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
    fault="kill-client",
)

FLAPPING = decided(
    alerts.CLIENT_FLAPPING,
    group=Group.NODES,
    onset=Onset(scrapes=1, seconds=2 * client_events.ROUND_SECONDS),
    promise=Promise(26),
    hold_why="The client has already failed several times.",
    numbers=(
        Number(
            name="times",
            default=alerts.CLIENT_FLAPPING.numbers["times"],
            unit=Unit.COUNT,
            least=2.0,
            why="Work on a host can take two reboots.",
        ),
        Number(
            name="within",
            default=alerts.CLIENT_FLAPPING.numbers["within"],
            unit=Unit.SECONDS,
            least=60.0,
            most=alerts.RETENTION_SECONDS,
            why="Outages that are further apart rarely have one cause.",
        ),
        Number(
            name="quiet",
            default=alerts.CLIENT_FLAPPING.numbers["quiet"],
            unit=Unit.SECONDS,
            least=60.0,
            most=alerts.RETENTION_SECONDS,
            why="The alert resolves this long after the last outage. A new leader needs five minutes to notice one.",
        ),
    ),
    summary="Nomad client $instance of cluster $cluster keeps going down.",
    description=f"Check the load on this client's host, and its network. {CAUSE}",
    dashboard=CLIENTS,
    panels=("Client availability", "Host CPU usage"),
    no_fault="The simulated region stalls a client three times.",
)

ID_SHARED = decided(
    alerts.CLIENT_ID_SHARED,
    group=Group.NODES,
    onset=Onset(scrapes=1, seconds=10.0),
    promise=Promise(26),
    hold_why="One change of the name and the address is all that Nomad shows.",
    summary="Nomad client $client of cluster $cluster shares its ID with another machine.",
    description=f"Compare the file client/client-id in the data directories of these machines. {CAUSE}",
    dashboard=CLIENTS,
    panels=("Client availability",),
    no_fault="The simulated region gives a client another name and address.",
)

_INITIALIZING = 'nomad_client_allocations_running{node_status="initializing"}'
_LISTED_DOWN = "last_over_time(outrider_verdict_client_down[15m]) == 1"

NOT_READY = AlertSpec(
    alert="NomadClientNotReady",
    group=Group.NODES,
    why="A client exports `initializing` until it has registered, which takes a leader with its root key."
    " NomadClientDown reports a client that Nomad lists as down. Clients are matched by ID, because a target may"
    " have another name than its node.",
    expr=f"""
    group by (cluster, region, instance) ({_INITIALIZING} unless on (cluster, region, node_id) {_LISTED_DOWN})
    and on (cluster, region) outrider:leader_signals > 0
    """,
    special=Special(waits_for_other_groups=False),
    onset=budget.SCRAPE,
    promise=Promise(135),
    hold_seconds=120.0,
    hold_why="A client that has registered keeps exporting `initializing` for a minute.",
    hidden_by=worse.CLIENT_DOWN,
    severity=Severity.WARNING,
    unit=Unit.BOOLEAN,
    summary="Nomad client {{ $labels.instance }} of cluster {{ $labels.cluster }} is running but is not ready.",
    description="""
    Check that this client can reach the servers of region {{ $labels.region }} on port 4647. The Nomad agent on the
    client is running, but has not registered. Nomad places no work on this client.
    """,
    dashboard=CLIENTS,
    panels=("Client availability", On(SCHEDULER, "Clients up without heartbeat")),
    silenced_by=(*OUTAGE, "NomadKeyringBroken"),
    no_fault="Needs a client that has never registered.",
)

HEARTBEATS_MISSED = AlertSpec(
    alert="NomadHeartbeatsMissed",
    group=Group.CLIENTS,
    why="More clients answer scrapes than send heartbeats, and none is still starting. Or the leader has just missed a heartbeat, although no client's"
    " scrapes have failed. Nomad exports that counter for a minute.",
    expr=f"""
    (outrider:clients_unheard > 0 unless on (cluster, region) {_INITIALIZING})
    or (sum by (cluster, region) (nomad_nomad_heartbeat_invalidate_count {OF_THE_LEADER}) and outrider:clients_gone == 0)
    """,
    onset=budget.SCRAPE.plus(seconds=5.0),
    promise=Promise(70),
    special=Special(waits_for_inhibitors=False),
    hold_seconds=40.0,
    hold_why="Lets NomadClientDown name the client first. A new leader also needs a moment to count the heartbeats.",
    keep_firing_seconds=KEPT_SECONDS,
    hidden_by=worse.WorseFault("the client dies or the region loses its leader", 0.0),
    silenced_by=(*OUTAGE, "NomadKeyringBroken", "NomadZoneDown", "NomadManyClientsDown", "NomadClientDown"),
    severity=Severity.WARNING,
    summary="Some Nomad clients are running but have missed heartbeats (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check the network between clients and servers. Also check the load on the clients. The servers marked some clients
    as down, but Prometheus saw no outage of those clients. Nomad replaces their allocations if the jobs allow it, so two
    copies of an allocation may be running. Clients affected: {{ $value }}. On the leader,
    `journalctl -u nomad | grep 'node TTL expired'` shows the IDs of the clients.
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
    promise=Promise(615),
    special=Special(waits_for_other_groups=False, hold_is_stated=True),
    hold_seconds=600.0,
    hold_why="The interval depends on the size of the cluster and is not urgent.",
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
    hidden_by=worse.NO_LEADER,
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
    group=Group.NODES,
    why="An ineligible client gets no new work, so its capacity is lost to the cluster.",
    expr='max by (cluster, region, instance) (nomad_client_allocations_running{node_scheduling_eligibility="ineligible"})',
    onset=budget.SCRAPE,
    promise=Promise(3_735),
    hold_seconds=3_720.0,
    hold_why="Maintenance usually takes less than an hour. Two more minutes let NomadDrainStuck fire first.",
    special=Special(hold_is_stated=True, same_onset_as="NomadDrainStuck"),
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
    no_fault="Fires only after hours.",
)

DRAIN_STUCK = decided(
    alerts.DRAIN_STUCK,
    group=Group.NODES,
    oldest_nomad=None,
    works_with_exporter=True,
    keep_firing_seconds=60.0,
    fallback=Fallback(
        expr='label_replace(max_over_time(outrider:nodes_draining[$range]) > 0, "client", "", "", "")',
        names_subject=False,
        why="Nomad has no metric of drains. Outrider's agent counts them, and names no client.",
        onset=Onset(scrapes=1, seconds=2 * LIST_SECONDS),
        keep_seconds=30.0,
    ),
    onset=Onset(scrapes=1, seconds=2 * LIST_SECONDS),
    promise=Promise(3_675),
    hold_why="The default deadline of a drain in Nomad.",
    special=Special(
        hold_is_stated=True,
        summary_of_rule="The drain of {{ with $labels.client }}Nomad client {{ . }}{{ else }}a Nomad client{{ end }} is stuck (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    ),
    summary="The drain of Nomad client $client is stuck (cluster $cluster, region $region).",
    description=f"""
    Check why the remaining allocations are not moving to other clients. The drain has taken longer than $hold. {CAUSE}
    """,
    dashboard=CLIENTS,
    panels=(
        "Ineligible clients",
        "Draining clients",
        "Running allocations by client",
    ),
    fault="drained-too-long",
)

ALERTS = (
    MANY_DOWN,
    CLIENT_DOWN,
    FLAPPING,
    ID_SHARED,
    NOT_READY,
    HEARTBEATS_MISSED,
    HEARTBEATS_STRETCHED,
    DRAIN_STUCK,
    INELIGIBLE,
)
