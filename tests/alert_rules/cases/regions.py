"""Cases of the alerts about zones, regions and Consul."""

from tests.alert_rules.case import Case, fires, recorded
from tests.alert_rules.case_series import born, flat, growing, then, unexplained, with_servers

_DOWN, _UP = then((1, 12), (0, 49)), flat(1, 300)


def _zones(**courses: str) -> dict[str, str]:
    """Return a server and two clients in each of three zones. All answer but those in *courses*, such as sa or ca1."""
    agents = (("server", "s{}"), ("client", "c{}1"), ("client", "c{}2"))
    return {
        f'up{{role="{role}",instance="{name.format(zone)}",datacenter="{zone}"}}': courses.get(name.format(zone), _UP)
        for zone in "abc"
        for role, name in agents
    }


def _federated(alive: str, *, far_leads: str = "3x240", failed: bool = True, own: str = "3x240") -> dict[str, str]:
    series = {
        'nomad_memberlist_node_instances{instance="s1",node_state="alive"}': alive,
        'nomad_memberlist_node_instances{instance="s2",node_state="alive"}': alive,
        "outrider:servers_up": own,
        "outrider:leader_signals": "3x240",
        'outrider:leader_signals{region="far"}': far_leads,
        **(born('nomad_serf_member_failed{instance="s1"}', 1200, (20, 3)) if failed else {}),
        **unexplained("NomadRegionCutOff"),
    }
    return with_servers(series)


def _replicating(age: str, far_leads: str = "3x100") -> dict[str, str]:
    return {
        'outrider_acl_replication_age_seconds{instance="s1"}': age,
        'outrider_acl_replication_age_seconds{instance="s2"}': flat(0, 500),
        "outrider:leader_signals": flat(3, 500),
        'outrider:leader_signals{region="far"}': far_leads,
    }


_CUT_OFF = "outrider:region_cut_off"
_LOST = then((6, 20), (3, 221))
_ZONE_A = dict.fromkeys(("sa", "ca1", "ca2"), _DOWN)
_FAILURES = 'nomad_client_consul_sync_failure{{instance="{}"}}'

CASES = (
    Case(
        alert="NomadZoneDown",
        name="a zone dies, and later a second server",
        severity="critical",
        series=_zones(**_ZONE_A, sb=then((1, 30), (0, 31))),
        fires=(fires(80.0, datacenter="a"), fires(250.0, datacenter="a")),
        silent=(55.0, 70.0),
    ),
    Case(
        alert="NomadZoneDown",
        name="a majority of servers goes with it, and Alertmanager inhibits the page with NomadQuorumLost",
        severity="critical",
        series=_zones(**_ZONE_A, sb=_DOWN),
        fires=(fires(80.0, datacenter="a"),),
    ),
    Case(
        alert="NomadZoneDown",
        name="a zone of one server and one client dies",
        severity="critical",
        series={key: values for key, values in _zones(**_ZONE_A).items() if "ca2" not in key},
        fires=(fires(80.0, datacenter="a"),),
    ),
    *(
        Case(alert="NomadZoneDown", name=name, series=series, silent=(80.0, 250.0))
        for name, series in {
            "one client of the zone still answers": _zones(sa=_DOWN, ca1=_DOWN),
            "the zone's server still answers": _zones(ca1=_DOWN, ca2=_DOWN),
            "one of the zone's two servers still answers": _zones(**_ZONE_A)
            | {'up{role="server",instance="sa2",datacenter="a"}': _UP},
            "the zone restarts within ten seconds": _zones(**dict.fromkeys(_ZONE_A, then((1, 12), (0, 3), (1, 46)))),
            "only the other zones are labelled": {
                k.replace(',datacenter="a"', ""): v for k, v in _zones(**_ZONE_A).items()
            },
        }.items()
    ),
    Case(
        alert="NomadRegionCutOff",
        name="the link fails for longer than events are remembered, and returns",
        series=_federated(then((6, 20), (3, 180), (6, 41))),
        fires=(fires(270.0, value=3, cluster="demo"), fires(950.0, value=3, cluster="demo")),
        silent=(90.0, 250.0, 1_100.0),
        recorded=(recorded(_CUT_OFF, 105.0, 3), recorded(_CUT_OFF, 950.0, 3)),
        alone=True,
    ),
    *(
        Case(
            alert="NomadRegionCutOff",
            name=name,
            series=series,
            silent=(290.0, 500.0),
            recorded=(recorded(_CUT_OFF, 290.0, None),),
            alone=True,
        )
        for name, series in {
            "the other region is dead": _federated(_LOST, far_leads=then((3, 15), (0, 226))),
            "the other region left properly": _federated(_LOST, failed=False),
            "one server of the other region died": _federated(then((6, 20), (5, 221))),
            "a region that was never federated lost a server": _federated(
                then((3, 20), (2, 221)), own=then((3, 15), (2, 226))
            ),
        }.items()
    ),
    Case(
        alert="NomadAclReplicationStalled",
        name="the token is refused, and later the other region dies",
        series=_replicating(growing(5, 500), "3x59 0x40"),
        fires=(fires(225.0, value=225, cluster="demo"), fires(450.0, cluster="demo")),
        silent=(25.0, 205.0),
        alone=True,
    ),
    Case(
        alert="NomadAclReplicationStalled",
        name="the authoritative region is dead",
        series=_replicating(growing(5, 500), "3x3 0x96"),
        silent=(225.0, 450.0),
        alone=True,
    ),
    Case(
        alert="NomadAclReplicationStalled",
        name="it works",
        series=_replicating(flat(5, 500)),
        silent=(225.0,),
        alone=True,
    ),
    Case(
        alert="NomadConsulSyncFailing",
        name="one agent fails at once again, and one every 30 s",
        series={
            _FAILURES.format("c1"): growing(2, 300, 1),
            _FAILURES.format("c2"): then(*((n, 6) for n in range(1, 12))),
        },
        fires=(fires(135.0, value=2), fires(290.0, value=2)),
        silent=(115.0,),
    ),
    Case(
        alert="NomadConsulSyncFailing",
        name="Consul restarts within 45 s",
        series={_FAILURES.format("c1"): "1+2x9 19x11 stale"},
        silent=(115.0, 135.0, 200.0),
    ),
)

NUMBERS = {
    "NomadRegionCutOff": {"lists": 180.0},
    "NomadAclReplicationStalled": {"age": 30.0},
    "NomadConsulSyncFailing": {"retries": 60.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
