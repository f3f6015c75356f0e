"""The label `incident` as promtool sees it: constant through an incident, absent for the first, new for the next."""

import re
from dataclasses import replace

import pytest

from alert_rules.rule_set import rule_files
from alert_rules.settings import ExpectedRegion, RuleSettings, Times
from tests.alert_rules.asking import Question, ask, rules_in
from tests.alert_rules.gaps import WRITTEN_NOW, recorded_until, started_at
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT), pytest.mark.timeout(240)]

SETTINGS = RuleSettings(
    cluster="demo",
    regions=(ExpectedRegion(name="global", expected_servers=3),),
    times=Times(repeat_interval_seconds=1200),
)
STEP = 5
HOLD = 20
PLACE = {"cluster": "demo", "region": "global", "instance": "server-1"}
JOB = {"cluster": "demo", "region": "global", "namespace": "prod", "exported_job": "web", "task_group": "app"}


@pytest.fixture(params=PROMTOOLS, ids=str)
def promtool(request):
    return request.param


def rules_about(condition, alert, settings):
    """Return the shipped rules that number the incidents of *alert*, which fires while *condition* is above 0."""
    [file] = rule_files(settings).values()
    names = {"outrider:servers_expected", "outrider:incident", alert}
    documents = [each for each in rules_in(file) if names & {each.get("record"), each.get("alert")}]
    documents[-1] |= {"expr": f"{condition} > 0", "for": f"{HOLD}s"}
    documents[-1].pop("keep_firing_for", None)
    return {"groups": [{"name": "all", "rules": documents}]}


def labels_seen(promtool, spans, moments, *, alert="NomadServerDown", place=PLACE, settings=SETTINGS, more=None):
    """
    Return state and incident of *alert* at each of *moments*, when its condition holds in *spans* of seconds.

    Where an alert has no such label, its series in Prometheus shows the template.
    """
    end = max(moments)
    values = " ".join(str(int(any(a <= at < b for a, b in spans))) for at in range(0, end + STEP, STEP))
    series = "broken{" + ",".join(f'{name}="{value}"' for name, value in place.items()) + "}"
    questions = [Question(f'ALERTS{{alertname="{alert}"}}', at) for at in moments]
    answers = ask(promtool, [rules_about("broken", alert, settings)], {series: values, **(more or {})}, STEP, questions)
    return [
        [(sample.labels["alertstate"], re.sub("^{{.*", "first", sample.labels["incident"])) for sample in answer]
        for answer in answers
    ]


def test_each_incident_has_its_number_from_pending_to_its_end(promtool):
    """The first has no label; the ones after it count up, and keep their number however long they last."""
    spans = [(60, 1500), (1620, 1800), (2400, 2600)]
    moments = [60, 100, 1495, 1620, 1640, 1795, 2400, 2500]

    seen = labels_seen(promtool, spans, moments)

    assert [
        [("pending", "first")],
        [("firing", "first")],
        [("firing", "first")],
        [("pending", "2")],
        [("firing", "2")],
        [("firing", "2")],
        [("pending", "3")],
        [("firing", "3")],
    ] == seen


def test_numbers_start_again_after_a_quiet_repeat_interval(promtool):
    """
    The quiet counts from the end of the last incident, also when an earlier series of incidents had the same number.
    """
    starts = [60, 1500, 1800, 3300]
    spans = [(start, start + 120) for start in starts]

    seen = labels_seen(promtool, spans, [start + 60 for start in starts])

    assert [[("firing", "first")], [("firing", "first")], [("firing", "2")], [("firing", "first")]] == seen


def test_a_short_interruption_is_the_same_incident(promtool):
    """
    Within group_interval the receiver may not have heard of the end. What is pending by then keeps its number, too.
    """
    spans = [(60, 120), (150, 200), (255, 400)]

    seen = labels_seen(promtool, spans, [115, 150, 195, 255, 275, 395])

    assert {"first"} == {incident for answer in seen for _, incident in answer}
    assert [1] * 6 == [len(answer) for answer in seen]


