"""Which alerts can fire where series are lacking, by their expressions alone."""

import pytest

from alert_rules.alerts import SPECS
from alert_rules.choices.settings import ExpectedRegion, RuleSettings
from alert_rules.reach import Reach
from alert_rules.rule_set import rule_set
from telemetry.catalogue import CATALOGUE
from telemetry.shared.nomad_version import is_older

ALWAYS = {"Watchdog", "NomadMetricsMissing", "NomadServerCountUnwise"}
"""They need no series of any target."""
WITHOUT_TARGETS = {"NomadQuorumLost", "NomadNoLeader", "NomadQuorumAtRisk"}
"""The fall-backs take servers that are no targets for dead."""
UNDECIDED = {"NomadManyClientsDown"}
"""It cannot fire without clients, but `Reach` does not work out a threshold that is an expression."""


def rules(servers=3):
    """Return the rules of one region of so many servers."""
    regions = (ExpectedRegion(name="global", expected_servers=servers),)
    return rule_set(RuleSettings(cluster="demo", regions=regions))


def silent(lacks, servers=3):
    """Return the alerts that cannot fire, each with its reasons."""
    given = rules(servers)
    reach = Reach(given, lacks)
    found = {alert.alert: reach.can_fire(alert) for alert in given.alerts}
    return {name: reasons for name, (can_fire, reasons) in found.items() if not can_fire}


def test_with_every_series_every_alert_can_fire():
    """Whatever the expressions compare."""
    assert {} == silent(lambda name, role: "")


def test_without_any_series_only_alerts_on_their_absence_can():
    """The dead-man's switch, what is missing altogether, and what follows from the settings."""
    names = {alert.alert for alert in rules().alerts}

    assert ALWAYS | WITHOUT_TARGETS | UNDECIDED == names - silent(lambda name, role: name).keys()


def test_a_count_that_falls_back_to_0_never_passes_a_threshold():
    """Without clients `outrider:clients_down` is there and always 0."""
    found = silent(lambda name, role: "no clients" if role == "client" or name == "outrider_alert_firing" else "")

    assert ("no clients",) == found["NomadZoneDown"] == found["NomadClientDown"]
    assert "NomadQuorumLost" not in found


def test_a_series_that_another_one_replaces_is_not_missed():
    """Blocked evaluations are counted in three ways; the last one gone is what silences the alert."""
    ways = ["outrider_evaluations", "nomad_nomad_job_summary_queued", "nomad_nomad_blocked_evals_total_blocked"]

    assert "NomadEvaluationsBlocked" not in silent(lambda name, role: name if name in ways[:2] else "")
    assert set(ways) == set(silent(lambda name, role: name if name in ways else "")["NomadEvaluationsBlocked"])


def test_an_alert_that_the_settings_rule_out_names_no_missing_series():
    """A single server cannot be one too few."""
    assert () == silent(lambda name, role: "", servers=1)["NomadQuorumAtRisk"]


@pytest.mark.parametrize("version", ["1.3.14", "1.6.1", "1.8.4", "1.9.7", "1.11.3", "2.0.5"])
def test_the_versions_that_alerts_name_follow_from_their_expressions(version):
    """`oldest_nomad` of an alert is the oldest version that exports what it cannot do without."""

    def lacks(name, role):
        entry = CATALOGUE.find(name)
        is_lacking = name.startswith("outrider_") or (entry and is_older(version, entry.metric.oldest_nomad))
        return name if is_lacking else ""

    unable = [spec for spec in SPECS if not spec.can_fire(version, has_exporter=False)]

    assert {spec.alert for spec in unable} == silent(lacks).keys()
