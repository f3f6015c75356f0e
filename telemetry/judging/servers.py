"""Evaluates the leader, the quorum and the servers from the responses of servers and clients.

Timeouts alone prove nothing, because this process may be cut off. An outage needs an agent that responds and has no
leader, or servers that refuse connections. One agent that reports a leader disproves an outage.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

import msgspec
from msgspec.structs import replace

from telemetry.judging import alerts
from telemetry.judging.definition import Alert
from telemetry.judging.ledger import Ledger
from telemetry.judging.records import Basis, Clear, Ending, Finding, Findings, Judgement, listed
from telemetry.nomad.bodies import Autopilot, OwnView

REFUSED_SECONDS = 2.0
"""Leaderless time before paging if a majority refuses connections. No election can succeed, so three probes suffice."""
FAILOVER_SECONDS = 9.0
"""Leaderless time before paging in other cases. The slowest measured failover took 4 s."""
SMALL_SECONDS = 25.0
"""Leaderless time before paging with one or two servers. Such a region loses quorum during every 15 s restart."""
FORMING_SECONDS = 120.0
"""Leaderless time before paging if this process has never seen a leader.

The process may have started before the servers. The fall-back pages sooner.
"""
STARTING_SECONDS = 15.0
"""Time to read every server twice after startup. Until then, the answers clear no warning."""
LEFT_SECONDS = 20.0
"""A server that Raft drops this soon after its last answer has left on purpose. Autopilot drops a dead one after 37 s."""
JOINING_SECONDS = 90.0
"""Extra wait after a server returns. The leader adds a server without data within 60 s, and promotes it 20 s later."""

_VIEW_SECONDS = 5.0
"""Default interval between reads of a server's Raft state. A second leader can go unnoticed for this long."""
_SMALL = 2
_WARNINGS = (alerts.AT_RISK, alerts.SHRUNK, alerts.SERVER_DOWN, alerts.SERVER_UNHEALTHY)
_AUTOPILOT, _RAFT = "autopilot", "raft"
_STATES = {"nonvoter": "has no vote", "failed": "is marked as failed in gossip", "unhealthy": "is unhealthy"}


class Answer(Enum):
    """What an agent answered when it was asked for the leader."""

    LEADER = "reports a leader"
    NO_LEADER = "has no leader"
    REFUSED = "refuses connections"
    SILENT = "does not answer"
    DENIED = "is running, but TLS or the login fails"
    UNCLEAR = "was not asked, or its answer cannot be read"


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """The probe results at one moment.

    *servers* has every listed server. *clients* is the best answer from a few client agents, which forward the request
    to the servers. *expected* is 0 if not configured, and *voters* is 0 if no leader reports it. *leaders* has the
    servers that claim to be the leader.
    """

    servers: Mapping[str, Answer]
    clients: Answer = Answer.UNCLEAR
    expected: int = 0
    voters: int = 0
    leaders: tuple[str, ...] = ()
    autopilot: Autopilot | None = None
    unviewed: tuple[str, ...] = ()
    """The servers whose Raft state could not be read."""


class KnownServer(msgspec.Struct, frozen=True):
    """A server's saved identity, which cannot be read while the server is down."""

    member: str
    zone: str
    has_left: bool = False


@dataclass(frozen=True, slots=True)
class Tally:
    """The answers, counted."""

    answers: Mapping[str, Answer] = field(default_factory=dict)
    expected: int = 1
    clients: Answer = Answer.UNCLEAR

    def having(self, *answers: Answer) -> set[str]:
        """Return the servers that gave one of *answers*."""
        return {name for name, each in self.answers.items() if each in answers}

    @property
    def size(self) -> int:
        """The number of servers, including those that are expected but not listed."""
        return max(self.expected, len(self.answers))

    @property
    def gone(self) -> set[str]:
        """The servers that do not answer."""
        return self.having(Answer.REFUSED, Answer.SILENT)

    def has_quorum_without(self, servers: set[str]) -> bool:
        """Return whether the other servers are a majority."""
        return self.size - len(servers) > self.expected // 2

    @property
    def is_leaderless(self) -> bool | None:
        """Whether the region has no leader, or None if the answers are inconclusive."""
        answers = {*self.answers.values(), self.clients}
        if Answer.LEADER in answers:
            return False
        if Answer.NO_LEADER in answers or not self.has_quorum_without(self.having(Answer.REFUSED)):
            return True
        return None


