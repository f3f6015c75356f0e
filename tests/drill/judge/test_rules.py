"""Each rule has a history that keeps it, and one that breaks it. The job is down from 100 to 200 s."""

import math

import pytest

from tests.drill.judge.histories import API, DB, END, WEB, breaches, end, job, page, shared
from tests.drill.judge.promises import Judge
from tests.drill.judge.truth import Mishap, Truth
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
    assert expected == breaches([job((100, 200), muted=(90, silenced_until))], [])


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

    assert expected == breaches([OUTAGE, LONGER], [shared(140, WEB, DB), update, end(935, DB)], has_paced_updates=True)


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


@pytest.mark.parametrize(("down_until", "expected"), [(END, []), (1_700, [Breach.NO_END])])
def test_an_incident_is_open_after_the_calm_period_only_if_its_outage_goes_on(down_until, expected):
    assert expected == breaches([job((100, down_until))], [page(140)])


def test_no_silence_excuses_an_incident_that_stays_open():
    assert [Breach.NO_END] == breaches([job((100, 200), muted=(150, 600), silenced=(150, 600))], [page(140)])


@pytest.mark.parametrize(("again", "expected"), [([page(610)], []), ([], [Breach.NOT_OPEN])])
def test_an_outage_that_goes_on_has_an_incident_although_a_silence_has_let_its_key_close(again, expected):
    jobs = [job((100, END), muted=(150, 600), silenced=(150, 600)), job((100, 200), subject=DB)]

    assert expected == breaches(jobs, [page(140, WEB, DB), end(240, DB), *again])


@pytest.mark.parametrize(("obstacle", "expected"), [("silenced", []), ("muted", [Breach.FALSE_OVER])])
def test_only_a_persons_own_silence_lets_the_end_of_a_neighbour_close_the_key(obstacle, expected):
    jobs = [job((100, 500), **{obstacle: (150, 600)}), job((100, 200), subject=DB)]

    assert expected == breaches(jobs, [page(140, WEB, DB), end(240, DB)])


def test_a_partition_excuses_no_false_end():
    assert [Breach.FALSE_OVER] == breaches([OUTAGE], [page(140), end(190)], mishaps=[Mishap(120, 300)])


def test_a_stop_excuses_no_false_end_of_a_job_that_was_called_down_again():
    web = job((100, 200), (220, 900), released=[(200, 220)])

    assert [Breach.FALSE_OVER] == breaches([web], [page(140), page(260, facts=frozenset(["again"])), end(400)])


@pytest.mark.parametrize(("muted", "expected"), [((149, 900), []), ((151, 900), [Breach.MISSED])])
def test_an_obstacle_after_the_deadline_excuses_nothing(muted, expected):
    assert expected == breaches([job((100, 200), muted=muted)], [])


def test_a_relapse_postpones_no_deadline_beyond_its_own():
    web = job((100, 200), (260, END), undelivered=(120, 240))

    duties = Judge(Truth(subjects=[web], end=END), []).all_duties

    assert [310, 310] == [duty.deadline for duty in duties]


@pytest.mark.parametrize(("is_silent", "expected"), [(False, []), (True, [Breach.SILENT_PAGE])])
def test_a_first_page_rings(is_silent, expected):
    assert expected == breaches([OUTAGE], [page(140, is_silent=is_silent), end(240)])


def test_a_warning_does_not_report_an_outage_that_must_page():
    assert [Breach.MISSED] == breaches([OUTAGE], [page(140, is_page=False), end(240)])


@pytest.mark.parametrize(("at", "age", "expected"), [(240, 0, []), (400, 0, [Breach.FALSE_CAUSE]), (400, 200, [])])
def test_a_cause_was_down_when_the_update_was_written(at, age, expected):
    update = page(at, causes=frozenset([DB]), facts=frozenset(["db is down"]), age=age)
    db = [page(140, DB, incident="db"), end(240, DB, incident="db")]

    assert expected == breaches([job((100, 900)), job((100, 200), subject=DB)], [*db, page(140), update, end(940)])


@pytest.mark.parametrize(
    ("mishaps", "copies", "needless"),
    [
        ([(150, 160)], [170], 0),
        ([(150, 160)], [170, 180], 1),
        ([(150, 160), (172, 175)], [170, 180], 0),
        ([(50, 60)], [170], 1),
        ([(180, 190)], [170], 1),
        ([(140, 140, "another")], [170], 1),
    ],
    ids=["one", "a second copy", "two", "before the incident", "after the copy", "a request about another incident"],
)
def test_each_mishap_allows_one_copy(mishaps, copies, needless):
    got = [page(140), *map(page, copies), end(240)]

    assert [Breach.NO_NEWS] * needless == breaches([OUTAGE], got, mishaps=[Mishap(*each) for each in mishaps])


def test_one_crash_allows_a_copy_for_each_incident():
    got = [page(at, subject, incident=subject.name) for at in (140, 170) for subject in (WEB, DB)]
    ends = [end(240, WEB, incident=WEB.name), end(940, DB, incident=DB.name)]

    assert [] == breaches([OUTAGE, LONGER], [*got, *ends], mishaps=[Mishap(150, 160)])


def test_the_end_of_a_repeated_page_does_not_leave_its_job_to_the_first_one():
    jobs = [job((100, END)), job((100, 200), subject=DB)]
    pages = [shared(140, WEB, DB), shared(141, WEB, DB, incident="2"), shared(235, WEB, over=[DB])]

    assert [Breach.FALSE_OVER] == breaches(jobs, [*pages, end(236, DB, incident="2")], mishaps=[Mishap(130, 150)])
