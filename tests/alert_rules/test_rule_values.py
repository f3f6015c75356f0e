"""Rules that cannot be built wrong, and what every shipped rule must have."""

import math
from dataclasses import replace

import pytest

from alert_rules.alerts import SPECS, causes_first
from alert_rules.alerts.monitoring import DEAD_MANS_SWITCH
from alert_rules.choices.settings import SHIPPED, ExpectedRegion, Links, RuleSettings, Severity, Times
from alert_rules.model import budget
from alert_rules.model.budget import PROMISE_SECONDS_MAX
from alert_rules.model.rule_types import AlertRule, RecordingRule, RuleError
from alert_rules.notifications.routes import EQUAL_LABELS
from alert_rules.queries import series as recorded
from alert_rules.rule_set import computed_seconds, rule_files, rule_set
from telemetry.catalogue.metric import Unit

ALERTS = rule_set(SHIPPED).alerts
BY_NAME = {rule.alert: rule for rule in ALERTS}


def alert(**changes):
    values = {
        "alert": "A",
        "expr": "outrider:servers_up < 2",
        "severity": Severity.WARNING,
        "summary": "s",
        "description": "d",
        "onset": budget.SCRAPE,
    }
    return AlertRule(**(values | changes))


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"expr": "nomad_no_such_thing > 0"}, "unknown metric"),
        ({"unit": Unit.SECONDS}, "its value is in 'count', and the rule says 's'"),
        ({"summary": "{{ $labels.instance }}"}, "$labels.instance"),
        ({"description": "{{ $labels.job }}"}, "$labels.job"),
    ],
)
def test_a_wrong_alert_cannot_be_built(changes, problem):
    """An alert with a dead metric, another unit or a label it lacks is refused where it is written."""
    with pytest.raises(RuleError) as refused:
        alert(**changes)

    assert problem in str(refused.value)


def test_a_recording_rule_yields_the_labels_of_its_catalogue_entry():
    """A recording rule whose labels differ from the catalogue is refused."""
    with pytest.raises(RuleError, match="the catalogue says"):
        RecordingRule(record=recorded.SERVERS_UP, expr="count(up)")


@pytest.mark.parametrize("rule", ALERTS, ids=lambda rule: rule.alert)
def test_every_alert_has_the_texts_that_an_operator_needs(rule):
    """An alert has a summary with its labels, a runbook page and a dashboard."""
    links = Links(runbook_base_url="https://runbooks.example", dashboard_url="https://grafana.example/d/x")

    document = rule.document(links)

    annotations = document["annotations"]
    assert "$labels.instance" in annotations["summary"] or "$labels.cluster" in annotations["summary"]
    assert f"https://runbooks.example/{rule.alert}.md" == annotations["runbook_url"]
    assert "https://grafana.example/d/x" == annotations["dashboard"]
    assert rule.severity.value == document["labels"]["severity"]


@pytest.mark.parametrize(
    "rule", [rule for rule in ALERTS if rule.severity in PROMISE_SECONDS_MAX], ids=lambda r: r.alert
)
def test_every_alert_promises_a_time_within_its_budget(rule):
    """With the shipped times a page arrives within a minute, a warning within five."""
    # The page about a certificate comes a day before the fault.
    severity = Severity.WARNING if rule.alert == "NomadCertificateAlmostExpired" else rule.severity

    assert rule.promised_seconds(SHIPPED.times) <= PROMISE_SECONDS_MAX[severity]


def test_each_for_is_the_same_at_the_intervals_of_the_proof():
    """The rules of the proof, with a scrape each second, have the same `for` as the shipped ones."""
    proof = Times(
        scrape_interval_seconds=1, evaluation_interval_seconds=1, group_wait_seconds=1, group_interval_seconds=2
    )
    fast = rule_set(replace(SHIPPED, times=proof))

    assert [rule.hold_seconds for rule in ALERTS] == [rule.hold_seconds for rule in fast.alerts]


