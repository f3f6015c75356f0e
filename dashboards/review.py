"""An incident on one timeline: alerts, servers, clients, elections and evaluations."""

from alert_rules.texts import views
from dashboards.banner import critical_alerts
from dashboards.panel import Color, Dashboard, Panel, PanelKind, Row, Series
from dashboards.selecting import (
    CLUSTER,
    NOTES,
    REGION,
    WHERE,
    any_firing,
)
from dashboards.selecting import SERVERS as IN_SERVERS
from dashboards.shared import clients_down, elections_started, elections_won, leases_lost, server_state
from telemetry.catalogue.metric import Unit

_WIDE = 24


_LINES = Row(
    "Timeline",
    (
        critical_alerts(WHERE),
        Panel(
            title="Pending and firing alerts",
            description=(
                "When each alert was pending and firing. Start with the leftmost bar: it is usually closest to the "
                "cause."
            ),
            unit=Unit.BOOLEAN,
            kind=PanelKind.STATE_TIMELINE,
            series=(
                # One query, so that an alert is one bar that turns from pending to firing.
                Series(
                    f"max by (alertname) (2 * {any_firing(WHERE)})"
                    f' or max by (alertname) (ALERTS{{alertstate="pending", {WHERE}}})',
                    "{{alertname}}",
                ),
            ),
            words=((1, "pending", Color.CAUTION), (2, "firing", Color.BAD)),
            when_empty="none",
            width=_WIDE,
        ),
        server_state(WHERE, _WIDE, 7),
        clients_down(_WIDE, 7),
    ),
)

_ELECTIONS = Row(
    "Elections",
    (
        elections_won(7),
        leases_lost(7),
        elections_started(IN_SERVERS, 7),
    ),
)

_WORK = Row(
    "Scheduling and commits",
    (
        Panel(
            title="Evaluation and plan queues",
            description=(
                "Evaluations and plans that waited. If ready evaluations stayed for minutes, look for slow workers "
                "or a missing leader."
            ),
            series=(
                Series(f"outrider:evaluations_ready{{{WHERE}}}", "ready"),
                Series(f"outrider:evaluations_unacked{{{WHERE}}}", "in progress"),
                Series(f"outrider:evaluations_blocked{{{WHERE}}}", "blocked"),
                Series(f"outrider:plan_queue{{{WHERE}}}", "plans"),
            ),
            height=7,
        ),
        Panel(
            title="Client heartbeats",
            description=(
                "Clients whose heartbeats reached the leader, clients that were up, and missed heartbeats. If fewer "
                "reached the leader than were up, check the network between clients and servers."
            ),
            series=(
                Series(f"outrider:heartbeats_active{{{WHERE}}}", "sending heartbeats"),
                Series(f"outrider:clients_targeted{{{WHERE}}} - outrider:clients_down{{{WHERE}}}", "up"),
                Series(f"outrider:heartbeats_missed{{{WHERE}}}", "missed heartbeats"),
            ),
            when_empty="no leader",
            height=7,
        ),
        Panel(
            title="Commit and contact latency",
            description=(
                "Mean time to commit a change, and mean time since the leader heard from its followers. If they "
                "rose before the first alert, check the disks and the network."
            ),
            series=(
                Series(f"outrider:commit_milliseconds{{{WHERE}}}", "commit"),
                Series(f"outrider:contact_milliseconds{{{WHERE}}}", "last contact"),
            ),
            when_empty="no writes",
            height=7,
        ),
    ),
)

REVIEW = Dashboard(
    view=views.REVIEW,
    description="An incident on one timeline. Select its time, then read from the top.",
    choices=(CLUSTER, REGION),
    notes=NOTES,
    rows=(_LINES, _ELECTIONS, _WORK),
)
