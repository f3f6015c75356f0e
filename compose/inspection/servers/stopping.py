"""Decides whether servers and clients may be stopped. It only reads."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum

from compose.inspection.servers.survey import Survey, survey
from compose.inspection.servers.workloads import Unseen, Workloads
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.judging.causes import counted
from telemetry.judging.quorum import RUNNING
from telemetry.judging.records import listed
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Node
from telemetry.nomad.refusals import explained
from telemetry.shared.clock import Clock

SETTLE_SECONDS = 0.3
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
    read_at, quorum = clock.monotonic(), first.quorum()
    if quorum.is_leaderless and first.found:
        down = f", and these servers are down: {listed(quorum.gone)}" * bool(quorum.gone)
        return Verdict(Code.NO, f"the region has no leader{down}")
    led = [each for each in first.replies if each.answer is Answer.LEADER]
    if not led:
        return Verdict(Code.UNKNOWN, unread(first) or "no agent knows a server")
    workloads = Workloads(max(led, key=lambda each: bool(each.own and each.own.leads)).api, clock.wall())
    try:
        nodes = [] if _are_only_servers(question, first) else workloads.nodes()
        servers, clients = _chosen(question, first, nodes)
        verdict = Verdict(Code.YES, "")
        if servers:
            pause(max(0.0, began + SETTLE_SECONDS - clock.monotonic()))
            verdict = _when_settled(first, servers, lambda: clock.monotonic() - began, read_at - began, pause)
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
            other = "; to ask other agents, add -f outrider.yaml or --address URL" * (each.answer not in RUNNING)
            return explained(each.api.address, each.error, each.api).rstrip("?.") + other
        if each.error:
            return f"{each.api.address}: {each.error}"
    return ""


def _are_only_servers(question: Question, found: Survey) -> bool:
    replies = (found.found[name].reply for word in question.names for name in found.named(word))
    is_plain = all(each and each.config and not (each.config.get("Client") or {}).get("Enabled") for each in replies)
    return is_plain and not question.datacenters and all(word in found.found for word in question.names)


def _chosen(question: Question, found: Survey, nodes: Sequence[Node]) -> tuple[set[str], set[str]]:
    """Return the names of the servers and the IDs of the clients. An agent can be both."""
    names: set[str] = set()
    for word in question.names:
        is_id = len(word) >= _ID_LETTERS_MIN
        clients = (
            each.Name for each in nodes if word in {each.Name, each.Address} or (is_id and each.ID.startswith(word))
        )
        if not (agents := {*found.named(word), *clients}):
            raise UnknownName(_no_such(f"no server or client is called {word!r}", "servers", found.found, found))
        names |= agents
    zones = [*((each.member.tag("dc"), name) for name, each in found.found.items())]
    zones += ((each.Datacenter, each.Name) for each in nodes)
    for zone in question.datacenters:
        if not (agents := {name for each, name in zones if each == zone}):
            known = {each for each, _ in zones} - {""}
            raise UnknownName(_no_such(f"no agent is in datacenter {zone!r}", "datacenters", known, found))
        names |= agents
    return names & found.found.keys(), {each.ID for each in nodes if each.Name in names}


def _no_such(problem: str, what: str, known: Collection[str], found: Survey) -> str:
    return f"{problem} in region {found.region}; the {what} are {listed(known)}"


def _when_settled(
    first: Survey, stopped: set[str], elapsed: Callable[[], float], took: float, pause: Callable[[float], object]
) -> Verdict:
    """Judge the servers on a second read. A follower counts if it has heard from the leader after the question came."""
    while True:
        seconds, again = elapsed(), first.again()
        verdict = of_servers(again, stopped, seconds)
        is_hopeless = of_servers(first, stopped, SLOW_SECONDS).code is not Code.YES
        if verdict.code is Code.YES or is_hopeless or elapsed() >= max(took, SLOW_SECONDS):
            return verdict
        pause(SETTLE_SECONDS)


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
    left = f"{len(working)} of {counted(voters, 'voter')} would be left, and the quorum needs {needed}"
    details = ", ".join(f"{name} {trouble}" for name, trouble in troubles.items() if trouble)
    if len(working) >= needed:
        return Verdict(Code.YES, f"{left} ({listed(working)})")
    unsure = {name for name, each in others.items() if quorum.may_vote(each) and not each.own} - quorum.gone
    if len(working | unsure) >= needed:
        replies = (found.found[name].reply for name in sorted(unsure))
        remedy = unread(Survey(others=[each for each in replies if each]))
        return Verdict(Code.UNKNOWN, f"{details}; {remedy or 'give their addresses with -f or --address'}")
    return Verdict(Code.NO, f"only {left}" + f": {details}" * bool(details))
