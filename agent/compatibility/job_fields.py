"""The fields of a job in Nomad's API, by the names of Nomad's types. `agent.model.limits` acts on the `checked` ones."""

from agent.compatibility.statuses import Names, refused, warned

_RULES = "Constraints:Constraint Affinities:Affinity"
_HEALTH = "MaxParallel HealthCheck MinHealthyTime HealthyDeadline"
_IN_SYSTEM_JOBS = warned("in a system job")

JOB_TYPES = {
    "Job": Names(
        f"Region Namespace ID Name Type Priority Datacenters NodePool {_RULES} Spreads:Spread TaskGroups:TaskGroup Meta "
        "Update:UpdateStrategy Periodic:PeriodicConfig ParameterizedJob:ParameterizedJobConfig Stop "
        "Reschedule:ReschedulePolicy Migrate:MigrateStrategy",
        inert="UI",
        servers="ParentID Dispatched DispatchIdempotencyToken Payload NomadTokenID Status StatusDescription Stable "
        "Version VersionTag SubmitTime CreateIndex ModifyIndex JobModifyIndex",
        warned="ConsulNamespace VaultNamespace",
        checked={"AllAtOnce": warned(), "Multiregion": warned()},
    ),
    "TaskGroup": Names(
        f"Name Count {_RULES} Spreads:Spread Tasks:Task Volumes:VolumeRequest{{}} RestartPolicy:RestartPolicy Meta "
        "ReschedulePolicy:ReschedulePolicy EphemeralDisk:EphemeralDisk Update:UpdateStrategy Migrate:MigrateStrategy "
        "Networks:NetworkResource Services:Service ShutdownDelay Scaling:ScalingPolicy PreventRescheduleOnLost",
        warned="Consul",
        checked=dict.fromkeys(
            ("Disconnect", "MaxClientDisconnect", "StopAfterClientDisconnect", "MaxRunDuration"), warned()
        ),
    ),
    "Task": Names(
        f"Name Driver User Lifecycle:TaskLifecycle Config {_RULES} Env Services:Service Resources:Resources Meta "
        "RestartPolicy:RestartPolicy KillTimeout KillSignal LogConfig:LogConfig Artifacts:TaskArtifact Leader "
        "Templates:Template DispatchPayload:DispatchPayloadConfig VolumeMounts:VolumeMount ShutdownDelay "
        "Identity:WorkloadIdentity Identities:WorkloadIdentity Vault:Vault",
        warned="Kind ScalingPolicies",
        checked={
            "CSIPluginConfig": refused(),
            **dict.fromkeys(("Actions", "Consul", "Schedule", "Secrets"), warned()),
        },
    ),
    "Affinity": Names("LTarget RTarget Operand Weight"),
    "ChangeScript": Names("Command Args Timeout FailOnError"),
    "CheckRestart": Names("Limit Grace IgnoreWarnings"),
    "Constraint": Names("LTarget RTarget Operand"),
    "DispatchPayloadConfig": Names("File"),
    "EphemeralDisk": Names("SizeMB Sticky", checked={"Migrate": refused()}),
    "LogConfig": Names("MaxFiles MaxFileSizeMB Disabled", inert="Enabled"),
    "MigrateStrategy": Names(_HEALTH),
    "NetworkResource": Names(
        "ReservedPorts:Port DynamicPorts:Port",
        inert="Device CIDR IP MBits",
        warned="CNI",
        checked={"Mode": refused("`cni/NAME`"), "DNS": warned(), "Hostname": warned()},
    ),
    "ParameterizedJobConfig": Names("Payload MetaRequired MetaOptional"),
    "PeriodicConfig": Names("Enabled Spec Specs ProhibitOverlap TimeZone", inert="SpecType"),
    "Port": Names("Label Value To HostNetwork IgnoreCollision"),
    "ReschedulePolicy": Names(
        "Interval DelayFunction MaxDelay Unlimited",
        checked={"Delay": warned("below 5 s, which means 5 s"), "Attempts": warned("above 100, which means unlimited")},
    ),
    "Resources": Names(
        "CPU MemoryMB SecretsMB Networks:NetworkResource",
        inert="IOPS",
        warned="NUMA",
        checked={
            "Cores": warned("reserves the MHz of the cores without pinning the task, and replaces `cpu`"),
            "Devices": refused(),
            "MemoryMaxMB": warned(),
            "DiskMB": warned(),
        },
    ),
    "RestartPolicy": Names("Interval Attempts Delay Mode RenderTemplates"),
    "ScalingPolicy": Names("Min Max Policy Enabled Type", servers="ID Namespace Target CreateIndex ModifyIndex"),
    "Service": Names(
        "Name Tags CanaryTags EnableTagOverride PortLabel Address Checks:ServiceCheck CheckRestart:CheckRestart Meta "
        "CanaryMeta TaggedAddresses TaskName OnUpdate Weights:ServiceWeights Provider",
        servers="Namespace",
        warned="Identity Cluster Kind",
        checked={"Connect": refused(), "AddressMode": refused("other than `auto` and `host`")},
    ),
    "ServiceCheck": Names(
        "Name Command Args Path Protocol PortLabel Interval Timeout InitialStatus Notes TLSServerName TLSSkipVerify "
        "Header Method Body CheckRestart:CheckRestart GRPCService GRPCUseTLS TaskName OnUpdate SuccessBeforePassing "
        "FailuresBeforeCritical FailuresBeforeWarning",
        inert="Advertise",
        warned="Expose",
        checked={"AddressMode": refused("other than `host`"), "Type": refused("`script` and `grpc` without Consul")},
    ),
    "ServiceWeights": Names("Passing Warning"),
    "Spread": Names("Attribute Weight SpreadTarget:SpreadTarget"),
    "SpreadTarget": Names("Value Percent"),
    "TaskArtifact": Names("GetterSource GetterOptions GetterHeaders GetterMode GetterInsecure RelativeDest Chown"),
    "TaskLifecycle": Names("Hook Sidecar"),
    "Template": Names(
        "SourcePath DestPath EmbeddedTmpl ChangeMode ChangeScript:ChangeScript ChangeSignal Once Splay Perms Uid Gid "
        "LeftDelim RightDelim Envvars ErrMissingKey",
        inert="VaultGrace",
        checked={"Wait": warned()},
    ),
    "UpdateStrategy": Names(
        f"{_HEALTH} Stagger ProgressDeadline",
        checked=dict.fromkeys(("Canary", "AutoRevert", "AutoPromote"), _IN_SYSTEM_JOBS),
    ),
    "Vault": Names(
        "Role Namespace Env DisableFile ChangeMode ChangeSignal AllowTokenExpiration",
        warned="Policies",
        checked={"Cluster": refused("other than `default`")},
    ),
    "VolumeMount": Names(
        "Volume Destination ReadOnly",
        warned="SELinuxLabel",
        checked={"PropagationMode": warned("other than `private`")},
    ),
    "VolumeRequest": Names(
        "Name Source ReadOnly",
        warned="AttachmentMode MountOptions",
        checked={
            "Type": refused("other than `host`"),
            "AccessMode": refused("`single-node-single-writer`"),
            "PerAlloc": refused(),
            "Sticky": refused(),
        },
    ),
    "WorkloadIdentity": Names("Name Audience ChangeMode ChangeSignal Env File Filepath TTL", warned="ServiceName"),
}
