"""The promised time of each alert, from the fault to the notification, with the default settings.

The manual prints these times, and both drills judge by them. They are constants, so that a slower rule fails a test
and does not move its own deadline.
"""

from collections.abc import Mapping
from dataclasses import dataclass

_SMALL_REGION = 3


@dataclass(frozen=True, slots=True)
class Promise:
    """An alert's time in seconds. It includes `for`, but no threshold such as `patience`."""

    seconds: float
    without_serve: float | None = None
    large_without_serve: float | None = None
    """The time without `serve` in a region of more than three servers."""
    direct: float | None = None
    """The time with direct delivery, on every back end."""
    direct_from_servers: int = 1
    """The fewest servers for which *direct* holds."""

    def of(self, *, servers: int, has_serve: bool, is_direct: bool = False) -> float:
        """Return the time for a region of *servers*."""
        if has_serve and is_direct and self.direct is not None and servers >= self.direct_from_servers:
            return self.direct
        if has_serve:
            return self.seconds
        return (self.large_without_serve if servers > _SMALL_REGION else None) or self.without_serve or self.seconds


AFTER_MARKED_SECONDS = 20.0
"""The time of NomadManyClientsDown, counted from when Nomad marks the clients as down."""

PROMISES: Mapping[str, Promise] = {
    "NomadCertificateAlmostExpired": Promise(35),
    "NomadJobDown": Promise(60, direct=50),
    "NomadKeyringBroken": Promise(50),
    "NomadManyClientsDown": Promise(45),
    "NomadNoLeader": Promise(38),
    "NomadQuorumLost": Promise(27, direct=20, direct_from_servers=3),
    "NomadTwoLeaders": Promise(35),
    "NomadZoneDown": Promise(35),
    "OutriderBlind": Promise(925),
    "NomadAclReplicationStalled": Promise(225),
    "NomadAllocationNotStarting": Promise(16),
    "NomadBatchJobFailed": Promise(26),
    "NomadBatchJobNotStarting": Promise(16),
    "NomadBatchJobSlow": Promise(15),
    "NomadCertificateExpiring": Promise(255),
    "NomadClientDiskFilling": Promise(195),
    "NomadClientDown": Promise(67, without_serve=45),
    "NomadClientExhausted": Promise(195),
    "NomadClientFlapping": Promise(26),
    "NomadClientIneligible": Promise(3_735),
    "NomadClientNotReady": Promise(135),
    "NomadClusterShrunk": Promise(94, without_serve=62),
    "NomadCommitSlow": Promise(195),
    "NomadConsulSyncFailing": Promise(175),
    "NomadCsiUnhealthy": Promise(645),
    "NomadDeploymentFailed": Promise(16),
    "NomadDeploymentStuck": Promise(16),
    "NomadDrainStuck": Promise(3_675),
    "NomadDriverUnhealthy": Promise(120),
    "NomadEvalBrokerPaused": Promise(85),
    "NomadEvaluationBacklog": Promise(215),
    "NomadEvaluationsBlocked": Promise(915),
    "NomadEvaluationsFailing": Promise(60),
    "NomadEvaluationsStuck": Promise(195),
    "NomadExpectedServersOutdated": Promise(620),
    "NomadFileDescriptorsLow": Promise(75),
    "NomadFollowerLagging": Promise(185),
    "NomadFollowersSlow": Promise(225),
    "NomadHeartbeatsMissed": Promise(76, without_serve=16),
    "NomadHeartbeatsStretched": Promise(615),
    "NomadJobAllocationsMissing": Promise(136),
    "NomadJobAllocationsUnknown": Promise(76),
    "NomadJobAtMaximum": Promise(15),
    "NomadJobCannotRestart": Promise(86),
    "NomadJobCrashLooping": Promise(16),
    "NomadJobOutOfMemory": Promise(16),
    "NomadJobServiceFailing": Promise(316),
    "NomadJobSidecarDown": Promise(76),
    "NomadLeaderFlapping": Promise(110),
    "NomadLeaseLost": Promise(80),
    "NomadMemberFailed": Promise(290),
    "NomadMemberFlapping": Promise(80),
    "NomadMembersDisagree": Promise(795),
    "NomadMetricsFrozen": Promise(117),
    "NomadMetricsMissing": Promise(87),
    "NomadNoRoomForLostClient": Promise(975),
    "NomadNoSchedulerWorkers": Promise(97),
    "NomadPeriodicJobBlocked": Promise(15),
    "NomadPeriodicJobMissed": Promise(15),
    "NomadPlanQueueBacklog": Promise(205),
    "NomadPlanRejections": Promise(20),
    "NomadQuorumAtRisk": Promise(66, large_without_serve=141),
    "NomadRaftLogGrowing": Promise(75),
    "NomadRaftSaturated": Promise(195),
    "NomadRegionCutOff": Promise(300),
    "NomadSchedulingSlow": Promise(195),
    "NomadScrapeSlow": Promise(75),
    "NomadServerCountUnwise": Promise(10),
    "NomadServerDown": Promise(215, without_serve=150),
    "NomadServerMemoryLow": Promise(135),
    "NomadServerUnhealthy": Promise(264, without_serve=241),
    "NomadServiceInstanceStale": Promise(196),
    "NomadSystemJobMissing": Promise(76),
    "NomadTaskMemoryFilling": Promise(1_875),
    "NomadTaskThrottled": Promise(675),
    "NomadTestJobFailing": Promise(270),
    "NomadVaultSecretsUnavailable": Promise(76),
    "NomadVersionSkew": Promise(3_615),
    "OutriderAlertmanagerDown": Promise(80),
    "OutriderConfigRejected": Promise(75),
    "OutriderCopyDown": Promise(65),
    "OutriderCredentialExpiring": Promise(165),
    "OutriderDiscoveryStale": Promise(135),
    "OutriderExporterDenied": Promise(105),
    "OutriderExporterDown": Promise(80),
    "OutriderHistoryFailing": Promise(255),
    "OutriderJobsSkipped": Promise(85),
    "OutriderJobsUnwatched": Promise(85),
    "OutriderNamespacesUnwatched": Promise(85),
    "OutriderNotificationsFailing": Promise(75),
    "OutriderPrometheusDown": Promise(80),
    "OutriderPrometheusUnavailable": Promise(190),
    "OutriderRulesFailing": Promise(45),
    "OutriderTestJobDenied": Promise(165),
    "Watchdog": Promise(10),
}
