"""The titles and sentences about a region's servers, for alerts, pages and commands. Pure."""

from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from telemetry.alerting.records import Brief, listed
from telemetry.cluster.quorum import GONE, Quorum, Server
from telemetry.nomad.answers import Answer

UNREACHABLE = (
    "No server or client answers Outrider. Either the region is down, or Outrider is cut off from it. It is unknown"
    " whether its tasks still run."
)
_HOW_TO_START = (
    "Do not delete the data directory. If Nomad is running on that host, check the network, and whether Nomad hangs."
)


class LastSeen(NamedTuple):
    """When a server last answered, in Unix seconds, and its last log index. Both are 0 if unknown."""

    at: float = 0.0
    last_index: int = 0


def down(names: Collection[str], size: int) -> str:
    """Return the end of a title: "server s3 is down" or "2 of 5 servers are down"."""
    return f"server {listed(names)} is down" if len(names) == 1 else f"{len(names)} of {size} servers are down"


def outage_title(quorum: Quorum, *, is_lost: bool) -> str:
    """Return the title for a region without a leader."""
    if server := quorum.only_server:
        return _title_of_only(server)
    state = "the servers are running, but elect none"
    if quorum.gone:
        state = down(quorum.gone, quorum.size)
    elif rejected := [name for name, server in quorum.servers.items() if server.has_tls_error]:
        state = f"TLS fails on {listed(rejected)}"
    return f"{'Quorum lost' if is_lost else 'No leader'}: {state}"


def _title_of_only(server: Server) -> str:
    """Only a refused connection proves that Nomad does not run."""
    if server.answer is Answer.REFUSED:
        return f"Nomad is not running on {server.name}"
    if server.answer in GONE:
        return f"Nomad does not answer on {server.name}"
    return f"Nomad has no leader on {server.name}"


def need(quorum: Quorum) -> str:
    """Return which servers to start, or "" if a majority runs or they cannot restore it."""
    missing = quorum.missing
    voters = sorted(name for name in quorum.gone if quorum.may_vote(quorum.servers[name]))
    if quorum.only_server and voters:
        return f"The only server, {listed(voters)}, must come back."
    if not 0 < missing <= len(voters):
        return ""
    if not all(quorum.servers[name].raft_id in quorum.voters for name in voters):
        # Raft may have removed any of them, so none is known to be enough.
        return f"Start {_joined(voters, 'and')}."
    if len(voters) == 1:
        return f"Start {voters[0]}: only it can restore the quorum."
    if missing == len(voters):
        return f"Start {_joined(voters, 'and')}: the quorum needs each of them."
    if missing == 1:
        return f"Start {_joined(voters, 'or')}: any one restores the quorum."
    return f"Start any {missing} of {_joined(voters, 'and')} to restore the quorum."


def _joined(names: Sequence[str], conjunction: str) -> str:
    *others, last = names
    return f"{', '.join(others)} {conjunction} {last}" if others else last


def outage(quorum: Quorum, seen: Mapping[str, LastSeen]) -> str:
    """Return `need`, and a sentence about each server, those that are down first."""
    ordered = sorted(quorum.servers.values(), key=lambda each: (each.answer not in GONE, each.name))
    states = (f"Server {each.name} {state(each, seen.get(each.name, LastSeen()))}." for each in ordered)
    return " ".join((need(quorum), *states)).strip()


def outage_brief(quorum: Quorum, seen: Mapping[str, LastSeen]) -> Brief:
    """Return the same as `outage`, in the parts of a message."""
    servers = [quorum.servers[name] for name in sorted(quorum.servers)]
    failed = [server for server in servers if server.answer in GONE or server.has_tls_error]
    if not failed:
        return Brief(
            cause="The servers cannot elect a leader, although none is known to be down.", evidence=outage(quorum, seen)
        )
    evidence = []
    for server in servers:
        last_seen = seen.get(server.name, LastSeen())
        if server not in failed:
            evidence.append(f"Server {server.name} {state(server, last_seen)}.")
        elif details := _details(server, last_seen):
            evidence.append(f"Server {server.name}: {details}.")
    cause = " ".join(f"Server {server.name} {server.condition}." for server in failed)
    if quorum.only_server:
        # The title already names the server.
        return Brief(cause=cause, evidence=" ".join((need(quorum), *evidence)).strip())
    remedy = need(quorum)
    return Brief(remedy=remedy, cause=cause, step=_HOW_TO_START if remedy else "", evidence=" ".join(evidence))


def state(server: Server, seen: LastSeen, *, has_index: bool = True) -> str:
    """Return what follows a server's name: "times out (last answer 12:03:11 UTC, log index 556)"."""
    details = _details(server, seen, has_index=has_index)
    return f"{server.condition} ({details})" if details else server.condition


def _details(server: Server, seen: LastSeen, *, has_index: bool = True) -> str:
    index = server.own.last_index if server.own else seen.last_index
    details = {
        "removed from Raft": server.is_removed,
        f"last answer {datetime.fromtimestamp(seen.at, UTC):%H:%M:%S} UTC": seen.at and server.answer in GONE,
        f"log index {index}": index and has_index,
    }
    return ", ".join(text for text, is_known in details.items() if is_known)
