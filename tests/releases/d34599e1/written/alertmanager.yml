# Merged by `outrider build --merge-alertmanager`: Outrider added the entries whose names start with `outrider/`.
route:
  receiver: theirs
  routes:
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"NomadAclReplicationStalled|NomadAllocationNotStarting|NomadBatchJobFailed|NomadBatchJobNotStarting|NomadBatchJobSlow|NomadCertificateAlmostExpired|NomadCertificateExpiring|NomadClientDiskFilling|NomadClientDown|NomadClientExhausted|NomadClientIneligible|NomadClientNotReady|NomadClusterShrunk|NomadCommitSlow|NomadConsulSyncFailing|NomadCsiUnhealthy|NomadDeploymentFailed|NomadDeploymentStuck|NomadDrainStuck|NomadDriverUnhealthy|NomadEvalBrokerPaused|NomadEvaluationBacklog|NomadEvaluationsBlocked|NomadEvaluationsFailing|NomadEvaluationsStuck|NomadExpectedServersOutdated|NomadFileDescriptorsLow|NomadFollowerLagging|NomadFollowersSlow|NomadHeartbeatsMissed|NomadHeartbeatsStretched|NomadJobAllocationsMissing|NomadJobAllocationsUnknown|NomadJobAtMaximum|NomadJobCrashLooping|NomadJobDown|NomadJobOutOfMemory|NomadJobServiceFailing|NomadJobSidecarDown|NomadKeyringBroken|NomadLeaderFlapping|NomadLeaseLost|NomadManyClientsDown|NomadMemberFailed|NomadMemberFlapping|NomadMembersDisagree|NomadMetricsFrozen|NomadMetricsMissing|NomadNoLeader|NomadNoRoomForLostClient|NomadNoSchedulerWorkers|NomadPeriodicJobBlocked|NomadPeriodicJobMissed|NomadPlanQueueBacklog|NomadPlanRejections|NomadQuorumAtRisk|NomadQuorumLost|NomadRaftLogGrowing|NomadRaftSaturated|NomadRegionCutOff|NomadSchedulingSlow|NomadScrapeSlow|NomadServerCountUnwise|NomadServerDown|NomadServerMemoryLow|NomadServerUnhealthy|NomadSystemJobMissing|NomadTaskMemoryFilling|NomadTaskThrottled|NomadTestJobFailing|NomadTwoLeaders|NomadVaultSecretsUnavailable|NomadVersionSkew|NomadZoneDown|OutriderAlertmanagerDown|OutriderBlind|OutriderConfigRejected|OutriderCredentialExpiring|OutriderDiscoveryStale|OutriderExporterDenied|OutriderExporterDown|OutriderHistoryFailing|OutriderJobsSkipped|OutriderJobsUnwatched|OutriderNamespacesUnwatched|OutriderPrometheusDown|OutriderTest|OutriderTestJobDenied|Watchdog"
    - cluster="demo"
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
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        group_wait: 2s
        group_interval: 5m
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
        group_interval: 10s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 10s
      - matchers:
        - severity="critical"
        group_interval: 10s
  - receiver: outrider/demo/nobody
    matchers:
    - alertname=~"OutriderNotificationsFailing|OutriderRulesFailing"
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
      - matchers:
        - together="yes"
        - about!=""
        group_by:
        - about
        - cluster
        - region
        - incident
        group_wait: 2s
        group_interval: 5m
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
        group_interval: 10s
      - matchers:
        - alertname=~"NomadQuorumLost|NomadZoneDown|NomadManyClientsDown"
        group_wait: 0s
        group_interval: 10s
      - matchers:
        - severity="critical"
        group_interval: 10s
receivers:
  - name: theirs
  - name: outrider/demo/nobody
  - name: outrider/demo/screen
    webhook_configs:
    - url: http://receiver:9095/
      send_resolved: true
inhibit_rules:
- source_matchers:
  - alertname="NomadQuorumLost"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadNoLeader"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadLeaseLost|NomadLeaderFlapping|NomadFollowersSlow|NomadFollowerLagging|NomadClientNotReady|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree|NomadRegionCutOff"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadZoneDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadQuorumAtRisk|NomadClusterShrunk|NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadClientDown|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadQuorumAtRisk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadFollowersSlow|NomadFollowerLagging|NomadMemberFlapping|NomadMemberFailed|NomadMembersDisagree"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadClusterShrunk"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadServerDown|NomadServerUnhealthy|NomadMemberFailed"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadServerDown"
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
  - alertname="NomadManyClientsDown"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname="NomadClientDown"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadKeyringBroken"
  - outrider_merged_by!="outrider/demo/"
  target_matchers:
  - alertname=~"NomadClientNotReady|NomadEvaluationsStuck|NomadEvaluationBacklog|NomadEvaluationsBlocked|NomadEvaluationsFailing"
  equal:
  - cluster
  - region
- source_matchers:
  - alertname="NomadDrainStuck"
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
  - alertname="NomadEvalBrokerPaused"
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
  - alertname="NomadServerUnhealthy"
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
time_intervals:
- name: outrider/demo/built-baddf5f2
  time_intervals: []
templates:
- outrider.tmpl
