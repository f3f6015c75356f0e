"""Cases of what another region, another cluster or a second exporter says at the same time."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, growing, next_door, then, unexplained, with_servers

_LONG = 1_100
_ONE, _ZERO, _THREE = flat(1, _LONG), flat(0, _LONG), flat(3, _LONG)
_FAR, _OTHER = 'region="far"', 'cluster="other"'
_FAILED = 'nomad_serf_member_failed{instance="s1"}'
_FAILS_AT_100 = "_x20 1x12 stale"


def _members(server: str, state: str = "alive") -> str:
    return f'nomad_memberlist_node_instances{{instance="{server}",node_state="{state}"}}'


def _drop(before: int, after: int, at: int = 100) -> str:
    return then((before, at // 5), (after, (_LONG - at) // 5 + 1))


def _case(alert: str, name: str, series: dict[str, str], loud: tuple[float, ...], quiet: tuple[float, ...]) -> Case:
    return Case(alert=alert, name=name, series=with_servers(series), fires=tuple(map(fires, loud)), silent=quiet)


_FAR_LEADER = f"outrider:leader_signals{{{_FAR}}}"
_CUT_OFF = {
    **unexplained("NomadRegionCutOff"),
    "outrider:servers_up": _THREE,
    "outrider:leader_signals": _ONE,
    _FAR_LEADER: _ONE,
    _members("s1"): _drop(4, 3),
    _members("s2"): _THREE,
    _members("s1", "dead"): flat(5, _LONG),
    _FAILED: _FAILS_AT_100,
}
"""The region loses the only server of another one at 100 s."""

CUT_OFF = tuple(
    _case("NomadRegionCutOff", name, {**_CUT_OFF, **series}, loud, quiet)
    for name, series, loud, quiet in (
        ("the lists of members end", {_members("s1"): "4x19 3x39", _members("s2"): "3x59"}, (255.0, 450.0), (600.0,)),
        ("one server still reaches the other region", {_members("s2"): flat(4, _LONG)}, (), (400.0,)),
        ("the other region gets a leader in time for the wait", {_FAR_LEADER: _drop(0, 1, 500)}, (660.0,), (650.0,)),
        ("the lost member is remembered during the wait", {_FAR_LEADER: _drop(0, 1, 600), _FAILED: _ONE}, (800.0,), ()),
        ("the failure is remembered during the wait", {_members("s1"): _drop(4, 3, 700)}, (900.0,), ()),
        ("the lost member was its own server", {"outrider:servers_up": _drop(4, 3)}, (), (300.0, 600.0)),
        (
            "its own server was lost long before",
            {"outrider:servers_up": _drop(4, 3), _members("s1"): _drop(4, 3, 800), _FAILED: _ONE},
            (960.0,),
            (950.0,),
        ),
        (
            "the member left, and only others saw failures",
            {_FAILED: "_x1", **next_door("nomad_serf_member_failed", _ONE, 'instance="s1"')},
            (),
            (400.0,),
        ),
        (
            "it never had more members, although others had",
            {
                _members("s1"): _THREE,
                **next_door("outrider:servers_up", _THREE),
                **next_door("nomad_serf_member_failed", _ONE, 'instance="s1"'),
                **next_door("nomad_memberlist_node_instances", flat(4, _LONG), 'instance="s1",node_state="alive"'),
            },
            (),
            (400.0,),
        ),
        (
            "only another cluster has two regions with a leader",
            {
                _FAR_LEADER: _ZERO,
                f"outrider:leader_signals{{{_OTHER}}}": _ONE,
                f"outrider:leader_signals{{{_OTHER},{_FAR}}}": _ONE,
            },
            (),
            (400.0,),
        ),
    )
)

_MEMBER_FAILED = {
    **unexplained("NomadMemberFailed"),
    "outrider:servers_up": _THREE,
    "outrider:servers_expected": _THREE,
    "outrider:servers_quorum": flat(2, _LONG),
    **next_door("outrider:servers_expected", _THREE),
    **next_door("outrider:servers_quorum", flat(2, _LONG)),
    **next_door("outrider:failure_tolerance", _ZERO),
    **next_door("outrider:autopilot_healthy", _ZERO),
    f"outrider:region_cut_off{{{_OTHER}}}": _ONE,
    _FAILED: _FAILS_AT_100,
    _members("s1"): _drop(3, 2),
    _members("s2"): _drop(3, 2),
    _members("s3"): _THREE,
    _members("s1", "dead"): _ZERO,
    _members("s2", "dead"): _ZERO,
}
"""Two servers call the third failed at 100 s, although it answers. The regions next door are unwell."""

MEMBER_FAILED = tuple(
    _case("NomadMemberFailed", name, {**_MEMBER_FAILED, **series}, loud, quiet)
    for name, series, loud, quiet in (
        ("the lists of members end", {_members("s1"): "3x19 2x39", _members("s2"): "3x19 2x39"}, (450.0,), (750.0,)),
        ("another region of the cluster is cut off", {f"outrider:region_cut_off{{{_FAR}}}": _ONE}, (), (400.0,)),
        ("only one server has lost a member", {_members("s2"): flat(2, _LONG)}, (), (400.0,)),
        (
            "only one server lists fewer members than there are servers",
            {_members("s1"): _drop(4, 2), _members("s2"): _drop(4, 3)},
            (),
            (400.0,),
        ),
        (
            "a server has been down all along",
            {"outrider:servers_up": flat(2, _LONG), _members("s1"): _drop(2, 1), _members("s2"): _drop(2, 1)},
            (),
            (400.0,),
        ),
    )
)

_AGE = 'outrider_acl_replication_age_seconds{instance="e"}'
_STALLED = {
    "outrider:leader_signals": _THREE,
    **next_door("outrider:leader_signals", _THREE),
    _AGE: growing(5, _LONG, 100),
}

REPLICATION = tuple(
    _case("NomadAclReplicationStalled", name, {**_STALLED, **series}, loud, quiet)
    for name, series, loud, quiet in (
        ("two exporters see the limit", {_AGE: flat(30, 400), _AGE.replace('"e"', '"f"'): flat(30, 400)}, (), (300.0,)),
        (
            "another region loses its leader during the wait",
            {_FAR_LEADER: _drop(3, 0)},
            (),
            (300.0,),
        ),
        ("another region is cut off", {f"outrider:region_cut_off{{{_FAR}}}": _ONE}, (), (300.0,)),
        ("another cluster has no quorum", {f"outrider:leader_signals{{{_OTHER}}}": _ZERO}, (300.0,), ()),
        ("it stays open until a later cause is reported", {_FAR_LEADER: _drop(3, 0, 250)}, (420.0,), (450.0,)),
    )
)


_YEAR = 31_536_000


def _expiries(of: str, *seconds: int) -> dict[str, str]:
    series = f'outrider_tls_{of}_expiration_seconds{{instance="e%d",server="s1"}}'
    return {series % number: f"{left}x80" for number, left in enumerate(seconds)}


OTHERS = (
    *(
        Case(
            alert=alert,
            severity=severity,
            name=f"{name} ({of})",
            series={**unexplained(alert), **_expiries(of, 1_000, second)},
            fires=(fires(300.0, value=1_000, instance="s1"),) if second < _YEAR else (),
            silent=() if second < _YEAR else (300.0,),
        )
        for alert, severity in (("NomadCertificateExpiring", "warning"), ("NomadCertificateAlmostExpired", "critical"))
        for of in ("cert", "ca")
        for name, second in (("two exporters agree", 1_000), ("one of two exporters has seen the renewal", _YEAR))
    ),
    _case(
        "NomadClientDown",
        "only clients of the same address elsewhere are ineligible",
        {
            **unexplained("NomadClientDown"),
            'up{role="client",instance="c1"}': _ZERO,
            **next_door(
                "nomad_client_allocations_running", _ONE, 'instance="c1",node_scheduling_eligibility="ineligible"'
            ),
        },
        (100.0,),
        (),
    ),
    _case(
        "NomadRaftLogGrowing",
        "only other servers are Outrider's agent, which reports its log's length",
        {
            'nomad_raft_lastIndex{instance="s1"}': growing(800, 600),
            'outrider_raft_log_entries{instance="s2"}': _ONE,
            **next_door("outrider_raft_log_entries", _ONE, 'instance="s1"'),
        },
        (500.0,),
        (),
    ),
)

CASES = (*CUT_OFF, *MEMBER_FAILED, *REPLICATION, *OTHERS)
