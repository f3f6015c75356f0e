"""Jobs with generated names are one subject, and a frequent subject is judged by its recent runs."""

import random
import uuid

import pytest

from telemetry.alerting.alerts import RUN_FAILED
from telemetry.alerting.records import Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.jobs.attempts import FailedRun, Result
from telemetry.jobs.families import pattern_of
from telemetry.jobs.frequent_runs import has_recovered, outage_of
from telemetry.jobs.owner import Default
from telemetry.nomad.job_bodies import Parameters
from telemetry.shared.commands import Place
from tests.telemetry.watching.batch_life import START
from tests.telemetry.watching.busy_batches import Batches

FAILING = "ci/build-* is failing"
HOUR = 3_600


def rules(**numbers):
    return (Default(job="build-*", settings={}, rules=tuple(((RUN_FAILED.name, k), v) for k, v in numbers.items())),)


@pytest.mark.parametrize(
    ("job", "pattern"),
    [
        ("build-3fa91c07", "build-*"),
        ("build-DEADBEEF", "build-*"),
        ("pr-4711", "pr-*"),
        ("build12345", "build*"),
        ("build-123-linux", "build-*-linux"),
        ("backup-2027-01-04T03:00:00Z", "backup-*"),
        ("backup_20270104T030000Z", "backup_*"),
        ("run-0f8fad5b-d9cb-469f-a165-70867728950e", "run-*"),
        ("render-3fa9", "render-*"),
        ("build-abc1234", "build-*"),
        *((job, None) for job in ("backup-db01", "sync-dc001", "cache-cafe01")),
        *((job, None) for job in ("web", "export-1", "k8s-backup", "pg16-dump", "feed-cafe", "12345", "")),
    ],
)
def test_a_generated_name_gives_its_pattern(job, pattern):
    assert pattern == pattern_of(job)


def test_all_generated_names_of_one_stem_have_one_pattern():
    dice = random.Random(1)
    for _ in range(2_000):
        bits = dice.getrandbits(160)
        ends = (f"{bits:040x}", f"{bits >> 128:08x}", uuid.UUID(int=bits >> 32), dice.randint(100, 10**12))
        assert {"deploy-web-*"} == {pattern_of(f"deploy-web-{end}") for end in ends}, ends


def test_stray_failures_warn_once_an_hour_and_another_job_still_warns():
    cluster = Batches()
    cluster.runs("sssF" * 12 + "ssssssF")
    cluster.run("nightly-backup", code=3)
    assert ["build-*", "nightly-backup"] == cluster.reported
    assert not any(record.shared_incident for record in cluster.opened)

    cluster.wait(2 * HOUR)
    assert ["build-*", "nightly-backup", "ci/build-* has 12 failed runs"] == cluster.reported
    cluster.wait(19 * HOUR)
    assert 3 == len(cluster.reported), "a pause makes no old failure news"
    cluster.runs("ssssssFsssF")
    assert ["build-*"] == cluster.reported[3:]


def test_commands_name_the_failed_job():
    cluster = Batches()
    cluster.runs("Fs")

    assert "outrider why" in (command := cluster.open["build-*"].advice(Place()).command)
    assert command.endswith("build-00000001")


