"""Decides whether servers and clients may be stopped. It only reads."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from compose.inspection.servers.choosing import choose, read_clients
from compose.inspection.servers.survey import Survey, survey
from compose.inspection.servers.workloads import Unseen, Workloads
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.judging.causes import counted
from telemetry.judging.quorum import GONE, RUNNING, UNREACHED, Quorum, majority
from telemetry.judging.records import listed
from telemetry.nomad.answers import Answer
from telemetry.nomad.refusals import explained, is_refusal
from telemetry.shared.clock import Clock

SETTLE_SECONDS = 0.2
"""The pause between two reads of the servers. A follower hears from its leader every 0.1 s."""
SLOW_SECONDS = 1.5
"""How long a follower may take to hear from its leader, which `raft_multiplier` slows down."""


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
        return _without_leader(first, quorum)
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
    chosen = choose(question.names, question.datacenters, first)
    servers = chosen.servers
    verdict = judged(servers) if servers else Verdict(Code.YES, "")
    if verdict.code is not Code.YES:
        return replace(verdict, notes=chosen.notes)
    if quorum.newest and any(quorum.servers[each].address == quorum.newest.leader_address for each in quorum.gone):
        return Verdict(Code.UNKNOWN, "the leader does not answer")
    try:
        nodes = workloads.nodes()
        clients = read_clients(workloads.api, nodes, question.names)
        chosen = choose(question.names, question.datacenters, first, clients)
        if chosen.unknown:
            raise UnknownName(chosen.unknown[0])
        if chosen.servers != servers:
            verdict = judged(chosen.servers)
        if verdict.code is not Code.YES or not chosen.clients:
            return replace(verdict, notes=chosen.notes)
        if harm := workloads.harm(chosen.clients, nodes):
            return Verdict(Code.NO, harm, chosen.notes)
    except ApiFailure as error:
        return Verdict(Code.UNKNOWN, explained(workloads.api.address, error, api))
    except Unseen as error:
        return Verdict(Code.UNKNOWN, str(error))
    spared = "every job keeps a serving allocation, and no batch run is killed"
    return Verdict(Code.YES, "; ".join(filter(None, (verdict.reason, spared))), [*chosen.notes, *workloads.notes()])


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


def _without_leader(found: Survey, quorum: Quorum) -> Verdict:
    """Return no, unless the servers that cannot be read are enough to have a leader among themselves."""
    proven = quorum.having(Answer.NO_LEADER, Answer.REFUSED)
    if quorum.has_quorum_without(proven):
        states = [f"{name} {answer.value}" for name, answer in quorum.answers.items() if name not in proven]
        details = ", ".join(states) or unread(found)
        return Verdict(Code.UNKNOWN, f"the servers that cannot be read from here may have a leader: {details}")
    reason = "the region has no leader"
    if quorum.gone:
        reason += f", and these servers are down: {listed(quorum.gone)}"
    return Verdict(Code.NO, reason)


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
    needed = majority(voters)
    names = f" ({listed(working)})" * bool(working)
    left = f"{len(working)} of {counted(voters, 'voter')} would be left{names}, and the quorum needs {needed}"
    details = ", ".join(f"{name} {trouble}" for name, trouble in troubles.items() if trouble)
    if len(working) >= needed:
        return Verdict(Code.YES, left)
    unsure = {name for name, each in others.items() if quorum.may_vote(each) and not each.own}
    unsure -= quorum.having(Answer.REFUSED, Answer.NO_LEADER)
    # Only this host may be cut off from a server, unless gossip has lost that server too.
    unsure -= {name for name in quorum.having(*UNREACHED) if statuses[name] not in {"alive", ""}}
    if len(working | unsure) >= needed:
        replies = (found.found[name].reply for name in sorted(unsure))
        remedy = unread(Survey(others=[each for each in replies if each]))
        return Verdict(Code.UNKNOWN, f"{details}; {remedy or 'give their addresses with -f or --address'}")
    return Verdict(Code.NO, left + f": {details}" * bool(details))
