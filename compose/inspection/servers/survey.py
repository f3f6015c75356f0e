"""Finds the servers of a region from any of its agents, and asks each one for its own state.

Gossip has no HTTP addresses, so they are guessed. A guessed address gets the token only if its server is in the Raft
configuration, and so holds every token anyway, and only after the address has answered as an agent.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlsplit

from msgspec import to_builtins

from telemetry.apis.nomad_api import ApiFailure, ApiSettings, ApiUnreachable, NomadApi
from telemetry.judging.quorum import GONE, RUNNING, Quorum, Server, quorum_of
from telemetry.nomad.answers import RAFT_HEADER, Answer, answer_of, ask_for_leader
from telemetry.nomad.bodies import BodyError, Gossip, Health, Member, NotAServer, OwnView, autopilot, own_view, typed
from telemetry.nomad.guessing import http_addresses
from telemetry.nomad.reader import read
from telemetry.shared.address import is_host_port, split_address
from telemetry.shared.agent_names import AgentNames, can_mean, matching

TIMEOUT_SECONDS = 1.0
"""A server that hangs delays the answer by this long."""
ASKED_MAX = 64
RAFT_TAG = "raft"
"""Only Outrider's agent has this gossip tag. It holds the server's Raft address."""


@dataclass(frozen=True, slots=True)
class Reply:
    """What the agent at one address said. *peers* has the RPC addresses of Raft, which need no token."""

    api: ApiSettings
    answer: Answer
    error: ApiFailure | BodyError | None = None
    peers: Sequence[str] = ()
    own: OwnView | None = None
    config: Mapping[str, Any] = field(default_factory=dict)
    gossip: Gossip = field(default_factory=Gossip)
    raft_address: str = ""
    """Empty on Nomad, whose Raft uses the RPC port."""


@dataclass(frozen=True, slots=True)
class Found:
    """A server. *reply* is None if it has no known HTTP address, and *alias* is its name in the settings."""

    server: Server
    member: Member
    reply: Reply | None = None
    alias: str = ""
    hosts: tuple[str, ...] = ()
    """Its HTTP addresses, and its names in the settings."""

    @property
    def names(self) -> AgentNames:
        """The words by which a person can mean it."""
        server = self.server
        addresses = (server.address, server.raft_address, self.member.rpc_address, self.member.tag(RAFT_TAG))
        return AgentNames((server.name, self.alias, *addresses, *self.hosts), ids=(self.member.Name, server.raft_id))


@dataclass(frozen=True, slots=True)
class Survey:
    """The servers by name. *others* are the replies of agents that are not known to be one of them."""

    region: str = ""
    found: Mapping[str, Found] = field(default_factory=dict)
    others: Sequence[Reply] = ()

    @property
    def replies(self) -> list[Reply]:
        """All replies."""
        return [*(each.reply for each in self.found.values() if each.reply), *self.others]

    def quorum(self, health: Health | None = None) -> Quorum:
        """Return the verdict. Without autopilot's *health*, a server that could not be asked hides the tolerance."""
        witnesses = {each.answer for each in self.others}
        quorum = quorum_of(
            (each.server for each in self.found.values()),
            expected=max((each.member.expect for each in self.found.values()), default=0),
            voters=0
            if any(each.own for each in self.replies)
            else max((len(e.peers) for e in self.replies), default=0),
            clients=next((each for each in RUNNING if each in witnesses), Answer.UNCLEAR),
            autopilot=autopilot(to_builtins(health)) if health else None,
        )
        is_blind = health is None and quorum.having(Answer.UNCLEAR, Answer.DENIED)
        return replace(quorum, tolerated=None) if is_blind else quorum

    def named(self, word: str) -> list[str]:
        """Return the servers that *word* can mean."""
        if word in self.found:
            return [word]
        if self.is_in_another_region(word):
            return []
        return matching(word, {name: each.names for name, each in self.found.items()})

    def is_in_another_region(self, word: str) -> bool:
        """Return whether *word* is the gossip name of another region's server. Such a name looks like an FQDN."""
        members = (member for reply in self.replies for member in reply.gossip.Members or ())
        foreign = (member for member in members if member.tag("region", self.region) != self.region)
        return any(member.Name.casefold() == word.casefold() for member in foreign)

    def again(self) -> "Survey":
        """Read the Raft states once more. A server is behind if it lacks what was committed at this survey."""
        views = {name: each.reply for name, each in self.found.items() if each.reply and each.server.own}
        committed = max((each.own.commit_index for each in views.values() if each.own), default=0)
        with ThreadPoolExecutor(ASKED_MAX, thread_name_prefix="survey") as threads:
            replies = dict(zip(views, threads.map(lambda each: _ask(each.api), views.values()), strict=True))
        found = dict(self.found)
        for name, reply in replies.items():
            is_behind = reply.own is not None and min(reply.own.last_index, reply.own.applied_index) < committed
            server = replace(found[name].server, answer=reply.answer, own=reply.own, is_behind=is_behind)
            found[name] = replace(found[name], server=server, reply=reply)
        return replace(self, found=found)


