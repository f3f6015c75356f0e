"""The first panel of every dashboard: what pages now, in the words of the messages' titles."""

from dashboards.panel import GRID_WIDTH, Color, Panel, Series, stat
from dashboards.selecting import CRITICAL, firing_in_rules, firing_in_serve, no_data, none_is_good, tile
from dashboards.state import jobs_are_seen, serve_is_blind
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

CRITICAL_ALERTS = "Critical alerts"

_TITLES = tuple(
    (alert.name, alert.titles.effect) for alert in alerts.BY_NAME.values() if alert.is_critical and not alert.subject
)
"""Prometheus stores no title of its own alerts. Those that are about a whole region have a fixed one."""


def critical_alerts(
    where: str, *, of: str = "", is_about_jobs: bool = False, width: int = GRID_WIDTH, height: int = 3
) -> Panel:
    """Return the panel with a tile for each page in the regions *where*.

    *of* selects fewer alerts. If the dashboard *is_about_jobs*, it needs `serve` to say that none fires.
    """
    of_serve = f"outrider_page{{{of or where}}}"
    of_rules = firing_in_rules(f"{CRITICAL}, {of}") if of else _of_rules(where)
    not_of_serve = f"unless on (cluster, region, alertname) {firing_in_serve(where)}"
    is_quiet = f"unless on () ({of_serve} or {of_rules})"
    return stat(
        title=CRITICAL_ALERTS,
        description=(
            "What pages now, from `serve` and from Prometheus. Follow the runbooks; if the panel is grey, run "
            "`outrider check`."
        ),
        unit=Unit.BOOLEAN,
        series=(
            Series(f"group by (title) ({of_serve})", "{{title}}"),
            Series(f"group by (alertname) (({of_rules}) {not_of_serve} unless {_inhibited(where)})", "{{alertname}}"),
            tile(-1, f"{serve_is_blind(where)} unless on () {of_serve}", "unknown: serve is down or cannot read Nomad"),
            *(_quiet_jobs(where, is_quiet) if is_about_jobs else _quiet_regions(where, is_quiet)),
            no_data(where),
        ),
        shows_name=True,
        names=_TITLES,
        steps=none_is_good(Color.BAD),
        width=width,
        height=height,
    )


def _of_rules(where: str) -> str:
    """If the targets have no label `cluster`, *where* selects the alerts about everything else too."""
    by_label = firing_in_rules(f'{CRITICAL}, cluster!="", {where}')
    by_name = firing_in_rules(f'{CRITICAL}, alertname=~"Nomad.+", {where}')
    return f"{by_label} or {by_name}"


def _inhibited(where: str) -> str:
    """The rule of NomadNoLeader also fires during a lost quorum."""
    no_leader, quorum_lost = (
        firing_in_rules(f'alertname="{alert.name}", {where}') for alert in (alerts.NO_LEADER, alerts.QUORUM_LOST)
    )
    return f"({no_leader} and on (cluster, region) {quorum_lost})"


def _quiet_regions(where: str, is_quiet: str) -> tuple[Series, ...]:
    has_rules = f"outrider:servers_expected{{{where}}}"
    return (tile(0, f"{has_rules} unless on () {serve_is_blind(where)} {is_quiet}", "none"),)


def _quiet_jobs(where: str, is_quiet: str) -> tuple[Series, ...]:
    seen = jobs_are_seen(where)
    unseen = f"outrider:servers_expected{{{where}}} unless on () {seen} unless on () {serve_is_blind(where)}"
    return tile(-1, unseen, "unknown: no serve sees the jobs and their checks"), tile(0, f"{seen} {is_quiet}", "none")
