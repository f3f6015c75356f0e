"""The faults of today's product that the stories find.

Each function recognises the findings of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""

from tests.drill.judge.violations import Breach
from tests.stories.events import Kind


class Case:
    """A finding, and its circumstances."""

    def __init__(self, verdict, finding):
        self._record = verdict.record
        self.breach, self.subject, self.notification = finding.breach, finding.subject, finding.notification
        self.at, self.has_alertmanager = finding.at, verdict.record.has_alertmanager
        self.since = finding.since
        self._messages = verdict.record.received[finding.audience]

    def had(self, fact, start, end):
        """Return whether *fact* was true of anything between these times."""
        return bool(self._record.when(fact).within(start, end))

    def had_restart(self, start, end):
        """Return whether Alertmanager was away between these times."""
        return self.had(Kind.ALERTMANAGER_STOPS, start, end) or self.had(Kind.ALERTMANAGER_CRASHES, start, end)

    def titles(self, start, end):
        """Return the titles of the messages to the same audience between these times."""
        return [text.partition("\n")[0] for text in self.texts(start, end)]

    def alerts(self, at):
        """Return the alerts of the messages of this moment."""
        return [alert for message in self._messages if message.at == at for alert in message.alerts]

    def texts(self, start, end):
        return [message.text for message in self._messages if start <= message.at <= end]


def late_page_that_is_inhibited_at_once_ends_a_turn_later(case):
    """Alertmanager may not have sent that page yet, so it gets the page again before the end."""
    if not (case.breach is Breach.NO_END and case.has_alertmanager and case.notification.is_late):
        return False
    return any("Quorum lost" in title for title in case.titles(case.notification.at, case.notification.at + 30))


def lost_state_splits_a_shared_incident(case):
    """With `--notify`, jobs that stay down after their shared cause is over page one by one after a loss of the state."""
    if case.breach is not Breach.PAGED_TWICE or case.has_alertmanager:
        return False
    titles = case.titles(case.at - 60, case.at + 1)
    return case.had(Kind.STATE_LOST, case.at - 60, case.at) and 1 < len(titles) == len(set(titles))


def job_that_ends_as_it_joins_is_called_over_twice(case):
    """Its alert fires as "over" until its group has surely had a turn. Its end then causes the same message again."""
    if not (case.breach is Breach.NO_NEWS and case.has_alertmanager and case.at - case.since < 60):
        return False
    before = "\n".join(case.texts(case.since - 120, case.since - 1))
    return any(subject.name not in before for subject in case.notification.over if subject.name)


def update_lists_a_job_as_over_and_failing_again(case):
    """Alertmanager has restarted just before the job's end, so that end follows a late alert, and can meet a relapse."""
    if case.breach is not Breach.FALSE_OVER or case.notification.is_end:
        return False
    is_marked = any(f"{case.subject.name} (failing again)" in text for text in case.texts(case.at, case.at))
    return is_marked and case.had_restart(case.at - 120, case.at)


def restart_just_after_an_end_repeats_the_update(case):
    """The new Alertmanager gets the ended jobs as alerts that are "over". Their ends cause the same message again."""
    if not (case.breach is Breach.NO_NEWS and case.notification.over and case.at - case.since < 60):
        return False
    return case.had_restart(case.since - 60, case.since)


def crash_loses_the_end_of_a_rule(case):
    """Limit 2: Prometheus sends an end for a short time only, and Alertmanager may crash before the group's turn."""
    if case.breach is not Breach.NO_END or not case.had(Kind.ALERTMANAGER_CRASHES, case.notification.at, case.at):
        return False
    alerts = case.alerts(case.notification.at)
    return bool(alerts) and all(alert.get("decided_by") == "prometheus" for alert in alerts)


KNOWN_FAULTS = (
    late_page_that_is_inhibited_at_once_ends_a_turn_later,
    lost_state_splits_a_shared_incident,
    job_that_ends_as_it_joins_is_called_over_twice,
    update_lists_a_job_as_over_and_failing_again,
    restart_just_after_an_end_repeats_the_update,
    crash_loses_the_end_of_a_rule,
)
"""The first one that fits explains a finding."""


def known_fault(verdict, finding):
    """Return the known fault that explains *finding*, or None."""
    case = Case(verdict, finding)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_findings(verdict):
    """Return the findings that no known fault explains."""
    return [finding for finding in verdict.findings if known_fault(verdict, finding) is None]
