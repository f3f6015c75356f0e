"""What a phone shows of each alert that `serve` decides: 45 characters of the title, and 90 of the text."""

import pytest

from telemetry.alerting.alerts import BY_NAME
from telemetry.shared.commands import Place
from tests.telemetry.recovery.cases import CASES
from tests.telemetry.recovery.incident import Incident
from tests.telemetry.recovery.installations import ONE_RECEIVER
from tests.telemetry.recovery.world import Delivery, living

SHOWN = {
    "NomadQuorumLost": ("CRITICAL: Quorum lost: 2 of 3 servers are", "server-1"),
    "NomadNoLeader": ("CRITICAL: No leader", "cannot elect a leader"),
    "NomadTwoLeaders": ("CRITICAL: Two leaders: server-1, server-3", "Servers that act as leader"),
    "NomadServerDown": ("WARNING: Server server-3 is down", "refuses connections"),
    "NomadQuorumAtRisk": ("WARNING: Quorum at risk: server server-3", "refuses connections"),
    "NomadClusterShrunk": ("WARNING: Cluster shrunk: 1 of 3 voters", "server-2 refuses connections"),
    "NomadServerUnhealthy": ("WARNING: Cluster unhealthy", "server-3"),
    "NomadConnectionsBlocked": ("CRITICAL: Nomad accepts no new connections", "server-3 time out"),
    "NomadServerBlocked": ("WARNING: Server server-3 accepts no new", "out of file descriptors"),
    "NomadKeyringBroken": ("CRITICAL: Server server-3 is missing a root", "no such key"),
    "NomadEvalBrokerPaused": ("WARNING: Nomad schedules nothing", "PauseEvalBroker"),
    "NomadClusterReplaced": ("CRITICAL: Nomad has lost its data", "The servers are another cluster"),
    "NomadZoneDown": ("CRITICAL: Zone c is down", "Servers that do not answer: server-3"),
    "NomadManyClientsDown": ("CRITICAL: Many clients are down", "Clients web-0, web-1 and web-2 are lost"),
    "NomadClientDown": ("WARNING: Client web is down", "it times out"),
    "NomadDrainStuck": ("WARNING: The drain of web is stuck", "Allocations left on the client: web.g[0]"),
    "NomadDriverUnhealthy": ("WARNING: Driver docker fails on web", "No answer"),
    "NomadCsiUnhealthy": ("WARNING: CSI plugin web is unhealthy", "Unhealthy or missing nodes: 2"),
    "NomadClientFlapping": ("WARNING: Client web keeps going down", "down 3 times within 60 minutes"),
    "NomadClientIdShared": ("WARNING: Client web shares its ID", "Clients web and web-copy have used one ID"),
    "NomadClientDiskFilling": ("WARNING: A disk of web is nearly full", "Disk /dev/sdb1 at /data is 97 % full"),
    "NomadCertificateExpiring": ("WARNING: Certificate of server-3 expires soon", "expires in 10 days"),
    "NomadCertificateAlmostExpired": ("CRITICAL: Certificate of server-3 runs out", "expires in 12.0 hours"),
    "NomadServiceInstanceStale": ("WARNING: Traffic goes to a dead instance", "service web at 192.0.2.9:80"),
    "NomadJobDown": ("CRITICAL: shop/web is down", "Exit code 1"),
    "NomadJobSidecarDown": ("WARNING: shop/web has a dead sidecar", "Exit code 1 (task proxy)"),
    "NomadJobServiceFailing": ("WARNING: shop/web fails its checks", "checks for service web are failing"),
    "NomadJobAllocationsUnknown": ("WARNING: shop/web is on disconnected clients", "client web-1"),
    "NomadJobCrashLooping": ("WARNING: shop/web keeps failing", "Exit code 1"),
    "NomadJobOutOfMemory": ("WARNING: shop/web ran out of memory", "Killed at"),
    "NomadDeploymentFailed": ("WARNING: shop/web failed to deploy", "marked the deployment as failed"),
    "NomadDeploymentStuck": ("WARNING: The deployment of shop/web is stuck", "waiting to be promoted"),
    "NomadAllocationNotStarting": ("WARNING: shop/web does not start", "Missing: nomad.var"),
    "NomadVaultSecretsUnavailable": ("WARNING: Jobs get no secrets from Vault", "shop/web-0"),
    "NomadJobAllocationsMissing": ("WARNING: shop/web is missing allocations", "Exit code 1"),
    "NomadSystemJobMissing": ("WARNING: shop/web is missing on some clients", "Exit code 1"),
    "NomadJobAtMaximum": ("WARNING: shop/web cannot scale up", "at its maximum count"),
    "NomadJobExpectationInvalid": ("WARNING: shop/web has an invalid expectation", "outrider_min_serving is 'eight'"),
    "NomadJobErrorBudgetSpent": ("WARNING: shop/web has spent over half of its", "shop/web was down for 30m 0s in"),
    "NomadJobCannotRestart": ("WARNING: shop/web would not survive a restart", "Variable web does not exist"),
    "NomadBatchJobFailed": ("WARNING: shop/web has a failed run", "Exit code 1"),
    "NomadBatchJobOverdue": ("WARNING: shop/web is overdue", "shop/web last succeeded"),
    "NomadPeriodicJobMissed": ("WARNING: shop/web missed a run", "should have started"),
    "NomadBatchJobSlow": ("WARNING: shop/web runs for too long", "This run has taken more than"),
    "NomadBatchJobNotStarting": ("WARNING: shop/web cannot start its run", "memory exhausted"),
    "NomadPeriodicJobBlocked": ("WARNING: shop/web skips its runs", "skipped every scheduled run"),
    "OutriderJobsUnwatched": ("WARNING: Outrider cannot see the jobs", "token expired, was revoked or lacks"),
    "OutriderNamespacesUnwatched": ("WARNING: Some namespaces are not watched", "token can read: default"),
    "OutriderExporterDenied": ("WARNING: Outrider's token lacks permissions", "cannot read these sources: plugins"),
    "OutriderJobsSkipped": ("WARNING: Some jobs in shop are not watched", "is skipped"),
    "OutriderConsulUnwatched": ("WARNING: Checks in Consul are not watched", "A failing check of shop/web"),
    "OutriderRegionUnwatched": ("WARNING: Region eu is not watched", "none of its servers answers"),
    "OutriderStateTooNew": ("WARNING: Outrider's state is too new", "Release 9.0.0 wrote"),
    "OutriderStateUnsaved": ("WARNING: Outrider cannot save its state", "No space left on device"),
    "OutriderNotListening": ("WARNING: Outrider listens only on loopback", "203.0.113.7:4650"),
    "OutriderSettingsRefused": ("WARNING: Outrider refused its new settings", "outrider.yaml:3"),
    "OutriderCredentialExpiring": ("WARNING: Outrider's token will expire", "expires in 10 days"),
    "NomadLeaderFlapping": ("WARNING: The leader keeps changing", "leader elections within 10 minutes"),
    "NomadFollowerLagging": ("WARNING: Server server-3 lags behind", "5,000 Raft entries behind"),
    "NomadRaftLogGrowing": ("WARNING: Server server-3 takes no snapshots", "50,000 Raft entries"),
    "NomadVersionSkew": ("WARNING: The servers run different versions", "2.0.5 on server-3"),
    "NomadMembersDisagree": ("WARNING: The servers disagree about gossip", "2 for server-3"),
    "OutriderPrometheusUnavailable": ("WARNING: Prometheus is down or stores nothing", "has stopped storing"),
}


def test_every_alert_has_a_lock_screen():
    """test_missed_outages.py has that of the notice."""
    assert sorted(name for name, alert in BY_NAME.items() if not alert.is_notice) == sorted(SHOWN)


@pytest.mark.slow
@pytest.mark.parametrize("alert", SHOWN)
def test_the_title_has_the_effect_and_the_text_begins_with_the_cause(alert):
    case = next(case for case in CASES if case.alert == alert)
    effect, cause = SHOWN[alert]

    title, text = of_record(case) if case.is_inhibited else as_received(case)

    assert title[:45].startswith(effect)
    assert cause in text[:90]


def as_received(case):
    with living(f"0 {case.name}", Delivery.NOTIFY) as world:
        Incident(world, case).open()
        message = next(each for each in world.person.received if f"Alert: {case.alert}" in each.text)
    return message.text.split("\n", 1)


def of_record(case):
    """A worse alert is sent in its place, unless the region has more servers."""
    with living(f"0 {case.name}", Delivery.UNINHIBITED) as world:
        incident = Incident(world, case)
        incident.open()
        [record] = world.records(incident.labels)
    message = ONE_RECEIVER.messages.message(record, Place(), "serve")
    return f"WARNING: {message.effect}", message.cause
