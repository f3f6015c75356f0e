"""The alerts that share a route in Alertmanager. Any other alert gets its own route.

A route's matchers are part of the key by which Alertmanager and a pager know an open page. One more name in a matcher
would repeat the open pages of the other alerts, and lose their ends. So never add a name to a set that was released.
"""

from collections.abc import Iterator, Sequence

_SHARED_ROUTES = (
    {
        "NomadAclReplicationStalled", "NomadAllocationNotStarting", "NomadBatchJobFailed", "NomadBatchJobNotStarting",
        "NomadBatchJobSlow", "NomadCertificateAlmostExpired", "NomadCertificateExpiring", "NomadClientDiskFilling",
        "NomadClientDown", "NomadClientExhausted", "NomadClientIneligible", "NomadClientNotReady", "NomadClusterShrunk",
        "NomadCommitSlow", "NomadConsulSyncFailing", "NomadCsiUnhealthy", "NomadDeploymentFailed",
        "NomadDeploymentStuck", "NomadDrainStuck", "NomadDriverUnhealthy", "NomadEvalBrokerPaused",
        "NomadEvaluationBacklog", "NomadEvaluationsBlocked", "NomadEvaluationsFailing", "NomadEvaluationsStuck",
        "NomadExpectedServersOutdated", "NomadFileDescriptorsLow", "NomadFollowerLagging", "NomadFollowersSlow",
        "NomadHeartbeatsMissed", "NomadHeartbeatsStretched", "NomadJobAllocationsMissing", "NomadJobAllocationsUnknown",
        "NomadJobAtMaximum", "NomadJobCrashLooping", "NomadJobDown", "NomadJobOutOfMemory", "NomadJobServiceFailing",
        "NomadJobSidecarDown", "NomadKeyringBroken", "NomadLeaderFlapping", "NomadLeaseLost", "NomadManyClientsDown",
        "NomadMemberFailed", "NomadMemberFlapping", "NomadMembersDisagree", "NomadMetricsFrozen", "NomadMetricsMissing",
        "NomadNoLeader", "NomadNoRoomForLostClient", "NomadNoSchedulerWorkers", "NomadPeriodicJobBlocked",
        "NomadPeriodicJobMissed", "NomadPlanQueueBacklog", "NomadPlanRejections", "NomadQuorumAtRisk",
        "NomadQuorumLost", "NomadRaftLogGrowing", "NomadRaftSaturated", "NomadRegionCutOff", "NomadSchedulingSlow",
        "NomadScrapeSlow", "NomadServerCountUnwise", "NomadServerDown", "NomadServerMemoryLow", "NomadServerUnhealthy",
        "NomadSystemJobMissing", "NomadTaskMemoryFilling", "NomadTaskThrottled", "NomadTestJobFailing",
        "NomadTwoLeaders", "NomadVaultSecretsUnavailable", "NomadVersionSkew", "NomadZoneDown",
        "OutriderAlertmanagerDown", "OutriderBlind", "OutriderConfigRejected", "OutriderCopyDown",
        "OutriderCredentialExpiring", "OutriderDiscoveryStale", "OutriderExporterDenied", "OutriderExporterDown",
        "OutriderHistoryFailing", "OutriderJobsSkipped", "OutriderJobsUnwatched", "OutriderNamespacesUnwatched",
        "OutriderNotificationsFailing", "OutriderPrometheusDown", "OutriderRulesFailing", "OutriderTest",
        "OutriderTestJobDenied", "Watchdog",
    },
    {
        "NomadClientFlapping", "NomadJobCannotRestart", "NomadServiceInstanceStale",
    },
    {
        "NomadConnectionsBlocked", "NomadServerBlocked",
    },
    {
        "OutriderConsulUnwatched", "OutriderRegionUnwatched", "OutriderSettingsRefused", "OutriderStateUnsaved",
        "NomadClientIdShared", "NomadClusterReplaced", "OutriderNotListening", "OutriderStateTooNew",
        "NomadBatchJobOverdue", "NomadJobErrorBudgetSpent", "NomadJobExpectationInvalid", "NomadJobWasDown",
    },
)  # fmt: skip


def names_by_route(alerts: Sequence[str]) -> Iterator[list[str]]:
    """Split *alerts* into the names for each route. Each list keeps the order of *alerts*."""
    for shared in _SHARED_ROUTES:
        if names := [name for name in alerts if name in shared]:
            yield names
    yield from ([name] for name in alerts if not any(name in shared for shared in _SHARED_ROUTES))
