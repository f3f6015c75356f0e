"""Turns the observed facts of a story into the truth about each subject."""

import math
from dataclasses import replace

from tests.drill.judge.allowances import MARGIN, RECOVERY, STEADY, Terms, of_job
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import CLIENT, JOB_DOWN, WARNING, Outage, Subject, SubjectTruth, Truth
from tests.drill.promises import AFTER_MARKED_SECONDS, PROMISES
from tests.drill.randomized import terms
from tests.drill.randomized.margins import SERVED
from tests.stories.cluster import LAG_SECONDS, NAMESPACE, OF_TEAM
from tests.stories.events import Kind
from tests.stories.observer import Fact
from tests.stories.record import OPERATORS
from tests.stories.routes import OWN_INTERVAL_SECONDS, is_own_route
from tests.telemetry.recovery.region import DAY

QUORUM, AT_RISK, MANY_CLIENTS = map(Subject, ("NomadQuorumLost", "NomadQuorumAtRisk", "NomadManyClientsDown"))
CHECK_SECONDS = 5.0
CATALOG_SECONDS = 40.0
PROBED_SECONDS = 100.0
"""Limit 3: `serve` finds a dead client within this time, even if Nomad does not mark it."""
MARKED_SECONDS = 15.0
"""After a client is back, Nomad and `serve` need this long to know that."""
OVERRULED_SECONDS = 45.0
"""The fall-back waits while a `serve` overrules it. One that cannot send stops doing so within this time."""
PLANNED_GAP_SECONDS = 10.0
CRASHES_ON_RECORD = 4
"""Each crash takes three of the ten events."""


def subject_of(job):
    return Subject(JOB_DOWN, f"{NAMESPACE}/{job}", "g")


def truth_of(record, troubles, audience):
    """Every audience has the same outages, but must be notified only of its own."""
    jobs = {name: _JobHistory(name, record, troubles, audience).truth() for name in record.needs}
    cluster = [_of_quorum(record, troubles), _of_risk(record, troubles), _of_many_clients(record, troubles)]
    subjects = [
        *(truth if _gets(audience, name, record.plan) else _unowed(truth) for name, truth in jobs.items()),
        *(truth if audience == OPERATORS else _unowed(truth) for truth in cluster),
        _of_blindness(record, troubles),
        *(_of_warnings(record, name, truth) for name, truth in jobs.items()),
        *(_of_client(record, troubles, name) for name in record.names(Fact.CLIENT_AWAY)),
    ]
    if is_own_route(record.plan, audience):
        subjects = [replace(each, terms=_on_own_route(each.terms)) for each in subjects]
    return Truth(
        subjects=subjects,
        end=record.end,
        restarts=troubles.restarts,
        mishaps=troubles.mishaps(),
        has_paced_updates=not record.has_alertmanager,
        has_calm_end=True,
    )


def truth_of_fall_back(record, troubles):
    """Prometheus pages for a lost quorum, whatever has happened to `serve`."""
    within = PROMISES[QUORUM.topic].of(servers=3, has_serve=False) + OVERRULED_SECONDS
    quorum = replace(_of_quorum(record, troubles), terms=Terms(within=within), obstacles=troubles.of_fall_back())
    if is_own_route(record.plan, OPERATORS):
        quorum = replace(quorum, terms=_on_own_route(quorum.terms))
    return Truth(subjects=[quorum], end=record.end)


def _gets(audience, job, plan):
    if audience == OPERATORS:
        return job not in OF_TEAM or not is_own_route(plan, OPERATORS)
    return job in OF_TEAM


def _unowed(truth):
    return replace(truth, certain=(), unresolvable=truth.unresolvable or truth.certain)


def _on_own_route(promised):
    return replace(promised, interval=OWN_INTERVAL_SECONDS)


def _within(alert):
    return PROMISES[alert].of(servers=3, has_serve=True)


def _with(obstacles, **more):
    return replace(obstacles, **{name: getattr(obstacles, name) | spans for name, spans in more.items()})


def _with_silences(obstacles, record, silences, turn_seconds=0.0):
    """Only a silence in Alertmanager holds ends back. After it, a message waits *turn_seconds* for its group."""
    silences = silences.moved(0, MARGIN + (turn_seconds if record.has_alertmanager else 0.0))
    return _with(obstacles, muted=silences, silenced=silences if record.has_alertmanager else Spans())


