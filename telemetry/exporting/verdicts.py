"""From what servers and clients answer to verdicts: quorum lost, no leader, which server or client is down. Pure.

Silence alone proves nothing, because the exporter itself may be cut off. An outage needs an agent that answers
and has no leader, or servers that refuse connections. One agent that reports a leader disproves it.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum

from telemetry.catalogue import verdicts as series
from telemetry.metrics.registry import Sampled
from telemetry.nomad.bodies import Autopilot, NodeCounts

REFUSED_SECONDS = 2.0
"""Without a leader, while a majority refuses connections. No election can succeed then, so three probes are enough."""
FAILOVER_SECONDS = 9.0
"""Without a leader otherwise. The slowest measured failover took 4 s."""
SMALL_SECONDS = 25.0
"""Without a leader in a region of one or two servers, which loses its quorum with each restart of 15 s."""
FORMING_SECONDS = 120.0
"""Without a leader before the exporter has seen one: the servers of a new region start one after the other."""
UNKNOWN_SECONDS = 15.0
"""Without any answer. Longer than it takes to ask the clients."""
RESTART_SECONDS = 40.0
"""Without a server. One that left and rejoined has no vote for 20 to 33 s."""
REMOVAL_SECONDS = 75.0
"""Until autopilot has removed dead servers, after which a large region tolerates a failure again."""
GAP_SECONDS = 5.0
"""Evidence with a longer gap counts from its start again."""

CLIENTS_MAX = 1_000
"""Clients that are named, so that no cluster can make series without bound."""
NAMES_MAX = 9
"""Servers that one label lists. VictoriaMetrics and Mimir limit the length of a label."""

_SMALL = 2


class Answer(Enum):
    """What an agent answered when it was asked for the leader."""

    LEADER = "reports a leader"
    NO_LEADER = "answers and has no leader"
    REFUSED = "refuses connections"
    SILENT = "does not answer"
    UNCLEAR = "was not asked, or its answer cannot be read"


class State(Enum):
    """What is concluded."""

    UNKNOWN = "unknown"
    NO = "no"
    YES = "yes"


class Verdict:
    """One conclusion. Evidence against it ends it at once; evidence for it has to last."""

    def __init__(self) -> None:
        self.state = State.UNKNOWN
        self.changed_at = -math.inf
        self._suspected_since = math.inf
        self._suspected_at = -math.inf
        self._began_at = -math.inf

    def observe(self, evidence: bool | None, now: float, patience_seconds: float) -> None:
        """Take in whether it is so *now*; None if that cannot be told."""
        state = self.state
        if evidence is None:
            state = State.UNKNOWN
        elif not evidence:
            state = State.NO
            self.wait_again()
        else:
            if now - self._suspected_at > GAP_SECONDS:
                self._suspected_since = now
            self._suspected_at = now
            if now - self._suspected_since >= patience_seconds:
                state = State.YES
        if state is not self.state:
            self.state, self.changed_at = state, now
            if state is State.YES:
                self._began_at = now

    def wait_again(self) -> None:
        """Count the next evidence from its own start."""
        self._suspected_at = -math.inf

    def value(self, now: float, hold_seconds: float) -> float | None:
        """Return what is exported: a yes stays for *hold_seconds* from its start, whoever has scraped it."""
        if now - self._began_at < hold_seconds:
            return 1.0
        return None if self.state is State.UNKNOWN else float(self.state is State.YES)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """What is known at one moment.

    *servers* has every listed server. *clients* is the best answer of a few clients' agents, which pass the question on to
    the servers. *expected* is 0 where the settings do not say, and *voters* where no leader does.
    """

    servers: Mapping[str, Answer]
    clients: Answer = Answer.UNCLEAR
    expected: int = 0
    voters: int = 0
    autopilot: Autopilot | None = None


class Verdicts:
    """The verdicts of one region. Times are seconds of one monotonic clock."""

    def __init__(self) -> None:
        self.quorum_lost, self.no_leader, self.unknown, self._at_risk = Verdict(), Verdict(), Verdict(), Verdict()
        self._servers: dict[str, Verdict] = {}
        self._clients: dict[tuple[str, str], Verdict] = {}
        self._nodes: NodeCounts | None = None
        self._tolerated: int | None = None
        self._has_seen_leader = False
        self._voters = 0
        self._answered: set[str] = set()
        self._missing: set[str] = set()
        self._silent: list[str] = []

    def judge_servers(self, evidence: Evidence, now: float) -> None:
        """Take in the latest answers."""
        self._answered |= {name for name, each in evidence.servers.items() if each in {Answer.LEADER, Answer.NO_LEADER}}
        self._voters = evidence.voters or self._voters
        # An address that has never answered may be wrong, and then its refusal says nothing about the server.
        answers = {
            name: Answer.SILENT if each is Answer.REFUSED and name not in self._answered else each
            for name, each in evidence.servers.items()
        }
        tally = _Tally.of(answers, max(evidence.expected or len(answers), self._voters), evidence.clients)
        self._judge_leader(tally, now)
        self._judge_spare(answers, tally, evidence, now)

    def judge_clients(self, nodes: NodeCounts | None, now: float, hold_seconds: float) -> None:
        """Take in Nomad's list of clients; None if there is no current one."""
        self._nodes = nodes
        for key in nodes.down if nodes else ():
            if key not in self._clients and len(self._clients) < CLIENTS_MAX:
                self._clients[key] = Verdict()
        for key, verdict in list(self._clients.items()):
            verdict.observe(None if nodes is None else key in nodes.down, now, 0.0)
            if verdict.state is State.NO and now - verdict.changed_at > 2 * hold_seconds:
                del self._clients[key]

    def samples(self, now: float, hold_seconds: float) -> Iterator[Sampled]:
        """Yield the series of what is known."""
        verdicts = (
            (series.QUORUM_LOST, (), self.quorum_lost),
            (series.NO_LEADER, (), self.no_leader),
            (series.QUORUM_AT_RISK, (), self._at_risk),
            *((series.SERVER_DOWN, (name,), verdict) for name, verdict in self._servers.items()),
            *((series.CLIENT_DOWN, key, verdict) for key, verdict in self._clients.items()),
        )
        for metric, labels, verdict in verdicts:
            if (value := verdict.value(now, hold_seconds)) is not None:
                yield Sampled(metric, value, labels)
        yield Sampled(series.UNKNOWN, self.unknown.value(now, hold_seconds) or 0.0)
        yield Sampled(series.SERVERS_SILENT, float(len(self._silent)), (", ".join(self._silent[:NAMES_MAX]),))
        if self._tolerated is not None:
            yield Sampled(series.FAILURES_TOLERATED, float(self._tolerated))
        if self._nodes is not None:
            yield Sampled(series.CLIENTS, float(self._nodes.in_service))
            yield Sampled(series.CLIENTS_DOWN, float(len(self._nodes.down)))

    def _judge_leader(self, tally: "_Tally", now: float) -> None:
        """Both verdicts wait from the loss of the leader and end with its return, so that one outage is one page."""
        leaderless = tally.is_leaderless
        self._has_seen_leader |= leaderless is False
        if not self._has_seen_leader:
            patience = FORMING_SECONDS
        elif tally.expected <= _SMALL:
            patience = SMALL_SECONDS
        else:
            patience = FAILOVER_SECONDS if tally.has_quorum_without(tally.refused) else REFUSED_SECONDS
        may_elect = tally.has_quorum_without(tally.gone)
        self.quorum_lost.observe(leaderless, now, math.inf if may_elect else patience)
        self.no_leader.observe(leaderless, now, math.inf if self.quorum_lost.state is State.YES else patience)
        self.unknown.observe(leaderless is None, now, UNKNOWN_SECONDS)

    def _judge_spare(self, answers: Mapping[str, Answer], tally: "_Tally", evidence: Evidence, now: float) -> None:
        """Judge which servers are down, and how many more may fail."""
        pilot = evidence.autopilot
        healthy = None if pilot is None else pilot.voters_healthy
        # Autopilot counts more healthy voters than answer here, or only clients report the leader.
        is_out_of_reach = (healthy or 0) > tally.size - tally.gone or not (tally.led or tally.is_leaderless)
        is_down = {Answer.REFUSED: True, Answer.SILENT: None if is_out_of_reach else True, Answer.UNCLEAR: None}
        self._servers = {name: self._servers.get(name) or Verdict() for name in answers}
        for name, answer in answers.items():
            if not tally.led:
                # The page reports these servers. A warning that began under the page could be sent after its end.
                self._servers[name].wait_again()
            self._servers[name].observe(is_down.get(answer, False), now, RESTART_SECONDS)

        self._tolerated = None
        if tally.led:
            following = tally.size - tally.without_leader - (tally.gone if healthy is None else tally.refused)
            spare = min(following, healthy or following) - ((evidence.voters or tally.expected) // 2 + 1)
            self._tolerated = max(0, spare if pilot is None or healthy is None else min(spare, pilot.failure_tolerance))
        missing = {name for name, answer in answers.items() if answer in {Answer.REFUSED, Answer.SILENT}}
        if missing and missing.isdisjoint(self._missing):
            self._at_risk.wait_again()  # A rolling restart has reached the next server.
        self._missing, self._silent = missing or self._missing, sorted(missing)
        at_risk = None if self._tolerated is None else self._tolerated == 0 and tally.expected > _SMALL
        self._at_risk.observe(at_risk, now, RESTART_SECONDS + (REMOVAL_SECONDS if tally.expected > _SMALL + 1 else 0.0))


@dataclass(frozen=True, slots=True)
class _Tally:
    """The servers' answers, counted. *size* includes the servers that are expected and not listed."""

    expected: int
    size: int
    led: int
    without_leader: int
    refused: int
    gone: int
    clients: Answer

    @classmethod
    def of(cls, answers: Mapping[str, Answer], expected: int, clients: Answer) -> "_Tally":
        count = Counter(answers.values())
        refused = count[Answer.REFUSED]
        size = max(expected, len(answers))
        return cls(
            expected,
            size,
            count[Answer.LEADER],
            count[Answer.NO_LEADER],
            refused,
            refused + count[Answer.SILENT],
            clients,
        )

    def has_quorum_without(self, servers: int) -> bool:
        return self.size - servers > self.expected // 2

    @property
    def is_leaderless(self) -> bool | None:
        """None if the answers prove neither a leader nor its loss."""
        if self.led or self.clients is Answer.LEADER:
            return False
        if self.without_leader or self.clients is Answer.NO_LEADER or not self.has_quorum_without(self.refused):
            return True
        return None
