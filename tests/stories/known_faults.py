"""The faults of today's product that the stories find.

Each function recognises the findings of one fault, so that new seeds fail only on other faults. `test_known_faults.py`
has a short story for each. When that story passes, delete the function.
"""

from tests.drill.judge.truth import CLIENT
from tests.drill.judge.violations import Breach
from tests.stories.events import Kind
from tests.stories.monitoring import ALERTMANAGER_AWAY
from tests.stories.observer import Fact
from tests.stories.routes import is_own_route
from tests.stories.truth import AT_RISK, QUORUM
from tests.telemetry.recovery.installations import TEAM


class Case:
    """A finding, and its circumstances."""

    def __init__(self, verdict, finding):
        self._record, self._finding = verdict.record, finding
        self._deadlines = verdict.judges[finding.audience].deadlines.get(finding.subject)
        self.breach, self.subject, self.notification = finding.breach, finding.subject, finding.notification
        self.what, self.audience = finding.what, finding.audience
        self.has_alertmanager = verdict.record.has_alertmanager
        self.is_on_own_route = is_own_route(verdict.plan, finding.audience)

    @property
    def is_lost_end(self):
        """Whether an end that had to pass Alertmanager came late or never."""
        return self.has_alertmanager and self.breach is Breach.NO_END

    @property
    def was_silenced(self):
        return self._is_meanwhile(self._deadlines.truth.obstacles.silenced)

    @property
    def was_acknowledged(self):
        pressed = (event.at for event in self._record.plan.events if event.kind is Kind.ACKNOWLEDGE)
        return any(self._finding.since <= at <= self._finding.at for at in pressed)

    @property
    def name(self):
        """The job or the client of the subject."""
        return self.subject.name.rpartition("/")[2]

    @property
    def was_member_before(self):
        """Whether the subject belonged to a shared incident when its outage began."""
        return self._record.when(Fact.JOINED, self.name).has(self._finding.since)

    @property
    def was_unseen(self):
        """Whether the outage was over before Outrider had watched it for long enough."""
        outages = (each for each in self._deadlines.truth.certain if each.stopped == self._finding.since)
        return any(self._deadlines.noticed_at(outage) is None for outage in outages)

    @property
    def was_over_before_its_message(self):
        """Whether the outage ended while no message could be delivered."""
        truth = self._deadlines.truth
        outages = (each for each in truth.certain if each.stopped == self._finding.since)
        return any(truth.obstacles.undelivered.has(outage.end) for outage in outages)

    def had(self, fact):
        """Return whether *fact* was true of anything, between the start of what led to the finding and the finding."""
        return self._is_meanwhile(self._record.when(fact))

    def had_before(self, fact, name=None):
        """Return whether *fact* was true of *name*, or of anything, at any time before the finding."""
        return bool(self._record.when(fact, name).within(0.0, self._finding.at))

    def _is_meanwhile(self, spans):
        return bool(spans.within(self._finding.since, self._finding.at))


def silenced_page_never_ends(case):
    """Alertmanager drops an end that comes during a person's silence, and `serve` does not send it again."""
    return case.is_lost_end and case.was_silenced


def crash_of_alertmanager_leaves_the_page_open(case):
    """Alertmanager forgets in a crash that it has sent a page, and so sends no end."""
    return case.is_lost_end and case.had(Kind.ALERTMANAGER_CRASHES)


def quiet_hour_and_failing_pager_lose_the_end(case):
    """`serve` lifts the quiet hour only briefly for an end. A receiver that fails then never gets it."""
    return case.is_lost_end and case.had(Fact.QUIET) and case.had(Kind.SERVICE_FAILS)


def quiet_hour_swallows_the_teams_end(case):
    """`serve` lifts the quiet hour too briefly for a route with a long `group_interval`. A page can be lost too."""
    return case.breach in {Breach.NO_END, Breach.MISSED} and case.is_on_own_route and case.had(Fact.QUIET)


def acknowledgement_swallows_the_teams_page(case):
    """An acknowledgement silences a page or an end that still waits for the next turn of a slow route."""
    return case.breach in {Breach.NO_END, Breach.MISSED} and case.is_on_own_route and case.was_acknowledged


