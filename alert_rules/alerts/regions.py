"""Alerts about whole zones and regions, and about what connects them: gossip, replicated ACLs and Consul."""

from alert_rules import budget
from alert_rules.alerts.gossip import LISTS_SECONDS, lists_number
from alert_rules.groups import Group
from alert_rules.owners import UNSYNCED_AGENTS
from alert_rules.recording.evidence import current
from alert_rules.rule_types import Part
from alert_rules.settings import Severity
from alert_rules.spec import KEPT_SECONDS, OUTAGE, AlertSpec, Number
from alert_rules.views import CLIENTS, CLUSTER, FLEET, RAFT, TELEMETRY, On
from telemetry.catalogue.metric import Unit

_ZONE = "cluster, region, datacenter"
_ALIVE = 'nomad_memberlist_node_instances{node_state="alive"}'

ZONE_DOWN = AlertSpec(
    alert="NomadZoneDown",
    group=Group.CLIENTS,
    why="Every server and client with this `datacenter` label is down. A single agent is not a zone. Without a"
    " majority of servers, NomadQuorumLost pages instead. An alert that already fires stays open.",
    expr=f"""
    count by ({_ZONE}) (up{{role="server", datacenter!=""}} or outrider:client_target_down{{datacenter!=""}}) > 1
    and max by ({_ZONE}) (up{{role="server"}}) == 0
    and count by ({_ZONE}) {current("outrider:client_target_down")} == outrider:zone_clients
    and on (cluster, region) (
      $servers_answering >= outrider:servers_quorum
      or ALERTS{{alertname="NomadZoneDown", alertstate="firing"}}
    )
    """,
    parts=(
        Part(
            "servers_answering",
            f"""
            sum by (cluster, region) (max by (cluster, region, instance) {current('up{role="server"}')})
            or 0 * outrider:servers_expected
            """,
            "Servers whose last scrape succeeded. A page cannot read `outrider:servers_up` from another group.",
        ),
    ),
    onset=budget.GONE,
    hold_seconds=15.0,
    hold_why="One scrape shorter than the `for` of NomadManyClientsDown, so that this alert fires first.",
    keep_firing_seconds=KEPT_SECONDS,
    lengthens_holds=False,
    severity=Severity.CRITICAL,
    summary="Zone {{ $labels.datacenter }} of Nomad cluster {{ $labels.cluster }} is down in region {{ $labels.region }}.",
    description="""
    Check your provider's status page, or check the zone's power and network. All {{ $value }} servers and clients in
    the zone are unreachable. Nomad reschedules their allocations in the other zones if there is capacity. If another
    server fails, the cluster may lose its quorum.
    """,
    dashboard=CLUSTER,
    panels=("Failures tolerated", "Server state", On(CLIENTS, "Client availability")),
    needs_client_targets=True,
    fault="zone-lost-labelled",
)

CUT_OFF = AlertSpec(
    alert="NomadRegionCutOff",
    group=Group.REGIONS,
    why="The servers list only their own region as alive. They listed more members before, and those failed instead"
    " of leaving. Another region has a leader, so the other servers are not dead.",
    oldest_nomad="1.4.3",
    # The servers list only themselves as alive. Before, they listed more than this region ever had, so it was federated,
    # and members failed instead of leaving. Another region has a leader, so the others are not simply dead.
    expr=f"""
    max by (cluster, region) (last_over_time({_ALIVE}[$lists])) <= outrider:servers_up
    and on (cluster, region) ($federated_members > 0 or ALERTS{{alertname="NomadRegionCutOff", alertstate="firing"}})
    and on (cluster) count by (cluster) (outrider:leader_signals > 0) > 1
    """,
    parts=(
        Part(
            "federated_members",
            f"""
            max by (cluster, region) (max_over_time({_ALIVE}[$events])) - max_over_time(outrider:servers_up[$events])
            and on (cluster, region) last_over_time(nomad_serf_member_failed[$events])
            """,
            "Members of other regions that a region listed within `windows.events`; absent unless a member failed.",
        ),
    ),
    onset=budget.EVENT.plus(seconds=LISTS_SECONDS),
    hold_seconds=155.0,
    hold_why="Gossip finds a returning region within 30 s, and the member counts show it up to two minutes later.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(lists_number(),),
    severity=Severity.WARNING,
    summary="Region {{ $labels.region }} of Nomad cluster {{ $labels.cluster }} is cut off from the other regions.",
    description="""
    Check ports 4647 and 4648 between the regions. This region's servers cannot reach the other regions through gossip,
    although at least one other region is running. Live gossip members visible from this region: {{ $value }}. Each
    region still runs and accepts jobs. Requests between regions fail, and ACL changes are not replicated.
    """,
    dashboard=RAFT,
    panels=("Gossip members", On(FLEET, "Region status")),
    silenced_by=OUTAGE,
    fault="cut-regions",
)

