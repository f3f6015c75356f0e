"""One message never holds up another incident, and a message that may have arrived is repeated rarely."""

from contextlib import contextmanager
from itertools import pairwise
from unittest.mock import patch

import pytest
import requests

from compose.serve.answering.silences import SilenceKind
from compose.serve.incidents.notifications import NotificationState
from compose.serve.notify.due import Deciding
from compose.serve.notify.failures import failure_of_answer
from compose.serve.notify.memory import NotifyMemory
from compose.serve.notify.schedule import RetrySchedule, Waiting
from compose.serve.notify.service import NotSent, SendOutcome
from telemetry.alerting import alerts
from telemetry.jobs.visibility import StaleReason
from tests.compose.notify.test_answers import silence
from tests.compose.notify.test_notifier import fire
from tests.compose.notify.world import World


def about(job, failure):
    return lambda notification, _: failure if job in notification.subject else None


@pytest.mark.parametrize("failure", [SendOutcome.TRY_AGAIN, SendOutcome.REFUSED, SendOutcome.UNCONFIRMED])
def test_a_message_that_always_fails_delays_no_other_incident(failure):
    world = World()
    world.phone.fails = about("web", failure)

    world.down("web").wait(600).down("db").wait(4)

    assert ["CRITICAL: db is down"] == [each.title for each in world.phone.got]
    assert "Unsent: 1 message" in next(world.notifier.problems()).text


def test_a_hung_request_does_not_block_other_incidents():
    waiting = {name: Waiting(is_loud=True) for name in "ab"}
    schedule = RetrySchedule()

    attempts = [schedule.begin(waiting, now) for now in (0.0, 2.0, 4.0)]

    assert ["a", "b", None] == [attempt and attempt.incident for attempt in attempts]


def test_a_retry_that_hangs_replaces_the_earlier_reason():
    waiting = {"a": Waiting(is_loud=True)}
    schedule = RetrySchedule()
    schedule.failed(schedule.begin(waiting, 0.0), NotSent("it redirects", SendOutcome.TRY_AGAIN), 0.0)

    schedule.begin(waiting, 5.0)

    assert ["it redirects", "it does not answer"] == [schedule.longest_delay(now).reason for now in (6.0, 15.0)]


def test_the_short_form_follows_a_refusal_at_once():
    world = World()
    world.phone.fails = lambda _, is_short: None if is_short else SendOutcome.REFUSED

    world.down("web").wait(4)

    assert [(world.chat.times[0], False), (world.chat.times[0], True)] == world.phone.attempts


def test_the_pause_after_a_time_out_doubles_up_to_five_minutes():
    world = World()
    world.phone.fails = lambda *_: SendOutcome.UNCONFIRMED

    world.down("web").wait(1_200)

    pauses = [later - earlier for (earlier, _), (later, _) in pairwise(world.phone.attempts)]
    assert [30, 30, 60, 120, 240, 300, 300] == pauses


def test_a_service_that_is_down_gets_one_retry_at_a_time():
    world = World()
    world.phone.refuses = True
    for job in "ab":
        world.down(job).wait(100)
    world.phone.attempts.clear()

    assert 10 == len(world.wait(50).phone.attempts)


@pytest.mark.parametrize("failure", [SendOutcome.REFUSED, SendOutcome.UNCONFIRMED])
def test_a_warning_that_always_fails_does_not_hold_up_the_page_of_its_incident(failure):
    world = fire(World(), alerts.JOBS_UNWATCHED)
    world.phone.fails = lambda notification, _: failure if notification.state is NotificationState.WARNING else None
    world.region_state.visibility.lose(StaleReason.DENIED)

    assert ["CRITICAL"] == world.wait(900).phone.states
    assert [] == list(world.notifier.problems())


def test_an_unsent_end_is_held_while_the_job_is_down_again():
    world = World().down("web").wait(60)
    world.phone.fails = lambda notification, _: None if notification.state.is_firing else SendOutcome.TRY_AGAIN
    world.up("web").wait(60).down("web").wait(60)
    world.phone.fails = lambda *_: None

    assert ["CRITICAL", "CRITICAL"] == world.wait(600).phone.states
    assert ["resolved", "resolved"] == world.up("web").wait(10).phone.states[2:]
    assert {each.keys for each in world.phone.got[:2]} == {each.keys for each in world.phone.got[2:]}


def answer(status, retry_after=""):
    response = requests.Response()
    response.status_code = status
    response.headers["Retry-After"] = str(retry_after)
    return failure_of_answer(response, accepts_redirects=False)


