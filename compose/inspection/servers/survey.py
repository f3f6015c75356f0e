"""Finds the servers of a region from any of its agents, and asks each one for its own state.

Gossip has no HTTP addresses, so they are guessed. A guessed address gets the token only if its server is in the Raft
configuration, and so holds every token anyway, and only after the address has answered as an agent.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from msgspec import to_builtins

from compose.inspection.servers.replies import Reply, ask, ask_guessed
from compose.inspection.servers.roster import Roster, roster_of
from telemetry.apis.nomad_api import ApiSettings
from telemetry.cluster.quorum import GONE, RUNNING, Quorum, Server, quorum_of
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Health, ListedMember, autopilot
from telemetry.nomad.probe_failures import failure_of
from telemetry.shared.agent_names import AgentNames, can_mean, matching

TIMEOUT_SECONDS = 1.0
"""A server that hangs delays the answer by this long."""
ASKED_MAX = 64
_GUESSES_FOR_A_PEER = 2
RAFT_TAG = "raft"
"""Only Outrider's agent has this gossip tag. It holds the server's Raft address."""


@dataclass(frozen=True, slots=True)
class Found:
    """A server. *reply* is None if it has no known HTTP address, and *alias* is its name in the settings."""

    server: Server
    member: ListedMember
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
        from_servers = [found.reply for found in self.found.values() if found.reply]
        return [*from_servers, *self.others]

    def quorum(self, health: Health | None = None) -> Quorum:
        """Return the quorum. Without autopilot's *health*, a server that could not be asked hides the tolerance."""
        quorum = quorum_of(
            (found.server for found in self.found.values()),
            expected=max((found.member.expect for found in self.found.values()), default=0),
            voters=self._voters_without_raft_state(),
            clients=self._answer_of_others(),
            autopilot=autopilot(to_builtins(health)) if health else None,
        )
        if health is None and quorum.having(Answer.UNCLEAR, Answer.DENIED):
            return replace(quorum, tolerated=None)
        return quorum

    def _voters_without_raft_state(self) -> int:
        """Return the length of the longest list of peers, or 0 if a server's Raft state says who votes."""
        if any(reply.own for reply in self.replies):
            return 0
        return max((len(reply.peers) for reply in self.replies), default=0)

    def _answer_of_others(self) -> Answer:
        answers = {reply.answer for reply in self.others}
        for answer in RUNNING:
            if answer in answers:
                return answer
        return Answer.UNCLEAR

    def named(self, word: str) -> list[str]:
        """Return the servers that *word* can mean."""
        if word in self.found:
            return [word]
        if self.is_in_another_region(word):
            return []
        return matching(word, {name: found.names for name, found in self.found.items()})

    def is_in_another_region(self, word: str) -> bool:
        """Return whether *word* is the gossip name of another region's server. Such a name looks like an FQDN."""
        members = (member for reply in self.replies for member in reply.gossip.Members or ())
        foreign = (member for member in members if member.tag("region", self.region) != self.region)
        return any(member.Name.casefold() == word.casefold() for member in foreign)

    def again(self) -> Survey:
        """Read the Raft states once more. A server is behind if it lacks what was committed at this survey."""
        earlier = {name: found.reply for name, found in self.found.items() if found.reply and found.server.own}
        committed = max((reply.own.commit_index for reply in earlier.values() if reply.own), default=0)
        with ThreadPoolExecutor(ASKED_MAX, thread_name_prefix="survey") as threads:
            requests = {name: threads.submit(ask, reply.api) for name, reply in earlier.items()}
        servers = dict(self.found)
        for name, request in requests.items():
            servers[name] = _refreshed(servers[name], request.result(), committed)
        return replace(self, found=servers)


def _refreshed(found: Found, reply: Reply, committed: int) -> Found:
    own = reply.own
    is_behind = own is not None and min(own.last_index, own.applied_index) < committed
    server = replace(found.server, answer=reply.answer, own=own, is_behind=is_behind)
    return replace(found, server=server, reply=reply)


def survey(api: ApiSettings, given: Mapping[str, str]) -> Survey:
    """Ask the agents at the URLs in *given*, and every server that they know. The values are names from the settings."""
    api = replace(api, namespace="", timeout_seconds=TIMEOUT_SECONDS)
    replies = _ask_all(api, given)
    roster = roster_of(api.region, replies.values())
    return _matched(roster, replies, given)


