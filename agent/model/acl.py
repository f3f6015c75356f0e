"""The records of access control, under Nomad's names. Times are RFC 3339; durations are text, or nanoseconds when posted."""

import base64
import hashlib
from typing import Any, ClassVar

import msgspec

from agent.model.base import Model
from agent.model.records import Record, Single

MANAGEMENT, CLIENT = "management", "client"


class AclRecord(Record, frozen=True, kw_only=True):
    """A record whose `hash` is the same in every region that has the same contents."""

    unlisted: ClassVar[tuple[str, ...]] = ()
    """The fields that lists leave out."""
    hash: str | None = None


def hashed[A: AclRecord](record: A) -> A:
    """Return *record* with its hash."""
    bare = msgspec.structs.replace(record, hash=None, create_index=0, modify_index=0)
    digest = hashlib.sha256(msgspec.msgpack.encode(bare, order="deterministic")).digest()
    return msgspec.structs.replace(record, hash=base64.b64encode(digest).decode())


class Workload(Model, frozen=True):
    """A task. In a policy, an empty job, group or task stands for all."""

    namespace: str = ""
    job_id: str = ""
    group: str = ""
    task: str = ""


class Policy(AclRecord, frozen=True):
    """Rules in HCL or JSON. With `job_acl`, they also apply to the identities of those tasks."""

    table: ClassVar[str] = "acl_policy"
    unlisted: ClassVar[tuple[str, ...]] = ("rules",)
    name: str = ""
    description: str = ""
    rules: str = ""
    job_acl: Workload | None = None

    @property
    def key(self) -> str:
        """Its name."""
        return self.name

    @property
    def owner(self) -> str:
        """The namespace of its tasks."""
        return self.job_acl.namespace if self.job_acl else ""


class Link(Model, frozen=True, omit_defaults=True):
    """A reference to a policy by name, or to a role by id."""

    id: str = ""
    name: str = ""


class Role(AclRecord, frozen=True):
    """A set of policies."""

    table: ClassVar[str] = "acl_roles"
    id: str = ""
    name: str = ""
    description: str = ""
    policies: list[Link] = []

    @property
    def key(self) -> str:
        """Its id."""
        return self.id

    @property
    def owner(self) -> str:
        """Its name."""
        return self.name


class Token(AclRecord, frozen=True):
    """A secret, and what it allows. A global one is replicated to all regions."""

    table: ClassVar[str] = "acl_token"
    unlisted: ClassVar[tuple[str, ...]] = ("secret_id", "expiration_ttl")
    accessor_id: str = ""
    secret_id: str = ""
    name: str = ""
    type: str = ""
    policies: list[str] | None = None
    roles: list[Link] | None = None
    is_global: bool = msgspec.field(name="Global", default=False)
    create_time: str = "0001-01-01T00:00:00Z"
    expiration_time: str | None = None
    expiration_ttl: str | int = ""

    @property
    def key(self) -> str:
        """Its accessor."""
        return self.accessor_id

    @property
    def owner(self) -> str:
        """Its secret."""
        return self.secret_id


ANONYMOUS = Token(accessor_id="anonymous", name="Anonymous Token", type=CLIENT, policies=["anonymous"])
"""The token of a request that has none."""


class AuthConfig(Model, frozen=True):
    """Which issuers' JWTs an auth method accepts, and which claims its binding rules can use."""

    public_keys: list[str] = msgspec.field(name="JWTValidationPubKeys", default=[])
    jwks_url: str = msgspec.field(name="JWKSURL", default="")
    jwks_ca: str = msgspec.field(name="JWKSCACert", default="")
    discovery_url: str = msgspec.field(name="OIDCDiscoveryURL", default="")
    discovery_ca_pem: list[str] = []
    oidc_client_id: str = ""
    oidc_client_secret: str = ""
    oidc_client_assertion: Any = None
    pkce: bool = msgspec.field(name="OIDCEnablePKCE", default=False)
    oidc_disable_user_info: bool = False
    oidc_scopes: list[str] = []
    redirect_uris: list[str] = msgspec.field(name="AllowedRedirectURIs", default=[])
    bound_audiences: list[str] = []
    bound_issuer: list[str] = []
    signing_algs: list[str] = []
    expiration_leeway: str | int = ""
    not_before_leeway: str | int = ""
    clock_skew_leeway: str | int = ""
    claim_mappings: dict[str, str] = {}
    list_claim_mappings: dict[str, str] = {}


class AuthMethod(AclRecord, frozen=True):
    """A way to log in; `type` is "JWT" or "OIDC"."""

    table: ClassVar[str] = "acl_auth_methods"
    unlisted: ClassVar[tuple[str, ...]] = ("config", "token_locality", "token_name_format", "max_token_ttl")
    name: str = ""
    type: str = ""
    token_locality: str = ""
    token_name_format: str = ""
    max_token_ttl: str | int = ""
    default: bool = False
    config: AuthConfig = AuthConfig()

    @property
    def is_global(self) -> bool:
        """Whether its tokens are global."""
        return self.token_locality == "global"  # noqa: S105 - no secret

    @property
    def key(self) -> str:
        """Its name."""
        return self.name


class BindingRule(AclRecord, frozen=True):
    """Gives a "role", a "policy" or "management" to logins whose claims match `selector`."""

    table: ClassVar[str] = "acl_binding_rules"
    id: str = ""
    description: str = ""
    auth_method: str = ""
    selector: str = ""
    bind_type: str = ""
    bind_name: str = ""

    @property
    def key(self) -> str:
        """Its id."""
        return self.id

    @property
    def owner(self) -> str:
        """Its auth method."""
        return self.auth_method


class Bootstrapped(Single, frozen=True):
    """The first token was created at `modify_index`."""

    table: ClassVar[str] = "acl_bootstrap"


class ServerSecret(Single, frozen=True):
    """The token with which the servers of a region call each other. Only servers can read it from the state."""

    table: ClassVar[str] = "server_secret"
    secret: str = ""
