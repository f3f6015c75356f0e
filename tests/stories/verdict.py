"""Judges the pager of each audience of a story."""

from dataclasses import dataclass
from functools import cached_property

from tests.drill.judge.promises import Judge
from tests.drill.judge.violations import Breach, Violation
from tests.stories.obstacles import Troubles
from tests.stories.readings import by_alerts, by_text
from tests.stories.record import OPERATORS
from tests.stories.routes import is_own_route
from tests.stories.truth import truth_of, truth_of_fall_back
from tests.telemetry.recovery.installations import TEAM

REOPEN_SECONDS = 450.0
"""An outage whose incident has closed may get another one until then: a slow route, an update and a page."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding(Violation):
    """A violation at the pager of *audience*."""

    audience: str

    def __str__(self):
        return f"{self.audience}: {Violation.__str__(self)}"


class Verdict:
    """*judges* has one judge for each audience. `serve --notify` has no teams."""

    def __init__(self, record):
        self.record, self.plan = record, record.plan
        self.troubles = Troubles(record)
        audiences = (OPERATORS, TEAM) if record.has_alertmanager else (OPERATORS,)
        self.truths = {audience: truth_of(record, self.troubles, audience) for audience in audiences}
        self.judges = {audience: Judge(self.truths[audience], self._read(audience)) for audience in audiences}

    @cached_property
    def findings(self):
        """The broken promises, oldest first."""
        found = [(audience, each) for audience, judge in self.judges.items() for each in judge.violations()]
        if self.record.has_alertmanager:
            fall_back = Judge(truth_of_fall_back(self.record, self.troubles), self._read(OPERATORS))
            found += [(OPERATORS, each) for each in fall_back.violations() if each.breach is Breach.MISSED]
        for what, at in self.record.errors.items():
            found.append((OPERATORS, Violation(breach=Breach.EXCEPTION, since=at, at=at, what=what)))
        findings = (Finding(audience=audience, **_fields(violation)) for audience, violation in found)
        return sorted(findings, key=lambda finding: finding.at)

    @property
    def texts(self):
        """The time and the text of each message to the operators."""
        return [(message.at, message.text) for message in self.record.received[OPERATORS]]

    def duties(self):
        """Return each outage that had to be reported, once for each audience."""
        return [duty for judge in self.judges.values() for duty in judge.all_duties]

    def without_deadline(self):
        """Return the duties that the story has not lasted long enough to judge."""
        return [duty for duty in self.duties() if duty.deadline > self.record.end]

    def excused(self):
        """Return how many long outages needed no message: they were silenced, stopped or invisible until their end."""
        owed = {id(duty.outage) for duty in self.duties()}
        outages = (
            (each, outage) for truth in self.truths.values() for each in truth.subjects for outage in each.certain
        )
        return sum(id(outage) not in owed and outage.down.seconds >= each.terms.within for each, outage in outages)

    def awaits_message(self, calm_seconds):
        judges = self.judges.values()
        may_reopen = calm_seconds < REOPEN_SECONDS and any(judge.outages_without_incident() for judge in judges)
        return may_reopen or bool(self.without_deadline()) or any(judge.awaits_message() for judge in judges)

    def _read(self, audience):
        messages = self.record.received[audience]
        if audience == TEAM or is_own_route(self.plan, audience):
            return [by_alerts(message) for message in messages]
        return [by_text(message, self.record.needs) for message in messages]


def _fields(violation):
    return {name: getattr(violation, name) for name in Violation.__slots__}
