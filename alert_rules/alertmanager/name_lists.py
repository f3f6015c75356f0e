"""Decides which alert names may share the matcher of a route.

The matchers of every route on an alert's path are part of its group key, by which Alertmanager and the pager know an
open page. One more name in a matcher would send the open pages of all its other alerts again, and never resolve the
first ones. So a released list never changes, and an alert that is in no list gets its own route.
"""

from collections.abc import Iterator, Sequence

_RELEASE_0_4 = frozenset({
    "NomadAclReplicationStalled", "NomadAllocationNotStarting", "NomadBatchJobFailed", "NomadBatchJobNotStarting",
    "NomadBatchJobSlow", "NomadCertificateAlmostExpired", "NomadCertificateExpiring", "NomadClientDiskFilling",
    "NomadClientDown", "NomadClientExhausted", "NomadClientIneligible", "NomadClientNotReady", "NomadClusterShrunk",
    "NomadCommitSlow", "NomadConsulSyncFailing", "NomadCsiUnhealthy", "NomadDeploymentFailed", "NomadDeploymentStuck",
    "NomadDrainStuck", "NomadDriverUnhealthy", "NomadEvalBrokerPaused", "NomadEvaluationBacklog",
    "NomadEvaluationsBlocked", "NomadEvaluationsFailing", "NomadEvaluationsStuck", "NomadExpectedServersOutdated",
    "NomadFileDescriptorsLow", "NomadFollowerLagging", "NomadFollowersSlow", "NomadHeartbeatsMissed",
    "NomadHeartbeatsStretched", "NomadJobAllocationsMissing", "NomadJobAllocationsUnknown", "NomadJobAtMaximum",
    "NomadJobCrashLooping", "NomadJobDown", "NomadJobOutOfMemory", "NomadJobServiceFailing", "NomadJobSidecarDown",
    "NomadKeyringBroken", "NomadLeaderFlapping", "NomadLeaseLost", "NomadManyClientsDown", "NomadMemberFailed",
    "NomadMemberFlapping", "NomadMembersDisagree", "NomadMetricsFrozen", "NomadMetricsMissing", "NomadNoLeader",
    "NomadNoRoomForLostClient", "NomadNoSchedulerWorkers", "NomadPeriodicJobBlocked", "NomadPeriodicJobMissed",
    "NomadPlanQueueBacklog", "NomadPlanRejections", "NomadQuorumAtRisk", "NomadQuorumLost", "NomadRaftLogGrowing",
    "NomadRaftSaturated", "NomadRegionCutOff", "NomadSchedulingSlow", "NomadScrapeSlow", "NomadServerCountUnwise",
    "NomadServerDown", "NomadServerMemoryLow", "NomadServerUnhealthy", "NomadSystemJobMissing",
    "NomadTaskMemoryFilling", "NomadTaskThrottled", "NomadTestJobFailing", "NomadTwoLeaders",
    "NomadVaultSecretsUnavailable", "NomadVersionSkew", "NomadZoneDown", "OutriderAlertmanagerDown", "OutriderBlind",
    "OutriderConfigRejected", "OutriderCopyDown", "OutriderCredentialExpiring", "OutriderDiscoveryStale",
    "OutriderExporterDenied", "OutriderExporterDown", "OutriderHistoryFailing", "OutriderJobsSkipped",
    "OutriderJobsUnwatched", "OutriderNamespacesUnwatched", "OutriderNotificationsFailing", "OutriderPrometheusDown",
    "OutriderRulesFailing", "OutriderTest", "OutriderTestJobDenied", "Watchdog",
})  # fmt: skip
# OutriderPrometheusUnavailable is in no list, because a change of `delivery` adds or removes it.
_RELEASE_0_5 = frozenset({"NomadClientFlapping", "NomadJobCannotRestart", "NomadServiceInstanceStale"})
_LISTS = (_RELEASE_0_4, _RELEASE_0_5)


def name_lists(alerts: Sequence[str]) -> Iterator[list[str]]:
    """Split *alerts* into the names for each route. Each list keeps the order of *alerts*, and none is empty."""
    for released in _LISTS:
        if names := [name for name in alerts if name in released]:
            yield names
    for name in alerts:
        if not any(name in released for released in _LISTS):
            yield [name]