def _quiet(record, name):
    return record.when_any((Fact.QUIET, Fact.QUIET_FROM_START), name).moved(0, RECOVERY)


def _of_quorum(record, troubles):
    """A `serve` that reaches no agent may page too."""
    no_leader = Spans((start, end) for start, end in record.when(Fact.NO_LEADER) if end - start > MARGIN)
    possible = no_leader | record.when(Fact.NO_QUORUM) | record.when(Kind.CUT_FROM_NOMAD)
    return SubjectTruth(
        subject=QUORUM,
        terms=Terms(within=_within(QUORUM.topic), is_page=True),
        certain=terms.outages(record.when(Fact.NO_QUORUM)),
        possible=terms.outages(possible),
        obstacles=troubles.of_quorum(),
    )


def _of_risk(record, troubles):
    """A server's silence covers only that server's absence."""
    down = record.when(Fact.SERVER_DOWN)
    servers = record.names(Fact.SERVER_DOWN)
    unsilenced = union(record.when(Fact.SERVER_DOWN, each) - record.when(Kind.SILENCE_SERVER, each) for each in servers)
    silences = record.when(Kind.SILENCE_SERVER) - unsilenced
    obstacles = _with_silences(troubles.of_jobs(), record, silences, terms.GROUP_INTERVAL)
    # The page about the quorum inhibits this warning.
    inhibited = (record.when(Fact.NO_QUORUM) | record.when(Kind.CUT_FROM_NOMAD)).moved(0, STEADY + STEADY)
    # A stop of `serve` that is longer than the wait of this warning begins that wait again.
    restarted = (troubles.restarts & obstacles.blind).moved(-_within(AT_RISK.topic), 0)
    return SubjectTruth(
        subject=AT_RISK,
        terms=Terms(within=_within(AT_RISK.topic)),
        certain=terms.outages(down - inhibited - restarted),
        unresolvable=terms.outages(down - inhibited),
        possible=terms.outages(down),
        obstacles=_with(obstacles, blind=inhibited, muted=record.when(Fact.NO_QUORUM) | _quiet(record, AT_RISK.topic)),
    )


def _of_many_clients(record, troubles):
    """Limit 8: without its state, `serve` only warns of clients that are already down."""
    marked = record.when(Fact.DOZEN_MARKED)
    unproven = Spans((start, end + MARGIN) for start, end in marked if troubles.emptied.within(start, end))
    return SubjectTruth(
        subject=MANY_CLIENTS,
        terms=Terms(within=AFTER_MARKED_SECONDS, is_page=True),
        certain=terms.outages(marked),
        possible=terms.outages(record.when(Fact.CLIENTS_AWAY)),
        joined=record.when(Fact.JOINED, MANY_CLIENTS.topic),
        obstacles=_with(troubles.of_jobs(MANY_CLIENTS.topic), muted=unproven | _quiet(record, MANY_CLIENTS.topic)),
    )


def _of_client(record, troubles, name):
    """A message may blame it. It need not."""
    away = Spans(
        (start, troubles.blind.after(end, MARKED_SECONDS)) for start, end in record.when(Fact.CLIENT_AWAY, name)
    )
    # docs/on-call/ends.md: the end of this warning waits for the page about many clients, which inhibits it.
    inhibited = record.when(Fact.DOZEN_MARKED)
    return SubjectTruth(
        subject=Subject(CLIENT, name),
        terms=Terms(within=PROBED_SECONDS),
        possible=terms.outages(away),
        obstacles=_with(troubles.of_jobs(), silenced=inhibited),
    )


def _of_blindness(record, troubles):
    """The checks on a client that is away cannot be read. A clock that was set back is reported for a long time."""
    away, set_back = record.when(Fact.CLIENT_AWAY).moved(0, MARKED_SECONDS), record.when(Kind.CLOCK_WRONG).moved(0, DAY)
    return SubjectTruth(
        subject=Subject("OutriderJobsUnwatched"),
        terms=Terms(within=math.inf),
        possible=terms.outages(troubles.hindered | away | set_back),
        obstacles=troubles.of_jobs(),
    )


