"""Every cluster and region at a glance: leaders, failures tolerated, firing alerts."""

from functools import partial

from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Choice, Color, Dashboard, Lead, Panel, PanelKind, Row, Series, stat
from dashboards.selecting import (
    DASH,
    NOT_OF_JOBS,
    NOTIFYING,
    UNKNOWN,
    WARNING,
    alert_notes,
    any_firing,
    cell_steps,
    column,
    none_is_good,
)
from dashboards.state import (
    TOLERATED_STEPS,
    TOLERATED_WORDS,
    alert_counts,
    clients_lost,
    servers_with_leader,
    tolerated,
    unless_outage,
)
from telemetry.catalogue.metric import Unit

_WHERE = 'cluster=~"$cluster"'
_REGION = ("cluster", "region")
_FIRING = any_firing(f"{NOTIFYING}, {_WHERE}")
_OF_REGIONS = f'{NOTIFYING}, {_WHERE}, region!=""'
"""Alerts about Prometheus and Alertmanager have no region and would make a row without a name."""
_UNKNOWN = f"{UNKNOWN} * outrider:servers_expected{{{_WHERE}}}"
_ALERTS = f"sum by (cluster, region) ({alert_counts(_OF_REGIONS, _WHERE)} or on (cluster, region) {_UNKNOWN})"
_TO_REGION = Lead("Open region", views.CLUSTER, _REGION)


def _each(expr: str) -> str:
    return f"max by (cluster, region) ({expr})"


def _versions() -> str:
    """Return PromQL for the servers of each version. Nomad's own metrics have only the version of Go."""
    by = "by (cluster, region, version)"
    servers = f'role="server", {_WHERE}'
    of_go = f'label_replace(go_info{{{servers}}}, "version", "built with $1", "version", "(.+)")'
    first_that_applies = (
        f"count {by} (outrider_agent_info{{{servers}}})",
        f"count {by} (group by (cluster, region, server, version) (outrider_server_info{{{_WHERE}}}))",
        f"count {by} ({of_go})",
    )
    return f"max {by} ({' or on (cluster, region) '.join(first_that_applies)})"


_column = partial(
    column, rows=f"group by (cluster, region) (outrider:servers_expected{{{_WHERE}}})", by="cluster, region"
)

_SUMS = Row(
    "Summary",
    (
        critical_alerts(_WHERE, width=9, height=4),
        stat(
            title="Regions without a leader",
            description=(
                "Regions that have no leader and cannot schedule work. The table below names them: start with the "
                "servers that are down."
            ),
            series=(Series(f"sum({servers_with_leader(_WHERE)} == bool 0)", "without a leader"),),
            steps=none_is_good(Color.BAD),
            width=5,
        ),
        stat(
            title="Regions at risk",
            description=(
                "Regions that lose quorum with the next failed server, or have lost it. Restart the servers that "
                "are down; regions of one or two servers are always counted."
            ),
            unit=Unit.COUNT,
            series=(Series(f"sum({tolerated(_WHERE)} <= bool 0)", "at risk"),),
            steps=none_is_good(Color.CAUTION),
            width=5,
        ),
        stat(
            title="Warning alerts",
            description="Warnings that are firing. Handle them before they become critical; the table below lists them.",
            unit=Unit.COUNT,
            series=(Series(f"sum({alert_counts(f'{WARNING}, {_WHERE}', _WHERE)})", "warning"),),
            steps=none_is_good(Color.CAUTION),
            width=5,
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
                    servers_with_leader(_WHERE),
                    "servers with leader",
                    steps=((None, Color.BAD), (1, Color.GOOD)),
                ),
                # The columns that a phone has no room for come last.
                Series(tolerated(_WHERE), "failures tolerated", words=TOLERATED_WORDS, steps=TOLERATED_STEPS),
                Series(_ALERTS, "alerts", steps=none_is_good(Color.BAD), words=(DASH,)),
                Series(_each(f"outrider:servers_up{{{_WHERE}}}"), "servers alive"),
                Series(_each(f"outrider:servers_expected{{{_WHERE}}}"), "servers expected"),
                Series(_each(f"outrider:clients_targeted{{{_WHERE}}}"), "clients"),
                Series(
                    clients_lost(_WHERE),
                    "clients down",
                    steps=cell_steps(Color.CAUTION),
                ),
                _column(
                    Series(
                        _each(f"outrider:evaluations_blocked{{{_WHERE}}}"),
                        "blocked evaluations",
                        steps=cell_steps(Color.CAUTION),
                    )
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
                    f"max by (cluster, region, instance) ({unless_outage(f'outrider:leader{{{_WHERE}}}', _WHERE)})",
                    "state",
                    words=((1, "leader", Color.PLAIN),),
                ),
            ),
            leads=(Lead("Open server", views.RAFT, ("cluster", "region", "instance")),),
            when_empty="no leader",
            width=6,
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
            width=11,
        ),
        Panel(
            title="Server versions by region",
            description=(
                "Servers that run each version; without `serve`, Nomad reports only its version of Go. If a region keeps "
                "two versions, finish the upgrade."
            ),
            kind=PanelKind.TABLE,
            columns=("cluster", "region", "version"),
            series=(Series(_versions(), "servers"),),
            width=7,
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
            series=(Series(f"{servers_with_leader(_WHERE)} > bool 0", "{{cluster}} {{region}}"),),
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
            unit=Unit.COUNT,
            steps=TOLERATED_STEPS,
            words=TOLERATED_WORDS,
            width=12,
        ),
    ),
)

FLEET = Dashboard(
    view=views.FLEET,
    description="All clusters and regions: leaders, failures tolerated, clients and alerts.",
    choices=(Choice("cluster", "Cluster", "outrider:servers_expected", "cluster", has_all=True),),
    notes=alert_notes(f"{NOT_OF_JOBS}, {_WHERE}", "{{cluster}} {{region}}"),
    rows=(_SUMS, _TABLES, _TIME),
)
