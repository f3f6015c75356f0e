"""Turns the observed facts and the received messages of a story into the input of the judge."""

import math
from dataclasses import replace

from tests.drill.judge import reading
from tests.drill.judge.allowances import DELIVERY, MARGIN, RECOVERY, STEADY, Terms, of_job
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import JOB_DOWN, Outage, Subject, SubjectTruth, Truth
from tests.drill.promises import AFTER_MARKED_SECONDS, PROMISES
from tests.drill.randomized import terms
from tests.drill.randomized.margins import SERVED
from tests.stories.cluster import NAMESPACE
from tests.stories.events import Kind
from tests.stories.limits import WITHOUT_STATE_SECONDS
from tests.stories.observer import Fact

QUORUM, AT_RISK, MANY_CLIENTS = map(Subject, ("NomadQuorumLost", "NomadQuorumAtRisk", "NomadManyClientsDown"))
_SUBJECTS = {subject.topic: subject for subject in (QUORUM, AT_RISK, MANY_CLIENTS)} | {"NomadNoLeader": QUORUM}
CHECK_SECONDS = 5.0
RELAPSE_SECONDS = 120.0
CATALOG_SECONDS = 40.0
PROBED_SECONDS = 100.0
"""Limit 3: `serve` finds a dead client within this time, even if Nomad does not mark it."""
PLANNED_GAP_SECONDS = 10.0
CRASHES_ON_RECORD = 4
"""Each crash takes three of the ten events."""


def subject_of(job):
    return Subject(JOB_DOWN, f"{NAMESPACE}/{job}", "g")


def truth_of(cluster, observer, limits):
    jobs = [_JobHistory(name, cluster, observer, limits).truth() for name in cluster.services]
    return Truth(
        subjects=[*jobs, _of_quorum(observer, limits), _of_risk(observer, limits), _of_clients(observer, limits)],
        end=observer.now,
        restarts=limits.restarts,
        repeating=limits.split | limits.forgetting,
        doubted=Spans((stopped - DELIVERY, stopped) for stopped, _ in observer.when(Kind.ALERTMANAGER_STOPS)),
        unconfirmed=limits.unconfirmed,
    )


def notification_of(message, jobs, began):
    """Read the text. The alerts only say which of the cluster's subjects it is about, and whether it is shared."""
    title, _, text = message.text.partition("\n")
    is_shared = any(alert.get("together") for alert in message.alerts)
    keys = [subject_of(job).name for job in jobs]
    notification = reading.read(message.at - began, message.key, title, text, keys, is_shared=is_shared)
    if text.startswith(("Job ", "Client")):
        notification = replace(notification, others=notification.others | {"its cause"})  # That keeps it open too.
    lead = reading.alert_of(text)
    is_other_page = notification.is_page and not notification.down
    led = {_SUBJECTS.get(lead, Subject(lead))} if lead in _SUBJECTS or is_other_page else set()
    ended = {_SUBJECTS.get(alert.get("alertname")) for alert in message.alerts if not alert.is_firing} - {None}
    if notification.is_end:
        return replace(notification, over=notification.over | led | ended)
    return replace(
        notification, down=notification.down | led, over=notification.over | (ended - led), has_other_reason=False
    )


def _within(alert):
    return PROMISES[alert].of(servers=3, has_serve=True)


def _of_quorum(observer, limits):
    """A `serve` that reaches no agent may page too."""
    no_leader = Spans((start, end) for start, end in observer.when(Fact.NO_LEADER) if end - start > MARGIN)
    possible = no_leader | observer.when(Fact.NO_QUORUM) | observer.when(Kind.CUT_FROM_NOMAD)
    return SubjectTruth(
        subject=QUORUM,
        terms=Terms(within=_within(QUORUM.topic)),
        certain=terms.outages(observer.when(Fact.NO_QUORUM)),
        unresolvable=terms.outages(observer.when(Fact.NO_QUORUM) - limits.split),
        possible=terms.outages(possible),
        obstacles=limits.of_quorum(),
    )


