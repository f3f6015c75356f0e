"""Decides whether servers and clients may be stopped. It only reads."""

from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial

from compose.inspection.consul import ConsulRead
from compose.inspection.servers.choosing import choose, read_clients
from compose.inspection.servers.failing_checks import FailingChecks
from compose.inspection.servers.job_verdict import of_jobs
from compose.inspection.servers.leader import Leader
from compose.inspection.servers.permissions import Unseen, require_every_namespace
from compose.inspection.servers.restarts import Restart, Restarts, TaskFate, read_restart
from compose.inspection.servers.survey import RAFT_TAG, Survey, survey
from compose.inspection.servers.verdict import Code, Verdict
from compose.inspection.servers.workloads import Workloads, stop_of
from telemetry.alerting.causes import counted
from telemetry.alerting.records import listed
from telemetry.apis.nomad_api import ApiFailure, ApiSettings
from telemetry.cluster.quorum import GONE, RUNNING, UNREACHED, Quorum, majority
from telemetry.jobs.owner import Default
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Node
from telemetry.nomad.refusals import explained, is_refusal
from telemetry.shared.clock import Clock
from telemetry.watching.state.sources import ConsulSource

THREADS = 16
SETTLE_SECONDS = 0.2
"""The pause between two reads of the servers. A follower hears from its leader every 0.1 s."""
SLOW_SECONDS = 1.5
"""How long a follower may take to hear from its leader, which `raft_multiplier` slows down."""


class UnknownName(Exception):
    """A name or a datacenter matches no agent."""


@dataclass(frozen=True, slots=True)
class Question:
    """Whether these agents, and all agents of these datacenters, may be stopped together."""

    names: Sequence[str]
    datacenters: Sequence[str] = ()
    is_restart: bool = False
    """Whether only the agents' processes stop."""
    assumes_survival: bool = False
    """Whether the tasks outlive an agent whose configuration cannot be read."""
    accepted: Sequence[str] = ()
    """The jobs that may go down."""
    consul: ConsulSource = None
    ignores_consul: bool = False
    job_defaults: tuple[Default, ...] = ()
    failing: FailingChecks = field(default_factory=FailingChecks)
    """What the earlier attempts to answer this question have seen."""


def decide(
    question: Question, api: ApiSettings, given: Mapping[str, str], clock: Clock, pause: Callable[[float], object]
) -> Verdict:
    """Ask the region, and return the answer. Raises UnknownName."""
    began = clock.monotonic()
    question.failing.begin_attempt()
    first = survey(api, given)
    quorum = first.quorum()
    if quorum.is_leaderless and first.found:
        return _without_leader(first, quorum)
    led = [each for each in first.replies if each.answer is Answer.LEADER]
    if not led:
        return Verdict(Code.UNKNOWN, unread(first) or "no agent knows a server")
    leader = Leader(max(led, key=lambda reply: bool(reply.own and reply.own.leads)).api)

    judge_servers = partial(_of_second_read, first, began=began, clock=clock, pause=pause)

    # The servers come first, because a list of clients can hang while they have a problem.
    early = choose(question.names, question.datacenters, first)
    verdict = judge_servers(early.servers)
    if verdict.code is not Code.YES:
        return replace(verdict, notes=early.notes)
    if _is_leader_gone(quorum):
        return Verdict(Code.UNKNOWN, "the leader does not answer")
    try:
        nodes = leader.get("/v1/nodes", list[Node])
        chosen = choose(question.names, question.datacenters, first, read_clients(leader, nodes, question.names))
        if chosen.unknown:
            raise UnknownName(chosen.unknown[0])
        if chosen.servers != early.servers:
            verdict = judge_servers(chosen.servers)
        if verdict.code is Code.YES and chosen.clients:
            fragile = fragile_clients(first, chosen.servers, nodes)
            about_jobs = of_clients(
                question, leader, chosen.clients, nodes, clock.wall(), region=first.region, fragile=fragile
            )
            verdict = _after_yes(verdict, about_jobs)
    except ApiFailure as error:
        return Verdict(Code.UNKNOWN, explained(leader.api.address, error, api))
    except Unseen as error:
        return Verdict(Code.UNKNOWN, str(error))
    return replace(verdict, notes=[*chosen.notes, *verdict.notes])


def _of_second_read(
    first: Survey, servers: Collection[str], *, began: float, clock: Clock, pause: Callable[[float], object]
) -> Verdict:
    """Judge the stop of *servers*. A follower counts if it has heard from the leader after the question *began*."""
    if not servers:
        return Verdict(Code.YES, "")
    is_hopeless = of_servers(first, servers, SLOW_SECONDS).code is not Code.YES
    pause(max(0.0, began + SETTLE_SECONDS - clock.monotonic()))
    while True:
        seconds = clock.monotonic() - began
        verdict = of_servers(first.again(), servers, min(seconds, SLOW_SECONDS))
        if verdict.code is Code.YES or is_hopeless or seconds >= SLOW_SECONDS:
            return verdict
        pause(SETTLE_SECONDS)


def _is_leader_gone(quorum: Quorum) -> bool:
    gone = {quorum.servers[name].address for name in quorum.gone}
    return quorum.newest is not None and quorum.newest.leader_address in gone


def _after_yes(about_servers: Verdict, about_jobs: Verdict) -> Verdict:
    if about_jobs.code is Code.YES and about_servers.reason:
        return replace(about_jobs, reason=f"{about_servers.reason}; {about_jobs.reason}")
    return about_jobs


