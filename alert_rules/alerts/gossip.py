"""Alerts about gossip between the servers: failed members, flapping members, and inconsistent member lists."""

from alert_rules.choices.settings import Severity
from alert_rules.model import budget, worse
from alert_rules.model.budget import Onset
from alert_rules.model.groups import Group
from alert_rules.model.promise import Promise
from alert_rules.model.rule_types import Part
from alert_rules.model.spec import KEPT_SECONDS, AlertSpec, Context, Number, Special, Wording
from alert_rules.recording.phrases import ALIVE, counted
from alert_rules.texts.causes import CAUSE
from alert_rules.texts.views import RAFT
from telemetry.alerting.alerts import OUTAGE
from telemetry.catalogue.metric import Unit

LISTS_SECONDS = 120.0
"""The longest time seen between two updates of a server's list of members."""


def lists_number() -> Number:
    """Return how far back an alert looks for a server's list of members."""
    return Number(
        name="lists",
        default=180.0,
        unit=Unit.SECONDS,
        least=LISTS_SECONDS,
        most=600.0,
        is_window=True,
        why="Each server exports its member count every one to two minutes, and not in between.",
    )


_FLAPS = f"max by (cluster, region, instance) ({counted('nomad_serf_member_flap', '$events', as_moments=True)})"

FLAPPING = AlertSpec(
    alert="NomadMemberFlapping",
    group=Group.GOSSIP,
    why="Two servers must see the flaps, because a server that loses packets sees all others come and go. Restarts"
    " are subtracted, in all regions, because federated regions share one gossip. A server that stayed unhealthy"
    " for long is unreachable, not flapping.",
    expr="""
    $member_flaps - on (cluster) group_left () sum by (cluster) (outrider:servers_gone) >= $flaps
    unless on (cluster, region) min_over_time(max_over_time(outrider:autopilot_healthy[$gone])[$events:$scrape]) == 0
    """,
    parts=(
        Part(
            "member_flaps",
            f"min by (cluster, region) (topk by (cluster, region) (2, {_FLAPS} or 0 * outrider:server_up))",
            "Gossip flaps within `windows.events` that at least two servers saw. Members that return together count once.",
        ),
    ),
    onset=budget.EVENT,
    promise=Promise(80),
    special=Special(waits_for_other_groups=False),
    hold_seconds=60.0,
    hold_why="Lets the alerts about an outage or a dead server fire first.",
    keep_firing_seconds=KEPT_SECONDS,
    numbers=(
        Number(
            name="flaps",
            default=3.0,
            unit=Unit.COUNT,
            least=1.0,
            why="A restart or pause that falls between two scrapes counts as one flap, because only gossip sees it.",
        ),
        Number(
            name="gone",
            default=60.0,
            unit=Unit.SECONDS,
            least=30.0,
            most=300.0,
            is_window=True,
            why="Serf counts a flap when a failed member is back within 60 s.",
        ),
    ),
    severity=Severity.WARNING,
    summary="Nomad servers keep dropping out of gossip and coming back (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Look for UDP packet loss between the servers. Also check whether a server's host freezes from time to time. A server
    dropped out of gossip and came back {{ $value | printf "%.0f" }} times within $events. Prometheus saw no server
    outage that would explain this. On any server, `journalctl -u nomad | grep EventMemberFailed` names the server that
    dropped out.
    """,
    dashboard=RAFT,
    panels=("Gossip member changes",),
    silenced_by=(*OUTAGE, "NomadZoneDown", "NomadQuorumAtRisk"),
    fault="member-flapping",
)

FAILED = AlertSpec(
    alert="NomadMemberFailed",
    group=Group.GOSSIP,
    why="All servers answer and are healthy, but two of them list fewer live members than before. Federated regions"
    " share one gossip. So the lists must have lost more members than Prometheus lost servers, and be shorter than"
    " the number of servers that answer.",
    oldest_nomad="1.4.3",
    # Other alerts cover servers that are unreachable, unhealthy, or removed by autopilot. Here Prometheus reaches every
    # server, but two servers see fewer live members than before; a restarted server would have rejoined. The count of
    # dead members does not help, because Nomad forgets them after 60 s. Federated regions share one gossip pool, and
    # two conditions exclude servers in unmonitored regions. Gossip must have lost more members than Prometheus lost
    # servers, and must list fewer members than Prometheus reaches.
    expr="""
    $member_failures > 0
    and on (cluster, region) $members_lost > 0
    and on (cluster, region) $members_unlisted > 0
    and outrider:servers_up >= outrider:servers_expected
    unless on (cluster, region) outrider:autopilot_healthy == 0
    unless on (cluster, region) outrider:failure_tolerance < outrider:servers_expected - outrider:servers_quorum
    unless on (cluster) outrider:region_cut_off
    """,
    parts=(
        Part(
            "member_failures",
            f"max by (cluster, region) ({counted('nomad_serf_member_failed', '$events')})",
            "Times that gossip marked a member as failed within `windows.events`.",
        ),
        Part(
            "members_lost",
            f"""
            min by (cluster, region) (
              topk by (cluster, region) (2, max_over_time({ALIVE}[$events]) - last_over_time({ALIVE}[$lists]))
            )
            - on (cluster) group_left ()
            (sum by (cluster) (max_over_time(outrider:server_up[$events])) - sum by (cluster) (outrider:server_up))
            """,
            "Gossip members that at least two servers no longer list as alive, minus servers whose scrapes began to fail.",
        ),
        Part(
            "members_unlisted",
            f"""
            sum by (cluster) (outrider:server_up)
            - on (cluster) group_right ()
            max by (cluster, region) (bottomk by (cluster, region) (2, last_over_time({ALIVE}[$lists])))
            """,
            "Servers that answer scrapes, but are missing from the gossip member lists of at least two servers.",
        ),
    ),
    onset=budget.EVENT.plus(seconds=LISTS_SECONDS),
    promise=Promise(290),
    special=Special(waits_for_other_groups=False),
    hold_seconds=150.0,
    hold_why="Lets NomadServerDown fire first. A restarted server can also be missing from a member list for almost"
    " this long.",
    numbers=(lists_number(),),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="A Nomad server is running, but gossip has marked it as failed (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Check that port 4648 is open between the servers, for both TCP and UDP. Prometheus reaches every server, but gossip
    between the servers fails. Autopilot will remove the server that gossip has marked as failed. Gossip failures within
    $events: {{ $value | printf "%.0f" }}. `nomad server members` names the failed server.
    """,
    dashboard=RAFT,
    panels=("Gossip member changes",),
    silenced_by=(
        *OUTAGE,
        "NomadZoneDown",
        "NomadQuorumAtRisk",
        "NomadClusterShrunk",
        "NomadServerDown",
        "NomadMemberFlapping",
    ),
    fault="member-failed",
)


