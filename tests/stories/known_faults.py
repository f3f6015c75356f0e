"""The faults of today's product that the stories find.

Each function recognises the findings of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""


class Case:
    """A finding, and its circumstances."""

    def __init__(self, verdict, finding):
        self._record, self._finding = verdict.record, finding
        self.breach, self.subject, self.notification = finding.breach, finding.subject, finding.notification

    @property
    def name(self):
        """The job or the client of the subject."""
        return self.subject.name.rpartition("/")[2]

    def had_before(self, fact, name=None):
        """Return whether *fact* was true of *name*, or of anything, at any time before the finding."""
        return bool(self._record.when(fact, name).within(0.0, self._finding.at))


KNOWN_FAULTS = ()
"""The first one that fits explains a finding."""


def known_fault(verdict, finding):
    """Return the known fault that explains *finding*, or None."""
    case = Case(verdict, finding)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_findings(verdict):
    """Return the findings that no known fault explains."""
    return [finding for finding in verdict.findings if known_fault(verdict, finding) is None]
