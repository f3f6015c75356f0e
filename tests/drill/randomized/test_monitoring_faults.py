"""The judge and the plan while parts of the monitoring fail. Each promise has a record that keeps it, and one that breaks it."""

import pytest
from msgspec.structs import replace

from tests.drill.judge.violations import Breach
from tests.drill.randomized import blindness
from tests.drill.randomized.cascades import check_story
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.plan import Abilities, draw
from tests.drill.randomized.record import OPERATORS, WARNING, Kind, Message
from tests.drill.randomized.test_cascades import FIRST, LAST, LINK, RIGHT
from tests.drill.randomized.test_cluster_promises import ENDLESS, QUORUM, TWICE, broken, paged
from tests.drill.randomized.test_promises import (
    MISSED,
    OUTAGE,
    RESOLVED,
    TRUE_PAGE,
    WEB,
    act,
    life,
    over,
    page,
    record,
)
from tests.drill.randomized.warning_subjects import PROMETHEUS_DOWN


@pytest.mark.parametrize(
    ("acts", "deadline"),
    [
        ([], 150),
        ([act(Kind.PROMETHEUS_FROZEN, 100, 170)], 150),
        ([act(Kind.PROMETHEUS_RESTARTED, 100, 170)], 150),
        ([act(Kind.DELIVERY_CUT, 90, 170)], 190),
        ([act(Kind.ALERTMANAGER_RESTARTED, 130, 140)], 160),
    ],
)
def test_the_deadline_of_a_job_that_dies_at_100_s(acts, deadline):
    assert [] == broken(acts=acts, lives=OUTAGE, messages=[page(deadline - 1), over(240)])
    assert [MISSED] == broken(acts=acts, lives=OUTAGE, messages=[page(deadline + 1), over(240)])


@pytest.mark.parametrize(
    ("acts", "deadline"),
    [
        ([act(Kind.QUORUM_LOST, 100, 160)], 121),
        ([act(Kind.QUORUM_FROZEN, 100, 160), act(Kind.PROMETHEUS_FULL, 90, 170)], 121),
        ([act(Kind.QUORUM_LOST, 100, 160), act(Kind.DELIVERY_CUT, 80, 170)], 128),
    ],
)
def test_the_deadline_of_a_quorum_that_is_lost_at_101_s(acts, deadline):
    assert [] == broken(paged(QUORUM, deadline, 200), acts, leaderless=[(100, 160)])
    assert [MISSED] == broken(paged(QUORUM, deadline + 1, 200), acts, leaderless=[(100, 160)])


def test_serve_takes_a_fall_back_over_only_in_its_group():
    fall_back = paged(QUORUM, 120, is_fall_back=True)

    assert [] == broken(fall_back + paged(QUORUM, 150, 200), leaderless=[(100, 160)])
    assert TWICE in broken(fall_back + paged(QUORUM, 150, 200, key="other"), leaderless=[(100, 160)])


@pytest.mark.parametrize(
    ("killed_at", "is_fall_back", "is_twice"), [(125, True, False), (160, True, True), (125, False, True)]
)
def test_a_fall_back_may_page_again_only_after_serve_has_been_away(killed_at, is_fall_back, is_twice):
    notices = paged(QUORUM, 120, 260) + paged(QUORUM, 175, 260, key="other", is_fall_back=is_fall_back)

    found = broken(notices, [act(Kind.EXPORTER_KILLED, killed_at, 190)], leaderless=[(100, 220)])

    assert is_twice == (TWICE in found)


@pytest.mark.parametrize(
    ("kind", "alert"), [(Kind.DELIVERY_CUT, "OutriderJobsUnwatched"), (Kind.PROMETHEUS_FULL, PROMETHEUS_DOWN)]
)
def test_a_long_outage_of_the_monitoring_needs_a_warning(kind, alert):
    acts = [act(kind, 100, 320)]

    assert [] == broken(paged(alert, 180, 380, severity=WARNING), acts)
    assert [MISSED] == broken([], acts)


