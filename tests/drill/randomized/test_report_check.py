"""The check of the report's down time. The job is down from 100 s to 200 s."""

import pytest
from msgspec.structs import replace

from tests.drill.randomized import report_check
from tests.drill.randomized.findings import Flaw
from tests.drill.randomized.judgement import judge
from tests.drill.randomized.record import JobTimes, Kind, Reported
from tests.drill.randomized.test_promises import END, OUTAGE, TRUE_PAGE, WEB, life, of_web, record


def reported(down, unknown=(), job=WEB.key):
    jobs = (JobTimes(job=job, down=down, unknown=unknown),)
    return replace(record(OUTAGE, TRUE_PAGE), reports=(Reported(serve="exporter", until=END, jobs=jobs),))


@pytest.mark.parametrize(
    ("down", "unknown", "wrong"),
    [
        ([(100, 200)], [], 0),
        ([(109, 200)], [], 0),
        ([(130, 200)], [], 1),
        ([(100, 230)], [], 1),
        ([], [], 1),
        ([(100, 150)], [(150, 250)], 0),
        ([(100, 150)], [(300, 400)], 1),
        ([(100, 200), (400, 420)], [], 1),
        ([(400, 500)], [], 2),
    ],
)
def test_each_outage_is_within_ten_seconds_apart_from_unknown_time(down, unknown, wrong):
    assert [Flaw.DOWN_TIME] * wrong == [each.kind for each in judge(reported(down, unknown)).violations]


def test_a_job_that_the_report_omits_is_wrong():
    assert 1 == len(judge(reported([], job="prod/other")).violations)


def test_a_settled_drill_must_get_its_report():
    failed = replace(record(OUTAGE, TRUE_PAGE), reports=(Reported(serve="exporter", error="refused"),))

    assert [0, 1] == [len(judge(replace(failed, is_settled=each)).violations) for each in (False, True)]
    assert ["report of exporter: not read: refused"] == list(report_check.summary(failed))


@pytest.mark.parametrize(
    ("starts_at", "down", "is_wrong"),
    [(130, [], False), (130, [(100, 130)], True), (300, [(100, 300)], False), (300, [(160, 300)], True)],
)
def test_the_gap_of_a_replacement_counts_wholly_or_not_at_all(starts_at, down, is_wrong):
    lives = [life(0, 100), life(101, starts_at, task="migrate", alloc="two"), life(starts_at, alloc="two")]
    deployed = replace(reported(down), lives=tuple(lives), acts=(of_web(Kind.SLOW_DEPLOY, 99),))

    assert is_wrong == any(report_check.findings(deployed))


@pytest.mark.parametrize(
    ("serve", "lost_at", "is_wrong"), [("exporter", 400, False), ("exporter", 50, True), ("x", 400, True)]
)
def test_a_lost_history_excuses_only_the_earlier_life_of_a_purged_job(serve, lost_at, is_wrong):
    acts = (of_web(Kind.PURGE, 300), replace(of_web(Kind.STATE_LOST, lost_at), target=serve))

    assert is_wrong == any(report_check.findings(replace(reported([]), acts=acts)))
