"""The consul block, key by key. Source: Nomad's reference of it."""

from agent.config.schema_keys import BlockSpec, Kind, Merge, accepted, accepted_block, working

_SWITCHES = {
    "ssl": "speaks HTTPS",
    "verify_ssl": "verifies Consul's certificate",
    "auto_advertise": "registers this agent as a service",
    "checks_use_advertise": "lets Consul check the advertised addresses instead of the bound ones",
    "server_auto_join": "finds the other servers in Consul",
    "client_auto_join": "finds a client's servers in Consul",
}
_KEYS_WITHOUT_EFFECT = (
    "allow_unauthenticated", "client_failures_before_critical", "client_failures_before_warning",
    "client_http_check_name", "grpc_address", "grpc_ca_file", "name", "namespace", "server_failures_before_critical",
    "server_failures_before_warning", "server_http_check_name", "server_rpc_check_name", "server_serf_check_name",
    "service_auth_method", "share_ssl", "task_auth_method",
)  # fmt: skip

CONSUL = BlockSpec(
    "consul",
    "the Consul agent of this machine; without the block, only a client that lists no servers uses Consul",
    keys=(
        working("address", Kind.STRING, "host:port, a URL, or unix://PATH"),
        working("token", Kind.STRING, "Consul's ACL token"),
        working("auth", Kind.STRING, "user:password for HTTP basic authentication"),
        working("ca_file", Kind.PATH, "the authority that signed Consul's certificate"),
        working("cert_file", Kind.PATH, "the certificate to show to Consul"),
        working("key_file", Kind.PATH, "the key of that certificate"),
        working("timeout", Kind.DURATION, "how long an answer may take", minimum=0.1),
        working("server_service_name", Kind.STRING, "the service of the servers"),
        working("client_service_name", Kind.STRING, "the service of the clients"),
        working("tags", Kind.STRINGS, "further tags of both services", merge=Merge.APPEND),
        *(working(name, Kind.BOOL, why, merge=Merge.ALWAYS) for name, why in _SWITCHES.items()),
        *map(accepted, _KEYS_WITHOUT_EFFECT),
    ),
    blocks=(accepted_block("service_identity"), accepted_block("task_identity")),
    is_switch=True,
)

ENVIRONMENT = {
    "CONSUL_HTTP_ADDR": "address",
    "CONSUL_HTTP_TOKEN": "token",
    "CONSUL_HTTP_AUTH": "auth",
    "CONSUL_HTTP_SSL": "ssl",
    "CONSUL_HTTP_SSL_VERIFY": "verify_ssl",
    "CONSUL_CACERT": "ca_file",
    "CONSUL_CLIENT_CERT": "cert_file",
    "CONSUL_CLIENT_KEY": "key_file",
}
"""Consul's environment variables, which supply the keys that the block omits."""
TOKEN_FILE = "CONSUL_HTTP_TOKEN_FILE"  # noqa: S105 - a variable's name