def _of_risk(observer, limits):
    """A server's silence covers only that server's absence."""
    down = observer.when(Fact.SERVER_DOWN)
    servers = observer.names(Fact.SERVER_DOWN)
    unsilenced = union(
        observer.when(Fact.SERVER_DOWN, each) - observer.when(Kind.SILENCE_SERVER, each) for each in servers
    )
    silences = observer.when(Kind.SILENCE_SERVER)
    obstacles = limits.of_jobs(silenced=silences - unsilenced, muted=silences)
    # The page about the quorum inhibits this warning. Alertmanager then drops its end, as it does in a silence.
    inhibited = (observer.when(Fact.NO_QUORUM) | observer.when(Kind.CUT_FROM_NOMAD)).moved(0, STEADY + STEADY)
    # Limit 1: a start of `serve` begins the wait of this warning again.
    restarted = (limits.restarts & obstacles.blind).moved(-_within(AT_RISK.topic), 0)
    return SubjectTruth(
        subject=AT_RISK,
        terms=Terms(within=_within(AT_RISK.topic)),
        certain=terms.outages(down - inhibited - restarted),
        unresolvable=terms.outages(down - inhibited),
        possible=terms.outages(down),
        obstacles=replace(
            obstacles,
            blind=obstacles.blind | inhibited,
            # A warning that could not be sent before the quorum was lost says less than that page.
            dropping=obstacles.dropping | observer.when(Fact.NO_QUORUM),
            losing_ends=obstacles.losing_ends | inhibited,
        ),
    )


def _of_clients(observer, limits):
    """Limit 12: without its state, `serve` only warns of clients that are already down."""
    marked = Spans(span for span in observer.when(Fact.DOZEN_MARKED) if not limits.without_state.within(*span))
    return SubjectTruth(
        subject=MANY_CLIENTS,
        terms=Terms(within=AFTER_MARKED_SECONDS),
        certain=terms.outages(marked),
        possible=terms.outages(observer.when(Fact.CLIENTS_AWAY)),
        obstacles=limits.of_jobs(MANY_CLIENTS.topic),
    )


