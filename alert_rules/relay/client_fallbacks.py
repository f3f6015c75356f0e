"""The relay's fall-backs for clients and zones."""

from alert_rules.model import budget
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import events
from alert_rules.relay.evidence import UNLESS_OUT_OF_SERVICE, current, greater
from alert_rules.relay.fallback import RecordedFallback, Yield
from telemetry.alerting import alerts
from telemetry.nomad.source import LIST_SECONDS

_ZONE = "cluster, region, datacenter"
_OR_ZERO = "or 0 * outrider:servers_expected"
_MANY = "outrider:clients_many"

_EXCUSED = """
count by (cluster, region) (
  group by (cluster, region, instance) (
    last_over_time(nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}[$drains])
    or (max_over_time(up{role="server"}[$drains]) == 1 and outrider:client_target_down)
    or (
      outrider:client_target_down unless outrider:client_target_down offset $drains
      and on (cluster, region, instance)
        label_replace(
          group by (cluster, region, agent) (present_over_time(outrider_verdict_client_replaced[$drains])),
          "instance", "$1", "agent", "(.+)"
        )
    )
  )
  unless on (cluster, region, instance) last_over_time(up{role="client"}[$window]) == 1
)
"""
_NEWLY_UNSCRAPED = f"""
count by (cluster, region) ({current("outrider:client_target_down")} and max_over_time(up{{role="client"}}[$recent]) == 1)
"""
_NEWLY_UNHEARD = "max_over_time(outrider:heartbeats_active[$recent]) - outrider:heartbeats_active"
_LEADER_CANNOT_TELL = f"""
outrider:clients_down >= {_MANY}
and on (cluster, region) (
  present_over_time(nomad_raft_state_leader[5m]) and on (cluster, region) outrider:heartbeats_active offset 6m
  or count by (cluster, region) (present_over_time(outrider:leader[6m])) > 1
  or (outrider:servers_up > 0 unless present_over_time(outrider:heartbeats_active[$bridge]))
)
"""
"""Rely on failed scrapes if the leader's metrics are missing, or while a new leader waits five minutes for heartbeats."""

_LOSS = (
    Recorded(
        recorded.CLIENTS_BEFORE,
        Group.HEARTBEATS,
        """
        (
          last_over_time(outrider:clients_before[1h]) <= max_over_time(outrider:heartbeats_active[1d])
          and last_over_time(outrider:many_clients_down_fallback[1h]) == 1
        )
        or max_over_time(outrider:heartbeats_active[$recent]) > 0
        or outrider:clients_targeted
        """,
        "It stands still while the page is open, for a day at most.",
    ),
    Recorded(recorded.CLIENTS_MANY, Group.HEARTBEATS, "clamp_min($share * outrider:clients_before, $clients)"),
    Recorded(
        recorded.CLIENTS_EXCUSED,
        Group.CLIENTS,
        f"{greater(_EXCUSED, events('nomad_nomad_client_update_drain_count', '$drains'))} {_OR_ZERO}",
        "An idle client can be gone before a scrape has seen its drain, so the leader's count of drains is read too."
        " Only `serve` can tell that a client was replaced, so its last verdict counts.",
    ),
    Recorded(
        recorded.CLIENTS_LOST,
        Group.CLIENTS,
        f"{greater(_NEWLY_UNSCRAPED, _NEWLY_UNHEARD)} - outrider:clients_excused > 0 {_OR_ZERO}",
    ),
    Recorded(
        recorded.LOSS_CONFIRMED,
        Group.CLIENTS,
        f"""
        group by (cluster, region) (
          outrider:heartbeats_missed - outrider:clients_excused >= {_MANY}
          or (({_LEADER_CANNOT_TELL}) and on (cluster, region) last_over_time(up{{role="client"}}[$bridge]) == 0)
        )
        {_OR_ZERO}
        """,
        "A firewall in front of Prometheus costs no heartbeats. A new leader waits five minutes for them."
        " Failed scrapes must be fresh, because a restarted Prometheus does not mark removed targets stale.",
    ),
    Recorded(
        recorded.LOSS_LASTS,
        Group.CLIENTS,
        f"""
        group by (cluster, region) (
          outrider:clients_before - last_over_time(outrider:heartbeats_active[1h]) >= {_MANY} or ({_LEADER_CANNOT_TELL})
        )
        {_OR_ZERO}
        """,
    ),
)

ZONE_DOWN = RecordedFallback(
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
)

MANY_DOWN = RecordedFallback(
    condition=f"outrider:clients_lost >= {_MANY} unless on (cluster, region) outrider:zone_down_fallback == 1",
    why="The number of clients and their share must both be reached, so that one client of a small region does not"
    " page.",
    onset=Onset(scrapes=1, seconds=budget.MARKED_SECONDS - alerts.MANY_CLIENTS_DOWN.for_seconds),
    steps=_LOSS,
    opens="and outrider:client_loss_confirmed == 1",
    can_be_dismissed=True,
    yields_to=Yield(alerts.ZONE_DOWN, "outrider:zone_down_by_metrics == 1"),
    stays="outrider:client_loss_lasts == 1",
)

CLIENT_DOWN = RecordedFallback(
    condition=current('up{role="client"}') + f' == 0 unless up{{role="server"}} {UNLESS_OUT_OF_SERVICE}',
    why="A client that was ineligible before it stopped is left out. A drained client stays a target until the"
    " discovery notices."
    " An agent that is also a server is reported as a server.",
    onset=budget.GONE,
    yields_to=Yield(
        alerts.MANY_CLIENTS_DOWN,
        "outrider:many_clients_down_by_metrics == 1 unless outrider:many_clients_down_by_metrics offset 45s == 1",
        to_serve=False,
    ),
)

DRAIN_STUCK = RecordedFallback(
    condition='label_replace(max_over_time(outrider:nodes_draining[$window]) > 0, "client", "", "", "")',
    names_subject=False,
    why="Nomad has no metric of drains. Outrider's agent counts them, and names no client.",
    onset=Onset(scrapes=1, seconds=2 * LIST_SECONDS),
)

FALLBACKS = {
    alerts.ZONE_DOWN: ZONE_DOWN,
    alerts.MANY_CLIENTS_DOWN: MANY_DOWN,
    alerts.CLIENT_DOWN: CLIENT_DOWN,
    alerts.DRAIN_STUCK: DRAIN_STUCK,
}
