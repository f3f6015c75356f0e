"""The restart policy, by numbers."""

import random

import pytest

from agent.client.restarts import JITTER, Decision, Outcome, RestartTracker, decide
from agent.model.job import SECOND_NS, RestartPolicy
from telemetry.shared.clock import ManualClock

POLICY = RestartPolicy(attempts=2, interval=30 * SECOND_NS, delay=4 * SECOND_NS, mode="fail")
DELAY = RestartPolicy(attempts=1, interval=30 * SECOND_NS, delay=4 * SECOND_NS, mode="delay")


def after(policy, tracker, clock, outcome=Outcome.FAILURE, *, restart_on_success=True):
    return decide(
        policy, tracker, outcome, restart_on_success=restart_on_success, now=clock.wall(), rng=random.Random(7)
    )


SPENT = RestartTracker(count=2, since=100.0)
FAILURES = {
    "the first": (POLICY, RestartTracker(), 0.0, Decision.RESTART, "Restart within policy"),
    "the last that is allowed": (POLICY, RestartTracker(1, 100.0), 0.0, Decision.RESTART, "Restart within policy"),
    "one too many": (
        POLICY, SPENT, 0.0, Decision.FAIL, 'Exceeded allowed attempts 2 in interval 30s and mode is "fail"',
    ),
    "at the end of the interval": (
        POLICY, SPENT, 30.0, Decision.FAIL, 'Exceeded allowed attempts 2 in interval 30s and mode is "fail"',
    ),
    "after it": (POLICY, SPENT, 30.001, Decision.RESTART, "Restart within policy"),
    "of a policy without attempts": (
        RestartPolicy(attempts=0, mode="fail"), RestartTracker(), 0.0, Decision.FAIL, "Policy allows no restarts",
    ),
}  # fmt: skip


@pytest.mark.parametrize("failure", FAILURES)
def test_a_failure_within_the_attempts_of_an_interval_is_restarted(failure):
    """After the policy's delay and up to a quarter more; then the task fails, in Nomad's words."""
    policy, tracker, seconds, decision, reason = FAILURES[failure]
    clock = ManualClock(100.0)
    clock.advance(seconds)

    verdict = after(policy, tracker, clock)

    assert (decision, reason) == (verdict.decision, verdict.reason)
    if decision is Decision.RESTART:
        assert 4.0 <= verdict.delay_seconds <= 4.0 * (1 + JITTER)


def test_mode_delay_waits_for_the_end_of_the_interval():
    """With mode "delay" nothing fails: the restart waits until the interval is over."""
    clock = ManualClock()
    first = after(DELAY, RestartTracker(), clock)

    clock.advance(10)
    verdict = after(DELAY, first.tracker, clock)

    assert (Decision.RESTART, 20.0) == (verdict.decision, verdict.delay_seconds)
    assert "Exceeded allowed attempts, applying a delay" == verdict.reason


@pytest.mark.parametrize(
    ("outcome", "restart_on_success", "decision"),
    [
        (Outcome.SUCCESS, False, Decision.COMPLETE),
        (Outcome.SUCCESS, True, Decision.RESTART),
        (Outcome.FAILURE, False, Decision.RESTART),
        (Outcome.START_FAILED, False, Decision.RESTART),
        (Outcome.START_FAILED_FOR_GOOD, True, Decision.FAIL),
    ],
)
def test_outcomes_and_job_types_decide(outcome, restart_on_success, decision):
    """A success ends a batch task and restarts a service's; a start that cannot work is not tried again."""
    verdict = after(POLICY, RestartTracker(), ManualClock(), outcome, restart_on_success=restart_on_success)

    assert decision is verdict.decision
