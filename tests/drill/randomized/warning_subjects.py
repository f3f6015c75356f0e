"""Gives the judge the truth about the warnings on jobs, clients and Outrider itself.

Each alert must end after the repair. But several alerts can report the same fault, so a `Demand` accepts any of them.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from tests.drill.judge.allowances import FLAPPING, MARGIN, RECOVERY, RESOLVED_WITHIN, Terms
from tests.drill.judge.notifications import Notification
from tests.drill.judge.spans import Spans, union
from tests.drill.judge.truth import WARNING, Obstacles, Subject, SubjectTruth
from tests.drill.promises import PROMISES
from tests.drill.randomized import terms, warning_truth
from tests.drill.randomized.cluster_subjects import BLIND, MANY_CLIENTS, NO_LEADER, QUORUM_LOST, ZONE_DOWN
from tests.drill.randomized.message_texts import is_about, is_end
from tests.drill.randomized.pager_alerts import PagerAlert
from tests.drill.randomized.pager_reader import HANDOVER, while_any_is_open
from tests.drill.randomized.record import CLIENT_DOWN, PROMETHEUS_AWAY, Kind, Message, Record
from tests.drill.randomized.truth import EXPORTER_BLIND, ONE_SERVE_AWAY, Sight, surely_during
from tests.drill.randomized.warning_truth import BATCH_FAILED, SYSTEM_MISSING, Faults

DEPLOYMENT_FAILED = "NomadDeploymentFailed"
PROMETHEUS_DOWN = "OutriderPrometheusUnavailable"
_SERVE_DOWN, _UNWATCHED = "OutriderExporterDown", "OutriderJobsUnwatched"
_CRASH_LOOPING = "NomadJobCrashLooping"
_MUST_STAY = frozenset({
    BATCH_FAILED, SYSTEM_MISSING, CLIENT_DOWN, _CRASH_LOOPING, "NomadJobAllocationsMissing", "NomadJobSidecarDown",
})  # fmt: skip
"""The drill measures the faults of these warnings well enough to say that an end is false."""
MUST_END = _MUST_STAY | {
    DEPLOYMENT_FAILED, "NomadPeriodicJobMissed", "NomadJobAllocationsUnknown", "NomadJobServiceFailing",
    "NomadAllocationNotStarting",
}  # fmt: skip
_INHIBITORS = (ZONE_DOWN, MANY_CLIENTS)
"""These pages report the loss of a client in place of NomadClientDown."""
_LOOP_OVER = 300.0
"""A crash loop ends once the task has run for this long."""
_DEPLOYED = 60.0
"""A good deployment replaces its allocations within this time."""
_COUNTS_AS_BLIND = 10.0
"""A `serve` that has reached no Alertmanager for this long reports itself as blind."""


class Demand(NamedTuple):
    """A fault that any of several alerts may report, and their notifications as one incident."""

    truth: SubjectTruth
    notifications: list[Notification]


class WarningSubjects:
    """The warnings of one record. `faults` has those of each job, and of each client with a warning."""

    def __init__(self, record: Record, sight: Sight, alerts: Sequence[PagerAlert]) -> None:
        self._record = record
        self._sight = sight
        self._alerts = alerts
        clients = {alert.first.client for alert in alerts} - {""}
        self.faults = {job.key: warning_truth.of_job(record, job, sight) for job in record.jobs}
        self.faults |= {client: warning_truth.of_client(record, client) for client in sorted(clients)}

    def warnings(self) -> Iterator[SubjectTruth]:
        """Yield, for each warning that has fired, when it may be open."""
        by_subject = defaultdict[Subject, list[PagerAlert]](list)
        for alert in self._alerts:
            if alert.name in MUST_END and alert.subject.name in self.faults:
                by_subject[alert.subject].append(alert)
        inhibited = Spans((alert.opened, alert.closed) for alert in self._alerts if alert.name in _INHIBITORS)
        for subject, alerts in by_subject.items():
            faults = self.faults[subject.name]
            possible = union(self._causes(alert, faults) for alert in alerts)
            waits_for_health = subject.topic != BATCH_FAILED and any(alert.is_flapping for alert in alerts)
            promise = Terms(within=0.0, delivery=RESOLVED_WITHIN, flapping=FLAPPING if waits_for_health else 0.0)
            if any(alert.is_fall_back for alert in alerts):
                promise = terms.of_rule(promise, self._sight, possible)
            yield SubjectTruth(
                subject=subject,
                terms=terms.on_stack(promise, self._record),
                possible=terms.outages(possible),
                obstacles=Obstacles(
                    blind=self._sight.blind,
                    # docs/on-call/ends.md: the end of an inhibited warning waits.
                    undelivered=inhibited if subject.topic == CLIENT_DOWN else Spans(),
                ),
            )

    def _causes(self, alert: PagerAlert, faults: Faults) -> Spans:
        """Return when *alert* may fire."""
        if alert.name == _CRASH_LOOPING:
            return faults.possible.moved(0, _LOOP_OVER)
        if alert.name == BATCH_FAILED and alert.is_flapping:
            return faults.possible | faults.unsteady
        if alert.name != DEPLOYMENT_FAILED:
            return faults.possible
        # Only a later deployment ends it, and any trouble can make that one fail too.
        acts = (act for act in self._record.acts if act.kind is Kind.DEPLOY and act.target == alert.first.job)
        deployed = (act.made + _DEPLOYED for act in acts if act.made > alert.opened)
        good = (at for at in deployed if not faults.possible.within(at, math.inf))
        return Spans([(alert.opened, min(good, default=math.inf))])

    def demands(self) -> Iterator[Demand]:
        """Yield the faults that a warning must report, and for as long as they last."""
        for name, faults in self.faults.items():
            yield self._of_job_or_client(name, faults)
        yield from self._of_outrider()

    def _of_job_or_client(self, name: str, faults: Faults) -> Demand:
        record, blind = self._record, self._sight.blind
        subject = Subject(WARNING, name)
        own = [alert for alert in self._alerts if alert.subject.name == name]
        if any(alert.first.client for alert in own):
            own += [alert for alert in self._alerts if alert.name in _INHIBITORS]

        def claims_repair(alert: PagerAlert) -> bool:
            return alert.name in _MUST_STAY and blind.after(alert.closed, HANDOVER) <= record.seconds

        notifications = list(while_any_is_open(subject, own, blind, claims_repair))
        # The first message of a shared incident names a job before the pager gets its alert.
        for message in record.messages if faults.due else ():
            if not is_end(message) and is_about(message, name):
                notifications += _in_passing(subject, message)
        # The end of an earlier fault may arrive during this one.
        promise = Terms(within=faults.within, delivery=RESOLVED_WITHIN)
        truth = _demanded(subject, terms.on_stack(promise, record), faults.due, blind)
        return Demand(replace(truth, unresolvable=terms.outages(faults.certain)), notifications)

    def _of_outrider(self) -> Iterator[Demand]:
        record, sight = self._record, self._sight
        unseen = sight.leaderless | surely_during(record, *EXPORTER_BLIND, Kind.SERVERS_HIDDEN, Kind.MONITORING_CUT)
        if record.is_standalone:
            unseen -= sight.no_serve  # Limit 1: only the dead man's switch can report that.
        # Limit 2: these alerts come from Prometheus, and start again after its absence.
        unseen -= sight.rules_mute
        yield self._demand("blindness", unseen, _UNWATCHED, _SERVE_DOWN, BLIND, QUORUM_LOST, NO_LEADER)
        yield self._demand("long blindness", unseen, BLIND)
        yield self._demand("a dead serve", surely_during(record, *ONE_SERVE_AWAY) - sight.rules_mute, _SERVE_DOWN)
        # Without a leader, the page about the quorum replaces the warning.
        cut = surely_during(record, Kind.DELIVERY_CUT) - sight.rules_mute - sight.leaderless.moved(MARGIN, 0)
        yield self._demand("a serve that cannot deliver", cut.moved(_COUNTS_AS_BLIND, 0), _UNWATCHED)
        away = surely_during(record, *PROMETHEUS_AWAY) - sight.mute - sight.no_serve.moved(0, RECOVERY)
        yield self._demand("the absence of Prometheus", away, PROMETHEUS_DOWN)

    def _demand(self, topic: str, due: Spans, *names: str) -> Demand:
        """Return the demand for any of the alerts *names*, within the promise of the first."""
        record = self._record
        subject = Subject(topic)
        promise = terms.on_stack(Terms(within=PROMISES[names[0]].seconds + MARGIN + record.rules_slower), record)
        own = [alert for alert in self._alerts if alert.name in names]
        notifications = while_any_is_open(subject, own, Spans(), lambda _: False)
        return Demand(_demanded(subject, promise, due, Spans()), list(notifications))


def _in_passing(subject: Subject, message: Message) -> list[Notification]:
    """Return *message* as an incident that names *subject* and closes at once, so that it covers no later fault."""
    named = Notification(at=message.at, incident=str(message.at), title=message.title, down=frozenset([subject]))
    return [named, replace(named, down=frozenset(), is_end=True, is_late=True)]


def _demanded(subject: Subject, promise: Terms, due: Spans, blind: Spans) -> SubjectTruth:
    """Return a subject that may always be reported, because each of its alerts is also judged by itself."""
    return SubjectTruth(
        subject=subject,
        terms=promise,
        certain=terms.outages(due),
        possible=terms.outages([(0.0, math.inf)]),
        unresolvable=(),
        obstacles=Obstacles(blind=blind, muted=blind),
    )
