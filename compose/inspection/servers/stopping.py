"""Decides whether servers and clients may be stopped. It only reads."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from enum import IntEnum

from compose.inspection.servers.survey import Survey, survey
from compose.inspection.servers.workloads import Unseen, Workloads
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.judging.causes import counted
from telemetry.judging.quorum import GONE, RUNNING
from telemetry.judging.records import listed
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Node
from telemetry.nomad.refusals import explained, is_refusal
from telemetry.shared.clock import Clock

SETTLE_SECONDS = 0.2
"""The pause between two reads of the servers. A follower hears from its leader every 0.1 s."""
SLOW_SECONDS = 1.5
"""How long a follower may take to hear from its leader, which `raft_multiplier` slows down."""
_ID_LETTERS_MIN = 8


class Code(IntEnum):
    """The exit code."""

    YES = 0
    NO = 1
    UNKNOWN = 2


class UnknownName(Exception):
    """A name or a datacenter matches no agent."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer, with its reason as one sentence. *notes* say what was not checked."""

    code: Code
    reason: str
    notes: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Question:
    """Whether these agents, and all agents of these datacenters, may be stopped together."""

    names: Sequence[str]
    datacenters: Sequence[str] = ()


def decide(
    question: Question, api: ApiSettings, given: Mapping[str, str], clock: Clock, pause: Callable[[float], object]
) -> Verdict:
    """Ask the region, and return the answer. Raises UnknownName."""
    began, first = clock.monotonic(), survey(api, given)
    quorum = first.quorum()
    if quorum.is_leaderless and first.found:
        down = f", and these servers are down: {listed(quorum.gone)}" * bool(quorum.gone)
        return Verdict(Code.NO, f"the region has no leader{down}")
    led = [each for each in first.replies if each.answer is Answer.LEADER]
    if not led:
        return Verdict(Code.UNKNOWN, unread(first) or "no agent knows a server")
    workloads = Workloads(max(led, key=lambda each: bool(each.own and each.own.leads)).api, clock.wall())

    def judged(servers: set[str]) -> Verdict:
        """Judge a second read. A follower counts if it has heard from the leader after the question came."""
        is_hopeless = of_servers(first, servers, SLOW_SECONDS).code is not Code.YES
        pause(max(0.0, began + SETTLE_SECONDS - clock.monotonic()))
        while True:
            seconds = clock.monotonic() - began
            verdict = of_servers(first.again(), servers, seconds)
            if verdict.code is Code.YES or is_hopeless or seconds >= SLOW_SECONDS:
                return verdict
            pause(SETTLE_SECONDS)

    # The servers come first, because a list of clients can hang while they have a problem.
    servers = _chosen(question, first, [])[0]
    verdict = judged(servers) if servers else Verdict(Code.YES, "")
    if verdict.code is not Code.YES:
        return verdict
    if quorum.newest and any(quorum.servers[each].address == quorum.newest.leader_address for each in quorum.gone):
        return Verdict(Code.UNKNOWN, "the leader does not answer")
    try:
        nodes = workloads.nodes()
        hosts, clients, unknown = _chosen(question, first, nodes)
        if unknown:
            raise UnknownName(unknown[0])
        verdict = verdict if hosts == servers else judged(hosts)
        if verdict.code is not Code.YES or not clients:
            return verdict
        if harm := workloads.harm(clients, nodes):
            return Verdict(Code.NO, harm)
    except ApiFailure as error:
        return Verdict(Code.UNKNOWN, explained(workloads.api.address, error, api))
    except Unseen as error:
        return Verdict(Code.UNKNOWN, str(error))
    spared = "every job keeps a serving allocation, and no batch run is killed"
    return Verdict(Code.YES, "; ".join(filter(None, (verdict.reason, spared))), workloads.notes())


