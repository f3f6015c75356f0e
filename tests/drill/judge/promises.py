"""Judges what the pager of one audience has received. docs/contributing/drill.md has the five rules."""

from collections.abc import Iterable

from tests.drill.judge import claims, copies, ends, pages
from tests.drill.judge.notifications import Notification
from tests.drill.judge.pager import Pager
from tests.drill.judge.truth import Truth
from tests.drill.judge.violations import Violation


class Judge:
    """*all_duties* includes the outages whose deadline is after the end of the run."""

    def __init__(self, truth: Truth, notifications: Iterable[Notification]) -> None:
        self._truth = truth
        self._pager = Pager(truth, notifications)
        self.deadlines = self._pager.deadlines
        self.incidents = self._pager.incidents
        self.all_duties = sorted(pages.duties_of(self._pager), key=lambda duty: duty.outage.start)

    def duties(self) -> list[pages.Duty]:
        """Return each outage whose deadline has passed."""
        return [duty for duty in self.all_duties if duty.deadline <= self._truth.end]

    def violations(self) -> list[Violation]:
        """Return the broken promises, oldest first."""
        pager = self._pager
        found = [violation for duty in self.duties() for violation in pages.missed(duty)]
        found += copies.needless_copies(pager)
        for incident in self.incidents:
            found += claims.false_claims(pager, incident)
            late = list(ends.late_ends(pager, incident))
            is_lost = any(violation.notification is incident.notifications[-1] for violation in late)
            found += late
            if self._truth.has_calm_end and not is_lost:
                found += ends.left_open(pager, incident)
        if self._truth.has_calm_end:
            found += self.outages_without_incident()
        return sorted(found, key=lambda violation: violation.at)

    def outages_without_incident(self) -> list[Violation]:
        """Return the reported outages that go on at the end of the run, although their incidents have closed."""
        return [violation for duty in self.duties() for violation in ends.not_open(self._pager, duty)]

    def awaits_message(self) -> bool:
        """Return whether a page or an end is owed, and its deadline has not passed."""
        end = self._truth.end
        awaits_page = any(end < min(duty.deadline, duty.reported_at) for duty in self.all_duties)
        return awaits_page or any(ends.is_due_to_end(self._pager, incident) for incident in self.incidents)
