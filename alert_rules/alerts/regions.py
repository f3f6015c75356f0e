"""Alerts about whole zones and regions, and about what connects them: gossip, replicated ACLs and Consul."""

from alert_rules.alerts.gossip import LISTS_SECONDS, lists_number
from alert_rules.alerts.quorum import probed
from alert_rules.choices.settings import Severity
from alert_rules.model import budget, unknown
from alert_rules.model.fallback import Fallback, Yield
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Part, Recorded
from alert_rules.model.spec import KEPT_SECONDS, OUTAGE, AlertSpec, Number, Special, decided
from alert_rules.queries import series as recorded
from alert_rules.recording.evidence import LEADERLESS, current
from alert_rules.recording.rules import cut_off
from alert_rules.texts.causes import cause_or
from alert_rules.texts.views import CLIENTS, CLUSTER, FLEET, RAFT, TELEMETRY, On
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

_ZONE = "cluster, region, datacenter"

ZONE_DOWN = decided(
    alerts.ZONE_DOWN,
    group=Group.CLIENTS,
    special=Special(waits_for_other_groups=False, lengthens_holds=False),
    fallback=Fallback(
        condition=f"""
        count by ({_ZONE}) (up{{role="server", datacenter!=""}} or outrider:client_target_down{{datacenter!=""}}) > 1
        and max by ({_ZONE}) (up{{role="server"}}) == 0
        and count by ({_ZONE}) {current("outrider:client_target_down")} == outrider:zone_clients
        and on (cluster, region) outrider:servers_answering >= outrider:servers_quorum
        """,
        why="Every server and client with this `datacenter` label is down. A single agent is not a zone. Without a"
        " majority of servers, NomadQuorumLost pages instead. An alert that already fires stays open.",
        onset=budget.GONE,
        steps=(
            Recorded(
                recorded.SERVERS_ANSWERING,
                Group.CLIENTS,
                f"""
                sum by (cluster, region) (max by (cluster, region, instance) {current('up{role="server"}')})
                or 0 * outrider:servers_expected
                """,
                "`outrider:servers_up` is in another group, and would be one evaluation late.",
            ),
        ),
        can_be_dismissed=True,
        yields_to=Yield(alerts.MANY_CLIENTS_DOWN),
        stays=f"""
        max by ({_ZONE}) (last_over_time(up{{role="server"}}[$recent])) == 0
        unless on ({_ZONE}) last_over_time(up{{role="client"}}[$window]) == 1
        """,
    ),
    onset=probed(),
    promise=Promise(35),
    hold_why="One scrape shorter than the `for` of NomadManyClientsDown, so that this alert fires first.",
    # A returning server has no vote for up to 33 s. NomadQuorumAtRisk must resolve first.
    keep_firing_seconds=60.0,
    summary="Zone $datacenter of Nomad cluster $cluster is down in region $region.",
    description=f"""
    Check your provider's status page, or check the zone's power and network.
    {cause_or("Prometheus reaches no server and no client in the zone.")} Nomad replaces the zone's allocations in
    the other zones if the jobs allow it and there is capacity. If another server fails, the cluster may lose its quorum.
    """,
    dashboard=CLUSTER,
    panels=("Failures tolerated", "Server state", On(CLIENTS, "Client availability")),
    fault="zone-lost-labelled",
    route_of_release="0.4",
)

_ANY_REGION_LEADERLESS = unknown.Unknown(
    "a region of the cluster has no leader",
    "and on (cluster) min_over_time(outrider:leader_signals[1m]) == 0",
    is_late=True,
)

CUT_OFF = AlertSpec(
    alert="NomadRegionCutOff",
    group=Group.REGIONS,
    why="The servers list only their own region as alive. They listed more members before, and those failed instead"
    " of leaving. Another region has a leader, so the other servers are not dead.",
    oldest_nomad="1.4.3",
    expr=f"{cut_off('$lists')} unless {LEADERLESS}",
    onset=budget.EVENT.plus(seconds=LISTS_SECONDS),
    promise=Promise(300),
    hold_seconds=155.0,
    hold_why="Gossip finds a returning region within 30 s, and the member counts show it up to two minutes later.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(lists_number(),),
    unknown_while=(_ANY_REGION_LEADERLESS,),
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
    route_of_release="0.4",
)

REPLICATION_STALLED = AlertSpec(
    alert="NomadAclReplicationStalled",
    group=Group.REGIONS,
    why="An outage in any region of the cluster explains a stall, unless the stall had lasted for three minutes"
    " before.",
    oldest_nomad=None,
    expr="""
    max by (cluster, region) (outrider_acl_replication_age_seconds) > $age
    unless (
      $outage_in_cluster == 1
      unless on (cluster, region) present_over_time(
        (outrider_acl_replication_age_seconds > $age + 180 and on (cluster, region) $outage_in_cluster == 0)[1h:1m]
      )
    )
    """,
    parts=(
        Part(
            "outage_in_cluster",
            f"""
            group by (cluster, region) (outrider:servers_up and on (cluster) ({LEADERLESS} or outrider:region_cut_off))
            or 0 * outrider:servers_expected
            """,
            "1 while any region of the cluster has no leader or is cut off; otherwise 0.",
        ),
    ),
    onset=lambda context: budget.SCRAPE.plus(seconds=context.numbers["age"]),
    promise=Promise(225),
    special=Special(waits_for_other_groups=False),
    hold_seconds=180.0,
    hold_why="Lets NomadRegionCutOff fire first.",
    keep_firing_seconds=60.0,  # a new leader counts from zero
    numbers=(Number(name="age", default=30.0, unit=Unit.SECONDS, least=10.0, why="The leader replicates every 5 s."),),
    unit=Unit.SECONDS,
    unknown_while=(unknown.NO_STEADY_LEADER,),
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
    route_of_release="0.4",
)

_FAILING_AGENT_DOWN = unknown.Unknown(
    "an agent is down that failed to sync within the last hour",
    f"and on (cluster, region) (present_over_time(nomad_client_consul_sync_failure[1h]) {unknown.TARGET_DOWN.clause})",
)

CONSUL_FAILING = AlertSpec(
    alert="NomadConsulSyncFailing",
    group=Group.REGIONS,
    why="Nomad exports the counter for 60 s after each failure, and an agent tries again within 30 s.",
    expr="count by (cluster, region) (max by (cluster, region, instance) (changes(nomad_client_consul_sync_failure[$retries])) > 0)",
    onset=budget.SCRAPE.plus(seconds=40.0),
    promise=Promise(175),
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
    unknown_while=(_FAILING_AGENT_DOWN,),
    severity=Severity.WARNING,
    summary="Nomad agents cannot update Consul (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check Nomad's Consul token. Also check the Consul agent on each Nomad host. Nomad keeps failing to register or
    deregister services. If Consul is down, Nomad kills the tasks whose templates read it, by default after about five
    minutes. Consul's catalog may be out of date. Deployments stall while they wait
    for Consul health checks. Agents affected: {{ $value }}. The runbook lists them.
    """,
    dashboard=TELEMETRY,
    panels=("Target availability",),
    no_fault="The drill's clusters have no Consul. `make production` stops one and expects this alert.",
    route_of_release="0.4",
)

BETWEEN_REGIONS = (CUT_OFF, REPLICATION_STALLED)
ALERTS = (ZONE_DOWN, *BETWEEN_REGIONS, CONSUL_FAILING)
