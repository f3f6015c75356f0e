"""Finds the obstacles of a story. "The judge" in docs/contributing/drill.md has their table."""

import math
from collections import defaultdict
from functools import reduce
from operator import and_

from tests.drill.judge.allowances import COPY_PAUSE, MARGIN, RECOVERY
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import Loss, Mishap, Obstacles
from tests.stories.events import Kind, Routes
from tests.stories.monitoring import ALERTMANAGER_AWAY, SERVE_AWAY
from tests.stories.observer import Fact
from tests.telemetry.recovery.person import Mood

BOOT_SECONDS = 120.0
""""Other set-ups": a `serve` that has seen no leader since its start waits this long."""
WITHOUT_STATE_SECONDS = 45.0
"""docs/reference/serve.md, "A start without state"."""
RETRY_SECONDS = 10.0
"""A message that was refused is tried again every 5 s, and takes turns with those of other incidents."""
ANSWER_SECONDS = 60.0
GROUP_INTERVAL_SECONDS, PAUSE_SECONDS_MAX = 13.0, 60.0
"""Alertmanager tries again after the shorter of these two: the interval of the route, and its longest pause."""
_NEVER = Spans()
_DELIVERING = {Mood.REFUSES_LINKS, Mood.POINTS_TO_RESULT}
_UNCONFIRMED = {Mood.HANGS, Mood.IS_SLOW, Mood.POINTS_TO_RESULT}
_CRASHES = (Kind.SERVE_CRASHES, Kind.SENDER_HANGS, Kind.ALERTMANAGER_CRASHES)
_PARTITIONS = (Kind.PEERS_SPLIT, Kind.CUT_FROM_ALERTMANAGER)


