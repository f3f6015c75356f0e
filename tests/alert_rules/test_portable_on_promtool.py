"""The portable form over samples that stop without a staleness marker, as in a gap or when a scraper dies with its host."""

from dataclasses import replace
from functools import cache

import pytest

from alert_rules.rule_set import rule_files
from alert_rules.settings import ExpectedRegion
from tests.alert_rules.asking import Question, ask
from tests.alert_rules.nomad_series import REGION, World
from tests.alert_rules.test_portable import VICTORIA, settings
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
STEP, FAULT, GAP, END = 5, 60, 100, 420
EVERY = 10
MOMENTS = range(0, END + 1, EVERY)
LED_NO_MORE = World(seconds=END, leaders=((-600.0, "s1"), (FAULT, None)))
GROUP = 'namespace="default",exported_job="web",task_group="g"'

pytestmark = [pytest.mark.integration, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(600)]


def of_serve(name, value, labels="", since=0):
    """Return a series of `serve` that begins at *since*; *value* gives it at each time."""
    selector = f'{name}{{cluster="demo",region="{REGION}",role="exporter",instance="serve",{labels}}}'
    return {selector: [value(at) if at >= since else None for at in range(0, END + 1, STEP)]}


def cluster(world=World(seconds=END), lost_at=END + 1):  # noqa: B008, it is frozen
    return (
        world.input_series()
        | of_serve("up", lambda _: 1)
        | of_serve("outrider_jobs_left_out", lambda _: 0)
        | of_serve("outrider_namespace_seen_seconds", float, 'namespace="default"')
        | of_serve("outrider_verdict_unknown", lambda _: 0)
        | of_serve("outrider_verdict_quorum_lost", lambda at: at >= lost_at)
    )


def job_down():
    return (
        of_serve("outrider_job_down", lambda _: 1, GROUP, FAULT)
        | of_serve("outrider_job_paged_seconds", lambda _: FAULT, GROUP, FAULT)
        | of_serve("outrider_job_outage_seen_seconds", float, GROUP, FAULT)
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


HISTORIES = {
    "healthy-gap": (silent(cluster(), GAP, GAP + 120), {}),
    "quorum-lost-gap": (
        silent(silent(cluster(LED_NO_MORE, FAULT + 10), FAULT, only=('"s2"', '"s3"')), GAP, GAP + 120),
        {"NomadQuorumLost": FAULT + 10},
    ),
    "job-down-gap": (silent(cluster() | job_down(), GAP, GAP + 120), {"NomadJobDown": FAULT}),
    "job-down-serve-dies": (
        silent(cluster() | job_down(), GAP, only=('"serve"',)),
        {"NomadJobDown": FAULT, "OutriderExporterDown": GAP + 210},
    ),
    "serve-dies-with-the-majority": (
        silent(cluster(LED_NO_MORE), FAULT, only=('"serve"', '"s2"', '"s3"')),
        {"NomadQuorumLost": FAULT + 310, "OutriderExporterDown": FAULT + 210},
    ),
}
"""The samples, and every alert that fires with the time by which it does."""


@cache
def firing():
    """Return when each alert fires in each history. One Prometheus has them all, each in a region of its name."""
    regions = tuple(ExpectedRegion(name=name, expected_servers=3) for name in HISTORIES)
    series = {
        selector.replace(f'region="{REGION}"', f'region="{name}"'): " ".join(
            "_" if sample is None else f"{sample:.15g}" for sample in samples
        )
        for name, (history, _) in HISTORIES.items()
        for selector, samples in history.items()
    }
    files = list(rule_files(replace(settings(VICTORIA), regions=regions)).values())
    asked = 'count by (alertname, region) (ALERTS{alertstate="firing", severity=~"critical|warning"})'
    answers = ask(PROMTOOLS[0], files, series, STEP, [Question(asked, at) for at in MOMENTS], EVERY)
    found = {name: {} for name in HISTORIES}
    for at, samples in zip(MOMENTS, answers, strict=True):
        for sample in samples:
            found[sample.labels["region"]].setdefault(sample.labels["alertname"], []).append(at)
    return found


@pytest.mark.parametrize("name", HISTORIES)
def test_missing_samples_start_no_false_alert_and_resolve_none(name):
    """Each alert fires in time and stays to the end, and no other one fires."""
    due, fired = HISTORIES[name][1], firing()[name]

    assert sorted(due) == sorted(fired)
    for alert, times in fired.items():
        assert times[0] <= due[alert]
        assert list(range(times[0], END + 1, EVERY)) == times
