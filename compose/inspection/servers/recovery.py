"""The plan that recovers a region with `peers.json`, or the reason why that would be wrong. Pure.

Source: Nomad, "Outage recovery".
"""

import json
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import PurePosixPath
from urllib.parse import urlsplit

from compose.inspection.servers.survey import Found, Survey
from telemetry.judging.quorum import GONE, RUNNING, Quorum, Server
from telemetry.judging.records import listed
from telemetry.nomad.answers import Answer
from telemetry.nomad.refusals import is_refusal
from telemetry.shared.address import join_host_port
from telemetry.shared.nomad_version import is_older
from telemetry.shared.terminal import command

FILE = "peers.json"
_RAFT_TAG = "raft"
"""Only Outrider's agent has this tag. Its Raft has a port of its own."""
_UNKNOWN_FOLDER = "DATA_DIR/server"


class Refused(Exception):
    """`peers.json` is not the remedy. The message says what is."""


@dataclass(frozen=True, slots=True)
class Survivor:
    """A server of the recovered region. *version* is empty if unknown."""

    name: str
    raft_id: str
    address: str
    folder: str = _UNKNOWN_FOLDER
    version: str = ""
    is_nomad: bool = True
    is_given: bool = False
    """Whether a person gave its ID."""

    def run(self, *words: str) -> str:
        """Return a line with a command for its host."""
        return f"   on {self.name}: {command(*words)}"


@dataclass(frozen=True, slots=True)
class Plan:
    """*strangers* run, but are not in the Raft configuration."""

    region: str
    survivors: Sequence[Survivor]
    lost: Sequence[Server]
    strangers: Sequence[str]
    expected: int

    @property
    def peers(self) -> str:
        """The content of `peers.json`."""
        entries = [{"id": each.raft_id, "address": each.address, "non_voter": False} for each in self.survivors]
        return json.dumps(entries, indent=2) + "\n"

    def lines(self, now: float) -> Iterator[str]:
        """Yield the text."""
        yield "Recent writes can be lost: only what the surviving servers have in their logs is kept."
        if self.lost:
            yield "The lost hosts must never run Nomad with their old data, or they can form a second cluster. Turn them"
            yield "off for good, or wipe their data directories before they start:"
            yield from (f"   {each.name} ({each.address})" for each in self.lost)
        if running := [each.name for each in self.lost if each.answer is Answer.REFUSED]:
            yield f"These hosts are up: {listed(running)}. If one has its data, start Nomad there and skip this plan."
        versions = listed(
            {f"{'Nomad' if each.is_nomad else 'Outrider'} {each.version}".strip() for each in self.survivors}
        )
        yield ""
        yield f"Recovery of region {self.region} ({versions}). {FILE} is in the current folder. No server was changed."
        if any(each.folder == _UNKNOWN_FOLDER for each in self.survivors):
            yield "Replace DATA_DIR with `data_dir` from the server's configuration."
        for number, (text, *commands) in enumerate(self._steps(now), 1):
            yield from ("", f"{number}. {text}", *commands)

    def _steps(self, now: float) -> Iterator[tuple[str, ...]]:
        all_, stamp = self.survivors, f"{datetime.fromtimestamp(now, UTC):%Y%m%d-%H%M%S}"
        if self.strangers:
            yield (f"Stop {listed(self.strangers)}, which Raft does not list. Wipe each one's data directory.",)
        if given := [each for each in all_ if each.is_given]:
            yield (
                "Check that each command prints the ID that you gave for that server. If not, delete peers.json and start again.",
                *(each.run("cat", f"{each.folder}/node-id") for each in given),
            )
        yield "Stop every surviving server.", *(each.run("systemctl", "stop", "nomad") for each in all_)
        yield "Back up their data.", *(each.run("cp", "-a", each.folder, f"{each.folder}.{stamp}") for each in all_)
        if keyed := [each for each in all_ if each.is_nomad and _has_key_files(each.version)]:
            yield (
                "Nomad 1.4 to 1.8 needs its key files to decrypt variables. If no server has any, restore them from a backup.",
                *(each.run("find", f"{each.folder}/keystore", "-name", "*.nks.json") for each in keyed),
            )
        keep = " Keep peers.info there, or Nomad ignores peers.json." * all_[0].is_nomad
        yield (
            f"Copy {FILE} to every surviving server, and put it into the Raft folder.{keep}",
            *(each.run("install", "-m", "644", FILE, f"{each.folder}/raft/{FILE}") for each in all_),
        )
        yield (
            "Start them. Each one reads and deletes the file.",
            *(each.run("systemctl", "start", "nomad") for each in all_),
        )
        yield ("Check that `outrider top` shows a leader. That takes a few seconds.",)
        if len(all_) < self.expected:
            yield (f"Start new servers with empty data directories, until the region has {self.expected} again.",)
        settings = "`servers` on every client, `retry_join` on every server, and outrider.yaml"
        yield (f"If addresses have changed, correct {settings}. Then run `outrider build --apply`.",)


def _has_key_files(version: str) -> bool:
    return not version or (is_older(version, "1.9") and not is_older(version, "1.4"))


