"""The agent's file, key by key: the top level and the blocks that are small. Source: Nomad's agent reference."""

from agent.config.schema_client import CLIENT, PLUGIN
from agent.config.schema_consul import CONSUL
from agent.config.schema_keys import BlockSpec, KeySupport, Kind, accepted, accepted_block, moot, protective, working
from agent.config.schema_server import AUTOPILOT, SERVER
from agent.config.schema_telemetry import TELEMETRY
from agent.config.schema_vault import VAULT

LOG_LEVELS = ("TRACE", "DEBUG", "INFO", "WARN", "ERROR", "OFF")

_LISTENERS = (
    ("http", "the HTTP API"),
    ("rpc", "calls between agents"),
    ("serf", "gossip between servers"),
    ("raft", "the replicated log; Outrider's own, Nomad carries it on rpc"),
)

PORTS = BlockSpec(
    "ports",
    "the ports listened on",
    keys=tuple(working(name, Kind.INT, why, minimum=0, maximum=65535) for name, why in _LISTENERS),
)
ADDRESSES = BlockSpec(
    "addresses",
    "the addresses listened on, where bind_addr does not fit all",
    keys=tuple(working(name, Kind.STRING, why, field="") for name, why in _LISTENERS),
)
ADVERTISE = BlockSpec(
    "advertise",
    "the addresses others are told, host or host:port",
    keys=tuple(working(name, Kind.STRING, why, field="") for name, why in _LISTENERS),
)


TLS = BlockSpec(
    "tls",
    "encryption between agents and to the API",
    keys=(
        working("http", Kind.BOOL, "speaks TLS on the HTTP API"),
        working("rpc", Kind.BOOL, "speaks mutual TLS between agents, on RPC and Raft"),
        working("verify_server_hostname", Kind.BOOL, "wants server.<region>.nomad in a server's certificate"),
        working("verify_https_client", Kind.BOOL, "wants a certificate of whoever asks the HTTP API"),
        working("ca_file", Kind.PATH, "the authorities that sign the others' certificates"),
        working("cert_file", Kind.PATH, "the agent's certificate, and what leads from it to the CA"),
        working("key_file", Kind.PATH, "the key of that certificate"),
        protective(
            "rpc_upgrade_mode",
            Kind.BOOL,
            "plain connections beside encrypted ones are not taken; set it to false, and restart all agents with TLS",
        ),
        # gRPC has no choice of suites or of a minimum version for one server, so neither can be set.
        protective(
            "tls_cipher_suites",
            Kind.STRING,
            "the suites are fixed, all with forward secrecy and authenticated encryption; remove the key",
        ),
        working(
            "tls_min_version",
            Kind.STRING,
            "the least version; 1.2 is spoken and 1.3, and nothing older whatever stands here",
            field="",
            choices=("tls10", "tls11", "tls12"),
        ),
        moot("tls_prefer_server_cipher_suites", "every suite that is spoken is as good as another"),
    ),
)
ACL = BlockSpec(
    "acl",
    "who may do what",
    keys=(
        working("enabled", Kind.BOOL, "checks the token of every request"),
        working("replication_token", Kind.STRING, "a management token of the authoritative region"),
        *(
            working(f"{name}_ttl", Kind.DURATION, "how long a client remembers a token's rights", minimum=0)
            for name in ("token", "policy", "role")
        ),
        working("token_min_expiration_ttl", Kind.DURATION, "the shortest life of a token that expires", minimum=1),
        working("token_max_expiration_ttl", Kind.DURATION, "the longest life of a token that expires", minimum=1),
    ),
)

_KEYS_WITHOUT_EFFECT = (
    "enable_syslog", "log_file", "log_include_location", "log_rotate_bytes", "log_rotate_duration",
    "log_rotate_max_files", "plugin_dir", "syslog_facility",
)  # fmt: skip
_BLOCKS_WITHOUT_EFFECT = (
    "audit", "eventlog", "http_api_response_headers", "keyring", "limits", "reporting", "rpc", "sentinel", "ui",
)  # fmt: skip
"""Settings of Nomad that have no effect here yet; its reference describes each."""

AGENT = BlockSpec(
    "",
    "an agent's file",
    keys=(
        working("region", Kind.STRING, "the region; servers of one region form one cluster"),
        working("datacenter", Kind.STRING, "where in the region the agent is"),
        working("name", Kind.STRING, "the agent's name, unique in its region; the host's name unless set"),
        working("data_dir", Kind.PATH, "where state lies; an absolute path"),
        working("bind_addr", Kind.STRING, "the address listened on; 0.0.0.0 is every one"),
        working("log_level", Kind.STRING, "the least severe line that is logged", choices=LOG_LEVELS),
        working("log_json", Kind.BOOL, "logs JSON lines"),
        working("enable_debug", Kind.BOOL, "serves debugging endpoints"),
        working("leave_on_interrupt", Kind.BOOL, "leaves the cluster on SIGINT, not only stops"),
        working("leave_on_terminate", Kind.BOOL, "leaves the cluster on SIGTERM, not only stops"),
        moot("disable_anonymous_signature", "no signature is ever sent"),
        moot("disable_update_check", "no update is ever looked for"),
        *map(accepted, _KEYS_WITHOUT_EFFECT),
    ),
    blocks=(
        PORTS,
        ADDRESSES,
        ADVERTISE,
        SERVER,
        CLIENT,
        TELEMETRY,
        TLS,
        ACL,
        CONSUL,
        VAULT,
        PLUGIN,
        AUTOPILOT,
        *map(accepted_block, _BLOCKS_WITHOUT_EFFECT),
    ),
    state=KeySupport.WORKING,
)
