"""Evaluates the alerts about a region's servers, from the quorum, its earlier states and how long they lasted."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

import msgspec
from msgspec.structs import replace

from telemetry.alerting import alerts
from telemetry.alerting.definition import AlertDefinition
from telemetry.alerting.records import AlertEvidence, Brief, Ending, listed
from telemetry.alerting.results import Clear, Finding, Result, Results
from telemetry.alerting.store import AlertStore
from telemetry.cluster import quorum_texts as texts
from telemetry.cluster import risk
from telemetry.cluster.connections import ConnectionEvidence, NewConnections, evaluate_connections
from telemetry.cluster.quorum import GONE, RUNNING, UNREACHED, Quorum, Server, quorum_of
from telemetry.nomad.answers import Answer
from telemetry.nomad.bodies import Autopilot, OwnView
from telemetry.nomad.probe_failures import ProbeFailure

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
_ANSWER_SECONDS = 2.0
"""Each server is asked for its leader every second."""
_UNHEARD_SECONDS = 9.0
"""Autopilot asks each server for its state every 2 s. Three equal reads are no coincidence."""
_HEAD_START_SECONDS = 10.0
"""Shortens the `for` of NomadQuorumAtRisk in a large region, so that it opens before autopilot removes a server."""
_SMALL = 2
_WARNINGS = (alerts.AT_RISK, alerts.SHRUNK, alerts.SERVER_DOWN, alerts.SERVER_UNHEALTHY)
_AUTOPILOT, _RAFT = "autopilot", "raft"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerEvidence:
    """The probe results at one moment.

    *servers* has every listed server. *clients* is the best answer from a few client agents, which forward the request
    to the servers. *expected* is 0 if not configured, and *voters* is 0 if no leader reports it. *leaders* has the
    servers that claim to be the leader.
    """

    servers: Mapping[str, Answer]
    failures: Mapping[str, ProbeFailure] = field(default_factory=dict)
    clients: Answer = Answer.UNCLEAR
    expected: int = 0
    voters: int = 0
    leaders: tuple[str, ...] = ()
    autopilot: Autopilot | None = None
    unviewed: tuple[str, ...] = ()
    """The servers whose Raft state could not be read."""
    new_connections: Mapping[str, NewConnections] = field(default_factory=dict)
    """Of the servers that answer."""
    has_shortage: bool = False
    """Whether this process has lately been unable to open a socket."""
    no_leader_age_seconds: float = 0.0
    """The age of the newest answer that there is no leader; 0 if no server gives that answer."""
    end_of_outage: Ending | None = Ending.RECOVERED
    """How a leader ends the pages. None until it is known whether that leader has the cluster's data."""


class KnownServer(msgspec.Struct, frozen=True):
    """A server's saved identity, which cannot be read while the server is down."""

    member: str
    zone: str
    has_left: bool = False
    raft_id: str = ""
    address: str = ""
    was_leader: bool = False
    """Whether it led when its Raft state was last read."""
    region: str = ""


