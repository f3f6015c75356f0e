"""Finds a group's outages from what its tasks recorded.

Clocks, load and Nomad's own delays blur every limit, so the record is read twice. Counting all doubtful periods as up
gives the *certain* outages, which must page. Counting them as down gives the *possible* outages, which may page.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cached_property
from itertools import pairwise

from tests.drill.judge.allowances import MARGIN, RECOVERY, STEADY
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import JOB_DOWN, Outage, Subject
from tests.drill.promises import PROMISES
from tests.drill.randomized.findings import LIMITS, Limit
from tests.drill.randomized.margins import ROLLING, SAME_MOMENT, SERVED
from tests.drill.randomized.record import (
    CHECK_SECONDS,
    CLIENTS,
    NO_QUORUM,
    PRIMARY,
    PROMETHEUS_AWAY,
    REPLICA,
    SERVES,
    SIDECAR,
    Act,
    Group,
    Job,
    Kind,
    Life,
    Record,
)
from tests.drill.randomized.replacements import DEPLOYING, REPLACING, Replacements

LOST_BEFORE = 15.0
"""The loss of an allocation is backdated by this time."""
LOST_WITH_LEADER = 100.0
"""A job that died with the leader pages within this time."""
RESEND = 65.0
"""Prometheus resends an alert after a minute plus an evaluation, even if Alertmanager did not accept it."""
REPOSTED = 5.0
"""Alertmanager has every alert this long after its restart, or after a cut."""
_WRITE_GAP = 2.5
"""The longest normal gap between two writes of the prober, which writes every second."""
_CHECK_LAG = 2 * CHECK_SECONDS
"""Time for Nomad to run a check and for the exporter to read its result."""
_KILLED_WITHIN = 30.0
"""A client that is in touch with a leader kills the tasks of a lost allocation within this time."""
_HANDOVER = 0.5
"""A task reports its start slightly after Nomad does, so a shorter gap between allocations may not be real."""
_RECONNECT = 20.0
"""After a cut, a client of Nomad 1.11.3 took this long to report again."""
_PLACED = 20.0
"""A replacement that was placed starts a task within this time."""

_UNWANTED = {Kind.STOP, Kind.PURGE, Kind.ZERO, Kind.REMOVE_GROUP}
_UNREACHABLE = {Kind.CHECK_FAILS, Kind.LEAVES_CONSUL}
"""Faults that keep users from a service whose tasks run."""
_OF_WHOLE_JOB = {*DEPLOYING, Kind.STOP, Kind.PURGE}
_CLIENT_AWAY = {Kind.CLIENT_KILLED, Kind.CLIENT_PAUSED}
EXPORTER_BLIND = {Kind.TOKEN_REVOKED, Kind.TOKEN_STRIPPED, Kind.EXPORTER_KILLED, Kind.EXPORTER_RESTARTED}
ONE_SERVE_AWAY = (Kind.ONE_SERVE_KILLED, Kind.STATE_LOST)


def during(record: Record, *kinds: Kind, target: str | None = None) -> Spans:
    """Return when steps of these kinds may have been in effect."""
    return Spans((act.began, act.ended) for act in record.acts if act.kind in kinds and target in {None, act.target})


def surely_during(record: Record, *kinds: Kind, target: str | None = None) -> Spans:
    """Return when steps of these kinds were in effect for certain."""
    return Spans((act.made, act.undoing) for act in record.acts if act.kind in kinds and target in {None, act.target})


def promised(alert: str) -> float:
    """Return the promised seconds of *alert* in the drill's region."""
    return PROMISES[alert].of(servers=3, has_serve=True)


