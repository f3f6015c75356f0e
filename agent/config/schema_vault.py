"""The vault block, key by key. Source: Nomad's reference of it."""

from agent.config.schema_keys import BlockSpec, Kind, Merge, working

DEFAULT_IDENTITY = BlockSpec(
    "default_identity",
    "on servers: the identity of a task that has a vault block and no identity vault_default",
    keys=(
        working("aud", Kind.STRINGS, "the audience that Vault's role expects"),
        working("ttl", Kind.DURATION, "how long the identity is valid", minimum=0),
        working("env", Kind.BOOL, "gives the task the identity in a variable", merge=Merge.ALWAYS),
        working("file", Kind.BOOL, "gives the task the identity in a file", merge=Merge.ALWAYS),
        working("filepath", Kind.STRING, "that file"),
        working("extra_claims", Kind.STRING_MAP, "further claims of every identity for Vault"),
    ),
    open=True,
    is_switch=True,
)

VAULT = BlockSpec(
    "vault",
    "the Vault from which tasks get tokens and secrets",
    keys=(
        working("enabled", Kind.BOOL, "uses Vault", merge=Merge.ALWAYS),
        working("name", Kind.STRING, "the name of the cluster; there can be only one", field="", choices=("default",)),
        working("address", Kind.STRING, "a URL"),
        working("namespace", Kind.STRING, "the namespace of tasks that name none"),
        working("create_from_role", Kind.STRING, "the role of tasks that name none"),
        working("jwt_auth_backend_path", Kind.STRING, "where the JWT auth method is mounted"),
        working("ca_file", Kind.PATH, "the authority that signed Vault's certificate"),
        working("ca_path", Kind.PATH, "a directory of such authorities"),
        working("cert_file", Kind.PATH, "the certificate to show to Vault"),
        working("key_file", Kind.PATH, "the key of that certificate"),
        working("tls_server_name", Kind.STRING, "the name in Vault's certificate"),
        working("tls_skip_verify", Kind.BOOL, "accepts any certificate", merge=Merge.ALWAYS),
    ),
    blocks=(DEFAULT_IDENTITY,),
    open=True,  # older files have the keys for Vault tokens of servers, which Nomad ignores too
)
