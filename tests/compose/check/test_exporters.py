"""An exporter that is dead or cannot see is a finding, and the alerts that need it are not said to work."""

from dataclasses import replace

import pytest

from alert_rules.choices.settings import Choice
from compose.inspection.check.alerts import verdicts
from compose.inspection.check.check import looked_at
from compose.inspection.check.checks import CHECKS
from compose.inspection.check.exporters import EXPORTER_CHECKS
from compose.inspection.check.facts import LoadedRule
from telemetry.apis.prometheus_api import Result
from telemetry.catalogue import workload
from telemetry.catalogue.exporter import SOURCE_DENIED
from telemetry.catalogue.outrider import TASK_FAILURES_TOTAL
from telemetry.catalogue.verdicts import ALERT_JUDGED, ALERT_SETTING
from telemetry.shared.finding import Weight
from tests.compose.check.world import healthy, target, with_prometheus

pytestmark = pytest.mark.slow

EXPORTER = replace(target("s1", "exporter"), url="http://x1:4650/metrics")
SECOND = replace(target("s2", "exporter"), url="http://x2:4650/metrics")


def series(metric, value=1.0, of=EXPORTER, **labels):
    return Result({"__name__": metric.name, **of.labels, **labels}, ((0.0, value),))


def world(*samples, exporters=(EXPORTER,), **changes):
    facts = replace(healthy(), regions_with_exporter=("demo/global",))
    return with_prometheus(facts, targets=(*facts.prometheus[0].targets, *exporters), exporter_views=samples, **changes)


def said(facts):
    """Return the line of each alert, without its name."""
    return {each.alert: each.text.split(maxsplit=1)[1] for each in verdicts(facts, facts.settings)}


SEEN = series(workload.NAMESPACE_SEEN, 1.7e9, namespace="shop")
DENIED = series(SOURCE_DENIED, source="workload")
UNWATCHED = {"namespace": "shop", "exported_job": "pay", "task_group": "g", "service": "api", "reason": "no consul"}
GAPS = {
    "released exporter": ([DENIED], Weight.ERROR, "is not allowed to read this Nomad data: workload", 'namespace "*"', "cannot fire"),
    "denied": ([DENIED, series(workload.BLIND, reason="denied")], Weight.ERROR, "is not allowed to read", "token", "cannot fire"),
    "no leader": ([series(workload.BLIND, reason="no leader")], Weight.ERROR, "no leader", "NomadNoLeader", "cannot fire"),
    "a new reason": ([series(workload.BLIND, reason="new")], Weight.ERROR, "jobs (new)", "log", "cannot fire"),
    "consul": ([SEEN, series(workload.BLIND, reason="consul")], Weight.ERROR, "Consul's checks", "consul_checks", "limited"),
    "partial": ([SEEN, series(workload.PARTIAL)], Weight.WARNING, "some namespaces: shop", 'namespace "*"', "limited"),
    "services": (
        [SEEN, series(workload.SERVICES_UNWATCHED, 3, reason="no consul"), series(workload.SERVICE_UNWATCHED, **UNWATCHED)],
        Weight.WARNING, "no Consul that lists them is configured or found. Affected services: api (job pay, group g, namespace shop) and 2 more", "consul_checks", "limited",
    ),
    "slow": ([SEEN, series(workload.CHECKS_ROUND_SECONDS, 10.5)], Weight.WARNING, "10.5 s", "-checks-per-second", "limited"),
}  # fmt: skip


def test_an_exporter_that_sees_everything_has_no_finding():
    """Series that exist only in trouble are not missed."""
    facts = world(SEEN, series(SOURCE_DENIED, 0, source="nodes"), series(workload.CHECKS_ROUND_SECONDS, 10))

    assert [] == looked_at(CHECKS, facts)[0]
    assert {"works"} == {text for alert, text in said(facts).items() if alert.startswith("NomadJob")}


def test_the_alerts_about_the_test_job_cannot_fire_while_it_is_off():
    on, off = (said(replace(world(SEEN), is_test_job_off=is_off)) for is_off in (False, True))

    expected = "cannot fire: `serve.test_job` is not set in outrider.yaml"
    changed = dict(off.items() - on.items())
    assert {"NomadTestJobFailing": expected, "OutriderTestJobDenied": expected} == changed


