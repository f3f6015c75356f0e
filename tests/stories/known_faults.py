"""The faults of today's product that the stories find.

Each function recognises the violations of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""

from compose.lab.judge.violations import Breach
from tests.stories.events import Setup
from tests.stories.truth import AT_RISK
from tests.telemetry.recovery.delivery import SETTINGS


class Case:
    """A violation, and its circumstances."""

    def __init__(self, told, violation):
        self.told = told
        self.breach, self.at, self.since = violation.breach, violation.at, violation.since
        self.subject = violation.subject


def alertmanager_sends_the_end_of_a_warning_in_the_next_one(case):
    """A server dies just after the warning about another has ended. Alertmanager sends that end up to a minute late."""
    if case.breach is not Breach.FALSE_OVER or case.subject != AT_RISK or case.told.plan.setup is Setup.NOTIFY:
        return False
    return case.at - case.since <= SETTINGS.rules.times.group_interval_seconds


KNOWN_FAULTS = (alertmanager_sends_the_end_of_a_warning_in_the_next_one,)
"""The first one that fits explains a violation."""


def known_fault(told, violation):
    """Return the known fault that explains *violation*, or None."""
    case = Case(told, violation)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_violations(told):
    """Return the violations that no known fault explains."""
    return [violation for violation in told.violations if known_fault(told, violation) is None]
