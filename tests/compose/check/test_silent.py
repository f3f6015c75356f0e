"""Which alerts cannot fire on a cluster, by its version and by whether an exporter stands beside it."""

import pytest

from alert_rules.alerts import SPECS
from compose.inspection.check.silent import silent_alerts
from telemetry.cluster.figures import FIGURES
from tests.compose.check.world import healthy, target, with_body, with_prometheus

OF_READS = {"NomadClientFlapping", "NomadClientIdShared", "NomadClusterReplaced", "NomadServiceInstanceStale"}
OF_JOBS = {spec.alert for spec in SPECS if spec.judged and "job" in spec.judged.subject} - {"NomadJobOutOfMemory"}
OF_THE_EXPORTER = {
    "OutriderHistoryFailing",
    "OutriderJobsSkipped",
    "OutriderPrometheusUnavailable",
    "OutriderCredentialExpiring",
    "NomadKeyringBroken",
    "NomadConnectionsBlocked",
    "NomadServerBlocked",
    *(each.alert.name for each in FIGURES),
    "NomadDriverUnhealthy",
    "NomadVaultSecretsUnavailable",
    "NomadTestJobFailing",
    "OutriderTestJobDenied",
    "OutriderExporterDenied",
    "OutriderNamespacesUnwatched",
    "OutriderConsulUnwatched",
    "OutriderRegionUnwatched",
    "OutriderSettingsRefused",
    "OutriderNotListening",
    "OutriderStateTooNew",
    "OutriderStateUnsaved",
}


def running(version, *, has_exporter):
    """Return a healthy cluster whose servers all run *version*."""
    facts = healthy()
    for place in ("s1", "s2", "s3"):
        facts = with_body(facts, place, lambda body: body["config"]["Version"].update(Version=version))
    if has_exporter:
        targets = facts.prometheus[0].targets
        facts = with_prometheus(facts, targets=(*targets, target("s1", "exporter")))
    return facts


@pytest.mark.parametrize(
    ("version", "has_exporter", "expected"),
    [
        ("1.11.3", True, set()),
        ("1.11.3", False, {"NomadDrainStuck", "NomadCsiUnhealthy", *OF_READS, *OF_JOBS, *OF_THE_EXPORTER}),
        ("1.9.7", True, set()),
        (
            "1.9.7",
            False,
            {
                "NomadDrainStuck",
                "NomadCsiUnhealthy",
                *OF_READS,
                "NomadCertificateExpiring",
                "NomadCertificateAlmostExpired",
                *OF_JOBS,
                *OF_THE_EXPORTER,
            },
        ),
        ("1.3.14", True, {"NomadEvaluationsFailing", "NomadMemberFailed", "NomadMembersDisagree"}),
    ],
)
def test_alerts_that_cannot_fire_follow_from_the_version(version, has_exporter, expected):
    """The exporter provides the series that an old Nomad lacks."""
    found = {alert for each in silent_alerts(running(version, has_exporter=has_exporter)) for alert in each.alerts}

    assert expected == found


def test_one_new_server_is_enough():
    """During an upgrade an alert works as soon as one server exports what it needs."""
    facts = running("1.7.7", has_exporter=True)
    facts = with_body(facts, "s3", lambda body: body["config"]["Version"].update(Version="1.9.7"))

    assert [] == list(silent_alerts(facts))


def test_alerts_between_regions_are_listed_only_for_a_federation():
    """No Nomad has a metric for the replication of ACLs."""
    facts = with_body(
        running("1.11.3", has_exporter=True), "s1", lambda body: body["stats"]["nomad"].update(known_regions="2")
    )

    assert [(("NomadAclReplicationStalled",), "Outrider's agent")] == [
        (each.alerts, each.needs) for each in silent_alerts(facts)
    ]