def fragile_clients(found: Survey, servers: Collection[str], nodes: Sequence[Node]) -> set[str]:
    """Return the IDs of the clients that run in the same agent as one of the *servers* of a real Nomad.

    Such a client registers its services again while its server starts. Nomad 1.11 sometimes answers "Permission denied",
    even without ACLs, and the client then fails the allocation.
    """
    names = {name for name in servers if not found.found[name].member.tag(RAFT_TAG)}
    return {node.ID for node in nodes if node.Name in names}


def of_clients(
    question: Question,
    leader: Leader,
    clients: Collection[str],
    nodes: Sequence[Node],
    now: float,
    *,
    region: str,
    fragile: Collection[str] = (),
) -> Verdict:
    """Return whether the jobs allow stopping the *clients*. Raises ApiFailure and Unseen."""
    stop = stop_of(clients, nodes)
    consul = None if question.ignores_consul else ConsulRead(question.consul, leader.api)
    with ThreadPoolExecutor(THREADS, thread_name_prefix="jobs") as threads:
        restarts = None
        if question.is_restart:
            restarted = [node for node in nodes if node.ID in stop.clients]
            restarts = Restarts(_read_restarts(question, leader, region, restarted, threads), fragile)
        workloads = Workloads(
            leader,
            consul,
            stop,
            nodes,
            now,
            restarts=restarts,
            failing=question.failing,
            defaults=question.job_defaults,
        )
        verdict = of_jobs(workloads.outcomes(threads), question.accepted, keeps_tasks=question.is_restart)
        if verdict.code is Code.YES:
            require_every_namespace(leader, threads)
    if question.ignores_consul:
        return replace(verdict, notes=[*verdict.notes, "Consul's health checks were not read"])
    return verdict


def _read_restarts(
    question: Question, leader: Leader, region: str, nodes: Sequence[Node], threads: Executor
) -> dict[str, Restart]:
    restarts = {}
    for node, restart in zip(nodes, threads.map(partial(read_restart, leader, region), nodes), strict=True):
        is_assumed = restart.fate is TaskFate.UNKNOWN and question.assumes_survival
        restarts[node.ID] = Restart(TaskFate.KEPT) if is_assumed else restart
    return restarts


def unread(found: Survey) -> str:
    """Return the first error of an agent that runs, or else of any agent, with its remedy."""
    for each in sorted(found.replies, key=lambda each: each.answer not in RUNNING):
        if isinstance(each.error, ApiFailure):
            if each.answer in GONE:
                return f"{each.api.address} {each.answer.value}; check that Nomad runs there, or name a running agent with --address URL"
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
    troubles = _troubles(found, quorum, stopped, contact_seconds)
    working = {name for name, trouble in troubles.items() if not trouble}
    voters = len(quorum.voters | _promotable(found, quorum, stopped))
    needed = majority(voters)
    names = f" ({listed(working)})" if working else ""
    left = f"{len(working)} of {counted(voters, 'voter')} would be left{names}, and the quorum needs {needed}"
    if len(working) >= needed:
        return Verdict(Code.YES, left)

    details = ", ".join(f"{name} {trouble}" for name, trouble in troubles.items() if trouble)
    unsure = _unread_voters(found, quorum).difference(stopped)
    if len(working | unsure) >= needed:
        replies = (found.found[name].reply for name in sorted(unsure))
        remedy = unread(Survey(others=[reply for reply in replies if reply]))
        return Verdict(Code.UNKNOWN, f"{details}; {remedy or 'give their addresses with --address'}")
    return Verdict(Code.NO, f"{left}: {details}" if details else left)


def _troubles(found: Survey, quorum: Quorum, stopped: Collection[str], contact_seconds: float) -> dict[str, str]:
    """Return why each remaining server does not count for the quorum, or "" if it counts."""
    troubles = {}
    for name, server in quorum.servers.items():
        if name in stopped or (server.is_removed and server.answer not in RUNNING):
            continue
        troubles[name] = quorum.problem(server, contact_seconds)
        if not troubles[name] and _is_lost_in_gossip(found, name):
            troubles[name] = "is not alive in gossip"  # Autopilot is about to remove it.
    return troubles


def _promotable(found: Survey, quorum: Quorum, stopped: Collection[str]) -> set[str]:
    """Autopilot may still promote a new server that is stopped or has just died, and the majority then grows."""
    candidates = set()
    for name, known in found.found.items():
        will_be_down = name in stopped or known.server.answer not in RUNNING
        if will_be_down and known.member.vote and known.member.Status == "alive":
            candidates.add(known.server.raft_id)
    return candidates & {peer.raft_id for peer in quorum.peers}


def _unread_voters(found: Survey, quorum: Quorum) -> set[str]:
    """Return the servers that may work although they cannot be read."""
    names = {name for name, server in quorum.servers.items() if quorum.may_vote(server) and not server.own}
    names -= quorum.having(Answer.REFUSED, Answer.NO_LEADER)
    # Only this host may be cut off from a server, unless gossip has lost that server too.
    return names - {name for name in quorum.having(*UNREACHED) if _is_lost_in_gossip(found, name)}


def _is_lost_in_gossip(found: Survey, name: str) -> bool:
    return found.found[name].member.Status not in {"alive", ""}
