"""The rules over samples that stop without a staleness marker, as in a gap or when a scraper dies with its host."""

from dataclasses import replace
from functools import cache

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from alert_rules.choices.settings import ExpectedRegion
from alert_rules.fallbacks import fallback_seconds
from alert_rules.rule_set import reliable_seconds, rule_files, rule_set
from tests.alert_rules.asking import Question, ask
from tests.alert_rules.dispatching import first_notifications
from tests.alert_rules.nomad_series import REGION, World
from tests.alert_rules.test_back_ends import VICTORIA, settings
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
STEP, FAULT, GAP, END = 5, 200, 300, 720
EVERY = 10
MOMENTS = range(0, END + 1, EVERY)
HEALTHY = World(seconds=END)
LED_NO_MORE = World(seconds=END, leaders=((-600.0, "s1"), (FAULT, None)))
LOST, NO_LEADER, SERVE_DOWN = "NomadQuorumLost", "NomadNoLeader", "OutriderExporterDown"
SETTINGS = settings(VICTORIA)

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(600)]


def of_serve(name, value, labels=""):
    """Return a series of `serve`; *value* gives it at each time."""
    selector = f'{name}{{cluster="demo",region="{REGION}",role="exporter",instance="serve",{labels}}}'
    return {selector: [value(at) for at in range(0, END + 1, STEP)]}


def with_serve(world, lost_at=END + 1):
    """Return the series of *world* and of a `serve`, which stops overruling the page about the quorum at *lost_at*."""
    found = world.input_series() | of_serve("up", lambda _: 1)
    for spec in SPECS:
        if spec.fallback:
            found |= of_serve("outrider_alert_overruled", lambda _: 1, f'alert="{spec.alert}"')
    return found | of_serve("outrider_alert_overruled", lambda at: int(at < lost_at), f'alert="{LOST}"')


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


def promised(alert):
    """Return by when *alert* fires for a fault at `FAULT`."""
    rule = rule_set(SETTINGS).alert(alert)
    seconds = fallback_seconds(BY_NAME[alert], rule, SETTINGS) if rule.is_judged else reliable_seconds(rule, SETTINGS)
    return FAULT + seconds


MAJORITY = ('"s2"', '"s3"')
UNTIL_NO_SAMPLE_IS_CURRENT = 300
DEAD_CLIENTS = replace(HEALTHY, dead=dict.fromkeys(HEALTHY.clients, ((FAULT, 2 * END),)))
HISTORIES = {
    "healthy-gap": (silent(with_serve(HEALTHY), GAP, GAP + 120), {}),
    "healthy-gap-without-serve": (silent(HEALTHY.input_series(), GAP, GAP + 120), {}),
    "the-shard-of-serve-stalls": (silent(with_serve(HEALTHY), GAP, GAP + 120, only=('"serve"',)), {}),
    "quorum-lost-gap": (
        silent(failing(with_serve(LED_NO_MORE, FAULT + 10), FAULT, *MAJORITY), GAP, GAP + 120),
        {LOST: promised(LOST)},
    ),
    "quorum-lost-gap-without-serve": (
        silent(failing(LED_NO_MORE.input_series(), FAULT, *MAJORITY), GAP, GAP + 120),
        {LOST: promised(LOST)},
    ),
    "leader-lost-gap-without-serve": (
        silent(LED_NO_MORE.input_series(), GAP, GAP + 120),
        {NO_LEADER: promised(NO_LEADER)},
    ),
    "clients-dead-gap-without-serve": (
        silent(DEAD_CLIENTS.input_series(), GAP, GAP + 120),
        {"NomadManyClientsDown": promised("NomadManyClientsDown")},
    ),
    "serve-fails-its-scrapes-before-the-outage": (
        failing(failing(with_serve(LED_NO_MORE), FAULT - 20, '"serve"'), FAULT, *MAJORITY),
        {LOST: promised(LOST), SERVE_DOWN: promised(SERVE_DOWN)},
    ),
    # The dead servers count as up while their last samples are current, so the other page comes first.
    "serve-and-the-scrapers-die-with-the-majority": (
        silent(with_serve(LED_NO_MORE), FAULT, only=('"serve"', *MAJORITY)),
        {NO_LEADER: promised(NO_LEADER), LOST: FAULT + UNTIL_NO_SAMPLE_IS_CURRENT + 2 * EVERY, SERVE_DOWN: FAULT + 210},
    ),
}
"""The samples, and every alert that notifies with the time by which it fires."""


@cache
def answers():
    """Return the firing alerts at each moment. One Prometheus has each history as a region."""
    regions = tuple(ExpectedRegion(name=name, expected_servers=3) for name in HISTORIES)
    series = {
        selector.replace(f'region="{REGION}"', f'region="{name}"'): " ".join(
            {None: "_", "stale": "stale"}.get(sample) or f"{sample:.15g}" for sample in samples
        )
        for name, (history, _) in HISTORIES.items()
        for selector, samples in history.items()
    }
    files = list(rule_files(replace(SETTINGS, regions=regions)).values())
    questions = [Question('ALERTS{alertstate="firing", severity=~"critical|warning"}', at) for at in MOMENTS]
    return dict(zip(MOMENTS, ask(PROMTOOLS[0], files, series, STEP, questions, EVERY), strict=True))


@pytest.mark.parametrize("name", HISTORIES)
def test_missing_samples_start_no_false_alert_and_resolve_none(name):
    """Each alert fires in time and stays to the end, and no other one notifies."""
    _, due = HISTORIES[name]
    course = {
        at: frozenset(each.labels["alertname"] for each in samples if each.labels["region"] == name)
        for at, samples in answers().items()
    }

    assert sorted(due) == sorted(first_notifications(course, SETTINGS))
    for alert, latest in due.items():
        times = [at for at, alerts in course.items() if alert in alerts]
        assert times[0] <= latest, alert
        assert list(range(times[0], END + 1, EVERY)) == times, alert