def _lists(context: Context) -> Onset:
    return budget.over(context.numbers["lists"])


DISAGREE = AlertSpec(
    alert="NomadMembersDisagree",
    group=Group.GOSSIP,
    why="A server exports its member count only every one to two minutes, so each count is read over a window.",
    oldest_nomad="1.4.3",
    expr="$member_count_spread > 0",
    parts=(
        Part(
            "member_count_spread",
            f"""
            max by (cluster, region) (max_over_time({ALIVE}[$lists]))
            - min by (cluster, region) (max_over_time({ALIVE}[$lists]))
            """,
            "Difference between the longest and the shortest list of live members among the region's servers.",
        ),
    ),
    onset=_lists,
    promise=Promise(795),
    hold_seconds=600.0,
    hold_why="The member counts are up to two minutes old, and gossip needs time to spread a change.",
    special=Special(
        hold_is_stated=True,
        standalone=Wording(
            title="The servers disagree about gossip",
            summary="Nomad servers disagree about which gossip members are alive (cluster $cluster, region $region).",
            description=f"Check port 4648 between the servers, for both TCP and UDP. {CAUSE} Autopilot removes a server that gossip has marked as failed.",
        ),
    ),
    numbers=(lists_number(),),
    hidden_by=worse.SERVER_DOWN,
    severity=Severity.WARNING,
    summary="Nomad servers disagree about which gossip members are alive (cluster {{ $labels.cluster }}, region {{ $labels.region }}).",
    description="""
    Compare the output of `nomad server members -address SERVER_URL` for all servers. If two servers show different lists, check port 4648
    between them. The servers have disagreed about the number of live members for longer than $hold. Their counts differ
    by {{ $value }}.
    """,
    dashboard=RAFT,
    panels=("Gossip members",),
    silenced_by=(
        *OUTAGE,
        "NomadZoneDown",
        "NomadQuorumAtRisk",
        "NomadServerDown",
        "NomadServerUnhealthy",
        "NomadMemberFlapping",
        "NomadMemberFailed",
    ),
    no_fault="A partition between servers also makes a member fail, which inhibits this alert.",
)

ALERTS = (FLAPPING, FAILED, DISAGREE)
"""Inhibiting alerts come before the alerts that they inhibit."""
