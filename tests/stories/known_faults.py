"""The faults of today's product that the stories find.

Each function recognises the violations of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""


class Case:
    """A violation, and its circumstances."""

    def __init__(self, told, violation):
        self.told = told
        self.breach, self.at, self.since = violation.breach, violation.at, violation.since
        self.subject = violation.subject


KNOWN_FAULTS = ()
"""The first one that fits explains a violation."""


def known_fault(told, violation):
    """Return the known fault that explains *violation*, or None."""
    case = Case(told, violation)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_violations(told):
    """Return the violations that no known fault explains."""
    return [violation for violation in told.violations if known_fault(told, violation) is None]
