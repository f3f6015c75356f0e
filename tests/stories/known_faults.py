"""The faults of today's product that the stories find.

Each function recognises the findings of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""

from alert_rules.notifications.routes import INCIDENT_INTERVAL_SECONDS
from tests.drill.judge.truth import CLIENT
from tests.drill.judge.violations import Breach
from tests.stories.events import Kind
from tests.stories.observer import Fact


class Case:
    """A finding, and its circumstances."""

    def __init__(self, verdict, finding):
        self._record, self._finding = verdict.record, finding
        self.breach, self.subject, self.notification = finding.breach, finding.subject, finding.notification

    @property
    def name(self):
        """The job or the client of the subject."""
        return self.subject.name.rpartition("/")[2]

    @property
    def had_reload(self):
        """Whether Alertmanager has reloaded between the start of what led to the finding and the finding."""
        reloads = (event.at for event in self._record.plan.events if event.kind is Kind.ALERTMANAGER_RELOADS)
        return any(self._finding.since <= at <= self._finding.at for at in reloads)

    @property
    def had_silence(self):
        """Whether a person has silenced a job before the finding."""
        events = self._record.plan.events
        return any(event.kind is Kind.SILENCE_JOB and event.at < self._finding.at for event in events)

    @property
    def opens_shared_incident_soon(self):
        """Whether a message that opened a shared incident named the subject within one turn of its group."""
        is_open = {}
        for message in self._record.received[self._finding.audience]:
            is_soon = 0 < message.at - self._finding.at < INCIDENT_INTERVAL_SECONDS
            jobs = {alert.get("exported_job") for alert in message.alerts if alert.get("together")}
            if is_soon and self.name in jobs and not is_open.get(message.key):
                return True
            is_open[message.key] = any(alert.is_firing for alert in message.alerts)
        return False

    def had_before(self, fact, name=None):
        """Return whether *fact* was true of *name*, or of anything, at any time before the finding."""
        return bool(self._record.when(fact, name).within(0.0, self._finding.at))


def late_task_updates_look_like_a_recovery(case):
    """A crash loop is called over while its client reports late. It then pages as flapping, and ends late."""
    is_about_the_end = case.breach in {Breach.FALSE_OVER, Breach.NO_END, Breach.FALSE_DOWN}
    return is_about_the_end and case.had_before(Fact.ON_SLOW_CLIENT, case.name)


def client_that_is_back_is_blamed(case):
    """A job that stays down after its client has returned can still be blamed on that client."""
    return case.breach is Breach.FALSE_CAUSE and case.subject.topic == CLIENT


def reload_repeats_the_ends_of_an_incident(case):
    """A reload puts the ended alerts that Alertmanager still holds back into their groups, which then notify."""
    return case.breach is Breach.NO_NEWS and bool(case.notification.over) and case.had_reload


def reminder_rings_for_a_job_that_works(case):
    """Each start of `serve` begins the five minutes of a flapping job again, and its page repeats meanwhile."""
    is_reminder = case.breach is Breach.FALSE_DOWN and case.notification.is_reminder
    return is_reminder and "(flapping)" in case.notification.title and case.had_before(Kind.SERVE_STOPS)


def page_after_a_silence_waits_for_its_group(case):
    """Alertmanager sends a shared incident that was silenced from its start only at the next turn of its group."""
    return case.breach is Breach.MISSED and case.had_silence and case.opens_shared_incident_soon


KNOWN_FAULTS = (
    late_task_updates_look_like_a_recovery,
    client_that_is_back_is_blamed,
    reload_repeats_the_ends_of_an_incident,
    reminder_rings_for_a_job_that_works,
    page_after_a_silence_waits_for_its_group,
)
"""The first one that fits explains a finding."""


def known_fault(verdict, finding):
    """Return the known fault that explains *finding*, or None."""
    case = Case(verdict, finding)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_findings(verdict):
    """Return the findings that no known fault explains."""
    return [finding for finding in verdict.findings if known_fault(verdict, finding) is None]
