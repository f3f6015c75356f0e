# Merged by `outrider build --merge-alertmanager`: Outrider added the entries whose names start with `outrider/`.
route:
  receiver: theirs
  routes:
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"NomadAclReplicationStalled|NomadAllocationNotStarting|NomadBatchJobFailed|NomadBatchJobNotStarting|NomadBatchJobSlow|NomadCertificateAlmostExpired|NomadCertificateExpiring|NomadClientDiskFilling|NomadClientDown|NomadClientExhausted|NomadClientIneligible|NomadClientNotReady|NomadClusterShrunk|NomadCommitSlow|NomadConsulSyncFailing|NomadCsiUnhealthy|NomadDeploymentFailed|NomadDeploymentStuck|NomadDrainStuck|NomadDriverUnhealthy|NomadEvalBrokerPaused|NomadEvaluationBacklog|NomadEvaluationsBlocked|NomadEvaluationsFailing|NomadEvaluationsStuck|NomadExpectedServersOutdated|NomadFileDescriptorsLow|NomadFollowerLagging|NomadFollowersSlow|NomadHeartbeatsMissed|NomadHeartbeatsStretched|NomadJobAllocationsMissing|NomadJobAllocationsUnknown|NomadJobAtMaximum|NomadJobCrashLooping|NomadJobDown|NomadJobOutOfMemory|NomadJobServiceFailing|NomadJobSidecarDown|NomadKeyringBroken|NomadLeaderFlapping|NomadLeaseLost|NomadManyClientsDown|NomadMemberFailed|NomadMemberFlapping|NomadMembersDisagree|NomadMetricsFrozen|NomadMetricsMissing|NomadNoLeader|NomadNoRoomForLostClient|NomadNoSchedulerWorkers|NomadPeriodicJobBlocked|NomadPeriodicJobMissed|NomadPlanQueueBacklog|NomadPlanRejections|NomadQuorumAtRisk|NomadQuorumLost|NomadRaftLogGrowing|NomadRaftSaturated|NomadRegionCutOff|NomadSchedulingSlow|NomadScrapeSlow|NomadServerCountUnwise|NomadServerDown|NomadServerMemoryLow|NomadServerUnhealthy|NomadSystemJobMissing|NomadTaskMemoryFilling|NomadTaskThrottled|NomadTestJobFailing|NomadTwoLeaders|NomadVaultSecretsUnavailable|NomadVersionSkew|NomadZoneDown|OutriderAlertmanagerDown|OutriderBlind|OutriderConfigRejected|OutriderCopyDown|OutriderCredentialExpiring|OutriderDiscoveryStale|OutriderExporterDenied|OutriderExporterDown|OutriderHistoryFailing|OutriderJobsSkipped|OutriderJobsUnwatched|OutriderNamespacesUnwatched|OutriderPrometheusDown|OutriderTest|OutriderTestJobDenied"
    - cluster="demo"
    - severity=~"critical|warning|info"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname="Watchdog"
    - cluster="demo"
    - severity="none"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"NomadClientFlapping|NomadJobCannotRestart|NomadServiceInstanceStale"
    - cluster="demo"
    - severity=~"critical|warning|info"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"NomadConnectionsBlocked|NomadServerBlocked"
    - cluster="demo"
    - severity=~"critical|warning|info"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname="OutriderPrometheusUnavailable"
    - cluster="demo"
    - severity=~"critical|warning|info"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"OutriderNotificationsFailing|OutriderRulesFailing"
    - severity=~"critical|warning|info"
    group_by:
    - alertname
    - cluster
    - region
    group_wait: 5s
    group_interval: 1m
    repeat_interval: 4h
    routes:
    - receiver: outrider/demo/nobody
      matchers:
      - alertname="Watchdog"
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
      routes:
      - receiver: outrider/demo/screen
        matchers:
        - alertname="Watchdog"
        continue: true
    - receiver: outrider/demo/screen
      matchers:
      - severity=~"critical|warning"
      continue: true
      group_by:
      - alertname
      - cluster
      - region
      - incident
      routes:
      - receiver: outrider/demo/nobody
        matchers:
        - audience="team"
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        - after_late
        group_wait: 2s
        group_interval: 13s
      - matchers:
        - exported_job!=""
        - about=""
        - severity="warning"
        - alertname!="NomadJobDown"
        group_by:
        - alertname
        - cluster
        - region
      - matchers:
        - exported_job!=""
        group_by:
        - alertname
        - cluster
        - region
        - namespace
        - exported_job
        - incident
        - about
        - after_late
        group_interval: 13s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - alertname="NomadConnectionsBlocked"
        group_wait: 0s
        group_interval: 13s
      - matchers:
        - severity="critical"
        group_interval: 13s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname="OutriderInhibitor"