@pytest.mark.parametrize("is_dispatched", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_streak_after_stray_failures_is_news_and_so_is_its_end(is_dispatched, restarts):
    cluster = Batches()
    more, name = {}, "build-*"
    if is_dispatched:
        cluster.submit("resize", ParameterizedJob=Parameters())
        more, name = {"name": "resize/dispatch-{}", "ParentID": "resize"}, "resize"
    cluster.runs("sssFssssF" + "s" * 21 + "FFFF", **more)
    assert [name] == cluster.reported
    if restarts:
        cluster.restart()

    cluster.runs("F" * 16, **more)
    assert [name, f"ci/{name} is failing"] == cluster.reported
    assert "The last 5 runs failed. Exit code 1. Usually 1 in 15 fails." == cluster.open[name].brief.cause
    if restarts:
        cluster.restart()
    cluster.runs("ss", **more)
    assert cluster.open
    cluster.runs("s", **more)
    assert {name: Ending.RECOVERED if is_dispatched else Ending.EXPIRED} == cluster.endings
    cluster.runs("FssFs", **more)
    assert 2 == len(cluster.reported), "the runs of the ended outage are no jump"


def test_a_streak_replaces_the_warning_about_its_first_failure():
    cluster = Batches()
    cluster.runs("s" * 10 + "FFFFF")

    assert ["build-*", FAILING] == cluster.reported
    assert 2 == len({record.about for record in cluster.opened}), "Alertmanager groups by it"


def test_a_jump_in_the_rate_is_news_and_ends_with_the_usual_rate():
    cluster = Batches(rules(stray=0))
    cluster.runs("s" * 50 + "Fs" * 10)
    assert [FAILING] == cluster.reported
    assert "of the last 20 runs failed" in cluster.opened[0].brief.cause

    cluster.runs("FsssFFss" * 15)
    assert cluster.open, "neither three successes nor a long outage make the rate usual"
    cluster.runs("s" * 20)
    assert ([FAILING], {}) == (cluster.reported, cluster.open)


@pytest.mark.parametrize("share", [0.02, 0.1])
def test_chance_alone_is_rarely_an_outage_and_a_real_one_does_not_end_by_chance(share):
    dice = random.Random(share)

    def results(share):
        return [Result(at, at, (FailedRun(),) * (dice.random() < share), False) for at in range(1, 10_001)]

    usual, broken = results(share), results(0.6)
    assert sum(outage_of(usual[end - 100 : end], 5, 0) is not None for end in range(100, 10_000)) <= 2
    assert not any(has_recovered(broken[end - 100 : end], 0, share) for end in range(100, 10_000))


def test_a_nightly_family_reports_each_failure():
    cluster = Batches()
    for outcome in "FsFsF":
        cluster.runs(outcome, "backup-202701{:02}", seconds=23 * HOUR)

    assert ["backup-*"] * 3 == cluster.reported


def test_job_meta_sets_the_length_of_a_streak():
    cluster = Batches(rules(stray=0))
    cluster.runs("sssFF", Meta={"outrider_streak": "2"})

    assert [FAILING] == cluster.reported


def test_a_setting_restores_the_report_of_each_failure():
    cluster = Batches(rules(frequent=1000))
    cluster.runs("ssssssFsssF")

    assert "build-0000000b" == cluster.open["build-*"].evidence.run


def test_teams_types_and_severities_never_mix():
    cluster = Batches()
    cluster.run("build-101", code=1)
    cluster.run("build-102", code=2, Meta={"outrider_team": "shop"})
    cluster.run("build-103", code=3, kind="sysbatch")
    cluster.run("build-104", code=4, Meta={"outrider_severity": "critical"})
    cluster.run("build-105", code=5, Meta={"outrider_family": "none"})
    cluster.run("migrate", code=6, Meta={"outrider_family": "chores"})
    cluster.run("build-106", code=7, Meta={"outrider_alerts": "off"})

    teams = {name: record.owner[0] for name, record in cluster.open.items()}
    others = ("build-*", "build-* (sysbatch)", "build-104", "build-105", "chores-*")
    assert {"build-* (shop)": "shop"} | dict.fromkeys(others, "") == teams


def test_failed_runs_that_page_keep_their_own_subjects():
    cluster = Batches(thresholds=Thresholds({(RUN_FAILED.name, "critical"): 1}))
    cluster.runs("ssssssFF")
    cluster.collect()
    cluster.wait(600)

    assert {"build-00000007", "build-00000008"} == set(cluster.open)


def test_new_settings_move_the_jobs_out_of_their_family_and_back():
    cluster = Batches()
    cluster.runs("Fs")
    cluster.configure((Default(settings={"family": "none"}),))
    assert cluster.workload.needs_lists
    cluster.list()
    assert "build-00000001" in cluster.open

    cluster.configure(())
    cluster.list()
    assert [("ci", "build-*")] == [runs.key for runs in cluster.workload.stored_runs()]


def test_a_member_is_read_once():
    cluster = Batches()
    cluster.runs("sss")
    cluster.restart()
    cluster.list()

    assert 3 == cluster.reads


def test_purging_the_failed_job_ends_its_warning_also_after_a_restart():
    cluster = Batches()
    cluster.runs("sF")
    cluster.purge("build-00000002")
    cluster.wait(5)
    assert {"build-*": Ending.PURGED} == cluster.endings

    cluster.restart()
    assert not cluster.open


def test_jobs_that_are_purged_at_once_still_make_a_streak():
    cluster = Batches()
    for number in range(100, 107):
        cluster.run(f"build-{number}", code=1, seconds=3)
        cluster.purge(f"build-{number}")
        cluster.list()
    cluster.wait(15)

    assert [FAILING] == cluster.reported


@pytest.mark.parametrize("name", ["migrate", "migrate-2027"])
def test_a_collected_one_off_job_keeps_its_warning_for_the_day_and_then_leaves_nothing(name):
    cluster = Batches()
    cluster.run(name, code=1)
    cluster.collect()
    cluster.restart()
    cluster.wait(23 * HOUR)
    assert cluster.open
    cluster.wait(HOUR + 60)

    assert [Ending.EXPIRED] == list(cluster.endings.values())
    assert "migrate" not in cluster.workload.text(START + cluster.now)


@pytest.mark.parametrize("severity", ["warning", "critical"])
def test_alerts_off_ends_the_alerts_about_collected_jobs(severity):
    cluster = Batches()
    cluster.runs("FFF", Meta={"outrider_severity": severity})
    cluster.collect()
    cluster.restart((Default(job="build-*", settings={"alerts": "off"}),))

    assert not cluster.open
    assert {Ending.TURNED_OFF} == set(cluster.endings.values())


@pytest.mark.parametrize(("codes", "is_shared"), [((1, 1, 1), True), ((1, 2, 3), False)])
def test_warnings_without_a_cause_join_only_if_their_errors_are_alike(codes, is_shared):
    cluster = Batches()
    for name, code in zip(("backup", "report", "sync"), codes, strict=True):
        cluster.run(name, code=code, seconds=2)
    cluster.wait(15)

    assert is_shared == bool(cluster.open["sync"].shared_incident)


def test_memory_and_series_do_not_grow_with_the_jobs_that_have_run():
    cluster = Batches()
    sizes = []
    for _ in range(4):
        cluster.runs("sssssssssF" * 12)
        cluster.collect()
        [family] = cluster.workload._jobs.values()
        kept = len(family.runs._runs) + len(cluster.workload._members._members) + len(family.runs.recent)
        sizes.append((kept, cluster.workload.text(START + cluster.now).count("\n")))

    assert 1 == len(set(sizes))
