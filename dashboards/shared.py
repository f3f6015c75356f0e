"""Panels that several dashboards show."""

from alert_rules.alerts.raft import COMMIT_SLOW, FLAPPING, FOLLOWERS_SLOW, LEASE_LOST
from alert_rules.choices.settings import RuleSettings
from dashboards.panel import Color, Lead, Limit, Panel, PanelKind, Series
from dashboards.selecting import (
    OF_SERVERS,
    SHOWN_MAX,
    SILENT_CLIENTS,
    TO_CLIENT,
    TO_SERVER,
    WHERE,
    any_firing,
)
from dashboards.state import named
from telemetry.alerting import alerts
from telemetry.catalogue.metric import Unit

NEEDS_OURS = "needs Outrider's agent or serve"

_FIRING = 9
"""Above the states of every timeline."""
FIRING_WORD = (_FIRING, "alert firing", Color.BAD)


def alert_bars(matchers: str) -> Series:
    """Return a bar for each firing alert that *matchers* select, for a timeline that has `FIRING_WORD`.

    A notification can open the timeline alone, and its other bars may all look healthy.
    """
    return Series(f"{_FIRING} * group by (alertname) {any_firing(matchers)}", "{{alertname}}", has_leads=False)


def _server_states(matchers: str) -> str:
    """Return PromQL for the state of each server, as it was measured. The alert has its own bar, and ends later."""
    first_that_applies = (
        f"3 * outrider:leader{{{matchers}}}",
        f"2 * outrider:leader_heard{{{matchers}}}",
        # `1 *` drops the metric name. With the name, the same server would get a second series.
        f"1 * outrider:server_up{{{matchers}}}",
    )
    return f"{' or on (cluster, region, instance) '.join(first_that_applies)} or 0 * outrider:server_vanished{{{matchers}}}"


SERVER_WORDS = (
    (0, "down", Color.BAD),
    (1, "no leader", Color.CAUTION),
    (2, "follower", Color.GOOD),
    (3, "leader", Color.PLAIN),
)


def server_state(matchers: str, width: int, height: int) -> Panel:
    """Return the timeline of the states of the servers that *matchers* select."""
    return Panel(
        title="Server state",
        description=(
            "Whether each server leads, follows, has no leader or is down. Check servers that are down first, "
            "then those without a leader."
        ),
        unit=Unit.NONE,
        kind=PanelKind.STATE_TIMELINE,
        series=(
            Series(_server_states(matchers), "{{instance}}"),
            alert_bars(f"{named(alerts.QUORUM_LOST, alerts.NO_LEADER, alerts.TWO_LEADERS)}, {WHERE}"),
        ),
        words=(*SERVER_WORDS, FIRING_WORD),
        leads=(TO_SERVER,),
        width=width,
        height=height,
    )


def more_than_servers(elections: float, settings: RuleSettings) -> float:
    """Return the lowest election count that means flapping: above both *elections* and the number of servers."""
    return max(elections, settings.smallest_region) + 1


def elections_won(height: int) -> Panel:
    """Return the panel of recent elections."""
    return Panel(
        title="Elections won",
        description="Elections won recently. Above the line, check the disks, CPU and network of the servers.",
        series=(Series(f"outrider:elections{{{WHERE}}}", "elections"),),
        limits=(Limit(FLAPPING, "elections", at=more_than_servers),),
        when_empty="none",
        height=height,
    )


def elections_started(servers: str, height: int) -> Panel:
    """Return the panel of elections started by the servers that the matchers *servers* select."""
    return Panel(
        title="Elections started",
        description=(
            "Elections that each server has started. If a line keeps rising, that server cannot reach a "
            "majority: check its network."
        ),
        series=(Series(f"nomad_raft_state_candidate{{{servers}}} {OF_SERVERS}", "{{instance}}"),),
        when_empty="none",
        height=height,
    )


def leases_lost(height: int) -> Panel:
    """Return the panel of the leases that leaders lost recently."""
    return Panel(
        title="Leader leases lost",
        description=(
            "Times a leader recently stepped down because it lost contact with a majority. Above the line, "
            "check the leader's host and network for pauses."
        ),
        series=(Series(f"outrider:lease_losses{{{WHERE}}}", "lost leases"),),
        limits=(Limit(LEASE_LOST, "losses"),),
        when_empty="none",
        height=height,
    )


def last_contact(*leads: Lead) -> Panel:
    """Return the panel of the leader's last contact with its followers."""
    return Panel(
        title="Leader last contact",
        description=(
            "Mean time since the leader last heard from its followers. Above the line, check the network and "
            "the CPU of the servers; at 500 ms the leader steps down."
        ),
        series=(Series(f"outrider:contact_milliseconds{{{WHERE}}}", "last contact"),),
        limits=(Limit(FOLLOWERS_SLOW, "limit"),),
        when_empty="no leader",
        leads=leads,
    )


def commit_latency(*leads: Lead) -> Panel:
    """Return the panel of the time that a commit takes."""
    return Panel(
        title="Commit latency",
        description=(
            "Mean time to commit a change to a majority of servers. Above the line, check the disks of the servers."
        ),
        series=(Series(f"outrider:commit_milliseconds{{{WHERE}}}", "commit"),),
        limits=(Limit(COMMIT_SLOW, "limit"),),
        when_empty="no writes",
        leads=leads,
    )


def clients_down(width: int, height: int) -> Panel:
    """Return the timeline of clients that are down."""
    return Panel(
        title="Clients down",
        description=(
            f"Clients that are down, at most {SHOWN_MAX}. Check their hosts; clients that fail together often "
            "share a rack or a network."
        ),
        kind=PanelKind.STATE_TIMELINE,
        series=(Series(SILENT_CLIENTS, "{{instance}}"),),
        words=((1, "down", Color.BAD),),
        when_empty="none",
        leads=(TO_CLIENT,),
        width=width,
        height=height,
    )
