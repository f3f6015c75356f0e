"""Alerts about whole zones and regions, and about what connects them: gossip, replicated ACLs and Consul."""

from alert_rules.alerts.gossip import LISTS_SECONDS, lists_number
from alert_rules.alerts.quorum import probed
from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.fallback import Fallback
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.spec import AlertSpec, Number, Special, decided
from alert_rules.recording.servers import cut_off
from alert_rules.texts.causes import cause_or
from alert_rules.texts.views import CLIENTS, CLUSTER, FLEET, RAFT, TELEMETRY, On
from telemetry.alerting import alerts
from telemetry.alerting.alerts import OUTAGE
from telemetry.catalogue.metric import Unit

_ZONE = "cluster, region, datacenter"

ZONE_DOWN = decided(
    alerts.ZONE_DOWN,
    group=Group.CLIENTS,
    special=Special(waits_for_other_groups=False, lengthens_holds=False),
    fallback=Fallback(
        expr=f"""
        max by ({_ZONE}) (up{{role="server", datacenter!=""}}) == 0
        and max by ({_ZONE}) (up{{role="client"}}) == 0
        and count by ({_ZONE}) (up{{role="server"}} or up{{role="client"}}) > 1
        """,
        why="No server and no client with this `datacenter` label answers Prometheus. A single agent is not a zone.",
        onset=budget.GONE,
        wait=5.0,
        keep_seconds=20.0,
        inhibited_by=(alerts.QUORUM_LOST,),
        same_outage_as=alerts.MANY_CLIENTS_DOWN,
    ),
    onset=probed(),
    promise=Promise(35, without_serve=40),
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
)

CUT_OFF = AlertSpec(
    alert="NomadRegionCutOff",
    group=Group.REGIONS,
    why="The servers list only their own region as alive. They listed more members before, and those failed instead"
    " of leaving. Another region has a leader, so the other servers are not dead.",
    oldest_nomad="1.4.3",
    expr=f"{cut_off('$lists')} and outrider:leader_signals > 0",
    onset=budget.EVENT.plus(seconds=LISTS_SECONDS),
    promise=Promise(300),
    hold_seconds=155.0,
    hold_why="Gossip finds a returning region within 30 s, and the member counts show it up to two minutes later.",
    numbers=(lists_number(),),
    hidden_by=worse.WorseFault("a region loses its leader", worse.NO_LEADER.seconds),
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
    why="Replication needs a leader in both regions, and a connection between them. Alertmanager inhibits only within a"
    " region, so the rule checks that itself.",
    oldest_nomad=None,
    expr="""
    max by (cluster, region) (outrider_acl_replication_age_seconds) > $age
    unless on (cluster) (outrider:leader_signals == 0 or outrider:region_cut_off)
    """,
    onset=lambda context: budget.SCRAPE.plus(seconds=context.numbers["age"]),
    promise=Promise(225),
    special=Special(waits_for_other_groups=False),
    hold_seconds=180.0,
    hold_why="Lets NomadRegionCutOff fire first.",
    numbers=(Number(name="age", default=30.0, unit=Unit.SECONDS, least=10.0, why="The leader replicates every 5 s."),),
    unit=Unit.SECONDS,
    hidden_by=worse.WorseFault("a region loses its leader or is cut off", 180.0),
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
    promise=Promise(175),
    hold_seconds=120.0,
    hold_why="Together with `retries`, longer than a restart of Consul.",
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
    hidden_by=worse.AGENT_DOWN,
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
)

BETWEEN_REGIONS = (CUT_OFF, REPLICATION_STALLED)
ALERTS = (ZONE_DOWN, *BETWEEN_REGIONS, CONSUL_FAILING)
