"""Cases of the alerts about an exporter that cannot see."""

from tests.alert_rules.case import Case, fires

_SERVERS = {
    'up{role="server",instance="s1"}': "1x300",
    'up{role="server",instance="s2"}': "0x300",
    'up{role="server",instance="s3"}': "1x300",
}


def _up(values: str, instance: str = "e1") -> dict[str, str]:
    return {f'up{{role="exporter",instance="{instance}"}}': values}


def _judges(values: str, instance: str = "e1") -> dict[str, str]:
    return {
        f'outrider_jobs_left_out{{instance="{instance}"}}': values,
        f'outrider_alert_judged_seconds{{instance="{instance}",alert="NomadJobDown"}}': values,
        f'outrider_delivery_failing_seconds{{instance="{instance}",alertmanager="a"}}': values,
    }


_OLDER = _SERVERS | _up("1x300") | {'outrider_jobs_left_out{instance="e1"}': "0x300"}


def _warns(values: str, instance: str = "e1") -> dict[str, str]:
    """Return whether a process can report itself that it does not see the jobs."""
    return {f'outrider_alert_overruled{{instance="{instance}",alert="OutriderJobsUnwatched"}}': values}


def _runs(values: str = "1x300", instance: str = "e1") -> dict[str, str]:
    """Return an exporter that answers throughout, and has read the jobs where *values* has a sample."""
    return _up("1x300", instance) | _judges(values, instance)


def _blind(reason: str, first: int, last: int = 300, instance: str = "e1") -> dict[str, str]:
    """Return that an exporter is blind from sample *first* to sample *last*."""
    return {f'outrider_jobs_blind{{instance="{instance}",reason="{reason}"}}': f"_x{first} 1x{last - first} stale"}


def _denied(source: str, values: str = "0x11 1x288", instance: str = "e1") -> dict[str, str]:
    return {f'outrider_exporter_source_denied{{instance="{instance}",source="{source}"}}': values}


def _listed(ages: str, instance: str) -> dict[str, str]:
    return {f'outrider_discovery_list_age_seconds{{instance="{instance}"}}': ages}


_DOWN = (
    Case(
        alert="OutriderExporterDown",
        name="one of two exporters does not answer",
        series=_up("1x60") | _up("1x11 0x48", "e2"),
        fires=(fires(130.0, instance="e2", value=0),),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="OutriderExporterDown",
        name="a restart, and a server that is down",
        series=_up("1x11 0x8 1x39") | {'up{role="server",instance="s1"}': "1x11 0x48"},
        silent=(90.0, 130.0, 240.0),
    ),
    Case(
        alert="OutriderExporterDown",
        name="its target vanishes, and is forgotten after the memory",
        series=_up("1x11 stale") | {'up{role="server",instance="s1"}': "1x800"},
        fires=(fires(130.0, instance="e1", value=0), fires(3_600.0, instance="e1")),
        silent=(55.0, 110.0, 3_700.0),
    ),
    Case(
        alert="OutriderExporterDown",
        name="an exporter of another name replaces it",
        series=_up("1x11 stale") | _up("_x15 1x60", "e2"),
        silent=(130.0, 300.0),
    ),
)

_UNWATCHED = (
    Case(
        alert="OutriderJobsUnwatched",
        name="one of two processes reaches no Alertmanager for four minutes",
        series=_up("1x300") | _warns("1x11 0x47 1x100") | _up("1x300", "e2") | _warns("1x300", "e2"),
        fires=(fires(125.0, instance="e1", value=1), fires(295.0, instance="e1")),
        silent=(55.0, 115.0, 310.0),
    ),
    Case(
        alert="OutriderJobsUnwatched",
        name="serve is denied, and sends that warning itself",
        series=_SERVERS | _up("1x300") | _warns("1x300") | _blind("denied", 12),
        silent=(125.0, 295.0),
    ),
    Case(
        alert="OutriderJobsUnwatched",
        name="one process restarts, and one is dead",
        series=_up("1x11 0x3 1x100")
        | _warns("1x11 stale _x3 1x100")
        | _up("1x11 0x100", "e2")
        | _warns("1x11 stale", "e2"),
        silent=(115.0, 120.0, 125.0, 295.0),
    ),
)

