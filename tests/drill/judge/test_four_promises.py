"""Each promise has a history that keeps it, and one that breaks it. The job is down from 100 to 200 s."""

import math

import pytest

from tests.drill.judge.histories import API, DB, END, WEB, breaches, end, job, page, shared
from tests.drill.judge.promises import Judge
from tests.drill.judge.truth import Truth
from tests.drill.judge.violations import Breach

OUTAGE = job((100, 200))
LONGER = job((100, 900), subject=DB)


@pytest.mark.parametrize(
    ("got", "expected"), [([page(150), end(240)], []), ([page(151), end(240)], [Breach.MISSED]), ([], [Breach.MISSED])]
)
def test_an_outage_pages_in_time(got, expected):
    assert expected == breaches([OUTAGE], got)


@pytest.mark.parametrize(("silenced_until", "expected"), [(300, []), (160, [Breach.MISSED])])
def test_a_silence_excuses_only_the_time_that_it_covers(silenced_until, expected):
    assert expected == breaches([job((100, 200), silenced=(90, silenced_until))], [])


@pytest.mark.parametrize(
    ("other", "expected"), [(job((120, 200), subject=DB), []), (job(subject=DB), [Breach.FALSE_DOWN])]
)
def test_what_a_message_calls_down_was_down(other, expected):
    assert expected == breaches([OUTAGE, other], [shared(140, WEB, DB), end(235, WEB, DB)])


@pytest.mark.parametrize(("at", "expected"), [(231, []), (190, [Breach.FALSE_OVER]), (210, [Breach.FALSE_OVER])])
def test_what_a_message_calls_over_was_working(at, expected):
    assert expected == breaches([OUTAGE], [page(140), end(at)])


@pytest.mark.parametrize(("released", "expected"), [([(180, 400)], []), ([], [Breach.FALSE_OVER])])
def test_a_job_that_was_stopped_on_purpose_may_be_called_over(released, expected):
    assert expected == breaches([job((100, 200), released=released)], [page(140), end(190)])


@pytest.mark.parametrize(("over", "expected"), [([WEB], []), ([], [Breach.NO_END])])
def test_each_job_that_was_named_gets_an_end(over, expected):
    update = shared(440, DB, over=over, facts=frozenset(["another cause"]))

    assert expected == breaches([OUTAGE, LONGER], [shared(140, WEB, DB), update, end(935, DB)])


@pytest.mark.parametrize(("got", "expected"), [([], []), ([page(140), end(180)], [Breach.FALSE_PAGE])])
def test_normal_work_pages_nobody(got, expected):
    assert expected == breaches([job()], got)


@pytest.mark.parametrize(("facts", "expected"), [(["another cause"], []), ([], [Breach.NO_NEWS])])
def test_an_update_has_news(facts, expected):
    assert expected == breaches([OUTAGE], [page(140), page(170, facts=frozenset(facts)), end(240)])


def test_one_outage_opens_one_incident():
    got = [page(140), page(170, incident="2"), end(240), end(240, incident="2")]

    assert [Breach.PAGED_TWICE] == breaches([OUTAGE], got)


@pytest.mark.parametrize(
    ("down", "own_page", "expected"),
    [
        ([(100, 120), (200, 900)], [page(240, incident="2"), end(935, incident="2")], []),
        ([(100, 120), (200, 900)], [], [Breach.FALSE_OVER]),
        ([(100, 900)], [page(240, incident="2"), end(935, incident="2")], [Breach.FALSE_OVER]),
    ],
    ids=["a relapse with its own page", "a relapse without one", "the same outage"],
)
def test_an_end_may_leave_out_only_a_relapse_that_has_its_own_page(down, own_page, expected):
    got = [shared(130, WEB, DB), end(335, DB), *own_page]

    found = breaches([job(*down), job((100, 300), subject=DB)], got)

    assert expected == [breach for breach in found if breach is Breach.FALSE_OVER]


def test_a_warning_about_an_unseen_outage_does_not_report_an_earlier_one_that_was_seen():
    web = job((100, 200), (300, 400), blind=(290, 410))
    warning = page(450, is_late=True, is_about_unseen=True)

    [first, *_] = Judge(Truth(subjects=[web], end=END), [warning]).duties()

    assert math.inf == first.reported_at


@pytest.mark.parametrize(("update_at", "expected"), [(440, []), (600, [Breach.MISSED])])
def test_a_message_just_before_an_update_does_not_make_that_late(update_at, expected):
    jobs = [job((100, 1900), subject=DB), job((130, 1900), subject=API), job((200, 1900))]
    before = [shared(140, DB), shared(175, DB, API), page(430, WEB, incident="2")]

    found = breaches(jobs, [*before, shared(update_at, DB, API, WEB)])

    assert expected == [breach for breach in found if breach is Breach.MISSED]
