"""The rules over samples that stop without a staleness marker, as in a gap or when a scraper dies with its host."""

from dataclasses import replace
from functools import cache

import pytest

from alert_rules.choices.settings import ExpectedRegion
from alert_rules.rule_set import rule_files
from telemetry.alerting.alerts import WITH_PROMETHEUS
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.nomad_series import REGION, World
from tests.alert_rules.test_back_ends import VICTORIA, settings
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
STEP, FAULT, GAP, END = 5, 60, 100, 420
EVERY = 10
MOMENTS = range(0, END + 1, EVERY)
LED_NO_MORE = World(seconds=END, leaders=((-600.0, "s1"), (FAULT, None)))
PAGES = ("NomadQuorumLost", "NomadJobDown")
CAUSES = ("Task app failed: exit code 1.", "Its client was lost.")
GROUP = 'namespace="default",exported_job="web",task_group="g"'

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(600)]


def of_serve(name, value, labels="", since=0):
    """Return a series of `serve` that begins at *since*; *value* gives it at each time."""
    selector = f'{name}{{cluster="demo",region="{REGION}",role="exporter",instance="serve",{labels}}}'
    return {selector: [value(at) if at >= since else None for at in range(0, END + 1, STEP)]}


def cluster(world=World(seconds=END), lost_at=END + 1, led_at=END + 1):  # noqa: B008, it is frozen
    found = world.input_series() | of_serve("up", lambda _: 1) | of_serve("outrider_jobs_left_out", lambda _: 0)
    for name in WITH_PROMETHEUS:
        found |= of_serve("outrider_alert_judged_seconds", float, f'alert="{name}"')
    lost = of_serve("outrider_alert", lambda at: min(at, led_at - 1), 'alert="NomadQuorumLost"', lost_at)
    return found | of_serve("outrider_verdict_unknown", lambda _: 0) | silent(lost, led_at + 75)


def job_down(cause=CAUSES[0], since=FAULT, until=END + 1):
    return of_serve(
        "outrider_alert", lambda at: min(at, until - 1), f'alert="NomadJobDown",{GROUP},text="{cause}"', since
    )


def silent(series, start, end=END + 1, only=("",)):
    """Return *series* without their samples from *start* until *end*; *only* picks series by a part of their selector."""
    return {
        name: [
            None if start <= number * STEP < end and any(part in name for part in only) else sample
            for number, sample in enumerate(samples)
        ]
        for name, samples in series.items()
    }


def failing(series, start, *targets):
    """Return *series* as a scraper writes them that cannot reach *targets* from *start* on."""
    kept = start // STEP
    return series | {
        name: samples[:kept] + ([0] * len(samples[kept:]) if name.startswith("up{") else ["stale"])
        for name, samples in series.items()
        if any(f"instance={target}" in name for target in targets)
    }


HISTORIES = {
    "healthy-gap": (silent(cluster(), GAP, GAP + 120), {}),
    "quorum-lost-gap": (
        silent(silent(cluster(LED_NO_MORE, FAULT + 10), FAULT, only=('"s2"', '"s3"')), GAP, GAP + 120),
        {"NomadQuorumLost": FAULT + 10},
    ),
    "job-down-gap": (silent(cluster() | job_down(), GAP, GAP + 120), {"NomadJobDown": FAULT}),
    "one-shard-stalls": (cluster() | silent(job_down(), GAP, GAP + 120), {"NomadJobDown": FAULT}),
    "job-down-serve-dies": (
        silent(cluster() | job_down(), GAP, only=('"serve"',)),
        {"NomadJobDown": FAULT, "OutriderExporterDown": GAP + 210},
    ),
    "serve-fails-its-scrapes-before-the-outage": (
        failing(failing(cluster(LED_NO_MORE), FAULT - 20, '"serve"'), FAULT, '"s2"', '"s3"'),
        {"NomadQuorumLost": FAULT + 20, "OutriderExporterDown": FAULT + 70, "NomadServerDown": END},
    ),
    "serve-dies-with-the-majority": (
        silent(cluster(LED_NO_MORE), FAULT, only=('"serve"', '"s2"', '"s3"')),
        {"NomadQuorumLost": FAULT + 310, "OutriderExporterDown": FAULT + 210},
    ),
}
"""The samples, and every alert that fires with the time by which it does."""

ENDING = {
    "short-outage": (cluster(lost_at=FAULT, led_at=FAULT + 5), "NomadQuorumLost", FAULT + 5 + 12 + 10),
    "job-purged": (cluster() | silent(job_down(until=GAP), GAP + 75), "NomadJobDown", GAP + 12),
}
"""The samples, a page that begins at the fault, and when it ends. One with a fall-back is kept for 10 s."""

DETAILED = {"job-with-causes": cluster() | silent(job_down(), GAP) | job_down(CAUSES[1], GAP)}


@cache
def answers():
    """Return the firing alerts and the results of the pages' expressions. One Prometheus has each history as a region."""
    histories = {name: each[0] for name, each in (HISTORIES | ENDING).items()} | DETAILED
    regions = tuple(ExpectedRegion(name=name, expected_servers=3) for name in histories)
    series = {
        selector.replace(f'region="{REGION}"', f'region="{name}"'): " ".join(
            {None: "_", "stale": "stale"}.get(sample) or f"{sample:.15g}" for sample in samples
        )
        for name, history in histories.items()
        for selector, samples in history.items()
    }
    files = list(rule_files(replace(settings(VICTORIA), regions=regions)).values())
    pages = " or ".join(f"({rule['expr']})" for rule in rules_in(files[0]) if rule.get("alert") in PAGES)
    asked = ('ALERTS{alertstate="firing", severity=~"critical|warning"}', pages)
    found = ask(PROMTOOLS[0], files, series, STEP, [Question(expr, at) for at in MOMENTS for expr in asked], EVERY)
    return dict(zip(MOMENTS, found[::2], strict=True)), dict(zip(MOMENTS, found[1::2], strict=True))


def of_region(samples, name):
    """Return the time and the labels of each sample of a history."""
    return [(at, each.labels) for at, found in samples.items() for each in found if each.labels["region"] == name]


def firing(name):
    """Return when each alert fires in a history."""
    found = {}
    for at, labels in of_region(answers()[0], name):
        found.setdefault(labels["alertname"], []).append(at)
    return found


@pytest.mark.parametrize("name", HISTORIES)
def test_missing_samples_start_no_false_alert_and_resolve_none(name):
    """Each alert fires in time and stays to the end, and no other one fires."""
    due, fired = HISTORIES[name][1], firing(name)

    assert sorted(due) == sorted(fired)
    for alert, times in fired.items():
        assert times[0] <= due[alert]
        assert list(range(times[0], END + 1, EVERY)) == sorted(set(times))


@pytest.mark.parametrize("name", ENDING)
def test_a_page_ends_when_the_exporter_reports_the_end(name):
    """The time of an ended record stands still, which tells it from samples that are held up."""
    _, alert, end = ENDING[name]

    assert {alert: list(range(FAULT, end, EVERY))} == firing(name)


@pytest.mark.parametrize(("name", "before", "after"), [("job-with-causes", *CAUSES)])
def test_a_page_gets_the_newest_detail_and_stays_the_same_alert(name, before, after):
    """With other labels it would be a new alert, and the old one "resolved"."""
    alerts, results = (of_region(each, name) for each in answers())

    assert [(at, alerts[0][1]) for at in MOMENTS if at >= FAULT] == alerts
    assert [before if at < GAP else after for at, _ in alerts] == [labels["__name__"] for _, labels in results]