def acknowledged_job_is_resolved_with_its_neighbour(case):
    """An answer silences a job. If a user's route groups it with another one, the end of that one closes their key."""
    is_left_out = case.breach is Breach.FALSE_OVER and case.subject not in case.notification.over
    is_answered = case.was_acknowledged or case.had(Fact.QUIET)
    return (is_left_out or case.breach is Breach.NOT_OPEN) and case.is_on_own_route and is_answered


def late_task_updates_look_like_a_recovery(case):
    """A crash loop is called over while its client reports late. It then pages as flapping, and ends late."""
    is_about_the_end = case.breach in {Breach.FALSE_OVER, Breach.NO_END, Breach.FALSE_DOWN}
    return is_about_the_end and case.had_before(Fact.ON_SLOW_CLIENT, case.name)


def client_that_is_back_is_blamed(case):
    """A job that stays down after its client has returned can still be blamed on that client."""
    return case.breach is Breach.FALSE_CAUSE and case.subject.topic == CLIENT


def relapse_after_a_failed_notification_is_not_reported(case):
    """`serve` counts a job as reported although the receiver failed, so its next outage seems to be no news."""
    has_failed = case.has_alertmanager and case.had_before(Kind.SERVICE_FAILS)
    return case.breach is Breach.MISSED and has_failed and case.was_member_before


def end_of_an_inhibited_warning_is_lost(case):
    """A warning that ends while a page inhibits it gets its end only after that page, or never."""
    if case.breach is not Breach.NO_END:
        return False
    if case.subject == AT_RISK:
        return case.had(Fact.NO_QUORUM) or case.had(Kind.CUT_FROM_NOMAD)
    return case.subject.topic == CLIENT and case.had(Fact.CLIENTS_AWAY)


def page_that_ends_while_alertmanager_is_away_is_lost(case):
    """If its incident goes on, only its end is posted. A user's route puts that end into a group that never fired."""
    was_away = any(case.had(kind) for kind in ALERTMANAGER_AWAY)
    return case.breach is Breach.MISSED and case.is_on_own_route and was_away and case.was_over_before_its_message


def end_of_the_fall_back_repeats_a_late_page(case):
    """Prometheus sends the end of its copy into the group of a late page about the quorum."""
    is_repeat = case.breach is Breach.NO_NEWS and case.notification.is_late
    return is_repeat and case.has_alertmanager and QUORUM in case.notification.down


def reminder_rings_for_a_job_that_works(case):
    """Each start of `serve` begins the five minutes of a flapping job again, and its page repeats meanwhile."""
    is_reminder = case.breach is Breach.FALSE_DOWN and case.notification.is_reminder
    return is_reminder and "(flapping)" in case.notification.title and case.had_before(Kind.SERVE_STOPS)


def team_does_not_hear_of_an_unseen_outage(case):
    """If a message to the operators has named the job, nobody gets the late warning about its outage."""
    return case.breach is Breach.MISSED and case.audience == TEAM and case.was_unseen


def adoption_of_a_late_alert_raises(case):
    """A `serve` that takes over a peer's late alert can fail with a KeyError. Its next step goes on."""
    return case.breach is Breach.EXCEPTION and case.what == "KeyError in _withdraw_its_outage of adoption.py"


KNOWN_FAULTS = (
    silenced_page_never_ends,
    crash_of_alertmanager_leaves_the_page_open,
    quiet_hour_and_failing_pager_lose_the_end,
    quiet_hour_swallows_the_teams_end,
    acknowledgement_swallows_the_teams_page,
    acknowledged_job_is_resolved_with_its_neighbour,
    late_task_updates_look_like_a_recovery,
    client_that_is_back_is_blamed,
    relapse_after_a_failed_notification_is_not_reported,
    end_of_an_inhibited_warning_is_lost,
    page_that_ends_while_alertmanager_is_away_is_lost,
    end_of_the_fall_back_repeats_a_late_page,
    reminder_rings_for_a_job_that_works,
    team_does_not_hear_of_an_unseen_outage,
    adoption_of_a_late_alert_raises,
)
"""The first one that fits explains a finding."""


def known_fault(verdict, finding):
    """Return the known fault that explains *finding*, or None."""
    case = Case(verdict, finding)
    return next((fault for fault in KNOWN_FAULTS if fault(case)), None)


def new_findings(verdict):
    """Return the findings that no known fault explains."""
    return [finding for finding in verdict.findings if known_fault(verdict, finding) is None]