@pytest.mark.parametrize("status", [500, 503])
@pytest.mark.parametrize("failures", [1, 3, 4, 5, 60, 61])
def test_a_service_that_comes_back_at_any_request_gets_the_whole_page(status, failures):
    world = World()
    world.phone.fails = lambda *_: answer(status) if len(world.phone.attempts) <= failures else None

    world.down("web").wait(350, step=5)

    accepted = [is_short for _, is_short in world.phone.attempts[failures:]]
    assert False in accepted
    assert True not in accepted or (status == 500 and failures > 3)


def test_a_service_that_always_fails_on_the_full_text_gets_the_title_once():
    world = World()
    world.phone.fails = lambda _, is_short: None if is_short else answer(500)

    world.down("web").wait(60)

    assert ([world.chat.times[0] + 15], []) == (world.phone.times, list(world.notifier.problems()))


@pytest.mark.parametrize(("asked", "waited"), [(1, 5), (40, 40), (86_400, 120)])
def test_a_page_waits_for_retry_after_within_a_limit(asked, waited):
    world = World()
    world.phone.fails = lambda *_: answer(429, asked) if len(world.phone.attempts) == 1 else None

    world.down("web").wait(130)

    assert [world.chat.times[0] + waited] == world.phone.times


def test_retry_after_holds_back_an_end_but_no_new_page():
    world = World()
    world.phone.fails = about("web", answer(429, 86_400))

    assert 1 == len(world.down("web").wait(10).up("web").wait(200).phone.attempts)
    assert ["CRITICAL"] == world.down("db").wait(4).phone.states


def test_no_copy_of_a_page_that_may_have_arrived_delays_or_follows_its_end():
    def take_and_redirect(notification, _):
        taken.append((notification.state.value, world.now))
        return answer(302)

    world, taken = World(), []
    world.phone.fails = take_and_redirect

    world.down("web").wait(70).up("web").wait(200).restart().wait(10)

    assert ["CRITICAL"] * 3 + ["RESOLVED"] * 3 == [state for state, _ in taken]
    assert ("RESOLVED", world.chat.times[-1]) == taken[3]
    assert "redirect=yes" in next(world.notifier.problems()).text


def test_a_restart_does_not_reset_the_pause_between_copies():
    world = World()
    world.phone.fails = lambda *_: answer(302)
    world.down("web").wait(200, step=5).phone.attempts.clear()

    assert 1 == len(world.restart().wait(200, step=5).phone.attempts)


@contextmanager
def slow_requests(world):
    """Hold back the requests that begin inside the block, until it ends."""
    requests = []
    with patch.object(world.notifier, "_request", requests.append):
        yield
    for request in requests:
        request()


def only_phone():
    world = World()
    world.services = [world.phone]
    return world.restart().wait(20)


def titles(service):
    return [each.title for each in service.got]


def test_a_page_that_is_silenced_and_ends_during_its_request_is_resolved():
    world = only_phone()
    with slow_requests(world):
        silence(world.down("a").wait(4), SilenceKind.JOB, "default", "a")
        world.wait(2).up("a").wait(5)

    assert ["CRITICAL", "resolved"] == world.wait(60).phone.states
    assert not world.notifier.memory.incidents


def test_a_service_that_is_removed_during_a_request_keeps_no_incident_open():
    world = only_phone()
    with slow_requests(world):
        silence(world.down("a").wait(4), SilenceKind.JOB, "default", "a")
        world.services = [world.chat]
        world.notifier.follow(world.services)

    assert not world.wait(10).up("a").wait(60).notifier.memory.incidents


@contextmanager
def broken(owner, method, job):
    """Let a method raise for the incident of *job*."""
    original = getattr(owner, method)

    def call(self, incident, *args, **options):
        if any(job in member.record.subject for member in incident.members.values()):
            raise KeyError(job)
        return original(self, incident, *args, **options)

    with patch.object(owner, method, call):
        yield


@pytest.mark.parametrize("fault", [(Deciding, "due"), (NotifyMemory, "written")], ids=["deciding", "writing"])
class TestAnExceptionInOneIncident:
    def test_it_holds_back_no_other_and_is_reported(self, fault, caplog):
        world = only_phone()
        with broken(*fault, "web"):
            world.down("web").wait(60).down("db").wait(4)

        assert ["CRITICAL: db is down"] == titles(world.phone)
        [problem] = world.notifier.problems()
        assert "see the log" in problem.text
        assert problem.seconds >= 55
        assert 1 == len([record for record in caplog.records if record.exc_info])

    def test_its_page_is_sent_and_the_problem_ends_when_the_exception_does(self, fault):
        world = only_phone()
        with broken(*fault, "web"):
            world.down("web").wait(60)

        assert ["CRITICAL: web is down"] == titles(world.wait(10).phone)
        assert [] == list(world.notifier.problems())
