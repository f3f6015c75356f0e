"""The client and plugin blocks, key by key. Source: Nomad's reference of the client and plugin blocks."""

from agent.config.schema_keys import BlockSpec, Kind, Merge, accepted, accepted_block, moot, protective, working
from agent.config.schema_server import SERVER_JOIN

RESERVED = BlockSpec(
    "reserved",
    "what is kept back from scheduling",
    keys=(
        working("cpu", Kind.INT, "MHz", minimum=0),
        working("cores", Kind.STRING, "cores, such as 0-3,7"),
        working("memory", Kind.INT, "MiB", minimum=0),
        working("disk", Kind.INT, "MiB", minimum=0),
        working("reserved_ports", Kind.STRING, "ports, such as 22,80,8500-8600"),
    ),
)

HOST_VOLUME = BlockSpec(
    "host_volume",
    "a directory that jobs can mount",
    keys=(working("path", Kind.PATH, "the directory"), working("read_only", Kind.BOOL, "lets no task write to it")),
    labelled=True,
)

HOST_NETWORK = BlockSpec(
    "host_network",
    "a further address on which jobs can have ports",
    keys=(
        working("cidr", Kind.STRING, "the network of the address"),
        working("interface", Kind.STRING, "the interface of the address"),
        working("reserved_ports", Kind.STRING, "ports that no job gets"),
    ),
    labelled=True,
)

ARTIFACT = BlockSpec(
    "artifact",
    "limits of downloads",
    keys=(
        working("http_read_timeout", Kind.DURATION, "time for a download", minimum=0),
        working("git_timeout", Kind.DURATION, "time for a clone", minimum=0),
        working("http_max_size", Kind.SIZE, "size of a download"),
        working("decompression_size_limit", Kind.SIZE, "size of what is unpacked"),
        working("decompression_file_count_limit", Kind.INT, "files in an archive", minimum=0),
        working("memory_limit", Kind.SIZE, "memory of the process that downloads and unpacks an artifact"),
        working("local_dirs", Kind.STRINGS, "directories of the host that artifacts may come from", merge=Merge.ALWAYS),
    ),
    open=True,
)

TEMPLATE = BlockSpec(
    "template",
    "limits of templates",
    keys=(
        working("max_render_time", Kind.DURATION, "CPU time for the templates of a task", minimum=0.1, maximum=3600),
        working("max_render_memory", Kind.SIZE, "memory for the templates of a task", minimum=128 << 20),
    ),
    open=True,
)

_KEYS_WITHOUT_EFFECT = (
    "alloc_mounts_dir", "bridge_network_hairpin_mode", "bridge_network_name", "bridge_network_subnet",
    "bridge_network_subnet_ipv6", "cgroup_parent", "client_max_port", "client_min_port", "cni_config_dir", "cni_path",
    "common_plugin_dir", "cpu_disable_dmidecode", "disk_free_mb", "disk_total_mb", "gc_disk_usage_threshold",
    "gc_inode_usage_threshold", "gc_interval", "gc_max_allocs", "gc_parallel_destroys", "gc_volumes_on_node_gc",
    "host_volume_plugin_dir", "intro_token", "network_speed", "node_max_allocs", "nomad_service_discovery",
    "preferred_address_family", "reservable_cores",
)  # fmt: skip
_BLOCKS_WITHOUT_EFFECT = ("drain_on_shutdown", "fingerprint", "stats", "users")
"""Settings of Nomad that have no effect here yet; its reference describes each."""

CLIENT = BlockSpec(
    "client",
    "the part that runs allocations",
    keys=(
        working("enabled", Kind.BOOL, "runs a client in this agent"),
        working(
            "servers", Kind.STRINGS, "addresses of servers, host or host:port of their RPC listener", merge=Merge.APPEND
        ),
        working("node_class", Kind.STRING, "a free word that constraints can name"),
        working("node_pool", Kind.STRING, "the pool the node belongs to"),
        working("meta", Kind.STRING_MAP, "free words that constraints can name"),
        working("options", Kind.STRING_MAP, "old switches of drivers and fingerprints"),
        working("alloc_dir", Kind.PATH, "where allocations run; below data_dir unless set"),
        working("state_dir", Kind.PATH, "where the client's own state lies; below data_dir unless set"),
        working("network_interface", Kind.STRING, "the interface whose address allocations get"),
        working("cpu_total_compute", Kind.INT, "MHz, in place of what is found", minimum=0),
        working("memory_total_mb", Kind.INT, "MiB, in place of what is found", minimum=0),
        working("disable_remote_exec", Kind.BOOL, "forbids `alloc exec`"),
        working("secrets_tmpfs", Kind.BOOL, "keeps the secrets directory of each task in memory", merge=Merge.ALWAYS),
        working("min_dynamic_port", Kind.INT, "the lowest dynamic port", minimum=1, maximum=65_535),
        working("max_dynamic_port", Kind.INT, "the highest dynamic port", minimum=1, maximum=65_535),
        working("max_kill_timeout", Kind.DURATION, "the longest kill_timeout of a task", minimum=0),
        working("chroot_env", Kind.STRING_MAP, "what tasks of the exec driver see of the host, and where"),
        working("host_volumes_dir", Kind.PATH, "where dynamic host volumes lie; below data_dir unless set"),
        moot("no_host_uuid", "takes a random node id, which is what always happens here"),
        *map(accepted, _KEYS_WITHOUT_EFFECT),
    ),
    blocks=(
        SERVER_JOIN,
        RESERVED,
        HOST_VOLUME,
        HOST_NETWORK,
        ARTIFACT,
        TEMPLATE,
        *map(accepted_block, _BLOCKS_WITHOUT_EFFECT),
    ),
)

_UNPROTECTED = "this restriction is not there yet; remove the key, or do without the raw_exec driver"

RAW_EXEC = BlockSpec(
    "raw_exec",
    "runs commands as the agent's own user, without isolation; off unless enabled",
    keys=(accepted("args", "arguments of the plugin's process"),),
    blocks=(
        BlockSpec(
            "config",
            "the driver's settings",
            keys=(
                working("enabled", Kind.BOOL, "lets jobs use the driver", field="raw_exec_enabled", merge=Merge.ALWAYS),
                protective("denied_envvars", Kind.STRINGS, _UNPROTECTED),
                protective("denied_host_gids", Kind.STRING, _UNPROTECTED),
                protective("denied_host_uids", Kind.STRING, _UNPROTECTED),
                accepted("no_cgroups", "runs tasks outside cgroups"),
            ),
            whole=True,
        ),
    ),
)

DOCKER_VOLUMES = BlockSpec(
    "volumes",
    "mounts of the host",
    keys=(working("enabled", Kind.BOOL, "lets jobs mount any path", field="volumes_enabled", merge=Merge.ALWAYS),),
    open=True,
)

DOCKER = BlockSpec(
    "config",
    "the driver's settings",
    keys=(
        working("endpoint", Kind.STRING, "the engine's socket, unix://PATH"),
        working("allow_privileged", Kind.BOOL, "lets jobs run privileged containers", merge=Merge.ALWAYS),
        working("allow_caps", Kind.STRINGS, "the capabilities that containers may have", merge=Merge.ALWAYS),
        working("infra_image", Kind.STRING, "the idle image that holds the network of a group in bridge mode"),
    ),
    blocks=(DOCKER_VOLUMES,),
    open=True,
)

PLUGIN = BlockSpec(
    "plugin",
    "settings of a driver, by its name",
    blocks=(RAW_EXEC, BlockSpec("docker", "runs containers", blocks=(DOCKER,), open=True)),
    labelled=True,
)