@pytest.mark.parametrize("spec", [spec for spec in SPECS if spec.silenced_by], ids=lambda spec: spec.alert)
def test_an_alert_and_its_causes_have_the_labels_that_must_be_equal(spec):
    """A label that both sides lack would count as equal, and silence other clusters."""
    for name in (spec.alert, *spec.silenced_by):
        assert set(EQUAL_LABELS) <= BY_NAME[name].surely_labelled


@pytest.mark.parametrize("interval", [1.0, 5.0, 15.0])
@pytest.mark.parametrize("spec", [spec for spec in SPECS if spec.silenced_by], ids=lambda spec: spec.alert)
def test_a_consequence_stays_pending_until_its_cause_can_fire(spec, interval):
    """A consequence is notified no sooner than its cause fires at the latest; what both wait for cancels out.

    test_fallbacks.py has the warnings of `serve`.
    """
    times = Times(scrape_interval_seconds=interval, evaluation_interval_seconds=interval)
    rules = rule_set(replace(SHIPPED, times=times, has_serve=False))

    for cause in map(rules.alert, spec.silenced_by if spec.special.waits_for_inhibitors or interval <= 5 else ()):
        fires = budget.firing_seconds(cause.onset, cause.hold_seconds, times)
        if cause.alert == spec.special.same_onset_as:
            fires = cause.hold_seconds
        held = rules.alert(spec.alert).hold_seconds
        if cause.alert in {each.alert for each in SPECS if not each.special.lengthens_holds}:
            # Both wait for failed scrapes, which are at most one interval apart. A hold ends at an evaluation.
            fires, held = cause.hold_seconds + interval, math.ceil(held / interval) * interval
        assert fires <= held + times.group_wait_seconds, cause.alert


def test_every_cause_comes_before_the_alerts_that_it_inhibits():
    """An alert has to see whether its causes fire."""
    ordered = [spec.alert for spec in causes_first(SPECS)]

    assert sorted(spec.alert for spec in SPECS) == sorted(ordered)
    assert all(ordered.index(cause) < ordered.index(spec.alert) for spec in SPECS for cause in spec.silenced_by)


def test_a_cycle_of_inhibitions_is_refused():
    """Two alerts that silence each other would both be lost."""
    one, two = SPECS[:2]

    with pytest.raises(ValueError, match="silence each other"):
        causes_first([replace(one, silenced_by=(two.alert,)), replace(two, silenced_by=(one.alert,))])


def test_each_region_has_its_own_expected_size():
    """Two regions of different size are judged by their own majority."""
    regions = (ExpectedRegion(name="eu", expected_servers=3), ExpectedRegion(name="us", expected_servers=5))

    group, *_ = rule_files(RuleSettings(cluster="demo", regions=regions))["rules/nomad.yml"]["groups"]

    sizes = [rule for rule in group["rules"] if rule.get("record") == "outrider:servers_expected"]
    assert [("eu", "vector(3)"), ("us", "vector(5)")] == [(rule["labels"]["region"], rule["expr"]) for rule in sizes]


@pytest.mark.parametrize("servers", [3, 5])
@pytest.mark.parametrize("has_serve", [False, True])
def test_the_default_settings_keep_the_promised_times(has_serve, servers):
    promises = {spec.alert: spec.promise for spec in (*SPECS, DEAD_MANS_SWITCH)}
    settings = replace(SHIPPED, regions=(ExpectedRegion(name="global", expected_servers=servers),), has_serve=has_serve)
    rules = rule_set(settings)
    alerts = rules.alerts if has_serve else rules.alerting_rules
    computed = {rule.alert: computed_seconds(rule, settings.times) for rule in alerts}

    assert {} == {
        name: seconds
        for name, seconds in computed.items()
        if seconds > promises[name].of(servers=servers, has_serve=has_serve)
    }