def survey(api: ApiSettings, given: Mapping[str, str]) -> Survey:
    """Ask the agents at the URLs in *given*, and every server that they know. The values are names from the settings."""
    api = replace(api, namespace="", timeout_seconds=TIMEOUT_SECONDS)
    replies: dict[str, Reply] = {}
    with ThreadPoolExecutor(ASKED_MAX, thread_name_prefix="survey") as threads:
        waiting = {threads.submit(_ask, replace(api, address=url)) for url in given}
        asked = dict.fromkeys(given, True)
        while waiting:
            done, waiting = wait(waiting, return_when=FIRST_COMPLETED)
            replies |= {each.result().api.address: each.result() for each in done}
            known = _Known(api.region, replies.values())
            for member in known.members:
                for url in known.urls(member)[: 2 if known.is_peer(member) else 1]:
                    # The first agent to answer may not know that the member is a peer.
                    if (url not in asked or known.is_peer(member) > asked[url]) and len(asked) < ASKED_MAX:
                        asked[url] = known.is_peer(member)
                        there = replace(api, address=url, token=api.token * asked[url], http_auth="")
                        waiting.add(threads.submit(_ask_guessed, there, known.region))
    return _matched(_Known(api.region, replies.values()), replies, given)


def _ask(api: ApiSettings) -> Reply:
    """Read as much as the agent shows. The reply keeps the first error."""

    def state() -> dict[str, Any]:
        body = typed(session.get("/v1/agent/self").value, dict[str, Any])
        found = {"config": typed(body.get("config") or {}, dict[str, Any])}
        with suppress(NotAServer):
            return found | {"own": own_view(body)}
        return found

    def peers() -> dict[str, Any]:
        answer = session.get("/v1/status/peers", stale=True)
        address = answer.headers.get(RAFT_HEADER, "")
        return {"peers": typed(answer.value or [], list[str]), "raft_address": address * is_host_port(address)}

    reads: tuple[Callable[[], dict[str, Any]], ...] = (
        peers,
        state,
        lambda: {"gossip": read(session, "/v1/agent/members", Gossip)},
    )
    with NomadApi(api) as session:
        try:
            reply = Reply(api, ask_for_leader(session))
        except (ApiFailure, BodyError) as error:
            return Reply(api, answer_of(error), error)
        for each in reads:
            try:
                reply = replace(reply, **each())
            except ApiUnreachable as error:
                return replace(reply, error=reply.error or error)
            except (ApiFailure, BodyError) as error:
                reply = replace(reply, error=reply.error or error)
    return reply


def _ask_guessed(api: ApiSettings, region: str) -> Reply:
    """A server's certificate may lack its IP address, but it has the name of the servers of its region."""
    reply = Reply(api, Answer.UNCLEAR)
    for name in dict.fromkeys((api.tls_server_name, f"server.{region}.nomad")):
        try:
            with NomadApi(replace(api, token="", tls_server_name=name)) as session:
                ask_for_leader(session)
        except (ApiFailure, BodyError) as error:
            reply = Reply(api, answer_of(error), error)
            if not isinstance(error, ApiUnreachable) or not error.is_about_tls:
                break
        else:
            return _ask(replace(api, tls_server_name=name))
    return reply


