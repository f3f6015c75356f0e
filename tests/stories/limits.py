"""Finds when the numbered limits of docs/reference/alerts.md applied in a story."""

import math
from functools import reduce
from operator import and_

from tests.drill.judge.allowances import COPY_PAUSE, RECOVERY
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import Obstacles
from tests.stories.events import Kind, Setup
from tests.stories.observer import Fact
from tests.telemetry.recovery.person import Mood

BOOT_SECONDS = 120.0
""""Other set-ups": a `serve` that has seen no leader since its start waits this long."""
WITHOUT_STATE_SECONDS = 45.0
"""docs/reference/serve.md, "A start without state"."""
RETRY_SECONDS = 10.0
"""A message that was refused is tried again every 5 s, and takes turns with those of other incidents."""
ANSWER_SECONDS = 60.0
GROUP_INTERVAL_SECONDS = 13.0
_NEVER = Spans()
_DELIVERING = {Mood.REFUSES_LINKS, Mood.POINTS_TO_RESULT}
_UNCONFIRMED = {Mood.HANGS, Mood.IS_SLOW, Mood.POINTS_TO_RESULT}


class Limits:
    """*company* has, for each job, the jobs and alerts that have shared an incident with it."""

    def __init__(self, observer, setup, serves, company):
        self._observer, self._is_notifying, self._company = observer, setup is Setup.NOTIFY, company
        self.has_alertmanager = not self._is_notifying
        when = observer.when
        self._serves = serves
        self.stopped = {serve: when(Kind.SERVE_STOPS, serve) | when(Kind.STATE_LOST, serve) for serve in serves}
        self._state_lost = {serve: self._from_loss_to_start(serve) for serve in serves}
        self.state_lost = union(self._state_lost.values())
        self.restarts = union(self.stopped.values())
        self.split = when(Kind.PEERS_SPLIT).moved(0, RECOVERY)
        self.without_state = self._without_state()
        self.forgetting = self._forgetting()

    def of_jobs(self, job="", silenced=_NEVER, muted=_NEVER):
        """*silenced* is when a silence covered the outage, and *muted* when one may have matched its alert."""
        return self._obstacles(self._blind_to_jobs(), job, silenced, muted)

    def _blind_to_jobs(self):
        shared = self._observer.when(Fact.NO_LEADER) | self._observer.when(Kind.TOKEN_DENIED)
        return {serve: (self._unseeing(serve) | shared).moved(0, RECOVERY) for serve in self._serves}

    def of_quorum(self):
        no_leader = self._observer.when(Fact.NO_LEADER)
        blind = {}
        for serve in self._serves:
            unseeing = self._unseeing(serve).moved(0, RECOVERY)
            starts = [back for _, back in self.stopped[serve]]
            booting = Spans(
                (back, min(back + BOOT_SECONDS, end))
                for back in starts
                for start, end in no_leader
                if start <= unseeing.after(back, 0.0) and back < end
            )
            blind[serve] = unseeing | booting
        return self._obstacles(blind, "", _NEVER, _NEVER)

    @property
    def unconfirmed(self):
        return union(spans for mood, _, spans in self._moods() if mood in _UNCONFIRMED)

    def _from_loss_to_start(self, serve):
        """Another stop may keep the process away for longer than the event that takes its state."""
        losses = self._observer.when(Kind.STATE_LOST, serve)
        return Spans((start, self.stopped[serve].after(start, 0.001)) for start, _ in losses)

    def _unseeing(self, serve):
        when = self._observer.when
        without_state = self._state_lost[serve].moved(0, WITHOUT_STATE_SECONDS - RECOVERY)
        return self.stopped[serve] | without_state | when(Kind.CUT_FROM_NOMAD, serve)

    def _obstacles(self, blind_of, job, silenced, muted):
        """One `serve` is enough, if it both sees and reaches Alertmanager."""
        when = self._observer.when
        blind = reduce(and_, blind_of.values())
        cut = {serve: when(Kind.CUT_FROM_ALERTMANAGER, serve).moved(0, RECOVERY) for serve in self._serves}
        useless = reduce(and_, (blind_of[serve] | cut[serve] for serve in self._serves))
        failing = self._failing(job)
        held = Spans() if self._is_notifying else failing
        # Only the process that has seen an outage can report it after its end.
        away = self.restarts if len(self._serves) > 1 else _NEVER
        return Obstacles(
            blind=blind,
            undelivered=(useless - blind) | when(Kind.ALERTMANAGER_STOPS).moved(0, RECOVERY) | failing,
            held=held,
            dropping=held | self.without_state | (away & union(cut.values())),
            losing_ends=self.forgetting | self._acknowledged(held) | (_NEVER if self._is_notifying else muted),
            silenced=silenced,
        )

    def _acknowledged(self, held):
        """Limit 8: return when Alertmanager's receiver failed, and an acknowledgement silenced the updates that waited."""
        answered = self._observer.when(Kind.ACKNOWLEDGE)
        return Spans(span for span in held if answered.within(*span))

    def _failing(self, job):
        """Return when the service took no message about *job*, with the pause before the next attempt."""
        failing = Spans()
        for mood, about, spans in self._moods():
            if mood in _DELIVERING or (about and job not in {about, *self._company[about]}):
                continue
            if not self._is_notifying:
                failing |= spans.moved(0, GROUP_INTERVAL_SECONDS)
            elif mood in _UNCONFIRMED:
                pauses = ((start, end, max(COPY_PAUSE, end - start + ANSWER_SECONDS)) for start, end in spans)
                failing |= Spans((start, end + ANSWER_SECONDS + pause) for start, end, pause in pauses)
            else:
                failing |= spans.moved(0, RETRY_SECONDS)
        return failing

    def _moods(self):
        for target in self._observer.names(Kind.SERVICE_FAILS):
            mood, _, about = target.partition(" ")
            yield Mood[mood], about, self._observer.when(Kind.SERVICE_FAILS, target)

    def _without_state(self):
        """Limit 12: a start with a lost or outdated state."""
        when = self._observer.when
        starts = self.state_lost
        for serve in self._serves:
            for filled, freed in when(Kind.DISK_FULL, serve):
                stops = [end for start, end in self.stopped[serve] if start <= freed and filled <= end]
                starts |= Spans([(filled, max(stops, default=-math.inf))])
        return starts.moved(0, WITHOUT_STATE_SECONDS + RECOVERY)

    def _forgetting(self):
        """Alertmanager still has what was sent before such a start, unless it is away too.

        After its own restart, it gets the open pages again once a `serve` sees that they are still true.
        """
        when = self._observer.when
        if self._is_notifying:
            return self.without_state
        blind = reduce(and_, self._blind_to_jobs().values())
        empty = Spans((start, blind.after(end, RECOVERY)) for start, end in when(Kind.ALERTMANAGER_STOPS))
        lost = empty | when(Kind.CUT_FROM_ALERTMANAGER).moved(0, RECOVERY)
        return Spans(span for span in self.without_state if lost.within(*span))
