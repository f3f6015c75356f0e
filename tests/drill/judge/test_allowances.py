"""Each allowance has a history just inside it, and one just outside."""

import math

import pytest

from compose.serve.notify.reminders import Reminder
from tests.drill.judge import reading
from tests.drill.judge.histories import API, DB, WEB, breaches, end, job, page, shared
from tests.drill.judge.truth import Loss, Mishap
from tests.drill.judge.violations import Breach

OUTAGE = job((100, 200))
LONG = job((100, 1_500))


@pytest.mark.parametrize(("seconds", "expected"), [(39, []), (41, [Breach.MISSED])])
def test_an_outage_within_the_margin_need_not_page(seconds, expected):
    assert expected == breaches([job((100, 100 + seconds))], [])


@pytest.mark.parametrize(("stopped_at", "expected"), [(145, []), (155, [Breach.MISSED])])
def test_a_job_that_is_stopped_before_its_deadline_need_not_page(stopped_at, expected):
    assert expected == breaches([job((100, stopped_at), released=[(stopped_at, 400)])], [])


@pytest.mark.parametrize(("at", "expected"), [(126, []), (124, [Breach.FALSE_PAGE])])
def test_a_page_may_be_early_by_the_margin(at, expected):
    assert expected == breaches([OUTAGE], [page(at), end(240)])


@pytest.mark.parametrize(("at", "expected"), [(300, []), (301, [Breach.NO_END])])
def test_an_end_may_take_100_seconds(at, expected):
    assert expected == breaches([OUTAGE], [page(140), end(at)])


@pytest.mark.parametrize(("at", "expected"), [(269, []), (271, [Breach.FALSE_OVER])])
def test_an_end_may_cross_the_start_of_the_next_outage(at, expected):
    got = [page(140), end(at), page(290, incident="2"), end(440, incident="2")]

    assert expected == breaches([job((100, 200), (250, 400))], got)


@pytest.mark.parametrize(("at", "expected"), [(190, []), (191, [Breach.MISSED])])
def test_the_first_job_that_joins_may_wait_a_minute(at, expected):
    got = [shared(90, DB), shared(at, DB, WEB), end(1_540, DB, WEB)]

    assert expected == breaches([LONG, job((50, 1_500), subject=DB)], got)


@pytest.mark.parametrize(("at", "expected"), [(450, []), (451, [Breach.MISSED])])
def test_a_further_job_may_wait_five_minutes(at, expected):
    others = [job((50, 1_500), subject=DB), job((70, 1_500), subject=API)]
    got = [shared(90, DB), shared(110, DB, API), shared(at, DB, API, WEB), end(1_540, DB, API, WEB)]

    assert expected == breaches([LONG, *others], got)


@pytest.mark.parametrize(
    ("at", "is_paced", "expected"), [(600, True, []), (601, True, [Breach.NO_END]), (1_400, False, [])]
)
def test_the_end_of_one_member_may_wait_five_minutes_or_longer_through_alertmanager(at, is_paced, expected):
    got = [shared(140, DB, WEB), shared(at, DB, over=[WEB]), end(1_540, DB)]

    assert expected == breaches([OUTAGE, job((100, 1_500), subject=DB)], got, has_paced_updates=is_paced)


@pytest.mark.parametrize(("is_related", "expected"), [(True, []), (False, [Breach.MISSED])])
def test_only_its_own_incident_lets_a_page_wait_for_a_silence_that_begins_later(is_related, expected):
    web = job((100, 180), muted=(155, 900), joined=[(130, 210)] if is_related else [])

    assert expected == breaches([web, job((50, 1_500), subject=DB)], [shared(90, DB), end(1_540, DB)])


@pytest.mark.parametrize(
    ("paged", "ended", "expected"), [(450, 1_300, []), (451, 1_300, [Breach.MISSED]), (450, 1_301, [Breach.NO_END])]
)
def test_the_interval_of_a_users_route_extends_a_deadline(paged, ended, expected):
    assert expected == breaches([job((100, 900), interval=300)], [page(paged), end(ended)])


def relapse(again, ends_after, **fields):
    """Judge a second outage of 100 s, whose end comes *ends_after* seconds after the repair."""
    restarts = fields.pop("restarts", (0, 0))
    got = [page(140), end(240), page(again + 40, incident="2"), end(again + 100 + ends_after, incident="2")]
    return breaches([job((100, 200), (again, again + 100), **fields)], got, restarts)


@pytest.mark.parametrize(
    ("again", "ends_after", "expected"), [(300, 400, []), (300, 401, [Breach.NO_END]), (600, 400, [Breach.NO_END])]
)
def test_a_relapse_may_stay_open_for_five_more_minutes(again, ends_after, expected):
    assert expected == relapse(again, ends_after)


@pytest.mark.parametrize(("ends_after", "expected"), [(580, []), (581, [Breach.NO_END])])
def test_a_restart_restarts_the_five_minutes(ends_after, expected):
    assert expected == relapse(300, ends_after, restarts=(600, 610))


