"""The plan that recovers a region with `peers.json`, or the reason why that would be wrong. Pure.

Source: Nomad, "Outage recovery".
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from compose.inspection.servers.domains import about_unconfirmed, is_confirmed
from compose.inspection.servers.recovery_steps import FILE, UNKNOWN_DATA_DIR, Machine, Plan, label_of
from compose.inspection.servers.replies import Reply
from compose.inspection.servers.stopping import unread
from compose.inspection.servers.survey import RAFT_TAG, Found, Survey
from compose.inspection.servers.verdict import Code
from telemetry.alerting.records import listed
from telemetry.cluster.quorum import GONE, RUNNING, Quorum, Server, majority
from telemetry.nomad.answers import Answer
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.address import join_host_port
from telemetry.shared.commands import Place, shell_word

__all__ = ["FILE", "CannotTell", "Refused", "plan"]

_DEFAULT_HTTP_PORT = 4646


class Refused(Exception):
    """`peers.json` is not the remedy. The message says what is, and *code* is the exit code."""

    code = Code.NO


class CannotTell(Refused):
    """The plan depends on something that cannot be read."""

    code = Code.UNKNOWN


@dataclass(frozen=True, slots=True)
class _Roles:
    """The servers, by their part in the recovery."""

    lost: list[Server]
    """Named with --lost."""
    running: list[Server] = field(default_factory=list)
    """In the Raft configuration, and answering."""
    absent: list[Server] = field(default_factory=list)
    """In the Raft configuration, not answering, and named with neither --lost nor --survivor."""
    strangers: list[Server] = field(default_factory=list)
    """Answering, but not in the Raft configuration."""


def plan(
    found: Survey, words: Collection[str], ids: Mapping[str, str], listens: Callable[[str], bool], cluster: str = ""
) -> Plan:
    """Return the plan for a region without the servers that *words* name. Raises Refused.

    *ids* has Raft IDs by address, of survivors that do not show theirs. *listens* says whether a port is open.
    """
    quorum = found.quorum()
    _require_no_leader(found, quorum)
    lost = _lost(found, quorum, words)
    roles = _roles_of(quorum, lost, ids)
    is_nomad = not any(reply.raft_address for reply in found.replies)
    machines = {name: _machine(server, ids, is_nomad=is_nomad) for name, server in found.found.items()}

    answering = [machines[server.name] for server in roles.running]
    _require_ids(found, answering, roles.absent, ids)
    added = _added(answering, ids, listens, is_nomad=is_nomad)
    survivors = [*answering, *added]
    survivor_addresses = {machine.address for machine in survivors}

    _require_distinct_ids(survivors)
    _require_lost_to_be_off(lost, survivor_addresses, listens)
    _require_none_absent(quorum, roles, added)
    _require_no_majority(quorum, roles.running, machines)
    _require_newest_log_to_win(roles.running, len(survivors))

    lost_machines = [machines[server.name] for server in lost]
    return Plan(
        place=_place(found, roles.running, cluster),
        survivors=survivors,
        lost=[machine for machine in lost_machines if machine.address not in survivor_addresses],
        strangers=[machines[server.name] for server in roles.strangers],
        expected=quorum.expected,
        warnings=list(_warnings(quorum, roles.running, lost)),
    )


def _require_no_leader(found: Survey, quorum: Quorum) -> None:
    if quorum.is_leaderless is None:
        raise CannotTell(f"no server of region {found.region} can be read: {unread(found)}.")
    if not quorum.is_leaderless:
        raise Refused(
            f"region {found.region} has a leader, so it needs no recovery. To replace a dead server, start a new one."
        )


def _roles_of(quorum: Quorum, lost: list[Server], ids: Mapping[str, str]) -> _Roles:
    roles = _Roles(lost)
    for server in quorum.servers.values():
        if server in lost:
            continue
        if server.is_removed:
            if server.answer in RUNNING:
                roles.strangers.append(server)
        elif server.answer in RUNNING:
            roles.running.append(server)
        elif server.raft_id not in ids.values():
            roles.absent.append(server)
    return roles


def _require_ids(found: Survey, survivors: Sequence[Machine], absent: Sequence[Server], ids: Mapping[str, str]) -> None:
    """Raise Refused unless there is a survivor, and each survivor has an ID."""
    has_survivor = bool(survivors or ids)
    if has_survivor and all(machine.raft_id for machine in survivors):
        return
    if problem := _without_ids(found, survivors):
        unused = ids.keys() - {machine.address for machine in survivors}
        if unused:
            problem = f"Raft lists no server at {listed(unused)}, and {problem}"
        raise CannotTell(problem)
    unreadable = [server.name for server in absent if server.answer is not Answer.REFUSED]
    if unreadable:
        raise CannotTell(f"{listed(unreadable)} cannot be read from here. Give their HTTP addresses with --address.")
    raise Refused("no server that runs has the region's data. Start the servers that have it, or restore a snapshot.")


def _require_distinct_ids(survivors: Sequence[Machine]) -> None:
    distinct = {machine.raft_id for machine in survivors}
    if len(distinct) < len(survivors):
        raise Refused("two survivors have the same ID. Each server has its own in DATA_DIR/server/node-id.")


def _require_lost_to_be_off(
    lost: Sequence[Server], survivor_addresses: Collection[str], listens: Callable[[str], bool]
) -> None:
    for server in lost:
        # A survivor may have taken over a lost server's address.
        if server.address not in survivor_addresses and listens(server.address):
            raise Refused(_not_lost(server))
        if server.answer is Answer.DENIED:
            raise CannotTell(f"{server.name} {server.answer.value}, so it may not be lost. Fix the access, or stop it.")


def _require_none_absent(quorum: Quorum, roles: _Roles, added: Sequence[Machine]) -> None:
    # Without IDs, each added survivor may be an absent server that has moved.
    has_ids = any(server.raft_id for server in roles.absent)
    if has_ids or len(roles.absent) > len(added):
        raise _about_absent(roles.absent, quorum, roles.lost)


def _added(
    survivors: Sequence[Machine], ids: Mapping[str, str], listens: Callable[[str], bool], *, is_nomad: bool
) -> list[Machine]:
    """Return the survivors that are known only from *ids*."""
    taken = {machine.address for machine in survivors}
    addresses = [address for address in ids if address not in taken]
    if closed := [address for address in addresses if not listens(address)]:
        raise Refused(f"nothing listens at {listed(closed)}. Start that server, or correct --survivor.")
    return [Machine(name=address, raft_id=ids[address], address=address, is_nomad=is_nomad) for address in addresses]


def _require_no_majority(quorum: Quorum, running: Sequence[Server], machines: Mapping[str, Machine]) -> None:
    """Raise Refused if the voters that have kept their addresses can elect a leader."""
    stored = {peer for server in running if server.own for peer in server.own.peers}
    in_place = []
    for server in filter(quorum.may_vote, running):
        machine = machines[server.name]
        addresses = {peer.raft_address or peer.address for peer in stored if peer.raft_id == machine.raft_id}
        if addresses <= {machine.address}:
            in_place.append(server.name)
    if in_place and quorum.has_quorum_without(quorum.servers.keys() - in_place):
        ports = listed(machines[name].address for name in in_place)
        raise Refused(
            f"{listed(in_place)} are a majority, and can elect a leader without {FILE}. Open the TCP ports {ports}"
            " between them. If those are open, check their disks and certificates, as the runbook of NomadNoLeader describes."
        )


def _disputed(running: Sequence[Server]) -> list[str]:
    """Return the survivors that another survivor does not list."""
    comparable = [server for server in running if server.lists(server)]
    return [server.name for server in comparable if not all(other.lists(server) for other in comparable)]


def _require_newest_log_to_win(running: Sequence[Server], survivors: int) -> None:
    """Raise CannotTell if servers that Raft may have removed could elect one of themselves, with its old log."""
    disputed = _disputed(running)
    if len(disputed) >= majority(survivors) and not all(server.own for server in running):
        raise CannotTell(
            f"not every survivor lists {listed(disputed)}, and the Raft states cannot be read, so old data could win the"
            " election. Stop the servers that had left the cluster before the outage, and name them with --lost."
        )


def _warnings(quorum: Quorum, running: Sequence[Server], lost: Sequence[Server]) -> Iterator[str]:
    if up := [server.name for server in lost if server.answer is Answer.REFUSED]:
        yield f"These hosts are up: {listed(up)}. If one has its data, start Nomad there and skip this plan."
    unreached = [server.name for server in lost if server.answer is not Answer.REFUSED]
    if unreached and quorum.has_quorum_without(quorum.servers.keys() - unreached):
        yield f"Make sure that {listed(unreached)} are off. If only the network is cut, they may still have a leader."
    if disputed := _disputed(running):
        yield f"The survivors' lists of peers differ: not every survivor lists {listed(disputed)}."


def _place(found: Survey, running: Sequence[Server], cluster: str) -> Place:
    """Return the region, with a survivor's address if one is known."""
    replies = [*(found.found[server.name].reply for server in running), *found.replies]
    api = next(reply.api for reply in replies if reply and reply.answer in RUNNING)
    return Place(cluster=cluster, region=found.region, address=api.address, tls_server_name=api.tls_server_name)


