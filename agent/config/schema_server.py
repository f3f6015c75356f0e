"""The server block and server_join, key by key. Source: Nomad's reference of the server and server_join blocks."""

from agent.config.schema import ALL_SCHEDULERS
from agent.config.schema_keys import BlockSpec, Kind, Merge, accepted, accepted_block, working

SERVER_JOIN = BlockSpec(
    "server_join",
    "how the first servers are found",
    keys=(
        working("retry_join", Kind.STRINGS, "addresses of servers, host or host:port, tried until one answers"),
        working("start_join", Kind.STRINGS, "the same; kept for files of old"),
        working("retry_interval", Kind.DURATION, "time between two tries", minimum=1),
        working("retry_max", Kind.INT, "tries before giving up; 0 is no end", minimum=0),
    ),
)

_COUNT_MAX = 2**31 - 1

AUTOPILOT = BlockSpec(
    "autopilot",
    "the settings of autopilot in a new cluster; afterwards `operator autopilot set-config` changes them",
    keys=(
        working("cleanup_dead_servers", Kind.BOOL, "removes servers that are dead", merge=Merge.ALWAYS),
        working("last_contact_threshold", Kind.DURATION, "silence after which a server counts as unhealthy", minimum=0),
        working(
            "max_trailing_logs",
            Kind.INT,
            "entries behind the leader from which a server counts as unhealthy",
            minimum=0,
            maximum=_COUNT_MAX,
        ),
        working(
            "min_quorum", Kind.INT, "servers below which none that is dead is removed", minimum=0, maximum=_COUNT_MAX
        ),
        working("server_stabilization_time", Kind.DURATION, "health of a new server before it votes", minimum=0),
        accepted("disable_upgrade_migration", "migration of the commercial edition"),
        accepted("enable_custom_upgrades", "upgrades of the commercial edition"),
        accepted("enable_redundancy_zones", "zones of the commercial edition"),
    ),
)

# Legacy keys of the server block that predate server_join. They append across files, whereas server_join's keys
# replace.
_LEGACY_JOIN = (
    working("retry_join", Kind.STRINGS, "see server_join", merge=Merge.APPEND, field=""),
    working("start_join", Kind.STRINGS, "see server_join", merge=Merge.APPEND, field=""),
    working("retry_interval", Kind.DURATION, "see server_join", minimum=1, field=""),
    working("retry_max", Kind.INT, "see server_join", minimum=0, field=""),
)

_KEYS_WITHOUT_EFFECT = (
    "batch_eval_gc_threshold", "csi_plugin_gc_threshold", "csi_volume_claim_gc_interval", "csi_volume_claim_gc_threshold",
    "enable_event_broker", "event_buffer_size", "job_default_priority", "job_max_priority",
    "job_tracked_versions", "license_path", "non_voting_server", "protocol_version",
    "raft_protocol", "raft_snapshot_interval", "redundancy_zone", "root_key_gc_interval", "root_key_gc_threshold",
    "start_timeout", "upgrade_version",
)  # fmt: skip
_BLOCKS_WITHOUT_EFFECT = (
    "client_introduction", "default_scheduler_config", "plan_rejection_tracker", "raft_boltdb", "raft_logstore",
    "search",
)  # fmt: skip
"""Nomad settings that have no effect here yet. Nomad's reference describes each."""

SERVER = BlockSpec(
    "server",
    "the part that keeps the cluster's state and schedules",
    keys=(
        working("enabled", Kind.BOOL, "runs a server in this agent"),
        working("bootstrap_expect", Kind.INT, "the servers of the cluster; 3 or 5 survive losses", minimum=0),
        working("data_dir", Kind.PATH, "where the server's own state lies instead of data_dir/server"),
        working(
            "num_schedulers",
            Kind.INT,
            "scheduling workers; one for each core unless set",
            merge=Merge.ALWAYS,
            minimum=0,
            maximum=256,
        ),
        working(
            "enabled_schedulers",
            Kind.STRINGS,
            "the types of job this server schedules",
            merge=Merge.APPEND,
            choices=ALL_SCHEDULERS,
        ),
        working(
            "raft_multiplier", Kind.INT, "stretches Raft's timeouts on slow machines; 0 is 1", minimum=0, maximum=10
        ),
        working("raft_snapshot_threshold", Kind.INT, "entries of the log after which a snapshot is made", minimum=1),
        working("raft_trailing_logs", Kind.INT, "entries kept behind a snapshot, for followers that lag", minimum=1),
        working(
            "heartbeat_grace", Kind.DURATION, "added to a client's time to live before it counts as lost", minimum=0
        ),
        working("min_heartbeat_ttl", Kind.DURATION, "the shortest time to live a client is given", minimum=1),
        working(
            "max_heartbeats_per_second",
            Kind.FLOAT,
            "the rate of heartbeats that times to live are chosen for",
            minimum=0.1,
        ),
        working(
            "failover_heartbeat_ttl", Kind.DURATION, "what clients get after an election, to find the leader", minimum=1
        ),
        working("rejoin_after_leave", Kind.BOOL, "joins again after a graceful leave"),
        working("authoritative_region", Kind.STRING, "where policies, roles and global tokens are written"),
        working("oidc_issuer", Kind.STRING, "the URL that workload identities name as their issuer"),
        working("job_max_count", Kind.INT, "allocations of one job; 0 is no limit", merge=Merge.ALWAYS, minimum=0),
        working("job_max_source_size", Kind.SIZE, "a larger job file gets a warning", merge=Merge.ALWAYS),
        working("root_key_rotation_threshold", Kind.DURATION, "age at which the root key is replaced", minimum=1),
        *(
            working(f"{name}_gc_interval", Kind.DURATION, "time between garbage collections", minimum=1)
            for name in ("job", "node")
        ),
        *(
            working(f"{name}_gc_threshold", Kind.DURATION, "how long one is kept after its end", minimum=0)
            for name in ("eval", "job", "node", "deployment", "acl_token")
        ),
        *_LEGACY_JOIN,
        working(
            "encrypt", Kind.STRING, "key that encrypts gossip, 16, 24 or 32 bytes in base64, until a keyring is there"
        ),
        working(
            "gossip_timings",
            Kind.STRING,
            "pace of gossip within the region: lan, or wan as a Nomad's; not in a Nomad's file",
            choices=("lan", "wan"),
        ),
        working(
            "gossip_label", Kind.STRING, "told apart from other clusters by it, up to 64 bytes; not in a Nomad's file"
        ),
        *map(accepted, _KEYS_WITHOUT_EFFECT),
    ),
    blocks=(
        SERVER_JOIN,
        *map(accepted_block, _BLOCKS_WITHOUT_EFFECT),
    ),
)
