"""Puts the pager's notices before the judge."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from tests.drill.judge.pages import Duty
from tests.drill.judge.promises import Judge
from tests.drill.judge.spans import Spans
from tests.drill.judge.truth import JOB_DOWN, Mishap, Subject, SubjectTruth, Truth, topic_of
from tests.drill.judge.violations import Breach, Violation
from tests.drill.randomized import pager_reader
from tests.drill.randomized.cluster_subjects import BLIND, PAGES, RULES_FAIL, ClusterSubjects
from tests.drill.randomized.findings import Finding
from tests.drill.randomized.pager_alerts import PagerAlert, alerts_of, own_subject
from tests.drill.randomized.record import CRITICAL, Kind, Notice, Record
from tests.drill.randomized.terms import GROUP_INTERVAL
from tests.drill.randomized.truth import Sight, during
from tests.drill.randomized.warning_subjects import MUST_END, WarningSubjects

PAGER = "pager"
_INHIBITS_AT_LEAST = 30.0
"""The inhibitions of `serve` outlast it by this long."""
_NEW_OUTAGE = 20.0
"""If the cluster recovers for less than this, the page about the previous outage may stay open."""


class PagerJudging:
    """Judges the pages about the cluster, and the warnings.

    The messages show whether a page about one of the *groups* came in time and was true. Only the pager shows exactly
    to which incident it belongs.
    """

    def __init__(
        self, record: Record, sight: Sight, alerts: Sequence[PagerAlert], groups: Sequence[SubjectTruth]
    ) -> None:
        self._record = record
        self._sight = sight
        self._alerts = alerts
        self._groups = groups
        self.warnings = WarningSubjects(record, sight, alerts)
        cluster = ClusterSubjects(record, sight, alerts)
        subjects = [*cluster.pages(), *self.warnings.warnings(), *groups]
        self._measured = {truth.subject for truth in subjects}
        self._webhooks = list(pager_reader.by_webhook(record, self._subject_of))
        self._judge = Judge(replace(self._truth(subjects), mishaps=self._mishaps()), self._webhooks)
        self._stricter = [Judge(self._truth([truth]), self._webhooks) for truth in cluster.stricter()]

    def findings(self) -> Iterator[Finding]:
        """Yield the broken promises."""
        for violation in (*self._of_webhooks(), *self._of_stricter_promises(), *self._of_second_incidents()):
            yield Finding.of(violation, PAGER)
        for truth, notifications in self.warnings.demands():
            for violation in Judge(self._truth([truth]), notifications).violations():
                claims_repair = violation.notification is not None and not violation.notification.is_late
                if violation.breach is Breach.MISSED or (violation.breach is Breach.FALSE_OVER and claims_repair):
                    yield Finding.of(violation, PAGER)
        yield from self._without_new_page()
        end = self._record.seconds
        for alert in still_open(self._record) if self._record.is_settled else ():
            what = f"{alert.name} of {alert.opened:.0f} s is still open at the end, although everything is repaired"
            yield Finding(Breach.NO_END, alert.opened, end, what, PAGES.get(alert.name, alert.subject), PAGER)

    def seconds_to_page(self) -> dict[str, list[float]]:
        """Return the latency of each required page about the cluster; infinity for a page that never arrived."""
        delays: dict[str, list[float]] = {subject.topic: [] for subject in PAGES.values() if subject.topic != BLIND}
        for duty in self._cluster_duties():
            delays[duty.subject.topic].append(max(duty.reported_at - duty.outage.start, 0.0))
        return delays

    def _cluster_duties(self) -> list[Duty]:
        """Return one duty for each outage of the cluster that had to page, oldest first."""
        found: list[Duty] = []
        for duty in (duty for judge in (self._judge, *self._stricter) for duty in judge.duties()):
            is_counted = any(each.subject == duty.subject and each.outage.down & duty.outage.down for each in found)
            if duty.subject in PAGES.values() and not is_counted:
                found.append(duty)
        return sorted(found, key=lambda duty: duty.outage.start)

    def _without_new_page(self) -> Iterator[Finding]:
        """Check that a new outage of the cluster notifies, even if the page about the last one is still open."""
        for duty in self._cluster_duties():
            deadlines = self._judge.deadlines[duty.subject]
            outages = (*deadlines.truth.certain, *deadlines.truth.possible)
            joined = Spans((outage.start, outage.end + _NEW_OUTAGE) for outage in outages)
            began = next(start for start, end in joined if start <= duty.outage.start <= end)
            until = deadlines.waiting.after(duty.outage.end, deadlines.truth.terms.delivery)
            is_notified = any(began <= each.at <= until and duty.subject in each.down for each in self._webhooks)
            if duty.reported_at < began and not is_notified:
                what = f"down again from {duty.outage.start:.0f} s, and only the earlier page is open"
                yield Finding(Breach.MISSED, duty.outage.start, duty.deadline, what, duty.subject, PAGER)

    def _of_webhooks(self) -> Iterator[Violation]:
        """A pager shows no updates. The operators get the same ones as messages."""
        for violation in self._judge.violations():
            is_about_job = violation.subject is not None and violation.subject.topic == JOB_DOWN
            if violation.breach is Breach.NO_END or not (is_about_job or violation.breach is Breach.NO_NEWS):
                yield violation

    def _of_stricter_promises(self) -> Iterator[Violation]:
        violations = (violation for judge in self._stricter for violation in judge.violations())
        return (violation for violation in violations if violation.breach is Breach.MISSED)

    def _of_second_incidents(self) -> Iterator[Violation]:
        """Find a job that is in two incidents, even if the second one has other news."""
        pages = pager_reader.by_alert(alert for alert in self._alerts if topic_of(alert.name) == JOB_DOWN)
        violations = Judge(self._truth(self._groups), pages).violations()
        return (violation for violation in violations if violation.breach is Breach.PAGED_TWICE)

    def _truth(self, subjects: Sequence[SubjectTruth]) -> Truth:
        return Truth(
            subjects=subjects,
            end=self._record.seconds,
            restarts=self._sight.serve_restarts,
            has_paced_updates=self._record.is_standalone,
        )

    def _subject_of(self, notice: Notice) -> Subject | None:
        """A page about anything that the drill has not measured is a subject without an outage, and so is false."""
        subject = own_subject(notice)
        if notice.alert == RULES_FAIL or subject.topic == JOB_DOWN:
            return subject
        if notice.severity == CRITICAL and not notice.job:
            return PAGES.get(notice.alert, subject)
        return subject if notice.alert in MUST_END and subject in self._measured else None

    def _mishaps(self) -> list[Mishap]:
        """Limit 5: a `serve` that is dead or cut off stops inhibiting, so a fall-back may page for the same outage."""
        away = self._sight.no_serve | during(self._record, Kind.DELIVERY_CUT)
        fall_backs = [alert.opened for alert in self._alerts if alert.first.is_fall_back]
        uninhibited = away.moved(_INHIBITS_AT_LEAST, 0).moved(0, GROUP_INTERVAL)
        return [Mishap(*span) for span in uninhibited if any(span[0] <= at <= span[1] for at in fall_backs)]


def still_open(record: Record) -> list[PagerAlert]:
    """Return the pages and the judged warnings that have not resolved."""
    judged = (alert for alert in alerts_of(record.notices) if alert.is_page or alert.name in MUST_END)
    return [alert for alert in judged if alert.end is None]