def plan(found: Survey, words: Collection[str], ids: Mapping[str, str], listens: Callable[[str], bool]) -> Plan:
    """Return the plan for a region without the servers that *words* name. Raises Refused.

    *ids* has Raft IDs by address, of survivors that do not show theirs. *listens* says whether a port is open.
    """
    quorum = found.quorum()
    if not quorum.is_leaderless:
        raise Refused(
            f"region {found.region} has a leader, so it needs no recovery. To replace a dead server, start a new one."
        )
    lost = _lost(found, quorum, words)
    if answering := [each for each in lost if each.answer in RUNNING]:
        raise Refused(_not_lost(answering[0]))
    members = [each for each in quorum.servers.values() if not each.is_removed and each not in lost]
    survivors = [_survivor(found.found[each.name], ids) for each in members if each.answer in RUNNING]
    if not all(each.raft_id for each in survivors) or not (survivors or ids):
        unused = ids.keys() - {each.address for each in survivors}
        raise Refused(f"Raft lists no server at {listed(unused)}, and " * bool(unused) + _without_ids(found, survivors))
    taken = {each.address for each in survivors}
    is_nomad = not any(each.raft_address for each in found.replies)
    added = [
        Survivor(address, raft_id, address, is_nomad=is_nomad, is_given=True)
        for address, raft_id in ids.items()
        if address not in taken
    ]
    survivors += added
    if closed := [each.address for each in added if not listens(each.address)]:
        raise Refused(f"nothing listens at {listed(closed)}. Start that server, or correct --survivor.")
    if len({each.raft_id for each in survivors}) < len(survivors):
        raise Refused("two survivors have the same ID. Each server has its own in DATA_DIR/server/node-id.")
    taken = {each.address for each in survivors}
    for each in lost:
        if each.address not in taken and listens(each.address):
            raise Refused(_not_lost(each))
    absent = [each for each in members if each.answer not in RUNNING and each.raft_id not in ids.values()]
    # Without IDs, a server that has moved cannot be told from a lost one.
    if any(each.raft_id for each in absent) or len(absent) > len(added):
        raise Refused(_about_absent(absent, quorum, len(members)))
    stored = {peer for each in members if each.own for peer in each.own.peers}
    voting = {each.name for each in members if each.answer in RUNNING and quorum.may_vote(each)}
    in_place = [
        each
        for each in survivors
        if each.name in voting
        if all(each.address == (peer.raft_address or peer.address) for peer in stored if peer.raft_id == each.raft_id)
    ]
    if len(in_place) >= quorum.needed:
        ports = listed(each.address for each in in_place)
        raise Refused(
            f"{listed(each.name for each in in_place)} are a majority, and can elect a leader without {FILE}. Open the"
            f" TCP ports {ports} between them. If those are open, check their disks and certificates: `outrider runbook"
            " NomadNoLeader`."
        )
    strangers = [name for name, each in quorum.servers.items() if each.is_removed and each.answer in RUNNING]
    return Plan(found.region, survivors, lost, strangers, quorum.expected)


def _lost(found: Survey, quorum: Quorum, words: Collection[str]) -> list[Server]:
    names = set()
    for word in words:
        if len(named := found.named(word)) != 1:
            known = ", ".join(
                name if name == each.address else f"{name} ({each.address})" for name, each in quorum.servers.items()
            )
            known += ". No server shows their names, so use an address" * (not quorum.peers)
            raise Refused(
                f"--lost {word} names {'several servers' if named else 'no server'}. The servers are {known}."
            )
        names.add(named[0])
    return [quorum.servers[name] for name in sorted(names)]


def _survivor(found: Found, ids: Mapping[str, str]) -> Survivor:
    server, member, config = found.server, found.member, found.reply.config if found.reply else {}
    below = config.get("DataDir") and PurePosixPath(config["DataDir"], "server")
    folder = PurePosixPath((config.get("Server") or {}).get("DataDir") or below or _UNKNOWN_FOLDER)
    own_port = member.tag(_RAFT_TAG) or (found.reply.raft_address if found.reply else "")
    address = own_port or server.address
    raft_id, version = server.raft_id or ids.get(address, ""), member.tag("build")
    return Survivor(server.name, raft_id, address, str(folder), version, not own_port, not server.raft_id)


def _without_ids(found: Survey, survivors: Sequence[Survivor]) -> str:
    running = [each for each in found.replies if each.answer in RUNNING]
    errors = [each.error for each in running if each.error and not each.config]
    if not errors:
        return "no server that runs has the region's data. Start the servers that have it, or restore a snapshot."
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


def _about_absent(absent: Sequence[Server], quorum: Quorum, remaining: int) -> str:
    def advice(server: Server) -> str:
        if server.answer not in GONE:
            return f"{server.name} {server.answer.value}: give its HTTP address with --address."
        step = "start Nomad there" if server.answer is Answer.REFUSED else "start its host, or open its ports"
        return f"{server.name} {server.answer.value}: {step}."

    outlook = f" If {quorum.missing or 1} of them can start, {FILE} is not needed." * (remaining >= quorum.needed)
    return (
        f"{' '.join(map(advice, absent))}{outlook} If a server has a new address, give that with --address. If it is gone"
        f" for good, add {' '.join(command('--lost', each.name) for each in absent)}."
    )