class ServerEvaluator:
    """The evaluator of a region's servers. *quorum* comes from the last evaluation."""

    def __init__(self, alert_store: AlertStore, known: Mapping[str, KnownServer] | None = None, term: int = 0) -> None:
        self.known = dict(known or {})
        self.quorum = Quorum()
        self.term = term
        """The Raft term of the last leader; 0 before one was seen."""
        self.knows_servers = True
        """False while the evidence comes from one agent of unknown identity. It shows only whether there is a leader."""
        self._alert_store = alert_store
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
        self._views: dict[str, OwnView] = {}
        self._pilot: Autopilot | None = None
        self._contacts: dict[tuple[str, str], float] = {}
        """When each follower's present `LastContact` was first read."""
        self._unheard: dict[str, float] = {}
        self._blame = risk.Blame()

    def viewed(self, name: str, own: OwnView) -> None:
        """Record a server's Raft state. With a full disk it stops applying entries, yet autopilot reports it healthy."""
        self.known[name] = KnownServer(
            own.member,
            own.datacenter,
            raft_id=own.raft_id,
            address=own.address,
            was_leader=own.leads,
            region=own.region,
        )
        self._views[name] = own
        (self._empty.discard if own.term else self._empty.add)(name)
        if own.leads:
            # The term of a rebuilt cluster is lower, and a deposed leader can keep reporting its old term.
            self._committed, self.term = own.commit_index, self.term if self._led.get(name) == own.term else own.term
        self._led[name] = own.term if own.leads else 0
        (self._stuck.add if self._behind_at.get(name) == own.applied_index else self._stuck.discard)(name)
        self._behind_at[name] = own.applied_index if own.applied_index < self._committed else None

    def evaluate(self, evidence: ServerEvidence, now: float) -> None:
        """Evaluate the server alerts from the latest answers."""
        self._answered_at |= {name: now for name, each in evidence.servers.items() if each in RUNNING}
        self._voters = evidence.voters or self._voters
        if self.knows_servers:
            self.known = {name: each for name, each in self.known.items() if name in evidence.servers}
        self._views = {name: each for name, each in self._views.items() if name in evidence.servers}
        self._note_contacts(evidence.autopilot, now)
        has_leader = Answer.LEADER in evidence.servers.values()
        self.quorum = quorum_of(
            (self._server(name, evidence) for name in evidence.servers),
            expected=max(evidence.expected or len(evidence.servers), self._voters),
            voters=evidence.voters if has_leader else self._voters,
            peers=() if has_leader else self.quorum.peers,
            clients=evidence.clients,
            autopilot=evidence.autopilot,
        )
        self._started_at = min(self._started_at, now)
        found = {**self._two_leaders(evidence), **self._warnings(evidence, now)}
        if not self.knows_servers:
            found = dict.fromkeys(found)
        has_unasked = evidence.has_shortage and bool(self.quorum.having(Answer.UNCLEAR))
        if has_unasked or now - self._started_at < STARTING_SECONDS:
            found = {
                alert: results and [e for e in results if isinstance(e, Finding)] for alert, results in found.items()
            }
        self._alert_store.evaluate({**self._leader(evidence), **found}, now)
        connections = ConnectionEvidence(
            quorum=self.quorum,
            attempts=evidence.new_connections,
            zones={name: server.zone for name, server in self.known.items()},
            removed=self._removed(alerts.SERVER_BLOCKED) - evidence.new_connections.keys(),
        )
        evaluate_connections(connections, self._alert_store, now)

    @property
    def tolerated(self) -> int | None:
        """How many more servers may fail; None without a leader."""
        return self.quorum.tolerated

    @property
    def region(self) -> str:
        """Nomad's name for the region, as its servers last reported it, also before a restart; "" if none has."""
        regions = [own.region for own in self._views.values()] + [server.region for server in self.known.values()]
        return next(filter(None, regions), "")

    @property
    def has_outage(self) -> bool:
        """Whether the region is in a state for which this process pages."""
        is_blocked = self.quorum.is_blocked or bool(self._alert_store.open(alerts.CONNECTIONS_BLOCKED))
        if is_blocked and self._alert_store.thresholds.is_enabled(alerts.CONNECTIONS_BLOCKED):
            return True
        return bool(self.quorum.is_leaderless) or self._pages_as_unreachable

    @property
    def _pages_as_unreachable(self) -> bool:
        return self.quorum.is_unreachable and not self._alert_store.thresholds.has_second_opinion

    def seen(self) -> dict[str, texts.LastSeen]:
        """Return what this process last saw of each server."""
        indexes = {name: own.last_index for name, own in self._views.items()}
        return {
            name: texts.LastSeen(self._answered_at.get(name, 0.0), indexes.get(name, 0)) for name in self.quorum.servers
        }

    def _server(self, name: str, evidence: ServerEvidence) -> Server:
        known, answer = self.known.get(name) or KnownServer("", ""), evidence.servers[name]
        # A process that reboots with the only server has no evidence except its saved state.
        has_answered = name in self._answered_at or (name in self.known and len(evidence.servers) == 1)
        return Server(
            name,
            # An address that has never answered may be wrong, and then its refusal says nothing about the server.
            Answer.SILENT if answer is Answer.REFUSED and not has_answered else answer,
            None if name in evidence.unviewed else self._views.get(name),
            known.member,
            known.raft_id,
            known.address,
            is_behind=name in self._stuck,
            is_unheard=answer in GONE and known.member in self._unheard,
            failure=evidence.failures.get(name),
            is_blocked=evidence.new_connections.get(name, NewConnections()).is_blocked,
        )

    def _note_contacts(self, pilot: Autopilot | None, now: float) -> None:
        """Find the followers whose `LastContact` stands still. That tells a server that hangs from a firewall here."""
        if pilot is None or pilot is self._pilot:
            return
        self._pilot = pilot
        self._contacts = {each: self._contacts.get(each, now) for each in pilot.contacts.items() if each[1]}
        self._unheard = {name: since for (name, _), since in self._contacts.items() if now - since >= _UNHEARD_SECONDS}

    def dark_zones(self) -> dict[str, list[str]]:
        """Return the datacenters in which no server answers, each with its servers."""
        zones: dict[str, list[str]] = {}
        for name, known in self.known.items():
            if not known.has_left:
                zones.setdefault(known.zone, []).append(name)
        dark = self.quorum.gone | self.quorum.having(Answer.UNCLEAR)
        return {zone: names for zone, names in zones.items() if dark.issuperset(names)}

    def _leader(self, evidence: ServerEvidence) -> Results:
        """Return the findings for NomadQuorumLost and NomadNoLeader.

        Both count from the loss of the leader and resolve when there is a leader again. Only one opens, so an outage
        pages once.
        """
        quorum, alert_store = self.quorum, self._alert_store
        if self._pages_as_unreachable:
            return self._unreachable()
        if quorum.is_leaderless is None:
            is_alive = quorum.having(Answer.DENIED) and quorum.has_quorum_without(quorum.gone)
            return {alerts.QUORUM_LOST: [] if is_alive else None, alerts.NO_LEADER: None}
        if not quorum.is_leaderless:
            self._has_seen_leader = True
            ends = [Clear(ending=evidence.end_of_outage)] if evidence.end_of_outage else []
            return {alerts.QUORUM_LOST: ends, alerts.NO_LEADER: ends}
        if self._has_seen_leader and quorum.expected > _SMALL:
            lost = FAILOVER_SECONDS if quorum.has_quorum_without(quorum.having(Answer.REFUSED)) else REFUSED_SECONDS
            leaderless = alert_store.thresholds.number(alerts.NO_LEADER, "contact")
        else:
            lost = SMALL_SECONDS if self._has_seen_leader else FORMING_SECONDS
            leaderless = lost - alerts.NO_LEADER.for_seconds
        waits = {alerts.QUORUM_LOST: lost, alerts.NO_LEADER: leaderless}
        is_lost = quorum.is_lost and alert_store.thresholds.is_enabled(alerts.QUORUM_LOST)
        chosen = next(filter(alert_store.notified, waits), alerts.QUORUM_LOST if is_lost else alerts.NO_LEADER)
        # While the probes hang, an election may have ended. It cannot have without a majority.
        is_outdated = evidence.no_leader_age_seconds > _ANSWER_SECONDS and not quorum.is_lost
        may_open = not is_outdated or bool(alert_store.notified(chosen))
        cause = texts.outage(quorum, self.seen())
        brief = texts.outage_brief(quorum, self.seen())
        title = texts.outage_title(quorum, is_lost=chosen is alerts.QUORUM_LOST)
        return {
            each: [
                Finding(
                    (),
                    cause,
                    title,
                    extra_for_seconds=wait,
                    may_open=may_open and each is chosen,
                    has_survivor=quorum.has_survivor,
                    brief=brief,
                )
            ]
            for each, wait in waits.items()
        }

    def _unreachable(self) -> Results:
        wait = SMALL_SECONDS if self._has_seen_leader else FORMING_SECONDS
        title = f"Nomad does not answer on {listed(self.quorum.servers)}"
        may_open = not self._alert_store.notified(alerts.NO_LEADER)
        finding = Finding((), texts.UNREACHABLE, title, extra_for_seconds=wait, may_open=may_open)
        return {alerts.QUORUM_LOST: [finding], alerts.NO_LEADER: None}

    def _two_leaders(self, evidence: ServerEvidence) -> Results:
        if len(evidence.leaders) > 1:
            cause = f"Servers that act as leader: {listed(evidence.leaders)}."
            title = f"Two leaders: {listed(evidence.leaders)}"
            return {alerts.TWO_LEADERS: [Finding((), cause, title, age_seconds=_VIEW_SECONDS)]}
        if not evidence.leaders or len(evidence.servers) < self.quorum.expected:
            return {alerts.TWO_LEADERS: None}
        # An unresponsive server may still act as leader.
        is_hidden = self.quorum.having(*UNREACHED, Answer.DENIED, Answer.UNCLEAR) | set(evidence.unviewed)
        return {alerts.TWO_LEADERS: [] if is_hidden - self.quorum.having(Answer.REFUSED) else [Clear()]}

    def _warnings(self, evidence: ServerEvidence, now: float) -> Results:
        quorum, pilot, voters = self.quorum, evidence.autopilot, evidence.voters
        if self.tolerated is None:
            # The page already covers these servers. A warning opened during the page could be sent after the page
            # resolves.
            self._blame.note((), now)
            is_unknown = quorum.is_leaderless is None and not quorum.having(Answer.DENIED)
            return {alert: None if is_unknown else [] for alert in _WARNINGS}
        # A server may be healthy although it does not respond to our probes: only this process may be cut off from it.
        is_disputed = pilot is not None and (pilot.voters_healthy or 0) > quorum.size - len(quorum.gone)
        disputed = {name for name in quorum.having(*UNREACHED) if is_disputed and not quorum.servers[name].is_unheard}
        problems = self._sentences(self._problems(pilot))
        cause = f"{problems}Failures tolerated: {self.tolerated}."
        is_short = not quorum.gone and self.tolerated < (quorum.expected - 1) // 2
        is_unhealthy = quorum.expected > 1 and (is_short or (pilot is not None and not pilot.healthy))
        is_shrunk = voters and quorum.expected > _SMALL and voters // 2 < quorum.expected // 2
        share = f"{voters} of {quorum.expected} voters"
        shrunk: list[Result] = [Clear()]
        if is_shrunk:
            brief = Brief(cause=problems.strip(), evidence=f"Failures tolerated: {self.tolerated}.")
            shrunk = [Finding((), f"Raft has {share}. {cause}", f"Cluster shrunk: {share} are left", brief=brief)]
        title = self._title("Cluster unhealthy", self._problems(pilot))
        unhealthy = [Finding((), cause, title, evidence=AlertEvidence(sources=self._sources(evidence)))]
        culprits = risk.culprits(quorum, pilot, stuck=self._stuck, disputed=disputed)
        self._blame.note(culprits, now)
        at_risk = None if disputed and self.tolerated else self._at_risk(evidence, culprits, now)
        if at_risk is None:
            self._alert_store.restart_pending(alerts.AT_RISK)
        # Removing dead servers ends the risk, but the "resolved" must not be the last word about them.
        if self.tolerated and is_shrunk and self._alert_store.thresholds.is_enabled(alerts.SHRUNK):
            at_risk = at_risk if self._alert_store.open(alerts.SHRUNK) else []
        is_whole = pilot is not None and pilot.voters_healthy is not None
        cleared = self._cleared(alerts.SERVER_UNHEALTHY, evidence) if is_whole else []
        return {
            alerts.AT_RISK: at_risk,
            alerts.SHRUNK: shrunk if voters else None,
            alerts.SERVER_DOWN: self._down(disputed, now) if len(quorum.answers) >= quorum.expected else None,
            alerts.SERVER_UNHEALTHY: unhealthy if is_unhealthy else None if pilot is None else cleared,
        }

    def _sources(self, evidence: ServerEvidence) -> tuple[str, ...]:
        """Return the sources that show a fault which the leader probes do not show."""
        is_unexplained = not self.quorum.having(Answer.NO_LEADER, *GONE) and not self._stuck
        is_stuck = bool(self._stuck & self.quorum.answers.keys())
        sources = []
        if is_unexplained and evidence.autopilot is not None:
            sources.append(_AUTOPILOT)
        if is_stuck:
            sources.append(_RAFT)
        return tuple(sources)

    def _cleared(self, alert: AlertDefinition, evidence: ServerEvidence) -> list[Result]:
        """Clear *alert* if the sources that showed its fault have been read, and every missing server is accounted for."""
        record, pilot = self._alert_store.open(alert).get(()), evidence.autopilot
        needed, has_pilot = (
            record.evidence.sources if record else (),
            pilot is not None and pilot.voters_healthy is not None,
        )
        is_unread = (_AUTOPILOT in needed and not has_pilot) or (
            _RAFT in needed and self.quorum.having(Answer.LEADER).intersection(evidence.unviewed)
        )
        return [] if is_unread or (self.quorum.having(Answer.UNCLEAR) and not has_pilot) else [Clear()]

    def _at_risk(self, evidence: ServerEvidence, culprits: Mapping[str, str], now: float) -> list[Result]:
        gone = self.quorum.gone
        if gone and gone.isdisjoint(self._last_gone):
            self._alert_store.restart_pending(alerts.AT_RISK)  # A rolling restart has reached the next server.
        self._last_gone = gone or self._last_gone
        if self.quorum.having(Answer.REFUSED) or self._empty & self.quorum.answers.keys():
            self._restarted_at = now
        if self.tolerated or self.quorum.expected <= _SMALL:
            return self._cleared(alerts.AT_RISK, evidence)
        is_large = (evidence.voters or self.quorum.expected) > _SMALL + 1
        is_joining = not gone and now - self._restarted_at < alerts.AT_RISK.for_seconds + JOINING_SECONDS
        wait = JOINING_SECONDS if is_joining else -_HEAD_START_SECONDS * is_large
        problems = {**culprits, **self._problems(evidence.autopilot)}
        blamed = set(culprits)
        reported = tuple(sorted(problems))
        is_outdated = False
        if record := self._alert_store.open(alerts.AT_RISK).get(()):
            named = risk.reported_servers(record, self.quorum)
            blamed &= named | self._blame.confirmed(self.quorum, now)
            is_outdated = not blamed <= named
            if is_outdated:
                wait = -self._alert_store.thresholds.for_seconds(alerts.AT_RISK)  # The risk has not paused.
            else:
                reported = record.evidence.reported or ()
        finding = Finding(
            (),
            f"{self._sentences(problems)}Failures tolerated: {self.tolerated}.",
            self._title("Quorum at risk", problems),
            age_seconds=self._silent_seconds(now),
            extra_for_seconds=wait,
            evidence=AlertEvidence(names=tuple(sorted(blamed)), sources=self._sources(evidence), reported=reported),
            replaces_record=is_outdated,
        )
        return [finding]

    def _silent_seconds(self, now: float) -> float:
        """Return for how long the missing servers have hung. It takes three reads of autopilot to confirm that."""
        starts = (
            max(self._answered_at.get(name, now), self._unheard[each.member] - 2 * _VIEW_SECONDS)
            if each.is_unheard and each.answer in UNREACHED
            else now
            for name, each in self.quorum.servers.items()
            if each.answer in GONE and not each.is_removed
        )
        is_explained = not self.quorum.having(Answer.NO_LEADER) and not self._stuck
        return now - max(starts, default=now) if is_explained else 0.0

    def _down(self, disputed: set[str], now: float) -> list[Result]:
        for name in self.quorum.gone & self.known.keys() & self._answered_at.keys():
            if self.quorum.servers[name].is_removed and now - self._answered_at[name] < LEFT_SECONDS:
                self.known[name] = replace(self.known[name], has_left=True)
        down, zones = self.quorum.gone - disputed, {name: each.zone for name, each in self.known.items()}
        ends = dict.fromkeys(self.quorum.having(*RUNNING, Answer.DENIED, Answer.MOVED), Ending.RECOVERED)
        ends |= dict.fromkeys(self._removed(alerts.SERVER_DOWN), Ending.REMOVED)
        seen = self.seen()
        found = [
            Finding(
                (name,),
                f"The server {texts.state(self.quorum.servers[name], seen[name])}.{self._leader_note(name)}",
                f"Server {name} is down",
                may_open=name in down,
                zone=zones.get(name, ""),
            )
            for name in self.quorum.gone | self.quorum.having(Answer.UNCLEAR)
            if name not in self.known or not self.known[name].has_left
        ]
        return [*(Clear((name,), ending) for name, ending in ends.items()), *found]

    def _removed(self, alert: AlertDefinition) -> set[str]:
        """Return the servers that have left on purpose, or that have a record of *alert* and are no longer listed."""
        if not self.knows_servers or len(self.quorum.servers) < self.quorum.expected:
            return set()
        left = {name for name, server in self.known.items() if server.has_left}
        return left | {name for (name,) in self._alert_store.open(alert) if name not in self.quorum.servers}

    def _leader_note(self, name: str) -> str:
        """Return the sentence to add about a server that stopped answering while it led."""
        known = self.known.get(name)
        was_leader = known is not None and known.was_leader
        return " It was the leader." if was_leader and name in self.quorum.gone else ""

    def _sentences(self, problems: Mapping[str, str]) -> str:
        return "".join(f"Server {name} {problems[name]}.{self._leader_note(name)} " for name in sorted(problems))

    def _problems(self, pilot: Autopilot | None) -> dict[str, str]:
        """Return what is wrong with each server that is in trouble."""
        quorum = self.quorum
        found = dict.fromkeys(self._stuck & quorum.servers.keys(), risk.STUCK)
        found |= {name: quorum.servers[name].condition for name in quorum.gone}
        found |= dict.fromkeys(quorum.having(Answer.NO_LEADER), risk.LEADERLESS)
        unhealthy = risk.unhealthy_servers(quorum, pilot)
        for name, server in quorum.servers.items():
            # If the other servers accept it, only Outrider's own TLS settings are wrong.
            is_missed = server.answer is Answer.NO_LEADER or server.is_removed or name in unhealthy
            if server.has_tls_error and is_missed:
                found[name] = server.condition
        found = found or unhealthy
        return dict(sorted(found.items()))

    def _title(self, start: str, problems: Mapping[str, str]) -> str:
        """Return *start* with the servers that are in trouble."""
        if gone := self.quorum.gone:
            return f"{start}: {texts.down(gone, self.quorum.size)}"
        if len(problems) == 1:
            return f"{start}: server {' '.join(*problems.items())}"
        return f"{start}: servers {listed(problems)} are unhealthy" if problems else start
