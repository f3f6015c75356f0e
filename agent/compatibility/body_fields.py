"""The fields of each request body in Nomad's API, by the names of Nomad's types."""

from agent.compatibility.job_fields import JOB_TYPES
from agent.compatibility.statuses import Names, refused

_INDEXES = "CreateIndex ModifyIndex"
_STAMPS = f"{_INDEXES} CreateTime ModifyTime"
_JOB = "Job:Job Region Namespace"

TYPES = JOB_TYPES | {
    "ACLAuthMethod": Names(
        "Name Type TokenLocality TokenNameFormat MaxTokenTTL Default Config:ACLAuthMethodConfig",
        servers=f"Hash {_STAMPS}",
    ),
    "ACLAuthMethodConfig": Names(
        "JWTValidationPubKeys JWKSURL JWKSCACert OIDCDiscoveryURL OIDCClientID OIDCClientSecret OIDCEnablePKCE "
        "OIDCDisableUserInfo OIDCScopes BoundAudiences BoundIssuer AllowedRedirectURIs DiscoveryCaPem SigningAlgs "
        "ExpirationLeeway NotBeforeLeeway ClockSkewLeeway ClaimMappings ListClaimMappings",
        warned="VerboseLogging",
        checked={"OIDCClientAssertion": refused()},
    ),
    "ACLBindingRule": Names("ID Description AuthMethod Selector BindType BindName", servers=f"Hash {_STAMPS}"),
    "ACLLoginRequest": Names("AuthMethodName LoginToken"),
    "ACLOIDCAuthURLRequest": Names("AuthMethodName RedirectURI ClientNonce"),
    # The issuer is checked in the ID token.
    "ACLOIDCCompleteAuthRequest": Names("AuthMethodName ClientNonce State Code RedirectURI", "Iss"),
    "ACLPolicy": Names("Name Description Rules JobACL:JobACL", servers=f"RulesJSON Hash {_INDEXES}"),
    "ACLRole": Names("ID Name Description Policies:ACLRolePolicyLink", servers=f"Hash {_INDEXES}"),
    "ACLRolePolicyLink": Names("Name"),
    "ACLToken": Names(
        "AccessorID Name Type Policies Roles:ACLTokenRoleLink Global ExpirationTime ExpirationTTL",
        servers=f"SecretID Hash CreateTime {_INDEXES}",
    ),
    "ACLTokenBootstrapRequest": Names("BootstrapSecret", servers="Token ResetIndex"),
    "ACLTokenRoleLink": Names("ID Name"),
    "AllocSignalRequest": Names("Task Signal", "AllocID"),
    "AllocationRestartRequest": Names("TaskName AllTasks"),
    "AutopilotConfiguration": Names(
        "CleanupDeadServers LastContactThreshold MaxTrailingLogs MinQuorum ServerStabilizationTime",
        servers=_INDEXES,
        checked=dict.fromkeys(("EnableRedundancyZones", "DisableUpgradeMigration", "EnableCustomUpgrades"), refused()),
    ),
    "DeploymentAllocHealthRequest": Names("HealthyAllocationIDs UnhealthyAllocationIDs", "DeploymentID"),
    "DeploymentFailRequest": Names(inert="DeploymentID"),
    "DeploymentPauseRequest": Names("Pause", "DeploymentID"),
    "DeploymentPromoteRequest": Names("All Groups", "DeploymentID", servers="PromotedAt"),
    "DrainSpec": Names("Deadline IgnoreSystemJobs"),
    "EvalOptions": Names(checked={"ForceReschedule": refused()}),
    "FuzzySearchRequest": Names("Text Context"),
    "HostVolume": Names(
        "Namespace Name NodePool NodeID Constraints:Constraint Parameters",
        servers=f"CapacityBytes HostPath State Allocations {_STAMPS}",
        warned="RequestedCapacityMinBytes RequestedCapacityMaxBytes RequestedCapabilities",
        checked={"ID": refused(), "PluginID": refused("other than `mkdir`")},
    ),
    "HostVolumeCreateRequest": Names("Volume:HostVolume", "PolicyOverride"),
    "JobACL": Names("Namespace JobID Group Task"),
    "JobDispatchRequest": Names("JobID Payload Meta IdPrefixTemplate Priority"),
    "JobEvaluateRequest": Names("JobID EvalOptions:EvalOptions"),
    "JobPlanRequest": Names(f"{_JOB} Diff", "PolicyOverride"),
    "JobRegisterRequest": Names(
        f"{_JOB} Submission:JobSubmission EnforceIndex JobModifyIndex PreserveCounts PreserveResources EvalPriority",
        "PolicyOverride",
    ),
    "JobRevertRequest": Names("JobID JobVersion EnforcePriorVersion"),
    "JobStabilityRequest": Names("JobID JobVersion Stable"),
    "JobSubmission": Names("Source Format VariableFlags Variables"),
    "JobValidateRequest": Names(_JOB),
    "JobsParseRequest": Names("JobHCL Variables Canonicalize"),
    "KeyringRequest": Names("Key"),
    "Namespace": Names(
        "Name Description Capabilities:NamespaceCapabilities Meta",
        servers=f"Hash {_INDEXES}",
        refused="NodePoolConfiguration VaultConfiguration ConsulConfiguration",
        checked={"Quota": refused()},
    ),
    "NamespaceCapabilities": Names("EnabledTaskDrivers DisabledTaskDrivers EnabledNetworkModes DisabledNetworkModes"),
    "NodePool": Names(
        "Name Description Meta", servers=f"Hash {_INDEXES}", warned="NodeIdentityTTL", refused="SchedulerConfiguration"
    ),
    "NodeUpdateDrainRequest": Names("DrainSpec:DrainSpec MarkEligible Meta", "NodeID"),
    "NodeUpdateEligibilityRequest": Names("Eligibility", "NodeID", servers="NodeEvent UpdatedAt"),
    "PreemptionConfig": Names(
        "SystemSchedulerEnabled SysBatchSchedulerEnabled",
        checked={"BatchSchedulerEnabled": refused(), "ServiceSchedulerEnabled": refused()},
    ),
    "ScalingRequest": Names("Count Target JobModifyIndex", "PolicyOverride", warned="Message Error Meta"),
    "SchedulerConfiguration": Names(
        "SchedulerAlgorithm PreemptionConfig:PreemptionConfig RejectJobRegistration PauseEvalBroker",
        servers=_INDEXES,
        checked={"MemoryOversubscriptionEnabled": refused()},
    ),
    "SearchRequest": Names("Prefix Context"),
    "VariableDecrypted": Names("Namespace Lock:VariableLock Items", "Path", servers=_STAMPS),
    "VariableLock": Names("ID TTL LockDelay"),
}