REPLICATION_STALLED = AlertSpec(
    alert="NomadAclReplicationStalled",
    group=Group.REGIONS,
    why="An outage in any region of the cluster explains a stall, so this alert does not begin during one.",
    oldest_nomad=None,
    # The cause may be in any region of the cluster, so `silenced_by` cannot name it.
    expr="""
    max by (cluster, region) (outrider_acl_replication_age_seconds) > $age unless on (cluster, region) $outage_in_cluster
    """,
    parts=(
        Part(
            "outage_in_cluster",
            """
            outrider:servers_up
            and on (cluster) ALERTS{alertname=~"NomadQuorumLost|NomadNoLeader|NomadRegionCutOff"}
            unless on (cluster, region) ALERTS{alertname="NomadAclReplicationStalled", alertstate="firing"}
            """,
            "Each region of a cluster in which any region has an outage, unless NomadAclReplicationStalled fires there.",
        ),
    ),
    onset=lambda context: budget.SCRAPE.plus(seconds=context.numbers["age"]),
    waits_for_other_groups=False,
    hold_seconds=180.0,
    hold_why="Lets NomadRegionCutOff fire first.",
    keep_firing_seconds=60.0,  # a new leader counts from zero
    numbers=(Number(name="age", default=30.0, unit=Unit.SECONDS, least=10.0, why="The leader replicates every 5 s."),),
    unit=Unit.SECONDS,
    severity=Severity.WARNING,
    summary="ACL replication to region {{ $labels.region }} of Nomad cluster {{ $labels.cluster }} has stalled.",
    description="""
    Read the error in the leader's log. Then check `acl.replication_token`, and check that port 4647 is reachable. The
    leader has had no contact with the authoritative region for {{ $value | humanizeDuration }}. Tokens that were
    revoked during that time still work in this region.
    """,
    dashboard=FLEET,
    panels=("Region status", "Leader by region"),
    fault="replication-token-revoked",
)

CONSUL_FAILING = AlertSpec(
    alert="NomadConsulSyncFailing",
    group=Group.REGIONS,
    why="Nomad exports the counter for 60 s after each failure, and an agent tries again within 30 s.",
    expr="count by (cluster, region) (max by (cluster, region, instance) (changes(nomad_client_consul_sync_failure[$retries])) > 0)",
    onset=budget.SCRAPE.plus(seconds=40.0),
    hold_seconds=120.0,
    hold_why="Together with `retries`, longer than a restart of Consul.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(
        Number(
            name="retries",
            default=60.0,
            unit=Unit.SECONDS,
            least=45.0,
            most=300.0,
            is_window=True,
            why="Nomad waits up to 30 s between two attempts.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Nomad agents cannot update Consul (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check Nomad's Consul token. Also check the Consul agent on each Nomad host. Nomad keeps failing to register or
    deregister services. Tasks keep running, but Consul's catalog may be out of date. Deployments stall while they wait
    for Consul health checks. Agents affected: {{ $value }}.
    """
    + UNSYNCED_AGENTS,
    dashboard=TELEMETRY,
    panels=("Target availability",),
    no_fault="The drill's clusters have no Consul. `make production` stops one and expects this alert.",
)

BETWEEN_REGIONS = (CUT_OFF, REPLICATION_STALLED)
ALERTS = (ZONE_DOWN, *BETWEEN_REGIONS, CONSUL_FAILING)
