"""Cases of the alerts about metrics that arrive, live and in time, and about agents that can go on."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, growing, led, then

_LONG = 900.0
_DAY = 86_400.0


def shown(what: str, server: str) -> str:
    """Return the selector of what an exporter reads of the certificate of *server*, "cert" or "ca"."""
    return f'outrider_tls_{what}_expiration_seconds{{role="exporter",instance="exporter",server="{server}"}}'


CASES = (
    Case(
        alert="NomadQuorumLost",
        name="the servers' job is removed",
        severity="critical",
        series={
            **{f'up{{role="server",instance="{name}"}}': "1x12 _x60" for name in ("s1", "s2", "s3")},
            **{
                f'outrider_server_has_leader{{instance="{name}",server="{name}"}}': "1x12 _x60"
                for name in ("s1", "s2", "s3")
            },
        },
        silent=(90.0, 140.0, 300.0),
    ),
    Case(
        alert="NomadMetricsFrozen",
        name="a server answers with what it said before, then without it",
        series={
            **led(_LONG),
            'nomad_runtime_malloc_count{role="server",instance="s1"}': growing(1_000, _LONG),
            # Frozen from 100 s on, gone at 160 s.
            'nomad_runtime_malloc_count{role="server",instance="s2"}': "0+1000x20 20000x11 stale _x100",
            'nomad_runtime_heap_objects{role="server",instance="s1"}': flat(700, _LONG),
            'nomad_runtime_heap_objects{role="server",instance="s2"}': "500+1x20 520x11 stale _x100",
            'nomad_raft_appliedIndex{instance="s2"}': growing(1, _LONG),
        },
        fires=(fires(230.0, instance="s2", value=1), fires(600.0, instance="s2", value=1)),
        silent=(110.0, 180.0),
    ),
    Case(
        alert="NomadMetricsFrozen",
        name="a collection that is late once",
        series={
            **led(_LONG),
            'nomad_runtime_malloc_count{role="server",instance="s1"}': "0+1000x20 20000x8 21000+1000x150",
            'nomad_runtime_heap_objects{role="server",instance="s1"}': flat(700, _LONG),
            # A count that moves in steps of its 32 bits, beside one that moves.
            'nomad_runtime_malloc_count{role="server",instance="s2"}': flat(2_000_000_000, _LONG),
            'nomad_runtime_heap_objects{role="server",instance="s2"}': "500+1x180",
        },
        silent=(120.0, 150.0, 230.0, 600.0),
    ),
    Case(
        alert="NomadMetricsFrozen",
        name="a server that is down, and one that never had them",
        series={
            'up{role="server",instance="s1"}': then((1, 20), (0, 161)),
            'up{role="server",instance="s2"}': flat(1, _LONG),
            'nomad_runtime_malloc_count{role="server",instance="s1"}': "0+1000x19 stale _x100",
        },
        silent=(230.0, 600.0),
    ),
    Case(
        alert="NomadScrapeSlow",
        name="a server and a client take more than half of the interval",
        series={
            'up{role="server",instance="s1"}': flat(1, 300),
            'up{role="client",instance="c1"}': flat(1, 300),
            'up{role="client",instance="down"}': flat(0, 300),
            'scrape_duration_seconds{role="server",instance="s1"}': then((2.5, 12), (2.6, 30), (0.1, 19)),
            'scrape_duration_seconds{role="client",instance="c1"}': then((2.5, 12), (3, 30), (0.1, 19)),
        },
        fires=(fires(130.0, instance="s1", value=2.6), fires(130.0, instance="c1", value=3)),
        silent=(55.0, 110.0, 480.0),
    ),
    Case(
        alert="NomadScrapeSlow",
        name="agents that do not answer at all",
        series={
            'up{role="server",instance="s1"}': flat(0, 300),
            'up{role="client",instance="c1"}': flat(0, 300),
            'scrape_duration_seconds{role="server",instance="s1"}': flat(5, 300),
            'scrape_duration_seconds{role="client",instance="c1"}': flat(5, 300),
        },
        silent=(130.0, 240.0),
    ),
    Case(
        alert="NomadCertificateExpiring",
        name="a certificate of one, an authority of another agent",
        series={
            'nomad_agent_tls_cert_expiration_seconds{role="server",instance="s1"}': f"{15 * _DAY:g}x3 {13 * _DAY:g}x80",
            'nomad_agent_tls_ca_expiration_seconds{role="server",instance="s1"}': flat(300 * _DAY, 420),
            'nomad_agent_tls_cert_expiration_seconds{role="client",instance="c1"}': flat(300 * _DAY, 420),
            'nomad_agent_tls_ca_expiration_seconds{role="client",instance="c1"}': f"{15 * _DAY:g}x3 {12 * _DAY:g}x80",
        },
        fires=(fires(280.0, instance="s1", value=13 * _DAY), fires(280.0, instance="c1", value=12 * _DAY)),
        silent=(15.0, 190.0),
    ),
    Case(
        alert="NomadCertificateExpiring",
        name="what an exporter reads of servers that say nothing themselves",
        series={
            shown("cert", "s1"): f"{15 * _DAY:g}x3 {13 * _DAY:g}x80",
            shown("ca", "s1"): flat(300 * _DAY, 420),
            shown("cert", "s2"): flat(300 * _DAY, 420),
            shown("ca", "s2"): f"{15 * _DAY:g}x3 {12 * _DAY:g}x80",
        },
        fires=(fires(280.0, instance="s1", value=13 * _DAY), fires(280.0, instance="s2", value=12 * _DAY)),
        silent=(15.0, 190.0),
    ),
    Case(
        alert="NomadCertificateExpiring",
        name="two weeks and more are left",
        series={
            'nomad_agent_tls_cert_expiration_seconds{role="server",instance="s1"}': flat(14 * _DAY, 420),
            'nomad_agent_tls_ca_expiration_seconds{role="server",instance="s1"}': flat(14 * _DAY, 420),
            shown("cert", "s2"): flat(14 * _DAY, 420),
            shown("ca", "s2"): flat(14 * _DAY, 420),
        },
        silent=(280.0, 400.0),
    ),
    Case(
        alert="NomadCertificateAlmostExpired",
        name="less than a day is left of either",
        severity="critical",
        series={
            'nomad_agent_tls_cert_expiration_seconds{role="server",instance="s1"}': f"{_DAY:g}x3 {_DAY - 10:g}x80",
            'nomad_agent_tls_ca_expiration_seconds{role="server",instance="s1"}': flat(300 * _DAY, 420),
            'nomad_agent_tls_ca_expiration_seconds{role="server",instance="s2"}': f"{_DAY:g}x3 -5x80",
            shown("cert", "s3"): f"{_DAY:g}x3 -7x80",
            shown("ca", "s4"): f"{_DAY:g}x3 -8x80",
        },
        fires=(
            fires(130.0, instance="s1", value=_DAY - 10),
            fires(130.0, instance="s2", value=-5),
            fires(130.0, instance="s3", value=-7),
            fires(130.0, instance="s4", value=-8),
        ),
        silent=(15.0, 30.0),
    ),
    Case(
        alert="NomadCertificateAlmostExpired",
        name="a day is left",
        severity="critical",
        series={
            'nomad_agent_tls_cert_expiration_seconds{role="server",instance="s1"}': flat(_DAY, 420),
            'nomad_agent_tls_ca_expiration_seconds{role="server",instance="s1"}': flat(_DAY, 420),
            shown("cert", "s2"): flat(_DAY, 420),
            shown("ca", "s2"): flat(_DAY, 420),
        },
        silent=(50.0, 400.0),
    ),
    *(
        Case(
            alert=alert,
            name="certificates last a day, and only overdue ones and the authority count",
            severity=severity,
            series={
                shown("cert", "s1"): flat(4_000, 900),
                shown("cert", "s1").replace("expiration", "lifetime"): flat(_DAY, 900),
                'nomad_agent_tls_cert_expiration_seconds{role="client",instance="punctual"}': flat(4_000, 900),
                'nomad_agent_tls_cert_expiration_seconds{role="client",instance="overdue"}': flat(overdue, 900),
                'nomad_agent_tls_cert_expiration_seconds{role="client",instance="long"}': f"{2 * _DAY:g}x20 5000x160",
                'up{role="client",instance="long"}': flat(1, 900),
                'nomad_agent_tls_cert_expiration_seconds{role="client",instance="authority"}': flat(6_000, 900),
                'nomad_agent_tls_ca_expiration_seconds{role="client",instance="authority"}': flat(80_000, 900),
                'nomad_agent_tls_ca_expiration_seconds{role="client",instance="punctual"}': flat(left, 900),
                shown("cert", "s2"): flat(4_000, 900),
                shown("cert", "s2").replace("expiration", "lifetime"): flat(_DAY, 900),
                shown("ca", "s2"): flat(left - 100, 900),
            },
            fires=tuple(fires(600.0, instance=name) for name in ("overdue", "long", "authority", "s2")),
        )
        for alert, severity, overdue, left in (
            ("NomadCertificateExpiring", "warning", 3_400, 14 * _DAY),
            ("NomadCertificateAlmostExpired", "critical", 1_700, _DAY),
        )
    ),
    Case(
        alert="NomadCertificateAlmostExpired",
        name="without an exporter, the first renewal shows the lifetime",
        severity="critical",
        series={
            'nomad_agent_tls_cert_expiration_seconds{role="client",instance="c1"}': "9000x70 86000x70 5000x40",
            'up{role="client",instance="c1"}': flat(1, 900),
        },
        fires=(fires(300.0, instance="c1"),),
        silent=(520.0, 880.0),
    ),
    Case(
        alert="NomadFileDescriptorsLow",
        name="a server and a client use more than four fifths",
        series={
            'process_open_fds{role="server",instance="s1"}': then((800, 12), (810, 49)),
            'process_max_fds{role="server",instance="s1"}': flat(1_000, 300),
            'process_open_fds{role="client",instance="c1"}': then((80, 12), (90, 49)),
            'process_max_fds{role="client",instance="c1"}': flat(100, 300),
        },
        fires=(fires(130.0, instance="s1", value=0.81), fires(130.0, instance="c1", value=0.9)),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="NomadFileDescriptorsLow",
        name="a burst of connections",
        series={
            'process_open_fds{role="server",instance="s1"}': then((800, 12), (990, 9), (800, 40)),
            'process_max_fds{role="server",instance="s1"}': flat(1_000, 300),
        },
        silent=(90.0, 130.0, 240.0),
    ),
    Case(
        alert="NomadVersionSkew",
        name="two versions of our agent for more than an hour",
        interval=60.0,
        series={
            'outrider_agent_info{role="server",instance="s1",version="1.0.0",node="s1",datacenter="dc1"}': "1x100",
            'outrider_agent_info{role="server",instance="s2",version="1.0.0",node="s2",datacenter="dc1"}': "1x9 _x90",
            'outrider_agent_info{role="server",instance="s2",version="1.1.0",node="s2",datacenter="dc1"}': "_x10 1x90",
            'outrider_agent_info{role="client",instance="c1",version="0.9.0",node="c1",datacenter="dc1"}': "1x100",
        },
        fires=(fires(4_380.0, value=2),),
        silent=(540.0, 4_140.0),
    ),
    Case(
        alert="NomadVersionSkew",
        name="two builds of Nomad for more than an hour",
        interval=60.0,
        series={
            'go_info{role="server",instance="s1",version="go1.25.1"}': "1x100",
            'go_info{role="server",instance="s2",version="go1.25.1"}': "1x9 _x90",
            'go_info{role="server",instance="s2",version="go1.26.0"}': "_x10 1x90",
        },
        fires=(fires(4_380.0, value=2),),
        silent=(540.0, 4_140.0),
    ),
    Case(
        alert="NomadVersionSkew",
        name="two releases of Nomad with one Go, as an exporter reads them",
        interval=60.0,
        series={
            'go_info{role="server",instance="s1",version="go1.25.1"}': "1x100",
            'go_info{role="server",instance="s2",version="go1.25.1"}': "1x100",
            'outrider_server_info{instance="exporter",server="s1",version="2.0.4"}': "1x100",
            'outrider_server_info{instance="exporter",server="s2",version="2.0.4"}': "1x9 _x90",
            'outrider_server_info{instance="exporter",server="s2",version="2.0.5"}': "_x10 1x90",
        },
        fires=(fires(4_380.0, value=2),),
        silent=(540.0, 4_140.0),
    ),
    Case(
        alert="NomadVersionSkew",
        name="two builds of one release, which an exporter knows",
        interval=60.0,
        series={
            'go_info{role="server",instance="s1",version="go1.25.1"}': "1x100",
            'go_info{role="server",instance="s2",version="go1.26.0"}': "1x100",
            'outrider_server_info{instance="exporter",server="s1",version="2.0.5"}': "1x100",
            'outrider_server_info{instance="exporter",server="s2",version="2.0.5"}': "1x100",
        },
        silent=(4_380.0, 5_900.0),
    ),
    Case(
        alert="NomadVersionSkew",
        name="an upgrade of half an hour, and clients of another version",
        interval=60.0,
        series={
            'go_info{role="server",instance="s1",version="go1.25.1"}': "1x100",
            'go_info{role="server",instance="s2",version="go1.25.1"}': "1x9 _x30 1x60",
            'go_info{role="server",instance="s2",version="go1.26.0"}': "_x10 1x29 _x60",
            'go_info{role="client",instance="c1",version="go1.24.0"}': "1x100",
            'outrider_agent_info{role="server",instance="s1",version="1.0.0",node="s1",datacenter="dc1"}': "1x100",
            'outrider_agent_info{role="client",instance="c1",version="0.9.0",node="c1",datacenter="dc1"}': "1x100",
        },
        silent=(1_500.0, 4_380.0, 5_900.0),
    ),
)

NUMBERS = {
    "NomadScrapeSlow": {"share": 0.5},
    "NomadMetricsFrozen": {"memory": 3600.0},
    "NomadCertificateAlmostExpired": {"left": 86400.0, "share": 0.02},
    "NomadCertificateExpiring": {"left": 1209600.0, "share": 0.04},
    "NomadFileDescriptorsLow": {"share": 0.8},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