class _Known:
    """The servers that the *replies* name: gossip's members, and the Raft peers that gossip has forgotten."""

    def __init__(self, region: str, replies: Iterable[Reply]) -> None:
        # A later reply overrides an earlier one, so the leader's comes last.
        answered = sorted(
            (each for each in replies if each.answer in RUNNING),
            key=lambda each: (each.answer is Answer.LEADER, each.own.leads if each.own else False, len(each.peers)),
        )
        regions = (each.gossip.ServerRegion or each.config.get("Region") for each in reversed(answered))
        self.region = region or str(next(filter(None, regions), "global"))
        self._best = next((each for each in reversed(answered) if each.config), answered[-1] if answered else None)
        ours = [each for each in answered if each.config.get("Region", self.region) == self.region]
        self.views = {each.own.member: each for each in ours if each.own}
        members = {one.Name: one for each in answered for one in each.gossip.servers(self.region)}
        for each in self.views.values():
            # Only a server itself is sure of its ID and its address.
            if each.own and (each.own.member not in members or members[each.own.member].raft_id != each.own.raft_id):
                members[each.own.member] = _member(each.own.member, each.own.address, each.own.raft_id, self.region)
            elif each.own and members[each.own.member].rpc_address != each.own.address:
                members |= {one.Name: one for one in each.gossip.servers() if one.Name == each.own.member}
        own = next((each.own for each in reversed(ours) if each.own and each.own.peers), None)
        listed = dict.fromkeys(answered[-1].peers if answered else (), "")
        self._peers = {each.address or each.raft_address: each.raft_id for each in own.peers} if own else listed
        # A server that is starting has no name in gossip yet.
        self.members = [each for each in members.values() if each.agent]
        taken = {each.raft_id if own else each.rpc_address for each in self.members}
        # A server that was wiped has a new ID at the address of its old one.
        replaced = {each.rpc_address for each in self.members if each.raft_id not in self._peers.values()}
        self.members += [
            _member(address, address, raft_id, self.region)
            for address, raft_id in self._peers.items()
            if (raft_id or address) not in taken and address not in replaced and is_host_port(address)
        ]

    def is_peer(self, member: Member) -> bool:
        """Return whether Raft lists the member's address or ID."""
        return member.rpc_address in self._peers or member.raft_id in set(filter(None, self._peers.values()))

    def urls(self, member: Member) -> list[str]:
        """Return where the member's HTTP API may be, the most likely first."""
        if self._best is None or not is_host_port(member.rpc_address):
            return []
        scheme = urlsplit(self._best.api.address).scheme
        return [f"{scheme}://{each}" for each in http_addresses(member, self._best.config, "") if is_host_port(each)]

    def raft_address(self, member: Member) -> str:
        """Return the address at which Raft lists the member, or else the member's own."""
        listed = (address for address, raft_id in self._peers.items() if raft_id and raft_id == member.raft_id)
        return next(listed, member.rpc_address)


def _member(name: str, address: str, raft_id: str, region: str) -> Member:
    host, port = split_address(address) if is_host_port(address) else ("", 0)
    return Member(name, {"id": raft_id, "port": str(port), "region": region}, host)


def _matched(known: _Known, replies: Mapping[str, Reply], given: Mapping[str, str]) -> Survey:
    """Return the survey. If no guessed address answers, the guesses are wrong, and their failures prove nothing."""
    guesses = {each.Name: known.urls(each)[:1] for each in known.members}
    is_proven = any(url in replies and replies[url].answer in RUNNING for urls in guesses.values() for url in urls)
    found = {}
    for member in known.members:
        urls = [url for url, name in given.items() if name == member.agent or url in guesses[member.Name]]
        urls += guesses[member.Name] * is_proven
        reply = known.views.get(member.Name) or next(
            _unclaimed(replies[each] for each in urls if each in replies), None
        )
        alias = next(filter(None, map(given.get, (reply.api.address, *urls))), "") if reply else ""
        answer = reply.answer if reply else Answer.SILENT if member.Status in {"failed", "left"} else Answer.UNCLEAR
        name = alias if alias and member.Name == member.rpc_address else member.agent
        address = known.raft_address(member) if answer in GONE else member.rpc_address
        own = reply.own if reply else None
        server = Server(name, answer, own, member.Name, member.raft_id, address, is_unheard=answer in GONE)
        if reply:
            server = replace(server, peer_addresses=tuple(reply.peers), raft_address=reply.raft_address)
        hosts = (*map(_host_of, guesses[member.Name]), *_given_hosts(member, replies, given))
        found[name] = Found(server, member, reply, alias, hosts)
    used = {each.reply.api.address for each in found.values() if each.reply}
    others = [replies[url] for url in given if url not in used]
    return Survey(known.region, dict(sorted(found.items())), others)


def _given_hosts(member: Member, replies: Mapping[str, Reply], given: Mapping[str, str]) -> Iterator[str]:
    """Yield the names and addresses in *given* that belong to *member*."""
    agent = AgentNames((member.agent,))
    for url, name in given.items():
        own = replies[url].own
        if own and own.member != member.Name:
            continue
        # A URL that is not in the settings may be a load balancer, whose name means no particular server.
        if (own and name) or can_mean(name or _host_of(url), agent):
            yield name
            yield _host_of(url)


def _host_of(url: str) -> str:
    return urlsplit(url).netloc.rpartition("@")[2]


def _unclaimed(replies: Iterable[Reply]) -> Iterator[Reply]:
    """Yield the replies that do not come from another agent, those of a running one first."""
    yield from sorted((each for each in replies if not each.config), key=lambda each: each.answer not in RUNNING)