def _of_warnings(record, name, job):
    """Any warning about a job may begin with an outage or a restart, and last as long as a flapping page."""
    restarts = [(at, at + STEADY) for restarted, at in record.restarted if restarted == name]
    troubles = (*restarts, *((each.stopped, each.end) for each in job.possible))
    spans = Spans((start, job.obstacles.blind.after(end, job.terms.flapping)) for start, end in troubles)
    return SubjectTruth(
        subject=Subject(WARNING, job.subject.name),
        terms=Terms(within=math.inf),
        possible=terms.outages(spans),
        obstacles=job.obstacles,
    )


class _JobHistory:
    """Finds the certain and the possible outages of one job, and what may keep them from *audience*."""

    def __init__(self, name, record, troubles, audience):
        self._name, self._record, self._troubles, self._audience = name, record, troubles, audience
        self._wanted, self._serving = self._when(Fact.WANTED), self._when(Fact.SERVES)
        planned = self._planned_gaps([at for job, at in record.restarted if job == name])
        self._serving |= planned
        self._failed_restarts = self._before_failed_starts(planned)
        self._replaced = [(at, grace) for job, at, grace in record.replaced if job == name]
        self._promoted = [at for job, at in record.promoted if job == name]
        self._scaled_in = [at for job, at in record.scaled_in if job == name]
        self._blind = troubles.blind | self._when(Fact.ON_SLOW_CLIENT)

    def _when(self, fact):
        return self._record.when(fact, self._name)

    def _planned_gaps(self, restarts):
        """A run goes on across the short gap of a restart that the job file asks for."""
        faults = self._when(Fact.HAS_FAULT)
        gaps = ((start, end) for start, end in self._wanted - self._serving if end - start <= PLANNED_GAP_SECONDS)
        planned = (gap for gap in gaps if any(abs(at - gap[0]) <= MARGIN for at in restarts))
        return Spans(gap for gap in planned if not faults.within(*gap))

    def _before_failed_starts(self, gaps):
        """A task that fails at its start has not worked, so its outage may count from the restart."""
        faults = self._when(Fact.HAS_FAULT)
        return Spans((start, end) for start, end in gaps if faults.within(end, end + SERVED))

    def truth(self):
        return SubjectTruth(
            subject=subject_of(self._name),
            terms=replace(of_job(_within(JOB_DOWN)), is_page=True),
            certain=self._certain(),
            possible=self._possible(),
            recorded=self._recorded(),
            released=self._record.whole - self._wanted,
            joined=self._when(Fact.JOINED),
            obstacles=self._obstacles(),
        )

    def _obstacles(self):
        """A quiet hour keeps no first page from the team of a job that joins."""
        record = self._record
        is_for_all = self._audience == OPERATORS
        quiet = _quiet(record, self._name) if is_for_all else self._when(Fact.QUIET_FROM_START).moved(0, RECOVERY)
        obstacles = _with(self._troubles.of_jobs(self._name), blind=self._blind, muted=quiet | self._unproven())
        return _with_silences(obstacles, record, self._silenced())

    def _unproven(self):
        """Limit 8: without its state, `serve` knows no job that Nomad has lost, nor that an earlier version has worked."""
        changes = [at for at, _ in (*self._replaced, *self._wanted) if at > 0.0]
        is_lost = self._name in self._record.forgotten
        losses = (start for start, end in self._troubles.emptied if is_lost or any(at < end for at in changes))
        return Spans((start, self._seen_serving(start)) for start in losses)

    def _recorded(self):
        """Limit 1: only a task that has failed leaves events. A check does not, and neither does a silent client."""
        without_events = (
            self._when(Fact.FAILS_CHECKS) | self._when(Fact.ON_DEAD_CLIENT) | self._when(Fact.ON_CUT_CLIENT)
        )
        # Nomad keeps ten events. Those of a stop, or of later crashes, push out the crashes that nobody has read yet.
        stops = [*(at for at, _ in self._replaced), *self._scaled_in]
        displaced = Spans((start, at) for start, end in self._blind for at in stops if start < at < end)
        crashes = self._when(Fact.CRASHES)
        for start, end in self._blind:
            displaced |= Spans(list(crashes.within(start, end - RECOVERY))[:-CRASHES_ON_RECORD])
        return crashes - self._serving - without_events - displaced

    def _silenced(self):
        """The silence of a needed job covers this one until Outrider has watched that job work for a minute."""
        record, needed = self._record, self._record.needs[self._name]
        silenced = record.when_any((Kind.SILENCE_JOB, Kind.SILENCE_BY_HAND), self._name)
        if needed:
            down, blind = record.whole - record.when(Fact.SERVES, needed), self._troubles.blind
            following = Spans(
                (start, self._seen_down(blind.after(end, 2 * STEADY + MARGIN), blind)) for start, end in down
            )
            silenced |= record.when(Kind.SILENCE_JOB, needed) & following
        return silenced

    def _seen_down(self, since, blind):
        """Only a job that Outrider sees down has outlasted its cause. One that serves may be recovering."""
        recovered = blind.after(since, STEADY)
        seen = (self._wanted - self._serving - blind).within(since, recovered)
        return next((start for start, _ in seen), recovered)

    def _certain(self):
        dead = self._when(Fact.ON_DEAD_CLIENT)
        unnoticed = Spans((start, min(end, self._blind.after(start, PROBED_SECONDS))) for start, end in dead)
        unread = Spans((start, min(end, start + CHECK_SECONDS)) for start, end in self._when(Fact.FAILS_CHECKS))
        # Limit 4: a check that fails while Outrider cannot see counts from the next read.
        unseen = (span for span in self._when(Fact.FAILS_CHECKS) if self._blind.has(span[0]))
        unread |= Spans((start, min(end, self._blind.after(start, CHECK_SECONDS))) for start, end in unseen)
        doubtful = unnoticed | self._when(Fact.ON_CUT_CLIENT) | unread | self._graces()
        doubtful |= Spans((at, at + CATALOG_SECONDS) for at in self._promoted)
        outages = []
        for first, last in self._wanted:
            down = Spans([(self._seen_serving(first), last)]) - self._serving - doubtful
            outages += _joined(down, lambda end: end + STEADY - MARGIN, last)
        return outages

    def _seen_serving(self, since):
        """Return when Outrider had watched the job serve for long enough to count on it."""
        watched = (self._serving - self._blind).within(since, math.inf)
        seconds = SERVED + MARGIN + CHECK_SECONDS
        return next((start + seconds for start, end in watched if end - start >= seconds), math.inf)

    def _graces(self):
        return Spans((at, min(at + grace + MARGIN, self._seen_serving(at + 1.0))) for at, grace in self._replaced)

    def _possible(self):
        """A job that has never served, and a healthy replacement, are down. But they must not page."""
        served = (start + SERVED - MARGIN for start, end in self._serving if end - start >= SERVED - MARGIN)
        # Limit 3: while its client cannot report, Nomad lists a task as running.
        unreported = (
            self._record.when(Fact.NO_QUORUM) | self._when(Fact.ON_DEAD_CLIENT) | self._when(Fact.ON_CUT_CLIENT)
        )
        armed = min((*served, *(start for start, _ in unreported & self._wanted)), default=math.inf)
        outages = []
        for first, last in self._wanted:
            gaps = Spans([(first, last)]) - (self._serving - self._failed_restarts)
            harmless = Spans(gap for gap in gaps if gap[1] <= armed or self._is_planned(*gap))
            outages += [Outage(start, end, min(self._surely_steady(end), last), Spans()) for start, end in harmless]
            outages += _joined(gaps - harmless, self._surely_steady, last)
        # Limit 4: a promoted canary counts as serving only when the catalog is next read.
        outages += [Outage(at, at + CATALOG_SECONDS, at + CATALOG_SECONDS, Spans()) for at in self._promoted]
        # Limit 3: a task counts as down until its client has reported its start.
        breaks = (self._wanted - self._when(Fact.SERVES)) & self._when(Fact.ON_SLOW_CLIENT)
        outages += _joined(breaks.moved(0, LAG_SECONDS), self._surely_steady, math.inf)
        return sorted(outages, key=lambda outage: outage.stopped)

    def _surely_steady(self, since):
        return self._blind.after(since, STEADY + MARGIN + CHECK_SECONDS)

    def _is_planned(self, start, end):
        is_replaced = any(at <= start and end <= at + grace - MARGIN * (grace > MARGIN) for at, grace in self._replaced)
        faults = Spans((first, self._surely_steady(last + 15.0)) for first, last in self._when(Fact.HAS_FAULT))
        return is_replaced and not faults.within(start, self._surely_steady(end))


def _joined(down, steady_at, last):
    """Return the outages. Each lasts from a gap until the service is steady, or until *last*."""
    lasting = Spans((start, min(steady_at(end), last)) for start, end in down)
    return [Outage(start, start, end, down.within(start, end)) for start, end in lasting]
