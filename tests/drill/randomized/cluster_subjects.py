"""Gives the judge the truth about the pages on the cluster: its leader, its clients and its zones."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from tests.drill.judge.allowances import MARGIN, RECOVERY, UPDATE, Terms
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import Loss, Obstacles, Subject, SubjectTruth
from tests.drill.promises import AFTER_MARKED_SECONDS, PROMISES
from tests.drill.randomized import terms
from tests.drill.randomized.cluster_truth import ManyClients, zones_down
from tests.drill.randomized.findings import Limit
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.record import NO_QUORUM, Kind, Record
from tests.drill.randomized.truth import Sight, during, promised, surely_during

QUORUM_LOST, NO_LEADER = "NomadQuorumLost", "NomadNoLeader"
MANY_CLIENTS, ZONE_DOWN = "NomadManyClientsDown", "NomadZoneDown"
BLIND, RULES_FAIL = "OutriderBlind", "OutriderRulesFailing"
LEADER = Subject(f"{QUORUM_LOST} or {NO_LEADER}")
PAGES = {
    QUORUM_LOST: LEADER,
    NO_LEADER: LEADER,
    MANY_CLIENTS: Subject(MANY_CLIENTS),
    ZONE_DOWN: Subject(ZONE_DOWN),
    BLIND: Subject(BLIND),
}
"""The subject of each page."""

_DELIVERY = 30.0
"""A page may arrive this long after its cause has ended."""
_PROBE = 1.0
"""An outage begins up to this long after the last write that succeeded."""
_CUT_OFF_PAGES = 45.0
"""With `serve --notify`, a region in which nothing answers pages after about 30 s."""
_EARLIEST_BLIND = 810.0
"""OutriderBlind waits for 15 minutes, of which the drill may not have seen the first 90 s."""
_FAILURES_COUNTED = 300.0
"""OutriderRulesFailing counts the failed and missed evaluations of this time."""


def cut_off(record: Record, sight: Sight) -> Spans:
    """Return when NomadQuorumLost may page although writes succeed: no agent answers, or limit 5 applies."""
    spans = during(record, Kind.MONITORING_CUT)
    if Limit.HIDDEN_SERVERS in sight.limits:
        spans |= during(record, Kind.SERVERS_HIDDEN, Kind.ANSWERS_DROPPED) & sight.no_serve.moved(0, RECOVERY)
    return spans


class ClusterSubjects:
    """The subjects of one record. In each, the time of limit 1 does not count."""

    def __init__(self, record: Record, sight: Sight, alerts: Sequence[PagerAlert]) -> None:
        self._record = record
        self._sight = sight
        self._alerts = alerts
        self._rules_blind = sight.rules_mute | sight.cut.moved(0, RECOVERY)
        self._serve_blind = sight.mute | sight.serves_blind.moved(0, RECOVERY)
        self._leaderless = sight.leaderless.moved(_PROBE, 0)
        self._possibly_leaderless = sight.leaderless.moved(MARGIN, 0) | cut_off(record, sight)

    def pages(self) -> list[SubjectTruth]:
        """Return the truth about each page."""
        record, sight = self._record, self._sight
        zone = self._subject(
            PAGES[ZONE_DOWN],
            within=promised(ZONE_DOWN),
            certain=zones_down(record, is_certain=True) - during(record, *NO_QUORUM),
            possible=zones_down(record, is_certain=False),
            blind=self._serve_blind | sight.leaderless,
        )
        leader = self._leader(self._leaderless, promised(NO_LEADER), self._serve_blind)
        blind = self._subject(PAGES[BLIND], possible=sight.blind.moved(_EARLIEST_BLIND, 0), blind=sight.blind)
        return [leader, self._many_clients(), zone, blind, self._rules_fail()]

    def stricter(self) -> Iterator[SubjectTruth]:
        """Yield the further promises about the leader's page. Each makes it due sooner in some outages."""
        record = self._record
        no_quorum = self._leaderless & surely_during(record, *NO_QUORUM)
        yield self._leader(no_quorum, promised(QUORUM_LOST), self._serve_blind)
        if record.is_standalone:
            nothing_answers = surely_during(record, Kind.MONITORING_CUT) - self._sight.no_serve
            yield self._leader(nothing_answers, _CUT_OFF_PAGES, Spans())
        else:
            # The fall-backs keep the promises of the rules, whatever happens to `serve`.
            lost_seconds = PROMISES[QUORUM_LOST].of(servers=3, has_serve=False)
            for certain, seconds in ((self._leaderless, promised(NO_LEADER)), (no_quorum, lost_seconds)):
                yield self._leader(certain, seconds + record.rules_slower, self._rules_blind)

    def _leader(self, certain: Spans, within: float, blind: Spans) -> SubjectTruth:
        return self._subject(LEADER, within=within, certain=certain, possible=self._possibly_leaderless, blind=blind)

    def _many_clients(self) -> SubjectTruth:
        """The page about a zone reports its clients too, and inhibits this one."""
        zone_pages = Spans((alert.opened, alert.closed) for alert in self._alerts if alert.name == ZONE_DOWN)
        inhibited = zone_pages.moved(-_DELIVERY, terms.GROUP_INTERVAL)
        possible = ManyClients(self._record, is_certain=False).spans().moved(-MARGIN, 0)
        return self._subject(
            PAGES[MANY_CLIENTS],
            within=AFTER_MARKED_SECONDS,
            certain=ManyClients(self._record, is_certain=True).spans() - inhibited,
            possible=possible | Spans(span for span in inhibited if possible.within(*span)),
            blind=self._sight.blind,
        )

    def _rules_fail(self) -> SubjectTruth:
        """It is only a warning, but no rule may fail unless Prometheus is frozen or full."""
        sight = self._sight
        possible = during(self._record, Kind.PROMETHEUS_FROZEN, Kind.PROMETHEUS_FULL).moved(0, _FAILURES_COUNTED)
        truth = self._subject(Subject(RULES_FAIL), possible=possible, blind=sight.rules_mute)
        # Limit 2: the end of a rule's alert is lost if Prometheus and Alertmanager both stop.
        losses = [Loss(-math.inf, start, end) for start, end in sight.both_stopped]
        return replace(truth, obstacles=replace(truth.obstacles, losses=losses))

    def _subject(
        self, subject: Subject, *, possible: Spans, blind: Spans, certain: Spans | None = None, within: float = 0.0
    ) -> SubjectTruth:
        record = self._record
        certain = certain or Spans()
        own = [alert for alert in self._alerts if PAGES.get(alert.name, alert.subject) == subject]
        delivery = _DELIVERY + record.rules_slower
        # The first message of a shared incident names its cause, whose own alert may wait for any update.
        promise = Terms(within=within, delivery=delivery, early_update=UPDATE + delivery)
        if subject.topic == RULES_FAIL or any(alert.is_fall_back for alert in own):
            promise = terms.of_rule(promise, self._sight, possible)
        return SubjectTruth(
            subject=subject,
            terms=terms.on_stack(promise, record),
            certain=terms.outages(certain),
            possible=terms.outages(possible),
            # The prober learns some seconds late that an outage is over.
            unresolvable=terms.outages(certain.moved(0, -MARGIN)),
            obstacles=Obstacles(blind=blind, muted=blind),
        )
