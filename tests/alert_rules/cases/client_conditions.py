"""The conditions on Nomad's metrics from which the fall-backs about clients and jobs start."""

from tests.alert_rules.case_table import GAP, fresh, given, of, row, since, table, until, window
from tests.alert_rules.cases.server_conditions import C1, S1

_C2 = C1.replace("c1", "c2")
_DEAD, _DEAD2, _DEAD_SERVER = (each.replace("up", "outrider:client_target_down") for each in (C1, _C2, S1))
_DRAINED = 'nomad_client_allocations_running{instance="c1",node_scheduling_eligibility="ineligible"}'
_ELIGIBLE = _DRAINED.replace("ineligible", "eligible")
_REPLACED = of("outrider_verdict_client_replaced", "e", agent="c1")
_DRAINS = of("nomad_nomad_client_update_drain_count")
_ACTIVE, _ELECTED, _PAGE = (
    "outrider:heartbeats_active",
    of("nomad_raft_state_leader"),
    "outrider:many_clients_down_fallback",
)
_GROUP = {"namespace": "n", "exported_job": "j", "task_group": "g"}
_KILLS = 'outrider:group_oom_kills{namespace="n",exported_job="j",task_group="g"}'

_UNSCRAPED = given({of("outrider:leader"): 1}, clients_down=2, clients_many=2, servers_up=1, heartbeats_active=9)
_AFTER_AN_ELECTION = (
    row("the leader hears the clients that Prometheus cannot scrape", 0),
    *window("an election", _ELECTED, 300, (1, 0)),
    row("an election, and one client is down", 0, {_ELECTED: 1}, clients_down=1),
    row("the first election of a new cluster", 0, {_ELECTED: 1}, heartbeats_active=since(300, 9)),
    *window("another leader", of("outrider:leader", "s2"), 360, (1, 0)),
    *window("the leader counted heartbeats", _ACTIVE, 12, (0, 1), value=9),
    row("no server is up", 0, servers_up=0, heartbeats_active=None),
)
_SLOW = {"seconds": 480, "interval": 10}

CASES = (
    *table(
        "outrider:clients_before",
        given(clients_targeted=7, many_clients_down_fallback=until(400, then=0)),
        *window("nine clients", _ACTIVE, 300, (9, 1), value=9, then=1),
        row("an open page keeps the number", 9, {_PAGE: 1, _ACTIVE: until(400, 9, then=1)}),
        row("an open page does not keep a number of targets", 5, {_PAGE: 1, _ACTIVE: since(100, 5)}),
        row("the leader hears nobody", 7, heartbeats_active=0),
        **_SLOW,
    ),
    *table(
        "outrider:clients_before",
        given({_PAGE: 1, _ACTIVE: until(7_200, 9, then=1)}, clients_targeted=7),
        *window("nine clients", _ACTIVE, 86_400, (9, 1), value=9, then=1),
        *window("the page was last recorded", _PAGE, 3_600, (9, 1)),
        seconds=115_200,
        interval=2_400,
    ),
    *table(
        "outrider:clients_many",
        {},
        row("a fifth", 10, clients_before=50),
        row("at least two", 2, clients_before=3),
        seconds=5,
    ),
    *table(
        "outrider:clients_excused",
        {_ELIGIBLE: 1, _C2: 1, C1: until(10, then=0), _DEAD: 0, S1: 1},
        *window("it was drained", _DRAINED, 360, (1, 0)),
        row("two were drained", 2, {_DRAINED: 0, _DRAINED.replace("c1", "c3"): 5}),
        *window("the drained client answered", C1, 22, (0, 1), {_DRAINED: 1}),
        *window("a client that is a server answered", S1, 360, (1, 0), {_DEAD_SERVER: 0}, then=0),
        *window("serve saw it replaced", _REPLACED, 360, (1, 0), {_DEAD: since(355, 0), _DEAD2: since(50, 0)}),
        row(
            "both processes see it replaced", 1, {_REPLACED: 1, _REPLACED.replace('"e"', '"f"'): 1, _DEAD: since(50, 0)}
        ),
        row("it was replaced long ago", 0, {_REPLACED: 1, _DEAD: since(360, 0)}),
        row("the replaced client is no target", 0, {_REPLACED: 1, _DEAD: None}),
        *window("two drains", _DRAINS, 360, (2, 0), value=5, then=7),
        row("drains on two servers", 5, {_DRAINS: since(50, 2), _DRAINS.replace("s1", "s2"): since(50, 3)}),
        row("the counter starts again", 1, {_DRAINS: lambda ago: {0: 2, 5: 1}.get(ago, 5)}),
        row("the counter is missing for 10 s", 0, {_DRAINS: lambda ago: None if 50 <= ago < 60 else 5}),
        row("the counter is missing for 15 s", 5, {_DRAINS: lambda ago: None if 50 <= ago < 65 else 5}),
        row("two drains, one after the other", 2, {_DRAINS: lambda ago: {0: 7, 5: 6}.get(ago, 5)}),
        row("the larger count wins", 2, {_DRAINS: since(50, 2), _DRAINED: 1}),
        seconds=480,
    ),
    *table(
        "outrider:clients_lost",
        given({C1: until(50, then=0)}, clients_excused=0, heartbeats_active=9),
        *fresh(_DEAD, (1, 0), value=0),
        *window("a second client answered", _C2, 300, (2, 1), {_DEAD: 0, _DEAD2: 0}, then=0),
        *window("the leader heard three more", _ACTIVE, 300, (3, 1), {_DEAD: 0}, value=9, then=6),
        row("one is excused", 2, heartbeats_active=until(50, 9, then=6), clients_excused=1),
        row("more are excused than lost", 0, clients_excused=1),
        seconds=400,
    ),
    *table(
        "outrider:client_loss_confirmed",
        _UNSCRAPED | given({C1: until(10, then=0), S1: 0}, clients_excused=3, heartbeats_missed=4),
        *_AFTER_AN_ELECTION,
        row("two more heartbeats are missed than excused", 1, heartbeats_missed=5),
        *window("a scrape failed", C1, 12, (1, 0), {_ELECTED: 1, _C2: 1}, value=0),
        **_SLOW,
    ),
    *table(
        "outrider:client_loss_lasts",
        _UNSCRAPED | given(clients_before=10),
        *_AFTER_AN_ELECTION,
        row("the leader hears two fewer", 1, heartbeats_active=until(50, 10, then=8)),
        **_SLOW,
    ),
    *table(
        "outrider:many_clients_down_by_metrics",
        given(clients_lost=2, clients_many=2, zone_down_fallback=0),
        row("many", 1),
        row("few", 0, clients_lost=1),
        row("a zone is down", 0, zone_down_fallback=1),
        seconds=5,
    ),
    *table(
        "outrider:client_down_by_metrics",
        {C1: since(0, 0), S1: 0, 'up{role="exporter",instance="e"}': 0, _ELIGIBLE: 1, _DRAINED.replace("c1", "c2"): 1},
        *window("its last scrape failed", C1, 22, (1, None), value=0, then=GAP),
        row("its target is removed", 0, {C1: until(5, 0)}),
        *window("it was drained", _DRAINED, 300, (None, 1)),
        row("it is back", None, {C1: since(5, before=0)}),
        seconds=400,
        labels={"instance": "c1", "datacenter": "a"},
    ),
    *table(
        "outrider:job_out_of_memory_by_metrics",
        {},
        row("a kill", 1, {_KILLS: 2}),
        row("it ends", 0, {_KILLS: until(5)}),
        row("it has ended", None, {_KILLS: until(10)}),
        seconds=15,
        labels=_GROUP,
    ),
)
