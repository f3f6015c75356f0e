"""Thresholds and severities for a pattern of jobs, also while their alerts are open."""

import pytest

from alert_rules.alerts import BY_NAME as SPECS
from compose.settings.jobs import read_job_defaults
from compose.settings.yaml_reader import SettingsError, read_sections
from telemetry.alerting.alerts import BY_NAME, CRASH_LOOPING, JOB_DOWN
from telemetry.alerting.records import Ending
from telemetry.alerting.thresholds import Thresholds
from telemetry.catalogue.metric import Unit
from telemetry.jobs.owner import owner_of
from tests.telemetry.watching.workload_life import START, Life


def defaults(text):
    return read_job_defaults(read_sections(text, "outrider.yaml"))


def evaluate(life, first, last):
    for at in range(first, last):
        life.workload.evaluate(START + at)


def crash_loop(entry):
    life = Life(defaults=defaults(f"jobs: [{entry}]"))
    life.job()
    life.allocation(4, "pending", started=3, failed=(1, 2, 3))
    return life


def outage(entry):
    life = Life(defaults=defaults(f"jobs: [{entry}]"))
    life.job()
    life.allocation(1, "running")
    evaluate(life, 1, 100)
    life.allocation(100, "failed", failed=(100,))
    evaluate(life, 100, 200)
    return life


@pytest.mark.parametrize("alert", [alert for alert in BY_NAME.values() if alert.is_of_job], ids=lambda each: each.name)
def test_every_threshold_of_an_alert_about_jobs_can_be_set_for_a_pattern(alert):
    for name, default in {**alert.numbers, "for": 60.0}.items():
        value = 0 if name == "stray" else default + 1
        units = {number.name: number.unit for number in SPECS[alert.name].numbers} | {"for": Unit.SECONDS}
        written = f"{value:g}s" if units[name] is Unit.SECONDS else f"{value:g}"
        chosen = defaults(f'jobs: [{{job: "pr-*", rules: {{{alert.name}: {{{name}: {written}}}}}}}]')

        assert {(alert.name, name): value} == Thresholds().with_rules(owner_of("a", "pr-1", {}, chosen).rules).chosen
        assert () == owner_of("a", "web", {}, chosen).rules


@pytest.mark.parametrize(
    ("entry", "warns"),
    [
        ("{job: other, rules: {NomadJobCrashLooping: {failures: 9}}}", [True, True]),
        ("{job: 'w*', rules: {NomadJobCrashLooping: {failures: 9}}}", [False, False]),
        ("{job: 'w*', rules: {NomadJobCrashLooping: {for: 1m}}}", [False, True]),
        ("{job: 'w*', rules: {NomadJobCrashLooping: {enabled: false}}}", [False, False]),
        (
            "{rules: {NomadJobCrashLooping: {enabled: false}}}, {rules: {NomadJobCrashLooping: {enabled: true}}}",
            [True, True],
        ),
    ],
)
def test_a_warning_follows_the_thresholds_of_its_job(entry, warns):
    life, found = crash_loop(entry), []
    for first, last in ((5, 30), (30, 90)):
        evaluate(life, first, last)
        found.append(bool(life.workload.alert_store.open(CRASH_LOOPING)))

    assert warns == found


@pytest.mark.parametrize(
    ("before", "after", "ending", "severities"),
    [
        ("{}", "{severity: info}", Ending.TURNED_OFF, ["info"]),
        ("{}", "{alerts: off}", Ending.TURNED_OFF, []),
        ("{}", "{rules: {NomadJobDown: {enabled: false}}}", Ending.TURNED_OFF, []),
        ("{}", "{severity: critical}", None, [""]),
        ("{}", "{severity: warning}", None, [""]),
        ("{}", "{team: shop, down_after: 1h}", None, [""]),
        ("{severity: info}", "{}", Ending.REPLACED, [""]),
        ("{severity: warning}", "{}", None, ["warning"]),
        ("{alerts: off}", "{}", None, [""]),
    ],
)
def test_new_settings_apply_to_an_open_outage(before, after, ending, severities):
    life = outage(before)
    life.workload.configure(defaults(f"jobs: [{after}]"), has_consul=False)
    evaluate(life, 200, 300)

    store = life.workload.alert_store
    assert [ending] * bool(ending) == [record.ending for record in store.ended(JOB_DOWN, 0)]
    assert severities == [record.owner[1] for record in store.open(JOB_DOWN).values()]


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("jobs: [{rules: {NomadNoLeader: {for: 1m}}}]", "at the top level"),
        ("jobs: [{rules: {NomadJobCrashLoop: {for: 1m}}}]", "did you mean 'NomadJobCrashLooping'"),
        ("jobs: [{rules: {NomadJobDown: {severity: info}}}]", "beside `rules`"),
        ("jobs: [{rules: {NomadJobCrashLooping: {failure: 3}}}]", "failures"),
        ("jobs: [{streak: 0}]", "from 1 to 50"),
        (
            "rules: {NomadJobDown: {enabled: false}}\njobs: [{rules: {NomadJobDown: {enabled: true}}}]",
            "turn it off here",
        ),
    ],
)
def test_a_wrong_setting_names_its_remedy(text, remedy):
    with pytest.raises(SettingsError, match=remedy):
        defaults(text)