class _Guesses:
    """Chooses the guessed addresses to ask, and which of them get the token."""

    def __init__(self, api: ApiSettings, given: Collection[str]) -> None:
        self._api = replace(api, http_auth="")
        self._asked = set(given)
        self._asked_with_token = set(given)

    def take_new(self, roster: Roster) -> Iterator[ApiSettings]:
        """Yield the settings for each request that is due, and count it as asked."""
        for member in roster.members:
            is_peer = roster.is_peer(member)
            limit = _GUESSES_FOR_A_PEER if is_peer else 1
            # The first agent to answer may not know that the member is a peer. It is then asked again, with the token.
            done = self._asked_with_token if is_peer else self._asked
            for url in roster.urls(member)[:limit]:
                if url in done or len(self._asked) >= ASKED_MAX:
                    continue
                self._asked.add(url)
                if is_peer:
                    self._asked_with_token.add(url)
                    yield replace(self._api, address=url)
                else:
                    yield replace(self._api, address=url, token="")


def _ask_all(api: ApiSettings, given: Collection[str]) -> dict[str, Reply]:
    """Return the replies by URL. Each reply can name more servers, which are asked at once."""
    replies: dict[str, Reply] = {}
    guesses = _Guesses(api, given)
    with ThreadPoolExecutor(ASKED_MAX, thread_name_prefix="survey") as threads:
        waiting = {threads.submit(ask, replace(api, address=url)) for url in given}
        while waiting:
            done, waiting = wait(waiting, return_when=FIRST_COMPLETED)
            for request in done:
                reply = request.result()
                replies[reply.api.address] = reply
            roster = roster_of(api.region, replies.values())
            for guess in guesses.take_new(roster):
                waiting.add(threads.submit(ask_guessed, guess, roster.region))
    return replies


def _matched(roster: Roster, replies: Mapping[str, Reply], given: Mapping[str, str]) -> Survey:
    """Return the survey, in which each server has its reply."""
    trusts_guesses = _is_any_guess_right(roster, replies)
    servers = {}
    for member in roster.members:
        found = _found(member, roster, replies, given, trusts_guesses=trusts_guesses)
        servers[found.server.name] = found
    used = {found.reply.api.address for found in servers.values() if found.reply}
    others = [replies[url] for url in given if url not in used]
    return Survey(roster.region, dict(sorted(servers.items())), others)


def _is_any_guess_right(roster: Roster, replies: Mapping[str, Reply]) -> bool:
    """If no guessed address answers, the guesses are wrong, and their failures prove nothing."""
    answering = {url for url, reply in replies.items() if reply.answer in RUNNING}
    for member in roster.members:
        urls = roster.urls(member)
        if urls and urls[0] in answering:
            return True
    return False


def _found(
    member: ListedMember,
    roster: Roster,
    replies: Mapping[str, Reply],
    given: Mapping[str, str],
    *,
    trusts_guesses: bool,
) -> Found:
    best_guess = roster.urls(member)[:1]
    urls = [url for url, name in given.items() if name == member.agent or url in best_guess]
    if trusts_guesses:
        urls += best_guess
    reply = roster.own_replies.get(member.Name) or _anonymous_reply(urls, replies)
    alias = _first_name([reply.api.address, *urls], given) if reply else ""
    return Found(
        server=_server(member, roster, reply, alias),
        member=member,
        reply=reply,
        alias=alias,
        hosts=(*map(_host_of, best_guess), *_given_hosts(member, replies, given)),
    )


def _anonymous_reply(urls: Sequence[str], replies: Mapping[str, Reply]) -> Reply | None:
    """Return a reply from *urls* that is not known to come from another agent. A running agent is preferred."""
    anonymous = [replies[url] for url in urls if url in replies and not replies[url].config]
    for reply in anonymous:
        if reply.answer in RUNNING:
            return reply
    return anonymous[0] if anonymous else None


def _first_name(urls: Sequence[str], given: Mapping[str, str]) -> str:
    for url in urls:
        if name := given.get(url):
            return name
    return ""


def _server(member: ListedMember, roster: Roster, reply: Reply | None, alias: str) -> Server:
    if reply:
        answer = reply.answer
    elif member.Status in {"failed", "left"}:
        answer = Answer.SILENT
    else:
        answer = Answer.UNCLEAR
    is_gone = answer in GONE
    is_nameless = member.Name == member.rpc_address
    server = Server(
        name=alias if alias and is_nameless else member.agent,
        answer=answer,
        member=member.Name,
        raft_id=member.raft_id,
        address=roster.raft_address(member) if is_gone else member.rpc_address,
        is_unheard=is_gone,
    )
    if reply is None:
        return server
    failure = failure_of(reply.error) if reply.error else None
    return replace(
        server, failure=failure, own=reply.own, peer_addresses=tuple(reply.peers), raft_address=reply.raft_address
    )


def _given_hosts(member: ListedMember, replies: Mapping[str, Reply], given: Mapping[str, str]) -> Iterator[str]:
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
