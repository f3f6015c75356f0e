"""The plan that recovers a region with `peers.json`, or the reason why that would be wrong. Pure.

Source: Nomad, "Outage recovery".
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from compose.inspection.servers.recovery_steps import FILE, UNKNOWN_DATA_DIR, Machine, Plan
from compose.inspection.servers.stopping import unread
from compose.inspection.servers.survey import RAFT_TAG, Found, Survey
from compose.inspection.servers.verdict import Code
from telemetry.judging.quorum import GONE, RUNNING, Quorum, Server, majority
from telemetry.judging.records import listed
from telemetry.nomad.answers import Answer
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.address import join_host_port
from telemetry.shared.commands import Place, shell_word

__all__ = ["FILE", "CannotTell", "Refused", "plan"]


class Refused(Exception):
    """`peers.json` is not the remedy. The message says what is, and *code* is the exit code."""

    code = Code.NO


class CannotTell(Refused):
    """The plan depends on something that cannot be read."""

    code = Code.UNKNOWN


def plan(
    found: Survey, words: Collection[str], ids: Mapping[str, str], listens: Callable[[str], bool], cluster: str = ""
) -> Plan:
    """Return the plan for a region without the servers that *words* name. Raises Refused.

    *ids* has Raft IDs by address, of survivors that do not show theirs. *listens* says whether a port is open.
    """
    quorum = found.quorum()
    if quorum.is_leaderless is None:
        raise CannotTell(f"no server of region {found.region} can be read: {unread(found)}.")
    if not quorum.is_leaderless:
        raise Refused(
            f"region {found.region} has a leader, so it needs no recovery. To replace a dead server, start a new one."
        )
    lost = _lost(found, quorum, words)
    if answering := [each for each in lost if each.answer in RUNNING]:
        raise Refused(_not_lost(answering[0]))
    is_nomad = not any(reply.raft_address for reply in found.replies)
    machines = {name: _machine(server, ids, is_nomad=is_nomad) for name, server in found.found.items()}
    members = [each for each in quorum.servers.values() if not each.is_removed and each not in lost]
    running = [each for each in members if each.answer in RUNNING]
    absent = [each for each in members if each.answer not in RUNNING and each.raft_id not in ids.values()]
    survivors = [machines[each.name] for each in running]
    _require_ids(found, survivors, absent, ids)
    added = _added(survivors, ids, listens, is_nomad=is_nomad)
    survivors += added
    if len({each.raft_id for each in survivors}) < len(survivors):
        raise Refused("two survivors have the same ID. Each server has its own in DATA_DIR/server/node-id.")
    taken = {each.address for each in survivors}
    for each in lost:
        if each.address not in taken and listens(each.address):
            raise Refused(_not_lost(each))
        if each.answer is Answer.DENIED:
            raise CannotTell(f"{each.name} {each.answer.value}, so it may not be lost. Fix the access, or stop it.")
    # Without IDs, a server that has moved cannot be told from a lost one.
    if any(each.raft_id for each in absent) or len(absent) > len(added):
        raise _about_absent(absent, quorum, lost)
    _require_no_majority(quorum, running, machines)
    _require_newest_log_to_win(running, len(survivors))
    strangers = [each for each in quorum.servers.values() if each.is_removed and each.answer in RUNNING]
    return Plan(
        place=_place(found, running, cluster),
        survivors=survivors,
        lost=[machines[each.name] for each in lost if machines[each.name].address not in taken],
        strangers=[machines[each.name] for each in strangers],
        expected=quorum.expected,
        warnings=list(_warnings(quorum, running, lost)),
    )


def _require_ids(found: Survey, survivors: Sequence[Machine], absent: Sequence[Server], ids: Mapping[str, str]) -> None:
    """Raise Refused unless there is a survivor, and each survivor has an ID."""
    if (survivors or ids) and all(each.raft_id for each in survivors):
        return
    if problem := _without_ids(found, survivors):
        if unused := ids.keys() - {each.address for each in survivors}:
            problem = f"Raft lists no server at {listed(unused)}, and {problem}"
        raise CannotTell(problem)
    if unreadable := [each.name for each in absent if each.answer is not Answer.REFUSED]:
        raise CannotTell(f"{listed(unreadable)} cannot be read from here. Give their HTTP addresses with --address.")
    raise Refused("no server that runs has the region's data. Start the servers that have it, or restore a snapshot.")


def _added(
    survivors: Sequence[Machine], ids: Mapping[str, str], listens: Callable[[str], bool], *, is_nomad: bool
) -> list[Machine]:
    """Return the survivors that are known only from *ids*."""
    taken = {each.address for each in survivors}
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
    if up := [each.name for each in lost if each.answer is Answer.REFUSED]:
        yield f"These hosts are up: {listed(up)}. If one has its data, start Nomad there and skip this plan."
    unreached = [each.name for each in lost if each.answer is not Answer.REFUSED]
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
    names = set()
    for word in words:
        if len(named := found.named(word)) != 1:
            known = ", ".join(
                name if name == each.address else f"{name} ({each.address})" for name, each in quorum.servers.items()
            )
            if not quorum.peers and not named:
                raise CannotTell(f"no server shows the names, so give --lost {word} as an address: {known}.")
            raise Refused(
                f"--lost {word} names {'several servers' if named else 'no server'}. The servers are {known}."
            )
        names.add(named[0])
    return [quorum.servers[name] for name in sorted(names)]


def _machine(found: Found, ids: Mapping[str, str], *, is_nomad: bool) -> Machine:
    server = found.server
    config = found.reply.config if found.reply else {}
    data_dir = PurePosixPath(config.get("DataDir") or UNKNOWN_DATA_DIR)
    folder = PurePosixPath((config.get("Server") or {}).get("DataDir") or data_dir / "server")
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
    running = [each for each in found.replies if each.answer in RUNNING]
    errors = [each.error for each in running if each.error and not each.config]
    if not errors:
        return ""
    urls = [urlsplit(each.api.address) for each in running]
    named = {each.raft_address for each in running if each.raft_address and not each.own}
    addresses = sorted(named | {each.address for each in survivors if not each.raft_id})
    addresses = addresses or [join_host_port(each.hostname or "", (each.port or 4646) + 1) for each in urls]
    problem = "do not accept the token" if any(map(is_refusal, errors)) else f"do not show their state ({errors[0]})"
    return (
        f"the servers {problem}, so their Raft IDs are unknown. A server that restarted without a leader may"
        " reject every token. Read each survivor's ID from DATA_DIR/server/node-id, and give it with that server's Raft address: "
        + " ".join(f"--survivor {each}=ID" for each in addresses)
    )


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
    def advice(server: Server) -> str:
        if server.answer not in GONE:
            return f"{server.name} {server.answer.value}: give its HTTP address with --address."
        if server.answer is Answer.PROXY_ERROR:
            return f"{server.name} {server.answer.value}: start Nomad there, or fix the proxy."
        step = "start Nomad there" if server.answer is Answer.REFUSED else "start its host, or open its ports"
        return f"{server.name} {server.answer.value}: {step}."

    sentences = [advice(server) for server in absent]
    if quorum.has_quorum_without([server.name for server in lost]):
        sentences.append(f"If {quorum.missing or 1} of them can start, {FILE} is not needed.")
    flags = " ".join(f"--lost {shell_word(server.name)}" for server in absent)
    sentences.append(f"If a server has a new address, give that with --address. If it is gone for good, add {flags}.")
    if all(server.answer is Answer.REFUSED for server in absent):
        return Refused(" ".join(sentences))
    return CannotTell(" ".join(sentences))