class Troubles:
    """What the troubles of the monitoring mean for a message."""

    def __init__(self, record):
        self._record, self._serves = record, record.serves
        self._stopped = {serve: record.when_any(SERVE_AWAY, serve) for serve in self._serves}
        self._emptied = {serve: self._from_loss_to_start(serve) for serve in self._serves}
        self._cut = {serve: record.when(Kind.CUT_FROM_ALERTMANAGER, serve).moved(0, RECOVERY) for serve in self._serves}
        self.alertmanager_away = record.when_any(ALERTMANAGER_AWAY).moved(0, RECOVERY)
        self.restarts = union(self._stopped.values())
        self.emptied = reduce(and_, (spans.moved(0, WITHOUT_STATE_SECONDS) for spans in self._emptied.values()))
        """When no `serve` had a state."""
        no_view = record.when(Fact.NO_LEADER) | record.when(Kind.TOKEN_DENIED)
        self._blind_to_jobs = {serve: (self._unseeing(serve) | no_view).moved(0, RECOVERY) for serve in self._serves}
        self.blind = reduce(and_, self._blind_to_jobs.values())
        self.hindered = union((*self._blind_to_jobs.values(), *self._cut.values(), self.alertmanager_away))
        """When any `serve` could not see the jobs, or not send."""
        self._forgetting = [loss for serve in self._serves for loss in self._losses_of(serve)]
        self._losses = self._of_every_copy()
        self._company = self._shared_incidents()

    def of_jobs(self, job=""):
        return self._obstacles(self._blind_to_jobs, job)

    def of_quorum(self):
        # A leader that lasts less than the margin can fall between two probes.
        no_leader = self._record.when(Fact.NO_LEADER).moved(0, MARGIN).moved(0, -MARGIN)
        blind = {}
        for serve in self._serves:
            unseeing = self._unseeing(serve).moved(0, RECOVERY)
            booting = Spans(
                (back, min(back + BOOT_SECONDS, end))
                for _, back in self._stopped[serve]
                for start, end in no_leader
                if start <= unseeing.after(back, 0.0) and back < end
            )
            blind[serve] = unseeing | booting
        return self._obstacles(blind, "")

    def of_fall_back(self):
        """Prometheus sends a page again after a minute, if Alertmanager has not taken it."""
        away = self._record.when_any(ALERTMANAGER_AWAY).moved(0, ANSWER_SECONDS + RECOVERY)
        return Obstacles(muted=away | self._failing(""))

    def mishaps(self):
        record = self._record
        events = [span for key, spans in record.facts.items() if key[0] in {*_CRASHES, *_PARTITIONS} for span in spans]
        losses = [(loss.start, loss.end) for loss in self._forgetting]
        # The fall-back pages if no `serve` answers the scrapes of Prometheus, or overrules it.
        unscraped = reduce(and_, map(self._unseeing, self._serves)) & record.when(Fact.NO_QUORUM)
        spans = (*events, *losses, *(unscraped if record.has_alertmanager else ()))
        return [
            *(Mishap(start, self.blind.after(end, RECOVERY)) for start, end in spans),
            *(Mishap(message.at, message.at, message.key) for message in record.unanswered),
        ]

    def _from_loss_to_start(self, serve):
        """Another stop may keep the process away for longer than the event that takes its state."""
        losses = self._record.when(Kind.STATE_LOST, serve)
        return Spans((start, self._stopped[serve].after(start, 0.001)) for start, _ in losses)

    def _unseeing(self, serve):
        without_state = self._emptied[serve].moved(0, WITHOUT_STATE_SECONDS - RECOVERY)
        return self._stopped[serve] | without_state | self._record.when(Kind.CUT_FROM_NOMAD, serve)

    def _obstacles(self, blind_of, job):
        """One `serve` is enough, if it both sees and reaches Alertmanager."""
        blind = reduce(and_, blind_of.values())
        useless = reduce(and_, (blind_of[serve] | self._cut[serve] for serve in self._serves))
        failing = self._failing(job)
        forgetting = Spans((loss.start, loss.end + WITHOUT_STATE_SECONDS + RECOVERY) for loss in self._forgetting)
        return Obstacles(
            blind=blind,
            undelivered=(useless - blind) | self.alertmanager_away | failing,
            muted=forgetting | (failing if self._record.has_alertmanager else _NEVER),
            losses=self._losses,
        )

    def _failing(self, job):
        """Return when the service took no message about *job*, with the pause before the next attempt."""
        failing = Spans()
        for target in self._record.names(Kind.SERVICE_FAILS):
            name, _, about = target.partition(" ")
            mood, spans = Mood[name], self._record.when(Kind.SERVICE_FAILS, target)
            if mood in _DELIVERING or (about and job not in {about, *self._company[about]}):
                continue
            if self._record.has_alertmanager:
                is_generated = self._record.plan.routes is Routes.GENERATED
                failing |= spans.moved(0, GROUP_INTERVAL_SECONDS if is_generated else PAUSE_SECONDS_MAX)
            elif mood in _UNCONFIRMED:
                pauses = ((start, end, max(COPY_PAUSE, end - start + ANSWER_SECONDS)) for start, end in spans)
                failing |= Spans((start, end + ANSWER_SECONDS + pause) for start, end, pause in pauses)
            else:
                failing |= spans.moved(0, RETRY_SECONDS)
        return failing

    def _shared_incidents(self):
        """Return the names that have shared an incident with each job, in messages that were or were not delivered."""
        incidents = defaultdict(set)
        for message in self._record.attempts:
            incidents[message.key] |= {alert.get("exported_job") or alert.get("alertname") for alert in message.alerts}
            incidents[message.key] |= {job for job in self._record.needs if f"/{job}" in message.text}
        company = defaultdict(set)
        for names in incidents.values():
            for name in names:
                company[name] |= names
        return company

    def _losses_of(self, serve):
        """A process that stops with a full disk loses what it has learned since that disk filled."""
        yield from (Loss(-math.inf, start, end) for start, end in self._emptied[serve])
        for filled, freed in self._record.when(Kind.DISK_FULL, serve):
            yield from (Loss(filled, start, end) for start, end in self._stopped[serve] if filled <= start <= freed)

    def _of_every_copy(self):
        """Return the losses at which no other process had the state, and Alertmanager did not have the alerts.

        After its own restart, Alertmanager gets the open pages again once a `serve` sees that they are still true.
        """
        record = self._record
        lost = [
            Spans((each.start, each.end + WITHOUT_STATE_SECONDS) for each in self._losses_of(serve))
            for serve in self._serves
        ]
        if record.has_alertmanager:
            away = record.when_any(ALERTMANAGER_AWAY)
            lost.append(Spans((start, self.blind.after(end, RECOVERY)) for start, end in away))
        everywhere = reduce(and_, lost)
        return [loss for loss in self._forgetting if everywhere.within(loss.start, loss.end + WITHOUT_STATE_SECONDS)]