class Sight:
    """Limits 1 and 2: when Outrider could not see or could not notify. One serve process is enough to see."""

    def __init__(self, record: Record, limits: frozenset[Limit] = LIMITS) -> None:
        self.limits = limits
        gaps = pairwise((0.0, *record.writes, record.seconds))
        self.leaderless = Spans((last, first) for last, first in gaps if first - last > _WRITE_GAP)
        self.prometheus_away = during(record, *PROMETHEUS_AWAY)
        starting = Spans([(0.0, record.watched)]).moved(0, RECOVERY)
        self.rules_mute = starting | self.prometheus_away.moved(0, RECOVERY)
        """When the alerts of Prometheus could not arrive."""
        self.rules_mute |= during(record, Kind.ALERTMANAGER_RESTARTED).moved(0, RESEND)
        refused = during(record, Kind.ALERTMANAGER_RESTARTED, Kind.DELIVERY_CUT, Kind.RECEIVER_REFUSES)
        self.mute = starting | refused.moved(0, REPOSTED)
        """When the alerts of `serve` could not arrive."""
        self.undelivered = refused.moved(0, REPOSTED + MARGIN)
        """When `serve` decided its alerts, but had to keep them."""
        one, other = (during(record, *ONE_SERVE_AWAY, target=name).moved(0, RECOVERY) for name in SERVES)
        self.no_serve = during(record, Kind.EXPORTER_KILLED, Kind.EXPORTER_RESTARTED) | (one & other)
        self.cut = during(record, Kind.SERVERS_HIDDEN, Kind.MONITORING_CUT, Kind.PACKET_LOSS)
        self.serves_blind = self.no_serve | self.cut | during(record, *EXPORTER_BLIND)
        self.unseen = (self.leaderless | self.serves_blind).moved(0, RECOVERY)
        self.blind = self.mute | self.unseen
        self.undecided = starting | self.unseen
        """When the time to page does not run. `serve` keeps deciding while it cannot deliver."""
        self.serve_restarts = during(record, Kind.EXPORTER_KILLED, Kind.EXPORTER_RESTARTED, *ONE_SERVE_AWAY)
        self.both_stopped = self.prometheus_away & during(record, Kind.ALERTMANAGER_RESTARTED).moved(0, RESEND)
        """When Prometheus and Alertmanager both forgot the alerts of the rules."""