class Servers:
    """The judge of a region's servers. *tally* and *tolerated* come from the last evaluation."""

    def __init__(self, ledger: Ledger, known: Mapping[str, KnownServer] | None = None, term: int = 0) -> None:
        self.known = dict(known or {})
        self.tally = Tally()
        self.tolerated: int | None = None
        self.term = term
        """The Raft term of the last leader; 0 before one was seen."""
        self._ledger = ledger
        self._started_at = math.inf
        self._has_seen_leader = False
        self._voters = 0
        self._led: dict[str, int] = {}
        self._answered_at: dict[str, float] = {}
        self._last_gone: set[str] = set()
        self._committed = 0
        self._behind_at: dict[str, int | None] = {}
        self._stuck: set[str] = set()
        self._empty: set[str] = set()
        self._restarted_at = -math.inf

    def viewed(self, name: str, own: OwnView) -> None:
        """Record a server's Raft state. With a full disk it stops applying entries, yet autopilot reports it healthy."""
        self.known[name] = KnownServer(own.member, own.datacenter)
        (self._empty.discard if own.term else self._empty.add)(name)
        if own.leads:
            # The term of a rebuilt cluster is lower, and a deposed leader can keep reporting its old term.
            self._committed, self.term = own.commit_index, self.term if self._led.get(name) == own.term else own.term
        self._led[name] = own.term if own.leads else 0
        (self._stuck.add if self._behind_at.get(name) == own.applied_index else self._stuck.discard)(name)
        self._behind_at[name] = own.applied_index if own.applied_index < self._committed else None

    def judge(self, evidence: Evidence, now: float) -> None:
        """Evaluate the server alerts from the latest answers."""
        self._answered_at |= dict.fromkeys(Tally(evidence.servers).having(Answer.LEADER, Answer.NO_LEADER), now)
        self._voters = evidence.voters or self._voters
        self.known = {name: each for name, each in self.known.items() if name in evidence.servers}
        # An address that has never answered may be wrong, and then its refusal says nothing about the server.
        answers = {
            name: Answer.SILENT if each is Answer.REFUSED and name not in self._answered_at else each
            for name, each in evidence.servers.items()
        }
        self.tally = Tally(answers, max(evidence.expected or len(answers), self._voters), evidence.clients)
        self.tolerated = self._tolerated(evidence) if self.tally.having(Answer.LEADER) else None
        self._started_at = min(self._started_at, now)
        found = {**self._two_leaders(evidence), **self._warnings(evidence, now)}
        if now - self._started_at < STARTING_SECONDS:
            found = {alert: said and [e for e in said if isinstance(e, Finding)] for alert, said in found.items()}
        self._ledger.judge({**self._leader(), **found}, now)

    def dark_zones(self) -> dict[str, list[str]]:
        """Return the datacenters in which no server answers, each with its servers."""
        zones: dict[str, list[str]] = {}
        for name, known in self.known.items():
            if not known.has_left:
                zones.setdefault(known.zone, []).append(name)
        dark = self.tally.gone | self.tally.having(Answer.UNCLEAR)
        return {zone: names for zone, names in zones.items() if dark.issuperset(names)}

    def _leader(self) -> Findings:
        """Return the findings for NomadQuorumLost and NomadNoLeader.

        Both count from the loss of the leader and resolve when there is a leader again. Only one opens, so an outage
        pages once.
        """
        tally, ledger = self.tally, self._ledger
        if tally.is_leaderless is None:
            is_alive = tally.having(Answer.DENIED) and tally.has_quorum_without(tally.gone)
            return {alerts.QUORUM_LOST: [] if is_alive else None, alerts.NO_LEADER: None}
        if not tally.is_leaderless:
            self._has_seen_leader = True
            return {alerts.QUORUM_LOST: [Clear()], alerts.NO_LEADER: [Clear()]}
        if self._has_seen_leader and tally.expected > _SMALL:
            lost = FAILOVER_SECONDS if tally.has_quorum_without(tally.having(Answer.REFUSED)) else REFUSED_SECONDS
            leaderless = ledger.thresholds.number(alerts.NO_LEADER, "contact")
        else:
            lost = SMALL_SECONDS if self._has_seen_leader else FORMING_SECONDS
            leaderless = lost - alerts.NO_LEADER.hold_seconds
        waits = {alerts.QUORUM_LOST: lost, alerts.NO_LEADER: leaderless}
        is_lost = not tally.has_quorum_without(tally.gone) and ledger.thresholds.is_enabled(alerts.QUORUM_LOST)
        chosen = next(filter(ledger.notified, waits), alerts.QUORUM_LOST if is_lost else alerts.NO_LEADER)
        cause = f"Servers that do not answer: {listed(tally.gone)}." if tally.gone else "The servers are running."
        return {each: [Finding((), cause, wait_seconds=wait, may_open=each is chosen)] for each, wait in waits.items()}

    def _two_leaders(self, evidence: Evidence) -> Findings:
        if len(evidence.leaders) > 1:
            cause = f"Servers that act as leader: {listed(evidence.leaders)}."
            return {alerts.TWO_LEADERS: [Finding((), cause, age_seconds=_VIEW_SECONDS)]}
        if not evidence.leaders or len(evidence.servers) < self.tally.expected:
            return {alerts.TWO_LEADERS: None}
        # An unresponsive server may still act as leader.
        is_hidden = self.tally.having(Answer.SILENT, Answer.DENIED, Answer.UNCLEAR) | set(evidence.unviewed)
        return {alerts.TWO_LEADERS: [] if is_hidden - self.tally.having(Answer.REFUSED) else [Clear()]}

    def _tolerated(self, evidence: Evidence) -> int:
        """Return how many more servers may fail. A refused connection overrides autopilot, which lags by up to 66 s."""
        tally, pilot = self.tally, evidence.autopilot
        quorum = (evidence.voters or tally.expected) // 2 + 1
        failed = tally.having(Answer.NO_LEADER, Answer.REFUSED) | (self._stuck & tally.having(Answer.LEADER))
        if pilot is None or pilot.voters_healthy is None:
            return max(0, tally.size - len(failed | tally.gone) - quorum)
        members = {name for name, _, _ in pilot.members}
        # Ignore failed servers that Raft has removed. Autopilot counts their replacements instead, even unlisted ones.
        failed -= {name for name, each in self.known.items() if members and each.member not in members}
        return max(0, min(tally.size - len(failed) - quorum, pilot.voters_healthy - quorum, pilot.failure_tolerance))

    def _warnings(self, evidence: Evidence, now: float) -> Findings:
        tally, pilot, voters = self.tally, evidence.autopilot, evidence.voters
        if self.tolerated is None:
            # The page already covers these servers. A warning opened during the page could be sent after the page
            # resolves.
            is_unknown = tally.is_leaderless is None and not tally.having(Answer.DENIED)
            return {alert: None if is_unknown else [] for alert in _WARNINGS}
        # Autopilot may report a server as healthy although the server does not respond to our probes. Either the server
        # hangs, or only this process cannot reach it.
        is_disputed = pilot is not None and (pilot.voters_healthy or 0) > tally.size - len(tally.gone)
        disputed = tally.having(Answer.SILENT) if is_disputed else set()
        cause = f"{self._troubles(pilot)}Failures tolerated: {self.tolerated}."
        is_short = not tally.gone and self.tolerated < (tally.expected - 1) // 2
        is_unhealthy = tally.expected > 1 and (is_short or (pilot is not None and not pilot.healthy))
        is_shrunk = tally.expected > _SMALL and voters // 2 < tally.expected // 2
        shrunk = [Finding((), f"Raft has {voters} of {tally.expected} voters. {cause}") if is_shrunk else Clear()]
        unhealthy = [Finding((), cause, basis=self._basis(evidence))]
        is_whole = pilot is not None and pilot.voters_healthy is not None
        cleared = self._cleared(alerts.SERVER_UNHEALTHY, evidence) if is_whole else []
        return {
            alerts.AT_RISK: None if disputed and self.tolerated else self._at_risk(evidence, cause, now),
            alerts.SHRUNK: shrunk if voters else None,
            alerts.SERVER_DOWN: self._down(pilot, disputed, now) if len(tally.answers) >= tally.expected else None,
            alerts.SERVER_UNHEALTHY: unhealthy if is_unhealthy else None if pilot is None else cleared,
        }

    def _basis(self, evidence: Evidence) -> Basis:
        """Return the sources that show a fault which the leader probes do not show."""
        is_unexplained = not self.tally.having(Answer.NO_LEADER, Answer.REFUSED, Answer.SILENT) and not self._stuck
        is_stuck = bool(self._stuck & self.tally.answers.keys())
        return Basis((_AUTOPILOT,) * (is_unexplained and evidence.autopilot is not None) + (_RAFT,) * is_stuck)

    def _cleared(self, alert: Alert, evidence: Evidence) -> list[Judgement]:
        """Clear *alert* if the sources that showed its fault have been read, and every missing server is accounted for."""
        record, pilot = self._ledger.open(alert).get(()), evidence.autopilot
        needed, has_pilot = record.basis.names if record else (), pilot is not None and pilot.voters_healthy is not None
        is_unread = (_AUTOPILOT in needed and not has_pilot) or (
            _RAFT in needed and self.tally.having(Answer.LEADER).intersection(evidence.unviewed)
        )
        return [] if is_unread or (self.tally.having(Answer.UNCLEAR) and not has_pilot) else [Clear()]

    def _at_risk(self, evidence: Evidence, cause: str, now: float) -> list[Judgement]:
        gone = self.tally.gone
        if gone and gone.isdisjoint(self._last_gone):
            self._ledger.restart_wait(alerts.AT_RISK)  # A rolling restart has reached the next server.
        self._last_gone = gone or self._last_gone
        if self.tally.having(Answer.REFUSED) or self._empty & self.tally.answers.keys():
            self._restarted_at = now
        if self.tolerated or self.tally.expected <= _SMALL:
            return self._cleared(alerts.AT_RISK, evidence)
        # A large region tolerates a failure again when autopilot has removed its dead servers.
        is_large = (evidence.voters or self.tally.expected) > _SMALL + 1
        removal = self._ledger.thresholds.number(alerts.AT_RISK, "removal") if is_large else 0.0
        is_joining = not gone and now - self._restarted_at < alerts.AT_RISK.hold_seconds + JOINING_SECONDS
        return [
            Finding((), cause, wait_seconds=JOINING_SECONDS if is_joining else removal, basis=self._basis(evidence))
        ]

    def _down(self, pilot: Autopilot | None, disputed: set[str], now: float) -> list[Judgement]:
        members = {name for name, _, _ in pilot.members} if pilot else set()
        for name in self.tally.gone & self.known.keys() & self._answered_at.keys():
            if members and self.known[name].member not in members and now - self._answered_at[name] < LEFT_SECONDS:
                self.known[name] = replace(self.known[name], has_left=True)
        down, zones = self.tally.gone - disputed, {name: each.zone for name, each in self.known.items()}
        ends = dict.fromkeys(self.tally.having(Answer.LEADER, Answer.NO_LEADER, Answer.DENIED), Ending.RECOVERED)
        ends |= {name: Ending.REMOVED for name, each in self.known.items() if each.has_left}
        ends |= {
            name: Ending.REMOVED for (name,) in self._ledger.open(alerts.SERVER_DOWN) if name not in self.tally.answers
        }
        found = [
            Finding(
                (name,),
                f"The server {self.tally.answers[name].value}.",
                may_open=name in down,
                zone=zones.get(name, ""),
            )
            for name in self.tally.gone | self.tally.having(Answer.UNCLEAR)
            if name not in self.known or not self.known[name].has_left
        ]
        return [*(Clear((name,), ending) for name, ending in ends.items()), *found]

    def _troubles(self, pilot: Autopilot | None) -> str:
        """Return a sentence for each server that is in trouble."""
        found = dict.fromkeys(self._stuck & self.tally.answers.keys(), "applies no new log entries")
        found |= dict.fromkeys(self.tally.gone, Answer.SILENT.value)
        found |= dict.fromkeys(self.tally.having(Answer.NO_LEADER), Answer.NO_LEADER.value)
        if not found and pilot is not None:
            found = {name: _STATES[state] for name, _, state in pilot.members if state in _STATES}
        return "".join(f"Server {name} {trouble}. " for name, trouble in sorted(found.items()))