@pytest.mark.parametrize(("ends_after", "expected"), [(70, []), (71, [Breach.NO_END])])
def test_a_stop_ends_a_relapse_at_once(ends_after, expected):
    assert expected == relapse(300, ends_after, released=[(400, 900)])


@pytest.mark.parametrize(("at", "expected"), [(1_040, []), (1_030, [Breach.NO_NEWS])])
def test_a_page_may_repeat_after_15_minutes(at, expected):
    assert expected == breaches([LONG], [page(140), page(at), end(1_540)])


@pytest.mark.parametrize(("is_reminder", "expected"), [(True, []), (False, [Breach.NO_NEWS])])
def test_a_reminder_says_why_it_repeats(is_reminder, expected):
    assert expected == breaches([LONG], [page(140), page(500, is_reminder=is_reminder), end(1_540)])


@pytest.mark.parametrize(("at", "expected"), [(170, []), (150, [Breach.NO_NEWS])])
def test_an_unanswered_message_is_sent_again_after_a_pause(at, expected):
    assert expected == breaches([OUTAGE], [page(140), page(at), end(240)], mishaps=[Mishap(140, 140, "1")])


@pytest.mark.parametrize(("at", "expected"), [(190, []), (191, [Breach.MISSED])])
def test_blind_time_extends_a_deadline(at, expected):
    assert expected == breaches([job((100, 200), blind=(110, 150))], [page(at), end(240)])


def test_blindness_excuses_no_false_end():
    assert [Breach.FALSE_OVER] == breaches([job((100, 200), blind=(150, 200))], [page(140), end(190)])


@pytest.mark.parametrize(("at", "expected"), [(180, []), (181, [Breach.MISSED])])
def test_a_page_follows_at_once_when_it_can_be_delivered(at, expected):
    assert expected == breaches([job((100, 200), undelivered=(90, 170))], [page(at), end(240)])


@pytest.mark.parametrize(("obstacles", "expected"), [({"muted": (90, 400)}, []), ({}, [Breach.MISSED])])
def test_an_outage_that_ends_undelivered_is_reported_unless_no_page_was_kept(obstacles, expected):
    assert expected == breaches([job((100, 200), undelivered=(90, 400), **obstacles)], [])


@pytest.mark.parametrize(("age", "expected"), [(60, []), (0, [Breach.FALSE_OVER])])
def test_an_end_that_has_waited_is_judged_by_the_time_at_which_it_was_written(age, expected):
    got = [page(140), end(295, age=age), page(298, incident="2"), end(440, incident="2")]

    assert expected == breaches([job((100, 200), (250, 400), undelivered=(220, 290))], got)


@pytest.mark.parametrize(
    ("loss", "expected"),
    [
        (Loss(-math.inf, 230, 250), []),
        (Loss(-math.inf, 50, 60), [Breach.NO_END]),
        (Loss(-math.inf, 400, 410), [Breach.NO_END]),
        (Loss(150, 230, 250), [Breach.NO_END]),
    ],
    ids=["while it is due", "before the page", "after its deadline", "only of what followed the page"],
)
def test_an_end_may_be_lost_only_with_every_state_that_knew_of_its_page(loss, expected):
    assert expected == breaches([job((100, 200), losses=[loss])], [page(140)])


@pytest.mark.parametrize(
    ("down_until", "got", "expected"),
    [
        (400, [page(305), end(440)], []),
        (400, [page(306), end(440)], [Breach.MISSED]),
        (295, [], []),
    ],
)
def test_a_page_that_was_lost_with_the_state_is_due_when_its_outage_is_seen_again(down_until, got, expected):
    assert expected == breaches([job((100, down_until), blind=(145, 300), muted=(145, 300))], got)


@pytest.mark.parametrize(("undelivered", "expected"), [((210, 400), []), ((0, 1), [Breach.PAGED_TWICE])])
def test_the_report_of_an_unseen_outage_may_wait_until_another_is_over(undelivered, expected):
    web = job((100, 200), (300, 380), blind=(90, 400), undelivered=undelivered)
    reports = [page(at, incident=str(at), is_late=True, is_about_unseen=True) for at in (410, 430)]

    assert expected == breaches([web], [*reports, *(end(each.at + 1, incident=each.incident) for each in reports)])


@pytest.mark.parametrize("reminder", Reminder)
def test_every_reminder_says_why_it_repeats_except_the_copy_after_a_crash(reminder):
    read = reading.read(0, "1", "CRITICAL: web is down", reminder.value, [], is_shared=False)

    assert (reminder is not Reminder.MAY_BE_NEW) == read.is_reminder


@pytest.mark.parametrize(("interval", "expected"), [(300, []), (0, [Breach.NO_NEWS])])
def test_a_slow_route_may_report_a_relapse_in_the_words_of_the_first_outage(interval, expected):
    web = job((100, 200), (260, 900), interval=interval)

    assert expected == breaches([web], [page(140), page(440), end(940)])