class GroupTruth:
    """The certain and the possible outages of one task group."""

    def __init__(self, record: Record, job: Job, group: Group, sight: Sight) -> None:
        self.job, self.group = job, group
        self.subject = Subject(JOB_DOWN, job.key, group.name)
        self._record = record
        self.lives = [life for life in record.lives if (life.job, life.group) == (job.key, group.name)]
        self.acts = [act for act in record.acts if self._concerns(act)]
        self._allocs: dict[str, list[Life]] = defaultdict(list)
        for life in sorted(self.lives, key=lambda life: life.start):
            self._allocs[life.alloc].append(life)
        self._away = away_clients(record)
        self._lost_with_leader = {} if job.disconnects else _lost_with_leader(record, sight)
        self._unseen, self._leaderless = sight.unseen, sight.leaderless
        self._any_away = union(self._away.values())
        self._unsure = self._unseen | self._any_away
        marked = Spans((mark.start - LOST_BEFORE, mark.end + RECOVERY) for mark in record.marks)
        self.blind = sight.blind | (marked if job.disconnects else Spans())
        """Periods in which the group need not page: Outrider is blind, or the allocations' status may be `unknown`."""
        self.undecided = sight.undecided | (marked if job.disconnects else Spans())
        self.alerts_off = Spans((act.made, act.undoing) for act in self.acts if act.kind is Kind.ALERTS_OFF)
        self.released = Spans((act.began, act.ended) for act in self.acts if act.kind in {*_UNWANTED, Kind.ALERTS_OFF})
        """When a person may have ended the group's alerts."""
        running = {alloc: self._running(alloc) for alloc in self._allocs}
        self._replacements = Replacements(job, group.tasks, self.lives, self.acts, running)
        self.serving = self._serving(running, self._failing(lambda act: (act.made, act.undoing)))
        """When the group served, judging only by its tasks."""
        self.certain = self._certain(
            {alloc: self._excused(alloc, LOST_BEFORE, sight.limits) for alloc in self._allocs},
            {alloc: self._excused(alloc, 0.0, sight.limits) for alloc in self._allocs},
            sight.limits,
        )
        # No limit excuses a false "resolved".
        answering = {alloc: self._answering(alloc) for alloc in self._allocs}
        self.unresolvable = self._certain(answering, answering, frozenset())
        """The certain outages during which a page must not resolve.

        They are not backdated, because Nomad reports tasks as running until it marks their client down. But the tasks
        of a client that answers nobody are no recovery.
        """
        self.possible = self._possible()

    @property
    def doubtful(self) -> Spans:
        """When the group may not have served, even during a grace period."""
        return Spans([(0.0, self._record.seconds)]) - self._surely_serving

    def was_away(self, start: float, end: float) -> bool:
        """Return whether any client was killed, paused or marked down between *start* and *end*."""
        return bool(self._any_away.within(start, end))

    def has_mass_crash(self, start: float, end: float) -> bool:
        """Return whether a task of the group crashed together with many jobs between *start* and *end*."""
        masses = Spans((act.began, act.ended) for act in self._record.acts if act.kind is Kind.MASS_CRASH)
        return any(masses.has(life.end) for life in self._crashes(start, end))

    def _concerns(self, act: Act) -> bool:
        is_of_group = act.kind in _OF_WHOLE_JOB or act.group == self.group.name
        return act.kind is Kind.DRAIN or (act.target == self.job.key and is_of_group)

    def _certain(self, serves: dict[str, Spans], recovers: dict[str, Spans], limits: frozenset[Limit]) -> list[Outage]:
        """Return the outages, given when each allocation counts as serving, and when it may count as a recovery."""
        failing = self._failing(lambda act: (act.made + CHECK_SECONDS, act.undoing))
        serving = self._serving(serves, failing) | self._unknown(serves)
        serving = serving.moved(0, _HANDOVER).moved(0, -_HANDOVER)
        # A group that broke before the monitoring started need not page.
        proof = self._surely_serving.within(self._record.watched, math.inf)
        # Nomad reports a dead client's tasks as running until it marks the client down. That time can look like a
        # recovery and end an outage.
        reported = self._serving(recovers, failing)
        serving |= Spans((start, start + STEADY - MARGIN) for start, end in reported if end - start >= STEADY)
        grace = self._grace_with_unread_check if Limit.UNREAD_CHECK in limits else self.most_grace
        return self._outages(self.released, proof, SERVED + MARGIN, serving, STEADY - MARGIN, grace)

    def _unknown(self, serves: dict[str, Spans]) -> Spans:
        """Limit 3: return when an allocation may have served on a disconnected client. Its checks have no result."""
        if not self.job.disconnects:
            return Spans()
        return union(spans & self._away.get(self._allocs[alloc][0].client, Spans()) for alloc, spans in serves.items())

    def _possible(self) -> list[Outage]:
        released = Spans((act.made, act.undoing) for act in self.acts if act.kind in _UNWANTED)
        running = union(self._maybe(alloc, 0.0) for alloc in self._allocs)
        return self._outages(
            released, running, SERVED - MARGIN, self._surely_serving, STEADY + MARGIN, self._least_grace
        )

    def _outages(
        self,
        released: Spans,
        proof: Spans,
        served: float,
        serving: Spans,
        steady: float,
        grace: Callable[[float], float],
    ) -> list[Outage]:
        """Return the gaps in *serving* as outages.

        Gaps count only after the group has worked, which takes an unbroken span of *served* seconds in *proof*.
        """
        found: list[Outage] = []
        for first, last in Spans([(0.0, self._record.seconds)]) - released:
            armed = next((start + served for start, end in proof.within(first, last) if end - start >= served), last)
            current: list[Outage] = []
            for start, end in Spans([(armed, last)]) - serving:
                until = min(end + steady, last)
                if current and start < current[-1].end:
                    before = current.pop()
                    current.append(Outage(before.stopped, before.start, until, before.down | Spans([(start, end)])))
                elif (begins := grace(start)) < end:
                    current.append(Outage(start, begins, until, Spans([(begins, end)])))
            found += current
        return found

    # Service.

    def _running(self, alloc: str) -> Spans:
        """Return when all main tasks of an allocation ran."""
        running = Spans([(0.0, math.inf)])
        for task in self.group.tasks:
            running &= Spans((life.start, life.end) for life in self._allocs[alloc] if life.task == task)
        return running

    def _marks(self, alloc: str) -> Spans:
        """Return when Nomad called the allocation's client down or disconnected."""
        first = self._allocs[alloc][0]
        marks = (mark for mark in self._record.marks if mark.client == first.client and mark.start > first.start)
        return Spans((mark.start, mark.end) for mark in marks)

    def _marked(self, alloc: str) -> float:
        """Return when Nomad gave the allocation up with its client.

        The client can return before the scheduler has done that. A returning client kills a lost allocation at once,
        so one that runs on was never lost.
        """
        lives = self._allocs[alloc]
        marks = self._marks(alloc)
        out_of_touch = marks | self._leaderless | self._away.get(lives[0].client, Spans())
        ended = max(life.end for life in lives)
        return next((start for start, end in marks if ended <= out_of_touch.after(end, _KILLED_WITHIN)), math.inf)

    def _maybe(self, alloc: str, lost_before: float) -> Spans:
        """Return when an allocation served, or when Nomad could not know that it had stopped."""
        running, marked = self._running(alloc), self._marked(alloc)
        away = self._away.get(self._allocs[alloc][0].client, Spans())
        unnoticed = Spans(span for span in away if running.within(span[0] - MARGIN, span[1]))
        if self.job.disconnects:
            return running | (unnoticed - Spans((mark.start, mark.end) for mark in self._record.marks))
        maybe = (running | unnoticed).within(0.0, marked - lost_before) - self._marks(alloc).moved(-lost_before, 0)
        if any(act.kind in _UNWANTED and act.made <= marked < act.undoing for act in self.acts):
            return maybe | running.within(0.0, marked)  # It ran until a person stopped it, so Nomad did not lose it.
        return maybe

    def _excused(self, alloc: str, lost_before: float, limits: frozenset[Limit]) -> Spans:
        """Return when an allocation counts as serving for the certain outages."""
        maybe, running = self._maybe(alloc, lost_before), self._running(alloc)
        if Limit.DEAD_CLIENT not in limits:
            return maybe & running
        return maybe - (self._lost_with_leader.get(self._allocs[alloc][0].client, Spans()) - running)

    def _answering(self, alloc: str) -> Spans:
        """Return when an allocation may count towards a recovery. `serve` needs a moment to notice a dead client."""
        excused = self._excused(alloc, 0.0, frozenset())
        if self.job.disconnects:
            return excused
        dead = surely_during(self._record, Kind.CLIENT_KILLED, target=self._allocs[alloc][0].client)
        return excused - (dead.moved(RECOVERY, 0) - self._running(alloc))

    def _waiting(self, alloc: str, *, is_sure: bool) -> Spans:
        """Return when an allocation was a canary that got no traffic: for certain, or possibly.

        A drain can replace a live allocation with one of the canary's release, which is live before the promotion.
        """
        live_at = self._record.live_at.get(alloc, math.inf)
        its = (act for act in self._previews(alloc) if act.undoing <= live_at)
        return Spans((act.began, act.undoing if is_sure else act.ended + _CHECK_LAG) for act in its)

    def _previews(self, alloc: str) -> list[Act]:
        """Return the steps in which the allocation's release waited for its promotion."""
        release = str(self._allocs[alloc][0].release)
        return [act for act in self.acts if act.kind is Kind.CANARY_WAITS and act.part == release]

    def _spared(self, alloc: str) -> Spans:
        """Return when `Witness.previewing` let the allocation pass its checks, whether or not it was a canary."""
        return Spans((act.began, act.ended) for act in self._previews(alloc))

    def _surely(self, alloc: str) -> Spans:
        """Return when an allocation served, and Nomad had no reason to doubt it."""
        away = self._away.get(self._allocs[alloc][0].client, Spans())
        if self.job.disconnects:
            # A process on a paused client lives on when Nomad stops its allocation.
            changes = Spans((act.began, act.ended + ROLLING) for act in self.acts if act.kind in REPLACING)
            # Such a client does not answer `serve` either, so its allocation may count as down.
            silent = during(self._record, *_CLIENT_AWAY, target=self._allocs[alloc][0].client).moved(0, RECOVERY)
            return self._running(alloc) - silent - Spans(span for span in away if changes.within(*span))
        doubted = away | self._marks(alloc).moved(-LOST_BEFORE - MARGIN, RECOVERY)
        return (self._running(alloc) - doubted).within(0.0, self._marked(alloc) - LOST_BEFORE - MARGIN)

    @cached_property
    def _surely_serving(self) -> Spans:
        lag = _CHECK_LAG if self.group.services else 0.0
        failing = self._failing(lambda act: (act.began, act.ended + lag))
        allocs = {each: self._surely(each).moved(lag, 0) - self._waiting(each, is_sure=False) for each in self._allocs}
        return self._serving(allocs, failing)

    def _failing(self, span: Callable[[Act], tuple[float, float]]) -> dict[str, Spans]:
        faults = [act for act in self.acts if act.kind in _UNREACHABLE]
        return {name: Spans(span(act) for act in faults if act.part == name) for name in self.group.services}

    def _serving(self, allocs: dict[str, Spans], failing: dict[str, Spans]) -> Spans:
        allocs = {alloc: spans - self._waiting(alloc, is_sure=True) for alloc, spans in allocs.items()}
        serving = union(allocs.values())
        for service, fails in failing.items():
            offering = (alloc for alloc in allocs if _offers(self._allocs[alloc][0].index, service))
            serving &= union(allocs[alloc] - (fails - self._spared(alloc)) for alloc in offering)
        return serving

    # Grace.

    def most_grace(self, stopped: float) -> float:
        """Return the latest end of the grace period for a service that stopped at *stopped*; without grace, *stopped*.

        An outage gets one grace period. A replacement that was stopped at its start does not begin a new outage,
        and neither does the crash loop of a slot that was broken before.
        """
        began = stopped
        for (_, earlier_end), (start, end) in reversed(list(pairwise(self.serving))):
            if end != began:
                continue
            has_crashed = any(self._crashes(end - SAME_MOMENT, end + SAME_MOMENT))
            is_crash = has_crashed and end - start < SERVED + MARGIN
            if is_crash or self._was_stopped_at_its_start(earlier_end, start, end):
                began = earlier_end
        crashes = self._crashes(began - SAME_MOMENT, stopped + SAME_MOMENT)
        if began == stopped or not all(self._replacements.is_in_broken_slot(life, began) for life in crashes):
            return self._most_grace_from(stopped)
        return max(stopped, self._most_grace_from(began))

    def _was_stopped_at_its_start(self, down_from: float, start: float, end: float) -> bool:
        """Return whether Outrider saw that the run from *start* to *end* was too short to be a success."""
        stopped = self._replacements.stopped_at(end)
        is_short = bool(stopped) and all(end - life.start < SERVED - MARGIN for life in stopped)
        is_seen = start - down_from >= MARGIN and not self._unsure.within(down_from - MARGIN, end)
        return is_short and end - start < SERVED - MARGIN and is_seen

    def _most_grace_from(self, stopped: float) -> float:
        is_away = self.was_away(stopped - MARGIN, stopped + _PLACED)
        early = _PLACED if is_away else 0.0
        is_replaced = any(act.began - early <= stopped <= act.ended + ROLLING for act in self._replacing())
        if not is_replaced or not (is_away or self._was_stopped(stopped)):
            return stopped
        limit = self.job.healthy_deadline + MARGIN
        # A replacement allocation cannot start its tasks while its client is away. It also waits while there is no
        # leader to ask about the previous allocation.
        is_held = is_away or bool(self._leaderless.within(stopped, stopped + _PLACED))
        end = stopped + _PLACED + limit * is_held
        starts = [start for start in self._starts(stopped - limit) if start < end]
        if not starts and not is_held:
            return stopped
        for start in self._starts(stopped - limit):
            if start < end:
                end = max(end, start + limit)
        # A later start counts only if Outrider may have taken the replacement before it for a success.
        if not is_held and not self._unsure.within(stopped, stopped + limit):
            end = min(end, stopped + limit)
        end = min(end, max(stopped, self._replacements.surely_failed(stopped, self._unsure)))
        # The process of a lost allocation may live on and crash, but it is not part of the group.
        crashes = (life for life in self._crashes(stopped, end) if life.end < self._marked(life.alloc))
        crashes = (life for life in crashes if not self._replacements.is_in_broken_slot(life, stopped))
        return min([end, *(life.end for life in crashes if life.task != SIDECAR)])

    def _grace_with_unread_check(self, time: float) -> float:
        """Return `most_grace`, extended if a failing check looks like the slow start of a replacement.

        Limit 4: checks have no history, so the two look alike in three cases. The check fails before it was seen to
        pass on the replacement. The allocation is replaced before the failure is read. Or the exporter is blind from
        before the page is due until the allocation is replaced.
        """
        is_check = any(act.kind in _UNREACHABLE and act.made + CHECK_SECONDS == time for act in self.acts)
        if not is_check:
            return self.most_grace(time)
        mains = [life for life in self.lives if self._is_main(life)]
        newest = max((life.start for life in mains if life.start < time < life.end), default=-math.inf)
        stops = [max((life.end for life in mains if life.end < time), default=time)] * (
            time - newest < _CHECK_LAG + MARGIN
        )
        stops += [life.end for life in mains if time < life.end < time + CHECK_SECONDS + 1 and not life.crashed]
        for start, end in self._unseen:
            if time - _CHECK_LAG < end and start < time + STEADY + MARGIN:
                stops += [life.end for life in mains if time - _CHECK_LAG < life.end < end and not life.crashed]
        return max([self.most_grace(time), *(until for stop in stops if (until := self.most_grace(stop)) > stop)])

    def _least_grace(self, stopped: float) -> float:
        """Return the earliest end of the grace period."""
        began = stopped
        for (_, earlier_end), (start, until) in reversed(list(pairwise(self._surely_serving))):
            if until == began and until - start < SERVED + MARGIN:
                began = earlier_end  # The run may have been too short to end the earlier gap.
        end = began + self.job.healthy_deadline - 2 * MARGIN
        is_sure = (
            self._was_stopped(stopped)
            and any(act.began <= stopped <= act.made + _PLACED for act in self._replacing())
            and any(start < stopped + 2 * MARGIN for start in self._starts(stopped))
            and not any(self._crashes(stopped - STEADY - MARGIN, stopped))
            and not self.was_away(stopped, end)
        )
        # The promise does not cover a replacement that is also stopped.
        ends = [life.end for life in self.lives if life.start > stopped and self._is_main(life)]
        ends += [life.end for life in self._crashes(stopped, end)]
        ends += [act.began for act in self.acts if act.kind in _UNREACHABLE and act.began > stopped]
        if not is_sure:
            return stopped
        failing = union(self._failing(lambda act: (act.began, act.ended + _CHECK_LAG)).values())
        working = {alloc: self._surely(alloc) - failing for alloc in self._allocs}
        ends.append(self._replacements.possibly_failed(stopped, self._any_away, working))
        return max(stopped, min([end, *ends]))

    def _replacing(self) -> Iterator[Act]:
        return (act for act in self.acts if act.kind in REPLACING)

    def _is_main(self, life: Life) -> bool:
        return life.task in self.group.tasks

    def _was_stopped(self, time: float) -> bool:
        return bool(self._replacements.stopped_at(time))

    def _starts(self, since: float) -> list[float]:
        """Return when allocations started their first task, from *since* on."""
        return sorted(lives[0].start for lives in self._allocs.values() if lives[0].start >= since)

    def _crashes(self, start: float, end: float) -> Iterator[Life]:
        return (life for life in self.lives if life.crashed and start <= life.end <= end)