def test_state_that_is_not_saved_is_a_warning():
    """Every alert still works until the exporter restarts."""
    facts = world(SEEN, series(TASK_FAILURES_TOTAL, 3, task="state"))

    [finding] = looked_at(CHECKS, facts)[0]

    assert (Weight.WARNING, "`serve` cannot write its state file") == (finding.weight, finding.seen)


@pytest.mark.parametrize("case", GAPS)
def test_each_gap_of_an_exporter_is_one_finding_with_its_remedy(case):
    """One finding names the exporter, the gap and the remedy. The page about jobs has it too, that about quorum not."""
    samples, weight, seen, remedy, verdict = GAPS[case]
    facts = world(*samples)

    [finding], lines = looked_at(CHECKS, facts)[0], said(facts)

    assert (weight, f"http://prometheus:9090, instance s1 ({EXPORTER.url})") == (finding.weight, finding.place)
    assert seen in finding.seen
    assert remedy in finding.remedy
    assert lines["NomadJobDown"].startswith(f"{verdict}: `serve` ")
    assert seen in lines["NomadJobDown"]
    assert "works" == lines["NomadQuorumLost"]


def test_a_denied_source_silences_only_its_alerts():
    """Without the right to read nodes, drains are not watched, and jobs still are."""
    lines = said(world(SEEN, series(SOURCE_DENIED, source="nodes")))

    assert "cannot fire: `serve` is not allowed to read this Nomad data: nodes" == lines["NomadDrainStuck"]
    assert "works" == lines["NomadJobDown"]


def test_one_exporter_that_sees_is_enough_for_alerts():
    """The blind one of a pair is still a finding. An exporter of another region does not help."""
    pair = world(DENIED, exporters=(EXPORTER, SECOND))
    apart = world(DENIED, exporters=(EXPORTER, replace(SECOND, labels={**SECOND.labels, "region": "us"})))

    assert [EXPORTER.url in each.place for each in looked_at(CHECKS, pair)[0]] == [True]
    assert "works" == said(pair)["NomadJobDown"]
    assert said(apart)["NomadJobDown"].startswith("cannot fire")


@pytest.mark.parametrize(
    ("changes", "seen"),
    [
        ({"exporters": [replace(EXPORTER, health="down", error="refused")]}, "the target is down: refused"),
        ({"exporters": []}, "lists `serve` for region demo/global"),
        ({"exporter_views_error": "403"}, "failed: 403"),
    ],
)
def test_an_exporter_without_series_is_one_error(changes, seen):
    """It is down, it is not scraped, or Prometheus refuses the query: each is one error."""
    facts = world(**changes)

    [finding] = looked_at(CHECKS, facts)[0]

    assert Weight.ERROR is finding.weight
    assert seen in finding.seen
    assert said(facts)["NomadJobDown"].startswith("cannot fire")


def test_a_refused_password_is_not_called_a_stopped_process():
    target = replace(EXPORTER, health="down", error="server returned HTTP status 401 Unauthorized")

    [finding] = looked_at(CHECKS, world(exporters=[target]))[0]

    assert "password" in finding.remedy


JUDGES = series(ALERT_JUDGED, 1.7e9, alert="NomadJob*")
READS_JOBS = series(workload.LEFT_OUT, 0)
RELAY_RULES = (LoadedRule(name="outrider:open_jobs", expr="outrider_alert"),)


@pytest.mark.parametrize(("changes", "seen"), [({}, []), ({"rules": RELAY_RULES}, ["the loaded rules were built"])])
def test_rules_of_the_relay_are_an_error(changes, seen):
    findings = looked_at(EXPORTER_CHECKS, world(READS_JOBS, JUDGES, **changes))[0]

    assert seen == [each.seen.partition(" for the relay")[0] for each in findings]


@pytest.mark.parametrize(("wanted", "used"), [(0.0, 0.0), (0.0, None), (None, 0.0), (30.0, 40.0)])
def test_a_serve_with_other_thresholds_is_reported(wanted, used):
    """A value can be missing on either side, or differ."""
    settings = [] if used is None else [series(ALERT_SETTING, used, alert="NomadJobSidecarDown", setting="for")]
    facts = world(JUDGES, *settings)
    chosen = replace(facts.settings, choices={"NomadJobSidecarDown": Choice(hold_seconds=wanted)})

    findings = looked_at(EXPORTER_CHECKS, replace(facts, settings=chosen))[0]

    assert ["rules.NomadJobSidecarDown.for"] * (wanted != used) == [each.seen.split()[-1] for each in findings]