def _lost(found: Survey, quorum: Quorum, words: Collection[str]) -> list[Server]:
    """Return the servers that *words* name. Raises Refused if one of them answers."""
    names = {_one_server_named(found, quorum, word) for word in words}
    lost = [quorum.servers[name] for name in sorted(names)]
    for server in lost:
        if server.answer in RUNNING:
            raise Refused(_not_lost(server))
    return lost


def _one_server_named(found: Survey, quorum: Quorum, word: str) -> str:
    names = found.named(word)
    if len(names) == 1:
        if not is_confirmed(word, [found.found[names[0]].names]):
            raise CannotTell(f"--lost {about_unconfirmed(word, names[0])}.")
        return names[0]
    known = ", ".join(label_of(name, server.address) for name, server in quorum.servers.items())
    if names:
        raise Refused(f"--lost {word} names several servers. The servers are {known}.")
    if not quorum.peers:
        raise CannotTell(f"no server shows the names, so give --lost {word} as an address: {known}.")
    raise Refused(f"--lost {word} names no server. The servers are {known}.")


def _machine(found: Found, ids: Mapping[str, str], *, is_nomad: bool) -> Machine:
    server = found.server
    config = found.reply.config if found.reply else {}
    data_dir = PurePosixPath(config.get("DataDir") or UNKNOWN_DATA_DIR)
    server_config = config.get("Server") or {}
    folder = PurePosixPath(server_config.get("DataDir") or data_dir / "server")
    raft_address = found.member.tag(RAFT_TAG) or server.raft_address
    address = raft_address or server.address
    return Machine(
        name=server.name,
        raft_id=server.raft_id or ids.get(address, ""),
        address=address,
        folder=str(folder),
        is_folder_shared=data_dir.is_relative_to(folder),
        version=found.member.tag("build"),
        is_nomad=is_nomad and not raft_address,
    )