class _JobHistory:
    """Finds the certain and the possible outages of one job."""

    def __init__(self, name, cluster, observer, limits):
        self._name, self._observer, self._limits = name, observer, limits
        self._wanted, self._serving = self._when(Fact.WANTED), self._when(Fact.SERVES)
        planned = self._planned_gaps([at - observer.began for job, at in cluster.restarted if job == name])
        self._serving |= planned
        self._failed_restarts = self._before_failed_starts(planned)
        self._replaced = [(at - observer.began, grace) for job, at, grace in cluster.replaced if job == name]
        self._promoted = [at - observer.began for job, at in cluster.promoted if job == name]
        self._scaled_in = [at - observer.began for job, at in cluster.scaled_in if job == name]
        self._was_forgotten_by_nomad = name in cluster.forgotten
        needed = cluster.services[name].needs
        matching = self._when(Kind.SILENCE_JOB) | observer.when(Kind.SILENCE_JOB, needed)
        self._obstacles = limits.of_jobs(name, silenced=self._silenced(needed), muted=matching)
        self._blind = self._obstacles.blind

    def _when(self, fact):
        return self._observer.when(fact, self._name)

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
        certain = self._certain()
        split = self._limits.split
        return SubjectTruth(
            subject=subject_of(self._name),
            terms=of_job(_within(JOB_DOWN)),
            certain=[outage for outage in certain if not self._is_excused(outage)],
            unresolvable=[outage for outage in certain if not split.within(outage.start, outage.end)],
            possible=self._possible(),
            recorded=self._recorded(),
            released=Spans([(0.0, self._observer.now)]) - self._wanted,
            obstacles=self._obstacles,
        )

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

    def _is_excused(self, outage):
        excuses = (
            self._may_look_like_a_repeat,
            self._may_seem_never_to_have_worked,
            self._was_acknowledged_unsent,
            self._has_left_no_trace,
        )
        return any(excuse(outage) for excuse in excuses)

    def _has_left_no_trace(self, outage):
        """Limit 12: Nomad has lost the job, and `serve` has lost the state that knew of it before its page was due."""
        due = self._blind.after(outage.start, _within(JOB_DOWN))
        return self._was_forgotten_by_nomad and bool(
            (self._limits.without_state & self._blind).within(outage.start, due)
        )

    def _was_acknowledged_unsent(self, outage):
        """Limit 8: a person has seen the job on the incident's page, and acknowledged it while the receiver failed."""
        answers = [at for at, _ in self._observer.when(Kind.ACKNOWLEDGE) if outage.start + STEADY <= at <= outage.end]
        failing = (span for span in self._obstacles.held if span[0] <= outage.start + _within(JOB_DOWN))
        return any(start <= at <= end for start, end in failing for at in answers)

    def _may_seem_never_to_have_worked(self, outage):
        """Limit 12: without its state, `serve` may find no proof that a job's second version has worked."""
        is_replaced = any(0.0 < at < outage.start for at, _ in (*self._replaced, *self._wanted))
        return is_replaced and self._limits.state_lost.moved(0, WITHOUT_STATE_SECONDS).has(outage.start)

    def _may_look_like_a_repeat(self, outage):
        """Limit 8: a silence has hidden the end of an outage, and the job fails again within two minutes."""
        recent = Spans([(outage.start - RELAPSE_SECONDS, outage.start)]) & self._obstacles.losing_ends
        earlier = (each for each in self._possible() if each.down and each.stopped < outage.start)
        ended = (Spans([(each.down.within(0.0, outage.start).end, each.end + STEADY)]) for each in earlier)
        return self._limits.has_alertmanager and bool(recent & union(ended))

    def _silenced(self, needed):
        """The silence of a needed job covers this one until Outrider has watched that job work for a minute."""
        silenced = self._when(Kind.SILENCE_JOB)
        if needed:
            down = Spans([(0.0, math.inf)]) - self._observer.when(Fact.SERVES, needed)
            blind = self._limits.of_jobs().blind
            following = Spans(
                (start, self._seen_down(blind.after(end, 2 * STEADY + MARGIN), blind)) for start, end in down
            )
            silenced |= self._observer.when(Kind.SILENCE_JOB, needed) & following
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
            self._observer.when(Fact.NO_QUORUM) | self._when(Fact.ON_DEAD_CLIENT) | self._when(Fact.ON_CUT_CLIENT)
        )
        armed = min((*served, *(start for start, _ in unreported & self._wanted)), default=math.inf)
        outages = []
        for first, last in self._wanted:
            gaps = Spans([(first, last)]) - (self._serving - self._failed_restarts)
            harmless = Spans(gap for gap in gaps if gap[1] <= armed or self._is_planned(*gap))
            outages += [Outage(start, end, min(self._surely_steady(end), last), Spans()) for start, end in harmless]
            outages += [_with_breaks(each, unreported) for each in _joined(gaps - harmless, self._surely_steady, last)]
        # Limit 4: a promoted canary counts as serving only when the catalog is next read.
        outages += [Outage(at, at + CATALOG_SECONDS, at + CATALOG_SECONDS, Spans()) for at in self._promoted]
        return sorted(outages, key=lambda outage: outage.stopped)

    def _surely_steady(self, since):
        return self._blind.after(since, STEADY + MARGIN + CHECK_SECONDS)

    def _is_planned(self, start, end):
        is_replaced = any(at <= start and end <= at + grace - MARGIN * (grace > MARGIN) for at, grace in self._replaced)
        faults = Spans((first, self._surely_steady(last + 15.0)) for first, last in self._when(Fact.HAS_FAULT))
        return is_replaced and not faults.within(start, self._surely_steady(end))


def _with_breaks(outage, unreported):
    """Limit 3: a crash loop looks like a recovery while its client cannot report. The outage may still page."""
    later = Spans((start + 1.0, end) for start, end in unreported if start >= outage.start + STEADY - MARGIN)
    return replace(outage, unreported=later)


def _joined(down, steady_at, last):
    """Return the outages. Each lasts from a gap until the service is steady, or until *last*."""
    lasting = Spans((start, min(steady_at(end), last)) for start, end in down)
    return [Outage(start, start, end, down.within(start, end)) for start, end in lasting]
