"""Every cluster and region at a glance: leaders, failures tolerated, firing alerts."""

from alert_rules.texts import views
from dashboards.panel import Choice, Color, Dashboard, Lead, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    NOT_OF_JOBS,
    NOTIFYING,
    QUORUM_LOST,
    alerts_note,
    column,
    counted,
    firing,
    none_is_good,
    tolerated,
)
from telemetry.catalogue.metric import Unit

_WHERE = 'cluster=~"$cluster"'
_REGION = ("cluster", "region")
_FIRING = firing(f"{NOTIFYING}, {_WHERE}")
_OF_REGIONS = firing(f'{NOTIFYING}, {_WHERE}, region!=""')
"""Alerts about Prometheus and Alertmanager have no region and would make a row without a name."""
_TO_REGION = Lead("Open region", views.CLUSTER, _REGION)


def _each(expr: str) -> str:
    return f"max by (cluster, region) ({expr})"


def _versions(series: str) -> str:
    servers = f'{series}{{role="server", {_WHERE}}}'
    return f"count by (cluster, region) (count by (cluster, region, version) ({servers}))"


_SUMS = Row(
    "Summary",
    (
        stat(
            title="Regions without a leader",
            description=(
                "Regions that have no leader and cannot schedule work. The table below names them: start with the "
                "servers that are down."
            ),
            series=(Series(f"sum(outrider:leader_signals{{{_WHERE}}} == bool 0)", "without a leader"),),
            steps=none_is_good(Color.BAD),
            width=6,
        ),
        stat(
            title="Regions at risk",
            description=(
                "Regions that lose quorum with the next failed server, or have lost it. Restart the servers that "
                "are down; regions of one or two servers are always counted."
            ),
            series=(
                Series(
                    f"sum(outrider:servers_up{{{_WHERE}}} <= bool outrider:servers_quorum{{{_WHERE}}})",
                    "at risk",
                ),
            ),
            steps=none_is_good(Color.CAUTION),
            width=6,
        ),
        stat(
            title="Critical alerts",
            description="Critical alerts that are firing. Act on them now; the table below lists them.",
            unit=Unit.COUNT,
            series=(Series(counted(firing(f'severity="critical", {_WHERE}'), _WHERE), "critical"),),
            steps=none_is_good(Color.BAD),
            width=6,
        ),
        stat(
            title="Warning alerts",
            description="Warnings that are firing. Handle them before they become critical; the table below lists them.",
            unit=Unit.COUNT,
            series=(Series(counted(firing(f'severity="warning", {_WHERE}'), _WHERE), "warning"),),
            steps=none_is_good(Color.CAUTION),
            width=6,
        ),
    ),
)

_TABLES = Row(
    "Regions",
    (
        Panel(
            title="Region status",
            description=(
                "Servers, clients, alerts and blocked evaluations of each region. Open a region that has an orange "
                "or red value."
            ),
            unit=Unit.COUNT,
            kind=PanelKind.TABLE,
            columns=_REGION,
            series=(
                Series(
                    _each(f"outrider:leader_signals{{{_WHERE}}}"),
                    "servers with leader",
                    steps=((None, Color.BAD), (1, Color.GOOD)),
                ),
                # The columns that a phone has no room for come last.
                Series(
                    _each(tolerated(_WHERE)),
                    "failures tolerated",
                    words=QUORUM_LOST,
                    steps=((None, Color.BAD), (0, Color.CAUTION), (1, Color.GOOD)),
                ),
                Series(counted(_OF_REGIONS, _WHERE, by=_REGION), "alerts", steps=((None, Color.GOOD), (1, Color.BAD))),
                Series(_each(f"outrider:servers_up{{{_WHERE}}}"), "servers alive"),
                Series(_each(f"outrider:servers_expected{{{_WHERE}}}"), "servers expected"),
                Series(_each(f"outrider:clients_targeted{{{_WHERE}}}"), "clients"),
                Series(
                    _each(f"outrider:clients_down{{{_WHERE}}}"),
                    "clients down",
                    steps=((None, Color.GOOD), (1, Color.CAUTION)),
                ),
                column(
                    Series(
                        _each(f"outrider:evaluations_blocked{{{_WHERE}}}"),
                        "blocked evaluations",
                        steps=((None, Color.GOOD), (1, Color.CAUTION)),
                    ),
                    rows=f"group by (cluster, region) (outrider:servers_expected{{{_WHERE}}})",
                    by="cluster, region",
                ),
            ),
            leads=(_TO_REGION,),
            width=24,
        ),
        Panel(
            title="Leader by region",
            description=(
                "The server that leads each region. Check a region that is missing here, or that has two leaders "
                "for more than a few seconds."
            ),
            kind=PanelKind.TABLE,
            columns=("cluster", "region", "instance"),
            series=(
                Series(
                    f"max by (cluster, region, instance) (outrider:leader{{{_WHERE}}})",
                    "state",
                    words=((1, "leader", Color.GOOD),),
                ),
            ),
            leads=(Lead("Open server", views.RAFT, ("cluster", "region", "instance")),),
            when_empty="no leader",
            width=7,
        ),
        Panel(
            title="Firing alerts",
            description=(
                "Critical and warning alerts of all regions. Start with the critical ones and follow their runbooks."
            ),
            kind=PanelKind.TABLE,
            columns=("alertname", "severity", "cluster", "region", "namespace", "exported_job"),
            series=(
                Series(
                    f"max by (alertname, severity, cluster, region, namespace, exported_job) ({_FIRING})",
                    "state",
                    words=((1, "firing", Color.BAD),),
                ),
            ),
            when_empty="none",
            runbook_label="alertname",
            leads=(_TO_REGION,),
            width=12,
        ),
        Panel(
            title="Server versions by region",
            description=(
                "Number of versions that the servers of each region run; Nomad agents are told apart by their Go "
                "version. If it stays above 1, finish the upgrade."
            ),
            kind=PanelKind.BAR_GAUGE,
            series=(Series(f"{_versions('outrider_agent_info')} or {_versions('go_info')}", "{{cluster}} {{region}}"),),
            when_empty="no data",
            steps=((None, Color.GOOD), (2, Color.CAUTION)),
            width=5,
        ),
    ),
)

_TIME = Row(
    "History",
    (
        Panel(
            title="Leader availability by region",
            description="Whether each region had a leader. Open the fault review for gaps longer than ten seconds.",
            kind=PanelKind.STATE_TIMELINE,
            series=(Series(f"outrider:leader_signals{{{_WHERE}}} > bool 0", "{{cluster}} {{region}}"),),
            words=((0, "no leader", Color.BAD), (1, "leader", Color.GOOD)),
            width=12,
        ),
        Panel(
            title="Failures tolerated by region",
            description=(
                "Servers that each region can lose before it loses quorum. At 0 or below, restart the servers that "
                "are down."
            ),
            series=(Series(tolerated(_WHERE), "{{cluster}} {{region}}"),),
            steps=((None, Color.BAD), (0, Color.CAUTION), (1, Color.GOOD)),
            words=QUORUM_LOST,
            width=12,
        ),
    ),
)

FLEET = Dashboard(
    view=views.FLEET,
    description="All clusters and regions: leaders, failures tolerated, clients and alerts.",
    choices=(Choice("cluster", "Cluster", "outrider:servers_expected", "cluster", has_all=True),),
    notes=(alerts_note(f"{NOT_OF_JOBS}, {_WHERE}", "{{cluster}} {{region}}"),),
    rows=(_SUMS, _TABLES, _TIME),
)
