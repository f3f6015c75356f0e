"""No alert on metrics ends before the worse fault is reported. Its own case fires it, and then every target dies."""

import math
import re
from dataclasses import replace

import pytest

from alert_rules.alerts import BY_NAME, SPECS
from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import samples
from tests.alert_rules.collection import case_problems, cases
from tests.alert_rules.trial import CaseTrial, Part
from tests.tools import find_or_explain

PROMTOOLS, ABSENT = find_or_explain("promtool")
DEAD_SECONDS = 600.0
MAY_RESOLVE = {
    "It fires on missing data.": {
        "NomadMetricsMissing",
        "OutriderExporterDown",
        "OutriderBlind",
        "OutriderCopyDown",
        "OutriderPrometheusDown",
        "OutriderAlertmanagerDown",
    },
    "To stop the agent is a remedy.": {"NomadExpectedServersOutdated", "NomadVersionSkew", "NomadClientIneligible"},
    "It notifies nobody.": {"NomadServerCountUnwise", "NomadTaskThrottled"},
    "It counts past events, and another alert names the target that stays down.": {
        "NomadMemberFlapping",
        "OutriderRulesFailing",
        "OutriderNotificationsFailing",
    },
    "Its target belongs to no cluster, and another alert reports its death.": {"OutriderConfigRejected"},
    "It must end before NomadClientDown, which inhibits it.": {"NomadHeartbeatsMissed"},
    "The task has died with its client.": {"NomadTaskMemoryFilling"},
    "It fires while its target is down, and yields to an outage of the servers.": {"OutriderDiscoveryStale"},
}
MUST_LAST = sorted({spec.alert for spec in SPECS if spec.expr}.difference(*MAY_RESOLVE.values()))

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMTOOLS, reason=ABSENT)]


def problems(case):
    return case_problems(PROMTOOLS[0], CaseTrial(case.name, (Part(replace(case, alone=True)),)))


def targets_of(case):
    """Return `up` of every target that *case* implies."""
    given = {selector for selector in case.series if selector.startswith("up{")}
    names = set(re.findall(r'(?:instance|server)="(.*?)"', " ".join(case.series)))
    names -= set(re.findall(r'instance="(.*?)"', " ".join(given)))
    for name in names:
        role = "server" if re.fullmatch(r"s\d", name) else "client" if re.fullmatch(r"c\d", name) else "exporter"
        given.add(f'up{{role="{role}",instance="{name}"}}')
    return given


def dying(case, at):
    """Return the series of *case* until *at*. Then all targets are dead, and later others replace them."""
    alive = int(at / case.interval) + 1
    dead = int(DEAD_SECONDS / case.interval)

    def course(usual, meanwhile):
        return f"{usual}x{alive - 1} {meanwhile}x{dead - 1} {usual}x{dead}"

    series = {name: " ".join([*list(samples(text))[:alive], "stale"]) for name, text in case.series.items()}
    for target in targets_of(case):
        before = series.get(target, f"_x{alive} ").removesuffix("stale")
        series[target] = f"{before}0x{dead - 1} stale"
    series['outrider:leader{instance="s1"}'] = f"1x{alive} stale _x{dead - 2} 1x{dead}"
    series["outrider:clients_down"] = course(0, 1)
    if "outrider:leader_signals" in series:
        series["outrider:leader_signals"] = course(3, 0)
    return series


def firing_case(alert):
    """Return a case of *alert* whose evidence is still there when it fires."""
    firing = (case for case in cases() if case.alert == alert and case.is_firing)
    return max(
        firing, key=lambda case: (not case.table, not _ends_within_a_minute(case), _has_samples_when_it_fires(case))
    )


def _ends_within_a_minute(case):
    return any(0 < at - case.fires[0].at < 60 for at in case.silent)


def _has_samples_when_it_fires(case):
    return any(len(list(samples(text))) * case.interval > case.fires[0].at for text in case.series.values())


def worse_seconds(spec):
    """Return the longest time until the fault that hides *spec* is reported."""
    words = spec.hidden_by.words
    if "a day" in words:
        return DEAD_SECONDS
    kinds = {"leader": "NomadNoLeader", "client": "NomadClientDown", "serve ": "OutriderExporterDown"}
    alerts = [alert for word, alert in kinds.items() if word in words] or ["NomadServerDown"]
    return max(BY_NAME[alert].promise.seconds for alert in alerts)


@pytest.mark.parametrize("alert", MUST_LAST)
def test_an_alert_outlasts_the_death_of_its_targets_until_that_is_reported(alert):
    spec, case = BY_NAME[alert], firing_case(alert)
    assert spec.hidden_by, "set `hidden_by`, or give the reason in MAY_RESOLVE"
    at = case.fires[0].at
    firing = [each for each in case.fires if each.at == at]
    moments = {0, 15, math.ceil(worse_seconds(spec) / case.interval) * case.interval}
    lasting = tuple(replace(each, at=at + seconds, value=None) for each in firing for seconds in moments)

    assert [] == problems(replace(case, series=dying(case, at), fires=lasting, silent=(), recorded=()))


def test_a_pending_alert_does_not_fire_because_its_target_died():
    case = firing_case("NomadClientExhausted")

    assert [] == problems(replace(case, series=dying(case, 60), fires=(), silent=(150.0, 300.0), recorded=()))


def test_the_page_about_a_certificate_ends_when_its_agent_is_no_target_any_more():
    series = {
        'nomad_agent_tls_cert_expiration_seconds{role="client",instance="c1"}': "100x9 stale",
        'up{role="client",instance="c1"}': "1x9 0x120 stale",
    }
    case = Case(
        alert="NomadCertificateAlmostExpired",
        name="expired",
        severity="critical",
        interval=60.0,
        series=series,
        fires=(fires(7_200.0),),
        silent=(8_100.0,),
    )

    assert [] == problems(case)
