"""`serve` starts just after the quorum is back. Nomad lists tasks as running until their clients have reported."""

import pytest

from telemetry.alerting.read_times import SETTLE_SECONDS
from telemetry.alerting.records import Ending
from telemetry.jobs.visibility import Visibility
from tests.telemetry.watching.test_restarts import Machine
from tests.telemetry.watching.workload_life import START

LAST_RETRY_SECONDS = 10


def watch(machine, visibility, seconds):
    machine.life.workload.alert_store.require_fresh_reads(visibility.read_times)
    for _ in range(seconds):
        machine.now += 1
        visibility.read_times.all_read_at = START + machine.now
        visibility.confirm(frozenset({"default"}), START + machine.now)
        machine.life.workload.evaluate(START + machine.now, visibility, machine.evidence)


@pytest.fixture
def machine():
    """Job a has paged and started again. Nobody has watched it for a minute."""
    machine = Machine().exit("a", 1).wait(60).event("a", "Started").wait(5)
    machine.now += 60
    return machine


def test_a_failure_that_a_client_reports_late_keeps_the_page_open(machine):
    page, visibility = machine.pages()["a"], Visibility()
    watch(machine, visibility, LAST_RETRY_SECONDS)
    assert not machine.pages()["a"].ended_at

    reported_at = machine.now
    machine.now -= 60
    machine.exit("a", 1)
    machine.now = reported_at
    watch(machine, visibility, 120)

    assert (page.opened_at, 0) == (machine.pages()["a"].opened_at, machine.pages()["a"].ended_at)


def test_a_real_recovery_ends_the_page_once_the_clients_have_had_time_to_report(machine):
    watch(machine, Visibility(), int(SETTLE_SECONDS) + 1)

    assert Ending.RECOVERED is machine.pages()["a"].ending


def test_a_new_page_does_not_wait(machine):
    machine.now -= 40
    machine.exit("b", 1)
    machine.now += 40
    watch(machine, Visibility(), 1)

    assert "b" in machine.pages()
