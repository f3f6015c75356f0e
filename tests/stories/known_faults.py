"""The faults of today's product that the stories find.

Each function recognises the violations of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""

from compose.lab.judge.allowances import STEADY
from compose.lab.judge.violations import Breach
from tests.stories.events import Kind, Setup
from tests.stories.observer import Fact
from tests.stories.truth import AT_RISK
from tests.telemetry.recovery.delivery import SETTINGS


class Case:
    """A violation, and its circumstances."""

    def __init__(self, told, violation):
        self.told = told
        self.breach, self.at, self.since = violation.breach, violation.at, violation.since
        self.message, self.subject = violation.notification, violation.subject
        self.job = self.subject.name.partition("/")[2] if self.subject else ""

    @property
    def obstacles(self):
        return self.told.judge.deadlines[self.subject].truth.obstacles


def template_restarts_count_as_an_outage(case):
    """Restarts that are less than 30 s apart page, although the job serves nearly all the time."""
    is_wrong = case.breach in {Breach.FALSE_PAGE, Breach.FALSE_DOWN, Breach.NO_END}
    restarts = (event for event in case.told.plan.events if event.kind is Kind.TEMPLATE_RESTARTS)
    jobs = {subject.name.partition("/")[2] for subject in case.message.down} if is_wrong else ()
    return any(
        event.target in jobs and (event.target == case.job or case.breach is Breach.NO_END)
        for event in restarts
        if event.at < case.at
    )


def unseen_crash_loop_counts_as_service(case):
    """A job that has never worked pages, if `serve` saw one of its short runs begin and was then blind."""
    if case.breach is not Breach.FALSE_PAGE or not case.job:
        return False
    has_served = any(end - start > STEADY for start, end in case.told.observer.when(Fact.SERVES, case.job))
    return not has_served and bool(case.obstacles.blind & case.told.observer.when(Fact.WANTED, case.job))


def alertmanager_sends_the_end_of_a_warning_in_the_next_one(case):
    """A server dies just after the warning about another has ended. Alertmanager sends that end up to a minute late."""
    if case.breach is not Breach.FALSE_OVER or case.subject != AT_RISK or case.told.plan.setup is Setup.NOTIFY:
        return False
    return case.at - case.since <= SETTINGS.rules.times.group_interval_seconds


KNOWN_FAULTS = (
    template_restarts_count_as_an_outage,
    unseen_crash_loop_counts_as_service,
    alertmanager_sends_the_end_of_a_warning_in_the_next_one,
)
"""The first one that fits explains a violation."""


def known_fault(told, violation):
    """Return the known fault that explains *violation*, or None."""
    case = Case(told, violation)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_violations(told):
    """Return the violations that no known fault explains."""
    return [violation for violation in told.violations if known_fault(told, violation) is None]