def _offers(index: int, service: str) -> bool:
    return service != (REPLICA if index == 0 else PRIMARY)


def _lost_with_leader(record: Record, sight: Sight) -> dict[str, Spans]:
    """Return when each client that died together with the leader must count as lost, whatever Nomad lists."""
    servers = [act for act in record.acts if act.kind is Kind.SERVER_KILLED]
    leaders = [act.made for act in servers if sight.leaderless.within(act.began, act.made + _WRITE_GAP)]
    leaders += [act.made for act in record.acts if act.kind is Kind.LEADER_KILLED]
    # The promise includes the election that follows, but no other blindness.
    blind = (sight.serves_blind | during(record, *NO_QUORUM)).moved(0, RECOVERY)
    unnoticed = LOST_WITH_LEADER - promised(JOB_DOWN)
    lost: dict[str, Spans] = defaultdict(Spans)
    for act in record.acts:
        if act.kind is Kind.CLIENT_KILLED and any(abs(act.made - at) <= MARGIN for at in leaders):
            lost[act.target] |= Spans([(blind.after(act.made, unnoticed), act.ended + RECOVERY)])
    return dict(lost)


def away_clients(record: Record) -> dict[str, Spans]:
    """Return when each client with jobs could not report: killed, paused, cut off, or too slow for its heartbeats."""
    away: dict[str, Spans] = defaultdict(Spans)
    for client in CLIENTS:
        faults = during(record, *_CLIENT_AWAY, target=client) | during(record, Kind.CLIENTS_CUT).moved(0, _RECONNECT)
        away[client] = faults.moved(0, RECOVERY)
    for mark in record.marks:
        away[mark.client] |= Spans([(mark.start - LOST_BEFORE, mark.end + MARGIN)])
    return dict(away)