def unread(found: Survey) -> str:
    """Return the first error of an agent that runs, or else of any agent, with its remedy."""
    for each in sorted(found.replies, key=lambda each: each.answer not in RUNNING):
        if isinstance(each.error, ApiFailure):
            if each.answer in GONE:
                return f"{each.api.address} {each.answer.value}; to ask other agents, add -f outrider.yaml or --address URL"
            if each.answer is Answer.NO_LEADER and is_refusal(each.error):
                return f"{each.api.address} has no leader and rejects the token, as a server does while it starts"
            return explained(each.api.address, each.error, each.api).rstrip("?.")
        if each.error:
            return f"{each.api.address}: {each.error}"
    return ""


def _chosen(question: Question, found: Survey, nodes: Sequence[Node]) -> tuple[set[str], set[str], list[str]]:
    """Return the names of the servers, the IDs of the clients, and a message for each word that matches no agent."""
    names: set[str] = set()
    unknown, place = [], f"in region {found.region}"
    for word in question.names:
        is_id = len(word) >= _ID_LETTERS_MIN
        clients = (e.Name for e in nodes if word in {e.Name, e.Address} or (is_id and e.ID.startswith(word)))
        if not (agents := {*found.named(word), *clients}):
            similar = get_close_matches(word, {*found.found, *(each.Name for each in nodes)})
            remedy = f"did you mean {' or '.join(similar)}?" if similar else f"the servers are {listed(found.found)}"
            unknown.append(f"no server or client is called {word!r} {place}; {remedy}")
        names |= agents
    zones = [(each.member.tag("dc"), name) for name, each in found.found.items()]
    zones += ((each.Datacenter, each.Name) for each in nodes)
    for zone in question.datacenters:
        if not (agents := {name for each, name in zones if each == zone}):
            known = listed({each for each, _ in zones} - {""})
            unknown.append(f"no agent is in datacenter {zone!r} {place}; the datacenters are {known}")
        names |= agents
    return names & found.found.keys(), {each.ID for each in nodes if each.Name in names}, unknown


def of_servers(found: Survey, stopped: Collection[str], contact_seconds: float) -> Verdict:
    """Return whether the servers that are not *stopped* keep the quorum."""
    quorum = found.quorum()
    if not quorum.voters:
        return Verdict(
            Code.UNKNOWN, unread(found) or "no server shows its Raft state; give their addresses with --address"
        )
    others = {name: each for name, each in quorum.servers.items() if name not in stopped}
    statuses = {name: each.member.Status for name, each in found.found.items()}
    troubles = {
        # Autopilot is about to remove a server that gossip has given up.
        name: quorum.trouble(each, contact_seconds) or "is not alive in gossip" * (statuses[name] not in {"alive", ""})
        for name, each in others.items()
        if not each.is_removed or each.answer in RUNNING
    }
    working = {name for name, trouble in troubles.items() if not trouble}
    # Autopilot may still promote a new server that is stopped or has just died, and the majority then grows.
    promotable = {each.raft_id for each in quorum.peers} - quorum.voters
    promotable &= {
        each.server.raft_id
        for name, each in found.found.items()
        if each.member.vote and statuses[name] == "alive" and (name in stopped or each.server.answer not in RUNNING)
    }
    voters = len(quorum.voters | promotable)
    needed = voters // 2 + 1
    names = f" ({listed(working)})" * bool(working)
    left = f"{len(working)} of {counted(voters, 'voter')} would be left{names}, and the quorum needs {needed}"
    details = ", ".join(f"{name} {trouble}" for name, trouble in troubles.items() if trouble)
    if len(working) >= needed:
        return Verdict(Code.YES, left)
    unsure = {name for name, each in others.items() if quorum.may_vote(each) and not each.own}
    unsure -= quorum.having(*GONE, Answer.NO_LEADER)
    if len(working | unsure) >= needed:
        replies = (found.found[name].reply for name in sorted(unsure))
        remedy = unread(Survey(others=[each for each in replies if each]))
        return Verdict(Code.UNKNOWN, f"{details}; {remedy or 'give their addresses with -f or --address'}")
    return Verdict(Code.NO, left + f": {details}" * bool(details))
