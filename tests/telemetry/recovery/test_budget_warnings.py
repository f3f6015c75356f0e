"""`outrider_target`: what a person receives while a job spends its error budget, with a real history."""

from contextlib import contextmanager

import pytest

from telemetry.alerting.alerts import BUDGET_SPENT
from telemetry.shared.months import CalendarMonth
from tests.telemetry.recovery.jobs import Job
from tests.telemetry.recovery.region import DAY, HOUR
from tests.telemetry.recovery.test_availability import Past
from tests.telemetry.recovery.world import Delivery, living

pytestmark = pytest.mark.slow

HALF, ALL = (f"WARNING: shop/api has spent {share} of its error budget" for share in ("over half", "all"))
CLOSED = "EXPIRED: the warning about the error budget of shop/api"
REPLACED = "REPLACED: the warning about the error budget of shop/api"


@contextmanager
def watching(folder, delivery):
    with living(1, delivery) as world:
        world.first.stop()
        past = Past(world, folder / "history.sqlite")
        past.start()
        world.run(30)
        yield past


@pytest.fixture(params=[Delivery.NOTIFY, Delivery.DIRECT], ids=lambda delivery: delivery.name)
def past(request, tmp_path):
    with watching(tmp_path, request.param) as past:
        yield past


def job_with_budget(past, seconds, name="api", **meta):
    now = past.region.now
    target = f"{100 * (1 - seconds / (CalendarMonth.of(now).end - now)):.6f}"
    job = Job(past.region, name, meta={"outrider_target": target, **meta}, restarts=1_000).submit()
    past.run(60)
    return job


def interrupt(past, *jobs, seconds=20):
    """The pause afterwards keeps the crashes from counting as a loop."""
    for job in jobs:
        job.live()[0].crash(delay=seconds)
    past.run(seconds + 320)


def texts(past):
    """Without the messages that only a program gets."""
    return [message.text for message in past.world.person.received if message.text]


def titles(past):
    return [title for text in texts(past) if (title := text.partition("\n")[0]) not in {CLOSED, REPLACED}]


def restart(past):
    past.world.first.stop()
    past.start()
    past.run(60)


def test_short_gaps_warn_once_at_half_and_once_at_all(past):
    job = job_with_budget(past, 70)
    interrupt(past, job)
    assert [] == titles(past)

    interrupt(past, job)
    interrupt(past, job)
    assert [HALF] == titles(past)
    assert texts(past)[0].splitlines()[1].startswith("shop/api was down for 40s in ")

    restart(past)
    interrupt(past, job)
    interrupt(past, job)
    assert [HALF, ALL] == titles(past)


def test_the_warning_about_half_stays_until_the_one_about_all_replaces_it(past):
    job = job_with_budget(past, 30)
    interrupt(past, job)
    job.live()[0].crash(delay=20)
    for _ in range(60):
        past.run(5)
        assert past.world.first.region_state.alert_store.open(BUDGET_SPENT)

    assert [HALF, ALL] == titles(past)
    assert texts(past)[1].startswith(ALL)
    assert not any("EXPIRED" in text for text in texts(past))


def test_the_end_of_a_page_states_the_rest_while_the_warning_about_half_is_open(past):
    job = job_with_budget(past, 30)
    interrupt(past, job)
    interrupt(past, job, seconds=60)
    assert not any("EXPIRED" in text for text in texts(past))
    past.world.leap(DAY, stride=2 * HOUR)
    restart(past)
    past.run(120)

    assert [HALF, "CRITICAL: shop/api is down", "RESOLVED: shop/api works again"] == titles(past)


def test_a_warning_is_not_repeated_days_later_nor_called_a_recovery(past):
    interrupt(past, job_with_budget(past, 30))
    past.world.leap(2 * DAY, stride=2 * HOUR)
    restart(past)
    past.run(120)

    assert [HALF] == titles(past)
    assert [] == past.world.alerts({"alert": "NomadJobErrorBudgetSpent"})


def test_the_next_month_warns_again(past):
    job = job_with_budget(past, 10)
    interrupt(past, job)
    past.world.first.stop()
    past.region.advance(CalendarMonth.of(past.region.now).end - past.region.now)
    past.start()
    past.run(700)
    assert [ALL] == titles(past)

    for _ in range(3):
        interrupt(past, job, seconds=25)
    assert [ALL] == titles(past)[-1:] != titles(past)
    assert not any(title.startswith("RESOLVED") for title in titles(past))


def test_a_peer_that_takes_over_does_not_repeat_the_warning(tmp_path):
    with watching(tmp_path, Delivery.DIRECT) as past:
        world = past.world
        interrupt(past, job_with_budget(past, 30))
        world.leap(2 * DAY, stride=2 * HOUR)
        budgets = past.job_history.present_budgets()
        world.second.restart_with(budgets=lambda: budgets)
        world.second.start()
        past.run(60)
        world.first.stop()
        past.run(300)

        assert [HALF] == [title for title in titles(past) if "budget" in title]


@pytest.mark.parametrize(("budget", "note"), [(40, "has spent all of its error budget for"), (100, "has 40s of its")])
def test_an_outage_that_pages_states_the_budget_in_its_end_instead(past, budget, note):
    interrupt(past, job_with_budget(past, budget), seconds=60)
    restart(past)
    past.run(120)

    assert ["CRITICAL: shop/api is down", "RESOLVED: shop/api works again"] == titles(past)
    assert f"shop/api {note}" in texts(past)[-1].splitlines()[1]


def test_a_job_without_a_target_gets_no_word_about_a_budget(past):
    job_with_budget(past, 40)
    interrupt(past, past.job(restarts=1_000), seconds=60)

    assert ["CRITICAL: shop/web is down", "RESOLVED: shop/web works again"] == titles(past)
    assert "budget" not in "".join(texts(past))


def test_after_a_shared_incident_each_job_gets_its_own_warning(past):
    names = ("api", "db", "web")
    interrupt(past, *(job_with_budget(past, 40, name) for name in names), seconds=70)

    assert [ALL.replace("api", name) for name in names] == sorted(title for title in titles(past) if "budget" in title)


def test_the_severity_of_a_job_makes_no_page_of_the_warning(past):
    interrupt(past, job_with_budget(past, 30, outrider_severity="critical"))

    assert [HALF] == titles(past)


def test_a_target_without_a_history_is_reported(past):
    job_with_budget(past, 30)
    past.job_history._settings = None
    past.run(60)

    assert ["WARNING: shop/api has an invalid expectation"] == titles(past)
    assert "outrider_target needs the history" in texts(past)[0]


def test_a_deployment_and_a_drain_spend_nothing(past):
    job = job_with_budget(past, 5)
    job.submit(waits_for="a template")
    past.run(20)
    job.live()[0].start()
    past.run(60)
    job.live()[0].migrate()
    job.schedule()
    past.run(20)
    job.live()[0].start()
    past.run(120)

    assert [] == titles(past)
    assert 40 == pytest.approx(past.of(job, past.region.now - 220).planned_seconds, abs=10)