@pytest.mark.parametrize(("away", "numbers_first"), [(30, False), (290, True), (900, True), (900, False)])
@pytest.mark.parametrize(("alert", "hold"), [("NomadServerDown", "20s"), ("NomadJobDown", "0s")])
def test_an_incident_keeps_its_number_when_prometheus_restarts(alert, hold, away, numbers_first):
    """Another label would be another alert, and the open one would be notified as resolved."""
    stop, back = 400, 400 + away
    place = PLACE if alert == "NomadServerDown" else JOB
    labels = ",".join(f'{name}="{value}"' for name, value in place.items())
    # The second incident begins at 300 s. After the restart, the first scrape comes two evaluations late.
    series = {f"broken{{{labels}}}": f"0x11 1x11 0x35 1x19 _x{away // STEP + 2} 1x80"}
    rules = rules_about("broken", alert, SETTINGS)
    rules["groups"][0]["rules"][-1]["for"] = hold
    if not numbers_first:
        rules["groups"][0]["rules"].reverse()
    series |= recorded_until(PROMTOOLS[0], rules, series, {"global": stop})
    questions = [Question(f"ALERTS and {WRITTEN_NOW}", at) for at in range(back, back + 360, STEP)]

    answers = ask(PROMTOOLS[0], [started_at(rules, back)], series, STEP, questions)

    assert {"2"} == {sample.labels["incident"] for answer in answers for sample in answer}
    assert ["firing"] == [sample.labels["alertstate"] for sample in answers[-1]]


@pytest.mark.parametrize(("again", "incident"), [(420, "first"), (450, "2")])
def test_an_incident_keeps_its_number_while_a_restarted_alertmanager_holds_notifications(promtool, again, incident):
    """It starts at 340 s. It would send the end of the first incident and the start of the second in any order."""
    started = {'process_start_time_seconds{job="alertmanager"}': "-999x67 340x60"}

    seen = labels_seen(promtool, [(200, 320), (again, 600)], [again + 60], more=started)

    assert [[("firing", incident)]] == seen


def test_a_condition_that_never_fires_is_no_incident(promtool):
    """What was only pending leaves the next incident the first."""
    seen = labels_seen(promtool, [(60, 75), (300, 400)], [70, 350])

    assert [[("pending", "first")], [("firing", "first")]] == seen


@pytest.mark.parametrize(
    ("names", "place"),
    [
        ({"cluster": "env", "region": ""}, {"env": "demo", "instance": "ä'1 {{2}} %s \\\\ \\\""}),
        ({"cluster": ""}, {"region": "global", "instance": "server-1"}),
    ],
    ids=["renamed and hard to quote", "without a cluster"],
)
def test_an_operators_labels_are_used(promtool, names, place):
    """The number is found under the names that the targets have, whatever the values."""
    settings = replace(SETTINGS, label_names=names)

    seen = labels_seen(promtool, [(60, 120), (300, 400)], [115, 350], place=place, settings=settings)

    assert [[("firing", "first")], [("firing", "2")]] == seen


def test_an_alert_about_prometheus_is_numbered_without_a_cluster(promtool):
    """Targets that are no part of a cluster lack the label."""
    place = {"instance": "127.0.0.1:9090", "job": "prometheus"}

    seen = labels_seen(promtool, [(60, 120), (300, 400)], [115, 350], alert="OutriderPrometheusDown", place=place)

    assert [[("firing", "first")], [("firing", "2")]] == seen


def test_an_operators_own_label_of_that_name_wins():
    """`alert_labels` may say `incident`; then Alertmanager's memory is as it is without ours."""
    [file] = rule_files(replace(SETTINGS, alert_labels={"incident": "mine"})).values()

    labels = {each["alert"]: each["labels"] for each in rules_in(file) if "alert" in each}

    assert {"severity": "critical", "incident": "mine"} == labels["NomadQuorumLost"]


def test_what_never_notifies_has_no_number():
    """Neither has what is held so long that the hold must survive a restart of Prometheus."""
    [file] = rule_files(SETTINGS).values()

    rules = [each for each in rules_in(file) if "alert" in each]

    unnumbered = {each["alert"] for each in rules if "incident" not in each["labels"]}
    assert {"Watchdog", "NomadServerCountUnwise"} < unnumbered
    assert {"10m", "15m", "30m", "1h", "1h2m"} == {
        each["for"] for each in rules if each["alert"] in unnumbered and "for" in each
    }
