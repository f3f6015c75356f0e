"""Measurements of the clients and their heartbeats."""

from alert_rules.model.groups import Group
from alert_rules.model.rule_types import Recorded
from alert_rules.queries import series as recorded
from alert_rules.recording.phrases import OF_THE_LEADER, counted

UNLESS_DRAINED = "unless on (cluster, region, instance) last_over_time(outrider:client_stopped_drained[7d]) == 1"
"""Excludes the clients that were ineligible when they last stopped, or that a new client has replaced."""

_STOPPED = 'resets(up{role="client"}[$range]) > 0'
_INELIGIBLE = 'nomad_client_allocations_running{node_scheduling_eligibility="ineligible"}'
_JUST_REPLACED = (
    "group by (cluster, region, agent) "
    "(outrider_verdict_client_replaced unless outrider_verdict_client_replaced offset $range)"
)
_TIMERS = f"max by (cluster, region) (nomad_nomad_heartbeat_active {OF_THE_LEADER})"

RULES = [
    Recorded(
        recorded.CLIENT_SILENT,
        Group.HEARTBEATS,
        'group by (cluster, region, instance) (up{role="client"} == 0)',
    ),
    Recorded(
        recorded.CLIENT_STOPPED_DRAINED,
        Group.CLIENTS,
        f"""
        group by (cluster, region, instance) (
          {_STOPPED} and on (cluster, region, instance) last_over_time({_INELIGIBLE}[$range])
          or label_replace({_JUST_REPLACED}, "instance", "$1", "agent", "(.+)")
        )
        or 0 * group by (cluster, region, instance) ({_STOPPED})
        """,
        why="It has so few samples that other rules can look a week back for the last one."
        " Only `serve` can tell that a client was replaced, and its verdict must outlast it.",
    ),
    Recorded(
        recorded.CLIENTS_TARGETED,
        Group.CLIENTS,
        'count by (cluster, region) (up{role="client"}) or 0 * outrider:servers_expected',
    ),
    Recorded(
        recorded.CLIENTS_DOWN,
        Group.CLIENTS,
        f"""
        count by (cluster, region) (
          up{{role="client"}} == 0 and present_over_time(up{{role="client"}}[$range]) {UNLESS_DRAINED}
        )
        or 0 * outrider:servers_expected
        """,
        why="A restarted Prometheus returns the last sample of a removed target for five minutes. The range leaves it out.",
    ),
    Recorded(
        recorded.CLIENTS_GONE,
        Group.HEARTBEATS,
        """
        sum by (cluster, region) (
          resets(up{role="client"}[$events]) > 0
          or on (cluster, region, instance) outrider:client_silent
          or (last_over_time(up{role="client"}[$events]) == 1 unless up{role="client"})
        )
        or 0 * outrider:servers_expected
        """,
        why="A client can miss a heartbeat each time it fails, so each failure counts.",
    ),
    Recorded(recorded.HEARTBEATS_ACTIVE, Group.CLIENTS, _TIMERS),
    Recorded(
        recorded.CLIENTS_UNHEARD,
        Group.HEARTBEATS,
        f'(sum by (cluster, region) (up{{role="client"}}) > 0) - {_TIMERS} or 0 * outrider:servers_expected',
    ),
    Recorded(
        recorded.HEARTBEATS_MISSED,
        Group.CLIENTS,
        f"sum by (cluster, region) ({counted('nomad_nomad_heartbeat_invalidate_count', '$recent')} {OF_THE_LEADER})",
        why="A frozen leader finds all its timers expired when it continues. So only the present leader counts.",
    ),
    Recorded(
        recorded.CLIENTS_UNSCRAPED,
        Group.HEARTBEATS,
        """
        min by (cluster, region) (outrider_verdict_clients - outrider_verdict_clients_down)
        - sum by (cluster, region) (up{role="client"})
        and on (cluster, region) (
          outrider:client_silent and outrider:client_silent offset 1m
          unless on (cluster, region, instance)
            label_replace(
              max by (cluster, region, client) (outrider_verdict_client_down) == 1, "instance", "$1", "client", "(.+)"
            )
        )
        unless on (cluster, region) (
          present_over_time(nomad_raft_state_leader[$events]) and on (cluster, region) resets(up{role="server"}[$events]) > 0
        )
        """,
        why="Nomad needs up to a minute to notice a dead client, and five minutes after a failover.",
    ),
    Recorded(recorded.NODES_DRAINING, Group.NODES, "max by (cluster, region) (outrider_nodes_draining)"),
]