def test_a_restart_of_all_monitoring_loses_no_resolved():
    acts = [act(Kind.PROMETHEUS_RESTARTED, 235, 240), act(Kind.ALERTMANAGER_RESTARTED, 235, 240)]

    assert [ENDLESS] == broken(acts=acts, lives=OUTAGE, messages=[page(142)])


def test_a_dead_client_excuses_no_false_resolved():
    acts = [act(Kind.CLIENT_KILLED, 215, 400, target="client-1")]
    fields = {"lives": [OUTAGE[0], life(200, 215)], "messages": [page(142), over(228)]}

    assert RESOLVED in broken(acts=acts, **fields)


@pytest.mark.parametrize(("closed", "expected"), [(299, []), (310, [ENDLESS])])
def test_a_shared_incident_ends_within_100_s(closed, expected):
    notices = paged("NomadJobDown", 142, closed, key='{}:{about="x"}', job=WEB.key, group="frontend")

    assert expected == broken(notices, lives=OUTAGE, messages=TRUE_PAGE)


@pytest.mark.parametrize("is_listed", [True, False])
def test_a_job_that_only_the_last_message_lists_keeps_its_incident_open(is_listed):
    other = replace(WEB, name="other")
    lives = [*OUTAGE, life(0, 100, job=other, crashed=True), life(145, job=other)]
    notices = paged("NomadJobDown", 142, 299, key='{}:{about="x"}', job=other.key, group="frontend")
    if is_listed:
        notices.append(replace(notices[-1], job=WEB.key))

    assert is_listed == (ENDLESS not in broken(notices, lives=lives, messages=TRUE_PAGE, jobs=(WEB, other)))


@pytest.mark.parametrize(
    ("at", "line", "is_missed"), [(189, "Affected", False), (191, "Affected", True), (189, "Over", True)]
)
def test_the_first_later_job_is_announced_within_a_minute(at, line, is_missed):
    first = Message(120, OPERATORS, "CRITICAL: Zone b is down", f"No agent answers.{LINK}")
    update = replace(first, at=at, text=f"No agent answers.\n*{line}:* {WEB.key}{LINK}")

    assert is_missed == (MISSED in broken(lives=OUTAGE, messages=[first, update]))


@pytest.mark.parametrize(
    ("updates", "end", "is_kept"), [((170, 200), 240, True), ((170, 200, 220), 240, False), ((), 300, False)]
)
def test_a_cascade_has_few_updates_and_ends_soon(updates, end, is_kept):
    lives = (*RIGHT.lives, replace(RIGHT.lives[0], start=190, end=600))
    messages = (FIRST, *(replace(FIRST, at=at) for at in updates), replace(LAST, at=end))

    assert is_kept == check_story(replace(RIGHT, lives=lives, messages=messages)).is_kept


@pytest.mark.parametrize(("seconds", "passes"), [(15, True), (30, False)])
def test_a_full_drill_fails_if_it_was_blind_for_over_a_third(seconds, passes):
    acts = [act(Kind.TOKEN_REVOKED, at, at + seconds) for at in range(300, 2_100, 100)]
    whole = record([OUTAGE[0], life(200, 2_100)], TRUE_PAGE, acts)
    whole = replace(whole, seconds=2_100, writes=tuple(range(2_100)))

    assert passes == judge(whole).passes(whole)


@pytest.mark.parametrize("minutes", [3, 10, 30, 50])
def test_a_plan_of_any_length_is_blind_for_at_most_a_third(minutes):
    for seed in range(3):
        assert blindness.predicted(draw(seed, minutes * 60, Abilities()).steps).seconds <= minutes * 20


@pytest.mark.parametrize(("opened", "expected"), [(300, []), (500, [Breach.FALSE_DOWN])])
def test_rules_may_fail_only_soon_after_a_freeze(opened, expected):
    notices = paged("OutriderRulesFailing", opened, opened + 60, severity=WARNING)

    assert expected == broken(notices, [act(Kind.PROMETHEUS_FROZEN, 50, 100)])