def _without_ids(found: Survey, survivors: Sequence[Machine]) -> str:
    """Return how to give the IDs of the servers that hide their state, or "" if no server does."""
    running = [reply for reply in found.replies if reply.answer in RUNNING]
    errors = [reply.error for reply in running if reply.error and not reply.config]
    if not errors:
        return ""
    is_token_refused = any(is_refusal(error) for error in errors)
    problem = "do not accept the token" if is_token_refused else f"do not show their state ({errors[0]})"
    flags = " ".join(f"--survivor {address}=ID" for address in _addresses_without_id(running, survivors))
    return (
        f"the servers {problem}, so their Raft IDs are unknown. A server that restarted without a leader may"
        " reject every token. Read each survivor's ID from DATA_DIR/server/node-id, and give it with that server's"
        f" Raft address: {flags}"
    )


def _addresses_without_id(running: Sequence[Reply], survivors: Sequence[Machine]) -> list[str]:
    addresses = {reply.raft_address for reply in running if reply.raft_address and not reply.own}
    addresses.update(machine.address for machine in survivors if not machine.raft_id)
    if addresses:
        return sorted(addresses)
    return [_guessed_rpc_address(reply) for reply in running]


def _guessed_rpc_address(reply: Reply) -> str:
    """By default, Nomad's RPC port follows its HTTP port."""
    url = urlsplit(reply.api.address)
    http_port = url.port or _DEFAULT_HTTP_PORT
    return join_host_port(url.hostname or "", http_port + 1)


def _not_lost(server: Server) -> str:
    if server.answer not in RUNNING:
        return (
            f"{server.name} is not lost: {server.address} accepts connections. Restart Nomad there. If that server is"
            " beyond repair, stop it first."
        )
    if server.is_removed:
        return f"{server.name} answers, but has lost its data. Stop Nomad there, and run this command again."
    return f"{server.name} answers, so it is not lost. Leave out `--lost {server.name}`."


def _about_absent(absent: Sequence[Server], quorum: Quorum, lost: Sequence[Server]) -> Refused:
    sentences = [f"{server.name} {server.answer.value}: {_remedy_for(server.answer)}." for server in absent]
    if quorum.has_quorum_without([server.name for server in lost]):
        sentences.append(f"If {quorum.missing or 1} of them can start, {FILE} is not needed.")
    flags = " ".join(f"--lost {shell_word(server.name)}" for server in absent)
    sentences.append(f"If a server has a new address, give that with --address. If it is gone for good, add {flags}.")
    if all(server.answer is Answer.REFUSED for server in absent):
        return Refused(" ".join(sentences))
    return CannotTell(" ".join(sentences))


def _remedy_for(answer: Answer) -> str:
    if answer not in GONE:
        return "give its HTTP address with --address"
    if answer is Answer.PROXY_ERROR:
        return "start Nomad there, or fix the proxy"
    if answer is Answer.REFUSED:
        return "start Nomad there"
    return "start its host, or open its ports"