_BLIND = (
    Case(
        alert="OutriderBlind",
        name="dead, then blind for every reason, with an election in between",
        severity="critical",
        series=_up("1x11 0x29 1x258")
        | _judges("0x11 stale _x29 0x258")
        | _blind("starting", 42, 60)
        | _blind("unreachable", 61, 90)
        | _blind("no leader", 91, 95)
        | _blind("unreadable", 96, 120)
        | _blind("denied", 121, 220),
        fires=(fires(965.0, value=1), fires(1_095.0)),
        silent=(955.0, 1_110.0),
    ),
    Case(
        alert="OutriderBlind",
        name="its target vanishes, and is forgotten after the memory",
        severity="critical",
        series=_up("1x11 stale") | _judges("0x11 stale"),
        fires=(fires(965.0), fires(3_600.0)),
        silent=(955.0, 3_700.0),
    ),
    Case(
        alert="OutriderBlind",
        name="an older exporter is denied",
        severity="critical",
        series=_runs("0x11 stale") | _denied("workload") | _up("0x300", "e2"),
        fires=(fires(965.0, value=1),),
    ),
    Case(
        alert="OutriderBlind",
        name="a second exporter sees the jobs, though not Consul",
        severity="critical",
        series=_runs() | _blind("denied", 12) | _runs(instance="e2") | _blind("consul", 1, instance="e2"),
        silent=(965.0, 1_095.0),
    ),
    Case(
        alert="OutriderBlind",
        name="the region has no leader",
        severity="critical",
        series=_runs() | _blind("no leader", 12),
        silent=(965.0, 1_095.0),
    ),
    Case(
        alert="OutriderBlind",
        name="a minute without a leader is reported by the page about the leader",
        severity="critical",
        series=_runs() | _blind("denied", 12, 59) | _blind("no leader", 60, 71) | _blind("starting", 72),
        silent=(965.0,),
    ),
    Case(
        alert="OutriderBlind",
        name="the region never had an exporter",
        severity="critical",
        series=_SERVERS,
        silent=(965.0, 1_095.0),
    ),
)

CASES = (
    *_DOWN,
    *_UNWATCHED,
    *_BLIND,
    Case(alert="OutriderJobsUnwatched", name="serve is older than the rules", series=_OLDER, fires=(fires(65.0),)),
    Case(
        alert="OutriderBlind",
        name="serve is older than the rules",
        severity="critical",
        series=_OLDER,
        fires=(fires(905.0),),
    ),
    Case(
        alert="OutriderHistoryFailing",
        name="the disk is full for ten minutes",
        series={'outrider_history_failing{instance="e1", reason="unwritable"}': "_x12 1x120 stale"},
        fires=(fires(245.0, instance="e1", reason="unwritable"),),
        silent=(235.0, 795.0),
    ),
    *(
        Case(
            alert="OutriderCredentialExpiring",
            name=f"{left} of {lifetime} hours are left",
            series={
                f'outrider_credential_{what}_seconds{{instance="e1", credential="token"}}': f"{hours * 3600:.0f}x40"
                for what, hours in (("expiration", left), ("lifetime", lifetime))
            },
            fires=(fires(110.0, credential="token", value=left * 3600),) * is_due,
            silent=(80.0,) if is_due else (110.0,),
        )
        for left, lifetime, is_due in ((335, 840, True), (336, 840, False), (1, 24, False), (0.5, 24, True))
    ),
    Case(
        alert="OutriderJobsUnwatched",
        name="an older exporter is removed while Prometheus restarts, so its series are not marked stale",
        series=_SERVERS | {'outrider_jobs_left_out{instance="old"}': "0x2"},
        silent=(95.0, 200.0),
    ),
    Case(
        alert="OutriderHistoryFailing",
        name="one write fails",
        series={'outrider_history_failing{instance="e1", reason="unwritable"}': "_x12 1x24 stale"},
        silent=(175.0, 245.0),
    ),
    Case(
        alert="OutriderDiscoveryStale",
        name="one discovery is denied and one is dead, beside one that works and an exporter that is dead",
        series=_SERVERS
        | _listed("0+5x100", "d1")
        | {'up{role="discovery",instance="d2"}': "1x12 0x87", 'up{role="discovery",instance="d3"}': "1x100"}
        | _listed("60x100", "d3")
        | _up("0x100")
        | _denied("nodes", instance="e2")
        | _denied("nodes", "0x100", "d1")
        | _blind("consul", 1, instance="d1")
        | {'up{role="client",instance="c1"}': "0x100"},
        fires=(fires(130.0, instance="d1", value=1), fires(130.0, instance="d2", value=1)),
        silent=(60.0, 120.0),
    ),
    Case(
        alert="OutriderDiscoveryStale",
        name="the exporter in the same process is denied or reaches no server",
        series=_SERVERS
        | _listed("100x100", "e1")
        | _denied("nodes", "1x100")
        | _listed("100x100", "e2")
        | _blind("denied", 1, instance="e2")
        | _listed("100x100", "e3")
        | _blind("unreachable", 1, instance="e3"),
        silent=(130.0, 300.0),
    ),
    Case(
        alert="OutriderDiscoveryStale",
        name="half of the servers do not answer Prometheus either",
        series={'up{role="server",instance="s1"}': "0x100", 'up{role="server",instance="s2"}': "1x100"}
        | _listed("0+5x100", "d1"),
        silent=(130.0, 300.0),
    ),
)

NUMBERS = {
    "OutriderCredentialExpiring": {"left": 1_209_600.0, "share": 0.04},
    "OutriderExporterDown": {"memory": 3_600.0},
    "OutriderJobsUnwatched": {"gap": 60.0},
    "OutriderDiscoveryStale": {"age": 60.0},
    "OutriderBlind": {"memory": 3_600.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
