"""Finds the servers that are to blame for NomadQuorumAtRisk. A server's silence covers only a risk that it causes."""

from collections.abc import Collection

from telemetry.alerting.records import AlertRecord
from telemetry.cluster.quorum import RUNNING, Quorum, Server, majority
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot

SETTLE_SECONDS = 10.0
"""Time before an open warning blames another server that may be running. Autopilot is read twice in this time."""
STUCK = "applies no new log entries"
LEADERLESS = "runs, but has no leader"
_STATES = {"nonvoter": "has no vote", "failed": "is marked as failed in gossip", "unhealthy": "is unhealthy"}


def unhealthy_servers(quorum: Quorum, pilot: Autopilot | None) -> dict[str, str]:
    """Return what autopilot reports about each unhealthy server. Only an unlisted server keeps its name in gossip."""
    names = {server.member: name for name, server in quorum.servers.items()}
    members = pilot.members if pilot else ()
    return {names.get(member, member): _STATES[state] for member, _, state in members if state in _STATES}


def culprits(
    quorum: Quorum, pilot: Autopilot | None, *, stuck: Collection[str], disputed: Collection[str]
) -> dict[str, str]:
    """Return what is wrong with each server that causes the risk. Only this process is cut off from the *disputed*."""
    servers = {name: server for name, server in quorum.servers.items() if not _is_replaced(server, quorum)}
    failed = {name: STUCK for name in stuck if name in servers}
    failed |= {name: servers[name].condition for name in quorum.gone if name in servers and name not in disputed}
    if failed and quorum.expected - len(failed) <= majority(quorum.expected):
        # These explain the risk. Autopilot is late, and still reports a server that is already back.
        return failed
    running = quorum.having(*RUNNING) & servers.keys()
    ailing = {name: _STATES["nonvoter"] for name in running if not quorum.may_vote(servers[name])}
    ailing |= unhealthy_servers(quorum, pilot)
    ailing |= dict.fromkeys(running & quorum.having(Answer.NO_LEADER), LEADERLESS)
    return ailing | failed


def reported_servers(record: AlertRecord, quorum: Quorum) -> set[str]:
    """Return the servers that the text of *record* names. A text of release 0.6.0 can have their names in gossip."""
    named = set(record.evidence.reported or ())
    return named | {name for name, server in quorum.servers.items() if server.member in named}


def _is_replaced(server: Server, quorum: Quorum) -> bool:
    """Return whether Raft has all its voters without *server*."""
    return server.is_removed and quorum.voter_count >= quorum.expected


class Blame:
    """Keeps a lost probe or a late report of autopilot from replacing an open warning."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}

    def note(self, suspects: Collection[str], now: float) -> None:
        """Record the culprits of one evaluation."""
        self._since = {name: self._since.get(name, now) for name in suspects}

    def confirmed(self, quorum: Quorum, now: float) -> set[str]:
        """Return the culprits that refuse connections, or whose trouble has lasted.

        After the loss of the majority, a server still names a leader for a second or two. The page reports that loss.
        """
        refusing = set() if quorum.is_lost else quorum.having(Answer.REFUSED)
        return {name for name, since in self._since.items() if name in refusing or now - since >= SETTLE_SECONDS}