receivers:
  - name: theirs
  - name: outrider/demo/nobody
  - name: outrider/demo/screen
    webhook_configs:
    - url: http://receiver:9095/
      send_resolved: true
inhibit_rules:
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff|NomadMetricsMissing"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff|NomadMetricsMissing"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadNoLeader"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadNoLeader"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadZoneDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadClientDown|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadClientDown|NomadHeartbeatsMissed|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumAtRisk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumAtRisk"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadClusterShrunk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadMemberFailed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadClusterShrunk"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadMemberFailed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadServerDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadServerDown"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadFollowersSlow"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadServerUnhealthy"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadLeaseLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadLeaderFlapping"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadRaftSaturated"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadFollowersSlow|NomadCommitSlow"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadManyClientsDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadClientDown|NomadHeartbeatsMissed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadClientDown|NomadHeartbeatsMissed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadKeyringBroken"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadClientNotReady|NomadHeartbeatsMissed|NomadEvaluationsStuck|NomadEvaluationBacklog|NomadEvaluationsBlocked|NomadEvaluationsFailing"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadKeyringBroken"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadClientNotReady|NomadHeartbeatsMissed|NomadEvaluationsStuck|NomadEvaluationBacklog|NomadEvaluationsBlocked|NomadEvaluationsFailing"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadClientDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadHeartbeatsMissed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadClientDown"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadHeartbeatsMissed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadDrainStuck"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadClientIneligible"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadDrainStuck"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadClientIneligible"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadCommitSlow"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadSchedulingSlow|NomadPlanQueueBacklog|NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadSchedulingSlow"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadPlanQueueBacklog|NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadPlanQueueBacklog"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadEvaluationsStuck"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadEvalBrokerPaused"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadEvalBrokerPaused"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadNoSchedulerWorkers"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadEvaluationBacklog"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadMemberFlapping"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadServerUnhealthy"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadServerUnhealthy"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadMemberFailed"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadMetricsMissing"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadMetricsFrozen"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadScrapeSlow"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadMetricsFrozen"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadCertificateAlmostExpired"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadCertificateExpiring"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadNoLeader"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadNoLeader"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadNoLeader"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadNoLeader"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadNoLeader"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadTwoLeaders"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadTwoLeaders"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumAtRisk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadQuorumAtRisk"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadClusterShrunk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadClusterShrunk"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadServerDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadServerDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
  - instance
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadServerUnhealthy"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadServerUnhealthy"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadZoneDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
  - datacenter
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadManyClientsDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadManyClientsDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadZoneDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumLost"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadZoneDown"
  - decided_by="prometheus"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadManyClientsDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadClientDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadClientDown"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
  - instance
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadDrainStuck"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadDrainStuck"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="OutriderJobsUnwatched"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="OutriderJobsUnwatched"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
  - instance
- source_matchers:
  - alertname="OutriderInhibitor"
  - inhibits_as="NomadJobOutOfMemory"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadJobOutOfMemory"
  - decided_by="prometheus"
  equal:
  - cluster
  - region
  - namespace
  - exported_job
  - task_group
time_intervals:
- name: outrider/demo/built-8ba6c3f8
  time_intervals: []
templates:
- outrider.tmpl
